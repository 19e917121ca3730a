//! The network code of the CMSL runtime. It does not interpret the messages of calls or protocols.
//!
//! [`transport`] has framed, authenticated connections and datagrams, and [`status`] uses them to query
//! hosts. Without the feature `host`, the crate only makes blocking outgoing connections.

#![expect(
    missing_docs,
    reason = "internal items have no comments that only repeat their names"
)]

#[warn(missing_docs)]
pub mod status;
pub mod transport;

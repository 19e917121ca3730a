//! The binary encoding of everything that leaves a process: messages, log records and snapshots.
//!
//! A [`Writer`] appends values to a byte vector, and a [`Reader`] reads them back in the same
//! order. There are no field tags and no padding, so the layout of a type is exactly the sequence
//! of values that its [`Wire`] implementation writes. Integers are little-endian; lengths and
//! counts are LEB128 varints. `frame` wraps an encoded message for a byte stream, and
//! [`FrameDecoder`] extracts the frames again, however the stream is split into chunks.
//!
//! Invariants:
//!
//! - For any input, reading never panics and never allocates more than a small multiple of the
//!   input's actual size.
//! - Equal values have equal encodings.
//!
//! This module does not depend on sockets, files or particular messages.

use std::fmt::Write as _;

mod error;
mod fields;
pub mod forms;
mod frame;
mod part;
mod primitive;
mod reader;
mod writer;

pub use error::WireError;
pub use frame::{
    FRAME_BYTES_MAX, Frame, FrameDecoder, HEADER_BYTES, VERSION, append_frame, frame, frame_with,
};
pub use part::{Part, piece_bytes, piece_of};
pub use primitive::Wire;
pub use reader::Reader;
pub use writer::Writer;

/// Returns the CRC-32C (Castagnoli) of the concatenated parts.
///
/// Castagnoli's polynomial is used rather than that of IEEE 802.3, because it detects more errors
/// at our record lengths and processors compute it in hardware.
#[must_use]
pub fn checksum(parts: &[&[u8]]) -> u32 {
    parts
        .iter()
        .fold(0, |sum, part| crc32c::crc32c_append(sum, part))
}

/// Extends the running checksum `sum` with more bytes.
#[must_use]
pub fn checksum_from(sum: u32, bytes: &[u8]) -> u32 {
    crc32c::crc32c_append(sum, bytes)
}

/// Formats bytes as lower-case hexadecimal.
#[must_use]
pub fn hex(bytes: &[u8]) -> String {
    bytes.iter().fold(String::new(), |mut text, byte| {
        let _ = write!(text, "{byte:02x}");
        text
    })
}

//! Replication protocols, as sans-io state machines behind one trait.
//!
//! A protocol consumes [`Input`]s and produces [`Output`]s. A *driver* (the kernel or the
//! simulator) owns the sockets, the disk, the clock and the replicated *service*, which is the
//! object whose methods clients call. The protocols use no clock, system randomness, thread, socket
//! or file, and depend only on `std`, a hash function and `cmsl-base`. The same seed and the same
//! inputs therefore always produce the same outputs.
//!
//! A *group* is the set of replicas of one server. Depending on the protocol, one
//! replica executes a method or all do. A *command* is a log entry, and a *delta* is the
//! state change that one execution of a method produced. The *journal* replicates the progress of a
//! method that calls other servers, so that another replica can repeat those calls exactly.
//!
//! # Obligations of a driver
//! 1. Call [`Protocol::step`] for every event, with a `now` that never decreases, and perform the
//!    outputs **in the order given**.
//! 2. Perform [`Output::Install`], [`Output::Apply`], [`Output::Execute`], [`Output::Undo`],
//!    [`Output::DiscardUndo`] and [`Output::TakeSnapshot`] on the service *strictly in order*. The
//!    service may lag, because a method can run for a long time. In that case, queue these outputs
//!    and keep delivering events.
//! 3. Push exactly one undo record on the service for every `Execute` and every `Apply`. `Undo`
//!    rolls back the newest record, and `DiscardUndo` drops the oldest.
//! 4. Answer every `Execute` with an [`Input::Executed`] that carries its ticket, even if an `Undo`
//!    for that execution is already queued.
//! 5. Answer every [`Output::Persist`] and [`Output::SaveSnapshot`] with [`Input::Durable`] once
//!    that write *and all earlier writes* are on stable storage. Write sequence numbers increase,
//!    and `Durable` for one number covers all lower numbers. A volatile store answers immediately.
//!    The protocol itself holds back everything that must wait for stable storage, so the driver
//!    may transmit every `Send` immediately.
//! 6. Before a method makes calls that may change state elsewhere, deliver [`Input::Journal`] with
//!    the ticket of its execution, and send the calls only after [`Output::Journaled`]. At most one
//!    such input may be outstanding. After [`Output::Cancel`] the method must finish soon and make
//!    no further calls; its result is discarded. A method that all replicas execute instead submits
//!    each nondeterministic value as a `Journal` input, and continues with the value from
//!    [`Output::ValueRecorded`].
//! 7. Deliver [`Input::Tick`] once at start-up, and then at the time of the latest
//!    [`Output::Wake`]. Each `Wake` replaces the previous one.
//! 8. Treat messages and records as opaque bytes. Messages may be lost, duplicated or reordered,
//!    but must not be altered.

#![expect(
    missing_docs,
    reason = "internal items have no comments that only repeat their names"
)]

pub mod backoff;
pub mod bft;
mod declined;
mod encoding;
pub mod executive;
mod interface;
mod journal;
pub mod logical;
mod offered;
mod recovered;
pub mod register;
mod replays;
pub mod salvage;
mod sessions;
mod stable;
pub mod turns;

pub use declined::{DECLINES_MAX, Decline};
pub use interface::*;
pub use replays::Finished;

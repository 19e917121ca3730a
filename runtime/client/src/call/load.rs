//! The reserved calls with which `kernel load` gives a new server its state. They need cluster version 4.
//!
//! The state is one delta, which may be far larger than a command. It is therefore *staged* in pieces, and
//! then installed.

use super::READ_ONLY;
use super::keyed::split_partition_call;
use cmsl_base::wire::Wire;
use cmsl_base::wire_enum;

/// Reserved method number: a [`LoadStep`] follows.
pub const LOAD: u64 = READ_ONLY - 34;

/// Reserved method number: applies the staged delta. It has a number of its own, so that a host does not
/// expect it to be as quick as the steps.
pub const INSTALL: u64 = READ_ONLY - 35;

/// Maximum size of a piece, which leaves room in a call.
pub const PIECE_BYTES_MAX: usize = 512 << 10;

#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum LoadStep {
    /// Takes the place of the constructor.
    Begin,
    /// Stages the piece with this index.
    Append(u64, Vec<u8>),
    /// Lets the timers of the installed state run.
    Start,
}

wire_enum!(LoadStep, 1, "step of a load" { 0 => Begin, 1 => Append(index, piece), 2 => Start, });

/// Returns the call that takes the place of the constructor.
#[must_use]
pub fn begin_call() -> Vec<u8> {
    [&LOAD.to_le_bytes()[..], &LoadStep::Begin.to_bytes()].concat()
}

/// Whether this is the first call of a server or a partition that is to be loaded.
#[must_use]
pub fn begins_load(call: &[u8]) -> bool {
    let call = split_partition_call(call).map_or(call, |(_, constructor)| constructor);
    call.starts_with(&LOAD.to_le_bytes()) && call == begin_call()
}

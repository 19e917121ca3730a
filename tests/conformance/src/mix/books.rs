//! The records of a run: what the clients saw, and the entries that the servers made.

use super::route::Hop;
use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

/// The outcome of a hop, as its sender saw it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Outcome {
    /// The receiver names the coin, and the position of its entry.
    Receipt(i64, usize),
    /// A hop without a receipt has succeeded.
    Done,
    Failed,
    Unknown,
    Reentrant,
    Withdrawn,
    Exhausted,
    /// The exception of `Way::Raise`.
    Raised,
    Unexpected,
}

impl Outcome {
    /// Decodes a receipt or a constant of `bank.cmsl`.
    pub fn decode(number: i64) -> Self {
        match number {
            1.. => Self::Receipt(number / 1_000_000, (number % 1_000_000) as usize),
            0 => Self::Done,
            -1 => Self::Failed,
            -2 => Self::Unknown,
            -3 => Self::Reentrant,
            -4 => Self::Withdrawn,
            -5 => Self::Exhausted,
            -6 => Self::Raised,
            _ => Self::Unexpected,
        }
    }

    pub fn of_exception(class: &str) -> Self {
        match class {
            "server_failed" => Self::Failed,
            "outcome_unknown" => Self::Unknown,
            "timeout_expired" => Self::Withdrawn,
            "resource_exhausted" => Self::Exhausted,
            "assertion_failed" => Self::Raised,
            _ => Self::Unexpected,
        }
    }

    pub fn is_success(self) -> bool {
        matches!(self, Self::Receipt(..) | Self::Done)
    }
}

/// One call of a client.
#[derive(Clone, Debug)]
pub(super) struct Attempt {
    /// Ends at `Duration::MAX` until the call returns.
    pub period: Range<Duration>,
    pub outcome: Outcome,
    /// Whether the server gave the outcome. Otherwise the client gave up.
    pub is_reply: bool,
    pub message: String,
}

/// A coin that a client has sent. Only one with a request id has several attempts.
#[derive(Clone, Debug)]
pub(super) struct Payment {
    pub route: Vec<Hop>,
    pub request_id: Option<i64>,
    pub attempts: Vec<Attempt>,
}

/// A `kernel abandon` that may have taken effect.
#[derive(Clone, Debug)]
pub(super) struct Abandonment {
    pub account: usize,
    pub period: Range<Duration>,
}

/// The record of the actions of the clients and the operator.
#[derive(Clone, Debug, Default)]
pub(super) struct History {
    /// By coin, counted from 1.
    pub payments: BTreeMap<i64, Payment>,
    pub abandonments: Vec<Abandonment>,
    /// The time from the start of a backup until its restore.
    pub restored: Option<Range<Duration>>,
    /// Whether that backup warned that it does not show one instant.
    pub is_backup_torn: bool,
}

/// The record of a step: a coin has reached a server, and has taken the first hop of `route`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Entry {
    pub position: usize,
    pub coin: i64,
    pub route: i64,
    pub outcome: Outcome,
}

/// The entries of each account, followed by the coins in the blob.
pub(super) type Books = Vec<Vec<Entry>>;

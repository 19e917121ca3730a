//! A simulated method that makes two nested calls to another server. The amounts depend on random
//! values, on the state and on the first reply.
//!
//! It follows the runtime's rules for nested calls. It submits a journal step before it sends each
//! call. When it is executed again, it replays the recorded values in the journal before it
//! generates new ones.

use std::collections::VecDeque;

use cmsl_runtime::protocol::{Bytes, Journaled, RequestId, Step, Ticket};
use cmsl_runtime::random::Random;
use cmsl_runtime::wire::{Reader, Writer};

/// The id of the only other server.
pub const OUTSIDE: u64 = 99;

/// Number of nested calls in a payout.
const CALLS: usize = 2;

/// An execution of the method that is in progress.
#[derive(Debug)]
pub struct Payout {
    pub ticket: Ticket,
    request: RequestId,
    /// The account that pays.
    pub account: u8,
    balance: i64,
    session: u128,
    last: u64,
    /// Number of steps in the journal.
    steps: usize,
    /// Recorded values from the journal that have not been replayed yet.
    replay: VecDeque<i64>,
    /// Values recorded since the last step.
    drawn: Vec<i64>,
    /// The sequence number and the amount of each call so far.
    calls: Vec<(u64, i64)>,
    total: i64,
}

/// A nested call to the other server.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct NestedCall {
    /// The session and sequence number by which the other server recognises a retry.
    pub id: RequestId,
    /// The request whose method makes the call.
    pub request: RequestId,
    /// The amount to pay.
    pub amount: i64,
}

/// The method's next action.
#[derive(Debug)]
pub enum Act {
    /// Submits this step to the journal.
    Journal(Step),
    /// Sends a nested call.
    Call(NestedCall),
    /// Returns with this total paid.
    End(i64),
}

impl Payout {
    /// Starts an execution, and returns it with its first action.
    pub fn begin(
        ticket: Ticket,
        request: RequestId,
        (account, balance): (u8, i64),
        told: Option<Box<Journaled>>,
        random: &mut Random,
    ) -> (Payout, Act) {
        let told = told.map(|told| *told).unwrap_or_default();
        let mut payout = Payout {
            ticket,
            request,
            account,
            balance,
            session: if told.session == 0 {
                u128::from(random.bits() | 1) << 64
            } else {
                told.session
            },
            last: told.last.get(&OUTSIDE).copied().unwrap_or(0),
            steps: told.recorded_values.len(),
            replay: told
                .recorded_values
                .iter()
                .flat_map(|recorded_values| read(recorded_values))
                .collect(),
            drawn: Vec::new(),
            calls: Vec::new(),
            total: 0,
        };
        // `last` is the sequence number of the last call in the journal. Rewind it, so that the
        // replay gives those calls the same numbers again.
        payout.last -= payout.steps as u64;
        let act = payout.next_call(0, random);
        (payout, act)
    }

    fn recorded_value(&mut self, fresh: impl FnOnce() -> i64) -> i64 {
        self.replay.pop_front().unwrap_or_else(|| {
            let value = fresh();
            self.drawn.push(value);
            value
        })
    }

    fn next_call(&mut self, receipt: i64, random: &mut Random) -> Act {
        let chance = self.recorded_value(|| random.below(40) as i64);
        let amount = chance + receipt % 7 + self.balance.rem_euclid(3);
        self.last += 1;
        self.calls.push((self.last, amount));
        self.total += amount;
        if self.steps >= self.calls.len() {
            return self.journaled(random);
        }
        self.steps += 1;
        let mut recorded_values = Writer::new();
        self.drawn
            .drain(..)
            .for_each(|value| recorded_values.i64(value));
        Act::Journal(Step {
            session: self.session,
            calls: vec![(OUTSIDE, self.last)],
            recorded_values: Bytes::from(recorded_values.into_bytes()),
        })
    }

    /// Continues after a step is committed: sends the call, unless the journal already has its
    /// reply.
    pub fn journaled(&mut self, random: &mut Random) -> Act {
        if self.replay.is_empty() {
            return Act::Call(self.post());
        }
        let receipt = self.recorded_value(|| 0);
        self.after(receipt, random)
    }

    /// Returns the call that is waiting for its reply.
    pub fn post(&self) -> NestedCall {
        let (sequence, amount) = self.calls.last().copied().unwrap_or_default();
        NestedCall {
            id: RequestId {
                session: self.session,
                sequence,
            },
            request: self.request,
            amount,
        }
    }

    /// Continues with the reply to a call. Returns `None` if the method is not waiting for that
    /// reply.
    pub fn answered(&mut self, id: RequestId, receipt: i64, random: &mut Random) -> Option<Act> {
        if self.post().id != id || self.steps < self.calls.len() {
            return None;
        }
        let receipt = self.recorded_value(|| receipt);
        Some(self.after(receipt, random))
    }

    fn after(&mut self, receipt: i64, random: &mut Random) -> Act {
        if self.calls.len() < CALLS {
            self.next_call(receipt, random)
        } else {
            Act::End(self.total)
        }
    }
}

fn read(recorded_values: &[u8]) -> Vec<i64> {
    let mut reader = Reader::new(recorded_values);
    std::iter::from_fn(|| reader.i64().ok()).collect()
}

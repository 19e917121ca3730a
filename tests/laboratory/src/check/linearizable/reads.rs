//! Finds a position in the committed log for each read.
//!
//! A read must return the state at some position between two bounds. The lower bound is the highest
//! position that any client had observed when the read was made, through an answered request or
//! another read. The upper bound is the last position that was committed when the read was
//! answered.
//!
//! The check processes reads in the order of their replies and gives each the lowest position that
//! fits. This greedy choice finds a solution whenever one exists: everything that a read must
//! follow was answered before it, and a lower position never rules out a position for another read.

use super::{Answer, Call, Witness};
use crate::history::{History, Operation};
use cmsl_runtime::clock::Time;
use cmsl_runtime::protocol::RequestId;
use cmsl_runtime::wire::Wire;

/// The highest position that clients had observed, as a function of time.
#[derive(Default)]
struct Known(Vec<(Time, usize)>);

impl Known {
    /// Records that a client observed position `place` at time `at`. Times must not decrease.
    fn learn(&mut self, at: Time, place: usize) {
        let highest = self.0.last().map_or(0, |(_, place)| *place);
        self.0.push((at, place.max(highest)));
    }

    /// Returns the highest position observed before `time`.
    fn before(&self, time: Time) -> usize {
        let later = self.0.partition_point(|(at, _)| *at < time);
        let last = later.checked_sub(1).and_then(|last| self.0.get(last));
        last.map_or(0, |(_, place)| *place)
    }
}

/// Checks that every answered read has a valid position.
pub(super) fn reads_have_places(history: &History, witness: &Witness) -> Result<(), String> {
    let mut answered: Vec<(Time, RequestId, &Operation)> = history
        .operations
        .iter()
        .filter_map(|(id, operation)| {
            let (at, _) = operation.answered.as_ref()?;
            Some((*at, *id, operation))
        })
        .collect();
    answered.sort_unstable_by_key(|(at, id, _)| (*at, *id));
    let mut known = Known::default();
    for (at, id, operation) in answered {
        let place = if id.is_read() {
            let lowest = known.before(operation.invoked);
            Some(place_of(id, operation, lowest, witness)?)
        } else {
            witness.places.get(&id).copied()
        };
        if let Some(place) = place {
            known.learn(at, place);
        }
    }
    Ok(())
}

/// Returns the first position, at or after `lowest`, whose state matches the read's reply.
fn place_of(
    id: RequestId,
    operation: &Operation,
    lowest: usize,
    witness: &Witness,
) -> Result<usize, String> {
    let highest = witness.ends.range(..=operation.committed).next_back();
    let highest = highest.map_or(0, |(_, place)| *place);
    let reply = operation.answered.as_ref().map(|(_, reply)| reply);
    let answer = reply.map_or(Ok(Answer::Raised), |reply| Answer::from_bytes(reply));
    let answer = answer.map_err(|error| error.to_string())?;
    let fits = |place: &usize| match (operation.call, answer) {
        (Call::Balance(account), Answer::Balance(balance)) => {
            let accounts = witness.states.get(*place);
            accounts.and_then(|accounts| accounts.get(usize::from(account))) == Some(&balance)
        }
        _ => false,
    };
    (lowest..=highest).find(fits).ok_or_else(|| {
        format!(
            "{id} {:?} returned {answer:?}, which matches no state from position {lowest} to \
             {highest}",
            operation.call
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::bank::ACCOUNTS;
    use cmsl_runtime::protocol::{Bytes, LogIndex};
    use std::collections::BTreeMap;
    use std::time::Duration;

    fn at(ms: u64) -> Time {
        Time::ZERO + Duration::from_millis(ms)
    }

    fn request(sequence: u64) -> RequestId {
        let session = 1;
        RequestId { session, sequence }
    }

    /// Builds an operation on account 0. `times` are those of the request and the reply, and
    /// `committed` is the last committed log index at the time of the reply.
    fn operation(call: Call, times: (u64, u64), balance: i64, committed: u64) -> Operation {
        Operation {
            call,
            invoked: at(times.0),
            answered: Some((
                at(times.1),
                Bytes::from(Answer::Balance(balance).to_bytes()),
            )),
            committed: LogIndex(committed),
            given_up: false,
        }
    }

    /// Checks reads, each given as (request and reply times, balance returned, committed log
    /// index).
    ///
    /// The account starts at 0. A command made at 10 and answered at 20 sets it to 50, and a
    /// command made at 30 and answered at 40 sets it back to 0.
    fn judge(reads: &[((u64, u64), i64, u64)]) -> Result<(), String> {
        let mut history = History::default();
        let deposit =
            |times, balance, committed| operation(Call::Deposit(0, 0), times, balance, committed);
        let changes = [deposit((10, 20), 50, 1), deposit((30, 40), 0, 2)];
        let ids = [request(1), request(2)];
        history.operations.extend(ids.into_iter().zip(changes));
        for (number, (times, balance, committed)) in (1..).zip(reads) {
            let read = operation(Call::Balance(0), *times, *balance, *committed);
            let id = request(RequestId::READS + number);
            history.operations.insert(id, read);
        }
        let states = [0, 50, 0].map(|balance| {
            let mut accounts = [0; ACCOUNTS];
            accounts[0] = balance;
            accounts
        });
        let witness = Witness {
            places: ids.into_iter().zip(1..).collect(),
            states: states.to_vec(),
            ends: BTreeMap::from([(LogIndex(0), 0), (LogIndex(1), 1), (LogIndex(2), 2)]),
        };
        reads_have_places(&history, &witness)
    }

    #[test]
    fn read_may_miss_a_concurrent_write_but_not_a_completed_one() {
        assert_eq!(judge(&[((12, 18), 0, 1)]), Ok(()));
        assert_eq!(judge(&[((12, 18), 50, 1)]), Ok(()));
        assert_eq!(judge(&[((22, 25), 50, 1)]), Ok(()));
        assert!(judge(&[((22, 25), 0, 1)]).is_err());
        assert_eq!(judge(&[((22, 35), 0, 2)]), Ok(()));
    }

    #[test]
    fn read_of_uncommitted_state_is_rejected() {
        assert!(judge(&[((12, 18), 50, 0)]).is_err());
        assert!(judge(&[((22, 35), 0, 1)]).is_err());
    }

    #[test]
    fn read_must_not_be_older_than_an_earlier_read() {
        assert_eq!(judge(&[((12, 13), 0, 1), ((14, 15), 50, 1)]), Ok(()));
        assert!(judge(&[((12, 13), 50, 1), ((14, 15), 0, 1)]).is_err());
        assert_eq!(judge(&[((12, 16), 50, 1), ((14, 15), 0, 1)]), Ok(()));
    }
}

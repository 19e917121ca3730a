//! Backing up a server, and restoring the backup as a new server.
//!
//! A backup is the part of a snapshot that is the same on every replica: the state of the service
//! (the replicated object), the session table and the journal as of some command. The restored
//! server has its own ballots and votes. It has no record of the replies that clients have received
//! since the backup, so it refuses their sessions.
//!
//! The backup of a server that was blocked by a method has an earlier state of the service, and is
//! followed by the deltas since then.

use super::snapshot::{Saved, Shared};
use super::{Ballot, Configuration, Executive, RoleState};
use crate::{Bytes, Capture, EndedSessions, LogCapture, LogIndex, Output, Position, ReplicaId};
use cmsl_base::identity::Caller;
use cmsl_base::wire::{Part, Reader, Wire, WireError};

/// The replicated state of a server as of one of its commands.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Backup(Shared);

impl Backup {
    /// Decodes the output of [`Protocol::snapshot`](crate::Protocol::snapshot).
    ///
    /// # Errors
    /// Fails if the bytes are not a valid snapshot.
    pub fn read(bytes: &Part) -> Result<Backup, WireError> {
        Shared::from_part(bytes).map(Backup)
    }

    /// Like [`Backup::read`], but also accepts a [`LogCapture`], and returns its deltas.
    ///
    /// # Errors
    /// Fails if the bytes are neither.
    pub fn read_with_deltas(bytes: &Part) -> Result<(Backup, Option<Vec<Bytes>>), WireError> {
        let mut from = Reader::new(bytes);
        let backup = Backup(Shared::read(bytes, &mut from)?);
        let deltas = (from.remaining() > 0).then(|| from.value()).transpose()?;
        from.finish().map(|()| (backup, deltas))
    }

    /// The inverse of [`Backup::read`].
    pub fn to_bytes(&self) -> Vec<u8> {
        self.0.parts().concat()
    }

    /// Returns the index of the last command in the backup.
    #[must_use]
    pub fn log_index(&self) -> LogIndex {
        self.0.last.log_index
    }

    /// Returns the service's state.
    #[must_use]
    pub fn state(&self) -> &Part {
        &self.0.state
    }

    /// Replaces the service's state.
    #[must_use]
    pub fn with_state(mut self, state: Part) -> Backup {
        self.0.state = state;
        self
    }

    /// Returns the next session generation for client programs at the time of the backup. Servers
    /// that call this server have separate generations.
    #[must_use]
    pub fn next_generation(&self) -> u64 {
        self.0.sessions.next_generation(Caller::Program)
    }

    /// Returns the initial stable storage for the first replica of a server restored from this
    /// backup.
    #[must_use]
    pub fn bootstraps(mut self, replica_id: ReplicaId, ended: EndedSessions) -> Vec<Part> {
        let shared = &mut self.0;
        shared.sessions.end(ended);
        shared.journal.begin_session();
        shared.configuration = Configuration::new(vec![replica_id]);
        let ballot: Ballot = shared.last.ballot.above(replica_id);
        let saved = Saved {
            shared: self.0,
            last_tried: ballot,
            next_ballot: ballot,
            votes: Vec::new(),
            committed: Vec::new(),
            peer_state: Ballot::ZERO,
        };
        saved.parts()
    }
}

impl Executive {
    pub(super) fn own_position(&self) -> Option<Position> {
        let (configuration, committed) = (self.configuration(), self.last_committed());
        self.votes().then(|| Position {
            replica_id: self.config.replica_id,
            epoch: configuration.last_move().number,
            members: configuration.replica_ids().to_vec(),
            quorum: configuration.quorum(),
            committed,
            bound: self
                .prev_vote
                .keys()
                .copied()
                .fold(committed, LogIndex::max),
            promise: (self.next_ballot.round, self.next_ballot.replica_id),
            leads: matches!(&self.role, RoleState::Leading(it) if !it.has_inherited_proposals()),
        })
    }

    fn committed_with(&self, state: Part) -> Shared {
        Shared {
            last: self.log.last(),
            time: self.log.last_time(),
            sessions: self.sessions.clone(),
            journal: self.journal.clone(),
            configuration: Some(self.configuration().clone()),
            state,
        }
    }

    pub(super) fn capture_committed(&self) -> Capture {
        let shared = self.committed_with(Part::default());
        Capture {
            encode: Some(Box::new(move |state| {
                Shared { state, ..shared }.parts().into()
            })),
            open_call: self.journal.open().map(|it| Bytes::clone(&it.call)),
        }
    }

    pub(super) fn capture_commands(&self) -> Option<LogCapture> {
        let offered = &self.snapshots.offered;
        let base = Some(offered.log_index()).filter(|it| *it >= self.log.base())?;
        let commands = self.log.all_from(base.next());
        self.check(
            base.0 + commands.len() as u64 == self.last_committed().0,
            "the captured commands lead from the snapshot to the commit index",
        );
        let shared = self.committed_with(offered.state().cloned().unwrap_or_default());
        Some(Box::new(move || {
            let mut deltas = Vec::new();
            for command in commands {
                deltas.extend(command.done().map(|(.., delta)| Bytes::clone(delta)));
            }
            let [head, state] = shared.parts();
            vec![head, state, deltas.to_bytes().into()]
        }))
    }

    /// Takes a snapshot of everything committed so far, unless one is already being taken.
    pub(super) fn handle_want_snapshot(&mut self, out: &mut Vec<Output>) {
        if !self.snapshots.is_being_taken() {
            self.take_snapshot(out);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::executive::Role;
    use crate::executive::harness::{Harness, bytes, command, up_to};
    use crate::executive::{Config, Message, Recovered};
    use crate::{Input, Protocol, Refusal, Request};
    use cmsl_base::clock::Time;
    use cmsl_base::identity::RequestId;

    /// Returns the snapshot that a replica with three committed commands takes on request.
    fn backup() -> Backup {
        let mut bench = Harness::new(3);
        let (commands, frontier) = ((1..=3).map(command).collect(), up_to(3));
        let _ = bench.deliver(1, &Message::Commands { commands, frontier });
        let out = bench.step(Input::WantSnapshot);
        let log_index = LogIndex(3);
        assert!(out.contains(&Output::TakeSnapshot { log_index }), "{out:?}");
        // A second request starts no second snapshot.
        let out = bench.step(Input::WantSnapshot);
        assert!(
            !out.contains(&Output::TakeSnapshot { log_index }),
            "{out:?}"
        );
        let state = b"the state".to_vec().into();
        let _ = bench.step(Input::SnapshotTaken { log_index, state });
        let (taken, parts) = bench.replica.snapshot().unwrap();
        assert_eq!(taken, log_index);
        Backup::read(&parts.concat().into()).unwrap()
    }

    #[test]
    fn restored_group_installs_state_and_refuses_old_sessions() {
        let backup = backup();
        assert_eq!(backup.log_index(), LogIndex(3));
        assert_eq!(**backup.state(), *b"the state");
        let now = Time::from_nanos(1 << 60);
        let backup = backup.with_state(b"another".to_vec().into());
        let recovered = Recovered {
            snapshot: Some(
                backup
                    .bootstraps(ReplicaId(0), EndedSessions::All(1))
                    .concat()
                    .into(),
            ),
            records: Vec::new(),
        };
        let alone = Configuration::new(vec![ReplicaId(0)]).unwrap();
        let config = Config::new(ReplicaId(0), alone);
        let mut out = Vec::new();
        let mut replica = Executive::recover(config, 1, now, &recovered, &mut out).unwrap();
        let installed = Output::Install {
            log_index: LogIndex(3),
            state: b"another".to_vec().into(),
        };
        assert_eq!(out, [installed]);
        // As the only member, the replica becomes leader once its election timeout expires.
        let mut at = now;
        while replica.role() != Role::Leading {
            at = at + std::time::Duration::from_millis(100);
            out.clear();
            replica.step(Input::Tick, at, &mut out);
            for output in std::mem::take(&mut out) {
                if let Output::Persist { write_sequence, .. } = output {
                    replica.step(Input::Durable { write_sequence }, at, &mut out);
                }
            }
        }
        let id = RequestId {
            session: Caller::Program.session(2, 7),
            sequence: 1,
        };
        let request = Request {
            id,
            acknowledged: 0,
            call: bytes("call"),
        };
        out.clear();
        replica.step(Input::Request(request), at, &mut out);
        let refused = Output::Refused {
            id,
            why: Refusal::UnknownSession,
        };
        assert!(out.contains(&refused), "{out:?}");
    }
}

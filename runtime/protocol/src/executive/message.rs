//! The messages that replicas exchange.
//!
//! The header of the parent module maps the main messages to those of Raft. Decoding accepts
//! arbitrary bytes, and returns an error instead of panicking.

use crate::encoding::Compact;
use cmsl_base::wire_enum;
use std::sync::Arc;

use super::command::{Ballot, Command, CommandId, Vote};
use super::heartbeat::Heartbeat;
use super::stale_recovery::{Answered, PeerState};
use crate::{Bytes, LogIndex};
use cmsl_base::wire::{Reader, Wire, WireError, Writer};

/// The last command that a replica knows to be committed. It is piggybacked on messages wherever
/// that is useful.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Frontier {
    /// All commands up to this index are committed and known to the sender.
    pub log_index: LogIndex,
    pub id: CommandId,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Message {
    /// The sender campaigns in `ballot`. It has all committed commands below `first`.
    NextBallot {
        ballot: Ballot,
        /// The first index for which the sender lacks the committed command.
        first: LogIndex,
    },
    /// The sender promises `ballot` and reports its state. From `frontier`, the candidate derives
    /// the committed commands that the sender lacks.
    BallotInfo {
        ballot: Ballot,
        /// The committed commands from the `first` index of the `NextBallot` on, up to a size
        /// limit.
        committed: Vec<Arc<Command>>,
        /// The sender's latest votes for uncommitted indexes.
        votes: Vec<Vote>,
        frontier: Frontier,
    },
    /// A rejection, because the sender has promised a higher ballot.
    MyNextBallot {
        /// The higher ballot.
        ballot: Ballot,
        /// Whether the sender has recently seen the owner of that ballot act as leader or
        /// candidate.
        alive: bool,
    },
    /// The leader proposes a command and requests a vote.
    BeginBallot {
        ballot: Ballot,
        command: Arc<Command>,
        /// All commands up to `frontier` are committed. This saves a separate `Success` message.
        frontier: Frontier,
    },
    /// The sender has voted for command `id` in `ballot`.
    Voted { ballot: Ballot, id: CommandId },
    /// All commands up to `frontier` are committed.
    Success { frontier: Frontier },
    /// Consecutive committed commands, in full, for a replica that may lack them. Sent during
    /// catch-up and elections, in response to a proposal that conflicts with a committed command,
    /// and in place of `Success` under `Announce::InFull`.
    Commands {
        commands: Vec<Arc<Command>>,
        /// The sender's frontier, which may lie beyond `commands`.
        frontier: Frontier,
    },
    /// The leader checks, on behalf of waiting reads, that the receiver has promised no higher
    /// ballot.
    Confirm {
        /// The leader's ballot.
        ballot: Ballot,
        /// Number of the confirmation round. It prevents a response from confirming a read that
        /// arrived after the round started.
        round: u64,
    },
    /// Response to `Confirm`: the sender has promised no higher ballot. Otherwise it responds with
    /// `MyNextBallot`.
    Confirmed { ballot: Ballot, round: u64 },
    /// Reports the sender's liveness, ballot and connectivity.
    Heartbeat(Heartbeat),
    /// Catch-up: requests the committed commands from `first` on.
    CatchUp {
        /// The first index that the sender lacks.
        first: LogIndex,
    },
    /// Catch-up: a piece of a snapshot, sent because the requested commands have been compacted.
    Snapshot {
        /// The last command in the snapshot.
        log_index: LogIndex,
        /// Byte offset of the piece within the snapshot.
        offset: u64,
        /// Size of the whole snapshot, in bytes.
        total: u64,
        piece: Bytes,
    },
    /// Catch-up: requests the next piece of a snapshot.
    MoreSnapshot {
        /// The last command in the snapshot.
        log_index: LogIndex,
        /// Byte offset of the requested piece.
        offset: u64,
        /// Checksum of the first `offset` bytes, which the sender already has.
        sum: u32,
    },
    /// The sender may have lost promises or votes, and requests the receiver's state.
    StaleRecovery,
    /// Response to `StaleRecovery`.
    PeerState(PeerState),
    /// Reminds a replica of the highest promise and vote that it gave the sender. Sent when that
    /// replica appears to have lost them.
    Answered(Answered),
    /// The sender has lost all its promises and votes, and requests the receiver's state.
    LostRecovery { nonce: u64 },
    /// Response to `LostRecovery`.
    Report { nonce: u64, state: PeerState },
}

impl Message {
    /// Requests the beginning of a snapshot that reaches this index.
    pub(super) fn first_piece(log_index: LogIndex) -> Self {
        Self::MoreSnapshot {
            log_index,
            offset: 0,
            sum: 0,
        }
    }

    /// The first byte of an encoded NextBallot.
    pub const NEXT_BALLOT: u8 = 1;
    /// The first byte of an encoded heartbeat.
    pub const HEARTBEAT: u8 = 8;
}

impl Wire for Frontier {
    const BYTES_MIN: usize = CommandId::BYTES_MIN;

    fn write(&self, to: &mut Writer) {
        self.id.write(to);
    }

    fn read(from: &mut Reader<'_>) -> Result<Self, WireError> {
        let id = CommandId::read(from)?;
        Ok(Frontier {
            log_index: id.log_index,
            id,
        })
    }
}

const NEXT_BALLOT: u8 = Message::NEXT_BALLOT;
const HEARTBEAT: u8 = Message::HEARTBEAT;

wire_enum!(Message, 1, "message" {
    NEXT_BALLOT => NextBallot { ballot, first as Compact },
    2 => BallotInfo { ballot, committed, votes, frontier },
    3 => MyNextBallot { ballot, alive },
    4 => BeginBallot { ballot, command, frontier },
    5 => Voted { ballot, id },
    6 => Success { frontier },
    7 => Commands { commands, frontier },
    HEARTBEAT => Heartbeat(heartbeat),
    9 => CatchUp { first as Compact },
    10 => Snapshot { log_index as Compact, offset as Varint, total as Varint, piece },
    11 => MoreSnapshot { log_index as Compact, offset as Varint, sum },
    12 => Confirm { ballot, round as Varint },
    13 => Confirmed { ballot, round as Varint },
    14 => StaleRecovery,
    15 => PeerState(state),
    16 => Answered(answered),
    17 => LostRecovery { nonce },
    18 => Report { nonce, state },
});

#[cfg(test)]
mod tests {
    use super::*;
    use crate::executive::command::Entry;
    use crate::executive::command::EntryKind;
    use crate::executive::heartbeat::{Advice, Candidacy, Timing};
    use crate::{ReplicaId, RequestId};
    use cmsl_base::clock::Time;
    use std::time::Duration;

    fn ballot(round: u64) -> Ballot {
        Ballot {
            round,
            replica_id: ReplicaId(2),
        }
    }

    fn command() -> Command {
        let id = CommandId {
            ballot: ballot(3),
            log_index: LogIndex(300),
        };
        let precedent = CommandId {
            ballot: ballot(1),
            log_index: LogIndex(299),
        };
        let entry = Entry {
            id: RequestId {
                session: 7 << 70,
                sequence: 400,
            },
            acknowledged: 5,
            what: EntryKind::Done {
                reply: Bytes::from(&b"reply"[..]),
                delta: Bytes::from(&b"delta"[..]),
            },
        };
        Command {
            id,
            precedent,
            time: Time::from_nanos(-1),
            entries: vec![entry],
        }
    }

    /// Returns heartbeats of all kinds.
    fn heartbeats() -> Vec<Message> {
        let heartbeat = |stands, leader_age: Option<Duration>, advice| {
            Message::Heartbeat(Heartbeat {
                promised: ballot(1 << 40),
                alive: true,
                stands,
                connected: false,
                hears: 0b1011,
                leader_age,
                frontier: Frontier {
                    log_index: command().id.log_index,
                    id: command().id,
                },
                voted: LogIndex(1 << 20),
                votes: leader_age.is_none(),
                timing: Timing {
                    sent: Time::from_nanos(1 << 60),
                    answers: leader_age.map(|age| (Time::from_nanos(-1), age)),
                    writes: Duration::from_micros(300),
                    quorum: leader_age,
                },
                advice,
            })
        };
        let age = Duration::from_micros(12_345_678);
        vec![
            heartbeat(Candidacy::No, None, Advice::MayStand),
            heartbeat(Candidacy::Asks, None, Advice::None),
            heartbeat(Candidacy::Tries, Some(age), Advice::None),
            heartbeat(Candidacy::Leads, Some(Duration::ZERO), Advice::Lead),
        ]
    }

    /// Returns one message of each kind, except for heartbeats and stale recovery.
    fn messages() -> Vec<Message> {
        let (ballot, log_index, round) = (ballot(1 << 40), LogIndex(1 << 20), 77);
        let command = Arc::new(command());
        let id = command.id;
        let frontier = Frontier {
            log_index: id.log_index,
            id,
        };
        let commands = vec![Arc::clone(&command), Arc::clone(&command)];
        let vote = Vote {
            ballot,
            command: Arc::clone(&command),
        };
        vec![
            Message::NextBallot {
                ballot,
                first: log_index,
            },
            Message::BallotInfo {
                ballot,
                committed: commands.clone(),
                votes: vec![vote.clone()],
                frontier,
            },
            Message::MyNextBallot {
                ballot,
                alive: true,
            },
            Message::BeginBallot {
                ballot,
                command,
                frontier,
            },
            Message::Voted { ballot, id },
            Message::Success { frontier },
            Message::Commands { commands, frontier },
            Message::Confirm { ballot, round },
            Message::Confirmed { ballot, round },
            Message::CatchUp { first: log_index },
            Message::Snapshot {
                log_index,
                offset: 1 << 30,
                total: 1 << 31,
                piece: Bytes::from(&[9; 100][..]),
            },
            Message::MoreSnapshot {
                log_index,
                offset: 1 << 30,
                sum: 7,
            },
        ]
    }

    /// Returns one message of each kind used by stale recovery.
    fn is_recovering() -> Vec<Message> {
        let (promised, command) = (ballot(7), Arc::new(command()));
        let (log_index, id) = (command.id.log_index, command.id);
        let peer_state = PeerState {
            promised,
            votes: vec![Vote {
                ballot: promised,
                command,
            }],
            frontier: Frontier { log_index, id },
        };
        let ballot = promised;
        vec![
            Message::StaleRecovery,
            Message::PeerState(peer_state.clone()),
            Message::LostRecovery { nonce: 9 },
            Message::Report {
                nonce: 9,
                state: peer_state,
            },
            Message::Answered(Answered { ballot, log_index }),
        ]
    }

    #[test]
    fn messages_round_trip_and_truncated_ones_are_rejected() {
        let all = [messages(), heartbeats(), is_recovering()].concat();
        for message in all {
            let bytes = message.to_bytes();
            assert_eq!(Message::from_bytes(&bytes).as_ref(), Ok(&message));
            for cut in 0..bytes.len() {
                assert!(Message::from_bytes(&bytes[..cut]).is_err(), "{message:?}");
            }
        }
        let unknown = [19, 0, 0, 0];
        assert_eq!(
            Message::from_bytes(&unknown),
            Err(WireError::BadTag("message"))
        );
    }

    /// The decoder uses `BYTES_MIN` to reject impossible element counts. No encoding may be shorter
    /// than `BYTES_MIN`, and the bound should be tight.
    #[test]
    fn bytes_min_matches_shortest_encoding() {
        let nothing = CommandId::NULL;
        let first = CommandId {
            log_index: LogIndex(1),
            ..nothing
        };
        let command = Command {
            id: first,
            precedent: nothing,
            time: Time::ZERO,
            entries: Vec::new(),
        };
        assert_eq!(Ballot::ZERO.to_bytes().len(), Ballot::BYTES_MIN);
        assert_eq!(nothing.to_bytes().len(), CommandId::BYTES_MIN);
        assert_eq!(command.to_bytes().len(), Command::BYTES_MIN);
        let vote = Vote {
            ballot: Ballot::ZERO,
            command: Arc::new(command),
        };
        assert_eq!(vote.to_bytes().len(), Vote::BYTES_MIN);
    }
}

//! What devices say to each other.
//!
//! The names are the patent's. Decoding accepts any bytes and answers with an error rather than a
//! panic.

use std::sync::Arc;

use super::command::{Ballot, Command, CommandId, Vote};
use super::heartbeat::Heartbeat;
use super::stale_recovery::{Answered, PeerState};
use crate::protocol::{Bytes, LogIndex};
use crate::wire::{Reader, Wire, WireError, Writer};

/// The last issued command that a device knows; piggy-backed wherever it helps.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Frontier {
    /// Its number; everything up to it is issued and known to the sender.
    pub log_index: LogIndex,
    /// Its identity.
    pub id: CommandId,
}

/// One message.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Message {
    /// Step 1: the sender wants to lead in this ballot and knows all issued commands below `first`.
    NextBallot {
        /// The ballot.
        ballot: Ballot,
        /// The first number whose command the sender does not know.
        first: LogIndex,
    },
    /// Step 2: the sender's promise, with what it knows. The numbers below `first` that it lacks
    /// (the patent's X) are those above its frontier.
    BallotInfo {
        /// The promised ballot.
        ballot: Ballot,
        /// D: issued commands from `first` on, as many as fit.
        committed: Vec<Arc<Command>>,
        /// V: its latest votes for unissued numbers.
        votes: Vec<Vote>,
        /// The last issued command that it knows.
        frontier: Frontier,
    },
    /// Steps 2 and 4: the sender promised a higher ballot.
    MyNextBallot {
        /// That ballot.
        ballot: Ballot,
        /// Whether the sender has lately heard of that ballot's owner as one who leads or tries.
        alive: bool,
    },
    /// Steps 3′ and 3″: vote for this command.
    BeginBallot {
        /// The ballot.
        ballot: Ballot,
        /// The command, with its number.
        command: Arc<Command>,
        /// Step 5's Success for everything up to here.
        frontier: Frontier,
    },
    /// Step 4: the sender voted.
    Voted {
        /// In which ballot.
        ballot: Ballot,
        /// For which command.
        id: CommandId,
    },
    /// Step 5: everything up to here is issued.
    Success {
        /// The last of them.
        frontier: Frontier,
    },
    /// Steps 5 and 6, and catch-up: issued commands in full, consecutive.
    Commands {
        /// The commands.
        commands: Vec<Arc<Command>>,
        /// How far the sender could go on.
        frontier: Frontier,
    },
    /// Reads wait for this: has the receiver promised a ballot above this one?
    Confirm {
        /// The ballot in which the sender leads.
        ballot: Ballot,
        /// Which of the leader's questions it is, so that an answer serves no read that came after
        /// it.
        round: u64,
    },
    /// The sender has not promised a higher ballot; otherwise it answers with MyNextBallot.
    Confirmed {
        /// The ballot.
        ballot: Ballot,
        /// The question.
        round: u64,
    },
    /// Who is there, in which ballot, and how well connected.
    Heartbeat(Heartbeat),
    /// Catch-up (claim 4): send what is issued from this number on.
    CatchUp {
        /// The first number that the sender lacks.
        first: LogIndex,
    },
    /// Catch-up: a piece of a snapshot, because the commands asked for were compacted.
    Snapshot {
        /// Number of the last command in the snapshot.
        log_index: LogIndex,
        /// Where the piece begins.
        offset: u64,
        /// How long the snapshot is.
        total: u64,
        /// The piece.
        piece: Bytes,
    },
    /// Catch-up: send the next piece of that snapshot.
    MoreSnapshot {
        /// Number of the last command in the snapshot.
        log_index: LogIndex,
        /// Where the piece begins.
        offset: u64,
        /// The checksum of what the sender has, which ends there.
        sum: u32,
    },
    /// The sender may have forgotten what it answered: what does the receiver hold?
    StaleRecovery,
    /// What the sender holds.
    PeerState(PeerState),
    /// The receiver once answered this, and seems not to know it any more.
    Answered(Answered),
}

impl Message {
    /// The first byte of an encoded NextBallot.
    pub const NEXT_BALLOT: u8 = 1;
    /// The first byte of an encoded heartbeat.
    pub const HEARTBEAT: u8 = 8;

    /// The byte with which it begins.
    const fn tag(&self) -> u8 {
        match self {
            Message::NextBallot { .. } => Message::NEXT_BALLOT,
            Message::BallotInfo { .. } => 2,
            Message::MyNextBallot { .. } => 3,
            Message::BeginBallot { .. } => 4,
            Message::Voted { .. } => 5,
            Message::Success { .. } => 6,
            Message::Commands { .. } => 7,
            Message::Heartbeat(_) => Message::HEARTBEAT,
            Message::CatchUp { .. } => 9,
            Message::Snapshot { .. } => 10,
            Message::MoreSnapshot { .. } => 11,
            Message::Confirm { .. } => 12,
            Message::Confirmed { .. } => 13,
            Message::StaleRecovery => 14,
            Message::PeerState(_) => 15,
            Message::Answered(_) => 16,
        }
    }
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

fn write_commands(commands: &[Arc<Command>], to: &mut Writer) {
    to.sequence(commands, |to, command| command.write(to));
}

fn read_command(from: &mut Reader<'_>) -> Result<Arc<Command>, WireError> {
    Command::read(from).map(Arc::new)
}

/// Appends where a piece of a snapshot begins.
fn write_place(to: &mut Writer, log_index: LogIndex, offset: u64) {
    to.varint(log_index.0);
    to.varint(offset);
}

impl Wire for Message {
    const BYTES_MIN: usize = 1;

    fn write(&self, to: &mut Writer) {
        to.u8(self.tag());
        match self {
            Message::NextBallot { ballot, first } => {
                ballot.write(to);
                to.varint(first.0);
            }
            Message::BallotInfo {
                ballot,
                committed,
                votes,
                frontier,
            } => {
                ballot.write(to);
                write_commands(committed, to);
                to.sequence(votes, |to, vote| vote.write(to));
                frontier.write(to);
            }
            Message::MyNextBallot { ballot, alive } => {
                ballot.write(to);
                to.bool(*alive);
            }
            Message::BeginBallot {
                ballot,
                command,
                frontier,
            } => {
                ballot.write(to);
                command.write(to);
                frontier.write(to);
            }
            Message::Voted { ballot, id } => {
                ballot.write(to);
                id.write(to);
            }
            Message::Success { frontier } => frontier.write(to),
            Message::Commands { commands, frontier } => {
                write_commands(commands, to);
                frontier.write(to);
            }
            Message::Heartbeat(heartbeat) => heartbeat.write(to),
            Message::CatchUp { first } => to.varint(first.0),
            Message::Snapshot {
                log_index,
                offset,
                total,
                piece,
            } => {
                to.varint(log_index.0);
                to.varint(*offset);
                to.varint(*total);
                to.bytes(piece);
            }
            Message::MoreSnapshot {
                log_index,
                offset,
                sum,
            } => {
                write_place(to, *log_index, *offset);
                to.u32(*sum);
            }
            Message::Confirm { ballot, round } | Message::Confirmed { ballot, round } => {
                ballot.write(to);
                to.varint(*round);
            }
            Message::StaleRecovery => {}
            Message::PeerState(peer_state) => peer_state.write(to),
            Message::Answered(answered) => answered.write(to),
        }
    }

    fn read(from: &mut Reader<'_>) -> Result<Self, WireError> {
        Ok(match from.u8()? {
            Message::NEXT_BALLOT => Message::NextBallot {
                ballot: Ballot::read(from)?,
                first: LogIndex(from.varint()?),
            },
            2 => Message::BallotInfo {
                ballot: Ballot::read(from)?,
                committed: from.sequence(Command::BYTES_MIN, read_command)?,
                votes: from.sequence(Vote::BYTES_MIN, Vote::read)?,
                frontier: Frontier::read(from)?,
            },
            3 => Message::MyNextBallot {
                ballot: Ballot::read(from)?,
                alive: from.bool()?,
            },
            4 => Message::BeginBallot {
                ballot: Ballot::read(from)?,
                command: read_command(from)?,
                frontier: Frontier::read(from)?,
            },
            5 => Message::Voted {
                ballot: Ballot::read(from)?,
                id: CommandId::read(from)?,
            },
            6 => Message::Success {
                frontier: Frontier::read(from)?,
            },
            7 => Message::Commands {
                commands: from.sequence(Command::BYTES_MIN, read_command)?,
                frontier: Frontier::read(from)?,
            },
            Message::HEARTBEAT => Message::Heartbeat(Heartbeat::read(from)?),
            9 => Message::CatchUp {
                first: LogIndex(from.varint()?),
            },
            10 => Message::Snapshot {
                log_index: LogIndex(from.varint()?),
                offset: from.varint()?,
                total: from.varint()?,
                piece: Bytes::from(from.bytes()?),
            },
            11 => Message::MoreSnapshot {
                log_index: LogIndex(from.varint()?),
                offset: from.varint()?,
                sum: from.u32()?,
            },
            12 => Message::Confirm {
                ballot: Ballot::read(from)?,
                round: from.varint()?,
            },
            13 => Message::Confirmed {
                ballot: Ballot::read(from)?,
                round: from.varint()?,
            },
            14 => Message::StaleRecovery,
            15 => Message::PeerState(PeerState::read(from)?),
            16 => Message::Answered(Answered::read(from)?),
            _ => return Err(WireError::BadTag("message")),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::clock::Time;
    use crate::protocol::executive::command::Entry;
    use crate::protocol::executive::command::What;
    use crate::protocol::executive::heartbeat::{Advice, Stands, Timing};
    use crate::protocol::{ReplicaId, RequestId};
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
            what: What::Done {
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

    /// Heartbeats of all kinds.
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
            heartbeat(Stands::No, None, Advice::MayStand),
            heartbeat(Stands::Asks, None, Advice::None),
            heartbeat(Stands::Tries, Some(age), Advice::None),
            heartbeat(Stands::Leads, Some(Duration::ZERO), Advice::Lead),
        ]
    }

    /// One of each other kind.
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

    /// One of each kind about forgotten answers.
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
            Message::PeerState(peer_state),
            Message::Answered(Answered { ballot, log_index }),
        ]
    }

    #[test]
    fn messages_come_back_and_cuts_are_errors() {
        let all = [messages(), heartbeats(), is_recovering()].concat();
        for message in all {
            let bytes = message.to_bytes();
            assert_eq!(Message::from_bytes(&bytes).as_ref(), Ok(&message));
            for cut in 0..bytes.len() {
                assert!(Message::from_bytes(&bytes[..cut]).is_err(), "{message:?}");
            }
        }
        let unknown = [17, 0, 0, 0];
        assert_eq!(
            Message::from_bytes(&unknown),
            Err(WireError::BadTag("message"))
        );
    }

    /// A count is refused by the least length of what is counted: none may be shorter than it says,
    /// and it should say no less than it could.
    #[test]
    fn what_is_counted_is_as_short_as_it_says() {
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

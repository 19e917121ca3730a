//! Salvage under Executive Paxos. The commands of all replicas are pooled, and each snapshot starts a history.
//!
//! After the committed commands, a history continues as a new leader would: with the vote of the highest
//! ballot at each index, for as long as each command follows its precedent.

use cmsl_base::sorted::{Sort, SortedMap};
use std::sync::Arc;

use super::command::{Command, CommandId, Vote};
use super::record::Record;
use super::snapshot::{Saved, Shared};
use crate::journal::Journal;
use crate::salvage::{Driver, History, Remnant, Replayed, Salvage};
use crate::sessions::Sessions;
use crate::{Bytes, LogIndex, Output, Settings};
use cmsl_base::clock::Time;
use cmsl_base::wire::Part;

#[derive(Default)]
struct Pool {
    commands: SortedMap<CommandId, Arc<Command>>,
    /// The vote of the highest ballot at each index.
    votes: SortedMap<LogIndex, Vote>,
    /// The commands that some replica knew to be committed.
    frontiers: Vec<CommandId>,
}

impl Pool {
    fn add(&mut self, record: Record) {
        match record {
            Record::Voted(vote) => {
                let id = vote.command.id;
                self.commands.insert(id, Arc::clone(&vote.command));
                if self
                    .votes
                    .get(&id.log_index)
                    .is_none_or(|known| known.ballot <= vote.ballot)
                {
                    self.votes.insert(id.log_index, vote);
                }
            }
            Record::Learnt(command) => {
                self.frontiers.push(command.id);
                self.commands.insert(command.id, command);
            }
            Record::Committed(id) => self.frontiers.push(id),
            Record::Tried(_) | Record::Promised(_) | Record::PeerState(_) => {}
        }
    }

    /// Returns the frontiers and their ancestors, and the first index at which they contradict each other.
    fn committed(&mut self) -> (SortedMap<LogIndex, CommandId>, Option<LogIndex>) {
        let (mut committed, mut conflict) = (SortedMap::new(), None);
        self.frontiers.order_by_key(|id| (id.log_index, id.ballot));
        for frontier in self.frontiers.iter().rev() {
            let precedent = |id: &CommandId| Some(self.commands.get(id)?.precedent);
            for id in std::iter::successors(Some(*frontier), precedent) {
                if let Some(known) = committed.get(&id.log_index) {
                    conflict = (*known != id).then_some(id.log_index).or(conflict);
                    break;
                }
                committed.insert(id.log_index, id);
            }
        }
        (committed, conflict)
    }
}

struct Commands {
    base: Shared,
    commands: Vec<Arc<Command>>,
}

pub fn salvage(remnants: &[Remnant]) -> Salvage {
    let (mut salvage, mut pool, mut bases) = (Salvage::default(), Pool::default(), Vec::new());
    for remnant in remnants {
        let saved = remnant.stored.snapshot.as_ref().map(Saved::from_part);
        if let Some(saved) = saved.and_then(|saved| salvage.accept(remnant, saved)) {
            pool.frontiers.push(saved.shared.last);
            saved
                .committed
                .into_iter()
                .for_each(|it| pool.add(Record::Learnt(it)));
            saved
                .votes
                .into_iter()
                .for_each(|it| pool.add(Record::Voted(it)));
            bases.push(saved.shared);
        }
        salvage
            .records(remnant)
            .into_iter()
            .for_each(|it| pool.add(it));
    }
    bases.push(Shared {
        last: CommandId::NULL,
        time: Time::ZERO,
        sessions: Sessions::default(),
        journal: Journal::default(),
        configuration: None,
        state: Part::default(),
    });
    let (committed, conflict) = pool.committed();
    salvage.omissions.extend(conflict.map(|index| {
        format!("the folders disagree about command {index}, and the longest history was taken; rescue each folder alone to get the others")
    }));
    let after = |last: CommandId| {
        let index = last.log_index.next();
        let command = match committed.get(&index) {
            Some(id) => pool.commands.get(id)?,
            None => &pool.votes.get(&index)?.command,
        };
        (command.precedent == last).then(|| Arc::clone(command))
    };
    for base in bases {
        let commands = std::iter::successors(after(base.last), |it| after(it.id)).collect();
        salvage
            .histories
            .push(Box::new(Commands { base, commands }));
    }
    let end = salvage.histories.iter().map(|it| it.span().1).max();
    if let Some(last) = committed.keys().next_back().filter(|it| Some(**it) > end) {
        salvage.omissions.push(format!(
            "command {last} was committed, but the logs have a gap before it"
        ));
    }
    salvage
}

impl History for Commands {
    fn span(&self) -> (LogIndex, LogIndex) {
        let first = self.base.last.log_index;
        (
            first,
            self.commands.last().map_or(first, |it| it.log_index()),
        )
    }

    fn replay(&self, limit: LogIndex, driver: &mut dyn Driver) -> Result<Replayed, String> {
        let (mut shared, mut out) = (self.base.clone(), Vec::new());
        if shared.last != CommandId::NULL {
            let (log_index, state) = (shared.last.log_index, shared.state.clone());
            out.push(Output::Install { log_index, state });
        }
        for command in self
            .commands
            .iter()
            .take_while(|it| it.log_index() <= limit)
        {
            let log_index = command.log_index();
            for (_, _, delta) in command.done() {
                let delta = Bytes::clone(delta);
                out.extend([Output::Apply { log_index, delta }, Output::DiscardUndo]);
            }
            shared
                .sessions
                .follow(command, Settings::default().sessions);
            command
                .entries
                .iter()
                .for_each(|it| shared.journal.enter(it));
            (shared.last, shared.time) = (command.id, command.time);
            out.push(Output::Committed { log_index });
        }
        driver.perform(&mut out)?;
        shared.state = driver.snapshot()?;
        Ok(Replayed {
            log_index: shared.last.log_index,
            parts: shared.parts().into(),
            obstacle: None,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::executive::Ballot;
    use crate::{Recovered, ReplicaId};
    use cmsl_base::wire::Wire;

    fn id(index: u64, round: u64) -> CommandId {
        CommandId {
            ballot: Ballot {
                round,
                ..Ballot::ZERO
            },
            log_index: LogIndex(index),
        }
    }

    /// Returns the votes for a chain of commands that were proposed in these rounds.
    fn votes(rounds: &[u64]) -> Vec<Record> {
        let mut last = CommandId::NULL;
        let vote = |(index, round): (u64, &u64)| {
            let precedent = std::mem::replace(&mut last, id(index, *round));
            let command = Arc::new(Command {
                id: last,
                precedent,
                time: Time::ZERO,
                entries: Vec::new(),
            });
            Record::Voted(Vote {
                ballot: last.ballot,
                command,
            })
        };
        (1..).zip(rounds).map(vote).collect()
    }

    /// Returns the length of the history, and the omissions.
    fn salvaged(logs: [Vec<Record>; 2]) -> (u64, String) {
        let salvage = salvage(&logs.map(|log| Remnant {
            replica_id: ReplicaId(0),
            name: String::new(),
            stored: Recovered {
                snapshot: None,
                records: log.iter().map(|it| it.to_bytes().into()).collect(),
            },
        }));
        (salvage.histories[0].span().1.0, salvage.omissions.concat())
    }

    #[test]
    fn higher_ballot_wins_over_a_longer_log() {
        let (deposed, current) = (votes(&[1, 1, 1, 1]), votes(&[1, 2]));
        assert_eq!(
            salvaged([deposed.clone(), current.clone()]),
            (2, String::new())
        );
        assert_eq!(salvaged([current, deposed]), (2, String::new()));
    }

    #[test]
    fn gap_and_second_history_are_reported() {
        let (length, omissions) = salvaged([votes(&[1]), vec![Record::Committed(id(3, 1))]]);
        assert!(length == 1 && omissions.contains("gap"), "{omissions}");
        let (mut one, mut other) = (votes(&[1, 1, 1]), votes(&[1, 2]));
        one.push(Record::Committed(id(3, 1)));
        other.push(Record::Committed(id(2, 2)));
        let (length, omissions) = salvaged([one, other]);
        assert!(
            length == 3 && omissions.contains("about command 2"),
            "{omissions}"
        );
    }
}

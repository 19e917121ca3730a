//! Restarting a replica from stable storage.
//!
//! A snapshot and the records written after it restore the persistent state. Records that the
//! snapshot covers have no effect. A `Committed` record holds only a command id, and the command
//! itself is in an earlier vote record. If that vote is missing, the record is skipped, and the
//! replica fetches the command from its peers later.
//!
//! The *service* is the replicated object whose methods clients call.

#[cfg(test)]
mod tests;

use std::sync::Arc;

use super::command::{Command, CommandId, Vote};
use super::config::Config;
use super::log::Log;
use super::record::Record;
use super::snapshot::{Saved, Shared};
use super::{Ballot, Damaged, Executive, Recovered};
use crate::Output;
use cmsl_base::clock::Time;
use cmsl_base::wire::Wire;

impl Executive {
    /// Restores a replica from its durable state. `out` receives the actions that bring the service
    /// from its initial state to the last committed command.
    ///
    /// # Errors
    /// Fails if the data cannot have been written by a replica. The replica must not vote in that
    /// case.
    pub fn recover(
        config: Config,
        seed: u64,
        now: Time,
        recovered: &Recovered,
        out: &mut Vec<Output>,
    ) -> Result<Executive, Damaged> {
        let mut replica = Executive::new(config, seed, now);
        if let Some(bytes) = &recovered.snapshot {
            let saved = Saved::from_part(bytes).map_err(|error| Damaged::new("snapshot", error))?;
            replica.recover_snapshot(saved, out)?;
        }
        for bytes in &recovered.records {
            let record =
                Record::from_bytes(bytes).map_err(|error| Damaged::new("record", error))?;
            replica.recover_record(record, out)?;
        }
        replica.forget_old_votes();
        if !recovered.records.is_empty() || recovered.snapshot.is_some() {
            // There may already be a leader, so wait for its heartbeats before campaigning.
            replica.start_election_timer();
        }
        replica.invariants();
        Ok(replica)
    }

    fn recover_snapshot(&mut self, saved: Saved, out: &mut Vec<Output>) -> Result<(), Damaged> {
        let Saved {
            shared,
            last_tried,
            next_ballot,
            votes,
            committed,
            peer_state,
        } = saved;
        if last_tried > next_ballot {
            let what = format!("ballot {last_tried} was started but never promised");
            return Err(Damaged { what });
        }
        let parts = shared.parts();
        self.snapshots.keep(shared.last.log_index, &parts, self.now);
        let Shared {
            last,
            time,
            sessions,
            journal,
            configuration,
            state,
        } = shared;
        if let Some(configuration) = configuration {
            self.recover_configuration(configuration);
        }
        self.log = Log::starting_after(last, time);
        self.sessions = sessions;
        self.journal = journal;
        let log_index = last.log_index;
        out.push(Output::Install { log_index, state });
        self.last_tried = self.last_tried.max(last_tried);
        self.peer_state = peer_state;
        self.recover_promise(next_ballot);
        for command in committed {
            self.recover_committed(command, out)?;
        }
        for vote in votes {
            self.recover_vote(vote);
        }
        Ok(())
    }

    fn recover_record(&mut self, record: Record, out: &mut Vec<Output>) -> Result<(), Damaged> {
        match record {
            Record::Tried(ballot) => {
                self.last_tried = self.last_tried.max(ballot);
                self.recover_promise(ballot);
            }
            Record::Promised(ballot) => self.recover_promise(ballot),
            Record::PeerState(ballot) => {
                self.peer_state = self.peer_state.max(ballot);
                self.recover_promise(ballot);
            }
            Record::Voted(vote) => {
                self.recover_promise(vote.ballot);
                self.recover_vote(vote);
            }
            Record::Committed(id) => self.replay_committed_record(id, out)?,
            Record::Learnt(command) => self.recover_committed(command, out)?,
        }
        Ok(())
    }

    fn recover_promise(&mut self, ballot: Ballot) {
        self.next_ballot = self.next_ballot.max(ballot);
    }

    fn recover_vote(&mut self, vote: Vote) {
        let log_index = vote.command.log_index();
        let cast = self.prev_vote.get(&log_index);
        if cast.is_none_or(|cast| cast.ballot < vote.ballot) {
            self.prev_vote.insert(log_index, vote);
        }
    }

    /// Replays a `Committed` record: commits the commands up to `id`, taking them from this
    /// replica's votes.
    fn replay_committed_record(
        &mut self,
        id: CommandId,
        out: &mut Vec<Output>,
    ) -> Result<(), Damaged> {
        let mut wanted = id;
        let mut commands: Vec<Arc<Command>> = Vec::new();
        while wanted.log_index > self.log.last().log_index {
            let Some(vote) = self.prev_vote.get(&wanted.log_index) else {
                return Ok(());
            };
            if vote.command.id != wanted {
                return Ok(());
            }
            wanted = vote.command.precedent;
            commands.push(Arc::clone(&vote.command));
        }
        for command in commands.into_iter().rev() {
            self.recover_committed(command, out)?;
        }
        Ok(())
    }

    fn recover_committed(
        &mut self,
        command: Arc<Command>,
        out: &mut Vec<Output>,
    ) -> Result<(), Damaged> {
        if command.log_index() != self.log.next() || command.precedent != self.log.last() {
            return Ok(());
        }
        if !self.journal.accepts_all(&command.entries) {
            let what = format!(
                "command {} executes a request while another is still open",
                command.id
            );
            return Err(Damaged { what });
        }
        let log_index = command.log_index();
        for (_, _, delta) in command.done() {
            self.apply(log_index, delta, out);
            out.push(Output::DiscardUndo);
        }
        self.sessions
            .follow(&command, self.config.settings.sessions);
        self.journal_committed(&command);
        if let Some(configuration) = command.members() {
            self.recover_configuration(configuration.clone());
        }
        self.log.push(command);
        self.prev_vote.remove(&log_index);
        out.push(Output::Committed { log_index });
        Ok(())
    }

    /// Drops the votes for indexes that turned out to be committed.
    fn forget_old_votes(&mut self) {
        let last = self.log.last().log_index;
        self.prev_vote.retain(|log_index, _| *log_index > last);
    }
}

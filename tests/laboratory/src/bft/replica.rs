//! A correct replica with its disk, and a service that does nothing.

use cmsl_runtime::clock::Time;
use cmsl_runtime::protocol::Recovered;
use cmsl_runtime::protocol::bft::{Bft, Config, Entry, Position};
use cmsl_runtime::protocol::{
    Bytes, Execute, Execution, Input, Output, Protocol, ReplicaId, Verdict, WriteSequence,
};

pub(super) struct Replica {
    pub id: ReplicaId,
    pub config: Config,
    /// The state of the service.
    pub state: u8,
    /// Whether methods never return.
    pub is_blocked: bool,
    /// The replies and refusals so far.
    pub answers: Vec<Output>,
    machine: Bft,
    disk: Recovered,
    /// The writes that a crash would lose.
    unsynced: Vec<(WriteSequence, Vec<Bytes>)>,
    /// The outputs that have not been handled yet.
    out: Vec<Output>,
}

impl Replica {
    pub fn new(config: Config, now: Time) -> Self {
        Self::recover(config, Recovered::default(), now)
    }

    fn recover(config: Config, disk: Recovered, now: Time) -> Self {
        let mut out = Vec::new();
        let machine = Bft::recover(config.clone(), now, &disk, &mut out).unwrap();
        Self {
            id: config.me,
            config,
            state: 1,
            is_blocked: false,
            answers: Vec::new(),
            machine,
            disk,
            unsynced: Vec::new(),
            out,
        }
    }

    pub fn restart(&mut self, now: Time) {
        *self = Self::recover(self.config.clone(), std::mem::take(&mut self.disk), now);
    }

    /// Returns a new replica of the same server on another host.
    #[cfg(test)]
    pub fn with_key(
        &self,
        me: ReplicaId,
        signer: cmsl_runtime::identity::Signer,
        now: Time,
    ) -> Self {
        Self::new(
            Config {
                me,
                signer,
                ..self.config.clone()
            },
            now,
        )
    }

    #[cfg(test)]
    pub fn status(&self) -> cmsl_runtime::protocol::Status {
        self.machine.status()
    }

    #[cfg(test)]
    pub fn set_holders(&mut self, holders: &std::sync::Arc<cmsl_runtime::protocol::Holders>) {
        self.machine.set_holders(holders);
    }

    /// Returns the log index of the latest certified snapshot.
    #[cfg(test)]
    pub fn snapshot_index(&self) -> Option<cmsl_runtime::protocol::LogIndex> {
        self.machine.snapshot().map(|(index, _)| index)
    }

    pub fn tip(&self) -> Position {
        self.machine.tip()
    }

    pub fn history(&self) -> impl Iterator<Item = &Entry> {
        self.machine.history()
    }

    /// Makes all writes durable, and returns the number of the last one.
    pub fn sync(&mut self) -> Option<WriteSequence> {
        let last = self.unsynced.last().map(|(last, _)| *last);
        self.disk
            .records
            .extend(self.unsynced.drain(..).flat_map(|(_, records)| records));
        last
    }

    /// Handles an input, and returns the messages for other replicas.
    pub fn step(&mut self, input: Input<'_>, now: Time) -> Vec<(ReplicaId, Bytes)> {
        self.machine.step(input, now, &mut self.out);
        let mut sent = Vec::new();
        while !self.out.is_empty() {
            match self.out.remove(0) {
                Output::Send { to, message } => sent.push((to, message)),
                Output::Persist {
                    write_sequence,
                    records,
                } => self.unsynced.push((write_sequence, records)),
                Output::Execute(Execute { ticket, .. }) if !self.is_blocked => {
                    let execution = Execution {
                        delta: [].into(),
                        reply: [].into(),
                        verdict: Verdict::Completed,
                    };
                    self.machine
                        .step(Input::Executed { ticket, execution }, now, &mut self.out);
                }
                Output::TakeSnapshot { log_index } => {
                    let state = vec![self.state].into();
                    self.machine.step(
                        Input::SnapshotTaken { log_index, state },
                        now,
                        &mut self.out,
                    );
                }
                // The log is never shortened, so a restart needs no snapshot.
                Output::SaveSnapshot {
                    write_sequence: Some(number),
                    ..
                } => self.unsynced.push((number, Vec::new())),
                answer @ (Output::Reply { .. } | Output::Refused { .. }) => {
                    self.answers.push(answer)
                }
                _ => {}
            }
        }
        sent
    }
}

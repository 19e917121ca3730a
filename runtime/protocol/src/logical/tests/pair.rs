//! Two members and their directory, connected without delay.

use super::at;
use super::damage::config;
use crate::logical::{Group, Logical, Proposal};
use crate::{
    Execute, Execution, Input, Mode, Output, Protocol, Recovered, ReplicaId, Request, RequestId,
    Ticket, Verdict,
};
use cmsl_base::wire::Wire;
use std::collections::VecDeque;

pub(super) const ID: RequestId = RequestId {
    session: 1,
    sequence: 1,
};

/// Two members whose methods run until the test calls `finish`.
pub(super) struct Pair {
    pub replicas: [Logical; 2],
    pub group: Group,
    outputs: VecDeque<(usize, Output)>,
    millis: u64,
    /// Whether the second member is partitioned from the first and from the directory.
    pub is_partitioned: bool,
    /// The executions that each member has started.
    pub begun: [Vec<(Ticket, Mode)>; 2],
}

impl Pair {
    /// Returns a pair in which both members are running the method of the same request.
    pub fn running() -> Self {
        let start = |replica_id| {
            Logical::recover(
                config(replica_id),
                1,
                at(0),
                &Recovered::default(),
                &mut Vec::new(),
            )
        };
        let mut pair = Self {
            replicas: [0, 1].map(|replica_id| start(replica_id).unwrap()),
            group: config(0).group,
            outputs: VecDeque::new(),
            millis: 0,
            is_partitioned: false,
            begun: Default::default(),
        };
        let (id, acknowledged, call) = (ID, 0, [1].into());
        pair.step(
            0,
            Input::Request(Request {
                id,
                acknowledged,
                call,
            }),
        );
        pair.run_for(200);
        assert_eq!(
            [pair.modes(0), pair.modes(1)],
            [[Mode::Own], [Mode::Foreign]]
        );
        pair
    }

    pub fn modes(&self, replica_id: usize) -> Vec<Mode> {
        self.begun[replica_id]
            .iter()
            .map(|(_, mode)| *mode)
            .collect()
    }

    pub fn step(&mut self, replica_id: usize, input: Input<'_>) {
        let mut out = Vec::new();
        self.replicas[replica_id].step(input, at(self.millis), &mut out);
        self.outputs
            .extend(out.into_iter().map(|output| (replica_id, output)));
    }

    pub fn finish(&mut self, replica_id: usize) {
        let (ticket, _) = *self.begun[replica_id].last().unwrap();
        let execution = Execution {
            delta: [1].into(),
            reply: [2].into(),
            verdict: Verdict::Completed,
        };
        self.step(replica_id, Input::Executed { ticket, execution });
    }

    pub fn run_for(&mut self, millis: u64) {
        for _ in 0..millis / 50 {
            (0..2).for_each(|replica_id| self.step(replica_id, Input::Tick));
            while let Some((replica_id, output)) = self.outputs.pop_front() {
                self.perform(replica_id, output);
            }
            self.millis += 50;
        }
    }

    fn send(&mut self, replica_id: usize, message: &[u8]) {
        if !self.is_partitioned {
            let from = ReplicaId(u16::try_from(replica_id).unwrap());
            self.step(1 - replica_id, Input::Message { from, message });
        }
    }

    fn perform(&mut self, replica_id: usize, output: Output) {
        match output {
            Output::Send { message, .. } => self.send(replica_id, &message),
            Output::Multicast { packets, .. } => self.send(replica_id, &packets.concat()),
            Output::Persist { write_sequence, .. } => {
                self.step(replica_id, Input::Durable { write_sequence })
            }
            Output::Execute(Execute {
                ticket, stamped, ..
            }) => self.begun[replica_id].push((ticket, stamped.map_or(Mode::Own, |it| it.mode))),
            Output::Directory(proposal) if replica_id == 0 || !self.is_partitioned => {
                let proposal = Proposal::from_bytes(&proposal).expect("a replica encoded it");
                if let Some(group) = self.group.after(&proposal) {
                    self.step(replica_id, Input::Directory(&group.to_bytes()));
                    self.group = group;
                }
            }
            _ => {}
        }
    }
}

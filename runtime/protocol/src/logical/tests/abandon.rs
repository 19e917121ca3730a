//! Checks that two members agree on whether a method is abandoned.

use super::at;
use super::damage::config;
use crate::logical::{Group, Logical, Proposal};
use crate::{
    Execution, Input, Mode, Output, Protocol, Recovered, ReplicaId, Request, RequestId, Ticket,
    Verdict,
};
use cmsl_base::wire::Wire;
use std::collections::VecDeque;

const ID: RequestId = RequestId {
    session: 1,
    sequence: 1,
};

/// Two members whose methods run until the test calls `finish`.
struct Pair {
    replicas: [Logical; 2],
    group: Group,
    outputs: VecDeque<(usize, Output)>,
    millis: u64,
    /// Whether the second member is partitioned from the first and from the directory.
    is_partitioned: bool,
    /// The executions that each member has started.
    begun: [Vec<(Ticket, Mode)>; 2],
}

impl Pair {
    /// Returns a pair in which both members are running the method of the same request.
    fn running() -> Self {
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

    fn modes(&self, replica_id: usize) -> Vec<Mode> {
        self.begun[replica_id]
            .iter()
            .map(|(_, mode)| *mode)
            .collect()
    }

    fn step(&mut self, replica_id: usize, input: Input<'_>) {
        let mut out = Vec::new();
        self.replicas[replica_id].step(input, at(self.millis), &mut out);
        self.outputs
            .extend(out.into_iter().map(|output| (replica_id, output)));
    }

    fn finish(&mut self, replica_id: usize) {
        let (ticket, _) = *self.begun[replica_id].last().unwrap();
        let execution = Execution {
            delta: [1].into(),
            reply: [2].into(),
            verdict: Verdict::Completed,
        };
        self.step(replica_id, Input::Executed { ticket, execution });
    }

    fn run_for(&mut self, millis: u64) {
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
            Output::Execute {
                ticket, stamped, ..
            } => self.begun[replica_id].push((ticket, stamped.unwrap().mode)),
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

#[test]
fn method_running_at_all_members_is_abandoned_everywhere() {
    let mut pair = Pair::running();
    pair.step(1, Input::Abandon(ID));
    pair.run_for(500);
    assert_eq!(pair.modes(0), [Mode::Own, Mode::Abandoned]);
    assert_eq!(pair.modes(1), [Mode::Foreign, Mode::Abandoned]);
}

#[test]
fn a_method_that_one_member_has_finished_is_not_abandoned() {
    let mut pair = Pair::running();
    pair.finish(0);
    pair.step(1, Input::Abandon(ID));
    pair.run_for(500);
    assert_eq!(pair.modes(0), [Mode::Own]);
    assert_eq!(pair.modes(1), [Mode::Foreign; 2]);
}

#[test]
fn member_excluded_while_suspended_follows_the_others_decision() {
    for (is_abandoned, expected) in [(false, Mode::Foreign), (true, Mode::Abandoned)] {
        let mut pair = Pair::running();
        pair.is_partitioned = true;
        pair.step(1, Input::Abandon(ID));
        pair.run_for(5000);
        assert_eq!(pair.group.active.members.len(), 1);
        if is_abandoned {
            pair.step(0, Input::Abandon(ID));
            pair.run_for(500);
        }
        pair.finish(0);
        // After this delay, the second member is too far behind to rejoin without catching up.
        pair.run_for(1000);
        pair.is_partitioned = false;
        pair.run_for(500);
        assert_eq!(pair.modes(1).last(), Some(&expected));
        assert!(pair.modes(1).len() > 1, "the execution is still suspended");
    }
}

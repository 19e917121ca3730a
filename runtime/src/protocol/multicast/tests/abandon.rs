//! Two members agree whether a method is abandoned.

use super::at;
use super::damage::config;
use crate::protocol::executive::Recovered;
use crate::protocol::multicast::{Group, Logical};
use crate::protocol::{
    Device, Execution, Input, Mode, Output, Protocol, Request, RequestId, Ticket, Verdict,
};
use std::collections::VecDeque;

const ID: RequestId = RequestId {
    session: 1,
    sequence: 1,
};

/// Two members whose methods end only when the test says so.
struct Pair {
    devices: [Logical; 2],
    group: Group,
    outputs: VecDeque<(usize, Output)>,
    millis: u64,
    /// The second member reaches neither the first nor the directory.
    is_cut: bool,
    /// The executions that each has begun.
    begun: [Vec<(Ticket, Mode)>; 2],
}

impl Pair {
    /// Both run the method of one request.
    fn running() -> Self {
        let start = |device| {
            Logical::recover(
                config(device),
                1,
                at(0),
                &Recovered::default(),
                &mut Vec::new(),
            )
        };
        let mut pair = Self {
            devices: [0, 1].map(|device| start(device).unwrap()),
            group: config(0).group,
            outputs: VecDeque::new(),
            millis: 0,
            is_cut: false,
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

    fn modes(&self, device: usize) -> Vec<Mode> {
        self.begun[device].iter().map(|(_, mode)| *mode).collect()
    }

    fn step(&mut self, device: usize, input: Input<'_>) {
        let mut out = Vec::new();
        self.devices[device].step(input, at(self.millis), &mut out);
        self.outputs
            .extend(out.into_iter().map(|output| (device, output)));
    }

    fn finish(&mut self, device: usize) {
        let (ticket, _) = *self.begun[device].last().unwrap();
        let execution = Execution {
            delta: [1].into(),
            reply: [2].into(),
            verdict: Verdict::Completed,
        };
        self.step(device, Input::Executed { ticket, execution });
    }

    fn run_for(&mut self, millis: u64) {
        for _ in 0..millis / 50 {
            (0..2).for_each(|device| self.step(device, Input::Tick));
            while let Some((device, output)) = self.outputs.pop_front() {
                self.perform(device, output);
            }
            self.millis += 50;
        }
    }

    fn send(&mut self, device: usize, message: &[u8]) {
        if !self.is_cut {
            let from = Device(u16::try_from(device).unwrap());
            self.step(1 - device, Input::Message { from, message });
        }
    }

    fn perform(&mut self, device: usize, output: Output) {
        match output {
            Output::Send { message, .. } => self.send(device, &message),
            Output::Multicast { packets, .. } => self.send(device, &packets.concat()),
            Output::Persist { token, .. } => self.step(device, Input::Durable { token }),
            Output::Execute {
                ticket, stamped, ..
            } => self.begun[device].push((ticket, stamped.unwrap().mode)),
            Output::Directory(proposal) if device == 0 || !self.is_cut => {
                if let Some(group) = self.group.after(&proposal) {
                    self.step(device, Input::Group(&group));
                    self.group = group;
                }
            }
            _ => {}
        }
    }
}

#[test]
fn a_method_that_runs_at_all_members_is_abandoned_at_all() {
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
fn a_member_that_was_excluded_while_suspended_follows_the_decision_of_the_others() {
    for (is_abandoned, expected) in [(false, Mode::Foreign), (true, Mode::Abandoned)] {
        let mut pair = Pair::running();
        pair.is_cut = true;
        pair.step(1, Input::Abandon(ID));
        pair.run_for(5000);
        assert_eq!(pair.group.active.members.len(), 1);
        if is_abandoned {
            pair.step(0, Input::Abandon(ID));
            pair.run_for(500);
        }
        pair.finish(0);
        // After this time it is too far behind to become a member again as it is.
        pair.run_for(1000);
        pair.is_cut = false;
        pair.run_for(500);
        assert_eq!(pair.modes(1).last(), Some(&expected));
        assert!(pair.modes(1).len() > 1, "it is still suspended");
    }
}

//! A simulated host for Executive Paxos: a replica whose disk and methods take time, and the state
//! of the faults injected into it.

use std::collections::VecDeque;
use std::time::Duration;

use super::bank::{Bank, Call};
use super::disk::Disk;
use super::payout::{Act, NestedCall, Payout};
use super::replica::{Done, Operation, Replica, executed};
use super::scenario::Unsynced;
use cmsl_runtime::clock::Time;
use cmsl_runtime::object::Environment;
use cmsl_runtime::protocol::{Bytes, Input, RequestId, Ticket};
use cmsl_runtime::random::Random;
use cmsl_runtime::wire::Wire;

#[derive(Debug)]
pub struct Host {
    pub replica: Replica<Bank>,
    /// Incremented at each crash, so that events for an earlier incarnation can be dropped.
    pub incarnation: u64,
    /// The end of the slow execution in progress.
    busy_until: Time,
    /// The method in progress, if it is calling another server.
    payout: Option<Payout>,
    /// The amount by which this host's clock is ahead of simulated time.
    pub offset: Duration,
    /// The end of the current pause.
    pub paused_until: Time,
    /// Whether the current pause has delayed an event, and so has been counted as a fault.
    pub pause_noticed: bool,
    /// The end of the current disk stall.
    pub stalled_until: Time,
    /// Whether the current stall has delayed a write, and so has been counted as a fault.
    pub stall_noticed: bool,
    /// Number of outputs left before a planned crash.
    pub crash_in: Option<u64>,
    /// Number of effects so far, across all incarnations.
    pub effects: u64,
    /// Recent messages to this host other than heartbeats, with their senders, kept for replay.
    pub past: VecDeque<(u16, Bytes)>,
    /// A copy of the disk, taken at an earlier crash.
    pub copy: Option<Disk>,
    /// Whether the disk has reverted to such a copy and the replica has not yet regained its vote.
    pub is_copied: bool,
    /// Whether that copy is empty, and the replica knows it.
    pub is_erased: bool,
    /// The time of the latest requested wake-up, which replaces all earlier ones.
    pub wake: Time,
}

impl Host {
    /// Creates a host that is down and has never run.
    #[must_use]
    pub fn new(offset: Duration) -> Host {
        Host {
            replica: Replica::default(),
            incarnation: 0,
            busy_until: Time::ZERO,
            payout: None,
            offset,
            paused_until: Time::ZERO,
            pause_noticed: true,
            stalled_until: Time::ZERO,
            stall_noticed: true,
            crash_in: None,
            effects: 0,
            past: VecDeque::new(),
            copy: None,
            is_copied: false,
            is_erased: false,
            wake: Time::NEVER,
        }
    }

    /// Crashes the process. Returns whether any writes were lost.
    pub fn crash(&mut self, unsynced: Unsynced, random: &mut Random) -> bool {
        self.replica.stop();
        self.incarnation += 1;
        self.busy_until = Time::ZERO;
        self.payout = None;
        self.paused_until = Time::ZERO;
        self.crash_in = None;
        self.wake = Time::NEVER;
        self.replica.disk.crash(unsynced, random)
    }

    /// Returns the end of the slow execution in progress, if operations are queued for the service.
    #[must_use]
    pub fn busy(&self, now: Time) -> Option<Time> {
        (self.busy_until > now && self.replica.has_operations()).then_some(self.busy_until)
    }

    fn act(&mut self, act: Act) -> Option<Done> {
        let ticket = self.payout.as_ref()?.ticket;
        Some(match act {
            Act::Journal(step) => Done::Input(Input::Journal { ticket, step }),
            Act::Call(post) => Done::Call(post),
            Act::End(total) => {
                let account = self.payout.take()?.account;
                Done::Input(executed(ticket, self.replica.service.pay(account, total)))
            }
        })
    }

    /// Resumes a method whose journal step has been committed.
    pub fn journaled(&mut self, ticket: Ticket, random: &mut Random) -> Option<Done> {
        let payout = self.payout.as_mut()?;
        let act = (payout.ticket == ticket).then(|| payout.journaled(random))?;
        self.act(act)
    }

    /// Resumes a method with the reply from the other server.
    pub fn called(&mut self, id: RequestId, receipt: i64, random: &mut Random) -> Option<Done> {
        let act = self.payout.as_mut()?.answered(id, receipt, random)?;
        self.act(act)
    }

    /// Whether a method is waiting for the reply to this call.
    pub fn calls(&self, post: &NestedCall) -> bool {
        self.payout
            .as_ref()
            .is_some_and(|payout| payout.post() == *post)
    }

    /// Ends a cancelled method. The protocol ignores its result.
    pub fn cancel(&mut self, ticket: Ticket) -> Option<Done> {
        let payout = self.payout.as_ref()?;
        (payout.ticket == ticket).then(|| self.act(Act::End(0)))?
    }

    /// Performs the service's next operation. Returns `None` if no operation is queued, or if a
    /// slow execution or a payout is in progress.
    pub fn work(
        &mut self,
        now: Time,
        slow_one_in: u64,
        random: &mut Random,
    ) -> Option<Option<Done>> {
        if now < self.busy_until || self.payout.is_some() {
            return None;
        }
        let operation = self.replica.next_operation()?;
        if let Operation::Execute {
            ticket,
            id,
            call,
            journaled,
            ..
        } = &operation
        {
            if self.busy_until == Time::ZERO && random.one_in(slow_one_in) {
                self.busy_until =
                    now + random.between(Duration::from_millis(1), Duration::from_millis(120));
                self.replica.put_back(operation);
                return None;
            }
            self.busy_until = Time::ZERO;
            if let Ok(Call::Payout(account)) = Call::from_bytes(call) {
                let from = (account, self.replica.service.balance(account));
                let (payout, act) = Payout::begin(*ticket, *id, from, journaled.clone(), random);
                self.payout = Some(payout);
                return Some(self.act(act));
            }
            let environment = Environment::isolated(now.nanos(), random.bits());
            return Some(self.replica.perform(operation, &environment));
        }
        let environment = Environment::isolated(now.nanos(), 0);
        Some(self.replica.perform(operation, &environment))
    }
}

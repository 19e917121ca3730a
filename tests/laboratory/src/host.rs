//! A simulated host: a replica whose disk and methods take their time, and what happens to it.

use std::collections::VecDeque;
use std::time::Duration;

use super::bank::{Bank, Call};
use super::disk::Disk;
use super::payout::{Act, Payout, Post};
use super::replica::{Done, Operation, Replica, executed};
use super::scenario::Unsynced;
use cmsl_runtime::clock::Time;
use cmsl_runtime::object::Environment;
use cmsl_runtime::protocol::executive::Random;
use cmsl_runtime::protocol::{Bytes, Input, RequestId, Ticket};
use cmsl_runtime::wire::Wire;

/// One host.
#[derive(Debug)]
pub struct Host {
    /// The device with its service and its disk.
    pub replica: Replica<Bank>,
    /// Counts the restarts, so that events for an earlier life are dropped.
    pub incarnation: u64,
    /// The service is in a slow execution until then.
    busy_until: Time,
    /// The method that is in the middle of calling another server.
    payout: Option<Payout>,
    /// This host's clock is ahead by so much.
    pub offset: Duration,
    /// It stands still until then.
    pub paused_until: Time,
    /// Whether something happened for it meanwhile.
    pub pause_noticed: bool,
    /// Its disk does not sync until then.
    pub stalled_until: Time,
    /// Whether something was written meanwhile.
    pub stall_noticed: bool,
    /// It crashes after so many more outputs.
    pub crash_in: Option<u64>,
    /// The effects so far, in all its lives.
    pub effects: u64,
    /// Messages that were sent to it lately, other than heartbeats.
    pub past: VecDeque<(u16, Bytes)>,
    /// A copy of its disk from an earlier crash.
    pub copy: Option<Disk>,
    /// Whether its disk holds such a copy, and it does not vote yet.
    pub is_copied: bool,
    /// The time of the wake-up that counts.
    pub wake: Time,
}

impl Host {
    /// A host that is down and has never run.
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
            wake: Time::NEVER,
        }
    }

    /// The process is gone; says whether writes were lost.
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

    /// Until when the service is in a slow execution, if something waits for that.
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

    /// The step of a method is issued.
    pub fn journaled(&mut self, ticket: Ticket, random: &mut Random) -> Option<Done> {
        let payout = self.payout.as_mut()?;
        let act = (payout.ticket == ticket).then(|| payout.journaled(random))?;
        self.act(act)
    }

    /// The other server answered.
    pub fn called(&mut self, id: RequestId, receipt: i64, random: &mut Random) -> Option<Done> {
        let act = self.payout.as_mut()?.answered(id, receipt, random)?;
        self.act(act)
    }

    /// Whether a method waits for the answer to this call.
    pub fn calls(&self, post: &Post) -> bool {
        self.payout
            .as_ref()
            .is_some_and(|payout| payout.post() == *post)
    }

    /// A method is to end: what it gives is not used.
    pub fn cancel(&mut self, ticket: Ticket) -> Option<Done> {
        let payout = self.payout.as_ref()?;
        (payout.ticket == ticket).then(|| self.act(Act::End(0)))?
    }

    /// Performs the next operation of the service, unless a slow one is in progress; none if there
    /// is nothing to do now.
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

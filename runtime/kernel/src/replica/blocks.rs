//! A leader's part in atomic blocks: it coordinates those of which its server is the home, and submits the
//! steps that other homes ask for.

mod coordinator;
mod steps;

use super::{ForHost, HostContext, Replica};
use crate::directory::Coordination;
use crate::fatal::Fatal;
use cmsl_base::clock::Time;
use cmsl_base::identity::{Caller, HostId, RequestId, ServerId};
use cmsl_base::wire::Wire;
use cmsl_client::call::NO_SPACE;
use cmsl_client::call::atomic::{Message, Step, StepResult};
use cmsl_client::call::directory::DirectoryCall;
use cmsl_object::{Agenda, LockEvents};
use cmsl_protocol::{Input, Ticket};
use coordinator::{Coordinator, Output};
use std::sync::Arc;
use std::time::Duration;
use steps::Steps;

/// Interval at which a home that waits for the directory looks at its entry.
const DIRECTORY_POLL: Duration = Duration::from_millis(5);
/// Interval at which it repeats its call to the directory.
const DIRECTORY_REPEAT: Duration = Duration::from_millis(200);

/// Exists while the replica is the leader, once a block has involved it.
#[derive(Default)]
pub(super) struct Blocks {
    coordinator: Coordinator,
    steps: Steps,
    /// The requests of sessions that have been given up. They must not stay in the queue.
    abandoned: Vec<RequestId>,
    /// The version of the agenda that the coordinator has followed.
    followed: Option<Arc<Agenda>>,
    /// Whether the directory had registered the home when the coordinator was created.
    is_registered: bool,
    /// While the home waits for the directory: the time of the next check, and of the last call.
    poll_at: Option<Time>,
    asked_at: Option<Time>,
}

/// A message about a block that a replica passes to its host.
#[derive(Debug)]
pub(crate) struct Outgoing {
    pub server: ServerId,
    /// `None` for all hosts of the server.
    pub host: Option<HostId>,
    pub message: Message,
}

impl Replica {
    pub(super) fn blocks_wake(&self) -> Time {
        let wake = |it: &Blocks| it.coordinator.wake().min(it.poll_at.unwrap_or(Time::NEVER));
        self.blocks.as_deref().map_or(Time::NEVER, wake)
    }

    fn has_records(&self) -> bool {
        (self.attendant.agenda.as_ref()).is_some_and(|it| it.record_count() > 0)
    }

    /// Returns the homes of the blocks that hold locks, in order.
    pub(super) fn lock_homes(&self) -> Vec<ServerId> {
        let locks = self.attendant.agenda.iter().flat_map(|it| it.locks());
        let mut homes = Vec::from_iter(locks.map(|it| it.block.0));
        homes.dedup();
        homes
    }

    /// Whether the replica must stay awake for atomic blocks.
    pub(super) fn has_block_work(&self) -> bool {
        self.has_records()
            || self.entry.coordination == Some(Coordination::Draining)
            || self.blocks.as_ref().is_some_and(|it| !it.steps.is_idle())
    }

    /// Handles a message of another home or participant. Returns it if this replica is not the leader.
    pub(crate) fn hear_of_block(
        &mut self,
        message: Message,
        from: Option<HostId>,
        now: Time,
    ) -> Option<Message> {
        if self.entry.is_fenced() {
            return None;
        }
        if !self.attends() || !self.entry.takes_blocks() {
            return Some(message);
        }
        let blocks = self.blocks.get_or_insert_default();
        match message {
            Message::Ask(step @ (Step::Prepare(_) | Step::Finish { .. }), asker) => {
                blocks.steps.add(step, Some(asker));
            }
            answer => blocks.coordinator.hear(self.entry.id, answer, from, now),
        }
        None
    }

    /// Passes the locks that an execution has met or released to the protocol, before its result.
    pub(super) fn note_locks(&mut self, ticket: Ticket, events: &LockEvents) {
        if let Some(lock) = events.awaited {
            self.machine.park(ticket, lock);
        }
        for &lock in &events.released {
            self.machine.unpark(lock);
            self.blocks
                .iter_mut()
                .for_each(|it| it.steps.released(lock));
        }
    }

    /// Handles the response to a request if that is a step. `reply` is `None` for a refusal.
    pub(super) fn note_step_response(
        &mut self,
        id: RequestId,
        reply: Option<&[u8]>,
        cx: &mut HostContext<'_>,
    ) -> bool {
        let Some(blocks) = self.blocks.as_mut().filter(|it| it.steps.has_sent(id)) else {
            return false;
        };
        let Some(reply) = reply else {
            // The session has a gap now.
            blocks.abandoned.extend(blocks.steps.reset());
            return true;
        };
        let result = reply.strip_prefix(&[0, cmsl_client::call::RESULT]);
        let result = result.and_then(|it| StepResult::from_bytes(it).ok());
        let (asked, participant) = (
            blocks.steps.answered(id.sequence, result.as_ref()),
            self.entry.id,
        );
        let (server, message, asker) = match (asked, result) {
            (Some((Step::Prepare(prepare), asker)), Some(result)) => {
                let ((home, number), reads_any) = (prepare.block, self.reads_any());
                (
                    home,
                    Message::Vote {
                        participant,
                        number,
                        result,
                        reads_any,
                    },
                    asker,
                )
            }
            (
                Some((
                    Step::Finish {
                        block: (home, number),
                        ..
                    },
                    asker,
                )),
                Some(StepResult::Done),
            ) => (
                home,
                Message::Finished {
                    participant,
                    number,
                },
                asker,
            ),
            _ => return true,
        };
        let outgoing = Outgoing {
            server,
            host: asker,
            message,
        };
        cx.for_host
            .push((participant, ForHost::Block(Box::new(outgoing))));
        true
    }

    /// Sends the messages and submits the steps that are due. Called after each event of the replica.
    pub(crate) fn coordinate(&mut self, cx: &mut HostContext<'_>) -> Result<(), Fatal> {
        if self.blocks.is_none() && !self.has_block_work() {
            return Ok(());
        }
        if !self.attends() || self.entry.is_fenced() {
            self.blocks = None;
            return Ok(());
        }
        loop {
            self.follow_records(cx);
            if cx.lacks_disk_space {
                self.refuse_prepares(cx);
            }
            let generation = || self.machine.next_generation(Caller::Server);
            let new_session = || Caller::Server.session(generation(), cx.seeds.bits() >> 8);
            let Some(blocks) = &mut self.blocks else {
                return Ok(());
            };
            let requests = blocks.steps.take_requests(new_session);
            let abandoned = std::mem::take(&mut blocks.abandoned);
            if !abandoned.is_empty() {
                abandoned
                    .into_iter()
                    .for_each(|id| self.machine.refuse_if_queued(id));
                self.step(Input::Tick, cx)?;
            }
            if requests.is_empty() {
                return Ok(());
            }
            self.wake_up(cx);
            for request in requests {
                // After a refusal, the rest of the session would never run.
                if self
                    .blocks
                    .as_ref()
                    .is_some_and(|it| it.steps.has_sent(request.id))
                {
                    self.step(Input::Request(request), cx)?;
                }
            }
        }
    }

    /// Votes against the blocks that have yet to be prepared. A vote against a block needs no command.
    fn refuse_prepares(&mut self, cx: &mut HostContext<'_>) {
        let participant = self.entry.id;
        let blocks = self.blocks.iter_mut();
        for ((home, number), host) in blocks.flat_map(|it| it.steps.take_prepares()) {
            let why = format!(
                "an atomic block {NO_SPACE}s of its server {} lack disk space",
                self.entry.class
            );
            let message = Message::Vote {
                participant,
                number,
                result: StepResult::No(cmsl_object::exhausted(&why)),
                reads_any: false,
            };
            let outgoing = Outgoing {
                server: home,
                host,
                message,
            };
            cx.for_host
                .push((participant, ForHost::Block(Box::new(outgoing))));
        }
    }

    fn follow_records(&mut self, cx: &mut HostContext<'_>) {
        let (home, blocks) = (self.entry.id, self.blocks.get_or_insert_default());
        let agenda = self.attendant.agenda.clone().unwrap_or_default();
        let has_records = agenda.record_count() > 0;
        // The directory must not delete a home whose participants may be prepared.
        let awaited = match self.entry.coordination {
            None if has_records => Some(DirectoryCall::Coordinate(home)),
            Some(Coordination::Draining) if agenda.is_closed() && !has_records => {
                Some(DirectoryCall::Drained(home))
            }
            _ => None,
        };
        let is_draining = self.entry.coordination == Some(Coordination::Draining);
        blocks.poll_at = (awaited.is_some() || is_draining).then(|| {
            let next = blocks.poll_at.filter(|at| *at > cx.now);
            next.unwrap_or(cx.now + DIRECTORY_POLL)
        });
        if (awaited.is_some() || is_draining)
            && blocks
                .asked_at
                .is_none_or(|at| cx.now.since(at) >= DIRECTORY_REPEAT)
        {
            blocks.asked_at = Some(cx.now);
            match awaited {
                Some(call) => cx.for_host.push((home, ForHost::Directory(Box::new(call)))),
                None if !agenda.is_closed() => blocks.steps.add(Step::Close, None),
                None => {}
            }
        }
        let is_registered = self.entry.coordination == Some(Coordination::Active) || is_draining;
        if std::mem::replace(&mut blocks.is_registered, is_registered) != is_registered {
            (blocks.coordinator, blocks.followed) = (Coordinator::default(), None);
        }
        if !(blocks.followed.as_ref()).is_some_and(|it| Arc::ptr_eq(it, &agenda)) {
            blocks.coordinator.follow(home, &agenda, cx.now);
            blocks.followed = Some(Arc::clone(&agenda));
        }
        blocks.coordinator.tick(home, &agenda, cx.now);
        for output in std::mem::take(&mut blocks.coordinator.outputs) {
            match output {
                Output::Submit(step) => blocks.steps.add(step, None),
                // The block is aborted if the directory does not answer in time.
                Output::Ask(_, _, Step::Prepare(_)) if !is_registered => {}
                Output::Ask(server, host, step) => {
                    let message = Message::Ask(step, cx.me);
                    let outgoing = Outgoing {
                        server,
                        host,
                        message,
                    };
                    cx.for_host.push((home, ForHost::Block(Box::new(outgoing))));
                }
            }
        }
    }
}

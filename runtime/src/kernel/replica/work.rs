//! The queue of operations on the *service*, the object that holds a server's state and runs its
//! methods. The operations run in order, one at a time.

use super::{HostContext, InternalInput, Replica};
use crate::call::Call;
use crate::clock::Time;
use crate::identity::{HostId, RequestId, ServerId};
use crate::kernel::host::Effect;
use crate::kernel::job::{Job, Journal, Outcome};
use crate::limits::CallLimits;
use crate::object::{Environment, Service};
use crate::protocol::{
    Bytes, Execution, Input, Journaled, LogIndex, Mode, Output, Stamped, Step, Ticket, Verdict,
};
use crate::wire::Part;
use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

/// Under `protocol logical`, the total execution time that triggers a snapshot (see
/// `bound_replay`). For a large state the threshold is higher: one second per
/// [`SNAPSHOT_BYTES_A_SECOND`] bytes.
const REPLAY_MAX: Duration = Duration::from_secs(5);
const SNAPSHOT_BYTES_A_SECOND: u64 = 8 << 20;

/// A queued operation on the service.
pub(super) enum Work {
    Execute(Execute),
    Apply(Bytes),
    Undo,
    DiscardUndo,
    Committed(LogIndex),
    Install { log_index: LogIndex, state: Part },
    TakeSnapshot(LogIndex),
}

/// The fields of [`Output::Execute`].
pub(super) struct Execute {
    ticket: Ticket,
    id: RequestId,
    call: Bytes,
    time: Time,
    journaled: Option<Box<Journaled>>,
    stamped: Option<Stamped>,
}

impl Execute {
    /// Whether an earlier leader has already started this execution.
    fn is_open(&self) -> bool {
        self.journaled
            .as_ref()
            .is_some_and(|told| !told.recorded_values.is_empty())
    }
}

impl Work {
    /// Converts a protocol output into work. Returns `None` if the output does not involve the
    /// service.
    pub(super) fn of(output: Output) -> Option<Work> {
        Some(match output {
            Output::Execute {
                ticket,
                id,
                call,
                time,
                journaled,
                stamped,
            } => Work::Execute(Execute {
                ticket,
                id,
                call,
                time,
                journaled,
                stamped,
            }),
            Output::Apply { delta, .. } => Work::Apply(delta),
            Output::Undo => Work::Undo,
            Output::DiscardUndo => Work::DiscardUndo,
            Output::Committed { log_index } => Work::Committed(log_index),
            Output::Install { log_index, state } => Work::Install { log_index, state },
            Output::TakeSnapshot { log_index } => Work::TakeSnapshot(log_index),
            Output::Send { .. }
            | Output::Multicast { .. }
            | Output::Directory(_)
            | Output::Differs { .. }
            | Output::ValueRecorded { .. }
            | Output::Persist { .. }
            | Output::SaveSnapshot { .. }
            | Output::Journaled { .. }
            | Output::Cancel { .. }
            | Output::Reply { .. }
            | Output::Refused { .. }
            | Output::Votes { .. }
            | Output::Wake { .. } => return None,
        })
    }
}

/// Returns the placeholder result of a skipped execution.
fn nothing() -> Execution {
    Execution {
        delta: Bytes::default(),
        reply: Bytes::default(),
        verdict: Verdict::Raised,
    }
}

impl Replica {
    /// Performs queued work until the queue is empty or the service is in use on another thread.
    pub(super) fn perform(
        &mut self,
        cx: &mut HostContext<'_>,
        inner: &mut VecDeque<InternalInput>,
    ) -> Result<(), String> {
        if self.is_loading {
            self.versions.reviews_at = Some(self.machine.status().voted.0);
            self.read_in_background(cx);
        }
        while !self.work.is_empty() {
            self.prepare(cx, inner)?;
            let Some(mut service) = self.service.take() else {
                return Ok(());
            };
            let Some(work) = self.work.pop_front() else {
                break;
            };
            match work {
                Work::Execute(Execute { ticket, .. }) if self.versions.fit.is_unfit() => {
                    // The replica has stepped down, so the protocol discards this result.
                    inner.push_back(InternalInput::Executed(ticket, nothing()));
                }
                Work::TakeSnapshot(_) if self.versions.is_outdated() => {
                    inner.push_back(InternalInput::SnapshotSkipped);
                }
                Work::Apply(_) | Work::Undo | Work::DiscardUndo if self.versions.fit.is_unfit() => {
                }
                Work::Execute(execute) => {
                    self.execute(execute, service, cx, inner);
                    continue;
                }
                Work::Apply(delta) => self.reads(service.apply(&delta), cx, inner)?,
                Work::Undo => {
                    self.versions.fit.undoes(self.committed);
                    service.undo();
                }
                Work::DiscardUndo => service.discard_undo(),
                Work::Committed(log_index) => {
                    self.committed = log_index.0;
                    self.update_may_lead(inner);
                    self.compare_if_due(service.as_ref(), cx);
                }
                Work::Install { log_index, state } => {
                    self.restores(service.restore(&state), cx, inner)?;
                    self.committed = log_index.0;
                }
                Work::TakeSnapshot(log_index) => {
                    self.write_in_background(log_index, service.as_ref(), cx)
                }
            }
            self.note_surplus(service.as_ref(), cx, inner);
            self.service = Some(service);
        }
        if let Some(service) = self.service.take() {
            self.note_incumbent(service.as_ref(), cx.program, inner);
            self.service = Some(service);
        }
        self.watch_time(cx);
        self.after_work(cx, inner)
    }

    /// Prepares for the operation at the front of the queue.
    fn prepare(
        &mut self,
        cx: &mut HostContext<'_>,
        inner: &mut VecDeque<InternalInput>,
    ) -> Result<(), String> {
        match self.work.front() {
            Some(Work::Install { .. }) => {
                self.hashes.forget();
                self.read_in_background(cx);
                Ok(())
            }
            Some(Work::Execute { .. }) => self.review(cx, inner),
            _ => Ok(()),
        }
    }

    /// Starts an execution. The job owns the service until it finishes.
    fn execute(
        &mut self,
        execute: Execute,
        mut service: Box<dyn Service>,
        cx: &mut HostContext<'_>,
        inner: &mut VecDeque<InternalInput>,
    ) {
        let Execute { ticket, id, .. } = execute;
        self.note_incumbent(service.as_ref(), cx.program, inner);
        if !execute.is_open() && self.yields(inner) {
            // The protocol will undo this execution, so it needs an undo record. Applying an empty
            // delta pushes one, and cannot fail.
            let _ = service.apply(&[]);
            self.service = Some(service);
            return inner.push_back(InternalInput::Executed(ticket, nothing()));
        }
        let mut job = self.job(&execute, service, cx);
        self.make_repeatable(&mut job, execute.journaled, execute.stamped);
        if self.entry.id == ServerId::DIRECTORY {
            let finished = job.run();
            self.interrupts.end();
            self.service = Some(finished.service);
            inner.push_back(InternalInput::Executed(ticket, finished.execution));
        } else {
            self.watch(&job.call, id, cx);
            cx.effects.push(Effect::Run(Box::new(job)));
        }
    }

    fn job(
        &mut self,
        execute: &Execute,
        service: Box<dyn Service>,
        cx: &mut HostContext<'_>,
    ) -> Job {
        let Execute {
            ticket,
            id,
            time,
            stamped,
            ..
        } = *execute;
        let translated = self
            .first_calls
            .as_ref()
            .and_then(|first| first.translated(&execute.call));
        let mode = stamped.map(|stamped| stamped.mode);
        let outcome = match (mode, &translated) {
            (Some(Mode::Legacy), _) => Outcome::AssumedUnchanged,
            (_, Some(None)) if execute.is_open() => Outcome::LeftOpen,
            _ => Outcome::Executed,
        };
        let call = translated
            .flatten()
            .map_or_else(|| Bytes::clone(&execute.call), Bytes::from);
        let method = Call::decode(&call).map_or(0, |call| call.method());
        let (now, timing) = self.timing(time, stamped, cx);
        let interrupt = self.interrupts.begin(ticket, id);
        if mode == Some(Mode::Abandoned) {
            interrupt.raise();
        }
        Job {
            server: self.entry.id,
            incarnation: self.incarnation.clone(),
            priority: self.entry.priority,
            ticket,
            call,
            service,
            environment: Environment {
                now: now.nanos(),
                timing,
                program: self.entry.group.is_none().then_some(cx.program),
                seed: cx.seeds.generate(),
                host: cx.me,
                server: self.entry.id,
                connector: self.may_block.then(|| self.connector.clone()),
                limits: CallLimits::default(),
                calls: self.calls,
                request_id: None,
            },
            inline: !self.may_block && self.quickness.proved(method),
            caller: self.waiting.get(&id).map(|(client, _)| *client),
            journal: None,
            calls_rust: self.calls_rust,
            code: self.code,
            outcome,
            assumes_unchanged: cx.assumes_unchanged,
            interrupt,
        }
    }

    /// Sets up the job's environment and journal so that another replica, or a restart, can repeat
    /// the execution. No journal is needed if nothing could repeat it.
    fn make_repeatable(
        &mut self,
        job: &mut Job,
        told: Option<Box<Journaled>>,
        stamped: Option<Stamped>,
    ) {
        if let Some(Stamped {
            seed, replica_id, ..
        }) = stamped
        {
            (job.environment.seed, job.environment.host) = (seed, HostId(replica_id.0));
            job.environment.limits = CallLimits::DETERMINISTIC;
        }
        let forgets = self.volatile && self.entry.hosts.len() == 1 && self.entry.group.is_none();
        if !self.may_block || forgets {
            return;
        }
        let gate = self.early_gates.remove(&job.ticket).unwrap_or_default();
        self.gate = Some((job.ticket, Arc::clone(&gate)));
        job.journal = Some(Journal {
            told,
            gate,
            is_stamped: stamped.is_some(),
        });
    }

    /// Requests a snapshot once methods have run for long enough. This bounds recovery time under
    /// `protocol logical`, where a restart executes the logged methods again.
    pub(super) fn bound_replay(
        &mut self,
        took: Duration,
        cx: &mut HostContext<'_>,
    ) -> Result<(), String> {
        self.replay += took;
        if self.entry.group.is_none() || self.replay < REPLAY_MAX {
            return Ok(());
        }
        let parts = self
            .machine
            .snapshot()
            .into_iter()
            .flat_map(|(_, parts)| parts);
        let bytes: u64 = parts.map(|part| part.len() as u64).sum();
        if self.replay.as_secs() < bytes / SNAPSHOT_BYTES_A_SECOND {
            return Ok(());
        }
        self.replay = Duration::ZERO;
        self.step(Input::WantSnapshot, cx)
    }

    /// Under `protocol logical`, delivers a recorded value on which the replicas have agreed to a
    /// method that is running or about to start.
    pub(super) fn drawn(&mut self, ticket: Ticket, step: Step) {
        match self.gate_of(ticket) {
            Some(gate) => gate.push(step),
            None => self.early_gates.entry(ticket).or_default().push(step),
        }
    }
}

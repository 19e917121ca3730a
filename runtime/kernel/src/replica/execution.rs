//! Running a method: preparing its job, and handling its result.

use super::abandon::Interrupts;
use super::oversized::Oversized;
use super::{BackgroundTask, HostContext, InternalInput, Replica};
use crate::effect::Effect;
use crate::fatal::Fatal;
use crate::job::{Finished, Job, Journal, Outcome, Quickness, StepGate, format_version, not_run};
use cmsl_base::identity::{HostId, ServerId, WAITING_VERSION, holder_of};
use cmsl_base::sorted::SortedMap;
use cmsl_client::call::{Call, queued::TICK};
use cmsl_client::{Connector, MethodProgress};
use cmsl_object::limits::CallLimits;
use cmsl_object::{Environment, Service};
use cmsl_protocol::{Bytes, Execute, Input, Journaled, Mode, Stamped, Step, Ticket};
use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

/// The total execution time that triggers a snapshot if a restart would execute the methods again.
/// For a large state the threshold is higher: one second per [`SNAPSHOT_BYTES_A_SECOND`] bytes.
const REPLAY_MAX: Duration = Duration::from_secs(5);
const SNAPSHOT_BYTES_A_SECOND: u64 = 8 << 20;

/// The state that a replica keeps for running its methods.
pub(super) struct Executions {
    /// Connector for calls to other servers. Each replica has its own, because a method may block
    /// on it for a long time.
    pub connector: Connector,
    quickness: Quickness,
    /// Total execution time of methods since `bound_replay` last requested a snapshot.
    replay: Duration,
    pub gates: Gates,
    pub progress: MethodProgress,
    pub interrupts: Interrupts,
}

impl Executions {
    pub fn new(connector: Connector) -> Self {
        let progress = MethodProgress::default();
        Self {
            connector: connector.showing(progress.clone()),
            progress,
            quickness: Quickness::default(),
            replay: Duration::ZERO,
            gates: Gates::default(),
            interrupts: Interrupts::default(),
        }
    }

    /// Closes the connections for nested calls until a method needs them again.
    pub fn disconnect(&self) {
        self.connector.disconnect();
    }

    /// Makes the running method finish, wherever it is blocked.
    pub fn stop(&self) {
        self.connector.stop();
        self.interrupts.raise();
        self.progress.interrupt();
        if let Some((_, gate)) = &self.gates.running {
            gate.close();
        }
    }
}

/// The gates at which methods block until their latest journal entry is committed.
#[derive(Default)]
pub(super) struct Gates {
    running: Option<(Ticket, Arc<StepGate>)>,
    /// Gates of executions that received recorded values before they started.
    early: SortedMap<Ticket, Arc<StepGate>>,
}

impl Gates {
    /// Returns the gate of an execution if it is running.
    pub fn of(&self, ticket: Ticket) -> Option<&StepGate> {
        let (running, gate) = self.running.as_ref()?;
        (*running == ticket).then_some(gate)
    }

    /// Delivers a recorded value on which the replicas have agreed to a method that is running or
    /// about to start.
    pub fn deliver(&mut self, ticket: Ticket, step: Step) {
        match self.of(ticket) {
            Some(gate) => gate.push(step),
            None => self.early.entry(ticket).or_default().push(step),
        }
    }

    fn begin(&mut self, ticket: Ticket) -> Arc<StepGate> {
        let gate = self.early.remove(&ticket).unwrap_or_default();
        self.running = Some((ticket, Arc::clone(&gate)));
        gate
    }
}

impl Replica {
    /// Starts an execution. The job owns the service until it finishes.
    pub(super) fn execute(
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
            self.state.service = Some(service);
            return inner.push_back(InternalInput::Executed(ticket, not_run(&[])));
        }
        let mut job = self.job(&execute, service, cx);
        self.make_repeatable(&mut job, execute.journaled, execute.stamped);
        if self.entry.id == ServerId::DIRECTORY {
            let finished = job.run();
            self.executions.interrupts.end();
            self.state.service = Some(finished.service);
            self.note_executed(&finished.execution.delta, cx);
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
            stamped,
            ..
        } = *execute;
        let translated = self
            .class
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
        let (now, timing) = self.timing(execute, cx);
        let is_shared = self.may_replay_several_methods(execute, service.as_ref());
        if is_shared {
            self.executions.interrupts.defer_order();
        }
        let interrupt = self.executions.interrupts.begin(ticket, id);
        // An earlier program may have begun a journal, even if this one calls no servers.
        let may_block = self.class.may_block || (execute.is_open() && !self.entry.all_execute());
        if may_block {
            self.executions.progress.begin(id);
        }
        if is_shared {
            // The job corrects this once it has read the journal.
            self.executions.progress.set_marks_ahead(usize::MAX);
        }
        if mode == Some(Mode::Abandoned) || self.executions.interrupts.is_abandoned(id) {
            self.executions.progress.abandon();
        }
        if mode == Some(Mode::Abandoned) {
            interrupt.raise();
            if method == TICK {
                self.pause_timers(cx);
            }
        }
        Job {
            server: self.entry.id,
            entry: Arc::clone(&self.entry),
            request: id,
            incarnation: self.incarnation.clone(),
            priority: self.entry.priority,
            ticket,
            call,
            service,
            environment: Environment {
                now: now.nanos(),
                timing,
                program: (!self.entry.all_execute()).then_some(cx.program),
                seed: cx.seeds.bits(),
                host: cx.me,
                server: self.entry.id,
                logged_version: stamped.map(|it| it.version),
                format_version: format_version(
                    &self.entry,
                    stamped.map_or(cx.cluster_version, |it| it.version),
                ),
                has_current_results: self.entry.protocol.has_current_results(),
                code: self.class.code,
                activity: Some(self.watched.activity.clone()),
                takes_blocks: self.entry.takes_blocks(),
                is_replicated: self.entry.hosts.len() > 1,
                connector: may_block.then(|| self.executions.connector.clone()),
                limits: CallLimits::default(),
                calls: self.class.calls,
                request_id: None,
                holder: holder_of(id.session).filter(|_| self.entry.is_voted()),
            },
            inline: !may_block
                && !self.attendant.needs_migration
                && self.executions.quickness.proved(method),
            migrates: method == TICK && self.attendant.needs_migration,
            caller: self.requests.caller(id),
            journal: None,
            can_cancel: cx.cluster_version >= WAITING_VERSION,
            cancellations: Vec::new(),
            calls_rust: self.class.calls_rust,
            is_voted: self.entry.is_voted(),
            is_small: self.entry.protocol.kind().callers_execute(),

            outcome,
            assumes_unchanged: cx.assumes_unchanged,
            interrupt,
            shortage: self
                .shortage(&execute.call, cx)
                .filter(|_| !execute.is_open()),
            // A replay must get as far as the calls that the method has already made.
            spare_bytes: if execute.is_open() {
                u64::MAX
            } else {
                cx.memory.call_bytes_max()
            },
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
        let forgets = self.volatile && self.entry.hosts.len() == 1 && !self.entry.all_execute();
        if job.environment.connector.is_none() || forgets {
            return;
        }
        let gate = self.executions.gates.begin(job.ticket);
        job.journal = Some(Journal {
            told,
            gate,
            is_stamped: stamped.is_some(),
        });
    }

    /// Requests a snapshot once methods have run for long enough. This bounds the recovery time if
    /// a restart executes the logged methods again.
    fn bound_replay(&mut self, took: Duration, cx: &mut HostContext<'_>) -> Result<(), Fatal> {
        self.executions.replay += took;
        if !self.entry.all_execute() || self.executions.replay < REPLAY_MAX {
            return Ok(());
        }
        let parts = self
            .machine
            .snapshot()
            .into_iter()
            .flat_map(|(_, parts)| parts);
        let bytes: u64 = parts.map(|part| part.len() as u64).sum();
        if self.executions.replay.as_secs() < bytes / SNAPSHOT_BYTES_A_SECOND {
            return Ok(());
        }
        self.executions.replay = Duration::ZERO;
        self.step(Input::WantSnapshot, cx)
    }

    /// Handles a finished method.
    pub(crate) fn finished(
        &mut self,
        mut finished: Finished,
        took: Duration,
        cx: &mut HostContext<'_>,
    ) -> Result<(), Fatal> {
        if finished.incarnation != self.incarnation {
            cx.effects
                .push(BackgroundTask::drop(self.entry.id, finished));
            return Ok(());
        }
        self.executions.quickness.note(finished.method, took);
        if finished.method == TICK {
            self.attendant.ticks.window.note_execution(took);
        } else {
            self.attendant.ticks.window.note_call(cx.now);
        }
        cx.counters.methods.note(took, cx.now);
        self.executions.gates.running = None;
        let method = self.running(cx.now);
        self.watched.ends();
        self.note_unblocked(method.as_ref(), cx);
        let is_discarded = self.executions.interrupts.is_discarded();
        // A snapshot keeps later restarts from cancelling the calls again.
        let wants_snapshot = self.entry.all_execute() && !finished.cancellations.is_empty();
        if !is_discarded {
            self.log_migrations(finished.service.as_mut(), cx);
        }
        let locks = finished.service.take_lock_events();
        self.note_locks(finished.ticket, &locks);
        if let Some(id) = self.executions.interrupts.running_request() {
            if locks.awaited.is_some() && id.is_read() {
                // A read with a delta is rolled back and sent again as a command, which can wait.
                finished.execution.delta = [0].into();
            }
            self.local_reads
                .note_time(id, finished.service.time_of_read());
            self.note_cancellations(id, finished.cancellations, cx);
            // The protocol may try a call again whose precondition has failed.
            if self.class.may_block
                && !is_discarded
                && locks.awaited.is_none()
                && finished.execution.verdict != cmsl_protocol::Verdict::PreconditionFailed
            {
                self.requests.note_executed(id);
            }
        }
        self.executions.interrupts.end();
        self.requests.oversized = Oversized::effects(finished.method, &finished.execution);
        self.state.service = Some(finished.service);
        let Finished {
            ticket, execution, ..
        } = finished;
        match finished.outcome {
            Outcome::Executed => {}
            Outcome::Panicked => {
                let why = String::from_utf8_lossy(&execution.reply).into_owned();
                return Err(Fatal::Panicked(self.entry.id, why));
            }
            Outcome::AssumedUnchanged => self.note_assumption(cx),
            Outcome::LeftOpen if self.entry.all_execute() => {
                return self.step(Input::Contradicted(ticket), cx);
            }
            Outcome::LeftOpen => self.wait_for_former_program(method, cx)?,
        }
        self.note_executed(&execution.delta, cx);
        match &mut self.state.service {
            // The interrupted timer has not failed.
            Some(service) if is_discarded => drop(service.take_timer_warnings()),
            _ => self.log_timer_warnings(cx),
        }
        self.bound_replay(took, cx)?;
        if wants_snapshot {
            self.step(Input::WantSnapshot, cx)?;
        }
        self.step(Input::Executed { ticket, execution }, cx)
    }
}

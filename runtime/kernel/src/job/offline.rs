//! Executes a stored call again without a cluster, for `kernel rescue`.
//!
//! The method must see the environment that `replica/execution.rs` and `replica/time.rs` give to a replica
//! which did not stamp the call.

use super::{Incarnation, Job, Journal, Outcome, StepGate, format_version};
use crate::directory::Entry;
use cmsl_base::clock::Time;
use cmsl_base::identity::{HostId, Reads, holder_of};
use cmsl_client::call::Call;
use cmsl_client::{Connector, Gate};
use cmsl_net::transport::Access;
use cmsl_object::limits::{CallLimits, Interrupt};
use cmsl_object::{Environment, Executors, ServerClass, Service, Timing};
use cmsl_protocol::salvage::Performed;
use cmsl_protocol::{Bytes, Journaled, Mode, Stamped, Step, Ticket};
use std::sync::Arc;
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender};
use std::time::Duration;

/// A stored method that runs for this long is presumed to be endless.
const METHOD_TIME_MAX: Duration = Duration::from_secs(300);

/// The fields of [`Output::Execute`](cmsl_protocol::Output::Execute), and all values that were recorded.
pub(crate) struct StoredCall {
    pub ticket: Ticket,
    pub id: cmsl_protocol::RequestId,
    pub call: Bytes,
    pub time: Time,
    pub journaled: Option<Box<Journaled>>,
    pub stamped: Stamped,
    pub values: Vec<Step>,
}

/// The executor of stored calls.
pub(crate) struct Offline {
    pub access: Arc<Access>,
    pub assumes_unchanged: bool,
    /// Sends the interrupt of each method to [`Offline::watch`].
    pub watchdog: Sender<Interrupt>,
}

impl Offline {
    /// Interrupts the methods that take too long, until the executor is dropped.
    pub fn watch(methods: &Receiver<Interrupt>) {
        let mut latest = None;
        loop {
            match methods.recv_timeout(METHOD_TIME_MAX) {
                Ok(interrupt) => latest = Some(interrupt),
                Err(RecvTimeoutError::Timeout) => latest.take().iter().for_each(Interrupt::raise),
                Err(RecvTimeoutError::Disconnected) => return,
            }
        }
    }

    /// `class` is `None` for the directory.
    pub fn execute(
        &self,
        entry: &Entry,
        class: Option<&ServerClass>,
        service: Box<dyn Service>,
        stored: StoredCall,
    ) -> (Box<dyn Service>, Performed) {
        let (ticket, mode, interrupt) = (stored.ticket, stored.stamped.mode, Interrupt::default());
        let mut environment = environment(entry, class, &stored);
        let caller = class.filter(|it| it.calls_servers);
        let connector = caller.map(|_| Connector::offline(&self.access));
        environment.connector.clone_from(&connector);
        let gate = Arc::new(StepGate::with_only(stored.values));
        match mode {
            Mode::Abandoned => interrupt.raise(),
            Mode::Own | Mode::Foreign | Mode::Legacy => drop(self.watchdog.send(interrupt.clone())),
        }
        let job = Job {
            server: entry.id,
            entry: Arc::new(entry.clone()),
            request: stored.id,
            incarnation: Incarnation::default(),
            priority: entry.priority,
            ticket,
            call: stored.call,
            service,
            environment,
            inline: false,
            migrates: false,
            caller: None,
            calls_rust: false,
            is_voted: entry.is_voted(),
            is_small: entry.protocol.kind().callers_execute(),
            journal: Some(Journal {
                told: stored.journaled,
                gate: Arc::clone(&gate),
                is_stamped: true,
            }),
            outcome: if mode == Mode::Legacy {
                Outcome::AssumedUnchanged
            } else {
                Outcome::Executed
            },
            assumes_unchanged: self.assumes_unchanged,
            interrupt: interrupt.clone(),
            shortage: None,
            spare_bytes: u64::MAX,
            can_cancel: false,
            cancellations: Vec::new(),
        };
        let mut finished = job.run();
        connector.iter().for_each(Connector::stop);
        let why = if gate.is_closed() {
            "had not finished, and the calls that it made to other servers may have been executed"
        } else if interrupt.is_raised() && mode != Mode::Abandoned {
            "does not return"
        } else if finished.outcome == Outcome::LeftOpen {
            "was stored by another version of the program"
        } else {
            return (
                finished.service,
                Performed::Executed(ticket, finished.execution),
            );
        };
        finished.service.undo();
        let named = class.and_then(|it| it.calls.iter().find(|(_, id)| *id == finished.method));
        let name = named.map_or("a method", |(name, _)| name);
        (
            finished.service,
            Performed::Unfinished(format!("a call of {name} {why}")),
        )
    }
}

fn environment(entry: &Entry, class: Option<&ServerClass>, stored: &StoredCall) -> Environment {
    let (stamped, reads_any) = (stored.stamped, entry.reads == Reads::Any);
    let (now, executors) = match stamped.mode {
        Mode::Legacy => (stored.time, Executors::Any),
        Mode::Own | Mode::Foreign | Mode::Abandoned => {
            (stamped.now, Executors::All { is_origin: false })
        }
    };
    let call = Call::decode(&stored.call).ok().filter(|_| reads_any);
    let timing = Timing {
        not_before: call.and_then(|call| call.not_before).map(Time::nanos),
        executors,
        inherited_bound: stored.time.nanos(),
        clock: Some(now.nanos()),
        lead: match class.is_some_and(|it| it.calls_servers) {
            _ if reads_any => Duration::ZERO,
            true => entry.properties().caller_clock_lead,
            false => entry.properties().clock_lead,
        },
    };
    Environment {
        timing,
        host: HostId(stamped.replica_id.0),
        server: entry.id,
        logged_version: Some(stamped.version),
        format_version: format_version(entry, stamped.version),
        has_current_results: entry.protocol.has_current_results(),
        code: class.map_or(0, |it| it.code),
        is_replicated: entry.hosts.len() > 1,
        holder: holder_of(stored.id.session).filter(|_| entry.is_voted()),
        limits: CallLimits::DETERMINISTIC,
        calls: class.map_or(&[], |it| it.calls),
        ..Environment::isolated(now.nanos(), stamped.seed)
    }
}

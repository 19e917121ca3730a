//! One run of a program's `main`, from its start to the report.

use super::picture::Scene;
use super::shared::Shared;
use super::{BEGIN, Options, Report, Simulation, Steps, links};
use crate::client::Connector;
use crate::identity::HostId;
use crate::object::{Program, Start};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::time::Duration;

/// Time that the replicas get to converge after `main` has exited.
pub(super) const SETTLING: Duration = Duration::from_secs(10);

/// Exit status of `main` after a panic in embedded Rust code.
const PANICKED: i32 = 101;

/// Simulates a program. `tell` receives a line for each fault, and `steps` attaches the step
/// debugger.
#[must_use]
pub fn run(
    program: &'static Program,
    options: &Options,
    tell: fn(&str),
    steps: Option<Steps>,
) -> Report {
    let mut simulation = Simulation::new(program, options, tell, steps);
    let played = AssertUnwindSafe(|| simulation.begin().and_then(|()| simulation.run_to_end()));
    let broken = || Err("an assertion in the runtime failed".to_owned());
    let violation = catch_unwind(played).unwrap_or_else(|_| broken()).err();
    simulation.report(violation)
}

impl Simulation {
    pub(super) fn report(&mut self, violation: Option<String>) -> Report {
        self.count_effects();
        let (status, now) = {
            let inner = self.shared.inner();
            (inner.status, inner.now)
        };
        let stopped = self.how_it_stopped();
        let to_the_end = violation.is_some();
        let found = violation.or_else(|| {
            let status = status.filter(|status| *status != 0 && stopped.is_none())?;
            Some(format!("main exited with status {status}"))
        });
        self.stop_at_the_end(match &found {
            Some(found) => format!("the run has finished; found: {found}"),
            None => "the run has finished; no problem was found".to_owned(),
        });
        Report {
            picture: self
                .options
                .draws_picture
                .then(|| self.picture(to_the_end, found.clone())),
            status,
            stopped: stopped.filter(|_| found.is_none()),
            found,
            lasted: now.since(BEGIN),
            events: self.events,
            trace: self.trace,
            struck: self.injected.clone(),
        }
    }

    fn begin(&mut self) -> Result<(), String> {
        let (program, after) = (self.program, Arc::clone(&self.shared));
        let addresses = (0..self.options.hosts).map(|host| links::address(HostId(host)));
        let connector = Connector::new(addresses.collect());
        let start = Start {
            arguments: self.options.arguments.clone(),
            connector: connector.clone(),
            seed: self.shared.inner().random.bits(),
        };
        self.shared
            .start(None, move || {
                let main = AssertUnwindSafe(|| (program.main)(start));
                let status = catch_unwind(main).unwrap_or(PANICKED);
                connector.end();
                after.inner().status = Some(status);
            })
            .map_err(|error| format!("cannot start a thread for main: {error}"))?;
        self.begin_fault();
        self.schedule_progress_check();
        Ok(())
    }

    /// Processes events until `main` has exited and the replicas have had time to converge.
    fn run_to_end(&mut self) -> Result<(), String> {
        let end = BEGIN + self.options.at_most;
        let mut settled = None;
        loop {
            let (event, now, status) = {
                let mut inner = self.shared.inner();
                let event = inner.next_event();
                (event, inner.now, inner.status)
            };
            let Some(event) = event else {
                return Err("no events are left, but main has not exited".to_owned());
            };
            if self.options.beyond && status.is_none() && (self.has_stopped || now > end) {
                return self.check_agreement(false);
            }
            if status.is_none() && now > end {
                let at_most = self.options.at_most.as_secs_f64();
                return Err(format!("main has not exited after {at_most} s"));
            }
            if status.is_some() {
                if self.ended.is_none() && self.options.draws_picture {
                    self.ended = Some((self.shared.inner().record.clone(), now));
                }
                let until = *settled.get_or_insert_with(|| now + SETTLING);
                if now > until {
                    return self.check_agreement(!self.options.beyond);
                }
            }
            self.count(&event, now);
            self.perform(event)?;
            if self.steps.is_some() {
                self.stop_for_steps();
            }
        }
    }

    /// Draws the last seconds before `main` exited, or before the end of the run if `to_the_end` is
    /// set.
    fn picture(&mut self, to_the_end: bool, found: Option<String>) -> String {
        let live = |shared: &Shared| {
            let inner = shared.inner();
            (inner.record.clone(), inner.now)
        };
        let ended = self.ended.take().filter(|_| !to_the_end);
        let (record, end) = ended.unwrap_or_else(|| live(&self.shared));
        let Options { seed, hosts, .. } = self.options;
        let scene = Scene {
            record,
            injected: &self.injected,
            hosts,
            end,
            title: format!("{}, seed {seed}, {hosts} hosts", self.program.name),
            found,
        };
        scene.render()
    }
}

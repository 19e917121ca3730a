//! One run of a program's `main`, from its start to the report.

mod injection;
mod schedule;
mod skip;
mod trial;
mod verdict;

pub(crate) use injection::Injection;
pub(crate) use verdict::Problem;

use super::picture::Scene;
use super::record::Record;
use super::report::Outcome;
use super::{BEGIN, Options, Report, Simulation, Steps, links};
use cmsl_base::clock::Time;
use cmsl_base::identity::HostId;
use cmsl_client::Connector;
use cmsl_object::{Program, Start};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::time::Duration;

/// Time that the replicas get to converge after `main` has exited.
pub(crate) const SETTLING: Duration = Duration::from_secs(10);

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
    options.clone().trial().run(program, tell, steps).report
}

impl Simulation {
    /// Returns the report of the run so far, with the problem that was `found`.
    pub(crate) fn report(&mut self, found: Option<String>) -> Report {
        self.count_effects();
        let picture = self
            .options
            .draws_picture
            .then(|| self.picture(found.clone()));
        let inner = self.shared.inner();
        Report {
            picture,
            status: inner.status,
            stopped: None,
            found,
            lasted: inner.now.since(BEGIN),
            events: self.events,
            trace: self.trace,
            struck: self.injected.clone(),
        }
    }

    /// Judges a run that has ended. `problem` is what cut it short, if anything did.
    fn conclude(&mut self, problem: Option<Problem>, exited: Option<Time>) -> Outcome {
        if problem.is_some() {
            // The picture must lead up to the problem.
            self.ended = None;
        }
        let problem = problem.or_else(|| {
            let inner = self.shared.inner();
            let status = inner.status.filter(|status| *status != 0)?;
            let uncaught = inner
                .record
                .story
                .as_ref()
                .and_then(|story| story.uncaught.clone());
            Some(
                uncaught
                    .map(Box::new)
                    .map_or(Problem::Status(status), Problem::Uncaught),
            )
        });
        let stopped = self.excuse(problem.as_ref());
        let problem = problem.filter(|_| stopped.is_none());
        let story = self.shared.inner().record.story.clone().unwrap_or_default();
        let report = self.report(problem.as_ref().map(Problem::headline));
        let liars = self.shared.inner().liars.machines().len();
        let outcome = Outcome {
            report: Report { stopped, ..report },
            problem,
            story,
            exited,
            liars,
            shows_everything: false,
        };
        self.stop_at_the_end(&outcome);
        outcome
    }

    fn begin(&mut self) -> Result<(), String> {
        let (program, after) = (self.program, Arc::clone(&self.shared));
        let addresses = (0..self.options.hosts).map(|host| links::address(HostId(host)));
        let contact = self.shared.inner().client_contact();
        let connector =
            contact.map_or_else(|| Connector::new(addresses.collect()), |it| it.connector());
        let start = Start {
            arguments: self.options.arguments.clone(),
            connector: connector.clone(),
            seed: self.shared.inner().random.bits(),
        };
        self.shared
            .start(None, move || {
                let main = AssertUnwindSafe(|| (program.main)(start));
                let status = catch_unwind(main).unwrap_or(PANICKED);
                if let Some(story) = &mut after.inner().record.story {
                    story.has_main_returned = true;
                }
                connector.end();
                after.inner().status = Some(status);
            })
            .map_err(|error| format!("cannot start a thread for main: {error}"))?;
        self.begin_fault();
        self.schedule_progress_check();
        Ok(())
    }

    /// Keeps the record for the picture when `main` has exited, and returns the time.
    fn keep_for_picture(&mut self) -> Time {
        let now = self.shared.inner().now;
        self.ended = self.options.draws_picture.then(|| self.last_seconds());
        now
    }

    /// Returns a copy of the record without the story, and the time.
    fn last_seconds(&self) -> (Record, Time) {
        let mut inner = self.shared.inner();
        let story = inner.record.story.take();
        let record = inner.record.clone();
        inner.record.story = story;
        (record, inner.now)
    }

    /// Draws the last seconds before `main` exited, or before the end of the run.
    fn picture(&mut self, found: Option<String>) -> String {
        let (record, end) = self.ended.take().unwrap_or_else(|| self.last_seconds());
        let Options { seed, hosts, .. } = self.options;
        let other_faults = {
            let inner = self.shared.inner();
            let faults = inner.record.story.iter().flat_map(|story| &story.faults);
            let others = faults.filter(|(fault, _)| fault.of_host().is_none());
            others.map(|(fault, _)| fault.to_string()).collect()
        };
        let scene = Scene {
            other_faults,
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

//! A *trial*: one run of a program's `main` under faults, until it has a result.

use super::super::record::Story;
use super::super::report::Outcome;
use super::super::{BEGIN, Options, Simulation, Steps};
use super::SETTLING;
use super::injection::Injection;
use super::schedule::{Baseline, Schedule};
use super::skip::Skips;
use super::verdict::Problem;
use cmsl_base::clock::Time;
use cmsl_object::Program;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::time::Duration;

/// Maximum time for the last faults to end after `main` has exited.
const MENDING: Duration = Duration::from_secs(300);
/// Time without calls after which the replicas must have committed the same commands.
const QUIET: Duration = Duration::from_secs(2);
/// An impatient trial gives `main` this long after the last fault, plus `SLOWDOWN` times its baseline.
const PATIENCE: Duration = Duration::from_secs(45);
const SLOWDOWN: u32 = 3;

/// A run that has yet to begin.
pub struct Trial {
    options: Options,
    /// The faults that are certain to be tried, last first.
    due: Vec<Injection>,
    schedule: Option<Schedule>,
    /// The time after the last fault at which `main` counts as hanging, even before the time limit.
    patience: Option<Duration>,
    /// Number of the simulation's injected faults that the story has.
    told: usize,
    skips: Option<Skips>,
}

impl Options {
    pub fn trial(self) -> Trial {
        Trial {
            options: self,
            due: Vec::new(),
            schedule: None,
            patience: None,
            told: 0,
            skips: None,
        }
    }
}

impl Trial {
    /// Adds the faults in the text of a `.faults` file.
    pub fn add_faults(&mut self, text: &str) -> Result<(), String> {
        let injections = Injection::all_in(text)?;
        let faults = injections.iter().filter_map(|it| it.of_host());
        let named = injections.iter().filter_map(|it| it.host());
        let mut hosts = faults.flat_map(|fault| fault.hosts()).chain(named);
        if let Some(host) = hosts.find(|host| host.0 >= self.options.hosts) {
            return Err(format!("there is no host{}", host.0 + 1));
        }
        injections.into_iter().for_each(|it| self.add(it));
        Ok(())
    }

    /// Adds random faults of hosts, spread over a run of this duration and progress.
    pub fn spread_faults(&mut self, lasted: Duration, progress: u64) {
        self.schedule = Some(Schedule::new(&self.options, Baseline { lasted, progress }));
    }

    /// Adds random outages, none longer than `longest`, to the faults of [`Trial::spread_faults`].
    pub fn spread_outages(&mut self, longest: Duration) {
        if let Some(schedule) = &mut self.schedule {
            schedule.add_outages(longest);
        }
    }

    /// Ends the run early if `main` takes much longer than the time that it `lasted` without faults.
    pub fn suspect_hangs(&mut self, lasted: Duration) {
        self.patience = Some(lasted.saturating_mul(SLOWDOWN).saturating_add(PATIENCE));
    }

    /// Skips the time in which `main` only waits. It does not count towards the time limit.
    pub fn skip_idle_time(&mut self) {
        self.skips = Some(Skips::new());
    }

    /// Runs the program. `tell` receives a line for each fault, and `steps` attaches the step
    /// debugger.
    pub fn run(
        mut self,
        program: &'static Program,
        tell: fn(&str),
        steps: Option<Steps>,
    ) -> Outcome {
        let mut simulation = Simulation::new(program, &self.options, tell, steps);
        let mut exited = None;
        let played = AssertUnwindSafe(|| {
            simulation.start_byzantine()?;
            simulation.await_latest_version()?;
            simulation.shared.inner().record.story = Some(Story::default());
            simulation.begin()?;
            self.run_to_end(&mut simulation, &mut exited)
        });
        let broken = || Err("an assertion in the runtime failed".to_owned().into());
        let problem = catch_unwind(played).unwrap_or_else(|_| broken()).err();
        simulation.conclude(problem, exited)
    }

    fn add(&mut self, injection: Injection) {
        let place = self
            .due
            .partition_point(|it| it.since() > injection.since());
        self.due.insert(place, injection);
    }

    /// Processes events until `main` has exited and the replicas have had time to converge.
    fn run_to_end(
        &mut self,
        simulation: &mut Simulation,
        exited: &mut Option<Time>,
    ) -> Result<(), Problem> {
        let is_beyond = self.options.beyond;
        let mut faulty_until = BEGIN;
        // The latest progress of the calls, and its time.
        let mut progress = (0, BEGIN);
        let mut has_checked_early = false;
        loop {
            self.advance(simulation)?;
            let (now, status) = {
                let mut inner = simulation.shared.inner();
                let story = inner.record.story.get_or_insert_default();
                if let Some(finished) = story.failed.take() {
                    let check = finished.failed_check.clone().unwrap_or_default();
                    return Err(Problem::Check(finished, Box::new(check)));
                }
                if let Some((fault, _)) = story.faults.last() {
                    faulty_until = faulty_until.max(BEGIN + fault.since() + fault.lasts());
                }
                if story.progress != progress.0 {
                    progress = (story.progress, inner.now);
                }
                (inner.now, inner.status)
            };
            if !simulation.failing.is_empty() {
                faulty_until = faulty_until.max(now);
            }
            if status.is_some() {
                let exited = *exited.get_or_insert_with(|| simulation.keep_for_picture());
                let calm = now.since(faulty_until.clamp(exited, exited + MENDING));
                // Replicas differ in what they have committed while methods outlive `main`.
                let is_quiet = |simulation: &mut Simulation| {
                    now.since(progress.1) > QUIET && !simulation.runs_a_method()
                };
                if calm > SETTLING {
                    let must_agree = !is_beyond && is_quiet(simulation);
                    return Ok(simulation.check_agreement(must_agree)?);
                }
                // Most runs have converged long before that.
                let has_caught_up = faulty_until == BEGIN || now.since(faulty_until) > SETTLING / 2;
                if calm > QUIET
                    && has_caught_up
                    && !std::mem::replace(&mut has_checked_early, true)
                    && is_quiet(simulation)
                    && simulation.check_agreement(true).is_ok()
                {
                    return Ok(());
                }
                continue;
            }
            if let Some(skips) = &mut self.skips {
                let faulty = Some(faulty_until).filter(|at| *at > BEGIN);
                skips.consider(simulation, progress.1, faulty);
            }
            let patience = self
                .patience
                .map(|it| faulty_until.since(BEGIN).saturating_add(it));
            let limit = patience.unwrap_or(Duration::MAX).min(self.options.at_most);
            if now.since(BEGIN) > limit || (is_beyond && simulation.has_stopped) {
                simulation.check_agreement(false)?;
                return Err(Problem::Hang(limit));
            }
        }
    }

    /// Processes the next event, or injects the next fault.
    fn advance(&mut self, simulation: &mut Simulation) -> Result<(), String> {
        let (event, now) = {
            let mut inner = simulation.shared.inner();
            let event = match self.due.last().map(|fault| BEGIN + fault.since()) {
                // A fault comes before the events at its own time.
                Some(due) => {
                    let event = inner.next_event_until(Time::from_nanos(due.nanos() - 1));
                    if event.is_none() {
                        inner.now = inner.now.max(due);
                    }
                    event
                }
                None => inner.next_event(),
            };
            (event, inner.now)
        };
        let mut forced = None;
        if let Some(event) = event {
            simulation.count(&event, now);
            simulation.perform(event)?;
        } else {
            let injection = self
                .due
                .pop()
                .ok_or("no events are left, but main has not exited")?;
            forced = simulation.try_to_inject(injection)?.then_some(injection);
        }
        let newest = simulation.injected.get(self.told).map(|it| it.strike);
        self.told = simulation.injected.len();
        if let Some(injection) = forced.or(newest.map(Injection::Tolerated)) {
            let mut inner = simulation.shared.inner();
            inner.record.story.get_or_insert_default().inject(injection);
        }
        if simulation.steps.is_some() {
            simulation.stop_for_steps();
        }
        let triggered = self.schedule.as_mut().map(|it| it.triggered(simulation));
        triggered.into_iter().flatten().for_each(|it| self.add(it));
        Ok(())
    }
}

impl Simulation {
    fn runs_a_method(&mut self) -> bool {
        let statuses = self.statuses();
        let mut replicas = statuses.iter().flat_map(|status| &status.replicas);
        replicas.any(|replica| replica.running.is_some())
    }
}

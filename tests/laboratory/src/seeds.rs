//! Runs seeds of the Executive Paxos simulator and aggregates their results.

use std::time::Duration;

use crate::linearizable::{Verdict, judge};
use crate::{Counts, Plan, check, record, run};

/// The aggregated results of a set of seeds.
#[derive(Debug, Default)]
pub struct Seeds {
    /// Number of seeds run.
    pub count: u64,
    /// Number of seeds that were run twice to check that the trace is the same.
    pub repeated: u64,
    /// Results of the linearizability search: histories with a global order, with an order per
    /// account, and undecided.
    pub searched: [u64; 3],
    /// Faults that had an effect.
    pub faults: Counts,
    /// Numbers of lost, duplicated, late and replayed messages.
    pub messages: [u64; 4],
    /// Number of sequenced requests answered.
    pub commands: u64,
    /// Number of reads answered.
    pub reads: u64,
    /// Simulated seconds.
    pub seconds: f64,
    /// Wall-clock seconds and simulated seconds of the runs with three replicas.
    pub three: (f64, f64),
    /// A combined hash of all traces, independent of the order of the seeds.
    pub traces: u64,
    /// The violations found.
    pub violations: Vec<String>,
}

/// One in this many seeds is run twice.
const REPEATED: u64 = 100;

/// One in this many seeds also gets the black-box linearizability search. The number is odd, so
/// that groups of both three and five replicas are searched.
const SEARCHED: u64 = 19;

/// Returns the plan for a seed: three replicas if it is even, five if it is odd.
#[must_use]
pub fn plan(seed: u64) -> Plan {
    Plan::usual(if seed.is_multiple_of(2) { 3 } else { 5 })
}

impl Seeds {
    /// Runs a seed and adds its results. `elapsed` reads the wall clock.
    pub fn add(&mut self, seed: u64, elapsed: impl Fn() -> Duration) {
        let (plan, begun) = (plan(seed), elapsed());
        let (report, history) = record(seed, &plan, check::all());
        let lasted = report.lasted.as_secs_f64();
        if plan.replica_count == 3 {
            self.three.0 += (elapsed() - begun).as_secs_f64();
            self.three.1 += lasted;
        }
        self.count += 1;
        self.faults.add(&report.faults);
        let traffic = report.traffic;
        let messages = [
            traffic.lost,
            traffic.doubled,
            traffic.late,
            traffic.replayed,
        ];
        for (sum, count) in self.messages.iter_mut().zip(messages) {
            *sum += count;
        }
        self.commands += report.commands;
        self.reads += report.reads;
        self.seconds += lasted;
        self.traces = self.traces.wrapping_add(report.trace);
        let mut found = |what: String| {
            let replica_count = plan.replica_count;
            self.violations
                .push(format!("seed {seed} with {replica_count} replicas: {what}"));
        };
        if let Some(violation) = &report.violation {
            found(violation.to_string());
        } else if report.commands < plan.commands || report.faults.total() < plan.faults {
            found(format!(
                "too few commands or faults: {} commands, {:?}",
                report.commands, report.faults
            ));
        }
        if seed.is_multiple_of(SEARCHED) {
            match judge(&history) {
                Verdict::Linearizable => self.searched[0] += 1,
                Verdict::ByAccount => self.searched[1] += 1,
                Verdict::Undecided => self.searched[2] += 1,
                Verdict::Impossible => found("the history is not linearizable".to_owned()),
            }
        }
        if seed.is_multiple_of(REPEATED) {
            self.repeated += 1;
            if run(seed, &plan).trace != report.trace {
                found("a second run produced a different trace".to_owned());
            }
        }
    }
    /// Merges two sets of results.
    #[must_use]
    pub fn and(mut self, other: Seeds) -> Seeds {
        self.count += other.count;
        self.repeated += other.repeated;
        for (sum, count) in self.searched.iter_mut().zip(other.searched) {
            *sum += count;
        }
        self.faults.add(&other.faults);
        for (sum, count) in self.messages.iter_mut().zip(other.messages) {
            *sum += count;
        }
        self.commands += other.commands;
        self.reads += other.reads;
        self.seconds += other.seconds;
        self.three.0 += other.three.0;
        self.three.1 += other.three.1;
        self.traces = self.traces.wrapping_add(other.traces);
        self.violations.extend(other.violations);
        self
    }

    /// Returns the number of requests answered per simulated second.
    #[must_use]
    pub fn operations_a_second(&self) -> f64 {
        (self.commands + self.reads) as f64 / self.seconds.max(1.0)
    }

    /// Returns the mean interval between faults, in simulated seconds.
    #[must_use]
    pub fn seconds_a_fault(&self) -> f64 {
        self.seconds / (self.faults.total().max(1) as f64)
    }

    /// Returns a row for each metric: its name, its value, and the value that the tests require for
    /// a simulated day.
    #[must_use]
    pub fn rows(&self) -> Vec<[String; 3]> {
        let row = |figure: &str, reached, asked: &str| [figure.into(), reached, asked.into()];
        let faults = &self.faults;
        let [lost, doubled, late, replayed] = self.messages;
        let [whole, by_account, undecided] = self.searched;
        vec![
            row(
                "simulated time",
                format!(
                    "{:.2} days in {} seeds, {:.0} operations/s, a fault every {:.1} s",
                    self.seconds / 86_400.0,
                    self.count,
                    self.operations_a_second(),
                    self.seconds_a_fault()
                ),
                "1 day, 20 operations/s, a fault every 5 s",
            ),
            row(
                "effective faults",
                format!(
                    "{}: {} crashes ({} lost writes), {} cuts, {} pauses, {} stalls",
                    faults.total(),
                    faults.crashes,
                    faults.writes_lost,
                    faults.cuts,
                    faults.pauses,
                    faults.stalls
                ),
                "17,000",
            ),
            row(
                "message faults",
                format!("{lost} lost, {doubled} duplicated, {late} late, {replayed} replayed"),
                "",
            ),
            row(
                "commands in checked histories",
                format!("{}, and {} reads", self.commands, self.reads),
                "1,000,000",
            ),
            row(
                "histories searched for a linearization",
                format!("{whole} global, {by_account} by account, {undecided} undecided"),
                "5 of 100",
            ),
            row(
                "simulated seconds per second, three replicas",
                format!("{:.0}", self.three.1 / self.three.0.max(0.001)),
                "1,000",
            ),
            row(
                "seeds run twice with the same trace",
                self.repeated.to_string(),
                "1 of 100",
            ),
        ]
    }
}

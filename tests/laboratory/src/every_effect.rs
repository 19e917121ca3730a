//! Crashes each replica at each of its effects.
//!
//! An *effect* is any output of the protocol other than a timer or a heartbeat. A scenario runs
//! once to count the effects of each replica, and then twice per effect: with a crash just before
//! it, and with a crash just after it.

use std::time::Duration;

use super::{CrashAt, Moment, Plan, Scenario, Unsynced, Violation, play};

/// The two extreme crashes at an effect, which leave the least and the most on the disk:
///
/// - before the effect, losing all unsynced writes, and down until the other replicas detect it;
/// - after the effect, keeping all writes, and restarted before the other replicas detect it.
const WAYS: [(Moment, Unsynced, Duration); 2] = [
    (Moment::Before, Unsynced::Lost, Duration::from_millis(500)),
    (Moment::After, Unsynced::Kept, Duration::from_millis(10)),
];

/// The results of [`crash_at_every_effect`].
#[derive(Debug, Default)]
pub struct Crashes {
    /// Number of scenarios run.
    pub scenarios: usize,
    /// Total number of effects of all replicas in those scenarios.
    pub effects: u64,
    /// Number of crashes injected.
    pub made: u64,
    /// Total simulated time, in seconds.
    pub seconds: f64,
    /// The violations found, each with its scenario and crash.
    pub violations: Vec<String>,
}

/// Runs the scenarios with a crash of each replica at each of its effects. Stops at the first
/// violation.
#[must_use]
pub fn crash_at_every_effect(scenarios: &[Scenario]) -> Crashes {
    let plan = Plan::usual(3);
    let mut crashes = Crashes::default();
    for scenario in scenarios {
        crashes.scenarios += 1;
        crash_in(scenario, &plan, &mut crashes);
        if !crashes.violations.is_empty() {
            break;
        }
    }
    crashes
}

fn crash_in(scenario: &Scenario, plan: &Plan, crashes: &mut Crashes) {
    let calm = play(scenario, plan, None);
    let name = scenario.name;
    if let Some(violation) = &calm.violation {
        crashes.note(format!("{name}, without a crash"), violation);
        return;
    }
    for (replica_id, effects) in calm.effects.iter().enumerate() {
        crashes.effects += effects;
        for effect in 0..*effects {
            for (moment, unsynced, down) in WAYS {
                let crash = CrashAt {
                    replica_id,
                    effect,
                    moment,
                    unsynced,
                    down,
                };
                let report = play(scenario, plan, Some(crash));
                crashes.made += u64::from(report.crashed_as_planned);
                crashes.seconds += report.lasted.as_secs_f64();
                if let Some(violation) = &report.violation {
                    crashes.note(format!("{name}, {crash:?}"), violation);
                    return;
                }
            }
        }
    }
}

impl Crashes {
    fn note(&mut self, place: String, violation: &Violation) {
        self.violations.push(format!("{place}: {violation}"));
    }

    /// Returns the expected number of crashes.
    #[must_use]
    pub fn due(&self) -> u64 {
        self.effects * WAYS.len() as u64
    }
}

//! Decides whether the way in which a run ended is the program's fault.
//!
//! An outage can make calls fail, which faults within the tolerance never do. A program may rely on
//! its tolerance and ignore that possibility, so it is judged after such an outage only if it
//! catches `server_failed` or `outcome_unknown`.

use super::super::beyond::UNAVAILABLE;
use super::super::record::{Step, Story};
use super::super::{BEGIN, Simulation};
use super::injection::Injection;
use super::schedule::DELAY_MAX;
use cmsl_client::UNAVAILABLE_AFTER;
use cmsl_client::world::{Failure, Finished, Target};
use std::time::Duration;

const CHECKS: [&str; 3] = [
    "assertion_failed",
    "invariant_failed",
    "postcondition_failed",
];

/// Something that went wrong in a run.
#[derive(Clone, Debug)]
pub(crate) enum Problem {
    /// An `assert`, invariant or postcondition has failed in this execution of a method.
    Check(Box<Finished>, Box<Failure>),
    /// An exception has ended `main`.
    Uncaught(Box<Failure>),
    /// `main` has exited with this status.
    Status(i32),
    /// `main` has not exited after this time.
    Hang(Duration),
    /// The runtime has broken one of its own guarantees.
    Runtime(String),
}

impl From<String> for Problem {
    fn from(why: String) -> Self {
        Self::Runtime(why)
    }
}

impl Simulation {
    /// Describes how the program stopped, if the run's faults allow it to have this problem.
    pub(super) fn excuse(&self, problem: Option<&Problem>) -> Option<String> {
        if self.options.beyond {
            let is_wrong = matches!(problem, Some(Problem::Check(..) | Problem::Runtime(_)));
            return self.how_it_stopped().filter(|_| !is_wrong);
        }
        // A Byzantine cluster places servers whether or not its hosts are reachable.
        let is_refused =
            matches!(problem, Some(Problem::Uncaught(it)) if it.class == "resource_exhausted");
        if is_refused && self.options.byzantine.is_some() {
            return None;
        }
        excuse(problem?, self.shared.inner().record.story.as_ref()?)
    }
}

fn excuse(problem: &Problem, story: &Story) -> Option<String> {
    let faults = || story.faults.iter().map(|(fault, _)| *fault);
    let outages = || faults().filter(|fault| fault.is_outage());
    let is_wrong_result = match problem {
        Problem::Runtime(_) => return None,
        Problem::Uncaught(failure) if UNAVAILABLE.contains(&failure.class.as_str()) => {
            let is_expected = outages().next().is_some() || has_created_after_a_fault(story);
            return is_expected.then(|| format!("main exited with {}", failure.class));
        }
        Problem::Uncaught(failure) => CHECKS.contains(&failure.class.as_str()),
        Problem::Check(..) | Problem::Status(_) => true,
        Problem::Hang(_) => false,
    };
    let restarts = |fault: Injection| fault.of_host().is_some_and(|it| it.fault.restarts());
    if !is_wrong_result && outages().any(restarts) {
        return Some(
            "a power failure on all hosts may have ended a server that is not durable".to_owned(),
        );
    }
    let handling = story.handling;
    let fails_calls =
        |fault: &Injection| handling.has_failed_call || fault.lasts() >= UNAVAILABLE_AFTER;
    // A method's calls fail only if hosts are affected, and those of `main` in any outage.
    let is_handled = |fault: Injection| match fault.host() {
        Some(_) if handling.has_ended_invoked_method => false,
        Some(_) => {
            handling.is_caught_by_method || (handling.is_caught_by_main && !story.has_nested_invoke)
        }
        None => handling.is_caught_by_main,
    };
    let why = "calls can fail in an outage, and the program did not catch all such failures";
    (!outages().filter(fails_calls).all(is_handled)).then(|| why.to_owned())
}

/// Whether `main` has created a server since a host first failed. Faults respect only the servers that
/// exist, so a later one may find too few hosts, or get a host whose failure it cannot survive.
fn has_created_after_a_fault(story: &Story) -> bool {
    let mut faults = story.faults.iter().filter_map(|(fault, _)| fault.of_host());
    let Some(first) = faults.find(|it| it.fault.disables()) else {
        return false;
    };
    let mut steps = story.main.steps.iter();
    steps.any(|(at, step)| {
        let is_creation = matches!(step, Step::Sent(_, sent) if sent.target == Target::Creation);
        is_creation && *at + DELAY_MAX >= BEGIN + first.since
    })
}

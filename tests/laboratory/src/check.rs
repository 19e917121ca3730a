//! The checkers, one property per file. They observe from outside what replicas send, commit and
//! reply.

mod agreement;
mod ballots;
mod chosen;
mod dependence;
mod hashes;
mod linearizable;
mod liveness;
mod nested;
mod once;
mod order;
mod promises;
mod stable;
mod time;
mod window;

use super::history::{History, Observation};

/// A property that must hold at every moment.
pub trait Property {
    /// Returns the name under which violations are reported.
    fn name(&self) -> &'static str;

    /// Checks one observation.
    ///
    /// # Errors
    /// Returns a description of the violation if the property does not hold.
    fn observe(&mut self, observation: &Observation<'_>, history: &History) -> Result<(), String>;
}

/// A violation of a property.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Violation {
    /// The name of the property.
    pub property: &'static str,
    /// A description of the violation.
    pub what: String,
}

impl std::fmt::Display for Violation {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}: {}", self.property, self.what)
    }
}

/// Returns the checkers for Executive Paxos.
#[must_use]
pub fn all() -> Vec<Box<dyn Property>> {
    vec![
        Box::new(agreement::Agreement),
        Box::new(dependence::Dependence::default()),
        Box::new(promises::Promises::default()),
        Box::new(stable::Stable),
        Box::new(window::Window),
        Box::new(order::Order),
        Box::new(ballots::Ballots::default()),
        Box::new(chosen::Chosen::default()),
        Box::new(once::Once::default()),
        Box::new(hashes::Hashes::default()),
        Box::new(linearizable::Linearizable),
        Box::new(liveness::Liveness),
        Box::new(time::Time),
        Box::new(nested::Nested),
    ]
}

/// Passes an observation to each property, and keeps the first violation.
pub(crate) fn observe(
    properties: &mut [Box<dyn Property>],
    history: &History,
    observation: &Observation<'_>,
    violation: &mut Option<Violation>,
) {
    for property in properties {
        if violation.is_some() {
            return;
        }
        if let Err(what) = property.observe(observation, history) {
            *violation = Some(Violation {
                property: property.name(),
                what,
            });
        }
    }
}

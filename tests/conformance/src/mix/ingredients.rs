//! The features and the operator's actions that a run can enable.

use cmsl_runtime::random::Random;
use std::collections::BTreeSet;
use std::fmt;
use std::str::FromStr;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Ingredient {
    /// Some servers use `logical` or `timed` instead of `executive`.
    Protocols,
    /// All servers use `bft`.
    Byzantine,
    Nested,
    /// A chain of calls returns to one of its own servers.
    Callbacks,
    /// Independent chains wait for each other.
    Cycles,
    Waiting,
    Timers,
    /// Periodic timers keep their servers busy for most of the time.
    SlowTimers,
    RequestIds,
    Blobs,
    /// Many slow timers are due at once.
    Backlog,
    /// Timers that are due at once read more together than one method may.
    LargeReads,
    /// A client computes for a long time while its call waits.
    BusyCaller,
    Upgrade,
    /// Timers call the methods whose signatures the upgrade changes.
    EditedTimers,
    /// A call waits for a condition that the upgrade makes true.
    EditedCondition,
    Stops,
    Restore,
    Moves,
    FullDisks,
    ClockResets,
    /// All kinds of transient faults.
    Crashes,
    Abandon,
    /// Some customers of a Byzantine cluster pay through plain servers.
    Plain,
    /// Atomic blocks move money between the keys of a keyed server.
    Blocks,
    /// Clients replace a blob on condition that its tag is unchanged.
    Tags,
}

/// Each ingredient, its name, and the percentage of seeds that choose it.
const TABLE: [(Ingredient, &str, u64); 26] = [
    (Ingredient::Protocols, "protocols", 50),
    (Ingredient::Byzantine, "byzantine", 6),
    (Ingredient::Nested, "nested", 80),
    (Ingredient::Callbacks, "callbacks", 50),
    (Ingredient::Cycles, "cycles", 50),
    (Ingredient::Waiting, "waiting", 60),
    (Ingredient::Timers, "timers", 60),
    (Ingredient::SlowTimers, "slow-timers", 20),
    (Ingredient::RequestIds, "request-ids", 50),
    (Ingredient::Blobs, "blobs", 30),
    (Ingredient::Backlog, "backlog", 15),
    (Ingredient::LargeReads, "large-reads", 15),
    (Ingredient::BusyCaller, "busy-caller", 15),
    (Ingredient::Upgrade, "upgrade", 50),
    (Ingredient::EditedTimers, "edited-timers", 60),
    (Ingredient::EditedCondition, "edited-condition", 60),
    (Ingredient::Stops, "stops", 40),
    (Ingredient::Restore, "restore", 40),
    (Ingredient::Moves, "moves", 40),
    (Ingredient::FullDisks, "full-disks", 30),
    (Ingredient::ClockResets, "clock-resets", 30),
    (Ingredient::Crashes, "crashes", 50),
    (Ingredient::Abandon, "abandon", 30),
    (Ingredient::Plain, "plain", 70),
    (Ingredient::Blocks, "blocks", 50),
    (Ingredient::Tags, "tags", 50),
];

/// The ingredients that have no effect without another.
const NEEDS: [(Ingredient, Ingredient); 9] = [
    (Ingredient::Plain, Ingredient::Byzantine),
    (Ingredient::Callbacks, Ingredient::Nested),
    (Ingredient::SlowTimers, Ingredient::Timers),
    (Ingredient::Cycles, Ingredient::Nested),
    (Ingredient::LargeReads, Ingredient::Blobs),
    (Ingredient::Tags, Ingredient::Blobs),
    (Ingredient::EditedTimers, Ingredient::Timers),
    (Ingredient::EditedTimers, Ingredient::Upgrade),
    (Ingredient::EditedCondition, Ingredient::Upgrade),
];

const NOT_BYZANTINE: [Ingredient; 4] = [
    Ingredient::Blocks,
    Ingredient::Protocols,
    Ingredient::Blobs,
    Ingredient::Moves,
];

/// The ingredients of a run of the mixed workload. As text, their names are separated by commas.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Ingredients(BTreeSet<Ingredient>);

impl Ingredients {
    /// Returns the subset that a seed chooses.
    #[must_use]
    pub fn of_seed(seed: u64) -> Self {
        let mut random = Random::new(seed.rotate_left(32));
        let chosen = TABLE.iter().filter(|(.., it)| random.below(100) < *it);
        Self(chosen.map(|(it, ..)| *it).collect()).effective()
    }

    /// Removes the given ingredients, and those that need them.
    #[must_use]
    pub fn without(&self, others: &Self) -> Self {
        Self(&self.0 - &others.0).effective()
    }

    pub(super) fn has(&self, ingredient: Ingredient) -> bool {
        self.0.contains(&ingredient)
    }

    pub(super) fn effective(mut self) -> Self {
        if self.has(Ingredient::Byzantine) {
            self.0.retain(|it| !NOT_BYZANTINE.contains(it));
        }
        for (ingredient, needed) in NEEDS {
            if !self.has(needed) {
                self.0.remove(&ingredient);
            }
        }
        self
    }
}

impl FromStr for Ingredients {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let named = |name| {
            let row = TABLE.iter().find(|(_, known, _)| *known == name);
            row.map(|(it, ..)| *it).ok_or_else(|| {
                let known = TABLE.map(|(_, name, _)| name).join(", ");
                format!("there is no ingredient `{name}`; choose from {known}")
            })
        };
        let names = text.split_terminator(',');
        names.map(named).collect::<Result<_, _>>().map(Self)
    }
}

impl fmt::Display for Ingredients {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let rows = TABLE.iter().filter(|(it, ..)| self.has(*it));
        f.write_str(&Vec::from_iter(rows.map(|(_, name, _)| *name)).join(","))
    }
}

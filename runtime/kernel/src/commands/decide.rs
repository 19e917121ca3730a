//! `kernel decide`: commits or aborts the prepared atomic blocks of a home that is lost.
//!
//! All participants of a block get the same decision. They are asked first, and the operator decides only
//! the blocks whose outcome none of them knows.

use super::CommandError;
use crate::commands::polling::{call_server, status_of};
use crate::commands::rollback::Confirmation;
use cmsl_base::identity::ServerId;
use cmsl_base::wire::Wire;
use cmsl_client::Connector;
use cmsl_client::call::atomic::{Floor, Knowledge, STEP, Step, StepResult, arguments_of};
use cmsl_client::contact::Contact;
use cmsl_net::status::{Availability, ClusterStatus};
use std::collections::{BTreeMap, BTreeSet};

/// An operator's decision on the blocks of one home.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Decision {
    pub home: ServerId,
    pub commits: bool,
    pub confirmation: Confirmation,
}

/// The state of a block in each of its available participants.
type Block = BTreeMap<ServerId, Knowledge>;

/// Returns whether the home can only have committed a block, or only have aborted it.
fn known_outcome(block: &Block) -> Option<bool> {
    let has = |knowledge| block.values().any(|it| *it == knowledge);
    let is_committed = has(Knowledge::Committed);
    (is_committed || has(Knowledge::Nothing)).then_some(is_committed)
}

struct Inquiry<'a> {
    cluster: &'a Contact,
    connector: Connector,
    status: ClusterStatus,
    home: ServerId,
    /// The participants that exist, but cannot be asked.
    unavailable: BTreeSet<ServerId>,
}

impl Inquiry<'_> {
    fn ask(&self, server: ServerId, step: &Step) -> Result<StepResult, CommandError> {
        let reply = call_server(
            self.cluster,
            &self.connector,
            server,
            STEP,
            &arguments_of(step),
        )?;
        let result = reply.and_then(|it| StepResult::from_bytes(it.get(1..)?).ok());
        result.ok_or_else(|| CommandError::Refused(format!("{server} executes no calls")))
    }

    fn is_available(&self, server: ServerId) -> bool {
        (self.status.server(server)).is_some_and(|it| it.availability != Availability::Unavailable)
    }

    fn knowledge(&self, server: ServerId, numbers: &[u64]) -> Result<Vec<Knowledge>, CommandError> {
        let blocks = numbers.iter().map(|it| (self.home, *it)).collect();
        match self.ask(server, &Step::Inquire(blocks))? {
            StepResult::Known(knowledge) => Ok(knowledge),
            other => Err(unexpected(server, &other)),
        }
    }

    /// Returns the first blocks that hold overdue locks in a server, except those that the home will finish.
    fn overdue(&mut self, holder: ServerId) -> Result<BTreeMap<u64, Block>, CommandError> {
        let mut overdue = match self.ask(holder, &Step::ListOverdue(self.home))? {
            StepResult::Overdue(blocks) => BTreeMap::from_iter(blocks),
            other => return Err(unexpected(holder, &other)),
        };
        if self.is_available(self.home) {
            let numbers = Vec::from_iter(overdue.keys().copied());
            let known = self
                .knowledge(self.home, &numbers)?
                .into_iter()
                .zip(numbers);
            for (_, number) in known.filter(|it| it.0 == Knowledge::Recorded) {
                overdue.remove(&number);
            }
        }
        let mut asked = BTreeMap::<ServerId, Vec<u64>>::new();
        for (number, others) in overdue {
            for server in others.into_iter().chain([holder]) {
                asked.entry(server).or_default().push(number);
            }
        }
        let mut blocks = BTreeMap::<u64, Block>::new();
        for (server, numbers) in asked {
            if self.is_available(server) {
                for (knowledge, number) in
                    self.knowledge(server, &numbers)?.into_iter().zip(numbers)
                {
                    blocks.entry(number).or_default().insert(server, knowledge);
                }
            } else if self.status.server(server).is_some() {
                self.unavailable.insert(server);
            }
        }
        Ok(blocks)
    }

    /// Also tells the participants without a lock, so that they ignore a late `Prepare`.
    fn finish(&self, number: u64, block: &Block, commits: bool) -> Result<(), CommandError> {
        let step = Step::Finish {
            block: (self.home, number),
            floor: Floor::default(),
            commits,
        };
        block
            .keys()
            .try_for_each(|server| self.ask(*server, &step).map(drop))
    }
}

fn unexpected(server: ServerId, result: &StepResult) -> CommandError {
    CommandError::Refused(format!(
        "{server} has given the unexpected answer {result:?}"
    ))
}

/// Finishes the blocks whose locks are overdue.
///
/// # Errors
/// Fails if the home can still decide, a server does not answer, or the confirmation is missing.
pub fn decide(cluster: &Contact, decision: Decision) -> Result<String, CommandError> {
    let (home, is_confirmed) = (
        decision.home,
        decision.confirmation != Confirmation::Missing,
    );
    let status = status_of(cluster, &cluster.access())?;
    let is_locked = |view: &&_| status.block_health(view).overdue_homes.contains(&home);
    let holders = Vec::from_iter(
        status
            .servers
            .iter()
            .filter(is_locked)
            .map(|it| it.about.server),
    );
    if holders.is_empty() {
        return Err(CommandError::Refused(format!(
            "no server has an overdue lock of {home}; `status` names the homes of such locks"
        )));
    }
    let mut inquiry = Inquiry {
        cluster,
        connector: cluster.connector(),
        status,
        home,
        unavailable: BTreeSet::new(),
    };
    let mut outcomes = BTreeMap::new();
    for holder in holders {
        if !inquiry.is_available(holder) {
            inquiry.unavailable.insert(holder);
            continue;
        }
        loop {
            let blocks = inquiry.overdue(holder)?;
            for (&number, block) in &blocks {
                let outcome = *outcomes
                    .entry(number)
                    .or_insert_with(|| known_outcome(block));
                if is_confirmed {
                    inquiry.finish(number, block, outcome.unwrap_or(decision.commits))?;
                }
            }
            if blocks.is_empty() || !is_confirmed {
                break;
            }
        }
    }
    let unavailable =
        Vec::from_iter(inquiry.unavailable.iter().map(ToString::to_string)).join(", ");
    if outcomes.is_empty() {
        return Err(CommandError::Refused(match inquiry.is_available(home) {
            true => format!("{home} is available, and is still finishing its blocks"),
            false => format!("no available server has an overdue lock of {home}"),
        }));
    }
    let count = |outcome| outcomes.values().filter(|it| **it == outcome).count();
    let verb = if decision.commits { "commit" } else { "abort" };
    let mut report = format!(
        "blocks of {home}:\n  {} to commit, because a participant has committed them\n  \
         {} to abort, because a participant has not prepared them\n  \
         {} to {verb} by your decision, because only {home} knows how they ended",
        count(Some(true)),
        count(Some(false)),
        count(None)
    );
    if !unavailable.is_empty() {
        report += &format!(
            "\nUnavailable participants, which may have ended these blocks otherwise: {unavailable}"
        );
    }
    match is_confirmed {
        true => Ok(format!("{report}\nTheir locks are released.")),
        false => Err(CommandError::Refused(format!(
            "{report}\nNothing was changed. If {home} can never return, repeat the command with --yes."
        ))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use Knowledge::{Committed, Nothing, Prepared};

    #[test]
    fn operator_decides_only_blocks_that_all_have_prepared() {
        let outcome = |known: &[Knowledge]| {
            known_outcome(&(1..).map(ServerId).zip(known.iter().copied()).collect())
        };
        assert_eq!(outcome(&[Prepared, Prepared]), None);
        assert_eq!(outcome(&[Prepared, Committed]), Some(true));
        assert_eq!(outcome(&[Prepared, Nothing]), Some(false));
    }
}

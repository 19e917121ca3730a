//! `kernel decide` and `kernel readmit`: the prepared atomic blocks of a home that is lost.
//!
//! All participants of a block get the same decision. They are asked first, and the operator decides only
//! the blocks whose outcome none of them knows. The home may have decided those otherwise, so the command
//! first fences it, and reserves their locks against its late messages. It then asks again.

use super::CommandError;
use crate::commands::polling::{call_server, matching, status_of};
use crate::commands::rollback::Confirmation;
use cmsl_base::identity::ServerId;
use cmsl_base::wire::Wire;
use cmsl_client::Connector;
use cmsl_client::call::atomic::{BlockId, Knowledge, STEP, Step, StepResult, arguments_of};
use cmsl_client::call::directory::DirectoryCall;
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

#[derive(Default)]
struct Block {
    /// Its state in each available participant.
    known: BTreeMap<ServerId, Knowledge>,
    /// The participants that exist, but cannot be asked.
    unavailable: Vec<ServerId>,
}

impl Block {
    /// Returns whether the home can only have committed the block, or only have aborted it.
    fn known_outcome(&self) -> Option<bool> {
        let has = |knowledge| self.known.values().any(|it| *it == knowledge);
        let is_committed = has(Knowledge::Committed);
        (is_committed || has(Knowledge::Nothing)).then_some(is_committed)
    }
}

struct Inquiry<'a> {
    cluster: &'a Contact,
    connector: Connector,
    status: ClusterStatus,
    home: ServerId,
    is_confirmed: bool,
    /// The unavailable servers of the blocks that the operator decides.
    fenced: BTreeSet<ServerId>,
}

impl Inquiry<'_> {
    fn ask(&self, server: ServerId, step: &Step) -> Result<StepResult, CommandError> {
        ask(self.cluster, &self.connector, server, step)
    }

    fn is_available(&self, server: ServerId) -> bool {
        (self.status.server(server)).is_some_and(|it| it.availability != Availability::Unavailable)
    }

    fn ids(&self, numbers: &[u64]) -> Vec<BlockId> {
        numbers.iter().map(|it| (self.home, *it)).collect()
    }

    fn knowledge(&self, server: ServerId, step: &Step) -> Result<Vec<Knowledge>, CommandError> {
        match self.ask(server, step)? {
            StepResult::Known(knowledge) => Ok(knowledge),
            other => Err(unexpected(server, &other)),
        }
    }

    /// Sends each available participant one step about its blocks, and notes the answers.
    fn survey(
        &self,
        blocks: &mut BTreeMap<u64, Block>,
        step: fn(Vec<BlockId>) -> Step,
    ) -> Result<(), CommandError> {
        let mut asked = BTreeMap::<ServerId, Vec<u64>>::new();
        for (number, block) in &*blocks {
            for server in block.known.keys() {
                asked.entry(*server).or_default().push(*number);
            }
        }
        for (server, numbers) in asked {
            let answers = self.knowledge(server, &step(self.ids(&numbers)))?;
            for (knowledge, number) in answers.into_iter().zip(numbers) {
                blocks
                    .entry(number)
                    .or_default()
                    .known
                    .insert(server, knowledge);
            }
        }
        Ok(())
    }

    /// Returns the first blocks that hold overdue locks in a server, except those that the home will finish.
    fn overdue(&self, holder: ServerId) -> Result<BTreeMap<u64, Block>, CommandError> {
        let mut overdue = match self.ask(holder, &Step::ListOverdue(self.home))? {
            StepResult::Overdue(blocks) => BTreeMap::from_iter(blocks),
            other => return Err(unexpected(holder, &other)),
        };
        if self.is_available(self.home) {
            let numbers = Vec::from_iter(overdue.keys().copied());
            let known = self.knowledge(self.home, &Step::Inquire(self.ids(&numbers)))?;
            let recorded = known
                .into_iter()
                .zip(numbers)
                .filter(|it| it.0 == Knowledge::Recorded);
            let recorded = Vec::from_iter(recorded.map(|it| it.1));
            overdue.retain(|number, _| recorded.binary_search(number).is_err());
            // The holder may have been unavailable when the home was readmitted.
            self.ask(holder, &Step::Release(vec![self.home]))?;
        }
        let mut blocks = BTreeMap::<u64, Block>::new();
        for (number, others) in overdue {
            let block = blocks.entry(number).or_default();
            for server in others.into_iter().chain([holder]) {
                if self.is_available(server) {
                    block.known.insert(server, Knowledge::Prepared);
                } else if self.status.server(server).is_some() {
                    block.unavailable.push(server);
                }
            }
        }
        self.survey(&mut blocks, Step::Inquire)?;
        Ok(blocks)
    }

    /// Makes sure that nobody but the operator can finish the blocks whose outcome is unknown, and that no
    /// server which may have finished them otherwise can serve again.
    fn take_over(&mut self, blocks: &mut BTreeMap<u64, Block>) -> Result<(), CommandError> {
        let mut unknown =
            BTreeMap::from_iter(blocks.extract_if(.., |_, it| it.known_outcome().is_none()));
        let is_lost = self.status.server(self.home).is_some() && !self.is_available(self.home);
        let home = is_lost.then_some(&self.home);
        let lost = unknown
            .values()
            .flat_map(|it| it.unavailable.iter().chain(home));
        let lost = Vec::from_iter(lost.copied().filter(|it| self.fenced.insert(*it)));
        if self.is_confirmed {
            if !lost.is_empty() {
                let call = DirectoryCall::Fence(lost);
                (self.connector.with(|client| client.tell_directory(&call)))
                    .map_err(CommandError::Call)?;
            }
            self.survey(&mut unknown, Step::Reserve)?;
        }
        blocks.append(&mut unknown);
        Ok(())
    }

    fn finish(&self, number: u64, block: &Block, commits: bool) -> Result<(), CommandError> {
        let step = Step::Impose {
            block: (self.home, number),
            commits,
        };
        let mut holders = block.known.iter().filter(|it| *it.1 == Knowledge::Prepared);
        holders.try_for_each(|(server, _)| self.ask(*server, &step).map(drop))
    }
}

fn ask(
    cluster: &Contact,
    connector: &Connector,
    server: ServerId,
    step: &Step,
) -> Result<StepResult, CommandError> {
    let reply = call_server(cluster, connector, server, STEP, &arguments_of(step))?;
    let result = reply.and_then(|it| StepResult::from_bytes(it.get(1..)?).ok());
    result.ok_or_else(|| CommandError::Refused(format!("{server} executes no calls")))
}

fn listed(servers: impl IntoIterator<Item = ServerId>) -> String {
    Vec::from_iter(servers.into_iter().map(|it| it.to_string())).join(", ")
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
        is_confirmed,
        fenced: BTreeSet::new(),
    };
    let (holders, skipped): (Vec<_>, Vec<_>) = holders
        .into_iter()
        .partition(|it| inquiry.is_available(*it));
    let mut outcomes = BTreeMap::new();
    for holder in holders {
        loop {
            let mut blocks = inquiry.overdue(holder)?;
            inquiry.take_over(&mut blocks)?;
            for (&number, block) in &blocks {
                let outcome = *outcomes
                    .entry(number)
                    .or_insert_with(|| block.known_outcome());
                if is_confirmed {
                    inquiry.finish(number, block, outcome.unwrap_or(decision.commits))?;
                }
            }
            if blocks.is_empty() || !is_confirmed {
                break;
            }
        }
    }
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
    if !inquiry.fenced.is_empty() {
        report += &format!(
            "\nThese servers may have ended those blocks otherwise, so they {} fenced and take no calls if they return: {}",
            if is_confirmed { "are" } else { "will be" },
            listed(inquiry.fenced)
        );
    }
    if !skipped.is_empty() {
        report += &format!(
            "\nThese servers are unavailable, and keep their locks until you repeat the command: {}",
            listed(skipped)
        );
    }
    match is_confirmed {
        true => Ok(format!("{report}\nThe counted blocks are finished.")),
        false => Err(CommandError::Refused(format!(
            "{report}\nNo data was changed. If {home} can never return, make sure that its hosts are stopped, and \
             not just unreachable. Then repeat the command with --yes."
        ))),
    }
}

/// Lets a fenced server, or the fenced partitions of a keyed server, serve again.
///
/// # Errors
/// Fails if there is no such server, the directory is unavailable, or the confirmation is missing.
pub fn readmit(
    cluster: &Contact,
    name: &str,
    confirmation: Confirmation,
) -> Result<String, CommandError> {
    let status = status_of(cluster, &cluster.access())?;
    let views = matching(&status, name)?.into_iter();
    let fenced = Vec::from_iter(
        views
            .filter(|it| status.is_fenced(it))
            .map(|it| it.about.server),
    );
    if fenced.is_empty() {
        return Err(CommandError::Refused(format!("{name} is not fenced")));
    }
    let servers = listed(fenced.iter().copied());
    if confirmation == Confirmation::Missing {
        return Err(CommandError::Refused(format!(
            "`kernel decide` has ended atomic blocks without {servers}, where they may have ended otherwise. \
             Such a block has taken effect only in part, and may run again if its caller repeats it. Nothing \
             was changed. Repeat the command with --yes to accept this, and then check the data."
        )));
    }
    // An interrupted `decide` leaves locks reserved. They come first, so that this command can be repeated.
    let (connector, release) = (cluster.connector(), Step::Release(fenced.clone()));
    for view in &status.servers {
        if view.availability != Availability::Unavailable
            && status.block_health(view).prepared_blocks > 0
        {
            ask(cluster, &connector, view.about.server, &release)?;
        }
    }
    for server in fenced {
        let call = DirectoryCall::Readmit(server);
        let told = connector.with(|client| client.tell_directory(&call));
        told.map_err(CommandError::Call)?;
    }
    Ok(format!("readmitted {servers}"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use Knowledge::{Committed, Nothing, Prepared};

    #[test]
    fn operator_decides_only_blocks_that_all_have_prepared() {
        let outcome = |known: &[Knowledge]| {
            let known = (1..).map(ServerId).zip(known.iter().copied()).collect();
            Block {
                known,
                ..Block::default()
            }
            .known_outcome()
        };
        assert_eq!(outcome(&[Prepared, Prepared]), None);
        assert_eq!(outcome(&[Prepared, Committed]), Some(true));
        assert_eq!(outcome(&[Prepared, Nothing]), Some(false));
    }
}

//! `kernel decide`: commits or aborts the prepared atomic blocks of a home that is lost.

use super::CommandError;
use crate::commands::polling::{call_server, status_of};
use crate::commands::rollback::Confirmation;
use cmsl_base::identity::ServerId;
use cmsl_base::wire::Wire;
use cmsl_client::call::atomic::{STEP, Step, StepResult, arguments_of};
use cmsl_client::contact::Contact;
use cmsl_net::status::Availability;

/// An operator's decision on the blocks of one home.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Decision {
    pub home: ServerId,
    pub commits: bool,
    pub confirmation: Confirmation,
}

/// Finishes the blocks at all participants whose locks are overdue.
///
/// # Errors
/// Fails if the home can still decide, a participant is unavailable, or the confirmation is missing.
pub fn decide(cluster: &Contact, decision: Decision) -> Result<String, CommandError> {
    let Decision { home, commits, .. } = decision;
    let status = status_of(cluster, &cluster.access())?;
    let is_locked = |view: &&_| status.block_health(view).overdue_homes.contains(&home);
    let participants = Vec::from_iter(status.servers.iter().filter(is_locked));
    if participants.is_empty() {
        return Err(CommandError::Refused(format!(
            "no server has an overdue lock of {home}; `status` names the homes of such locks"
        )));
    }
    if let Some(view) = status.server(home)
        && view.availability != Availability::Unavailable
        && status.block_health(view).open_blocks > 0
    {
        return Err(CommandError::Refused(format!(
            "{} is available, and is still finishing its blocks",
            view.title()
        )));
    }
    let verb = if commits { "commit" } else { "abort" };
    let names =
        Vec::from_iter(participants.iter().map(|it| it.about.server.to_string())).join(", ");
    if decision.confirmation == Confirmation::Missing {
        return Err(CommandError::Refused(format!(
            "this would {verb} the blocks of {home} in {names}, whatever {home} has decided. A \
             block that has ended otherwise in {home} or in another server is then only partly done. Nothing was \
             changed. Repeat the command with --yes to {verb} them."
        )));
    }
    let (connector, step) = (
        cluster.connector(),
        arguments_of(&Step::FinishAll { home, commits }),
    );
    let mut total = 0;
    for view in participants {
        let reply = call_server(cluster, &connector, view.about.server, STEP, &step)?;
        match reply.and_then(|it| StepResult::from_bytes(it.get(1..)?).ok()) {
            Some(StepResult::Count(count)) => total += count,
            _ => {
                return Err(CommandError::Refused(format!(
                    "{} executes no calls",
                    view.title()
                )));
            }
        }
    }
    Ok(format!(
        "locks released in {names}: {total}, each with the decision to {verb}"
    ))
}

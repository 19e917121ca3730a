//! `BIN kernel rollback`: returns to this version of the program after a newer version has added
//! attributes and server classes.
//!
//! The replicas report the stored attributes that their version does not declare. `kernel rollback`
//! lists those, and with `--yes` it makes one call to each affected server, which drops them. That
//! call becomes an ordinary entry in the server's log, so restarts, new replicas and backups need
//! no special handling.

use super::compact::compact;
use crate::commands::CommandError;
use crate::commands::polling::{call_server, liars, status_of};
use crate::replication::kept_in_rollback;
use cmsl_base::identity::ServerId;
use cmsl_base::sorted::Sort;
use cmsl_base::wire::Wire;
use cmsl_client::Connector;
use cmsl_client::call::ROLL_BACK;
use cmsl_client::contact::Contact;
use cmsl_client::world::{self, Clock};
use cmsl_net::status::{ClusterStatus, ReplicaStatus, ServerView, Unreadable};
use cmsl_net::transport::Access;
use cmsl_object::Program;
use std::collections::BTreeSet;
use std::time::Duration;

/// Timeout for newly started hosts to load their data.
const TIMEOUT: Duration = Duration::from_secs(20);
/// Timeout for newly started hosts to respond at all. Hosts that do not are treated as down.
const STARTUP: Duration = Duration::from_secs(2);
const POLL_INTERVAL: Duration = Duration::from_millis(50);

const REPAIR: &str = "A rollback can drop only additions. Start the later program again. If it \
                      keeps objects of new classes or new enum values in attributes that this \
                      program has, replace those values. Then run `kernel compact` with all hosts \
                      up, and stop the hosts with SIGTERM. If the later program has renamed or \
                      widened an attribute, roll back to a version that declares the attribute as \
                      the later program does.";
const SAVE: &str = "Start the later program again, wait until the server is available, and stop \
                    the hosts with SIGTERM.";

const UNLISTED: &str = "its latest commands stored attributes that were not in the list";

/// Whether the operator has confirmed that the listed data may be dropped.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Confirmation {
    /// Not confirmed, so nothing is changed.
    Missing,
    /// `--yes` was given.
    Given,
}

/// The effect of a rollback on one server.
enum Loss {
    /// These attributes are dropped.
    Attributes(Vec<String>),
    /// The server is deleted, because this program lacks its class.
    Server,
}

/// Lists the data that this program cannot keep, and drops it if the operator has confirmed.
///
/// # Errors
/// Fails without changing anything if the newer version made changes other than additions. Also
/// fails if a server does not respond.
pub fn rollback(
    program: &Program,
    cluster: &Contact,
    confirmation: Confirmation,
) -> Result<String, CommandError> {
    let access = cluster.access();
    let status = await_replicas(program, cluster, &access)?;
    let losses = plan(program, &status)?;
    if losses.is_empty() {
        return Ok(
            "nothing to drop: no replica has data that this program lacks. To roll back, start the \
             previous program on all hosts and run this command with its executable"
                .to_owned(),
        );
    }
    if confirmation == Confirmation::Missing {
        let lines = losses.iter().map(|(view, loss)| describe(view, loss));
        return Ok(format!(
            "rolling back to this program drops:\n{}Nothing was changed. Repeat the command with \
             --yes to drop this data.",
            lines.collect::<String>()
        ));
    }
    let connector = cluster.clone().connector();
    if apply_last_commands(cluster, &connector, &losses) {
        plan(program, &await_replicas(program, cluster, &access)?)?;
    }
    let mut dropped = String::new();
    for (view, loss) in &losses {
        let obstacle = match drop_data(cluster, &connector, view.about.server, loss) {
            Ok(true) => None,
            Ok(false) => Some(UNLISTED.to_owned()),
            Err(why) => Some(why.to_string()),
        };
        if let Some(why) = obstacle {
            let so_far = if dropped.is_empty() { " nothing" } else { "\n" };
            let report = format!(
                "{}: {why}. Check `kernel status`, and repeat the command. Dropped so \
                 far:{so_far}{}",
                title(view),
                dropped.trim_end()
            );
            return Err(CommandError::Incomplete { report });
        }
        dropped += &describe(view, loss);
    }
    let compacted = match compact(cluster) {
        Ok(_) => String::new(),
        Err(why) => format!("\nThe logs of some hosts still hold the data: {why}"),
    };
    Ok(format!("dropped:\n{}{compacted}", dropped.trim_end()))
}

/// Makes the servers apply the commands that they have stored without knowing that they are committed. These
/// may hold data that prevents a rollback. Returns whether there were any.
fn apply_last_commands(
    cluster: &Contact,
    connector: &Connector,
    losses: &[(&ServerView, Loss)],
) -> bool {
    let is_behind = |it: &ReplicaStatus| it.unreadable.iter().any(|why| why.stored > it.issued);
    let mut is_any = false;
    for (view, loss) in losses {
        if matches!(loss, Loss::Attributes(_))
            && !view.about.protocol.all_execute()
            && view.replicas.iter().any(|(_, it)| is_behind(it))
        {
            is_any = true;
            // A call that lists no attribute lets the server elect a leader, and drops nothing.
            let nothing = Loss::Attributes(Vec::new());
            if drop_data(cluster, connector, view.about.server, &nothing).is_err() {
                break;
            }
        }
    }
    is_any
}

/// Waits until every server is available or reports that its state is unreadable, and returns that
/// status.
fn await_replicas(
    program: &Program,
    cluster: &Contact,
    access: &Access,
) -> Result<ClusterStatus, CommandError> {
    let clock = Clock::here();
    let start = clock.now();
    loop {
        let status = status_of(cluster, access);
        let is_complete = |it: &ClusterStatus| it.answered.len() == it.hosts.len();
        if !status.as_ref().is_ok_and(is_complete) && clock.now().since(start) < STARTUP {
            world::sleep(POLL_INTERVAL);
            continue;
        }
        let status = status?;
        let runs_another = |id| {
            status
                .program(id)
                .is_some_and(|it| it != program.fingerprint)
        };
        let mut others = status.hosts.iter().filter(|host| runs_another(host.id));
        if let Some(host) = others.nth(liars(&status)) {
            return Err(CommandError::OtherProgram {
                host: host.name.clone(),
            });
        }
        let mut servers = status.servers.iter();
        match servers.find(|view| !is_known(&status, view)) {
            None => return Ok(status),
            Some(view) if clock.now().since(start) > TIMEOUT => {
                return Err(CommandError::NoResponse {
                    server: title(view),
                });
            }
            Some(_) => world::sleep(POLL_INTERVAL),
        }
    }
}

/// Whether the status already shows if this program can read the server's state.
fn is_known(status: &ClusterStatus, view: &ServerView) -> bool {
    let replicas = || view.replicas.iter().map(|(_, replica)| replica);
    let is_stuck = |replica: &ReplicaStatus| replica.outdated || replica.interrupted.is_some();
    let has_read = |replica: &ReplicaStatus| {
        is_stuck(replica) || replica.state_hash.is_some() || replica.running.is_some()
    };
    let is_open = |host| status.answer(host).is_none() || view.replica(host).is_some();
    let is_decided = status.is_running(view) || replicas().any(is_stuck);
    // An in-memory server may have lost its state in the restart.
    let may_be_gone = !view.about.durable && view.about.server != ServerId::DIRECTORY;
    let hosts = view.about.hosts.iter().copied();
    let closed = hosts.filter(|host| !is_open(*host) && status.absence(*host).is_none());
    let undecided = closed.count() + replicas().filter(|it| !has_read(it)).count();
    may_be_gone || (is_decided && undecided <= liars(status))
}

/// Returns the losses of all servers. Deletions come last, because a dropped attribute may refer to
/// a deleted server.
fn plan<'a>(
    program: &Program,
    status: &'a ClusterStatus,
) -> Result<Vec<(&'a ServerView, Loss)>, CommandError> {
    let (mut losses, mut obstacles, mut advice) = (Vec::new(), String::new(), BTreeSet::new());
    let servers = status.servers.iter();
    for view in servers.filter(|view| view.about.server != ServerId::DIRECTORY) {
        // The remaining replicas of a lost server in memory could never drop anything.
        let is_lost = !view.about.durable
            && !view.about.protocol.all_execute()
            && 2 * view.replicas.len() <= view.about.hosts.len();
        let reports = if is_lost { Vec::new() } else { reports(view) };
        if program.class(&view.about.class).is_none() {
            losses.push((view, Loss::Server));
        } else if let Some(obstacle) = reports.iter().find(|it| it.surplus.is_empty()) {
            obstacles += &format!("  {}: {}\n", title(view), obstacle.reason);
            let is_unsaved = obstacle.reason == Unreadable::OTHER_BUILD;
            advice.insert(if is_unsaved { SAVE } else { REPAIR });
        } else if !reports.is_empty() {
            let attributes = reports.iter().flat_map(|it| &it.surplus).cloned();
            let attributes = Vec::from_iter(BTreeSet::from_iter(attributes));
            losses.push((view, Loss::Attributes(attributes)));
        }
    }
    if !obstacles.is_empty() {
        let advice = Vec::from_iter(advice).join("\n");
        return Err(CommandError::CannotRollBack { obstacles, advice });
    }
    losses.order_by_key(|(_, loss)| matches!(loss, Loss::Server));
    Ok(losses)
}

/// Returns the replicas' reports of unreadable state that determine whether a server can be rolled
/// back.
fn reports(view: &ServerView) -> Vec<&Unreadable> {
    let reports = kept_in_rollback(view).into_iter();
    reports
        .filter_map(|it| it.unreadable.as_ref())
        .filter(|it| !it.is_damage())
        .collect()
}

fn title(view: &ServerView) -> String {
    format!("{} ({})", view.title(), view.about.server)
}

/// Formats one server's lines in the list of losses.
fn describe(view: &ServerView, loss: &Loss) -> String {
    let title = title(view);
    match loss {
        Loss::Server => format!("  {title}: the whole server, whose class this program lacks\n"),
        Loss::Attributes(attributes) => format!(
            "  {title}: these attributes, and the objects that only they refer to\n    {}\n",
            attributes.join("\n    ")
        ),
    }
}

/// Returns false if the server refused, because it has attributes that `loss` does not list.
fn drop_data(
    cluster: &Contact,
    connector: &Connector,
    server: ServerId,
    loss: &Loss,
) -> Result<bool, CommandError> {
    match loss {
        Loss::Server => {
            let deleted = connector.with(|client| client.delete(&[server]));
            deleted.map(|()| true).map_err(CommandError::Call)
        }
        Loss::Attributes(attributes) => call_server(
            cluster,
            connector,
            server,
            ROLL_BACK,
            &attributes.to_bytes(),
        )
        .map(|reply| reply.is_some()),
    }
}

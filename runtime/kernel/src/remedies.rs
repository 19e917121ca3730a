//! `BIN kernel abandon`, `reset-clock` and `delete`: operator commands for a server that is blocked by
//! a method, whose `now ()` is frozen, or that is no longer wanted.
//!
//! A server's `now ()` never goes back. If it once returned a time far in the future, it is
//! *frozen* at that time until the clock catches up.

use super::commands::CommandError;
use super::link::{Link, simulated_status};
use super::log::Rfc3339;
use super::rollback::Confirmation;
use cmsl_base::clock::Time;
use cmsl_base::identity::ServerId;
use cmsl_client::call::RESET_CLOCK;
use cmsl_client::contact::Contact;
use cmsl_client::message::{ServerRequest, ToClient, ToKernel};
use cmsl_client::world::{self, Clock};
use cmsl_client::{CallError, Ticket};
use cmsl_net::status::{self, ClusterStatus, Running, ServerView};
use cmsl_net::transport::Access;
use std::time::Duration;

/// Time for which a command waits for its effect.
const TIMEOUT: Duration = Duration::from_secs(20);
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// Timeout for a host to acknowledge a message.
pub(crate) const ANSWER: Duration = Duration::from_secs(2);

pub(crate) fn status_of(cluster: &Contact, access: &Access) -> Result<ClusterStatus, CommandError> {
    match world::here() {
        Some(_) => simulated_status(&cluster.addresses, access).map_err(CommandError::Link),
        None => status::ask_with(&cluster.addresses, access).map_err(CommandError::NoAnswer),
    }
}

/// Polls until the condition holds. Returns false if that takes too long.
pub(crate) fn wait_for(
    mut condition: impl FnMut() -> Result<bool, CommandError>,
) -> Result<bool, CommandError> {
    let clock = Clock::here();
    let deadline = clock.now() + TIMEOUT;
    while !condition()? {
        if clock.now() >= deadline {
            return Ok(false);
        }
        world::sleep(POLL_INTERVAL);
    }
    Ok(true)
}

/// Finds the server with this name or, failing that, with this class or id.
pub(crate) fn named<'a>(
    status: &'a ClusterStatus,
    name: &str,
) -> Result<&'a ServerView, CommandError> {
    let all = || status.servers.iter();
    let mut found: Vec<&ServerView> = all()
        .filter(|view| view.about.name.as_deref() == Some(name))
        .collect();
    if found.is_empty() {
        let number = name.trim_start_matches("server ").parse().ok();
        found.extend(
            all().filter(|view| view.about.class == name || Some(view.about.server.0) == number),
        );
    }
    match found[..] {
        [view] => Ok(view),
        [] => Err(CommandError::NoSuchServer(name.to_owned())),
        _ => Err(CommandError::AmbiguousServer(name.to_owned())),
    }
}

/// Deletes a server, even if its replicas are lost.
///
/// # Errors
/// Fails if there is no such server, the directory is unavailable, or the confirmation is missing.
pub fn delete(
    cluster: &Contact,
    name: &str,
    confirmation: Confirmation,
) -> Result<String, CommandError> {
    let status = status_of(cluster, &cluster.access())?;
    let view = named(&status, name)?;
    let (server, title) = (view.about.server, view.title());
    if server == ServerId::DIRECTORY {
        return Err(CommandError::Refused(
            "the directory cannot be deleted".to_owned(),
        ));
    }
    if confirmation == Confirmation::Missing {
        return Err(CommandError::Refused(format!(
            "this would delete {title} ({server}) with all its data. Nothing was changed. Repeat the \
             command with --yes to delete it."
        )));
    }
    let deleted = cluster.connector().with(|client| client.delete(&[server]));
    deleted.map_err(CommandError::Call)?;
    Ok(format!("deleted {title} ({server})"))
}

/// Returns the methods that are running at the replicas of a server, and the interrupted methods
/// that wait for another version of the program.
fn methods(view: &ServerView) -> impl Iterator<Item = &Running> {
    let replicas = view.replicas.iter().map(|(_, replica)| replica);
    replicas.flat_map(|replica| replica.interrupted.iter().chain(&replica.running))
}

/// Abandons the method that has blocked a server the longest, and waits until the server resumes.
///
/// # Errors
/// Fails if there is no such method, or if it does not stop in time.
pub fn abandon(cluster: &Contact, name: &str) -> Result<String, CommandError> {
    let access = cluster.access();
    let status = status_of(cluster, &access)?;
    let view = named(&status, name)?;
    let (server, title) = (view.about.server, view.title());
    let Some(method) = methods(view).max_by_key(|method| method.age) else {
        return Err(CommandError::NothingToAbandon { server: title });
    };
    let request = ServerRequest {
        server,
        id: method.request,
    };
    let clock = Clock::here();
    let deadline = clock.now() + TIMEOUT;
    // Resend in each round: a replica may not have been a member yet, or may have missed the
    // message.
    while clock.now() < deadline {
        tell_hosts(&access, &status, request)?;
        world::sleep(POLL_INTERVAL);
        let latest = status_of(cluster, &access)?;
        let Some(latest) = latest
            .servers
            .iter()
            .find(|view| view.about.server == server)
        else {
            break;
        };
        let has_gone_on = latest.issued > view.issued || request.id.is_read();
        if has_gone_on && methods(latest).all(|other| other.request != request.id) {
            return Ok(format!(
                "{} of {title} was abandoned, unless it had just finished. Its changes to other \
                 servers are not undone.",
                method.method
            ));
        }
    }
    if status.byzantine.is_some() {
        return Err(CommandError::Refused(format!(
            "{} of {title} was not abandoned, because all hosts must run it and agree; check `kernel status`",
            method.method
        )));
    }
    Err(CommandError::MethodDidNotStop {
        method: method.method.clone(),
        server: title,
    })
}

/// Asks every reachable host to abandon a request.
fn tell_hosts(
    access: &Access,
    status: &ClusterStatus,
    request: ServerRequest,
) -> Result<(), CommandError> {
    let mut refusals = 0;
    for host in status.hosts.iter().filter(|host| host.alive) {
        let answer = Link::to_host(host, access, "abandon").and_then(|mut link| {
            link.ask(
                &ToKernel::Abandon { request },
                ANSWER,
                |message| match message {
                    ToClient::Working { .. } => Some(true),
                    ToClient::Refused { .. } => Some(false),
                    _ => None,
                },
            )
        });
        refusals += usize::from(matches!(answer, Ok(false)));
    }
    if refusals
        > status
            .byzantine
            .as_ref()
            .map_or(0, |it| it.tolerance.into())
    {
        return Err(CommandError::NotAllowed);
    }
    Ok(())
}

/// Makes `now ()` follow the clock again in every server where it is frozen. Returns one line of
/// output for each of them.
///
/// Every server is asked, and decides for itself. The status cannot select them, because a replica
/// that is still replaying its log does not know that its time is frozen.
///
/// # Errors
/// Fails if a server does not respond. The others are reset all the same.
pub fn reset_clock(cluster: &Contact) -> Result<String, CommandError> {
    let status = status_of(cluster, &cluster.access())?;
    let servers = (status.servers.iter()).filter(|view| view.about.server != ServerId::DIRECTORY);
    let clock = Clock::here();
    let outcomes = cluster.clone().connector().with(|client| {
        let ask = |view: &ServerView| client.invoke(view.about.server, RESET_CLOCK, &[]);
        let tickets: Vec<_> = servers.clone().map(ask).collect();
        let deadline = clock.now() + TIMEOUT;
        let outcome = |ticket: Result<Ticket, CallError>| {
            let ticket = ticket?;
            let answered = client.wait_any(&[ticket], Some(deadline.since(clock.now())))?;
            answered.map(|_| client.reply(ticket)).transpose()
        };
        Ok(tickets.into_iter().map(outcome).collect::<Vec<_>>())
    });

    let (mut lines, mut is_complete) = (Vec::new(), true);
    for (view, outcome) in servers.zip(outcomes.map_err(CommandError::Call)?) {
        let why = match outcome {
            Ok(Some(reply)) if !reply.raised => {
                if let Ok(bound) = <[u8; 8]>::try_from(&*reply.body) {
                    let from = Rfc3339(Time::from_nanos(i64::from_le_bytes(bound)));
                    let title = view.title();
                    lines.push(format!(
                        "{title}: now () was reset from {from} to the current time"
                    ));
                }
                continue;
            }
            Ok(Some(_)) => "the server refused the call".to_owned(),
            Ok(None) => format!("no answer within {} s", TIMEOUT.as_secs()),
            Err(why) => why.to_string(),
        };
        is_complete = false;
        lines.push(format!(
            "{}: {why}; check `kernel status`, and run this command again",
            view.title()
        ));
    }
    if !is_complete {
        let report = lines.join("\n");
        return Err(CommandError::Incomplete { report });
    }
    if lines.is_empty() {
        lines.push("now () is not frozen in any server".to_owned());
    }
    Ok(lines.join("\n"))
}

//! `BIN kernel abandon` and `BIN kernel reset-clock`: the operator's remedies for a server that a
//! method blocks, or whose time stands still.

use super::link::Link;
use crate::call::RESET_CLOCK;
use crate::contact::Contact;
use crate::message::{ServerRequest, ToClient, ToKernel};
use crate::status::{self, ClusterStatus, Running, ServerView};
use crate::transport::Access;
use std::time::{Duration, Instant};

/// The time within which an abandoned method must have ended.
const TIMEOUT: Duration = Duration::from_secs(20);
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// The time for a host to confirm a message.
const ANSWER: Duration = Duration::from_secs(2);

pub(super) fn status_of(cluster: &Contact, access: &Access) -> Result<ClusterStatus, String> {
    status::ask_with(&cluster.addresses, access).map_err(|why| format!("no host answers: {why}"))
}

/// The server with this name, or else with this class or number.
fn named<'a>(status: &'a ClusterStatus, name: &str) -> Result<&'a ServerView, String> {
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
        [] => Err(format!("there is no server {name}; `status` lists all")),
        _ => Err(format!(
            "several servers are called {name}; give the number that `status` shows"
        )),
    }
}

/// The methods that run at the replicas of a server, or wait there for another program.
fn methods(view: &ServerView) -> impl Iterator<Item = &Running> {
    let replicas = view.replicas.iter().map(|(_, replica)| replica);
    replicas.flat_map(|replica| replica.interrupted.iter().chain(&replica.running))
}

/// Abandons the method that has blocked a server for longest, and waits until the server goes on.
///
/// # Errors
/// If there is no such method, or it has not ended in time.
pub fn abandon(cluster: &Contact, name: &str) -> Result<String, String> {
    let access = cluster.access();
    let status = status_of(cluster, &access)?;
    let view = named(&status, name)?;
    let (server, title) = (view.about.server, view.title());
    let Some(method) = methods(view).max_by_key(|method| method.age) else {
        return Err(format!(
            "no method of {title} runs or waits for another program"
        ));
    };
    let request = ServerRequest {
        server,
        id: method.request,
    };
    let deadline = Instant::now() + TIMEOUT;
    // A replica that was not a member yet, or did not answer, needs to be told again.
    while Instant::now() < deadline {
        tell_hosts(&access, &status, request)?;
        std::thread::sleep(POLL_INTERVAL);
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
                "{} of {title} is abandoned, unless it has just ended by itself. What it did in other servers \
                 stays done.",
                method.method
            ));
        }
    }
    Err(format!(
        "{} of {title} has not ended. The server needs its quorum for that, and Rust code behind `extern` \
         cannot be interrupted",
        method.method
    ))
}

/// Tells every host that answers to abandon a request.
fn tell_hosts(
    access: &Access,
    status: &ClusterStatus,
    request: ServerRequest,
) -> Result<(), String> {
    for host in status.hosts.iter().filter(|host| host.alive) {
        let answer = Link::open(host.address, access, "abandon").and_then(|mut link| {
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
        if answer == Ok(false) {
            return Err("a program's key is not enough for this: do it on a host".to_owned());
        }
    }
    Ok(())
}

/// Lets `now ()` follow the clock again in every server where it stands still. Returns a line for
/// each of them.
///
/// # Errors
/// If one of them does not answer.
pub fn reset_clock(cluster: &Contact) -> Result<String, String> {
    let (status, connector) = (
        status_of(cluster, &cluster.access())?,
        cluster.clone().connector(),
    );
    let mut lines = Vec::new();
    for view in &status.servers {
        let mut replicas = view.replicas.iter();
        let Some(until) = replicas.find_map(|(_, replica)| replica.stands_still_until.as_ref())
        else {
            continue;
        };
        let reset = connector.with(|client| {
            let ticket = client.invoke(view.about.server, RESET_CLOCK, &[])?;
            client.reply(ticket)
        });
        let title = view.title();
        reset.map_err(|why| {
            [&lines[..], &[format!("{title}: {why}")]]
                .concat()
                .join("\n")
        })?;
        lines.push(format!(
            "{title}: now () goes back from {until} to the clock"
        ));
    }
    if lines.is_empty() {
        lines.push("now () stands still in no server".to_owned());
    }
    let silent = status
        .hosts
        .iter()
        .filter(|host| status.answer(host.id).is_none());
    lines.extend(silent.map(|host| {
        format!(
            "{} does not answer; if a server runs there alone, repeat the command when it is back",
            host.name
        )
    }));
    Ok(lines.join("\n"))
}

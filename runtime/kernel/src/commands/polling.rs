//! Queries and polls the status of a cluster for the commands.

use crate::admin::link::simulated_status;
use crate::admin::wait::ServerWait;
use crate::commands::CommandError;
use cmsl_base::identity::ServerId;
use cmsl_client::Connector;
use cmsl_client::contact::Contact;
use cmsl_client::world::{self, Clock};
use cmsl_net::status::{self, ClusterStatus, ServerView};
use cmsl_net::transport::Access;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// Time for which a command waits for its effect.
pub(super) const TIMEOUT: Duration = Duration::from_secs(20);
pub(super) const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// Timeout for a host to acknowledge a message.
pub(crate) const ANSWER: Duration = Duration::from_secs(2);

/// A query that fails later than this has waited for a host, which may only be busy.
const REFUSAL: Duration = Duration::from_millis(900);

/// Queries the hosts. Fails at once if all refuse, and after [`TIMEOUT`] if they stay silent.
pub(crate) fn status_of(cluster: &Contact, access: &Access) -> Result<ClusterStatus, CommandError> {
    if world::here().is_some() {
        return simulated_status(&cluster.addresses, access).map_err(CommandError::Link);
    }
    let first = Instant::now();
    loop {
        let asked = Instant::now();
        let status = status::ask_with(&cluster.addresses, access);
        if status.is_ok() || asked.elapsed() < REFUSAL || first.elapsed() >= TIMEOUT {
            return status.map_err(CommandError::NoAnswer);
        }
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

/// Makes an administrative call to a server. Returns the reply, or `None` if the server refuses the call.
pub(super) fn call_server(
    cluster: &Contact,
    connector: &Connector,
    server: ServerId,
    method: u64,
    arguments: &[u8],
) -> Result<Option<Arc<[u8]>>, CommandError> {
    let outcome = connector.with(|client| {
        let ticket = client.invoke(server, method, arguments)?;
        match ServerWait::begin(cluster, server, None).until_complete(client, ticket) {
            Ok(()) => client
                .reply(ticket)
                .map(|reply| Ok((!reply.raised).then_some(reply.body))),
            Err(why) => Ok(Err(why)),
        }
    });
    outcome.map_err(CommandError::Call)?.map_err(|why| {
        let report = format!("{why}. The change may still take effect when the server continues");
        CommandError::Incomplete { report }
    })
}

/// Returns the number of hosts whose reports may be false, and must not block the command.
pub(super) fn liars(status: &ClusterStatus) -> usize {
    status
        .byzantine
        .as_ref()
        .map_or(0, |it| it.tolerance.into())
}

/// Finds the server with this name or, failing that, with this class or id. Of a keyed server, returns the
/// first partition that matches.
pub(crate) fn named<'a>(
    status: &'a ClusterStatus,
    name: &str,
) -> Result<&'a ServerView, CommandError> {
    Ok(matching(status, name)?[0])
}

/// Like [`named`], but returns all partitions that match. The result is not empty.
pub(crate) fn matching<'a>(
    status: &'a ClusterStatus,
    name: &str,
) -> Result<Vec<&'a ServerView>, CommandError> {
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
        [_] => Ok(found),
        [first, ..]
            if let keyed @ Some(_) = status.partition(first)
                && found.iter().all(|it| status.partition(it) == keyed) =>
        {
            Ok(found)
        }
        [] if status.server(ServerId::DIRECTORY).is_none() => Err(CommandError::Refused(format!(
            "cannot look up {name}, because too few hosts have answered; check `kernel status`"
        ))),
        [] => Err(CommandError::NoSuchServer(name.to_owned())),
        _ => Err(CommandError::AmbiguousServer(name.to_owned())),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::net::TcpListener;

    #[test]
    fn silent_host_is_asked_again_until_it_refuses_the_connection() {
        let silent = TcpListener::bind("127.0.0.1:0").unwrap();
        let cluster = Contact::named(&silent.local_addr().unwrap().to_string()).unwrap();
        std::thread::spawn(move || {
            let connections = Vec::from_iter(silent.incoming().take(3));
            drop((silent, connections));
        });
        let why = status_of(&cluster, &cluster.access()).unwrap_err();
        assert!(!why.to_string().contains("timed out"), "{why}");
    }
}

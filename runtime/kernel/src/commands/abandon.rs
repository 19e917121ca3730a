//! `kernel abandon`, which ends a method that blocks its server.

use crate::admin::link::Link;
use crate::admin::wait::{UNNAMED, methods};
use crate::commands::CommandError;
use cmsl_base::identity::ServerId;
use cmsl_client::contact::Contact;
use cmsl_client::message::{ServerRequest, ToClient, ToKernel};
use cmsl_client::world::{self, Clock};
use cmsl_net::status::{Availability, ClusterStatus};
use cmsl_net::transport::Access;

use crate::commands::polling::{ANSWER, POLL_INTERVAL, TIMEOUT, liars, named, status_of};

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
    let (name, sequel) = match (&*method.method, view.about.protocol.all_execute()) {
        (UNNAMED, true) => (
            "a timer",
            " It runs again within 5 minutes; deploy a corrected program before then.",
        ),
        (UNNAMED, false) => ("a timer", ""),
        (name, _) => (name, ""),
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
        let Some(latest) = latest.server(server) else {
            let directory = latest.server(ServerId::DIRECTORY);
            if directory.is_none_or(|it| it.availability == Availability::Unavailable) {
                continue;
            }
            // A server whose constructor fails is deleted.
            return Ok(format!("{title} has been deleted, which ended its method."));
        };
        let has_gone_on = latest.issued > view.issued || request.id.is_read();
        if has_gone_on && methods(latest).all(|other| other.request != request.id) {
            return Ok(format!(
                "{name} of {title} was abandoned, unless it had just finished. Its changes to other \
                 servers are not undone.{sequel}"
            ));
        }
    }
    if status.byzantine.is_some() {
        return Err(CommandError::Refused(format!(
            "{name} of {title} was not abandoned, because all hosts must run it and agree; check `kernel status`"
        )));
    }
    Err(CommandError::MethodDidNotStop {
        method: name.to_owned(),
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
    if refusals > liars(status) {
        return Err(CommandError::NotAllowed);
    }
    Ok(())
}

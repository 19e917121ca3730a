//! `kernel reset-clock`.
//!
//! A server's `now ()` never goes back. If it once returned a time far in the future, it is
//! *frozen* at that time until the clock catches up.

use crate::commands::CommandError;
use crate::monitoring::log::Rfc3339;
use cmsl_base::clock::Time;
use cmsl_base::identity::ServerId;
use cmsl_client::call::RESET_CLOCK;
use cmsl_client::contact::Contact;
use cmsl_client::world::Clock;
use cmsl_client::{CallError, Ticket};
use cmsl_net::status::ServerView;

use crate::commands::polling::{TIMEOUT, status_of};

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

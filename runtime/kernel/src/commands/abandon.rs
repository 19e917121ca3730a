//! `kernel abandon`, which ends a method that blocks its server.

use crate::admin::link::Link;
use crate::admin::wait::{UNNAMED, methods};
use crate::commands::CommandError;
use cmsl_base::identity::{HostId, RequestId, ServerId, WAITING_VERSION, is_own_session};
use cmsl_client::CHANGED_MAX;
use cmsl_client::call::queued::DROP_TIMERS;
use cmsl_client::contact::Contact;
use cmsl_client::message::{ServerRequest, ToClient, ToKernel};
use cmsl_client::world::{self, Clock};
use cmsl_net::status::{Availability, ClusterStatus, Health, Running, ServerView};
use cmsl_net::transport::Access;
use std::collections::BTreeSet;
use std::time::Duration;

use crate::commands::polling::{ANSWER, POLL_INTERVAL, TIMEOUT, call_server, matching, status_of};

/// Time for which a reason to refuse must last. Short methods and replays end sooner.
const OBSTACLE_LASTS: Duration = Duration::from_secs(1);
/// Number of consecutive polls that must find no method in the way. One poll may fall between two methods.
const CLEAR_POLLS: usize = 4;

/// Maximum number of lines that are read from the report of a host.
const LINES_MAX: usize = 128;

/// The policy for a method that may have finished already, or that has a call which cannot be cancelled.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum AbandonMode {
    /// Leave the method running.
    Safe,
    /// Abandon the method anyway.
    Force,
}

/// Abandons the method that has blocked a server the longest, and waits until the server resumes.
///
/// # Errors
/// Fails if there is no such method, if `mode` forbids abandoning it, or if it does not stop in time.
pub fn abandon(cluster: &Contact, name: &str, mode: AbandonMode) -> Result<String, CommandError> {
    let access = cluster.access();
    let status = status_of(cluster, &access)?;
    let views = matching(&status, name)?;
    let longest = views
        .iter()
        .max_by_key(|it| methods(it).map(|method| method.age).max());
    let view = longest.unwrap_or(&views[0]);
    let (server, title) = (view.about.server, view.title());
    let Some(method) = methods(view).max_by_key(|method| method.age) else {
        return Err(CommandError::NothingToAbandon { server: title });
    };
    let name = match &*method.method {
        UNNAMED => "a method",
        name => name,
    };
    // A host that lags or lies must not disable the checks by reporting an earlier version.
    let mut versions = status.answered.iter().map(|(_, it)| it.versions.active);
    let is_guarded = mode == AbandonMode::Safe && versions.any(|it| it >= WAITING_VERSION);
    let doubt = |status: &ClusterStatus| {
        let view = status.server(server)?;
        let why = doubt_about(status, view)
            .filter(|_| mode == AbandonMode::Safe && !method.request.is_read())?;
        Some(CommandError::Refused(format!(
            "{name} of {title} was not abandoned, because {why}. If the method can never finish, use --force"
        )))
    };
    let poll = || status_of(cluster, &access);
    lasting(doubt(&status), 1, || Ok(doubt(&poll()?)))?.map_or(Ok(()), Err)?;
    let find = |status: &ClusterStatus| obstacle(status, server, method.request);
    if is_guarded && let Some(other) = lasting(find(&status), CLEAR_POLLS, || Ok(find(&poll()?)))? {
        return Err(CommandError::Refused(format!(
            "{name} of {title} was not abandoned, because a call that it may have made waits behind {other} and cannot \
             be cancelled. Wait for that method, or abandon it first. With --force, the call may run after \
             the rollback"
        )));
    }
    let sequel = sequel(&status, view, method.request);
    let request = ServerRequest {
        server,
        id: method.request,
    };
    let order = match is_guarded
        && view.about.protocol.all_execute()
        && status.cluster_version() >= Some(WAITING_VERSION)
    {
        true => ToKernel::AbandonMethod {
            request,
            woken_call: None,
        },
        false => order_for(&status, request),
    };
    let clock = Clock::here();
    let (mut deadline, mut failure) = (clock.now() + TIMEOUT, None);
    let mut hosts = status.clone();
    // Resend in each round: a replica may not have been a member yet, or may have missed the
    // message.
    while clock.now() < deadline {
        if doubt(&hosts).is_none() {
            tell_hosts(&access, &hosts, view, &order)?;
        }
        world::sleep(POLL_INTERVAL);
        // The hosts may be restarting, and then go on with the abandonment.
        let latest = status_of(cluster, &access);
        failure = latest.as_ref().err().map(ToString::to_string);
        let Ok(latest) = latest else {
            continue;
        };
        hosts.clone_from(&latest);
        let replicas = latest
            .server(server)
            .into_iter()
            .flat_map(|it| running(&latest, it));
        if replicas
            .filter(|(it, health)| it.request == request.id && health.is_cancelling)
            .count()
            > status.liars_among(view)
        {
            deadline = clock.now() + TIMEOUT;
        }
        let Some(latest) = latest.server(server) else {
            let directory = latest.server(ServerId::DIRECTORY);
            if directory.is_none_or(|it| it.availability == Availability::Unavailable) {
                continue;
            }
            // A server whose constructor fails is deleted.
            return Ok(format!("{title} has been deleted, which ended its method."));
        };
        let has_gone_on =
            latest.issued > view.issued || runs_same_batch(view, latest) || request.id.is_read();
        if has_gone_on && methods(latest).all(|other| other.request != request.id) {
            let calls = tell_hosts(&access, &hosts, view, &order)?;
            let calls = String::from_iter(calls.lines().flat_map(|line| ["\n  ", line]));
            return Ok(format!(
                "{name} of {title} was abandoned, unless it had just finished. Its changes to other \
                 servers are not undone.{sequel}{calls}"
            ));
        }
    }
    if let Some(why) = failure {
        return Err(CommandError::Refused(format!(
            "{name} of {title} may have been abandoned; the logs of the hosts will tell: {why}"
        )));
    }
    doubt(&hosts).map_or(Ok(()), Err)?;
    if status.liars_among(view) > 0 {
        return Err(CommandError::Refused(format!(
            "{name} of {title} was not abandoned, because all hosts must run it and agree; check `kernel status`"
        )));
    }
    let next = order_for(&status_of(cluster, &access)?, request);
    if next != order && matches!(next, ToKernel::AbandonMethod { .. }) {
        return Err(CommandError::Refused(format!(
            "{title} is now running another method than that call of {name}; check `kernel status`"
        )));
    }
    Err(CommandError::MethodDidNotStop {
        method: name.to_owned(),
        server: title,
    })
}

/// Explains what becomes of a timer or a woken call. Where all replicas execute, they cannot agree on which method
/// of a command was running, unless it has changed another server.
fn sequel(status: &ClusterStatus, view: &ServerView, id: RequestId) -> &'static str {
    let is_woken =
        |(method, health): (&Running, &Health)| method.request == id && health.woken_call.is_some();
    if !view.about.protocol.all_execute() {
        ""
    } else if is_own_session(id.session) {
        " Unless it has called a method that may change another server, the server's timers and woken calls pause, and \
         it runs again within 5 minutes; deploy a corrected program before then."
    } else if running(status, view).any(is_woken) {
        " The call that woke it fails too. Unless it has called a method that may change another server, it keeps \
         waiting, and runs again when its condition holds; deploy a corrected program before then."
    } else {
        ""
    }
}

/// Explains why the caller of a server's running method may already have a reply, which abandoning would undo.
fn doubt_about(status: &ClusterStatus, view: &ServerView) -> Option<&'static str> {
    let mut reports =
        (view.replicas.iter()).filter_map(|(host, _)| status.health(*host, view.about.server));
    // A Byzantine method is abandoned only if all replicas agree.
    let one_may_reply = view.about.protocol.all_execute() && status.byzantine.is_none();
    if one_may_reply && view.replicas.len() < view.about.hosts.len() {
        Some(
            "a replica that does not answer may have finished it and replied. Start the host of that replica",
        )
    } else if reports.any(|it| it.may_have_finished) {
        Some(
            "a replica may have finished it and replied, before a restart or on another host. Wait for it to end",
        )
    } else if one_may_reply && status.cluster_version() < Some(WAITING_VERSION) {
        // The remaining members would abandon the method although one has finished it and failed.
        Some(
            "before cluster version 4, a replica could finish it and reply while the others abandon it. Wait for it \
             to end",
        )
    } else {
        None
    }
}

/// Returns a reason to refuse that lasts. It has ended once `misses_max` consecutive polls do not find it.
fn lasting<T>(
    mut found: Option<T>,
    misses_max: usize,
    mut poll: impl FnMut() -> Result<Option<T>, CommandError>,
) -> Result<Option<T>, CommandError> {
    let clock = Clock::here();
    let (deadline, mut misses) = (clock.now() + OBSTACLE_LASTS, 0);
    loop {
        misses = if found.is_some() { 0 } else { misses + 1 };
        if misses >= misses_max || (found.is_some() && clock.now() >= deadline) {
            return Ok(found);
        }
        world::sleep(POLL_INTERVAL);
        found = poll()?;
    }
}

/// Returns the name of a method of an available server that keeps a call of another method from being cancelled.
fn obstacle(status: &ClusterStatus, server: ServerId, id: RequestId) -> Option<String> {
    let view = status.server(server)?;
    let own = Vec::from_iter(running(status, view).filter(|(method, _)| method.request == id));
    let mut interrupted = view
        .replicas
        .iter()
        .filter_map(|(_, it)| it.interrupted.as_ref());
    let is_interrupted = interrupted.any(|it| it.request == id);
    // Other queued calls belong to methods that have finished. An interrupted method may have called any server,
    // and so may one that all replicas execute, since they do not know its calls from before a restart.
    let is_unknown = is_interrupted || view.about.protocol.all_execute();
    let has_called = |callee: &ServerId| {
        let names = |(method, health): &(&Running, &Health)| {
            method.calls.contains(callee)
                || health.called.contains(callee)
                || health.called.len() >= CHANGED_MAX
        };
        is_unknown || own.iter().any(names)
    };
    let callees = status
        .servers
        .iter()
        .filter(|it| it.availability != Availability::Unavailable && has_called(&it.about.server));
    callees.into_iter().find_map(|callee| {
        let mut holding =
            running(status, callee).filter(|(_, it)| it.uncancellable_callers.contains(&server));
        let (method, _) = holding.nth(status.liars_among(callee))?;
        Some(format!("{} of {}", method.method, callee.title()))
    })
}

/// Returns the running method of each replica that has reported its health.
fn running<'a>(
    status: &'a ClusterStatus,
    view: &'a ServerView,
) -> impl Iterator<Item = (&'a Running, &'a Health)> {
    let replicas = view.replicas.iter();
    replicas.filter_map(|(host, it)| {
        it.running
            .as_ref()
            .zip(status.health(*host, view.about.server))
    })
}

/// Returns the message that abandons the method which has been running for a request the longest.
fn order_for(status: &ClusterStatus, request: ServerRequest) -> ToKernel {
    let view = status.server(request.server).filter(|it| {
        !it.about.protocol.all_execute() && status.cluster_version() >= Some(WAITING_VERSION)
    });
    let replicas = view.into_iter().flat_map(|it| &it.replicas);
    let ages = replicas.filter_map(|(host, replica)| {
        let running = replica.running.as_ref()?;
        (running.request == request.id).then_some((running.age, *host))
    });
    let Some((_, host)) = ages.max() else {
        return ToKernel::Abandon { request };
    };
    let woken_call = status
        .health(host, request.server)
        .and_then(|it| it.woken_call);
    ToKernel::AbandonMethod {
        request,
        woken_call,
    }
}

/// Whether a replica still runs the batch of calls that it ran `before`. If all replicas execute, the log
/// index advances only at the end of a batch.
fn runs_same_batch(before: &ServerView, latest: &ServerView) -> bool {
    let batches = |view: &ServerView| {
        let busy = view.replicas.iter().filter(|(_, it)| it.running.is_some());
        Vec::from_iter(busy.map(|(host, it)| (*host, it.ballot, it.issued)))
    };
    let earlier = batches(before);
    before.about.protocol.all_execute() && batches(latest).iter().any(|it| earlier.contains(it))
}

/// Removes the due timers of a server that no method of the program fits.
///
/// # Errors
/// Fails if there are none, or if the server is unavailable.
pub fn abandon_timers(cluster: &Contact, name: &str) -> Result<String, CommandError> {
    let status = status_of(cluster, &cluster.access())?;
    let mut views = matching(&status, name)?;
    let title = views[0].title();
    views.retain(|view| {
        let hosts = view.replicas.iter();
        let mut reports = hosts.filter_map(|(host, _)| status.health(*host, view.about.server));
        reports.any(|it| it.suspended_timers > 0)
    });
    let has_none = || {
        CommandError::Refused(format!(
            "{title} has no due timers that the program cannot run"
        ))
    };
    let (connector, mut count) = (cluster.connector(), Some(0));
    for view in views {
        // The report may come from a replica that lags, so the server counts what it removes.
        let reply = call_server(cluster, &connector, view.about.server, DROP_TIMERS, &[])?;
        let removed = reply.and_then(|it| it.last_chunk().copied().map(u64::from_le_bytes));
        count = count.zip(removed).map(|(before, removed)| before + removed);
    }
    match count {
        None => Err(CommandError::Refused(format!(
            "{title} executes no calls; check `kernel status`"
        ))),
        Some(0) => Err(has_none()),
        Some(count) => Ok(format!(
            "removed the due timers of {title} that the program cannot run: {count}"
        )),
    }
}

/// Asks every reachable host to abandon a request. Returns the report about its calls, once there is one.
fn tell_hosts(
    access: &Access,
    status: &ClusterStatus,
    view: &ServerView,
    order: &ToKernel,
) -> Result<String, CommandError> {
    let (mut refusals, mut reports) = (0, Vec::new());
    let is_involved = |host: &HostId| !status.is_plain(view) || view.about.hosts.contains(host);
    let liars = status.liars_among(view);
    for host in status
        .hosts
        .iter()
        .filter(|host| host.alive && is_involved(&host.id))
    {
        let report = std::cell::Cell::new(None);
        let answer = Link::to_host(host, access, "abandon").and_then(|mut link| {
            link.ask(order, ANSWER, |message| match message {
                ToClient::Working { .. } => Some(true),
                ToClient::Answer { answer, .. } => {
                    report.set(Some(String::from_utf8_lossy(&answer).into_owned()));
                    None
                }
                ToClient::Refused { .. } => Some(false),
                _ => None,
            })
        });
        reports.extend(report.take());
        refusals += usize::from(matches!(answer, Ok(false)));
    }
    if refusals > liars {
        return Err(CommandError::NotAllowed);
    }
    Ok(credible(&reports, liars))
}

/// Returns the longest report, without the lines that could all come from liars. The replicas stop a method at
/// different points, so their reports differ.
fn credible(reports: &[String], liars: usize) -> String {
    let is_confirmed = |line: &&str| {
        let confirming = reports
            .iter()
            .filter(|it| it.lines().any(|own| own == *line));
        confirming.count() > liars
    };
    let confirmed = |report: &String| {
        let mut seen = BTreeSet::new();
        let lines = report.lines().take(LINES_MAX).filter(|it| seen.insert(*it));
        Vec::from_iter(lines.filter(is_confirmed)).join("\n")
    };
    let longest = reports.iter().map(confirmed).max_by_key(String::len);
    longest.unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn obstacle_lasts_through_the_gaps_between_methods() {
        let lasts = |polls: &[u8]| {
            let mut polls = polls.iter().cycle().map(|it| (*it == 1).then_some(()));
            let found = lasting(polls.next().flatten(), CLEAR_POLLS, || {
                Ok(polls.next().flatten())
            });
            found.is_ok_and(|it| it.is_some())
        };
        assert!(lasts(&[0, 1, 1, 0, 0, 0, 1]));
        assert!(!lasts(&[1, 0, 0, 0, 0]));
    }

    #[test]
    fn report_has_the_lines_that_a_correct_host_confirms() {
        let reports = [
            "a\nall 2\nchanged",
            "a\nall 3\nchanged",
            "lie\nlie\na\na\na\na\na\na",
        ];
        assert_eq!(credible(&reports.map(str::to_owned), 1), "a\nchanged");
    }
}

//! The checks that an orchestrator runs beside a host: `status --alive`, `status --serving` and `prestop`.

use super::{CommandError, own_contact};
use crate::stopping;
use cmsl_base::identity::{HostId, JoinState};
use cmsl_net::status::{self, ClusterStatus, HostStatus, ProcessStatus, StopWait};
use cmsl_net::transport::{Closed, Endpoint};
use cmsl_storage::Folder;
use std::path::Path;
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

/// Time allowed for the host to accept a connection, and again to answer.
const TIMEOUT: Duration = Duration::from_secs(4);
/// The file in the data folder that names the last incarnation of the host that has been ready.
const SERVING: &str = "serving";
const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// The number of consecutive polls that must find no need for a host. One is not enough: a host that answers late
/// looks as if it were down, and a server then looks as if it had nothing to lose. The polls also give load balancers
/// the time to take the host off their lists.
const CLEAR_POLLS: u32 = 12;

fn cluster_status(data: &Path) -> Result<(ClusterStatus, HostId), CommandError> {
    let (contact, own) = own_contact(data)?;
    let status = status::ask_with(&contact.addresses, &contact.access());
    Ok((status.map_err(CommandError::NoAnswer)?, own))
}

/// The part of a host's report that concerns only itself.
struct Own {
    absence: Option<String>,
    process: Option<ProcessStatus>,
}

/// Asks the host with this data folder. Unless the cluster is Byzantine, this needs neither other hosts nor a name
/// server.
fn own_report(data: &Path) -> Result<Result<Own, Closed>, CommandError> {
    let (owner, _) = super::owner_here(data)?;
    let own = owner.known.iter().find(|it| it.number == owner.number);
    let Some(own) = own.filter(|_| owner.byzantine.is_none()) else {
        let (status, id) = cluster_status(data)?;
        let absence = status.absence(id).map(str::to_owned);
        let own = status.answer(id).map(|it| Own {
            absence,
            process: it.process.clone(),
        });
        return Ok(own.ok_or(Closed::Peer));
    };
    let access = super::contact(&owner)?.access();
    let ask =
        |address: &str| status::ask_one(&Endpoint::parse(address).of(&own.name), &access, TIMEOUT);
    let is_name = own.address.parse::<std::net::SocketAddr>().is_err();
    let port = own.address.rsplit(':').next().filter(|_| is_name);
    let report = match port.map(|port| ask(&format!("127.0.0.1:{port}"))) {
        Some(Ok(report)) if report.me.0 == own.number => Ok(report),
        Some(Err(refusal @ Closed::Refused(_))) => ask(&own.address).map_err(|_| refusal),
        _ => ask(&own.address),
    };
    Ok(report.map(
        |HostStatus {
             absence, process, ..
         }| Own { absence, process },
    ))
}

/// Warns if the answer is no, because a misspelt folder would otherwise pass each check silently.
fn is_member(data: &Path) -> bool {
    let is_member = matches!(Folder::owner(data), Ok(Some((_, JoinState::Member(_)))));
    if !is_member {
        eprintln!(
            "warning: nothing to check, because {} belongs to no cluster",
            data.display()
        );
    }
    is_member
}

fn silent(why: &Closed) -> CommandError {
    CommandError::NotReady(format!("the host does not answer: {why}"))
}

/// Checks that the host's process responds. A restart would not help a host that has no cluster yet, or that
/// refuses the connection because it has too many.
pub(super) fn alive(data: &Path) -> Result<(), CommandError> {
    if !is_member(data) {
        return Ok(());
    }
    match own_report(data)? {
        Ok(_) | Err(Closed::Refused(_)) => Ok(()),
        Err(why) => Err(silent(&why)),
    }
}

/// Checks that the host answers, that its gateway listens, and that it has been ready once since it started.
pub(super) fn serving(data: &Path) -> Result<(), CommandError> {
    let not_ready = |why: &str| CommandError::NotReady(why.to_owned());
    let report = own_report(data)?.map_err(|why| silent(&why))?;
    let process = report
        .process
        .as_ref()
        .ok_or_else(|| not_ready("the host is starting"))?;
    if let Some(why) = &report.absence {
        return Err(not_ready(why));
    }
    if let Some(why) = &process.gateway_failure {
        return Err(not_ready(&format!("its gateway is down: {why}")));
    }
    let (file, incarnation) = (
        data.join(SERVING),
        format!("{:016x}\n", process.incarnation),
    );
    if std::fs::read_to_string(&file).is_ok_and(|it| it == incarnation) {
        return Ok(());
    }
    let (status, own) = cluster_status(data)?;
    if let Some(why) = status.lacks(own) {
        return Err(not_ready(&why));
    }
    // Another user may have created the file. If it cannot be written, the next check starts over.
    let _ = std::fs::remove_file(&file);
    if let Err(why) = std::fs::write(&file, incarnation) {
        eprintln!("warning: cannot write {}: {why}", file.display());
    }
    Ok(())
}

/// The mode of `kernel prestop`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Prestop {
    /// Wait until no server needs the host, and load balancers have stopped sending it requests. With a limit, kill
    /// the host if it is still running that long after the wait.
    Wait(Option<Duration>),
    /// Enforce that limit, in a process that outlives the hook.
    Watch(Duration),
    /// End the wait. Kubernetes does not interrupt it when a pod is deleted again.
    Cancel,
}

impl Prestop {
    /// Runs the command for the host with this data folder.
    ///
    /// # Errors
    /// Fails if there is no wait to cancel, or if a process cannot be signalled.
    pub fn run(self, data: &Path) -> Result<(), String> {
        let outcome = match self {
            Self::Wait(limit) => {
                wait_until_unneeded(data, limit);
                Ok(())
            }
            Self::Watch(limit) => stopping::watch(data, limit, super::data_of_host),
            Self::Cancel => stopping::cancel(data),
        };
        outcome.map_err(|why| format!("{}: {why}", data.display()))
    }
}

/// Never fails, because Kubernetes stops a host at once if its hook does.
fn wait_until_unneeded(data: &Path, limit: Option<Duration>) {
    let watchdog = limit.map(|it| stopping::start_watchdog(data, it));
    // Without a handler, the signal still ends the wait.
    let cancellation = stopping::await_cancellation();
    let is_cancelled = || cancellation.as_ref().is_ok_and(JoinHandle::is_finished);
    let announcement = is_member(data).then(|| stopping::announce(data));
    if let Some(Err(why)) = &announcement {
        eprintln!("warning: cannot tell the host that it will stop: {why}");
    }
    let (mut last, mut clear_polls) = (String::new(), 0);
    let (mut wait, start) = (StopWait::default(), Instant::now());
    while clear_polls < CLEAR_POLLS && !is_cancelled() {
        std::thread::sleep(POLL_INTERVAL);
        clear_polls += 1;
        if let Some(why) = cluster_status(data)
            .ok()
            .and_then(|(status, own)| wait.reason(&status, own, start.elapsed()))
        {
            if why != last {
                eprintln!("waiting: {why}");
            }
            (last, clear_polls) = (why, 0);
        }
    }
    if let Some(Err(why)) = watchdog.map(|it| it.and_then(stopping::arm)) {
        eprintln!("warning: --kill-after has no effect: {why}");
    }
}

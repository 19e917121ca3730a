//! The checks that an orchestrator runs beside a host: `status --alive`, `status --serving` and `prestop`.

use super::{CommandError, own_contact};
use crate::stopping;
use cmsl_base::identity::{HostId, JoinState};
use cmsl_net::status::{self, ClusterStatus, HostStatus, ProcessStatus};
use cmsl_net::transport::{Closed, Endpoint};
use cmsl_storage::Folder;
use std::path::Path;
use std::time::Duration;

/// Time allowed for the host to accept a connection, and again to answer.
const TIMEOUT: Duration = Duration::from_secs(4);
/// The file in the data folder that names the last incarnation of the host that has been ready.
const SERVING: &str = "serving";
/// Time for which a stopping host keeps serving, so that load balancers can take it off their lists.
const DRAIN_TIME: Duration = Duration::from_secs(5);
const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// The number of consecutive polls that must find no need for the host, before and after one has found a need.
const FIRST_CLEAR_POLLS: u32 = 2;
const LATER_CLEAR_POLLS: u32 = 10;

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

fn is_member(data: &Path) -> bool {
    matches!(Folder::owner(data), Ok(Some((_, JoinState::Member(_)))))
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

/// Returns the reason why the host must keep running, if there is one.
fn need(data: &Path) -> Option<String> {
    let (status, own) = cluster_status(data).ok()?;
    let server = status.depending_on(own)?;
    // If the whole cluster is being stopped, its missing hosts will not return.
    let mut processes = status
        .answered
        .iter()
        .map(|(_, host)| host.process.as_ref());
    if processes.all(|it| it.is_some_and(|it| it.is_stopping)) {
        return None;
    }
    let missing = Vec::from_iter(server.missing.iter().map(|it| status.host_name(*it)));
    Some(match &*missing {
        [] => format!("{} needs the fragments on this host", server.title()),
        _ => format!(
            "{} needs this host until {} is back",
            server.title(),
            missing.join(" or ")
        ),
    })
}

/// Waits until no server needs the host for its quorum or all running hosts are being stopped, and then until load
/// balancers have stopped sending it requests. Hosts that are stopped together all pass the first step before one of
/// them has exited.
pub fn prestop(data: &Path) {
    let announcement = is_member(data).then(|| stopping::announce(data));
    if let Some(Err(why)) = &announcement {
        eprintln!("warning: cannot tell the host that it will stop: {why}");
    }
    // A host that answers late looks as if it were down, and a server then looks as if it had nothing to lose.
    let (mut last, mut clear_polls) = (String::new(), 0);
    while clear_polls
        < if last.is_empty() {
            FIRST_CLEAR_POLLS
        } else {
            LATER_CLEAR_POLLS
        }
    {
        clear_polls += 1;
        if let Some(why) = need(data) {
            if why != last {
                eprintln!("waiting: {why}");
            }
            (last, clear_polls) = (why, 0);
        }
        std::thread::sleep(POLL_INTERVAL);
    }
    std::thread::sleep(DRAIN_TIME);
}

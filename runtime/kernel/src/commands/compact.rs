//! `BIN kernel compact`: every host replaces the logs of its replicas with snapshots.
//!
//! Hosts compact one after the other, so that only one disk is busy at a time. The hosts of a
//! Byzantine cluster compact together, because they must agree on a checkpoint.

use crate::admin::link::Link;
use crate::commands::CommandError;
use crate::commands::polling::status_of;
use cmsl_base::identity::HostInfo;
use cmsl_client::contact::Contact;
use cmsl_client::message::{ToClient, ToKernel};
use cmsl_net::status::size_text;
use std::time::Duration;

/// The name under which the command connects to hosts.
const NAME: &str = "compact";
/// Timeout for the compaction of one host.
const TIMEOUT: Duration = Duration::from_secs(60 * 60);

/// Compacts the data folders of all hosts. Returns one line per host.
///
/// # Errors
/// Returns the same lines as an error if a host or a replica was skipped. The others are still
/// compacted.
pub fn compact(cluster: &Contact) -> Result<String, CommandError> {
    let access = cluster.access();
    let status = status_of(cluster, &access)?;
    let begin = |host: &HostInfo| {
        if status
            .answer(host.id)
            .and_then(|answer| answer.disk)
            .is_some_and(|disk| disk.is_full)
        {
            return Err("the disk is full; free some space first".to_owned());
        }
        let link = Link::to_host(host, &access, NAME);
        let link = link.and_then(|mut link| link.send(&ToKernel::Compact).map(|()| link));
        link.map_err(|why| format!("does not respond ({why})"))
    };
    let at_once = if status.byzantine.is_some() {
        status.hosts.len()
    } else {
        1
    };
    let begun = status
        .hosts
        .chunks(at_once.max(1))
        .flat_map(|hosts| Vec::from_iter(hosts.iter().map(|host| (host, begin(host)))));
    let mut lines = Vec::new();
    let mut is_complete = true;
    for (host, link) in begun {
        let outcome = link.and_then(await_host);
        is_complete &= outcome.is_ok();
        let (Ok(line) | Err(line)) = outcome;
        lines.push(format!("{}: {line}", host.name));
    }
    let lines = lines.join("\n");
    if is_complete {
        Ok(lines)
    } else {
        let report = format!("not every replica was compacted\n{lines}");
        Err(CommandError::Incomplete { report })
    }
}

/// Returns the line of the report for one host, as an error if anything was skipped.
fn await_host(mut link: Link) -> Result<String, String> {
    let answer = link.wait(TIMEOUT, |message| match message {
        ToClient::Compacted {
            data_bytes,
            skipped,
            without_room,
        } => Some((data_bytes, skipped, without_room)),
        _ => None,
    });
    let (data_bytes, skipped, without_room) =
        answer.map_err(|why| format!("does not respond ({why})"))?;
    let mut line = format!("compacted to {}", size_text(data_bytes));
    if skipped.is_empty() && without_room.is_empty() {
        return Ok(line);
    }
    for (server, bytes) in without_room {
        line += &format!(
            ", except {server}, whose snapshot needs {} of free space",
            size_text(bytes)
        );
    }
    if !skipped.is_empty() {
        let skipped: Vec<String> = skipped.iter().map(ToString::to_string).collect();
        line += &format!(
            ", except {}; `status` shows whether a replica lags, cannot read the state, or still runs a method",
            skipped.join(", ")
        );
    }
    Err(line)
}

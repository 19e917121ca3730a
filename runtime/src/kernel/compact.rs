//! `BIN kernel compact`: every host replaces the logs of its replicas by snapshots.
//!
//! Hosts compact one after the other, so that only one disk is busy at a time.

use super::link::Link;
use crate::contact::Contact;
use crate::identity::HostInfo;
use crate::message::{ToClient, ToKernel};
use crate::status::size_text;
use crate::transport::Access;
use std::time::Duration;

/// The name under which the command connects to hosts.
const NAME: &str = "compact";
/// Timeout for the compaction of one host.
const TIMEOUT: Duration = Duration::from_secs(60 * 60);

/// Compacts the data folders of all hosts. Returns a line for each host.
///
/// # Errors
/// The same lines, if a host or a replica was left out. The others are compacted nevertheless.
pub fn compact(cluster: &Contact) -> Result<String, String> {
    let access = cluster.access();
    let (_, _, hosts) = Link::first(&cluster.addresses, &access, NAME)?;
    let mut lines = Vec::new();
    let mut is_complete = true;
    for host in &hosts {
        let outcome = compact_host(host, &access);
        is_complete &= outcome.is_ok();
        let (Ok(line) | Err(line)) = outcome;
        lines.push(format!("{}: {line}", host.name));
    }
    let lines = lines.join("\n");
    if is_complete {
        Ok(lines)
    } else {
        Err(format!("not every replica was compacted\n{lines}"))
    }
}

fn compact_host(host: &HostInfo, access: &Access) -> Result<String, String> {
    let answer = Link::open(host.address, access, NAME).and_then(|mut link| {
        link.ask(&ToKernel::Compact, TIMEOUT, |message| match message {
            ToClient::Compacted {
                data_bytes,
                skipped,
            } => Some((data_bytes, skipped)),
            _ => None,
        })
    });
    let (data_bytes, skipped) = answer.map_err(|why| format!("does not answer ({why})"))?;
    let done = format!("compacted to {}", size_text(data_bytes));
    if skipped.is_empty() {
        return Ok(done);
    }
    let skipped: Vec<String> = skipped.iter().map(ToString::to_string).collect();
    Err(format!(
        "{done}, except {}; `status` shows whether the disk lacks room for a snapshot, or a replica lags, \
         cannot read the state, or still runs a method",
        skipped.join(", ")
    ))
}

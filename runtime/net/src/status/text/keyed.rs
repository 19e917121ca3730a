//! Renders a keyed server as one entry. A partition is shown by itself only if it has a problem of its own.

use super::{availability, problems, render_server, unreadable};
use crate::status::{Availability, ClusterStatus, ServerView, size_text};
use cmsl_base::identity::Reads;
use std::fmt::Write as _;

/// Maximum number of partitions that are shown in detail.
const DETAILED_MAX: usize = 8;

fn counted(count: u64, noun: &str) -> String {
    format!("{count} {noun}{}", if count == 1 { "" } else { "s" })
}

fn has_problem(status: &ClusterStatus, view: &ServerView) -> bool {
    let mut replicas = view.replicas.iter().map(|(_, it)| it);
    view.availability != Availability::Available
        || !problems(status, view).is_empty()
        || !unreadable(view).is_empty()
        || replicas.any(|it| {
            it.damage().is_some() || it.interrupted.is_some() || it.stands_still_until.is_some()
        })
}

pub(super) fn render(status: &ClusterStatus, all: &[&ServerView], width: usize, text: &mut String) {
    let worst = all.iter().min_by_key(|it| {
        let is_up = it.availability == Availability::Available;
        (
            it.availability != Availability::Unavailable,
            is_up,
            it.effective_tolerance,
        )
    });
    let (Some(first), Some(last), Some(worst)) = (all.first(), all.last(), worst) else {
        return;
    };
    let down = all
        .iter()
        .filter(|it| it.availability != Availability::Available);
    let mut state = match down.count() {
        0 => availability(status, worst),
        count => format!("{count} of the partitions not available"),
    };
    let created = status.partition(first).map_or(0, |it| it.count as usize);
    if created > all.len() {
        let _ = write!(
            state,
            ", {} of {created} partitions missing for good",
            created - all.len()
        );
    }
    let counts = Vec::from_iter(all.iter().map(|it| status.key_count(it)));
    let _ = writeln!(
        text,
        "  {} (servers {} to {}): {}, {}{}, {state}{}{}",
        first.title(),
        first.about.server.0,
        last.about.server.0,
        counted(all.len() as u64, "partition"),
        if counts.contains(&None) {
            "at least "
        } else {
            ""
        },
        counted(counts.iter().flatten().sum(), "key"),
        if first.about.durable { ", durable" } else { "" },
        if first.about.reads == Reads::Any {
            ", reads any"
        } else {
            ""
        },
    );
    let latest = all
        .iter()
        .filter_map(|it| it.replicas.iter().max_by_key(|it| it.1.issued));
    let (calls, timers) = latest.fold((0, 0), |(calls, timers), (_, it)| {
        (calls + it.waiting_calls, timers + it.timers)
    });
    if calls + timers > 0 {
        let _ = writeln!(text, "    waiting calls: {calls}, timers: {timers}");
    }
    for host in &status.hosts {
        let held = Vec::from_iter(all.iter().filter(|it| it.about.hosts.contains(&host.id)));
        if held.is_empty() {
            continue;
        }
        let leads = held.iter().filter(|it| it.leader == Some(host.id)).count();
        let sizes = held
            .iter()
            .filter_map(|it| status.state_bytes(host.id, it.about.server));
        let details = match status.answer(host.id) {
            Some(_) => format!("leads {leads}  size {}", size_text(sizes.sum())),
            None => "does not answer".to_owned(),
        };
        let replicas = counted(held.len() as u64, "replica");
        let _ = writeln!(text, "    {:width$}  {replicas}  {details}", host.name);
    }
    let mut troubled = all.iter().filter(|it| has_problem(status, it));
    for view in troubled.by_ref().take(DETAILED_MAX) {
        render_server(status, view, width, text);
    }
    if let more @ 1.. = troubled.count() {
        let _ = writeln!(
            text,
            "  and {more} more of its partitions with problems; `--json` lists all"
        );
    }
}

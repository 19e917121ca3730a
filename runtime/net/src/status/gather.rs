//! Queries several hosts in parallel, without waiting for one that is frozen.
//!
//! The operating system still accepts connections for a frozen process, so only a timeout can reveal
//! it. That timeout is short for a host that the other hosts report as unreachable.

use super::HostStatus;
use crate::transport::Closed;
use cmsl_base::identity::HostInfo;
use std::sync::mpsc::channel;
use std::thread;
use std::time::{Duration, Instant};

/// Time allowed for the handshake of a host once another has answered.
const HANDSHAKE: Duration = Duration::from_secs(2);
/// Replaces [`HANDSHAKE`] for a host that most of those that have answered cannot reach.
const SUSPECT_HANDSHAKE: Duration = Duration::from_millis(250);
/// On a slow network, both times grow by this multiple of the first handshake.
const LATENCY_FACTOR: u32 = 3;

pub(super) type Answer = Result<HostStatus, Closed>;

enum Progress {
    Connecting,
    Connected,
    Done(Box<Answer>),
}

/// Returns the answer of each target. `ask` calls its second argument once it has connected, and must
/// limit its own time. `is_host` says whether a target is a host that the reports list. `earlier` holds
/// the reports of previous rounds.
pub(super) fn gather<T: Clone + Send + 'static>(
    targets: &[T],
    earlier: &[HostStatus],
    is_host: impl Fn(&T, &HostInfo) -> bool,
    ask: impl Fn(&T, &dyn Fn()) -> Answer + Clone + Send + 'static,
) -> Vec<Answer> {
    let (began, (sender, events)) = (Instant::now(), channel());
    let start = |(index, target): (usize, &T)| {
        let (target, ask, sender) = (target.clone(), ask.clone(), sender.clone());
        let started = thread::Builder::new().spawn(move || {
            // The receiver may have stopped waiting.
            let tell = |progress| drop(sender.send((index, progress)));
            tell(Progress::Done(Box::new(ask(&target, &|| {
                tell(Progress::Connected)
            }))));
        });
        match started {
            Ok(_) => Progress::Connecting,
            Err(why) => Progress::Done(Box::new(Err(Closed::Network(why.to_string())))),
        }
    };
    let mut queries: Vec<Progress> = targets.iter().enumerate().map(start).collect();
    drop(sender);
    let mut latency = None;
    loop {
        let answered = queries.iter().filter_map(|query| match query {
            Progress::Done(answer) => answer.as_ref().as_ref().ok(),
            Progress::Connecting | Progress::Connected => None,
        });
        let reports: Vec<&HostStatus> = answered.chain(earlier).collect();
        let timeouts = targets
            .iter()
            .zip(&queries)
            .map(|(target, query)| match query {
                Progress::Connecting => handshake_timeout(&reports, |host| is_host(target, host))
                    .saturating_add(latency.unwrap_or(Duration::ZERO) * LATENCY_FACTOR),
                Progress::Connected => Duration::MAX,
                Progress::Done(_) => Duration::ZERO,
            });
        let left = timeouts
            .max()
            .unwrap_or_default()
            .saturating_sub(began.elapsed());
        let Ok((index, progress)) = events.recv_timeout(left) else {
            break;
        };
        if matches!(progress, Progress::Connected) {
            latency.get_or_insert_with(|| began.elapsed());
        }
        if let Some(query) = queries.get_mut(index) {
            *query = progress;
        }
    }
    let answer = |query| match query {
        Progress::Done(answer) => *answer,
        Progress::Connecting | Progress::Connected => {
            Err(Closed::Network("the host does not respond".to_owned()))
        }
    };
    queries.into_iter().map(answer).collect()
}

fn handshake_timeout(reports: &[&HostStatus], is_it: impl Fn(&HostInfo) -> bool) -> Duration {
    // A host that reaches no majority may be the one that is cut off.
    let suspects = |report: &&&HostStatus| {
        let reached = report.hosts.iter().filter(|host| host.alive).count();
        2 * reached > report.hosts.len() && report.hosts.iter().any(|it| is_it(it) && !it.alive)
    };
    match reports.iter().filter(suspects).count() {
        _ if reports.is_empty() => Duration::MAX,
        count if 2 * count > reports.len() => SUSPECT_HANDSHAKE,
        _ => HANDSHAKE,
    }
}

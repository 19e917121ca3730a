//! Tells the operator what has become of the calls of an abandoned method.

use cmsl_base::identity::ServerId;
use cmsl_client::message::ServerRequest;
use cmsl_client::{CHANGED_MAX, Settled};
use std::collections::BTreeMap;

/// Maximum number of calls that a report names.
const REPORTED_MAX: usize = 100;

pub(super) struct Report {
    /// The unanswered calls.
    fates: BTreeMap<ServerRequest, Settled>,
    /// The number of all known calls, including the answered ones.
    call_count: u64,
    may_lack_calls: bool,
}

impl Report {
    pub fn new(call_count: u64) -> Self {
        Self {
            fates: BTreeMap::new(),
            call_count,
            may_lack_calls: false,
        }
    }

    /// Adds calls. The outcome of those without a fate is unknown.
    pub fn add(&mut self, calls: &[ServerRequest], fates: Vec<Settled>) {
        let fates = fates
            .into_iter()
            .chain(std::iter::repeat(Settled::UnderWay));
        self.fates.extend(calls.iter().copied().zip(fates));
    }

    pub fn has(&self, call: &ServerRequest) -> bool {
        self.fates.contains_key(call)
    }

    /// Notes how many further calls a search has found.
    pub fn note_search(&mut self, count: usize, is_complete: bool) {
        self.call_count += count as u64;
        self.may_lack_calls = !is_complete;
    }

    /// `is_behind` is whether the journal has calls that the execution did not reach.
    pub fn lines(&self, called: &[ServerId], is_behind: bool) -> Vec<String> {
        let mut lines = Vec::from_iter(self.fates.iter().take(REPORTED_MAX).map(line));
        let cancelled = self.fates.values().filter(|it| **it == Settled::Never);
        let (cancelled, count) = (cancelled.count(), self.fates.len());
        if count > REPORTED_MAX {
            lines.push(format!(
                "in all, {cancelled} of its {count} unanswered calls were cancelled"
            ));
        }
        if self.may_lack_calls {
            lines.push(
                "some hosts did not answer, so it may have made further calls that can still run"
                    .to_owned(),
            );
        }
        let has_cancelled_all = cancelled > 0 && cancelled as u64 == self.call_count && !is_behind;
        if !called.is_empty() && !has_cancelled_all {
            let names = Vec::from_iter(called.iter().map(ToString::to_string)).join(", ");
            let more = if called.len() < CHANGED_MAX {
                ""
            } else {
                ", and perhaps further servers"
            };
            lines.push(format!(
                "apart from cancelled calls, it may have changed {names}{more}"
            ));
        }
        lines
    }
}

fn line((ServerRequest { server, id }, fate): (&ServerRequest, &Settled)) -> String {
    let fate = match fate {
        Settled::Never => "was cancelled, and will never run",
        Settled::Executed(reply) if reply.raised => "had raised an exception",
        Settled::Executed(_) => "was executed",
        _ => "has an unknown outcome, and may still run",
    };
    format!("its call {id} to {server} {fate}")
}

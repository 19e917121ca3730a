//! Monitoring data of a replica: the running method and its start time, and the writes that are
//! waiting for the disk.

use super::{HostContext, Replica};
use crate::effect::Effect;
use crate::monitoring::log::{Level, Rfc3339};
use cmsl_base::clock::Time;
use cmsl_base::identity::{HostId, RequestId, ServerId};
use cmsl_client::call::{Call, queued::TICK};
use cmsl_net::status::{AuditStatus, ReplicaStatus, Running};
use cmsl_object::Activity;
use cmsl_protocol::{Bytes, Step, WriteSequence};
use std::collections::VecDeque;
use std::time::Duration;

/// Time for which the status shows a call that the method does not wait for.
const CALLS_SHOWN_FOR: Duration = Duration::from_secs(1);

/// The work in progress.
#[derive(Debug, Default)]
pub(super) struct Watched {
    /// The running method's id, request and start time.
    running: Option<(u64, RequestId, Time)>,
    /// The servers that the running method called most recently.
    calls: Vec<ServerId>,
    called_at: Time,
    pub activity: Activity,
    /// Writes that are not durable yet, with their start times and sizes.
    writes: VecDeque<(WriteSequence, Time, usize)>,
    /// Total size of `writes`, in bytes.
    write_bytes: usize,
    /// Number of durability notifications received from the store.
    pub syncs: u64,
}

impl Watched {
    /// Records that the method has finished.
    pub(super) fn ends(&mut self) {
        self.running = None;
        self.calls.clear();
        self.activity.clear();
    }

    /// Records the servers that the running method is about to call.
    pub(super) fn calls(&mut self, step: &Step, now: Time) {
        let calls = step
            .calls
            .iter()
            .filter(|(server, _)| *server < Step::RENEWAL);
        let servers = calls.map(|(server, _)| ServerId(*server));
        self.calls = servers.collect();
        self.calls.dedup();
        self.called_at = now;
    }

    /// Records the start of a write.
    pub(super) fn writes(&mut self, write_sequence: WriteSequence, bytes: usize, now: Time) {
        self.writes.push_back((write_sequence, now, bytes));
        self.write_bytes += bytes;
    }

    /// Records that all writes up to and including `durable` are durable.
    pub(super) fn is_durable(&mut self, durable: WriteSequence, cx: &mut HostContext<'_>) {
        self.syncs += 1;
        while let Some((_, since, bytes)) = self.writes.pop_front_if(|write| write.0 <= durable) {
            self.write_bytes -= bytes;
            let took = cx.now.since(since);
            cx.counters.writes.note(took, cx.now);
        }
    }
}

impl Replica {
    /// Returns the age of the oldest write that is not durable yet.
    pub(crate) fn waits_for_disk(&self, now: Time) -> Duration {
        let oldest = self.watched.writes.front();
        oldest.map_or(Duration::ZERO, |(_, since, _)| now.since(*since))
    }

    /// Size of the records that are not durable yet.
    pub(crate) fn unwritten_bytes(&self) -> usize {
        self.watched.write_bytes
    }

    /// Returns the replica's current status. It includes the state hash only if that is cached.
    pub(crate) fn cheap_status(&self, now: Time) -> ReplicaStatus {
        let status = self.machine.status();
        let rounds = status.audit.as_ref().and_then(|audit| audit.rounds);
        ReplicaStatus {
            server: self.entry.id,
            leads: status.serves,
            votes: status.votes,
            outdated: self.versions.is_outdated() || status.needs_other_build,
            unreadable: self.unreadable(),
            audit: status.audit.map(|audit| {
                let findings = audit.findings.iter().map(|(id, it)| (HostId(id.0), *it));
                AuditStatus {
                    epoch: audit.epoch,
                    findings: findings.collect(),
                    verifications: audit.verifications,
                }
            }),
            ballot: status.round,
            issued: rounds.unwrap_or(self.state.committed),
            leader_changes: status.leadership.map_or(0, |leadership| leadership.changes),
            syncs: self.watched.syncs,
            state_hash: self.known_hash(),
            hears: status
                .connected
                .iter()
                .map(|replica_id| HostId(replica_id.0))
                .collect(),
            has_quorum: status.quorum_connected,
            waiting: status.waiting as u64,
            running: self.running(now),
            interrupted: self.interrupted_method().cloned(),
            is_quiet: self.is_quiet() && self.quiet.rest.until.is_none(),
            waiting_calls: self.attendant.counts().0,
            timers: self.attendant.counts().1,
            request_ids: self.window.status(now),
            stands_still_until: self
                .time
                .frozen_until()
                .map(|until| Rfc3339(until).to_string()),
        }
    }

    /// Logs a line about a call if call logging is enabled. The line uses the same request id as
    /// the client.
    pub(super) fn log_call(
        &self,
        id: RequestId,
        cx: &mut HostContext<'_>,
        what: impl FnOnce(ServerId) -> String,
    ) {
        if cx.logs_calls {
            let line = format!("call {id}: {}", what(self.entry.id));
            cx.effects.push(Effect::Log(Level::Info, line));
        }
    }

    /// Records the start of a method.
    pub(super) fn watch(&mut self, call: &Bytes, id: RequestId, cx: &mut HostContext<'_>) {
        let method = Call::decode(call).map_or(0, |call| call.method());
        self.watched.running = Some((method, id, cx.now));
        self.log_call(id, cx, |server| {
            let (name, committed) = (self.name_of(method), self.state.committed);
            format!("{server} runs {name} after log index {committed}")
        });
    }

    pub(super) fn name_of(&self, method: u64) -> &'static str {
        let known = self.class.calls.iter().find(|(_, known)| *known == method);
        match known {
            Some((name, _)) => name,
            None if method == TICK && self.needs_migration() => "a migration",
            None if method == TICK => "a timer",
            None if cmsl_client::call::atomic::is_of_block(method) => "a call of an atomic block",
            None => "?",
        }
    }

    pub(super) fn running(&self, now: Time) -> Option<Running> {
        let (method, request, since) = self.watched.running?;
        let stored = self.watched.activity.method(self.class.calls);
        let mut calls = Vec::from_iter(
            self.executions
                .progress
                .wait()
                .calls
                .iter()
                .map(|(server, _)| *server),
        );
        calls.dedup();
        if calls.is_empty() && now.since(self.watched.called_at) < CALLS_SHOWN_FOR {
            calls.clone_from(&self.watched.calls);
        }
        Some(Running {
            method: stored.unwrap_or_else(|| self.name_of(method).to_owned()),
            request,
            age: now.since(since),
            calls,
        })
    }
}

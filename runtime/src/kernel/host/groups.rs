//! The link between the directory and the replicas of `protocol logical`.
//!
//! The directory stores each such server's *group*, the record of its epochs and their members, and
//! its *target hosts*, on which the members should run. Replicas propose membership changes to the
//! directory, and receive the group once the change is committed. The host that leads the directory
//! assigns a spare in place of a target host that is unreachable or leaving.

use super::{Effect, Host};
use crate::call::directory::DirectoryCall;
use crate::clock::Time;
use crate::identity::{HostId, ServerId};
use crate::kernel::directory::{Catalogue, Entry};
use crate::kernel::machine::LogicalOptions;
use crate::kernel::replica::{ForHost, Replica};
use crate::object::ServerClass;
use crate::protocol::{Input, ReplicaId};
use crate::status::Unreadable;
use crate::wire::Wire;
use std::sync::Arc;
use std::time::Duration;

/// A host that is no longer a member and has been unreachable for this long is replaced by a spare.
const SPARE_AFTER: Duration = Duration::from_millis(500);

impl Host {
    pub(super) fn logical_options(
        &self,
        entry: &Entry,
        class: Option<&ServerClass>,
    ) -> Option<LogicalOptions> {
        Some(LogicalOptions {
            group: entry.group.clone()?,
            incarnation: self.options.incarnation,
            build: super::code_of(self.options.fingerprint, class),
            volatile: self.is_volatile(entry),
            receive_packets: self.options.receive_packets,
        })
    }

    /// Passes the group in a replica's directory entry to its protocol.
    pub(super) fn tell_group(
        &mut self,
        server: ServerId,
        now: Time,
        effects: &mut Vec<Effect>,
    ) -> Result<(), String> {
        self.with_replica(server, now, effects, |replica, cx| {
            let entry = Arc::clone(&replica.entry);
            let Some(group) = &entry.group else {
                return Ok(());
            };
            let replica_ids = entry.hosts.iter().map(|host| ReplicaId(host.0)).collect();
            replica.step(Input::Clock(cx.clocks.offset()), cx)?;
            replica.step(Input::Members { replica_ids }, cx)?;
            replica.step(Input::Group(group), cx)
        })
    }

    /// Performs the tasks that replicas have passed to the host.
    pub(super) fn serve_replicas(
        &mut self,
        now: Time,
        effects: &mut Vec<Effect>,
    ) -> Result<(), String> {
        for (server, what) in std::mem::take(&mut self.for_host) {
            match what {
                ForHost::Proposal(proposal) => {
                    let call = DirectoryCall::Regroup(server, proposal.to_bytes());
                    self.ask_directory(call.to_bytes(), now, effects)?;
                }
                ForHost::Differs(host, number, methods) => {
                    let (host, methods) =
                        (self.name_of(host), Vec::from_iter(methods).join(" or "));
                    // `methods` is empty if the commands whose results differ arrived in a
                    // snapshot, which does not record the methods that produced them.
                    let methods = if methods.is_empty() {
                        "a method"
                    } else {
                        &methods
                    };
                    effects.push(Effect::Note(format!(
                        "{server}: {methods} produced a different result or state on host {host} \
                         than on this host, at or before log index {number}. If a majority agrees \
                         on one result, the server continues. Otherwise it stops responding until \
                         you restart the host whose state should be discarded"
                    )));
                }
            }
        }
        Ok(())
    }

    /// Returns the directory call that changes the target hosts of a server, if they need to
    /// change.
    pub(super) fn target_hosts_change(
        &self,
        catalogue: &Catalogue,
        entry: &Entry,
        now: Time,
    ) -> Option<DirectoryCall> {
        let group = entry.group.as_ref()?;
        let stays = |host: &HostId| {
            self.peers.contains_key(host)
                && !catalogue
                    .members()
                    .get(*host)
                    .is_some_and(|member| member.leaves)
        };
        let is_member =
            |host: &HostId| group.replica_ids().any(|replica_id| replica_id.0 == host.0);
        let is_gone = |host: &HostId| {
            !stays(host)
                || (!is_member(host) && self.membership.silent_for(*host, now) > SPARE_AFTER)
        };
        let mut hosts = entry.hosts.clone();
        if hosts.len() >= usize::from(catalogue.replicas(entry)) {
            hosts.remove(hosts.iter().position(is_gone)?);
        }
        let spares = self.peers.keys().filter(|host| {
            stays(host) && self.membership.is_alive(**host) && !entry.hosts.contains(host)
        });
        hosts.push(*spares.min_by_key(|host| (!is_member(host), catalogue.load(**host)))?);
        Some(DirectoryCall::Place(entry.id, hosts))
    }

    /// Describes a replica's epoch and members for the log. The caller prepends the server's title.
    pub(super) fn membership_text(&self, replica: &Replica, now: Time) -> String {
        let status = replica.cheap_status(now);
        let members: Vec<_> = replica
            .group()
            .into_iter()
            .map(|host| self.name_of(host))
            .collect();
        let reason = status.unreadable.as_ref().map(|it| it.reason.as_str());
        let waits = if reason == Some(Unreadable::OTHER_BUILD) {
            "; this replica is waiting, because a different version of the program stored calls \
             that only that version can execute. If no host runs that version any more, start it \
             once and stop it with SIGTERM while the disk has space for a snapshot. If release \
             0.2.0 stored the calls and the source code is unchanged, start with \
             CMSL_ASSUME_UNCHANGED=1"
        } else {
            ""
        };
        format!(
            "is in epoch {} with members {}{waits}",
            status.ballot,
            members.join(", ")
        )
    }

    /// Prepares the `protocol logical` replicas for this host to stop. Returns true once each of
    /// them has left its group or saved a snapshot from which another version of the program can
    /// continue.
    pub fn rest(&mut self, now: Time, effects: &mut Vec<Effect>) -> bool {
        let logical = self
            .replicas
            .values()
            .filter(|replica| replica.entry.group.is_some());
        let servers: Vec<ServerId> = logical.map(|replica| replica.entry.id).collect();
        for server in &servers {
            if let Err(why) = self.with_replica(*server, now, effects, Replica::hand_over) {
                effects.push(Effect::Fail(why));
            }
        }
        !servers.into_iter().any(|server| self.leads(server))
    }
}

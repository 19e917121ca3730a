//! Replicas whose folders are out of date, because they have moved away or are old copies.
//!
//! The local catalogue can lag by any amount, so it does not prove that a folder is unneeded, or that a
//! server has no other replicas. Before either conclusion, the host sends a *marker* through the
//! directory's log. When the marker arrives, so has everything that was committed before it was sent.
//!
//! A marker is the deletion of a random id that no server has, which every release can commit.

use super::moves::{TEND_AGAIN, replica_ids};
use super::{Host, Kept, Stored};
use crate::directory::Entry;
use crate::effect::Effect;
use crate::fatal::Fatal;
use crate::replica::Replica;
use cmsl_base::clock::Time;
use cmsl_base::identity::ServerId;
use cmsl_base::wire::Wire;
use cmsl_client::call::directory::DirectoryCall;
use cmsl_protocol::Input;
use std::collections::BTreeSet;
use std::time::Duration;

/// Set in the id of a marker. The ids of servers count up from 1.
const MARKER: u64 = 1 << 63;
/// Time after which a host that has just started gives up leading, if it has yet to learn which servers are
/// fenced.
const FENCES_OVERDUE: Duration = Duration::from_secs(5);

#[derive(Debug, Default)]
pub(super) struct Outdated {
    /// The marker that is on its way, and the time at which to send it again.
    marker: Option<(ServerId, Time)>,
    /// Whether a marker has arrived since this host started.
    has_caught_up: bool,
    /// Set when the first server that may be part of atomic blocks has been opened from its folder.
    fences_due: Option<Time>,
    awaits_fences: bool,
    pub are_fences_overdue: bool,
    /// The servers whose local folders appear to be unneeded.
    unneeded: BTreeSet<ServerId>,
    /// Those of `unneeded` whose replicas have been closed since before the marker was sent.
    marked: BTreeSet<ServerId>,
    /// The servers whose folders have been deleted since this host started, and have not returned.
    discarded: BTreeSet<ServerId>,
}

impl Host {
    /// Whether the catalogue has everything that was committed before this host started.
    pub(super) fn is_up_to_date(&self) -> bool {
        self.outdated.has_caught_up || self.peers.len() == 1
    }

    pub(super) fn note_opening(&mut self, entry: &Entry, stored: &Stored, now: Time) {
        if self.outdated.fences_due.is_none() && entry.takes_blocks() && !stored.is_empty() {
            self.outdated.fences_due = Some(now + FENCES_OVERDUE);
            self.await_fences();
        }
    }

    fn await_fences(&mut self) {
        let has_homes = || (self.shared().committed.entries()).any(|it| it.coordination.is_some());
        self.outdated.awaits_fences =
            self.outdated.fences_due.is_some() && !self.is_up_to_date() && has_homes();
    }

    /// Leaves the servers to the leaders on other hosts while the wait for the directory is overdue.
    fn tend_fences(&mut self, now: Time, effects: &mut Vec<Effect>) -> Result<(), Fatal> {
        self.await_fences();
        let are_overdue = self.may_miss_fences() && self.outdated.fences_due <= Some(now);
        if std::mem::replace(&mut self.outdated.are_fences_overdue, are_overdue) == are_overdue {
            return Ok(());
        }
        let note = match are_overdue {
            true => {
                "this host takes no calls until it reaches the directory, because the cluster has atomic \
                     blocks that an operator may have decided without it"
            }
            false => "this host has reached the directory, and takes calls",
        };
        effects.push(Effect::Note(note.to_owned()));
        self.visit_all(now, effects, Replica::watch_host)
    }

    /// Whether an operator may have fenced a local server while this host was down.
    pub(super) fn may_miss_fences(&self) -> bool {
        self.outdated.awaits_fences && !self.is_up_to_date()
    }

    /// Handles a change of a server in the catalogue. A marker comes after the changes before it.
    pub(super) fn note_placement(
        &mut self,
        server: ServerId,
        entry: Option<&Entry>,
        effects: &mut Vec<Effect>,
    ) {
        let is_unneeded = entry.is_some_and(|entry| self.is_unneeded(entry));
        let may_return = entry.is_none_or(|entry| self.belongs_here(entry));
        let outdated = &mut self.outdated;
        if outdated.marker.take_if(|(id, _)| *id == server).is_some() {
            let servers = Vec::from_iter(std::mem::take(&mut outdated.marked));
            outdated.has_caught_up = true;
            outdated.discarded.extend(&servers);
            outdated
                .unneeded
                .retain(|it| !outdated.discarded.contains(it));
            effects.extend((!servers.is_empty()).then_some(Effect::Discard(servers)));
        }
        if may_return {
            outdated.discarded.remove(&server);
        }
        if may_return || !is_unneeded {
            outdated.unneeded.remove(&server);
            outdated.marked.remove(&server);
        } else if !outdated.discarded.contains(&server) {
            outdated.unneeded.insert(server);
        }
    }

    /// Whether this host has given up a replica, and the server's present hosts have stored the state.
    fn is_unneeded(&self, entry: &Entry) -> bool {
        let (shared, policy) = (self.shared(), entry.policy());
        let are_members = || {
            let members = policy.members();
            policy.decision().is_none() || entry.hosts.iter().all(|it| members.contains(it))
        };
        shared.committed.is_former(entry.id, self.options.me)
            && !self.is_volatile(entry)
            && policy.moving_hosts(entry, &shared.committed).is_empty()
            && are_members()
    }

    /// Whether the local replica has seen a later move than the catalogue, and may be a member again.
    pub(super) fn has_later_move(&self, replica: &Replica) -> bool {
        let shared = self.shared();
        let known = shared
            .committed
            .moves(replica.entry.id)
            .map_or(0, |it| it.number);
        replica.protocol_status().last_move.number > known
    }

    /// Corrects the data folder's verdict on an empty replica. If the host has had the server before, it
    /// must not start as new: it would take the log up to its earlier membership for the whole log.
    pub(super) fn kept_after_moves(
        &self,
        entry: &Entry,
        stored: &Stored,
        kept: Kept,
        effects: &mut Vec<Effect>,
    ) -> Kept {
        let (shared, server, me) = (self.shared(), entry.id, self.options.me);
        let was_first = shared
            .committed
            .moves(server)
            .is_some_and(|it| it.first.contains(&me));
        let returns =
            shared.committed.is_former(server, me) || (was_first && !entry.hosts.contains(&me));
        if kept != Kept::All
            || !stored.is_empty()
            || !returns
            || entry.policy().decision().is_some()
        {
            return kept;
        }
        effects.push(Effect::Votes {
            server,
            again: false,
        });
        Kept::Lost
    }

    /// Sends a marker if one is needed, and tells each of these replicas that is recovering alone which
    /// others there may be. Called at each heartbeat.
    pub(super) fn tend_outdated(
        &mut self,
        servers: &[ServerId],
        now: Time,
        effects: &mut Vec<Effect>,
    ) -> Result<(), Fatal> {
        self.tend_fences(now, effects)?;
        let replicas = servers.iter().filter_map(|it| self.replicas.get(it));
        let alone = replicas.filter(|it| !it.is_quiet()).filter(|replica| {
            let status = replica.protocol_status();
            status.leadership.is_some()
                && !status.votes
                && status.replica_ids == [status.replica_id]
        });
        let mut must_catch_up = self.may_miss_fences();
        for entry in Vec::from_iter(alone.map(|it| std::sync::Arc::clone(&it.entry))) {
            let (mut hosts, is_complete) = match entry.id {
                ServerId::DIRECTORY => (self.host_ids().collect(), true),
                _ => (
                    self.shared().committed.holders(&entry),
                    self.is_up_to_date(),
                ),
            };
            hosts.retain(|host| self.peers.contains_key(host));
            must_catch_up |= !is_complete;
            let input = Input::Contacts {
                replica_ids: replica_ids(hosts),
                is_complete,
            };
            self.visit(entry.id, now, effects, |replica, cx| {
                replica.step(input, cx)
            })?;
        }
        let outdated = &mut self.outdated;
        if outdated.marker.is_none() {
            outdated.marked = &outdated.unneeded - self.replicas.opening();
            let is_needed = must_catch_up || !outdated.marked.is_empty();
            outdated.marker = is_needed.then(|| (ServerId(self.seeds.bits() | MARKER), now));
        }
        let Some((id, due)) = outdated.marker.as_mut().filter(|(_, due)| *due <= now) else {
            return Ok(());
        };
        *due = now + TEND_AGAIN;
        let call = DirectoryCall::Delete(vec![*id]);
        self.ask_directory(call.to_bytes(), now, effects)
    }
}

//! The session and the sequence numbers under which a method calls other servers (*nested calls*).
//! Both are stored in the journal, whose entries are called *steps*, so that a replay of the method
//! sends the same calls under the same numbers.
//!
//! A server uses one long-lived session for all its callees, so that they rarely need to evict it
//! from their session tables. A callee that has evicted the session anyway rejects it and names a
//! generation. Later calls to that callee use a session id with the same random bits and the new
//! generation. The journal records this *renewal* as a [`Step::RENEWAL`].

use crate::client::UnknownCall;
use crate::client::session::Numbered;
use crate::message::ServerRequest;
use cmsl_base::identity::{Caller, RequestId, ServerId, random_bits_of};
use cmsl_base::sorted::SortedMap;
use cmsl_protocol::{Journaled, Step};
use std::collections::BTreeSet;
use std::sync::Arc;

/// A server begins a new session once it keeps more than this many request numbers (about one per
/// server that it has called), to keep its journal small.
pub(super) const SERVERS_MAX: usize = 4096;
/// Time after which release 0.2.0 replaced a server's session, in nanoseconds. A replay of methods
/// that ran under that release must do the same.
pub(super) const LEGACY_LIFETIME: u128 = 600_000_000_000;

/// The identity of one nested call.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct CallNumber {
    pub sequence: u64,
    /// Generation of the renewed session, or 0 for the journal's original session.
    pub generation: u64,
    /// Whether an earlier leader or another replica may have sent the call.
    pub is_shared: bool,
}

/// The sequence numbers of one method execution.
pub(super) struct Numbers {
    pub session: u128,
    /// The journal's last sequence number for each callee, including those in the steps that are
    /// being replayed. The key is the callee's id. The generation of its last renewal is stored
    /// under the same id with the `Step::RENEWAL` bit set.
    last: Arc<SortedMap<u64, u64>>,
    /// Like `last`, for this execution.
    used: SortedMap<u64, u64>,
    /// Sequence numbers of the unanswered calls, by server and generation.
    open: SortedMap<(u64, u64), BTreeSet<u64>>,
    /// Renewals to include in the next step.
    pub renewals: Vec<(u64, u64)>,
}

impl Numbers {
    /// Continues the journal's numbering, or starts the session `fresh` if a new session is needed.
    pub(super) fn begin(told: &Journaled, fresh: u128) -> Self {
        let has_ended = match Caller::of(fresh) {
            Caller::Legacy => fresh >> 64 > (told.session >> 64) + LEGACY_LIFETIME,
            caller => Caller::of(told.session) != caller || told.last.contains_key(&Step::ENDED),
        };
        let needs_new = told.session == 0 || has_ended || told.last.len() > SERVERS_MAX;
        let (session, last) = if needs_new && told.recorded_values.is_empty() {
            (fresh, Arc::default())
        } else {
            (told.session, Arc::clone(&told.last))
        };
        Self {
            session,
            last,
            used: SortedMap::new(),
            open: SortedMap::new(),
            renewals: Vec::new(),
        }
    }

    /// Returns the journal's last sequence number for a server.
    pub(super) fn journaled(&self, server: u64) -> u64 {
        self.last.get(&server).copied().unwrap_or(0)
    }

    fn latest(&self, key: u64) -> u64 {
        let latest = self.used.get(&key).or_else(|| self.last.get(&key));
        latest.copied().unwrap_or(0)
    }

    /// Returns the sequence number and the generation of the next call to a server.
    pub(super) fn next(&self, server: u64) -> (u64, u64) {
        (self.latest(server) + 1, self.latest(server | Step::RENEWAL))
    }

    /// Marks a number as used by an unanswered call.
    pub(super) fn take(&mut self, server: u64, number: CallNumber) {
        self.used.insert(server, number.sequence);
        let open = self.open.entry((server, number.generation)).or_default();
        open.insert(number.sequence);
    }

    pub(super) fn replied(&mut self, server: u64, number: CallNumber) {
        if let Some(open) = self.open.get_mut(&(server, number.generation)) {
            open.remove(&number.sequence);
        }
    }

    fn session_of(&self, generation: u64) -> u128 {
        match generation {
            0 => self.session,
            _ => Caller::Server.session(generation, random_bits_of(self.session)),
        }
    }

    /// Returns the identity under which a call is sent. It acknowledges the replies that are in the
    /// journal and those of earlier methods, so that the callee can discard them.
    pub(super) fn numbered(&self, server: u64, number: CallNumber) -> Numbered {
        let open = self.open.get(&(server, number.generation));
        let first = open.and_then(BTreeSet::first).unwrap_or(&number.sequence);
        Numbered {
            session: self.session_of(number.generation),
            sequence: number.sequence,
            acknowledged: first.saturating_sub(1),
            is_shared: number.is_shared,
        }
    }

    /// Returns the name of a call that has just been made. `number` is `None` for a constructor.
    pub(super) fn identity(&self, server: u64, number: Option<CallNumber>) -> UnknownCall {
        let numbered = number.map(|number| self.numbered(server, number));
        let (session, sequence, since) = numbered.map_or((server.into(), 1, 1), |it| {
            (it.session, it.sequence, it.acknowledged + 1)
        });
        let (server, id) = (ServerId(server), RequestId { session, sequence });
        let request = ServerRequest { server, id };
        UnknownCall { request, since }
    }

    /// Proposes a renewal for each server that has rejected the current session. Removes rejections
    /// of earlier sessions from `expired`.
    pub(super) fn propose_renewals(&mut self, expired: &mut SortedMap<ServerId, (u128, u64)>) {
        expired.retain(|server, (session, _)| *session == self.session_of(self.next(server.0).1));
        for (server, (_, generation)) in expired {
            let renewal = (
                server.0 | Step::RENEWAL,
                (*generation).max(self.next(server.0).1 + 1),
            );
            if !self.renewals.contains(&renewal) {
                self.renewals.push(renewal);
            }
        }
    }

    /// Applies the renewals among the calls of a step.
    pub(super) fn renew(&mut self, calls: &[(u64, u64)]) {
        for (key, generation) in calls.iter().filter(|(key, _)| *key >= Step::RENEWAL) {
            self.used.insert(*key, self.latest(*key).max(*generation));
        }
    }
}

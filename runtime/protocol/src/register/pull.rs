//! Copying cells between replicas.
//!
//! Each replica regularly *pulls* the cells that the others have changed, one *page* at a time. That
//! brings a replica up to date after an outage, although no client depends on it. The same messages
//! seal an epoch, and collect the cells for a backup.

use std::collections::BTreeSet;
use std::time::Duration;

use super::message::{Cursor, Hello, Message, Page, Pull};
use super::storage::Record;
use super::{Pending, Register};
use crate::{MayServe, Output, ReplicaId};
use cmsl_base::clock::Time;
use cmsl_base::wire::Wire;

/// Size at which a page is closed, in bytes.
const PAGE_BYTES: usize = 256 << 10;
/// Maximum number of pages for one replica that wait for a slow or full disk.
const HELD_PAGES_MAX: u8 = 4;
/// Interval between the pulls that nothing waits for, and time after which a pull is sent again.
const PULL_INTERVAL: Duration = Duration::from_secs(1);
/// Time after which a pull is sent again if clients may be waiting for it.
const URGENT_RETRY: Duration = Duration::from_millis(200);
/// Time without a message after which a replica counts as unreachable.
const SILENCE: Duration = Duration::from_millis(600);

/// A replica's knowledge of another.
#[derive(Debug, Clone)]
pub(super) struct Peer {
    hello: Hello,
    heard: Time,
    /// The position up to which this replica has the peer's changes.
    cursor: Cursor,
    /// The last pull, and the time at which it was sent.
    pulled: Option<(Pull, Time)>,
    /// The last page that has reached the end of the peer's changes, without its cells.
    pub last_page: Option<Page>,
}

impl Register {
    fn hello(&self) -> Hello {
        let mut peers = self.peers.iter();
        Hello {
            identity: self.identity,
            serves: self.serving().map(|epoch| epoch.number),
            latest: Cursor {
                run: self.run,
                change: self.table.changes(),
            },
            has_copied: self.may_serve != MayServe::No
                && !self.peers.is_empty()
                && peers.all(|(id, peer)| peer.last_page.is_some() || self.hello_of(*id).is_none()),
        }
    }

    /// Returns the latest state of another replica, if it is reachable.
    pub(super) fn hello_of(&self, replica_id: ReplicaId) -> Option<Hello> {
        let is_up = |it: &BTreeSet<ReplicaId>| it.contains(&replica_id);
        let peer = self.peers.get(&replica_id)?;
        (self.now.since(peer.heard) < SILENCE && self.reachable.as_ref().is_none_or(is_up))
            .then_some(peer.hello)
    }

    /// Like `hello_of`, but includes this replica.
    pub(super) fn state_of(&self, replica_id: ReplicaId) -> Option<Hello> {
        match replica_id == self.config.me {
            true => Some(self.hello()),
            false => self.hello_of(replica_id),
        }
    }

    /// Whether this replica has pulled everything from every replica whose host is reachable, and each of
    /// those has recently reported that it has copied the cells too.
    pub(super) fn has_all_cells(&self) -> bool {
        let is_down = |id| self.reachable.as_ref().is_some_and(|all| !all.contains(id));
        let is_level = |peer: &Peer| {
            peer.last_page.is_some()
                && peer.cursor == peer.hello.latest
                && peer.hello.has_copied
                && self.now.since(peer.heard) < SILENCE
        };
        let others = self.others();
        (others.iter()).all(|id| is_down(id) || self.peers.get(id).is_some_and(is_level))
    }

    fn others(&self) -> BTreeSet<ReplicaId> {
        let all = self.config.group.replica_ids().chain(self.wanted.clone());
        all.filter(|id| *id != self.config.me).collect()
    }

    pub(super) fn send_hello(&mut self, out: &mut Vec<Output>) {
        let others = self.others();
        self.peers.retain(|id, _| others.contains(id));
        Output::send_each(
            others.into_iter(),
            Message::Hello(self.hello()).to_bytes(),
            out,
        );
    }

    pub(super) fn handle_hello(&mut self, from: ReplicaId, hello: Hello, out: &mut Vec<Output>) {
        let peer = self.peers.entry(from).or_insert(Peer {
            hello,
            heard: self.now,
            cursor: Cursor::default(),
            pulled: None,
            last_page: None,
        });
        (peer.hello, peer.heard) = (hello, self.now);
        self.pull(from, out);
    }

    pub(super) fn pull_from_all(&mut self, out: &mut Vec<Output>) {
        for from in Vec::from_iter(self.peers.keys().copied()) {
            self.pull(from, out);
        }
    }

    /// Sends a pull, if one is due.
    fn pull(&mut self, to: ReplicaId, out: &mut Vec<Output>) {
        let (seal, round) = (self.epoch_to_seal(), self.snapshots.round);
        // A replica whose disk is slow or full would only collect the cells in memory.
        let is_able = self.may_serve != MayServe::No && self.config.group.base.is_some();
        let is_able = is_able && self.stable.held() < self.config.settings.waiting_max;
        let is_reachable = self.hello_of(to).is_some();
        let Some(peer) = self.peers.get_mut(&to).filter(|_| is_able && is_reachable) else {
            return;
        };
        let since = peer.cursor;
        let pull = Pull { since, seal, round };
        let is_urgent = peer.last_page.as_ref().is_none_or(|page| {
            let counts = page.pull.round == round && page.sender.serves == peer.hello.serves;
            page.sealed < seal || (self.snapshots.is_pulling() && !counts)
        });
        let is_due = match peer.pulled {
            Some((last, at)) if is_urgent => last != pull || self.now.since(at) >= URGENT_RETRY,
            Some((_, at)) => since != peer.hello.latest && self.now.since(at) >= PULL_INTERVAL,
            None => true,
        };
        if is_due {
            peer.pulled = Some((pull, self.now));
            let message = Message::Pull(pull).to_bytes().into();
            out.push(Output::Send { to, message });
        }
    }

    /// Durably stops answering clients in this epoch and all earlier ones.
    pub(super) fn seal(&mut self, epoch: u64) {
        if epoch > self.sealed {
            self.sealed = epoch;
            self.stable.write(&Record::Sealed(epoch));
        }
    }

    pub(super) fn handle_pull(&mut self, to: ReplicaId, pull: Pull) {
        self.seal(pull.seal);
        let held = self.held_pages.entry(to).or_default();
        if *held >= HELD_PAGES_MAX {
            return;
        }
        *held += 1;
        let sender = self.hello();
        let since = Some(pull.since).filter(|since| since.run == self.run);
        let mut until = Cursor {
            run: self.run,
            change: since.map_or(0, |since| since.change),
        };
        let (mut cells, mut bytes) = (Vec::new(), 0);
        for (change, cell) in self.table.since(until.change) {
            if bytes >= PAGE_BYTES {
                break;
            }
            (bytes, until.change) = (bytes + cell.size(), change);
            cells.push(cell.clone());
        }
        let page = Page {
            pull,
            cells,
            until,
            sender,
            sealed: self.sealed,
        };
        let message = Message::Page(page).to_bytes().into();
        self.stable.hold(Pending::Page(to, message));
    }

    pub(super) fn handle_page(&mut self, from: ReplicaId, mut page: Page, out: &mut Vec<Output>) {
        for cell in std::mem::take(&mut page.cells) {
            self.merge(&cell);
        }
        // A page that does not continue from the cursor is a duplicate, or dates from an earlier run.
        let is_expected = |peer: &&mut Peer| peer.pulled.is_some_and(|(pull, _)| pull == page.pull);
        let Some(peer) = self.peers.get_mut(&from).filter(is_expected) else {
            return;
        };
        peer.cursor = page.until;
        if page.until == page.sender.latest {
            peer.last_page = Some(page);
        } else {
            peer.pulled = None;
        }
        self.pull(from, out);
    }
}

//! The bookmarks of a program: for each server with `reads any`, the latest state that the program has
//! seen, and the replica that gets its next read.
//!
//! All sessions of a program share them. Otherwise a task of a Rust service, which takes any free
//! session for each call, could miss its own write.

use crate::message::{Bookmark, Receipt};
use cmsl_base::identity::{HostId, ServerId};
use cmsl_base::mutex::Mutex;
use cmsl_base::sorted::SortedMap;
use cmsl_protocol::CommitPoint;
use std::sync::Arc;

/// A handle to a program's bookmarks. Clones share them.
#[derive(Clone, Debug, Default)]
pub struct Bookmarks(Arc<Mutex<SortedMap<ServerId, Server>>>);

#[derive(Debug)]
struct Server {
    bookmark: Bookmark,
    /// The highest commit point received since `bookmark` last advanced. After a restore, it is the
    /// highest one in the new history.
    lower: CommitPoint,
    /// The hosts of the replicas, starting with the one whose turn is next.
    hosts: Vec<HostId>,
}

fn later(known: CommitPoint, other: CommitPoint) -> CommitPoint {
    let rank = |point: &CommitPoint| (point.log_index, point.fingerprint.is_some());
    std::cmp::max_by_key(other, known, rank)
}

impl Bookmarks {
    /// Returns the bookmark of a server that is known to have `reads any`.
    pub(super) fn of(&self, server: ServerId) -> Option<Bookmark> {
        self.0.lock().get(&server).map(|known| known.bookmark)
    }

    pub(super) fn hosts(&self, server: ServerId) -> Vec<HostId> {
        let servers = self.0.lock();
        servers
            .get(&server)
            .map_or(Vec::new(), |it| it.hosts.clone())
    }

    /// Advances a server's bookmark after a reply. `random` chooses the first replica to ask.
    pub(super) fn note(&self, server: ServerId, receipt: Option<&Receipt>, random: u64) {
        let mut servers = self.0.lock();
        let Some(receipt) = receipt else {
            // After a restore, the id may belong to a server without `reads any`.
            servers.remove(&server);
            return;
        };
        let known = servers.entry(server).or_insert_with(|| Server {
            bookmark: Bookmark::default(),
            lower: CommitPoint::default(),
            hosts: Vec::new(),
        });
        let Bookmark { commit, time } = &mut known.bookmark;
        if receipt.rejected_commit == Some(*commit) {
            *commit = std::mem::take(&mut known.lower);
        }
        let received = receipt.bookmark.commit;
        if received.log_index < commit.log_index {
            known.lower = later(known.lower, received);
        } else if received.log_index > commit.log_index {
            known.lower = CommitPoint::default();
        }
        *commit = later(*commit, received);
        time.take_if(|time| receipt.rejected_time == Some(*time));
        *time = receipt.bookmark.time.max(*time);
        known.set_hosts(&receipt.hosts, random);
    }

    /// Updates the hosts of a server's replicas from a redirect.
    pub(super) fn set_hosts(&self, server: ServerId, hosts: &[HostId], random: u64) {
        if let Some(known) = self.0.lock().get_mut(&server) {
            known.set_hosts(hosts, random);
        }
    }

    /// Returns the replica with the lowest `rank` whose turn is next, and ends its turn.
    pub(super) fn next_host<R: Ord>(
        &self,
        server: ServerId,
        rank: impl Fn(HostId) -> R,
    ) -> Option<HostId> {
        let mut servers = self.0.lock();
        let hosts = &mut servers.get_mut(&server)?.hosts;
        let (position, &host) = hosts.iter().enumerate().min_by_key(|(_, it)| rank(**it))?;
        hosts.rotate_left(position + 1);
        Some(host)
    }
}

impl Server {
    fn set_hosts(&mut self, hosts: &[HostId], random: u64) {
        let is_same =
            hosts.len() == self.hosts.len() && hosts.iter().all(|it| self.hosts.contains(it));
        if !is_same && !hosts.is_empty() {
            self.hosts = hosts.to_vec();
            self.hosts
                .rotate_left((random % hosts.len() as u64) as usize);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use cmsl_base::clock::Time;
    use cmsl_protocol::LogIndex;

    const SERVER: ServerId = ServerId(1);

    fn point(index: u64) -> CommitPoint {
        CommitPoint {
            log_index: LogIndex(index),
            fingerprint: Some(index),
        }
    }

    fn receipt(index: u64, time: Option<i64>) -> Receipt {
        Receipt {
            bookmark: Bookmark {
                commit: point(index),
                time: time.map(Time::from_nanos),
            },
            ..Receipt::default()
        }
    }

    fn after(receipts: &[Receipt]) -> (u64, Option<i64>) {
        let bookmarks = Bookmarks::default();
        for receipt in receipts {
            bookmarks.note(SERVER, Some(receipt), 0);
        }
        let Bookmark { commit, time } = bookmarks.of(SERVER).unwrap();
        (commit.log_index.0, time.map(Time::nanos))
    }

    #[test]
    fn late_reply_does_not_lower_the_bookmark() {
        let receipts = [receipt(9, Some(5)), receipt(7, Some(4)), receipt(8, None)];
        assert_eq!(after(&receipts), (9, Some(5)));
    }

    #[test]
    fn rejected_commit_point_is_replaced_by_the_highest_of_the_new_history() {
        let rejects = |index| Receipt {
            rejected_commit: Some(point(index)),
            ..receipt(55, None)
        };
        let (old, write) = (receipt(100, None), receipt(60, None));
        assert_eq!(after(&[old.clone(), rejects(100)]).0, 55);
        assert_eq!(after(&[old.clone(), write, rejects(100)]).0, 60);
        assert_eq!(after(&[old, receipt(101, None), rejects(100)]).0, 101);
    }

    #[test]
    fn rejected_time_is_dropped() {
        let rejects = Receipt {
            rejected_time: Some(Time::from_nanos(900)),
            ..receipt(3, Some(7))
        };
        assert_eq!(after(&[receipt(1, Some(900)), rejects]), (3, Some(7)));
    }
}

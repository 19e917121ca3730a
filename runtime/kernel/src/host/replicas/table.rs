//! The replicas of a host. All changes pass through this table, which keeps the schedule in step.

use crate::fatal::Fatal;
use crate::host::schedule::{Schedule, Slot, TICKS_MAX};
use crate::replica::Replica;
use cmsl_base::clock::Time;
use cmsl_base::identity::ServerId;
use cmsl_base::sorted::SortedMap;
use cmsl_base::thread;
use std::collections::BTreeSet;

/// Number of replicas that each heartbeat visits in addition to those that are awake.
const ROTATED: usize = 8;
/// Number of heartbeats in which all resting replicas are visited.
const RESTING_PERIOD: u64 = 8;

/// Dereferences to the running replicas.
pub(in crate::host) struct Replicas {
    /// Boxed, so that a search touches little memory.
    running: SortedMap<ServerId, Box<Replica>>,
    /// The servers whose stores the driver is opening.
    opening: BTreeSet<ServerId>,
    /// Servers whose state is lost: their only replica was on this host, or one was stranded here.
    lost: BTreeSet<ServerId>,
    schedule: Schedule,
    /// The server at which the next heartbeat continues to visit quiet replicas.
    rotated: ServerId,
    heartbeats: u64,
}

impl std::ops::Deref for Replicas {
    type Target = SortedMap<ServerId, Box<Replica>>;

    fn deref(&self) -> &Self::Target {
        &self.running
    }
}

impl Replicas {
    pub fn new() -> Self {
        Self {
            running: SortedMap::new(),
            opening: BTreeSet::new(),
            lost: BTreeSet::new(),
            schedule: Schedule::default(),
            rotated: ServerId::DIRECTORY,
            heartbeats: 0,
        }
    }

    pub fn opening(&self) -> &BTreeSet<ServerId> {
        &self.opening
    }

    pub fn begin_opening(&mut self, server: ServerId) {
        self.opening.insert(server);
    }

    pub fn end_opening(&mut self, server: ServerId) {
        self.opening.remove(&server);
    }

    pub fn is_lost(&self, server: ServerId) -> bool {
        self.lost.contains(&server)
    }

    pub fn mark_lost(&mut self, server: ServerId) {
        self.lost.insert(server);
    }

    /// The replica enters the schedule at its first [`Replicas::run`].
    pub fn insert(&mut self, server: ServerId, replica: Replica) {
        self.running.insert(server, Box::new(replica));
    }

    pub fn remove(&mut self, server: ServerId) -> Option<Replica> {
        let replica = self.running.remove(&server)?;
        self.schedule.update(server, replica.slot, Slot::NONE);
        Some(*replica)
    }

    pub fn remove_all(&mut self) -> impl Iterator<Item = Replica> {
        self.schedule = Schedule::default();
        std::mem::take(&mut self.running)
            .into_values()
            .map(|it| *it)
    }

    pub fn get(&self, server: &ServerId) -> Option<&Replica> {
        self.running.get(server).map(Box::as_ref)
    }

    pub fn values(&self) -> impl Iterator<Item = &Replica> + Clone {
        self.running.values().map(Box::as_ref)
    }

    /// For changes that affect no timer. Others need [`Replicas::run`].
    pub fn get_mut(&mut self, server: &ServerId) -> Option<&mut Replica> {
        self.running.get_mut(server).map(Box::as_mut)
    }

    pub fn values_mut(&mut self) -> impl Iterator<Item = &mut Replica> {
        self.running.values_mut().map(Box::as_mut)
    }

    /// Runs an operation on a replica, if it exists, and reschedules it. A panic becomes an error.
    pub fn run(
        &mut self,
        server: ServerId,
        operation: impl FnOnce(&mut Replica) -> Result<(), Fatal>,
    ) -> Result<(), Fatal> {
        let Some(replica) = self.running.get_mut(&server) else {
            return Ok(());
        };
        let result = thread::contain(|| operation(replica).map(|()| replica.current_slot()));
        let slot = result.map_err(|why| Fatal::Panicked(server, why))??;
        let before = std::mem::replace(&mut replica.slot, slot);
        self.schedule.update(server, before, slot);
        Ok(())
    }

    pub fn schedule(&self) -> &Schedule {
        &self.schedule
    }

    /// See [`Schedule::next_turn`].
    pub fn next_turn(&mut self, now: Time) -> Option<ServerId> {
        self.schedule.next_turn(now)
    }

    pub fn awake(&self) -> impl Iterator<Item = &Replica> + Clone {
        self.schedule.awake().filter_map(|it| self.get(&it))
    }

    /// Returns the replicas that this heartbeat attends to: those that are awake, a share of the
    /// resting ones, and a few others in rotation. A host that is behind attends to all of them in rotation.
    pub fn next_attended(&mut self, now: Time) -> Vec<ServerId> {
        // The directory is always awake, and has the lowest id.
        let (rotated, awake) = match self.schedule.is_behind(now) {
            true => (TICKS_MAX, 1),
            false => (ROTATED, usize::MAX),
        };
        let rotation = self.running.range(self.rotated..).chain(&self.running);
        let mut servers = Vec::from_iter(rotation.map(|(id, _)| *id).take(rotated + 1));
        self.rotated = servers.pop().unwrap_or(ServerId::DIRECTORY);
        servers.extend(self.schedule.awake().take(awake));
        self.heartbeats += 1;
        let is_due = |it: &ServerId| it.0 % RESTING_PERIOD == self.heartbeats % RESTING_PERIOD;
        servers.extend(self.schedule.resting().filter(is_due).take(awake));
        servers.sort_unstable();
        servers.dedup();
        servers
    }

    pub fn assert_invariants(&self) {
        for (server, replica) in &self.running {
            assert_eq!(replica.entry.id, *server);
            assert!(
                !self.opening.contains(server),
                "{server} runs, so its store is not opened again"
            );
            replica.assert_invariants();
        }
        self.schedule
            .assert_lists(self.running.iter().map(|(server, it)| (*server, it.slot)));
    }
}

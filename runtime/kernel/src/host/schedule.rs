//! Indexes of a host's replicas, so that its periodic work does not grow with the number of quiet ones.
//!
//! A request or a message wakes a quiet replica at once. News that concerns all replicas, such as
//! the loss of a host, only *disturbs* them. They then wake in turns, a limited number at a time, so
//! that thousands of elections cannot delay the servers that clients are calling.
//!
//! A host is *crowded* if more replicas are awake than one round ticks. It may then lack the processor
//! time for their heartbeats, and late heartbeats would cause elections, which take more time still.
//! So the driver gives ticks only a share of its time, and a replica's clock stands still while its
//! tick is overdue. Heartbeats and timeouts thus slow down together.

use crate::host::failure_detector::HEARTBEAT;
use cmsl_base::clock::Time;
use cmsl_base::identity::ServerId;
use cmsl_base::sorted::SortedMap;
use std::collections::BTreeSet;
use std::time::Duration;

/// Maximum number of replicas that have a turn at the same time.
pub(super) const TURNS_MAX: usize = 64;
/// A turn ends when its replica is quiet again, or after this long.
const TURN: Duration = Duration::from_secs(2);
/// While the host is behind with its ticks, a turn grows by this multiple of their delay. The clocks of
/// the replicas are that much slower, and waking further ones would slow them down even more.
const TURN_PER_DELAY: u32 = 160;
/// Maximum number of replicas that one round ticks.
pub(super) const TICKS_MAX: usize = 64;

/// A replica's position in the indexes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Slot {
    pub wake: Time,
    pub activity: Activity,
}

impl Slot {
    /// The slot of a replica that is in no index.
    pub const NONE: Self = Self {
        wake: Time::NEVER,
        activity: Activity::Quiet,
    };
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Activity {
    Awake,
    /// Quiet, and waiting for a turn.
    Disturbed(Urgency),
    /// Quiet, but it has had work so recently that the host still attends to it.
    Resting,
    Quiet,
}

/// The order in which disturbed replicas get their turns.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Urgency {
    /// A timer has been due since this time.
    Timer(Time),
    /// A call would have to wait for an election or a membership change.
    Unavailable,
    Available,
}

#[derive(Debug, Default)]
pub(super) struct Schedule {
    timers: BTreeSet<(Time, ServerId)>,
    awake: BTreeSet<ServerId>,
    resting: BTreeSet<ServerId>,
    disturbed: BTreeSet<(Urgency, ServerId)>,
    /// The start of each turn.
    turns: SortedMap<ServerId, Time>,
}

impl Schedule {
    /// Moves a replica from one slot to another.
    pub fn update(&mut self, server: ServerId, from: Slot, to: Slot) {
        if from.wake != to.wake {
            self.timers.remove(&(from.wake, server));
            if to.wake != Time::NEVER {
                self.timers.insert((to.wake, server));
            }
        }
        if from.activity == to.activity {
            return;
        }
        match from.activity {
            Activity::Awake => {
                self.awake.remove(&server);
                self.turns.remove(&server);
            }
            Activity::Disturbed(urgency) => drop(self.disturbed.remove(&(urgency, server))),
            Activity::Resting => drop(self.resting.remove(&server)),
            Activity::Quiet => {}
        }
        match to.activity {
            Activity::Awake => drop(self.awake.insert(server)),
            Activity::Disturbed(urgency) => drop(self.disturbed.insert((urgency, server))),
            Activity::Resting => drop(self.resting.insert(server)),
            Activity::Quiet => {}
        }
    }

    /// Asserts that the indexes list exactly these replicas, in these slots.
    pub fn assert_lists(&self, slots: impl Iterator<Item = (ServerId, Slot)>) {
        let mut expected = Self::default();
        slots.for_each(|(server, slot)| expected.update(server, Slot::NONE, slot));
        assert!(self.timers == expected.timers, "each replica has its timer");
        assert!(
            (&self.awake, &self.resting) == (&expected.awake, &expected.resting)
                && self.disturbed == expected.disturbed,
            "each replica is listed under its activity"
        );
        assert!(self.turns.len() <= TURNS_MAX);
    }

    /// Returns the time of the earliest timer.
    pub fn wake(&self) -> Time {
        self.timers.first().map_or(Time::NEVER, |(at, _)| *at)
    }

    pub fn is_crowded(&self) -> bool {
        self.awake.len() > TICKS_MAX
    }

    /// Whether the host is crowded, and a tick is more than a heartbeat late.
    pub fn is_behind(&self, now: Time) -> bool {
        self.is_crowded() && now.since(self.wake()) > HEARTBEAT
    }

    /// Returns the replicas that this round ticks: those whose timers have expired first.
    pub fn due(&self, now: Time) -> Vec<ServerId> {
        let due = self.timers.iter().take_while(|(at, _)| *at <= now);
        due.map(|(_, server)| *server).take(TICKS_MAX).collect()
    }

    pub fn awake(&self) -> impl Iterator<Item = ServerId> + Clone + '_ {
        self.awake.iter().copied()
    }

    pub fn resting(&self) -> impl Iterator<Item = ServerId> + '_ {
        self.resting.iter().copied()
    }

    /// Whether no replica is waiting for a turn.
    pub fn is_calm(&self) -> bool {
        self.disturbed.is_empty()
    }

    /// Gives a turn to the next disturbed replica, if there is room. The caller must wake it.
    pub fn next_turn(&mut self, now: Time) -> Option<ServerId> {
        let (_, server) = *self.disturbed.first()?;
        if self.turns.len() >= TURNS_MAX {
            let turn = match self.is_behind(now) {
                true => TURN + now.since(self.wake()) * TURN_PER_DELAY,
                false => TURN,
            };
            self.turns.retain(|_, start| now.since(*start) < turn);
        }
        (self.turns.len() < TURNS_MAX).then(|| {
            self.turns.insert(server, now);
            server
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn slot(activity: Activity) -> Slot {
        Slot {
            activity,
            ..Slot::NONE
        }
    }

    #[test]
    fn crowded_host_ticks_the_most_overdue_replicas_first() {
        let mut schedule = Schedule::default();
        let at = |milliseconds| Time::ZERO + Duration::from_millis(milliseconds);
        for number in 1..=100 {
            assert_eq!(schedule.is_behind(at(1000)), number > 65);
            let (wake, activity) = (at(100 - number), Activity::Awake);
            schedule.update(ServerId(number), Slot::NONE, Slot { wake, activity });
        }
        assert!(!schedule.is_behind(at(50)));
        let expected = Vec::from_iter((37..=100).rev().map(ServerId));
        assert_eq!(schedule.due(at(1000)), expected);
    }

    #[test]
    fn turns_last_longer_while_ticks_are_late() {
        let mut schedule = Schedule::default();
        let at = |seconds| Time::ZERO + Duration::from_secs(seconds);
        let disturbed = slot(Activity::Disturbed(Urgency::Available));
        (1..=200).for_each(|it| schedule.update(ServerId(it), Slot::NONE, disturbed));
        while let Some(server) = schedule.next_turn(Time::ZERO) {
            schedule.update(server, disturbed, slot(Activity::Awake));
        }
        let ticks_at = |seconds| Slot {
            wake: at(seconds),
            activity: Activity::Awake,
        };
        schedule.update(ServerId::DIRECTORY, Slot::NONE, ticks_at(59));
        assert_eq!(schedule.next_turn(at(60)), None);
        schedule.update(ServerId::DIRECTORY, ticks_at(59), ticks_at(199));
        assert_eq!(schedule.next_turn(at(200)), Some(ServerId(65)));
    }

    #[test]
    fn disturbed_replicas_wake_in_turns_with_unavailable_servers_first() {
        let mut schedule = Schedule::default();
        let disturbed = |server: ServerId| match server.0 {
            200 => slot(Activity::Disturbed(Urgency::Unavailable)),
            _ => slot(Activity::Disturbed(Urgency::Available)),
        };
        for server in (1..=200).map(ServerId) {
            schedule.update(server, Slot::NONE, disturbed(server));
        }
        let woken = |schedule: &mut Schedule, now| {
            let next = || {
                let server = schedule.next_turn(now)?;
                schedule.update(server, disturbed(server), slot(Activity::Awake));
                Some(server.0)
            };
            Vec::from_iter(std::iter::from_fn(next))
        };
        let first = Vec::from_iter([200].into_iter().chain(1..64));
        assert_eq!(woken(&mut schedule, Time::ZERO), first);
        schedule.update(ServerId(7), slot(Activity::Awake), Slot::NONE);
        assert_eq!(woken(&mut schedule, Time::ZERO), [64]);
        assert_eq!(woken(&mut schedule, Time::ZERO + TURN).len(), TURNS_MAX);
    }
}

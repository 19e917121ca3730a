//! Checks what a member's pause for a spare may delay.

use super::at;
use super::pair::{ID, Pair};
use crate::logical::{Heartbeat, Mark, Member};
use crate::{Input, LogIndex, MayServe, Protocol, ReplicaId, Request, RequestId};

/// Reads, snapshots, backups and `inspect` all wait for the end of the command.
#[test]
fn pause_does_not_delay_the_end_of_a_command() {
    let mut pair = Pair::running();
    let pace = &mut pair.replicas[0].pace;
    (0..120).for_each(|beat| pace.beat(Some(LogIndex(beat)), true, at(beat * 50)));
    assert!(pace.is_pausing());
    pair.finish(0);
    let member = &pair.replicas[0];
    assert_eq!(member.executor.running_command(), None);
    assert_eq!(member.executor.log_index(), LogIndex(1));
    assert!(member.capture().open_call.is_none());
}

/// Returns a pair that has executed ten commands, and is running the next one.
fn busy_pair() -> Pair {
    let mut pair = Pair::running();
    for sequence in 2..12 {
        (0..2).for_each(|member| pair.finish(member));
        let request = Request {
            id: RequestId { sequence, ..ID },
            acknowledged: sequence - 1,
            call: [1].into(),
        };
        pair.step(0, Input::Request(request));
        pair.run_for(400);
    }
    assert_eq!(pair.replicas[0].executor.log_index(), LogIndex(10));
    pair
}

/// Whether the first member pauses after 3 s with a spare that advances but stays behind.
fn pauses(mut pair: Pair, is_slow: bool) -> bool {
    for beat in 0..60 {
        let member = &mut pair.replicas[0];
        let spare = Heartbeat {
            member: Member {
                replica_id: ReplicaId(2),
                incarnation: 1,
            },
            mark: Mark {
                number: LogIndex(beat / 10),
                hash: 0,
            },
            is_slow,
            stops: false,
            ..member.heartbeat()
        };
        member.epochs.wanted.insert(ReplicaId(2));
        member.epochs.hear(spare, member.now);
        pair.run_for(50);
    }
    assert!(pair.replicas[0].member.is_some());
    pair.replicas[0].pace.is_pausing()
}

#[test]
fn member_pauses_for_a_healthy_spare() {
    assert!(pauses(busy_pair(), false));
}

/// It admits no spare, and has only 5 s to execute its backlog and save a snapshot.
#[test]
fn stopping_member_does_not_pause() {
    let mut pair = busy_pair();
    (0..2).for_each(|member| pair.step(member, Input::MayServe(MayServe::HandOver)));
    assert!(!pauses(pair, false));
}

/// Such a spare may not join even after it has caught up.
#[test]
fn member_does_not_pause_for_a_spare_with_a_slow_disk() {
    assert!(!pauses(busy_pair(), true));
}

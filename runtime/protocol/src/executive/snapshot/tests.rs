//! Tests of taking snapshots and of transferring them in pieces.

use super::*;
use crate::executive::harness::{Harness, bytes, command, id, messages, reply, up_to};

use crate::executive::transfer::REQUESTS_MAX;
use crate::executive::{Entry, EntryKind};
use crate::offered::SNAPSHOT_BYTES_MAX;
use crate::{Bytes, Input, ReplicaId};
use cmsl_base::wire::checksum;
use std::time::Duration;

fn shared(log_index: u64) -> Shared {
    Shared {
        last: CommandId {
            ballot: Ballot::ZERO.above(ReplicaId(1)),
            log_index: LogIndex(log_index),
        },
        time: Time::from_nanos(7),
        sessions: Sessions::default(),
        journal: Journal::default(),
        configuration: None,
        state: b"the state".to_vec().into(),
    }
}

fn encoded(shared: &Shared) -> Vec<u8> {
    shared.parts().concat()
}

/// Returns a piece of the snapshot at `log_index`. Snapshots at different indexes have different
/// bytes.
fn piece(log_index: u64, from: usize, to: usize) -> Message {
    let all = encoded(&shared(log_index));
    Message::Snapshot {
        log_index: LogIndex(log_index),
        offset: from as u64,
        total: all.len() as u64,
        piece: Bytes::from(&all[from..to.min(all.len())]),
    }
}

/// Returns the log index and offset of each requested piece.
fn asked(out: Vec<Output>) -> Vec<(u64, u64)> {
    let asked = messages(out, |message| {
        matches!(message, Message::MoreSnapshot { .. })
    });
    asked
        .into_iter()
        .filter_map(|message| match message {
            Message::MoreSnapshot {
                log_index, offset, ..
            } => Some((log_index.0, offset)),
            _ => None,
        })
        .collect()
}

fn installs(out: &[Output]) -> bool {
    out.iter()
        .any(|output| matches!(output, Output::Install { .. }))
}

/// Returns a replica that has received the first ten bytes of the snapshot at index 5 from replica
/// 1.
fn receiving() -> Harness {
    let mut bench = Harness::new(3);
    assert_eq!(asked(bench.deliver(1, &piece(5, 0, 10))), [(5, 10)]);
    bench
}

#[test]
fn pieces_are_assembled_in_order() {
    let mut bench = receiving();
    assert_eq!(asked(bench.deliver(1, &piece(5, 10, 20))), [(5, 20)]);
    let out = bench.deliver(1, &piece(5, 20, usize::MAX));
    let installed = Output::Install {
        log_index: LogIndex(5),
        state: b"the state".to_vec().into(),
    };
    assert!(out.contains(&installed), "{out:?}");
    assert_eq!(bench.replica.last_committed(), LogIndex(5));
    // Receiving the whole snapshot again has no effect.
    assert_eq!(bench.deliver(1, &piece(5, 0, usize::MAX)), []);
}

/// A piece that is a duplicate, comes from another sender or belongs to another snapshot is
/// ignored, and the transfer continues.
#[test]
fn out_of_sequence_piece_is_ignored() {
    let total = encoded(&shared(5)).len() as u64;
    let longer = Message::Snapshot {
        log_index: LogIndex(5),
        offset: 10,
        total: total + 1,
        piece: bytes("piece"),
    };
    let strangers = [
        (1, piece(5, 0, 10)),
        (1, piece(5, 5, 15)),
        (1, piece(5, 11, 20)),
        (1, piece(6, 10, 20)),
        (1, longer),
        (2, piece(5, 10, 20)),
        (2, piece(5, 0, 20)),
        (2, piece(4, 0, 20)),
    ];
    for (from, stranger) in strangers {
        let mut bench = receiving();
        assert_eq!(bench.deliver(from, &stranger), [], "{stranger:?}");
        assert_eq!(asked(bench.deliver(1, &piece(5, 10, 20))), [(5, 20)]);
        assert!(installs(&bench.deliver(1, &piece(5, 20, usize::MAX))));
    }
}

/// A later snapshot, or a different one from the same sender, replaces the one being transferred.
#[test]
fn different_snapshot_restarts_the_transfer() {
    for (from, log_index) in [(1, 6), (2, 6), (1, 4)] {
        let mut bench = receiving();
        assert_eq!(
            asked(bench.deliver(from, &piece(log_index, 0, 12))),
            [(log_index, 12)]
        );
        assert!(installs(
            &bench.deliver(from, &piece(log_index, 12, usize::MAX))
        ));
        assert_eq!(bench.replica.last_committed(), LogIndex(log_index));
    }
}

#[test]
fn obsolete_or_oversized_snapshot_aborts_the_transfer() {
    let too_large = Message::Snapshot {
        log_index: LogIndex(6),
        offset: 0,
        total: SNAPSHOT_BYTES_MAX + 1,
        piece: bytes("piece"),
    };
    for end in [piece(0, 0, 10), too_large] {
        let mut bench = receiving();
        assert_eq!(bench.deliver(1, &end), []);
        assert!(bench.replica.snapshots.incoming.is_none());
    }
    let largest = Message::Snapshot {
        log_index: LogIndex(6),
        offset: 0,
        total: SNAPSHOT_BYTES_MAX,
        piece: bytes("piece"),
    };
    let mut bench = Harness::new(3);
    assert_eq!(asked(bench.deliver(1, &largest)), [(6, 5)]);
}

/// A replica that has just requested a piece sends no second request. Once the snapshot is
/// complete, it immediately requests the commands that follow.
#[test]
fn catch_up_resumes_after_the_snapshot_is_installed() {
    let mut bench = receiving();
    let frontier = up_to(9);
    assert_eq!(bench.deliver(2, &Message::Success { frontier }), []);
    assert!(installs(&bench.deliver(1, &piece(5, 10, usize::MAX))));
    let out = bench.deliver(2, &Message::Success { frontier });
    let first = LogIndex(6);
    assert_eq!(messages(out, |_| true), [Message::CatchUp { first }]);
}

/// A truncated or invalid snapshot is not installed.
#[test]
fn undecodable_snapshot_is_dropped() {
    let mut bench = receiving();
    assert_eq!(bench.deliver(1, &piece(5, 10, 10)), []);
    assert!(bench.replica.snapshots.incoming.is_none());
    assert_eq!(bench.replica.garbage, 1);
    let out = bench.deliver(1, &piece(5, 0, usize::MAX));
    assert!(installs(&out));
}

#[test]
fn unanswered_transfer_starts_over() {
    let mut bench = receiving();
    let frontier = up_to(9);
    // Count the request that was sent in response to the first piece.
    let mut questions = 1;
    loop {
        bench.now = bench.now + Duration::from_millis(50);
        let out = bench.deliver(2, &Message::Success { frontier });
        let catch_up = messages(out.clone(), |message| {
            matches!(message, Message::CatchUp { .. })
        });
        if !catch_up.is_empty() {
            let first = LogIndex(1);
            assert_eq!(catch_up, [Message::CatchUp { first }]);
            break;
        }
        questions += asked(out).len() as u32;
    }
    assert_eq!(questions, REQUESTS_MAX);
}

/// The replica that is asked for the rest may have an older snapshot, and the original sender may
/// never return.
#[test]
fn transfer_can_switch_to_an_older_snapshot_of_another_replica() {
    let mut bench = Harness::new(3);
    assert_eq!(asked(bench.deliver(1, &piece(6, 0, 10))), [(6, 10)]);
    // Replica 2 has not been asked yet.
    assert_eq!(asked(bench.deliver(2, &piece(5, 0, 10))), []);
    let frontier = up_to(9);
    let mut begun = Vec::new();
    while begun.is_empty() {
        bench.now = bench.now + Duration::from_millis(50);
        assert!(bench.now.since(Time::ZERO) < Duration::from_secs(5));
        let question = bench.deliver(1, &Message::Success { frontier });
        let is_asked =
            |output: &Output| matches!(output, Output::Send { to, .. } if *to == ReplicaId(2));
        if question.iter().any(is_asked) {
            begun = asked(bench.deliver(2, &piece(5, 0, 10)));
            assert_eq!(begun, [(5, 10)]);
        }
    }
}

/// Any replica with the same snapshot resumes where the first sender stopped.
#[test]
fn another_replica_resumes_the_transfer() {
    let mut bench = receiving();
    let (frontier, before) = (up_to(9), bench.now);
    let sum = checksum(&[&encoded(&shared(5))[..10]]);
    let question = |out: Vec<Output>| {
        out.into_iter().find_map(|output| match output {
            Output::Send { to, message } => Some((to, Message::from_bytes(&message).unwrap())),
            _ => None,
        })
    };
    loop {
        bench.now = bench.now + Duration::from_millis(50);
        let out = bench.deliver(1, &Message::Success { frontier });
        let Some((to, more)) = question(out) else {
            continue;
        };
        let (log_index, offset) = (LogIndex(5), 10);
        assert_eq!(
            more,
            Message::MoreSnapshot {
                log_index,
                offset,
                sum
            }
        );
        if to == ReplicaId(2) {
            break;
        }
    }
    assert!(bench.now.since(before) < Duration::from_secs(1));
    assert!(installs(&bench.deliver(2, &piece(5, 10, usize::MAX))));
}

/// The receiver's prefix is useless if the sender encoded the snapshot differently.
#[test]
fn checksum_mismatch_restarts_the_transfer() {
    let mut bench = Harness::new(3);
    bench.replica.config.settings.piece_bytes = 10;
    let now = bench.now;
    let parts = shared(5).parts();
    bench.replica.snapshots.keep(LogIndex(5), &parts, now);
    let more = Message::MoreSnapshot {
        log_index: LogIndex(5),
        offset: 10,
        sum: 1,
    };
    assert_eq!(
        messages(bench.deliver(1, &more), |_| true),
        [piece(5, 0, 10)]
    );
}

/// A newer snapshot does not evict one that a peer is still copying.
#[test]
fn a_snapshot_is_kept_while_it_is_copied() {
    let mut bench = Harness::new(3);
    bench.replica.config.settings.piece_bytes = 10;
    let now = bench.now;
    let snapshots = |bench: &mut Harness, log_index| {
        let (now, parts) = (bench.now, shared(log_index).parts());
        bench
            .replica
            .snapshots
            .keep(LogIndex(log_index), &parts, now);
    };
    snapshots(&mut bench, 5);
    let more = Message::MoreSnapshot {
        log_index: LogIndex(5),
        offset: 10,
        sum: checksum(&[&encoded(&shared(5))[..10]]),
    };
    for (log_index, expected) in [(6, 5), (7, 5)] {
        let told = messages(bench.deliver(1, &more), |_| true);
        assert_eq!(told, [piece(5, 10, 20)]);
        snapshots(&mut bench, log_index);
        let told = messages(bench.deliver(1, &more), |_| true);
        assert_eq!(told, [piece(expected, 10, 20)]);
    }
    bench.now = now + Duration::from_secs(60);
    snapshots(&mut bench, 8);
    assert_eq!(
        messages(bench.deliver(1, &more), |_| true),
        [piece(8, 0, 10)]
    );
}

#[test]
fn piece_starts_at_the_requested_offset() {
    let mut bench = Harness::new(3);
    bench.replica.config.settings.piece_bytes = 10;
    let all = encoded(&shared(5));
    let total = all.len();
    let own = Part::from(b"what is no part of it".to_vec());
    let saved: Vec<Part> = shared(5).parts().into_iter().chain([own]).collect();
    let now = bench.now;
    bench.replica.snapshots.keep(LogIndex(5), &saved, now);
    let mut told = |log_index, offset| {
        let log_index = LogIndex(log_index);
        let before = usize::try_from(offset).unwrap_or(total).min(total);
        let more = Message::MoreSnapshot {
            log_index,
            offset,
            sum: checksum(&[&all[..before]]),
        };
        messages(bench.deliver(1, &more), |_| true)
    };
    let last = total / 10 * 10;
    for (log_index, offset, begin, end) in [
        (5, 0, 0, 10),
        (5, 10, 10, 20),
        (5, last as u64, last, total),
        (5, total as u64, total, total),
        (5, u64::MAX, total, total),
        (4, 10, 0, 10),
    ] {
        assert_eq!(told(log_index, offset), [piece(5, begin, end)]);
    }
}

/// Returns the log indexes of the snapshots to be taken, and of those to be saved.
fn snapshots(out: &[Output]) -> (Vec<u64>, Vec<u64>) {
    let (mut taken, mut saved) = (Vec::new(), Vec::new());
    for output in out {
        match output {
            Output::TakeSnapshot { log_index } => taken.push(log_index.0),
            Output::SaveSnapshot { log_index, .. } => saved.push(log_index.0),
            _ => {}
        }
    }
    (taken, saved)
}

/// A snapshot is due once the commands committed since the last one reach both the configured size
/// and the size of that snapshot. Only one is taken at a time.
#[test]
fn a_snapshot_is_taken_when_enough_was_committed() {
    let mut bench = Harness::new(3);
    bench.replica.config.settings.log_keep = 0;
    bench.replica.config.settings.snapshot_bytes = 2 * command(1).size();
    let committed = |bench: &mut Harness, log_index| {
        let (commands, frontier) = (vec![command(log_index)], up_to(log_index));
        snapshots(&bench.deliver(1, &Message::Commands { commands, frontier }))
    };
    let taken = |bench: &mut Harness, log_index, bytes| {
        let (log_index, state) = (LogIndex(log_index), vec![0; bytes].into());
        snapshots(&bench.step(Input::SnapshotTaken { log_index, state }))
    };
    assert_eq!(committed(&mut bench, 1), (vec![], vec![]));
    assert_eq!(committed(&mut bench, 2), (vec![2], vec![]));
    // No second snapshot starts while one is pending, and a result for another index is ignored.
    assert_eq!(committed(&mut bench, 3), (vec![], vec![]));
    assert_eq!(committed(&mut bench, 4), (vec![], vec![]));
    assert_eq!(taken(&mut bench, 3, 0), (vec![], vec![]));
    assert_eq!(taken(&mut bench, 2, 200), (vec![], vec![2]));
    assert_eq!(bench.replica.log.base(), LogIndex(2));
    // The snapshot exceeds 200 bytes, so the next one is due after four commands.
    assert_eq!(committed(&mut bench, 5), (vec![], vec![]));
    assert_eq!(committed(&mut bench, 6), (vec![6], vec![]));
    assert_eq!(taken(&mut bench, 6, 0), (vec![], vec![6]));
    assert_eq!(taken(&mut bench, 6, 0), (vec![], vec![]));
}

/// A replica that installs a snapshot can answer retries of the requests in it, so nothing is
/// executed twice.
#[test]
fn snapshot_includes_the_session_table() {
    let mut shared = shared(5);
    let entry = Entry {
        id: id(1),
        acknowledged: 0,
        what: EntryKind::Done {
            reply: bytes("answer"),
            delta: bytes("change"),
        },
    };
    let limits = Harness::new(1).replica.config.settings.sessions;
    shared.sessions.committed(LogIndex(5), &entry, limits);
    let all = Bytes::from(encoded(&shared));
    let whole = Message::Snapshot {
        log_index: LogIndex(5),
        offset: 0,
        total: all.len() as u64,
        piece: all,
    };
    let mut bench = Harness::new(3);
    assert!(installs(&bench.deliver(1, &whole)));
    assert_eq!(bench.ask(id(1)), [reply(id(1), "answer")]);
}

#[test]
fn replica_that_cannot_take_a_snapshot_compacts_with_the_leaders() {
    let mut bench = Harness::new(3);
    bench.replica.config.settings.log_keep = 0;
    let (commands, frontier) = ((1..=3).map(command).collect(), up_to(3));
    bench.deliver(1, &Message::Commands { commands, frontier });
    let ballot = Ballot::ZERO.above(ReplicaId(1));
    bench.deliver(1, &Message::Confirm { ballot, round: 1 });
    assert_eq!(
        snapshots(&bench.deliver(1, &piece(2, 0, usize::MAX))),
        (vec![], vec![])
    );
    assert_eq!(asked(bench.step(Input::SnapshotSkipped)), [(3, 0)]);
    let out = bench.deliver(1, &piece(2, 0, usize::MAX));
    assert_eq!(
        (snapshots(&out), installs(&out)),
        ((vec![], vec![2]), false)
    );
    let kept = [2, 3].map(|log_index| bench.replica.committed(LogIndex(log_index)).is_some());
    assert_eq!(kept, [false, true]);
}

#[test]
fn commands_that_were_encoded_early_give_the_same_snapshot() {
    let saved = |committed: &[Arc<Command>]| Saved {
        shared: shared(5),
        last_tried: Ballot::ZERO,
        next_ballot: Ballot::ZERO,
        votes: Vec::new(),
        committed: committed.to_vec(),
        peer_state: Ballot::ZERO.above(ReplicaId(1)),
    };
    let commands: Vec<_> = (6..60_000).map(command).collect();
    let whole = saved(&commands).parts().concat();
    for (early, has_more_parts) in [(0, false), (3, false), (commands.len() - 1, true)] {
        let mut tail = Tail::default();
        commands[..early].iter().for_each(|it| tail.push(it));
        let parts = saved(&commands[early..]).parts_with(tail);
        assert_eq!(parts.len() > 3, has_more_parts);
        assert!(parts.concat() == whole, "with {early} early commands");
    }
}

//! Tests of the map's rules that the simulation of whole clusters reaches rarely or not at all.

use super::*;
use crate::blob::{
    Change, Command, Commit, Condition, Failure, HostStates, Id, Query, Reply, SizeChange, Tags,
};
use cmsl_base::clock::Time;
use cmsl_base::identity::{VERSION_MAX, VERSION_MIN};
use std::time::Duration;

const EPOCH: u64 = 7;
const STRIPE: u64 = 2 << 20;
const DONE: Reply = Reply::Done { is_pinned: false };

/// Runs a command at this second, and checks that a snapshot restores the resulting state.
fn run_at(map: &mut Map, second: u64, command: &Command) -> Reply {
    let (updates, reply) = map.decide(
        command,
        Time::ZERO + Duration::from_secs(second),
        EPOCH,
        VERSION_MAX,
    );
    updates.into_iter().for_each(|update| map.apply(update));
    assert_eq!(Map::from_bytes(&map.to_bytes()).as_ref(), Ok(&*map));
    reply
}

fn run(map: &mut Map, command: &Command) -> Reply {
    run_at(map, 0, command)
}

/// Returns a commit that writes a new stripe of a blob to these hosts.
fn write(blob: u64, stripe: u64, hosts: [u16; 3]) -> Command {
    let id = Id {
        epoch: EPOCH,
        count: 1,
    };
    let fragments = hosts.map(|host| Fragment::At(HostId(host), id)).into();
    let (expected, entry) = (
        Id::default(),
        Some(Entry {
            stamp: id,
            fragments,
        }),
    );
    let changes = vec![Change {
        stripe,
        expected,
        entry,
    }];
    let size = SizeChange::AtLeast((stripe + 1) * STRIPE);
    Command::Commit(Commit {
        blob,
        id,
        changes,
        size,
    })
}

/// Returns a 2+1 store with an open epoch, in which blob 1 has the name "a" and two stripes.
fn sample() -> Map {
    let mut map = Map::new(Layout::new(2, 1));
    run(&mut map, &Command::Create("a".to_owned()));
    run(&mut map, &Command::OpenEpoch { is_pin: false });
    assert_eq!(run(&mut map, &write(1, 0, [0, 1, 2])), DONE);
    assert_eq!(run(&mut map, &write(1, 1, [1, 2, 3])), DONE);
    map
}

fn hosts(reachable: &[u16], lost: &[u16]) -> HostStates {
    let set = |hosts: &[u16]| hosts.iter().copied().map(HostId).collect();
    HostStates {
        reachable: set(reachable),
        leaving: set(&[]),
        lost: set(lost),
    }
}

#[test]
fn a_draft_replaces_a_blob_when_it_is_published() {
    let mut map = sample();
    assert_eq!(run(&mut map, &Command::Draft(EPOCH)), Reply::Number(2));
    run(&mut map, &write(2, 0, [0, 1, 2]));
    assert!(map.list("").eq([("a", 2 * STRIPE)]));
    let name = "a".to_owned();
    assert_eq!(run(&mut map, &Command::Publish { blob: 2, name }), DONE);
    run_at(&mut map, 61, &Command::Expire);
    assert!(map.list("").eq([("a", STRIPE)]));
    assert_eq!(map.stripes.len(), 1);
    assert_eq!(
        map.answer(&Query::Removed(vec![1, 2]), Time::ZERO),
        Reply::Numbers(vec![1])
    );
}

#[test]
fn a_draft_is_removed_with_its_epoch() {
    let mut map = sample();
    run(&mut map, &Command::Draft(EPOCH));
    run_at(&mut map, 30, &write(2, 0, [0, 1, 2]));
    run_at(&mut map, 89, &Command::Expire);
    assert_eq!(map.census().bytes, 3 * STRIPE);
    run_at(&mut map, 91, &Command::Expire);
    assert_eq!(map.census().bytes, 2 * STRIPE);
    assert_eq!(
        run_at(&mut map, 91, &write(1, 2, [0, 1, 2])),
        Reply::Conflict
    );
}

#[test]
fn a_full_map_refuses_new_stripes_until_a_blob_is_removed() {
    let mut map = sample();
    map.name_bytes += 48 << 20;
    for command in [write(1, 2, [0, 1, 2]), Command::Create("b".to_owned())] {
        let (updates, reply) = map.decide(&command, Time::ZERO, 0, VERSION_MAX);
        assert!(updates.is_empty() && matches!(reply, Reply::Failed(Failure::Exhausted(_))));
    }
    assert_eq!(
        map.decide(&Command::Remove("a".to_owned()), Time::ZERO, 0, VERSION_MAX)
            .1,
        DONE
    );
}

#[test]
fn the_census_counts_the_losses_that_the_weakest_stripe_survives() {
    let health = |hosts| {
        let health = sample().census().health(&hosts);
        (health.survives, health.unreadable, health.pending)
    };
    assert_eq!(health(hosts(&[0, 1, 2, 3], &[])), (1, 0, 0));
    assert_eq!(health(hosts(&[1, 2, 3], &[])), (0, 0, 0));
    assert_eq!(health(hosts(&[1, 2, 3], &[0])), (0, 0, 1));
    assert_eq!(health(hosts(&[2, 3], &[0, 1])), (0, 1, 3));
}

#[test]
fn a_restored_map_has_its_data_on_one_host_and_no_drafts() {
    let mut map = sample();
    run(&mut map, &Command::Draft(EPOCH));
    run(&mut map, &write(2, 0, [0, 1, 2]));
    let mut map = map.restored(HostId(5));
    let health = map.census().health(&hosts(&[5], &[]));
    assert_eq!(
        (health.survives, health.unreadable, health.pending),
        (0, 0, 4)
    );
    assert!(!map.is_open(EPOCH));
    assert_eq!(
        run(&mut map, &Command::Create("b".to_owned())),
        Reply::Number(3)
    );
}

#[test]
fn damaged_fragments_keep_their_host_and_are_retried_if_the_stripe_needs_them() {
    let mut map = sample();
    run(&mut map, &Command::Drain(HostId(0)));
    let stripe = map.stripe(StripeKey { blob: 1, stripe: 0 });
    let mut is_drained = Vec::new();
    for (host, name) in stripe.stored(cmsl_base::identity::ServerId(1)).take(2) {
        run(&mut map, &Command::Damaged(host, vec![name]));
        is_drained.push(map.census().is_drained(HostId(0)));
    }
    assert_eq!(is_drained, [true, false]);
    let all = hosts(&[0, 1, 2, 3], &[]);
    assert!(map.census().may_repair(&all) && !map.census().has_repair_for(HostId(1), &all));
    assert!(!map.census().may_repair(&hosts(&[2, 3], &[])));
}

#[test]
fn pins_are_limited_and_expire_after_the_clock_is_set_back() {
    let (mut map, pin) = (sample(), Command::OpenEpoch { is_pin: true });
    for number in 100..200 {
        let (updates, _) = map.decide(
            &pin,
            Time::ZERO + Duration::from_secs(1000),
            number,
            VERSION_MAX,
        );
        updates.into_iter().for_each(|update| map.apply(update));
    }
    assert_eq!(map.pins, 64);
    run(&mut map, &Command::Expire);
    assert!(map.pins == 0 && map.is_open(EPOCH));
}

#[test]
fn tag_changes_with_every_write_in_any_cluster_version_but_not_with_a_repair() {
    let mut map = Map::new(Layout::new(2, 1));
    run(&mut map, &Command::Create("a".to_owned()));
    run(&mut map, &Command::OpenEpoch { is_pin: false });
    let mut seen = vec![map.tag(1).unwrap()];
    let mut commit = |count, size, version| {
        let (id, expected) = (
            Id {
                epoch: EPOCH,
                count,
            },
            map.stripe(StripeKey { blob: 1, stripe: 0 }).entry.stamp,
        );
        let entry = Some(Entry {
            stamp: id,
            fragments: vec![Fragment::At(HostId(0), id); 3],
        });
        let changes = vec![Change {
            stripe: 0,
            expected,
            entry,
        }];
        let command = Command::Commit(Commit {
            blob: 1,
            id,
            changes,
            size,
        });
        let (updates, reply) = map.decide(&command, Time::ZERO, 0, version);
        assert_eq!(reply, DONE);
        updates.into_iter().for_each(|update| map.apply(update));
        assert_eq!(map.restored(HostId(0)).tag(1), map.tag(1));
        (map.tag(1).unwrap(), map.blobs[&1].tag.is_some())
    };
    // The last write is that of a new leader which has not learnt of the later version.
    for (count, version) in (1..).zip([
        VERSION_MIN,
        VERSION_MIN,
        VERSION_MAX,
        VERSION_MAX,
        VERSION_MIN,
    ]) {
        let (tag, is_recorded) = commit(count, SizeChange::AtLeast(1), version);
        assert!(
            !seen.contains(&tag) && is_recorded == (count > 2),
            "{count}"
        );
        seen.push(tag);
    }
    assert_eq!(
        seen.last(),
        Some(&commit(6, SizeChange::None, VERSION_MAX).0)
    );
}

#[test]
fn condition_is_checked_when_a_draft_is_published() {
    let mut map = sample();
    let (old, name) = (map.tag(1).unwrap(), "a".to_owned());
    let condition = Condition {
        among: Some(Tags::Listed(vec![old])),
        not_among: None,
    };
    for (draft, expected) in [(2, DONE), (3, Reply::Conflict)] {
        assert_eq!(run(&mut map, &Command::Draft(EPOCH)), Reply::Number(draft));
        let (name, condition, draft) = (name.clone(), condition.clone(), Some(draft));
        assert_eq!(
            run(
                &mut map,
                &Command::Conditional {
                    name,
                    condition,
                    draft
                }
            ),
            expected
        );
    }
    assert_eq!(
        run(
            &mut map,
            &Command::Conditional {
                name,
                condition,
                draft: None
            }
        ),
        Reply::Conflict
    );
    assert_eq!(map.find("a"), Ok(2));
}

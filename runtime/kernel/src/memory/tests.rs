//! Tests of the reserve, with made-up measurements.

use super::*;
use MemoryPressure::{Critical, Low, Normal, Short};

const SENDER: Sender = Sender {
    cluster: 1,
    host: HostId(0),
};

/// A measurement under a limit of 1,000 MiB, with a margin of 100 MiB.
fn reading(used_mib: u64) -> MemoryReading {
    MemoryReading {
        source: MemorySource::Cgroup,
        limit_bytes: 1000 << 20,
        used_bytes: Some(used_mib << 20),
        free_bytes: (1000 - used_mib) << 20,
        margin_bytes: 100 << 20,
        resident_bytes: 0,
        is_encoding: false,
    }
}

fn respond(memory: &mut Memory, reading: MemoryReading, response: Response) -> Vec<Effect> {
    let mut effects = Vec::new();
    memory.measured(HostId(0), "a".to_owned(), reading, response, &mut effects);
    effects
}

fn measure(memory: &mut Memory, reading: MemoryReading) -> MemoryPressure {
    respond(memory, reading, Response::Refuse);
    memory.own().unwrap().pressure
}

fn resize(memory: &mut Memory, server: u64, mib: u64) -> Vec<Effect> {
    let (state_bytes, held_bytes, mut effects) = (mib << 20, mib << 20, Vec::new());
    memory.record(
        ServerId(server),
        Usage {
            state_bytes,
            held_bytes,
        },
        &mut effects,
    );
    effects
}

#[test]
fn warning_precedes_the_shortage_and_levels_end_above_their_thresholds() {
    let memory = &mut Memory::default();
    let levels = [700, 701, 901, 951, 880, 860, 650, 630].map(|mib| measure(memory, reading(mib)));
    assert_eq!(
        levels,
        [Normal, Low, Short, Critical, Short, Low, Low, Normal]
    );
}

#[test]
fn shrinking_ends_a_shortage_although_the_allocator_keeps_the_memory() {
    let memory = &mut Memory::default();
    resize(memory, 1, 140);
    assert_eq!(measure(memory, reading(500)), Short);
    resize(memory, 1, 1);
    assert_eq!(measure(memory, reading(500)), Normal);
}

#[test]
fn shrinking_ends_a_shortage_although_the_address_space_stays_mapped() {
    let memory = &mut Memory::default();
    let mapped = MemoryReading {
        source: MemorySource::Rlimit,
        ..reading(800)
    };
    resize(memory, 1, 20);
    assert_eq!(measure(memory, mapped), Short);
    resize(memory, 1, 0);
    assert_eq!(measure(memory, mapped), Low);
}

#[test]
fn state_of_small_objects_reserves_room_for_its_decoded_size() {
    let memory = &mut Memory::default();
    let resident = MemoryReading {
        resident_bytes: 520 << 20,
        ..reading(520)
    };
    resize(memory, 1, 40);
    assert_eq!(measure(memory, resident), Short);
    resize(memory, 1, 0);
    assert_eq!(measure(memory, resident), Normal);
}

#[test]
fn many_small_states_add_up_until_they_are_deleted() {
    let memory = &mut Memory::default();
    (0..300).for_each(|server| drop(resize(memory, server, 1)));
    assert_eq!(measure(memory, reading(600)), Short);
    (0..300).for_each(|server| _ = memory.forget(ServerId(server)));
    assert_eq!(measure(memory, reading(600)), Normal);
    assert_eq!(memory.own().unwrap().reserve_bytes, 100 << 20);
}

#[test]
fn growth_is_reported_before_the_next_measurement_if_peers_can_read_it() {
    let memory = &mut Memory::default();
    assert!(respond(memory, reading(10), Response::Refuse).is_empty());
    respond(memory, reading(10), Response::RefuseAndReport(SENDER));
    let effects = resize(memory, 1, 180);
    assert!(matches!(
        effects[..],
        [Effect::Log(..), Effect::Heartbeat(_)]
    ));
    assert_eq!(memory.own().unwrap().pressure, Short);
}

#[test]
fn snapshot_in_progress_causes_no_shortage() {
    let memory = &mut Memory::default();
    resize(memory, 1, 150);
    assert_eq!(measure(memory, reading(400)), Low);
    let encoding = MemoryReading {
        is_encoding: true,
        ..reading(550)
    };
    assert_eq!(measure(memory, encoding), Low);
    assert_eq!(measure(memory, reading(550)), Critical);
}

#[test]
fn host_that_refuses_nothing_still_warns() {
    let memory = &mut Memory::default();
    let effects = respond(memory, reading(990), Response::None);
    assert!(matches!(effects[..], [Effect::Log(Level::Warning, _)]));
    assert_eq!(memory.own().unwrap().pressure, Low);
    assert_eq!(memory.call_bytes_max(), u64::MAX);
}

#[test]
fn embedded_host_estimates_its_use_from_its_states() {
    let memory = &mut Memory::default();
    let budget = MemoryReading {
        used_bytes: None,
        ..reading(0)
    };
    assert_eq!(measure(memory, budget), Normal);
    resize(memory, 1, 151);
    assert_eq!(measure(memory, budget), Short);
}

#[test]
fn reports_are_awaited_from_the_moment_that_the_cluster_version_has_them() {
    let (mut memory, mut catalogue) = (Memory::default(), Catalogue::default());
    measure(&mut memory, reading(0));
    let fits = |catalogue: &Catalogue| {
        let room = memory.room([HostId(1)].into_iter(), catalogue);
        room.fits(ServerId(1), HostId(1))
    };
    assert!(fits(&catalogue));
    catalogue.version.active = MEMORY_VERSION;
    assert!(!fits(&catalogue));
}

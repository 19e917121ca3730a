//! A sample host status with its fields populated, and sample messages about space limits.

use std::time::Duration;

use cmsl_runtime::identity::{HostId, Reads, Replication, ServerId};
use cmsl_runtime::message::{ToClient, ToKernel};
use cmsl_runtime::status::{
    Care, DiskSpace, HostStatus, MemorySpace, MemoryStatus, ReplicaStatus, Running, ServerStatus,
    StoreReport, StoreStatus, WriteTimes,
};
use cmsl_runtime::transport::Carrier;
use cmsl_runtime::wire::Wire;

use super::{hosts, request};

/// The status of cluster version 4.
pub(super) fn with_memory() -> Vec<u8> {
    let mut memory = MemoryStatus::default();
    memory.space = Some(MemorySpace::default());
    memory.state_bytes = vec![(ServerId(3), 4096)];
    let memory = Some(memory);
    ToClient::Status(Box::new(HostStatus { memory, ..status() })).to_bytes()
}

pub(super) fn status() -> HostStatus {
    HostStatus {
        versions: Default::default(),
        byzantine: None,
        memory: None,
        health: None,
        process: None,
        cluster: 7,
        initial_hosts: vec!["a".to_owned()],
        main: Some(cmsl_runtime::status::MainStatus {
            running: Some(Duration::from_secs(3)),
            exits: 2,
        }),
        program: "96d98a9a12ee5c66".to_owned(),
        version: "0.1.0".to_owned(),
        clock: cmsl_runtime::status::ClockStatus {
            difference: -7,
            skew: Duration::from_micros(8),
            is_synchronised: true,
        },
        writes: WriteTimes {
            usual: Duration::from_millis(1),
            slowest: Duration::from_secs(2),
            waiting: Duration::ZERO,
        },
        disk: Some(DiskSpace {
            free_bytes: 5 << 30,
            total_bytes: 20 << 30,
            reserve_bytes: 64 << 20,
            is_full: false,
        }),
        stores: vec![StoreReport {
            server: ServerId(4),
            status: Some(StoreStatus {
                data_fragments: 4,
                check_fragments: 2,
                blobs: 3,
                bytes: 5 << 30,
                survives: 1,
                unreadable_stripes: 6,
                pending_fragments: 7,
                rebuilt_fragments: 8,
                holders: vec![HostId(0), HostId(1)],
            }),
            care: Care::Rebuilding,
        }],
        me: HostId(1),
        absence: Some("away".to_owned()),
        hosts: hosts(),
        carriers: vec![(HostId(0), Carrier::Udp)],
        servers: vec![ServerStatus {
            server: ServerId(3),
            class: "store".to_owned(),
            name: Some("main".to_owned()),
            tolerance: 1,
            protocol: Replication::Logical,
            durable: true,
            hosts: vec![HostId(0), HostId(1)],
            coming: vec![HostId(2)],
            reads: Reads::Latest,
            is_turns: false,
        }],
        replicas: vec![ReplicaStatus {
            audit: None,
            server: ServerId(3),
            leads: true,
            votes: false,
            outdated: true,
            unreadable: Some(cmsl_runtime::status::Unreadable {
                reason: "why".to_owned(),
                surplus: vec!["long store::extra".to_owned()],
                stored: 10,
            }),
            ballot: 4,
            issued: 5,
            leader_changes: 6,
            syncs: 7,
            state_hash: Some([8; 32]),
            hears: vec![HostId(1)],
            has_quorum: true,
            waiting: 9,
            is_quiet: true,
            waiting_calls: 11,
            request_ids: cmsl_runtime::status::RequestIds {
                count: 13,
                bytes: 700,
                budget_bytes: 1 << 20,
                window_seconds: Some(14),
            },
            timers: 12,
            interrupted: None,
            stands_still_until: Some("2031-01-02T03:04:05.678Z".to_owned()),
            running: Some(Running {
                method: "add".to_owned(),
                request: request().id,
                age: Duration::from_secs(3),
                calls: vec![ServerId(4)],
            }),
        }],
    }
}

/// Returns the messages about compaction and oversized calls.
pub(super) fn about_space() -> [Vec<u8>; 3] {
    let compacted = ToClient::Compacted {
        data_bytes: 1 << 20,
        skipped: vec![ServerId(3)],
        without_room: vec![(ServerId(4), 5 << 20)],
    };
    let too_large = ToClient::TooLarge {
        request: request(),
        why: "too large".to_owned(),
    };
    [
        ToKernel::Compact.to_bytes(),
        compacted.to_bytes(),
        too_large.to_bytes(),
    ]
}

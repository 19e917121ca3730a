//! What a host says about itself, with something in every field.

use std::time::Duration;

use cmsl_runtime::identity::{HostId, Replication, ServerId};
use cmsl_runtime::status::{HostStatus, ReplicaStatus, Running, ServerStatus, WriteTimes};
use cmsl_runtime::transport::Carrier;

use super::{hosts, request};

pub(super) fn status() -> HostStatus {
    HostStatus {
        program: "96d98a9a12ee5c66".to_owned(),
        version: "0.1.0".to_owned(),
        writes: WriteTimes {
            usual: Duration::from_millis(1),
            slowest: Duration::from_secs(2),
            waiting: Duration::ZERO,
        },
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
        }],
        replicas: vec![ReplicaStatus {
            server: ServerId(3),
            leads: true,
            votes: false,
            outdated: false,
            ballot: 4,
            issued: 5,
            leader_changes: 6,
            syncs: 7,
            state_hash: Some([8; 32]),
            hears: vec![HostId(1)],
            has_quorum: true,
            waiting: 9,
            running: Some(Running {
                method: "add".to_owned(),
                request: request().id,
                age: Duration::from_secs(3),
                calls: vec![ServerId(4)],
            }),
        }],
    }
}

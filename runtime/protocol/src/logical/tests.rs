//! Tests of each layer in isolation. `tests/laboratory` tests the layers together.

mod abandon;
mod backup;
mod damage;
mod decline;
mod epoch;
mod executor;
mod link;
mod local_reads;
mod order;
mod outdated;
mod pace;
mod pair;

use super::Stamp;
use crate::ReplicaId;
use cmsl_base::clock::Time;
use std::time::Duration;

fn at(millis: u64) -> Time {
    Time::ZERO + Duration::from_millis(millis)
}

fn stamp(time: u64, replica_id: u16) -> Stamp {
    let replica_id = ReplicaId(replica_id);
    Stamp { time, replica_id }
}

//! Makes the protocol's state machine of one replica.

use super::host::{Kept, Stored};
use crate::clock::Time;
use crate::protocol::executive::{Config, Configuration, Executive, Recovered};
use crate::protocol::multicast::{self, Group, Logical, Member, Storage};
use crate::protocol::{Output, Protocol, ReplicaId};
use std::sync::Arc;

/// Changes the usual settings of a protocol.
pub type Configure = Arc<dyn Fn(&mut Config) + Send + Sync>;

/// What a machine is told at its start.
pub(super) struct MachineOptions {
    pub me: ReplicaId,
    /// Those with which the group was made.
    pub replica_ids: Vec<ReplicaId>,
    /// Those that may know more if this one is not among them.
    pub contacts: Vec<ReplicaId>,
    pub seed: u64,
    pub kept: Kept,
    pub configure: Configure,
    /// None for the protocol `executive`.
    pub logical: Option<LogicalOptions>,
}

/// What the protocol `logical` is told besides.
pub(super) struct LogicalOptions {
    pub group: Group,
    pub incarnation: u64,
    pub build: u64,
    pub volatile: bool,
    pub receive_packets: usize,
}

/// The machine, and what is to be done at once.
pub(super) fn machine(
    options: MachineOptions,
    stored: Stored,
    now: Time,
) -> Result<(Box<dyn Protocol>, Vec<Output>), String> {
    let configuration = Configuration::new(options.replica_ids)
        .ok_or_else(|| "a group of no or too many hosts".to_owned())?;
    let mut config = Config::new(options.me, configuration);
    config.contacts = options.contacts;
    config.voter = options.kept == Kept::All;
    config.is_recovering = options.kept == Kept::Copy;
    (options.configure)(&mut config);
    let recovered = Recovered {
        snapshot: stored.snapshot,
        records: stored.records,
    };
    let mut outputs = Vec::new();
    if let Some(logical) = options.logical {
        let config = multicast::Config {
            me: Member {
                replica_id: options.me,
                incarnation: logical.incarnation,
            },
            group: logical.group,
            build: logical.build,
            storage: match options.kept {
                _ if logical.volatile => Storage::Volatile,
                Kept::All => Storage::Whole,
                Kept::Copy => Storage::Copied,
                Kept::Lost => Storage::Lost,
            },
            receive_packets: logical.receive_packets,
            limits: config,
        };
        let machine = Logical::recover(config, options.seed, now, &recovered, &mut outputs)
            .map_err(|damaged| damaged.to_string())?;
        return Ok((Box::new(machine), outputs));
    }
    let machine = Executive::recover(config, options.seed, now, &recovered, &mut outputs)
        .map_err(|damaged| damaged.to_string())?;
    Ok((Box::new(machine), outputs))
}

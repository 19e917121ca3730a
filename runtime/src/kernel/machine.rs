//! Creates the protocol state machine of a replica.

use super::host::{Kept, Stored};
use crate::clock::Time;
use crate::protocol::executive::{Config, Configuration, Executive, Recovered};
use crate::protocol::multicast::{self, Group, Logical, Member, Storage};
use crate::protocol::{Output, Protocol, ReplicaId};
use std::sync::Arc;

/// Hook that overrides the default protocol settings.
pub type Configure = Arc<dyn Fn(&mut Config) + Send + Sync>;

/// Startup configuration of a state machine.
pub(super) struct MachineOptions {
    pub me: ReplicaId,
    /// The replicas with which the server was created.
    pub replica_ids: Vec<ReplicaId>,
    /// The replicas to ask for the current membership if this one is not an initial member.
    pub contacts: Vec<ReplicaId>,
    pub seed: u64,
    pub kept: Kept,
    pub configure: Configure,
    /// `None` for `protocol executive`.
    pub logical: Option<LogicalOptions>,
}

/// Additional configuration for `protocol logical`.
pub(super) struct LogicalOptions {
    pub group: Group,
    pub incarnation: u64,
    pub build: u64,
    pub volatile: bool,
    pub receive_packets: usize,
}

/// Recovers a state machine from `stored`. Returns it with its initial outputs.
pub(super) fn machine(
    options: MachineOptions,
    stored: Stored,
    now: Time,
) -> Result<(Box<dyn Protocol>, Vec<Output>), String> {
    let configuration = Configuration::new(options.replica_ids)
        .ok_or_else(|| "the group has no hosts, or too many".to_owned())?;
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

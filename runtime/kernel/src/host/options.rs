//! The configuration with which a host starts.

use super::{ByzantineOptions, Peer};
use crate::replication::Starter;
use cmsl_base::identity::{HostId, JoinState, Secret};
use cmsl_base::sorted::SortedMap;
use cmsl_object::ServerClass;
use std::time::Duration;

/// Startup configuration of a host.
pub struct HostOptions {
    pub me: HostId,
    /// All hosts known before the directory has been read.
    pub peers: SortedMap<HostId, Peer>,
    /// Number of hosts that bootstrapped the cluster. Their ids count up from 0.
    pub initial_hosts: u16,
    /// The server classes that this host can run.
    pub classes: &'static [ServerClass],
    /// Fingerprint of the program that defines `classes`.
    pub fingerprint: &'static str,
    /// The classes of the program that wrote this host's data under release 0.1.0.
    pub first_classes: Vec<String>,
    /// Whether the operator has declared the source code unchanged since release 0.2.0 ran it.
    pub assumes_unchanged: bool,
    /// The ids of the program versions that have run on this host's data folder. See `code_of`.
    pub programs: Vec<u64>,
    /// Whether all state is kept in memory only.
    pub volatile: bool,
    /// The join state stored in the data folder.
    pub join_state: JoinState,
    /// The finalized cluster version stored in the data folder.
    pub version: u16,
    /// The running time after which this host lets a later cluster version be finalized. `None` leaves
    /// that to the operator.
    pub finalize_after: Option<Duration>,
    /// The cluster id to use if this host bootstraps a cluster.
    pub new_cluster: u128,
    /// Random value chosen at each start. It identifies this run of the host and seeds its
    /// randomness.
    pub incarnation: u64,
    /// An unnamed server is deleted after the client program that created it has been disconnected
    /// for this long.
    pub orphan_after: Duration,
    /// The replicas of a host move to other hosts after it has been unreachable for this long.
    pub replace_after: Duration,
    /// Leaders and replicas move for balance once the cluster has been calm for this long. `None` turns
    /// that off.
    pub balance_after: Option<Duration>,
    /// If set, all other hosts are removed from the cluster once they are lost and have no replicas.
    pub permanent_hosts: Option<Vec<String>>,
    /// This host's key. Methods that run here use it to call other servers.
    pub key: Option<Secret>,
    /// Whether every call is logged.
    pub logs_calls: bool,
    /// Capacity of the UDP receive buffer, in packets.
    pub receive_packets: usize,
    /// Starts the state machines of the replicas.
    pub starter: Starter,
    /// `None` unless the cluster is Byzantine.
    pub byzantine: Option<ByzantineOptions>,
}

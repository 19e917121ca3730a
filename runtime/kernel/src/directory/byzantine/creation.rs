//! The creation of servers in a Byzantine cluster.
//!
//! A server with `model byzantine` gets a replica on every host. So does one with a weaker model, which
//! is then *promoted*. Only a *plain* server, which has one replica in memory, runs on a single host.

use super::super::placement::{HostLoad, PlacementRequest, place};
use super::super::{Change, Directory, Entry, entry, invalid};
use crate::replication::{ProtocolRecord, byzantine_obstacle, is_byzantine_protocol};
use cmsl_base::identity::{
    Configuration, HostId, MIXED_MODELS_VERSION, PublicKey, Reads, Replication, ServerId,
};
use cmsl_client::call::directory::{DirectoryReply, Model, ServerSpec};
use cmsl_object::ServerClass;
use std::sync::Arc;

/// The entries of the new servers, or the reason why there are none.
type Created = Result<Vec<Entry>, DirectoryReply>;

/// Returns the reply and the change for the outcome of a creation.
pub(super) fn decision(created: Created) -> (DirectoryReply, Change) {
    match created {
        Ok(entries) => {
            let reply = DirectoryReply::Created(entries.iter().map(|it| it.id).collect());
            let change = Change {
                begin: entries.into_iter().map(Arc::new).collect(),
                ..Change::default()
            };
            (reply, change)
        }
        Err(reply) => (reply, Change::default()),
    }
}

fn exhausted(spec: &ServerSpec, why: &str) -> DirectoryReply {
    DirectoryReply::Exhausted(format!("server {}: {why}", spec.class))
}

impl Directory {
    /// Creates servers that have a replica on every host.
    pub(super) fn create_everywhere(&self, spec: &ServerSpec, owner: Option<u128>) -> Created {
        // A method that an upgrade waits for can use its new server only under the old build. All
        // replicas execute this call with the same build, so they choose the same configuration.
        let (build, roster) = (self.shared().build, &self.live.roster);
        let all = roster.configurations.iter().map(|it| &it.configuration);
        let running = all.rev().find(|it| Some(it.build) == build);
        let Some(configuration) = running.or(roster.current()) else {
            return invalid("the cluster has no configuration; repeat `kernel configure`");
        };
        let about = self.class_of(spec)?;
        let is_promoted = spec.model != Model::Byzantine;
        if is_promoted && self.live.version.active < MIXED_MODELS_VERSION {
            let why = "until `kernel finalize` has raised its version, this Byzantine cluster runs only \
                       servers with model byzantine";
            return Err(exhausted(spec, why));
        }
        self.check_store(spec)?;
        let spec = &if is_promoted {
            promoted(spec)
        } else {
            spec.clone()
        };
        if let Some(why) = obstacle(spec, about, configuration) {
            let lead = match is_promoted {
                true => "a Byzantine cluster runs it as if it had model byzantine, and ",
                false => "",
            };
            return Err(exhausted(spec, &format!("{lead}{why}")));
        }
        self.check_name(spec, about)?;
        let ids = (self.live.next()..).take(spec.count.max(1) as usize);
        let protocol = ProtocolRecord::byzantine(spec.protocol, configuration.epoch)
            .created_under(self.live.version.active);
        let protocol = if is_promoted {
            protocol.promoted()
        } else {
            protocol
        };
        let new = |id| Entry {
            hosts: configuration.hosts.iter().map(|host| host.id).collect(),
            protocol: protocol.clone(),
            ..unplaced(id, spec, owner)
        };
        Ok(ids.map(new).collect())
    }

    /// Creates plain servers on some of the `offered` hosts, each given with its incarnation.
    pub(super) fn create_plain(
        &self,
        spec: &ServerSpec,
        owner: Option<u128>,
        creator: PublicKey,
        offered: &[(HostId, u64)],
    ) -> Created {
        let about = self.class_of(spec)?;
        // The clients of these classes talk to several replicas.
        let is_predefined = about.is_turns() || about.coder().is_some();
        if !spec.is_plain() || is_predefined || self.live.version.active < MIXED_MODELS_VERSION {
            return self.create_everywhere(spec, owner);
        }
        self.check_name(spec, about)?;
        let incarnation = |id: HostId| Some(offered.iter().find(|(host, _)| *host == id)?.1);
        let members = self
            .live
            .roster
            .current()
            .into_iter()
            .flat_map(|it| &it.hosts);
        let loads = Vec::from_iter(members.map(|host| HostLoad {
            id: host.id,
            alive: incarnation(host.id).is_some(),
            replicas: self.live.load(host.id),
        }));
        let wanted = PlacementRequest {
            servers: spec.count.max(1) as usize,
            replicas: 1,
            preferred: &spec.hosts,
            disjoint: spec.disjoint,
            alive_only: true,
        };
        let hosts = place(wanted, &loads).map_err(|_| exhausted(spec, "no host is reachable"))?;
        let new = |(id, host)| Entry {
            hosts: vec![host],
            protocol: ProtocolRecord::plain(incarnation(host).unwrap_or(0), creator),
            reads: Reads::Latest,
            ..unplaced(id, spec, owner)
        };
        Ok((self.live.next()..)
            .zip(hosts.into_iter().flatten())
            .map(new)
            .collect())
    }

    /// Returns the plain servers whose hosts the configuration lacks.
    pub(super) fn plain_servers_outside(&self, configuration: &Configuration) -> Vec<ServerId> {
        let is_outside = |it: &&Arc<Entry>| {
            it.creator().is_some() && it.hosts.iter().all(|id| configuration.host(*id).is_none())
        };
        self.live
            .entries()
            .filter(is_outside)
            .map(|it| it.id)
            .collect()
    }
}

fn unplaced(id: u64, spec: &ServerSpec, owner: Option<u128>) -> Entry {
    Arc::unwrap_or_clone(entry(ServerId(id), spec, owner, None, Vec::new(), &[]))
}

/// Returns the properties with which `protocol bft` gives at least the guarantees of `spec`.
fn promoted(spec: &ServerSpec) -> ServerSpec {
    ServerSpec {
        model: Model::Byzantine,
        protocol: Replication::default(),
        reads: Reads::Latest,
        durable: true,
        ..spec.clone()
    }
}

/// Returns the reason why a server with `model byzantine` cannot run under this configuration.
fn obstacle(
    spec: &ServerSpec,
    class: &ServerClass,
    configuration: &Configuration,
) -> Option<String> {
    let (tolerance, hosts) = (configuration.tolerance, configuration.hosts.len());
    Some(if !is_byzantine_protocol(spec.protocol) {
        format!(
            "protocol {} does not tolerate hosts that lie",
            spec.protocol.name()
        )
    } else if spec.reads == Reads::Any {
        "model byzantine cannot have reads any, which trusts a single replica".to_owned()
    } else if !spec.durable {
        "model byzantine needs a durable server, because replicas must remember their votes"
            .to_owned()
    } else if spec.tolerance > u32::from(tolerance) {
        format!(
            "tolerance {} needs {} hosts and a cluster that was started with --byzantine {0}, \
             not {tolerance}",
            spec.tolerance,
            3 * u64::from(spec.tolerance) + 1
        )
    } else if let Some(why) = byzantine_obstacle(spec.protocol, class, configuration) {
        why
    } else if spec.replicas as usize > hosts {
        format!("{} hosts are needed, {hosts} available", spec.replicas)
    } else if class.calls_rust || class.unreplicable {
        "model byzantine runs methods on every host, so they cannot call `extern` code".to_owned()
    } else {
        return None;
    })
}

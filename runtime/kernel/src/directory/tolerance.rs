//! Changing the tolerance of a running server.
//!
//! The directory records only the new tolerance and the target number of replicas. The host that leads
//! it then adds or removes replicas, as it does when it moves them.

use super::{Change, Directory, Entry, TooFewHosts, exhausted};
use cmsl_base::identity::ServerId;
use cmsl_client::call::directory::{DirectoryReply, ServerSpec};
use cmsl_protocol::REPLICAS_MAX;

impl Directory {
    /// Without `replicas`, a lower tolerance gets as few replicas as it needs, and any other keeps at
    /// least those that the server has.
    pub(super) fn set_tolerance(
        &self,
        server: ServerId,
        tolerance: u32,
        replicas: Option<u32>,
    ) -> Result<(DirectoryReply, Change), DirectoryReply> {
        let missing = || DirectoryReply::Invalid(format!("there is no {server}"));
        let entry = self.live.entry(server).ok_or_else(missing)?;
        let invalid = |why| DirectoryReply::Invalid(format!("server {}: {why}", entry.class));
        if entry.layout().is_some() && tolerance != entry.tolerance {
            let why =
                "the tolerance of a blob store is fixed; create another store, and copy the blobs";
            return Err(invalid(why.to_owned()));
        }
        let before = u32::from(self.live.replicas(entry));
        let kept = (tolerance >= entry.tolerance).then_some(before);
        let spec = ServerSpec {
            class: entry.class.clone(),
            replicas: replicas.or(kept).unwrap_or(0),
            tolerance,
            protocol: entry.protocol.kind(),
            reads: entry.reads,
            durable: entry.durable,
            ..ServerSpec::default()
        };
        let protocol = entry.policy().with_tolerance(entry, tolerance);
        let protocol = protocol.map_err(invalid)?;
        let target = self.check(&spec)?.replicas;
        if let Some(replicas) = replicas.filter(|replicas| *replicas < target) {
            return Err(invalid(format!(
                "tolerance {tolerance} needs at least {target} replicas, not {replicas}"
            )));
        }
        let (needed, available) = (target as usize, self.shared().hosts.len());
        if target > before && needed > available.min(REPLICAS_MAX) {
            let available = available.min(REPLICAS_MAX);
            return Err(exhausted(&spec, TooFewHosts { needed, available }));
        }
        let replicas = u16::try_from(target).unwrap_or(u16::MAX);
        let mut moves = self.live.moves_or_first(entry);
        moves.replicas = replicas;
        if !self.live.numbers_moves() {
            // A pending addition must finish, because the new replicas may already be needed for a quorum.
            moves.coming.take_if(|coming| coming.hosts.is_empty());
        } else if target != before {
            moves.cancel();
        }
        let entry = Entry {
            tolerance,
            protocol,
            ..Entry::clone(entry)
        };
        let change = Change {
            moves: vec![(server, Some(moves))],
            ..Change::of_entry(entry)
        };
        Ok((DirectoryReply::Replicas(replicas), change))
    }
}

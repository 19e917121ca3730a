//! Ends the moves of servers in memory that have lost their majority.
//!
//! Such a server survives only if its log has already made the move's target a member. Until the move ends,
//! no host can tell callers that the state is lost, and without a majority the log cannot end it. So a
//! target that is still no member is *stranded*. It discards its replica for good, which makes the loss
//! certain, and then reports that the move has changed nothing.

use super::Host;
use crate::directory::{Catalogue, Entry};
use crate::effect::Effect;
use crate::replica::Replica;
use cmsl_base::identity::{HostId, ServerId};
use cmsl_client::call::directory::DirectoryCall;

/// The number of heartbeats for which a target waits for the news that it is a member.
const PATIENCE_BEATS: u32 = 40;

impl Host {
    /// Whether a server in memory would have a majority after its pending move, without the host `except`.
    pub(super) fn may_survive_move(
        &self,
        entry: &Entry,
        catalogue: &Catalogue,
        except: Option<HostId>,
    ) -> bool {
        let pending = catalogue.coming(entry.id).filter(|_| !entry.durable);
        pending.is_some_and(|pending| {
            let may_have_state = |host: &&HostId| {
                let incarnation = self.known_incarnation(**host);
                let is_same = incarnation == 0
                    || pending.is_for(**host, incarnation)
                    || entry.policy().has_replica(entry, **host, incarnation);
                is_same && Some(**host) != except && !catalogue.members().is_removed(**host)
            };
            let members = pending.applied_to(&entry.hosts);
            2 * members.iter().filter(may_have_state).count() > members.len()
        })
    }

    /// Discards the replicas that have been stranded for long enough, and returns their reports. Called at each
    /// heartbeat.
    pub(super) fn end_stranded_moves(&mut self, effects: &mut Vec<Effect>) -> Vec<DirectoryCall> {
        let stranded: Vec<_> = {
            let catalogue = &self.shared().committed;
            let moving = catalogue.index.moving.iter();
            moving
                .filter_map(|it| Some((*it, self.report_if_stranded(*it, catalogue)?)))
                .collect()
        };
        let (before, mut reports) = (std::mem::take(&mut self.planning.stranded), Vec::new());
        for (server, report) in stranded {
            let beats = before.get(&server).map_or(1, |beats| beats + 1);
            if beats < PATIENCE_BEATS {
                self.planning.stranded.insert(server, beats);
                continue;
            }
            self.replicas.mark_lost(server);
            if let Some(replica) = self.remove_replica(server) {
                replica.leave(effects);
                effects.push(Effect::Close(server));
            }
            reports.push(report);
        }
        reports
    }

    fn report_if_stranded(&self, server: ServerId, catalogue: &Catalogue) -> Option<DirectoryCall> {
        let (entry, me) = (
            catalogue.entry(server).filter(|it| !it.durable)?,
            self.options.me,
        );
        let number = catalogue.moves(server)?.number;
        let is_member = |it: &Replica| {
            it.protocol_status().last_move.number >= number && it.group().contains(&me)
        };
        let is_stranded = catalogue
            .coming(server)?
            .is_for(me, self.options.incarnation)
            && self.has_lost_majority(entry, catalogue)
            && !self.may_survive_move(entry, catalogue, Some(me))
            && !self.replicas.get(&server).is_some_and(is_member);
        is_stranded.then(|| DirectoryCall::MoveEnded {
            server,
            number,
            hosts: entry.hosts.clone(),
        })
    }
}

//! The messages that a host receives from other hosts: whether to believe them, and where they go.

use super::Host;
use crate::effect::Effect;
use crate::fatal::Fatal;
use crate::host::failure_detector::ProgramId;
use cmsl_base::clock::Time;
use cmsl_base::identity::HostId;
use cmsl_client::message::ToPeer;

impl Host {
    pub(super) fn on_peer_message(
        &mut self,
        from: HostId,
        message: &[u8],
        now: Time,
        effects: &mut Vec<Effect>,
    ) -> Result<(), Fatal> {
        let known = ToPeer::with_sender(message).ok();
        let known = known.filter(|(sender, _)| sender.host == from);
        let Some((sender, message)) = known else {
            effects.push(Effect::DropPeer(from));
            return Ok(());
        };
        if !self.peers.contains_key(&from) {
            return Ok(());
        }
        // Only a sender with this cluster's id can hold replicas of its servers. Any other sender
        // counts as unreachable, and its replication messages are ignored.
        let belongs = sender.cluster != 0 && sender.cluster == self.cluster();
        let mut changed = belongs && self.detector.heard(from, now);
        if belongs
            && let ToPeer::Group {
                server,
                message: [_, ..],
                ..
            } = message
        {
            self.incidents.note_message(server, from);
        }
        let is_byzantine = self.byzantine.is_some();
        match message {
            ToPeer::Configuration(signed) => self.heard_configuration(signed, now, effects)?,
            // In a Byzantine cluster, one host's word removes nobody and proves no divergence.
            ToPeer::NameTaken
            | ToPeer::Removed
            | ToPeer::Callers { .. }
            | ToPeer::Block(..)
            | ToPeer::Blocked(_)
            | ToPeer::FindCalls(..)
            | ToPeer::FoundCalls(..)
            | ToPeer::Rest { .. }
            | ToPeer::State(_)
                if is_byzantine => {}
            // A plain server has no replica on another host.
            ToPeer::Group { server, .. } | ToPeer::Quiet { server, .. }
                if is_byzantine
                    && self
                        .replicas
                        .get(&server)
                        .is_some_and(|it| !it.entry.is_voted()) => {}
            ToPeer::Directory(signed) if is_byzantine => {
                self.take_proposal(&signed, now, effects)?
            }
            ToPeer::NameTaken => self.name_is_taken(from, effects),
            ToPeer::Removed => self.is_removed(from, effects),
            ToPeer::Heartbeat(beat) if !belongs => self.on_peer_join_state(from, beat.join_state),
            ToPeer::Group { .. }
            | ToPeer::Quiet { .. }
            | ToPeer::Rest { .. }
            | ToPeer::Directory(_)
            | ToPeer::Memory(..)
            | ToPeer::Callers { .. }
            | ToPeer::Block(..)
            | ToPeer::Blocked(_)
            | ToPeer::FindCalls(..)
            | ToPeer::FoundCalls(..)
            | ToPeer::State(_)
                if !belongs => {}
            ToPeer::Group { .. } | ToPeer::Rest { .. } if self.space.is_disk_behind() => {}
            ToPeer::Directory(call) => self.ask_directory(call, now, effects)?,
            ToPeer::State(mark) => self.compare(from, *mark, effects)?,
            ToPeer::Memory(space, capacity) => self.heard_memory(from, space, capacity),
            ToPeer::Block(server, message, may_forward) => {
                self.hear_of_block(from, server, *message, may_forward, now, effects)?;
            }
            ToPeer::Blocked(methods) => self.seen.deadlocks.heard(from, methods, now),
            ToPeer::FindCalls(server, search) => self.answer_search(from, server, search, effects),
            ToPeer::FoundCalls(server, search, found) => {
                if let Some(replica) = self.replicas.get(&server) {
                    replica.progress().note_found(search, from, &found);
                }
            }
            ToPeer::Callers { server, numbers } => {
                if let Some(replica) = self.replicas.get_mut(&server) {
                    replica.heard_of_callers(&numbers);
                }
            }
            ToPeer::Heartbeat(beat) => {
                let (incarnation, fingerprint, code) = (beat.incarnation, beat.program, beat.code);
                self.balancing.heard(from, beat.leads);
                self.upgrade.peers.insert(from, beat.versions);
                self.stopping.heard(from, beat.stop);
                self.disks.heard(from, beat.short_disk);
                self.expire_memory(from, incarnation);
                self.time
                    .clocks
                    .heard(from, incarnation, self.options.me, &beat.clock, now);
                let at = beat.at.filter(|_| !is_byzantine);
                changed |= at.is_some_and(|at| self.record_peer_address(from, &at, effects));
                self.on_peer_join_state(from, beat.join_state);
                self.heard_owners(from, beat.owners, now);
                let program = ProgramId { fingerprint, code };
                changed |= self.detector.record_incarnation(from, incarnation, program);
            }
            ToPeer::Group {
                server,
                offer: Some(_),
                ..
            } if !self.replicas.contains_key(&server) => {
                let message = ToPeer::Quiet {
                    server,
                    token: None,
                }
                .sent_by(self.sender());
                effects.push(Effect::Tell { to: from, message });
            }
            ToPeer::Group {
                server,
                message,
                offer,
            } => {
                self.visit(server, now, effects, |replica, cx| {
                    replica.receive(from, message, offer, cx)
                })?;
            }
            ToPeer::Rest {
                server,
                token,
                message,
            } => self.visit(server, now, effects, |replica, cx| {
                replica.follow_rest(from, token, message, cx)
            })?,
            ToPeer::Quiet { server, token } => {
                self.visit(server, now, effects, |replica, cx| {
                    replica.peer_is_quiet(from, token, cx);
                    Ok(())
                })?
            }
        }
        if changed {
            self.hosts_changed(now, effects)
        } else {
            Ok(())
        }
    }
}

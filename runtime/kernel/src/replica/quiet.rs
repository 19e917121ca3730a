//! A replica's side of [quiescence](super::quiescence): when it is settled, what it sends, and how
//! it wakes.

use super::quiescence::{Decision, Quiescence};
use super::rest::Rest;
use super::{HostContext, Replica};
use crate::effect::Effect;
use crate::fatal::Fatal;
use cmsl_base::clock::Time;
use cmsl_base::identity::HostId;
use cmsl_base::sorted::Sort;
use cmsl_base::wire::Writer;
use cmsl_client::message::{Offer, ToPeer};
use cmsl_protocol::{Input, Output, ReplicaId, Status};

/// Maximum number of outputs that a quiet replica holds. Further ones are lost, as in the network.
const HELD_MAX: usize = 16;

#[derive(Debug, Default)]
pub(super) struct Quiet {
    pub state: Quiescence,
    pub rest: Rest,
    /// The messages that the state machine has produced while the replica was quiet.
    held: Vec<Output>,
}

impl Quiet {
    pub fn has_held(&self) -> bool {
        !self.held.is_empty()
    }

    /// Takes an output if it is a message and the replica is quiet. Otherwise returns it.
    pub fn hold(&mut self, output: Output) -> Option<Output> {
        let is_message = matches!(
            output,
            Output::Send { .. } | Output::Multicast { .. } | Output::Directory(_)
        );
        if !is_message || !self.state.is_quiet() {
            return Some(output);
        }
        if self.held.len() < HELD_MAX {
            self.held.push(output);
        }
        None
    }
}

impl Replica {
    pub(crate) fn is_quiet(&self) -> bool {
        self.quiet.state.is_quiet()
    }

    /// Whether the replica is quiet, but has news that it must wake up for.
    pub(crate) fn is_disturbed(&self) -> bool {
        self.quiet.state.is_disturbed()
    }

    /// Makes a quiet replica wake up when its turn comes.
    pub(crate) fn disturb(&mut self) {
        self.quiet.state.disturb();
    }

    /// Ends a quiet period, if there is one.
    pub(crate) fn wake_up(&mut self, cx: &mut HostContext<'_>) {
        if self.quiet.state.wake(cx.now) {
            self.quiet.rest.note_waking(cx.now);
            self.machine.resume();
            self.machine.outputs.append(&mut self.quiet.held);
            self.distribute(cx, &mut Default::default());
        }
    }

    /// Stops the timers. A replica that is not settled then waits for its turn to wake.
    pub(crate) fn quiesce(&mut self, cx: &mut HostContext<'_>) {
        self.quiet.state.quiesce(cx.now);
        self.machine.outputs = Vec::new();
        self.state.work.shrink_to_fit();
        self.executions.disconnect();
        if !self.volatile {
            cx.effects.push(Effect::CloseFiles(self.entry.id));
        }
    }

    /// Handles a message of the replication protocol, which may carry an offer.
    pub(crate) fn receive(
        &mut self,
        from: HostId,
        message: &[u8],
        offer: Option<Offer>,
        cx: &mut HostContext<'_>,
    ) -> Result<(), Fatal> {
        let state = &self.quiet.state;
        if let Some(Offer { token, .. }) = offer
            && state.is_quiet()
            && state.agrees_to(token, cx.now)
        {
            self.announce_quiet([from], token, cx);
            return Ok(());
        }
        if offer.is_none() && self.has_just_begun_rest(cx.now) {
            return self.receive_at_rest(from, message, cx);
        }
        self.wake_up(cx);
        match offer {
            Some(_) => self.quiet.state.note_offer(from, offer),
            None => self.quiet.state.note_dissent(from),
        }
        let from = ReplicaId(from.0);
        self.step(Input::Message { from, message }, cx)
    }

    /// Handles the news that a peer is quiet with this token or, with `None`, has no replica.
    pub(crate) fn peer_is_quiet(
        &mut self,
        from: HostId,
        token: Option<u64>,
        cx: &mut HostContext<'_>,
    ) {
        let Some(token) = token else {
            return self.quiet.state.note_offer(from, None);
        };
        let agrees = !self.is_quiet() && self.quiet.state.agrees_to(token, cx.now);
        if agrees && self.token() == Some(token) {
            self.quiesce(cx);
        }
    }

    /// Returns the time of the state machine. On a crowded host, it does not pass an overdue tick.
    pub(super) fn advance_clock(&mut self, cx: &HostContext<'_>) -> Time {
        let may_stall = cx.is_crowded && self.entry.may_quiesce();
        let limit = if may_stall {
            self.machine.wake
        } else {
            Time::NEVER
        };
        self.quiet.state.advance(cx.now, limit)
    }

    /// Passes a tick to the state machine. If the replica is idle, it attaches an offer to the
    /// resulting heartbeats, or becomes quiet.
    pub(super) fn tick_machine(&mut self, cx: &mut HostContext<'_>) -> Result<(), Fatal> {
        let first = cx.effects.len();
        self.advance_clock(cx);
        self.quiet.state.end_stall();
        // No further tick is due unless the state machine requests one.
        self.machine.wake = Time::NEVER;
        self.step(Input::Tick, cx)?;
        self.continue_measuring(cx.now);
        let token = self.token();
        let others = token.map(|_| self.other_hosts(cx.me)).unwrap_or_default();
        let mut peers = others.clone();
        peers.retain(|host| cx.detector.is_alive(*host));
        match self.quiet.state.tick(token, &peers, cx.now) {
            Decision::StayAwake => {}
            Decision::Offer(own) => {
                for effect in cx.effects.iter_mut().skip(first) {
                    if let Effect::ToPeer { offer, .. } = effect {
                        *offer = Some(own);
                    }
                }
            }
            Decision::Quiesce { token } => {
                let is_heartbeat = |effect: &mut Effect| matches!(effect, Effect::ToPeer { .. });
                cx.effects.extract_if(first.., is_heartbeat).for_each(drop);
                self.announce_quiet(others, token, cx);
                self.quiesce(cx);
            }
        }
        Ok(())
    }

    /// Returns the other hosts of the server, according to the directory or to the replica's log.
    pub(super) fn other_hosts(&self, me: HostId) -> Vec<HostId> {
        let mut hosts = self.entry.all_hosts();
        let members = self.machine.status().replica_ids;
        hosts.extend(members.iter().map(|it| HostId(it.0)));
        hosts.order();
        hosts.dedup();
        hosts.retain(|host| *host != me);
        hosts
    }

    fn announce_quiet(
        &self,
        hosts: impl IntoIterator<Item = HostId>,
        token: u64,
        cx: &mut HostContext<'_>,
    ) {
        let (server, token) = (self.entry.id, Some(token));
        let message = ToPeer::Quiet { server, token }.sent_by(cx.sender);
        for to in hosts {
            let message = message.clone();
            cx.effects.push(Effect::Tell { to, message });
        }
    }

    /// Returns the replica's token if it is settled.
    fn token(&self) -> Option<u64> {
        let round = self.is_idle().then(|| self.machine.settled_round())??;
        token_of(round, self.status_without_news()?)
    }

    /// Whether nothing outside the state machine needs the replica to be awake.
    pub(super) fn is_idle(&self) -> bool {
        self.entry.may_quiesce()
            && !self.quiet.rest.is_measuring
            && !self.is_damaged()
            && self.requests.is_empty()
            && self.attendant.is_idle()
            && !self.has_block_work()
            && self.state.service.is_some()
            && self.state.work.is_empty()
            && self.unwritten_bytes() == 0
            && !self.is_compacting()
    }

    /// Returns the status of the state machine, unless it has something to report to the directory.
    pub(super) fn status_without_news(&self) -> Option<Status> {
        let status = self.machine.status();
        let has_news = self.entry.policy().report(&self.entry, &status).is_some();
        (!has_news).then_some(status)
    }
}

/// Returns the token of a settled state machine, unless it has work or is behind.
pub(super) fn token_of(round: u64, status: Status) -> Option<u64> {
    if status.waiting > 0 || status.behind > 0 || status.has_work {
        return None;
    }
    let leader = status.leadership.and_then(|it| it.leader);
    let mut token = Writer::new();
    token.u64(round);
    token.u64(status.committed.0);
    token.option(leader, |to, leader| to.u16(leader.0));
    token.sequence(status.replica_ids, |to, member| to.u16(member.0));
    let hash = blake3::hash(token.as_slice());
    let first = hash.as_bytes().first_chunk();
    first.copied().map(u64::from_le_bytes)
}

//! Carries the messages of atomic blocks between the leaders of homes and participants.

use super::Host;
use crate::directory::Coordination;
use crate::effect::Effect;
use crate::fatal::Fatal;
use crate::replica::BlockMessage;
use cmsl_base::clock::Time;
use cmsl_base::identity::{HostId, ServerId};
use cmsl_client::call::atomic::{Message, Prepare, Step, StepResult};
use cmsl_client::call::queued::DROP_TIMERS;
use cmsl_client::call::{RESET_CLOCK, ROLL_BACK, SET_REQUEST_IDS};
use cmsl_client::message::ToPeer;

impl Host {
    /// Whether a call must not reach the local replica of a server, because that is or may be fenced. The
    /// commands that an operator sends to all servers pass.
    pub(super) fn is_fenced(&self, server: ServerId, method: u64) -> bool {
        let replica = self.replicas.get(&server);
        replica.is_some_and(|it| it.entry.may_be_fenced(self.may_miss_fences()))
            && ![ROLL_BACK, RESET_CLOCK, SET_REQUEST_IDS, DROP_TIMERS].contains(&method)
    }

    /// Sends a message of the local replica of `sender`.
    pub(super) fn send_block_message(
        &mut self,
        sender: ServerId,
        BlockMessage {
            server,
            host,
            message,
        }: BlockMessage,
        now: Time,
        effects: &mut Vec<Effect>,
    ) -> Result<(), Fatal> {
        if let Some(answer) = self.answer_for(sender, server, &message) {
            return self.with_replica(sender, now, effects, |replica, cx| {
                replica.hear_of_block(answer, None, cx.now);
                Ok(())
            });
        }
        let all = || Some(self.shared().committed.entry(server)?.all_hosts());
        let hosts = host.map(|it| vec![it]).or_else(all).unwrap_or_default();
        let may_forward = host.is_some() && matches!(message, Message::Ask(..));
        for to in hosts {
            self.pass_block_message(to, (server, message.clone(), may_forward), now, effects)?;
        }
        Ok(())
    }

    fn pass_block_message(
        &mut self,
        to: HostId,
        (server, message, may_forward): (ServerId, Message, bool),
        now: Time,
        effects: &mut Vec<Effect>,
    ) -> Result<(), Fatal> {
        if to == self.options.me {
            return self.hear_of_block(to, server, message, may_forward, now, effects);
        }
        let message = ToPeer::Block(server, Box::new(message), may_forward).sent_by(self.sender());
        effects.push(Effect::Tell { to, message });
        Ok(())
    }

    /// Returns the answer for a participant that is deleted, or that cannot take part in a block of `home`.
    fn answer_for(
        &self,
        home: ServerId,
        participant: ServerId,
        message: &Message,
    ) -> Option<Message> {
        let Message::Ask(step, _) = message else {
            return None;
        };
        let shared = self.shared();
        let (catalogue, entry) = (&shared.committed, shared.committed.entry(participant));
        let is_durable = catalogue.entry(home)?.durable;
        let bad_cast = |why: &str| {
            Some(cmsl_object::bad_cast(&format!(
                "an atomic block cannot {why}"
            )))
        };
        let deleted = || {
            Some(cmsl_object::raised(&format!(
                "{participant} has been deleted"
            )))
        };
        let (outcome, has_locks) = match entry {
            None if participant == ServerId::DIRECTORY => (bad_cast("call the directory"), false),
            None => (deleted().filter(|_| catalogue.is_gone(participant)), false),
            Some(entry) if !entry.takes_blocks() => {
                let why = format!("call {participant}, because it needs protocol executive");
                (bad_cast(&why), false)
            }
            Some(entry) if entry.durable != is_durable => (
                bad_cast("call both durable servers and servers in memory"),
                false,
            ),
            Some(entry) if entry.is_fenced() => (
                Some(cmsl_object::raised(&format!("{participant} is fenced"))),
                true,
            ),
            // While it has blocks of its own, a lock may hold them up.
            Some(entry) if entry.is_deleted() => (
                deleted(),
                entry.coordination == Some(Coordination::Draining),
            ),
            Some(_) => return None,
        };
        Some(match (step, outcome?) {
            (Step::Prepare(prepare), outcome) => Message::Vote {
                participant,
                number: prepare.block.1,
                result: StepResult::No(outcome),
                reads_any: false,
            },
            (
                &Step::Finish {
                    block: (_, number), ..
                },
                _,
            ) if !has_locks => Message::Finished {
                participant,
                number,
            },
            _ => return None,
        })
    }

    /// Gives a message to the local replica of `server`, or passes it on to that replica's leader.
    pub(super) fn hear_of_block(
        &mut self,
        from: HostId,
        server: ServerId,
        message: Message,
        may_forward: bool,
        now: Time,
        effects: &mut Vec<Effect>,
    ) -> Result<(), Fatal> {
        // The host of a fenced home may not know yet.
        if let Message::Ask(Step::Prepare(Prepare { block, .. }) | Step::Finish { block, .. }, _) =
            &message
            && (self.shared().committed.entry(block.0)).is_some_and(|it| it.is_fenced())
        {
            return Ok(());
        }
        if matches!(message, Message::Ask(Step::Prepare(_), _)) && self.may_miss_fences() {
            return Ok(());
        }
        let mut forwarded = None;
        self.visit(server, now, effects, |replica, cx| {
            let unheard = replica.hear_of_block(message, Some(from), cx.now);
            let leader = replica.serving_host().filter(|it| *it != cx.me);
            if unheard.is_some() && leader.is_none() {
                replica.wake_up(cx);
            }
            forwarded = unheard.zip(leader).filter(|_| may_forward);
            Ok(())
        })?;
        forwarded.map_or(Ok(()), |(message, leader)| {
            self.pass_block_message(leader, (server, message, false), now, effects)
        })
    }
}

//! Taking part in an epoch: what passes between the link, the order and stable storage.
//!
//! What is said goes as datagrams if it can. What has to be said again goes over the connections as
//! well, so that a carrier that loses everything only makes the group slow.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use super::batch::{Batch, Rules, Stamp};
use super::config::Config;
use super::group::{Epoch, Member};
use super::hashes::Mark;
use super::link::{Link, Nak};
use super::message::{Message, Traffic};
use super::order::Order;
use super::store::Record;
use super::{Logical, PACKET_BYTES_MAX, Pending};
use crate::clock::Time;
use crate::protocol::{Output, ReplicaId};
use crate::wire::{Wire, Writer};

/// An acknowledgement is repeated after so long while something waits; otherwise with heartbeats.
const ACK_AGAIN: Duration = Duration::from_millis(10);
/// The first repetition comes sooner, for so long after a fragment was lost.
const ACK_SOON: Duration = Duration::from_millis(1);
const LOSSY_FOR: Duration = Duration::from_secs(1);

/// What a member has for as long as it takes part in an epoch.
#[derive(Debug, Clone)]
pub(super) struct Membership {
    pub epoch: Epoch,
    pub place: usize,
    others: Vec<ReplicaId>,
    pub link: Link,
    pub order: Order,
    /// When the last acknowledgement is repeated once: others may still wait for it.
    again: Time,
    lossy_until: Time,
    /// The last fragment of each source that was repaired for each device.
    repaired: BTreeMap<(ReplicaId, usize), u64>,
}

impl Membership {
    /// None if `me` is no member in this incarnation.
    pub(super) fn new(epoch: &Epoch, me: Member, last: Stamp, config: &Config) -> Option<Self> {
        let place = epoch.members.iter().position(|member| *member == me)?;
        let replica_ids: Vec<ReplicaId> = epoch.replica_ids().collect();
        Some(Self {
            epoch: epoch.clone(),
            place,
            others: epoch
                .replica_ids()
                .filter(|replica_id| *replica_id != me.replica_id)
                .collect(),
            link: Link::new(place, replica_ids.len(), config.receive_packets),
            order: Order::new(place, &replica_ids, last),
            again: Time::NEVER,
            lossy_until: Time::ZERO,
            repaired: BTreeMap::new(),
        })
    }

    /// Sends a batch to the others.
    pub(super) fn send(&mut self, batch: &Batch) {
        if !self.others.is_empty() {
            let mut bytes = Writer::with_capacity(batch.size());
            batch.write(&mut bytes);
            self.link.send(bytes.as_slice());
        }
    }

    fn ack(&mut self, mark: Mark) -> Message {
        let (fragments, ack) = (self.link.report(), self.order.ack());
        Message::InEpoch(
            self.epoch.number,
            Traffic::Ack {
                fragments,
                ack,
                mark,
            },
        )
    }

    /// Sends the fragments that may leave, and one acknowledgement for all that has happened.
    pub(super) fn flush(&mut self, mark: Mark, now: Time, out: &mut Vec<Output>) {
        for nak in self.link.overtaken() {
            self.ask(nak.source, nak, now, out);
        }
        let mut packets: Vec<Vec<u8>> = Vec::new();
        while let Some(fragment) = self.link.poll() {
            let mut packet = Writer::with_capacity(PACKET_BYTES_MAX);
            Message::InEpoch(self.epoch.number, Traffic::Data(fragment)).write(&mut packet);
            packets.push(packet.into_bytes());
        }
        let is_due = !packets.is_empty() || self.order.is_ack_due() || self.link.is_report_due();
        if !is_due || self.others.is_empty() {
            return;
        }
        let ack = self.ack(mark).to_bytes();
        match packets
            .last_mut()
            .filter(|last| last.len() + ack.len() <= PACKET_BYTES_MAX)
        {
            Some(last) => last.extend(ack),
            None => packets.push(ack),
        }
        self.again = now
            + if now < self.lossy_until {
                ACK_SOON
            } else {
                ACK_AGAIN
            };
        out.push(Output::Multicast {
            to: self.others.clone(),
            packets,
        });
    }

    /// Asks the member at this place for fragments; gives the question.
    fn ask(&mut self, place: usize, nak: Nak, now: Time, out: &mut Vec<Output>) -> Message {
        self.lossy_until = now + LOSSY_FOR;
        let nak = Message::InEpoch(self.epoch.number, Traffic::Nak(nak));
        let to = Vec::from_iter(self.epoch.replica_ids().nth(place));
        out.push(Output::Multicast {
            to,
            packets: vec![nak.to_bytes()],
        });
        nak
    }

    fn repair(&mut self, to: ReplicaId, nak: &Nak, now: Time, out: &mut Vec<Output>) {
        let fragments = self.link.repair(nak);
        let Some((first, last)) = fragments.first().zip(fragments.last()) else {
            return;
        };
        self.lossy_until = now + LOSSY_FOR;
        let repaired = self.repaired.entry((to, nak.source)).or_default();
        let is_again = first.number <= *repaired;
        *repaired = last.number.max(*repaired);
        let packet =
            |fragment| Message::InEpoch(self.epoch.number, Traffic::Data(fragment)).to_bytes();
        let packets: Vec<Vec<u8>> = fragments.into_iter().map(packet).collect();
        if is_again {
            out.push(Output::Send {
                to,
                message: packets.concat().into(),
            });
        }
        out.push(Output::Multicast {
            to: vec![to],
            packets,
        });
    }

    /// When something is to be repeated or asked for.
    pub(super) fn due(&self) -> Time {
        self.again.min(self.link.due())
    }
}

impl Logical {
    pub(super) fn handle_traffic(
        &mut self,
        from: ReplicaId,
        epoch: u64,
        traffic: Traffic,
        out: &mut Vec<Output>,
    ) {
        self.is_active(epoch, out);
        let Some(member) = self
            .member
            .as_mut()
            .filter(|member| member.epoch.number == epoch)
        else {
            return;
        };
        let Some(place) = member.epoch.place(from) else {
            return;
        };
        match traffic {
            Traffic::Data(fragment) => {
                let source = fragment.source;
                for bytes in member.link.receive(fragment, self.now) {
                    match Batch::from_bytes(&bytes) {
                        Ok(batch)
                            if batch.build == self.config.build
                                && batch.rules == Rules::Current =>
                        {
                            self.hold(source, Arc::new(batch))
                        }
                        Ok(_) | Err(_) => self.withdraw(),
                    }
                }
            }
            Traffic::Ack {
                fragments,
                ack,
                mark,
            } => {
                member.link.reported(place, &fragments, self.now);
                member.order.acknowledged(place, &ack);
                self.vote.hashes.heard(from, mark);
            }
            Traffic::Nak(nak) => member.repair(from, &nak, self.now, out),
        }
    }

    /// The next message of a source is here. The others are told when it is written.
    pub(super) fn hold(&mut self, source: usize, batch: Arc<Batch>) {
        let Some(member) = &mut self.member else {
            return;
        };
        let Some(count) = member.order.receive(source, batch.stamp) else {
            return self.withdraw();
        };
        let epoch = member.epoch.number;
        self.write(Record::Held(batch));
        self.stable.hold(Pending::Holds {
            epoch,
            source,
            count,
        });
    }

    /// A message cannot be held, so the epoch cannot go on. To the others this is a restart.
    fn withdraw(&mut self) {
        self.garbage += 1;
        self.member = None;
        self.me.incarnation = self.random.bits();
    }

    /// Delivers what the order allows, and hands what is new in the history to the execution.
    pub(super) fn deliver(&mut self, out: &mut Vec<Output>) {
        let member = self.member.as_mut();
        if let Some(last) =
            member.and_then(|member| std::iter::from_fn(|| member.order.deliver()).last())
        {
            self.write(Record::Delivered(last));
            assert_eq!(self.store.last, last, "what is delivered was held");
        }
        for batch in self.store.after(self.vote.delivered()) {
            self.request_queue.delivered(batch.stamp);
            self.vote.deliver(batch, out);
        }
    }

    /// Asks for gaps, and repeats the acknowledgement, if it is time.
    pub(super) fn repeat(&mut self, out: &mut Vec<Output>) {
        let Some(mut member) = self.member.take() else {
            return;
        };
        for (place, nak) in member.link.naks(self.now) {
            let nak = member.ask(place, nak, self.now, out);
            self.send(member.epoch.replica_ids().nth(place), &nak, out);
        }
        if self.now >= member.again.min(self.beat) {
            let ack = member.ack(self.vote.executed.mark);
            self.send(member.epoch.replica_ids(), &ack, out);
            if self.now < member.lossy_until {
                out.push(Output::Multicast {
                    to: member.others.clone(),
                    packets: vec![ack.to_bytes()],
                });
            }
            let waits = member.order.awaited().next().is_some();
            member.again = if waits {
                self.now + ACK_AGAIN
            } else {
                Time::NEVER
            };
        }
        self.member = Some(member);
    }
}

//! Participation in an epoch: connects the link layer (reliable transmission), the order layer
//! (total order) and stable storage.
//!
//! A *batch* is a set of requests that one member, its *source*, stamps and multicasts as one
//! message. The link layer splits it into *fragments*, and requests missing ones with a NAK
//! (negative acknowledgement). A member *holds* a message once it has stored it, and *delivers*
//! (commits) it once all members hold it.
//!
//! Packets are first sent over the carrier, as datagrams where possible. Repeated NAKs,
//! acknowledgements and retransmissions also go over the TCP connections between hosts, so a
//! carrier that drops every packet only slows the server down.

use cmsl_base::sorted::SortedMap;
use std::sync::Arc;
use std::time::Duration;

use super::batch::{Batch, Rules, Stamp};
use super::config::Config;
use super::group::{Epoch, Member};
use super::hashes::Mark;
use super::link::{Link, Nak};
use super::message::{Message, Traffic};
use super::order::Order;
use super::retransmit::{Retransmissions, Route};
use super::store::Record;
use super::{Logical, PACKET_BYTES_MAX, Pending};
use crate::{LogIndex, Output, ReplicaId};
use cmsl_base::clock::Time;
use cmsl_base::wire::{Wire, Writer};

/// Interval at which an acknowledgement is resent while this member is waiting to deliver a message
/// or to confirm a read. Otherwise it is resent with each heartbeat.
const ACK_RESEND: Duration = Duration::from_millis(10);
/// Shorter delay for the first resend of an acknowledgement, used after a fragment was lost.
const ACK_RESEND_LOSSY: Duration = Duration::from_millis(1);
/// Time for which `ACK_RESEND_LOSSY` applies after a fragment was lost.
const LOSSY_FOR: Duration = Duration::from_secs(1);

/// The state that a member keeps while it participates in an epoch.
#[derive(Debug, Clone)]
pub(super) struct Membership {
    pub epoch: Epoch,
    pub place: usize,
    others: Vec<ReplicaId>,
    pub link: Link,
    pub order: Order,
    /// The command and the confirmation round that the latest backup waits for.
    pub backup: Option<(LogIndex, u64)>,
    /// When to resend the last acknowledgement. It is resent at least once, because other members
    /// may still be waiting for it.
    again: Time,
    lossy_until: Time,
    /// For each receiver and source, the fragments that have been retransmitted.
    repaired: SortedMap<(ReplicaId, usize), Retransmissions>,
}

impl Membership {
    /// Returns `None` unless `me`, in this incarnation, is a member of the epoch.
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
            backup: None,
            again: Time::NEVER,
            lossy_until: Time::ZERO,
            repaired: SortedMap::new(),
        })
    }

    /// Queues a batch for the other members.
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

    /// Sends the fragments that the window allows, and one acknowledgement that covers all progress
    /// since the previous one.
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
                ACK_RESEND_LOSSY
            } else {
                ACK_RESEND
            };
        out.push(Output::Multicast {
            to: self.others.clone(),
            packets,
        });
    }

    /// Sends a NAK as a datagram to the member at index `place`, and returns the message.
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
        let route = repaired.answer(first.number, last.number, now);
        let (mut packets, mut reliable) = (Vec::new(), Vec::new());
        for fragment in fragments
            .into_iter()
            .filter(|it| route(it.number) != Route::Skip)
        {
            let is_reliable = route(fragment.number) == Route::Both;
            let packet = Message::InEpoch(self.epoch.number, Traffic::Data(fragment)).to_bytes();
            if is_reliable {
                reliable.extend_from_slice(&packet);
            }
            packets.push(packet);
        }
        if !reliable.is_empty() {
            out.push(Output::Send {
                to,
                message: reliable.into(),
            });
        }
        out.push(Output::Multicast {
            to: vec![to],
            packets,
        });
    }

    /// Returns the time at which the next acknowledgement or NAK must be sent.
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
        self.note_active_epoch(epoch, out);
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
                            if batch.build == self.config.build && batch.rules != Rules::Legacy =>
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
                self.executor.hashes.heard(from, mark);
            }
            Traffic::Nak(nak) => member.repair(from, &nak, self.now, out),
        }
    }

    /// Stores the next message of a source. It is acknowledged only once it is durable.
    pub(super) fn hold(&mut self, source: usize, batch: Arc<Batch>) {
        let Some(member) = &mut self.member else {
            return;
        };
        let Some(count) = member.order.receive(source, batch.stamp) else {
            return self.withdraw();
        };
        let epoch = member.epoch.number;
        self.ageing.begin(&batch, self.now);
        self.write(Record::Held(batch));
        self.stable.hold(Pending::Holds {
            epoch,
            source,
            count,
        });
    }

    /// Leaves the epoch, which cannot continue because this member cannot hold one of its messages.
    /// The new incarnation makes this look like a restart to the other members.
    fn withdraw(&mut self) {
        self.garbage += 1;
        self.member = None;
        self.me.incarnation = self.random.bits();
    }

    /// Delivers all messages that are ready, and passes the new commands to the execution layer.
    pub(super) fn deliver(&mut self, out: &mut Vec<Output>) {
        let next = || {
            let order = &mut self.member.as_mut()?.order;
            self.ageing
                .has_aged(order.next_stamp()?)
                .then(|| order.deliver())?
        };
        if let Some(last) = std::iter::from_fn(next).last() {
            self.ageing.last_aged = Some(last);
            self.write(Record::Delivered(last));
            assert_eq!(
                self.store.last, last,
                "a delivered message must have been held"
            );
        }
        for batch in self.store.after(self.executor.delivered()) {
            // A batch from a cut, or one that a client has proved to be delivered, ages before it runs.
            if Some(batch.stamp) > self.ageing.last_aged {
                self.ageing.begin(batch, self.now);
            }
            self.request_queue.delivered(batch.stamp);
            self.executor.deliver(batch, out);
        }
    }

    /// Sends the NAKs that are due, and resends the acknowledgement if it is due.
    pub(super) fn retransmit(&mut self, out: &mut Vec<Output>) {
        let Some(mut member) = self.member.take() else {
            return;
        };
        for (place, nak) in member.link.naks(self.now) {
            let nak = member.ask(place, nak, self.now, out);
            self.send(member.epoch.replica_ids().nth(place), &nak, out);
        }
        if self.now >= member.again.min(self.beat) {
            let ack = member.ack(self.executor.executed.mark);
            self.send(member.epoch.replica_ids(), &ack, out);
            if self.now < member.lossy_until {
                out.push(Output::Multicast {
                    to: member.others.clone(),
                    packets: vec![ack.to_bytes()],
                });
            }
            let waits = member.order.awaited().next().is_some();
            member.again = if waits {
                self.now + ACK_RESEND
            } else {
                Time::NEVER
            };
        }
        self.member = Some(member);
    }
}

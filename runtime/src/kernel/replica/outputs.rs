//! Handling of the outputs of a replica's protocol state machine. Outputs that need the *service*
//! (the object that holds the server's state and runs its methods) are queued as `Work`. The others
//! take effect immediately.

use super::work::Work;
use super::{HostContext, InternalInput, Replica};
use crate::call::Call;
use crate::identity::{Caller, HostId};
use crate::kernel::host::Effect;
use crate::kernel::job::StepGate;
use crate::message::{Refusal, ServerRequest, ToClient};
use crate::protocol::multicast::Proposal;
use crate::protocol::{self, Bytes, LogIndex, Output, RequestId};
use std::collections::{BTreeSet, VecDeque};

/// A task that a replica passes to its host.
#[derive(Debug)]
pub(in crate::kernel) enum ForHost {
    /// Submit this proposed membership change to the directory.
    Proposal(Proposal),
    /// Log that the replica on the given host computed different results at or before the given log
    /// index, in one of the named methods.
    Differs(HostId, LogIndex, BTreeSet<&'static str>),
}

impl Replica {
    pub(super) fn distribute(
        &mut self,
        cx: &mut HostContext<'_>,
        inner: &mut VecDeque<InternalInput>,
    ) {
        let server = self.entry.id;
        let mut outputs = std::mem::take(&mut self.outputs);
        for output in outputs.drain(..) {
            match output {
                Output::Send { to, message } => {
                    cx.effects.push(Effect::ToPeer {
                        to: HostId(to.0),
                        server,
                        message,
                    });
                }
                Output::Multicast { to, packets } => {
                    let to = to
                        .into_iter()
                        .map(|replica_id| HostId(replica_id.0))
                        .collect();
                    cx.effects.push(Effect::Multicast {
                        to,
                        server,
                        packets,
                    });
                }
                Output::Directory(proposal) => {
                    cx.for_host.push((server, ForHost::Proposal(proposal)))
                }
                Output::Differs {
                    replica_id,
                    log_index,
                    calls,
                } => {
                    let differs =
                        ForHost::Differs(HostId(replica_id.0), log_index, self.names_of(&calls));
                    cx.for_host.push((server, differs));
                }
                Output::ValueRecorded { ticket, step } => self.drawn(ticket, step),
                Output::Journaled { ticket } => {
                    self.gate_of(ticket).into_iter().for_each(StepGate::open);
                }
                Output::Cancel { ticket } => self.cancel(ticket),
                Output::Reply { id, reply } => {
                    let request = ServerRequest { server, id };
                    let reply = reply.to_vec();
                    self.answer(id, ToClient::Reply { request, reply }, cx);
                }
                Output::Refused { id, why } => {
                    let message = self.refusal(id, why);
                    self.answer(id, message, cx);
                }
                Output::Wake { at } => self.wake = at,
                Output::Votes { again } => self.votes(again, cx),
                other => self.store_or_queue(other, cx, inner),
            }
        }
        // Reuse the allocation for the next step.
        self.outputs = outputs;
        self.arriving = None;
    }

    fn votes(&self, again: bool, cx: &mut HostContext<'_>) {
        let server = self.entry.id;
        // Under `protocol logical`, log nothing: a replica that regains its vote may not have the
        // state yet, and the log line for each epoch names the members anyway.
        if self.entry.group.is_none() {
            cx.effects
                .push(Effect::Note(format!("{server}: {}", vote_again(again))));
        }
        cx.effects.push(Effect::Votes { server, again });
    }

    /// Turns a write into an effect, and queues any other output as work for the service.
    fn store_or_queue(
        &mut self,
        output: Output,
        cx: &mut HostContext<'_>,
        inner: &mut VecDeque<InternalInput>,
    ) {
        let server = self.entry.id;
        match output {
            Output::Persist { write_sequence, .. } if self.volatile => {
                inner.push_back(InternalInput::Durable(write_sequence));
            }
            Output::SaveSnapshot { write_sequence, .. } if self.volatile => {
                inner.extend(write_sequence.map(InternalInput::Durable));
            }
            Output::Persist {
                write_sequence,
                records,
            } => {
                let bytes = records.iter().map(|record| record.len()).sum();
                self.watched.writes(write_sequence, bytes, cx.now);
                cx.effects.push(Effect::Persist {
                    server,
                    write_sequence,
                    records,
                });
            }
            Output::SaveSnapshot {
                write_sequence,
                log_index,
                snapshot,
            } if self.space.is_compacted_by(log_index) => {
                self.space.end_compaction();
                cx.effects.push(Effect::Compact {
                    server,
                    write_sequence,
                    snapshot,
                });
            }
            Output::SaveSnapshot {
                write_sequence,
                log_index,
                snapshot,
            } => {
                cx.effects.push(Effect::SaveSnapshot {
                    server,
                    write_sequence,
                    number: log_index,
                    snapshot,
                });
            }
            other => self.work.extend(Work::of(other)),
        }
    }

    fn names_of(&self, calls: &[Bytes]) -> BTreeSet<&'static str> {
        let calls = calls.iter().filter_map(|call| Call::decode(call).ok());
        calls.map(|call| self.name_of(call.method())).collect()
    }

    pub(super) fn refusal(&self, id: RequestId, why: protocol::Refusal) -> ToClient {
        let request = self.named(id);
        match why {
            protocol::Refusal::NotLeader { hint } => ToClient::Redirect {
                request,
                leader: hint.map(|replica_id| HostId(replica_id.0)),
                hosts: self.entry.hosts.clone(),
                is_untaken: false,
            },
            protocol::Refusal::UnknownSession => {
                // A session id in the format of an earlier release can only belong to a calling
                // server.
                let caller = match Caller::of(id.session) {
                    Caller::Program => Caller::Program,
                    Caller::Server | Caller::Legacy => Caller::Server,
                };
                let generation = self.machine.next_generation(caller);
                ToClient::Expired {
                    request,
                    generation,
                }
            }
            protocol::Refusal::Trimmed => ToClient::Refused {
                request,
                why: Refusal::Forgotten,
            },
            protocol::Refusal::StateLost => ToClient::Refused {
                request,
                why: Refusal::StateLost,
            },
            protocol::Refusal::Busy => ToClient::Unknown { request },
            protocol::Refusal::TooLarge => self.too_large(request),
            protocol::Refusal::NeedsCommand => ToClient::Refused {
                request,
                why: Refusal::NeedsCommand,
            },
        }
    }

    fn answer(&mut self, id: RequestId, mut message: ToClient, cx: &mut HostContext<'_>) {
        for to in self.also_waiting.remove(&id).into_iter().flatten() {
            let message = message.clone();
            cx.effects.push(Effect::ToClient { to, message });
        }
        if let Some((client, since)) = self.waiting.remove(&id) {
            if let ToClient::Redirect { is_untaken, .. } = &mut message {
                *is_untaken = self.arriving == Some(id);
            }
            let took = cx.now.since(since);
            cx.counters.calls.note(took, cx.now);
            self.log_call(id, cx, |server| {
                format!(
                    "{server} responded after {:.1} ms",
                    took.as_secs_f64() * 1000.0
                )
            });
            cx.effects.push(Effect::ToClient {
                to: client,
                message,
            });
        }
    }
}

/// Returns the log text for a replica that loses or regains its vote because of stale storage.
fn vote_again(again: bool) -> &'static str {
    if again {
        "this replica has caught up with all other replicas, and votes again"
    } else {
        "the data of this replica is older than what it has acknowledged; was the data folder \
         restored from a copy? It does not vote until it has caught up with all other replicas"
    }
}

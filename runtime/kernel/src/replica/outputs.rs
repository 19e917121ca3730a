//! Handling of the outputs of a replica's protocol state machine. Outputs that need the *service*
//! (the object that holds the server's state and runs its methods) are queued as `Work`. The others
//! take effect immediately.

use super::work::Work;
use super::{HostContext, InternalInput, Replica};
use crate::effect::Effect;
use crate::job::StepGate;
use cmsl_base::identity::{HostId, ServerId};
use cmsl_client::call::Call;
use cmsl_client::message::{ServerRequest, ToClient};

use cmsl_protocol::{Bytes, LogIndex, Output};
use std::collections::{BTreeSet, VecDeque};

/// A task that a replica passes to its host.
#[derive(Debug)]
pub(crate) enum ForHost {
    /// Submit this proposed membership change to the directory.
    Proposal(Bytes),
    /// Log that the replica on the given host computed different results at or before the given log
    /// index, in one of the named methods.
    Differs(HostId, LogIndex, BTreeSet<&'static str>),
    /// The directory's replica has recovered from stale data, or has found its data to be stale. A
    /// recovery is recorded once the other replicas have started.
    DirectoryVotes { again: bool },
    /// Report that the state on the given host differs from the certified checkpoint at a log index.
    Wrong(HostId, LogIndex),
    /// Report that the local replica has installed the checkpoint at a log index.
    Repaired(LogIndex),
    /// The replica's state is damaged for this reason, and it waits for a repair.
    Damaged(String),
    /// Send this message about an atomic block.
    Block(Box<super::BlockMessage>),
    /// Submit this call to the directory.
    Directory(Box<cmsl_client::call::directory::DirectoryCall>),
}

impl Replica {
    pub(super) fn distribute(
        &mut self,
        cx: &mut HostContext<'_>,
        inner: &mut VecDeque<InternalInput>,
    ) {
        let server = self.entry.id;
        self.end_blank_period(cx);
        let mut outputs = std::mem::take(&mut self.machine.outputs);
        for output in outputs.drain(..) {
            let Some(output) = self.quiet.hold(output) else {
                continue;
            };
            self.note_size(&output, cx);
            if let Output::Committed { .. } = output {
                self.quiet.state.note_work(cx.now);
            }
            match output {
                Output::Send { to, message } => {
                    cx.effects.push(Effect::ToPeer {
                        to: HostId(to.0),
                        server,
                        message,
                        offer: None,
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
                Output::Wrong {
                    replica_id,
                    log_index,
                } => {
                    cx.for_host
                        .push((server, ForHost::Wrong(HostId(replica_id.0), log_index)));
                }
                Output::Repaired { log_index } => {
                    cx.for_host.push((server, ForHost::Repaired(log_index)))
                }
                Output::ValueRecorded { ticket, step } => {
                    self.executions.gates.deliver(ticket, step)
                }
                Output::Journaled { ticket } => {
                    self.executions
                        .gates
                        .of(ticket)
                        .into_iter()
                        .for_each(StepGate::open);
                }
                Output::Cancel { ticket } => self.cancel(ticket),
                Output::Reply { id, reply } if self.answer_question(id, &reply, cx) => {}
                Output::Reply { id, reply } if self.note_step_response(id, Some(&reply), cx) => {}
                Output::Refused { id, .. } if self.note_step_response(id, None, cx) => {}
                Output::Reply { id, reply } => {
                    self.attendant.ticks.note_answer(id, cx.now);
                    self.report_refusal(id, &reply, cx);
                    self.end_cancellation(id, inner);
                    let request = ServerRequest { server, id };
                    let message = ToClient::Reply {
                        request,
                        reply: reply.to_vec(),
                        receipt: None,
                    };
                    self.answer(id, message, cx);
                }
                Output::Refused { id, why } => {
                    if why == cmsl_protocol::Refusal::Trimmed {
                        self.attendant.ticks.note_answer(id, cx.now);
                    }
                    self.end_cancellation(id, inner);
                    let message = self.refusal(id, why);
                    self.answer(id, message, cx);
                }
                Output::Wake { at } => self.machine.wake = at,
                Output::Votes { again: true } if self.postpones_vote() => {}
                Output::Votes { again } => self.votes(again, cx),
                other => self.store_or_queue(other, cx, inner),
            }
        }
        // Reuse the allocation for the next step.
        self.machine.outputs = outputs;
        self.requests.arriving = None;
    }

    fn votes(&self, again: bool, cx: &mut HostContext<'_>) {
        let server = self.entry.id;
        if self.entry.properties().votes_once_caught_up {
            cx.effects
                .push(Effect::Note(format!("{server}: {}", vote_again(again))));
        }
        if server == ServerId::DIRECTORY {
            cx.for_host
                .push((server, ForHost::DirectoryVotes { again }));
        }
        if !again || server != ServerId::DIRECTORY {
            cx.effects.push(Effect::Votes { server, again });
        }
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
            other => self.state.work.extend(Work::of(other)),
        }
    }

    fn names_of(&self, calls: &[Bytes]) -> BTreeSet<&'static str> {
        let calls = calls.iter().filter_map(|call| Call::decode(call).ok());
        calls.map(|call| self.name_of(call.method())).collect()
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

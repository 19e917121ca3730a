//! Fetches the state of each replica of a server, for `inspect`.

use super::{CallError, Client, LinkEvent, ReplicaState};
use crate::message::{StatePiece, ToClient, ToKernel};
use cmsl_base::identity::{HostId, ServerId};
use cmsl_base::sorted::SortedMap;
use std::time::Duration;

/// Time without progress after which the remaining hosts are skipped. It is long because
/// serializing and transferring a whole state is slow.
const STATE_ANSWER: Duration = Duration::from_secs(10);
/// Number of failed attempts to connect after which a host is skipped.
const FAILURES_MAX: u32 = 2;

/// The effect of one message on a survey of all hosts.
enum SurveyStep<T> {
    /// The host's answer is complete.
    Answer(T),
    /// The answer is incomplete; send this request next.
    Ask(ToKernel),
    /// The message is unrelated.
    Nothing,
}

/// Appends `next` to `state`. Returns `None` if it is not the next piece of the same snapshot.
fn continued(mut state: StatePiece, next: StatePiece) -> Option<StatePiece> {
    let fits = next.committed == state.committed
        && next.total == state.total
        && next.offset == state.piece.len() as u64
        && !next.piece.is_empty();
    state.piece.extend_from_slice(&next.piece);
    fits.then_some(state)
}

impl Client {
    /// Returns the committed state of every reachable replica of a server, ordered by host id.
    ///
    /// # Errors
    /// `ServerFailed` if no replica returns its state.
    pub fn replica_states(&mut self, server: ServerId) -> Result<Vec<ReplicaState>, CallError> {
        let piece = |committed, offset| ToKernel::ReplicaState {
            server,
            committed,
            offset,
        };
        let mut begun: SortedMap<HostId, StatePiece> = SortedMap::new();
        let found = self.survey(&piece(0, 0), |host, message| {
            let state = match message {
                ToClient::ReplicaState { server: of, state } if of == server => state,
                _ => return SurveyStep::Nothing,
            };
            let Some(here) = state else {
                return SurveyStep::Answer(None);
            };
            let state = match begun.remove(&host) {
                _ if here.offset == 0 => Some(here),
                Some(before) => continued(before, here),
                None => None,
            };
            // The piece does not continue the current transfer, so start over.
            let Some(state) = state else {
                return SurveyStep::Ask(piece(0, 0));
            };
            let length = state.piece.len() as u64;
            if length >= state.total {
                return SurveyStep::Answer(Some(state));
            }
            let committed = state.committed;
            begun.insert(host, state);
            SurveyStep::Ask(piece(committed, length))
        });
        let states: Vec<ReplicaState> = found
            .into_iter()
            .filter_map(|(id, state)| {
                let state = state?;
                let host = self.hosts.iter().find(|host| host.id == id)?.clone();
                Some(ReplicaState {
                    host,
                    class: state.class,
                    committed: state.committed,
                    state_hash: state.hash,
                    snapshot: state.piece,
                })
            })
            .collect();
        if states.is_empty() {
            return Err(CallError::ServerFailed(format!(
                "cannot read the state of {server}: every replica is busy or unreachable"
            )));
        }
        Ok(states)
    }

    /// Sends `question` to every host, and collects the answers that `pick` extracts.
    fn survey<T>(
        &mut self,
        question: &ToKernel,
        mut pick: impl FnMut(HostId, ToClient) -> SurveyStep<T>,
    ) -> SortedMap<HostId, T> {
        let hosts: Vec<HostId> = self.hosts.iter().map(|host| host.id).collect();
        self.redial_at.clear();
        for host in &hosts {
            self.dial(*host);
            self.send(&[(*host, question.clone())]);
        }
        let mut answers = SortedMap::new();
        let mut failures: SortedMap<HostId, u32> = SortedMap::new();
        let mut deadline = self.clock.now() + STATE_ANSWER;
        let waits = |answers: &SortedMap<HostId, T>, failures: &SortedMap<HostId, u32>| {
            let open = |host: &HostId| {
                !answers.contains_key(host)
                    && failures.get(host).is_none_or(|count| *count < FAILURES_MAX)
            };
            hosts.iter().any(open)
        };
        while self.clock.now() < deadline && waits(&answers, &failures) {
            self.links.wait(Some(deadline));
            let mut out = Vec::new();
            let now = self.clock.now();
            for (link, event) in self.links.take() {
                let Some(host) = self.by_link.get(&link).copied() else {
                    continue;
                };
                let is_state = matches!(event, LinkEvent::Message(ToClient::ReplicaState { .. }));
                match event {
                    event if self.voting.is_some() && !is_state => {
                        match event {
                            LinkEvent::Up => out.push((host, question.clone())),
                            LinkEvent::Down | LinkEvent::Unreachable(_) => {
                                *failures.entry(host).or_default() += 1;
                            }
                            LinkEvent::Message(_) => {}
                        }
                        self.count_vote(host, event, &mut out);
                    }
                    LinkEvent::Up => {
                        self.session.connected(host, now, &mut out);
                        out.push((host, question.clone()));
                    }
                    // The state of the host that has taken over the address must not count for this one.
                    LinkEvent::Message(ToClient::Hosts { me, .. }) if me != host => {
                        failures.insert(host, FAILURES_MAX);
                        self.session.disconnected(host, now);
                        self.hang_up(host, link);
                    }
                    LinkEvent::Message(ToClient::Hosts { .. }) => {}
                    LinkEvent::Message(message) => {
                        if matches!(message, ToClient::ReplicaState { .. }) {
                            match pick(host, message) {
                                SurveyStep::Answer(answer) => {
                                    answers.insert(host, answer);
                                }
                                SurveyStep::Ask(next) => {
                                    deadline = now + STATE_ANSWER;
                                    out.push((host, next));
                                }
                                SurveyStep::Nothing => {}
                            }
                        } else {
                            self.session.handle(host, message, now, &mut out);
                        }
                    }
                    LinkEvent::Down | LinkEvent::Unreachable(_) => {
                        *failures.entry(host).or_default() += 1;
                        self.session.disconnected(host, now);
                    }
                }
            }
            self.send(&out);
        }
        answers
    }
}

#[cfg(test)]
mod tests;

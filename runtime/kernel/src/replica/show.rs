//! Sending the committed state to a client that inspects it. The state is serialised on a
//! background thread and sent in chunks, because it may exceed the maximum message size.

use super::{BackgroundTask, ClientId, HostContext, Replica};
use crate::effect::Effect;
use cmsl_base::sorted::SortedMap;
use cmsl_client::message::{StatePiece, ToClient};
use std::collections::BTreeSet;

const PIECE_BYTES: usize = 1 << 20;
/// Maximum number of concurrent inspections. Each holds a copy of the state.
const CLIENTS_MAX: usize = 4;

/// The clients that are inspecting a replica's state.
#[derive(Default)]
pub(super) struct Inspections {
    /// The state being sent to each client. `None` while it is being serialised.
    shown: SortedMap<ClientId, Option<Shown>>,
    /// Number of states still being serialised for clients that have disconnected.
    unwanted: usize,
    /// The clients that have asked while a delta was being applied.
    postponed: BTreeSet<ClientId>,
}

impl Inspections {
    /// Returns the clients that wait for their first chunk.
    pub fn waiting(&self) -> impl Iterator<Item = ClientId> {
        let waiting = self.shown.iter().filter(|(_, shown)| shown.is_none());
        waiting
            .map(|(client, _)| client)
            .chain(&self.postponed)
            .copied()
    }
}

/// A serialised state that is being sent to a client. It is kept until the last chunk has been sent
/// or the client disconnects.
pub(super) struct Shown {
    committed: u64,
    hash: [u8; 32],
    snapshot: Vec<u8>,
}

/// A closure that serialises the state as it was when the closure was created. May run on any
/// thread.
pub(super) type SerializeState = Box<dyn FnOnce() -> Shown + Send>;

impl Replica {
    /// Sends the chunk at `offset` of the state at log index `committed`. If that state is no
    /// longer held, sends the first chunk of the current state instead. The response is empty if the
    /// current state is not available, as while a method runs.
    pub(crate) fn show(
        &mut self,
        client: ClientId,
        committed: u64,
        offset: u64,
        cx: &mut HostContext<'_>,
    ) {
        if let Some(None) = self.inspections.shown.get(&client) {
            return;
        }
        let kept = self.inspections.shown.remove(&client).flatten();
        if let Some(shown) = kept.filter(|shown| offset > 0 && shown.committed == committed) {
            self.send_piece(client, shown, offset, cx);
        } else if let Some(state) = self.committed_state() {
            self.inspections.shown.insert(client, None);
            self.show_in_background(client, state, cx);
        } else if self.state.is_applying {
            self.inspections.postponed.insert(client);
        } else {
            self.send_state(client, None, cx.effects);
        }
    }

    pub(super) fn show_postponed(&mut self, cx: &mut HostContext<'_>) {
        for client in std::mem::take(&mut self.inspections.postponed) {
            self.show(client, 0, 0, cx);
        }
    }

    /// Sends the first chunk once the requested state has been serialised.
    pub(super) fn begin_to_show(
        &mut self,
        client: ClientId,
        shown: Shown,
        cx: &mut HostContext<'_>,
    ) {
        match self.inspections.shown.remove(&client) {
            Some(_) => self.send_piece(client, shown, 0, cx),
            None => {
                self.inspections.unwanted -= 1;
                cx.effects.push(BackgroundTask::drop(self.entry.id, shown));
            }
        }
    }

    fn send_piece(
        &mut self,
        client: ClientId,
        shown: Shown,
        offset: u64,
        cx: &mut HostContext<'_>,
    ) {
        let total = shown.snapshot.len();
        let begin = usize::try_from(offset).unwrap_or(total).min(total);
        let end = begin.saturating_add(PIECE_BYTES).min(total);
        let state = shown.snapshot.get(begin..end).map(|piece| StatePiece {
            class: self.entry.class.clone(),
            committed: shown.committed,
            hash: shown.hash,
            total: total as u64,
            offset: begin as u64,
            piece: piece.to_vec(),
        });
        self.send_state(client, state, cx.effects);
        if end < total {
            self.inspections.shown.insert(client, Some(shown));
        } else {
            cx.effects.push(BackgroundTask::drop(self.entry.id, shown));
        }
    }

    /// Releases the state held for a disconnected client.
    pub(super) fn stop_showing(&mut self, client: ClientId, effects: &mut Vec<Effect>) {
        self.inspections.postponed.remove(&client);
        match self.inspections.shown.remove(&client) {
            Some(Some(shown)) => effects.push(BackgroundTask::drop(self.entry.id, shown)),
            Some(None) => self.inspections.unwanted += 1,
            None => {}
        }
    }

    pub(super) fn send_state(
        &self,
        to: ClientId,
        state: Option<StatePiece>,
        effects: &mut Vec<Effect>,
    ) {
        let server = self.entry.id;
        let message = ToClient::ReplicaState { server, state };
        effects.push(Effect::ToClient { to, message });
    }

    /// Formats the committed state for a human reader. Returns `None` while the service is in use.
    pub(crate) fn describe(&self) -> Option<String> {
        Some(self.state.service.as_ref()?.describe())
    }

    fn committed_state(&self) -> Option<SerializeState> {
        if self.versions.is_outdated()
            || self.is_within_command()
            || self.inspections.shown.len() + self.inspections.unwanted >= CLIENTS_MAX
        {
            return None;
        }
        let service = self.state.service.as_ref()?;
        let rounds = self.machine.status().audit.and_then(|audit| audit.rounds);
        let (committed, frozen) = (rounds.unwrap_or(self.state.committed), service.freeze());
        let summary = service.summary().ok_or_else(|| service.hash());
        Some(Box::new(move || Shown {
            committed,
            hash: summary.map_or_else(|hash| hash, |summary| summary().hash),
            snapshot: frozen(),
        }))
    }
}

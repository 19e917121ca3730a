//! Performs the effects that the core (the `Host` state machine) requests: sending messages,
//! writing to disk and running methods. This happens under the core's lock, so no effect may block.
//! Slow work moves to other threads.
//!
//! A *store* is the log and snapshot of one replica on disk. The *commit thread* writes and syncs
//! all stores of the host in batches.

use super::dialer::known;
use super::{Core, Driver};
use crate::effect::Effect;
use crate::host::{Event, Peer, Stored};
use crate::replica::BackgroundTask;
use cmsl_base::identity::{HostId, JoinState, ServerId};
use cmsl_base::sorted::SortedMap;
use cmsl_base::thread;
use cmsl_base::wire::{Part, Wire, frame_with};
use cmsl_client::message::{BETWEEN_KERNELS, Offer, ToPeer};
use cmsl_net::transport::{Connection, Listed, Rights};
use cmsl_protocol::{Bytes, WriteSequence};
use cmsl_storage::{Completed, Folder, GroupCommit, Kept, LOG_PREFIX, StorageError, StoreId};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

/// Free space is measured after this many bytes have been written, and also at regular intervals.
const UNMEASURED_BYTES_MAX: usize = 128 << 10;
/// Polling interval while waiting for a store to close.
pub(super) const CLOSING: Duration = Duration::from_millis(5);

/// Sends a message to another kernel. The protocols retransmit lost messages.
pub(super) fn send_peer(connection: &Connection, message: &[u8]) {
    if let Ok(bytes) = frame_with(BETWEEN_KERNELS, |to| to.raw(message)) {
        // A full queue drops the message, just as the network might.
        let _ = connection.send(&bytes);
    }
}

impl Core {
    fn send_all(&mut self, message: &[u8]) {
        for to in self.peers.keys() {
            self.outbox.push(&self.peers, *to, |to| to.raw(message));
        }
    }

    /// Queues a replication message for another host.
    fn send_to_group(
        &mut self,
        to: HostId,
        server: ServerId,
        message: &[u8],
        offer: Option<Offer>,
    ) {
        let sender = self.host.sender();
        self.outbox.push(&self.peers, to, |to| {
            sender.write(to);
            ToPeer::Group {
                server,
                message,
                offer,
            }
            .write(to);
        });
    }

    fn take_store(&mut self, server: ServerId) -> Option<StoreId> {
        let store = self.stores.remove(&server)?;
        self.store_owners.remove(&store);
        Some(store)
    }
}

/// Returns the name of the folder that holds a replica's log.
pub(super) fn log_name(server: ServerId) -> String {
    cmsl_storage::log_name(u128::from(server.0))
}

impl Driver {
    pub(super) fn perform(self: &Arc<Self>, core: &mut Core, effects: &mut Vec<Effect>) {
        let sender = core.host.sender();
        for effect in effects.drain(..) {
            match effect {
                Effect::ToPeer {
                    to,
                    server,
                    message,
                    offer,
                } => core.send_to_group(to, server, &message, offer),
                Effect::Multicast {
                    to,
                    server,
                    packets,
                } => self.multicast(core, to, server, &packets),
                Effect::Heartbeat(message) => core.send_all(&message),
                Effect::ToClient { to, message } => {
                    if let Some(connection) = core.clients.get(&to) {
                        core.replies.send(to, connection, &message);
                    }
                }
                Effect::DropClient(client) => self.drop_connection(core.clients.get(&client)),
                Effect::DropPeer(host) => self.drop_connection(core.peers.get(&host)),
                Effect::Persist {
                    server,
                    write_sequence,
                    records,
                } => self.persist(core, server, write_sequence, records),
                Effect::SaveSnapshot {
                    server,
                    write_sequence,
                    snapshot,
                    ..
                } => self.save_snapshot(core, server, write_sequence, snapshot),
                Effect::Compact {
                    server,
                    write_sequence,
                    snapshot,
                } => self.compact(core, server, write_sequence, snapshot),
                Effect::Compacted { to, skipped } => self.answer_compaction(to, skipped),
                Effect::Open(server) => self.open_in_background(core, server),
                Effect::Reopen(server, how) => self.reopen(core, server, how),
                Effect::MarkDiverged(server) => self.mark_diverged(core, server),
                Effect::UnmarkDiverged(server) => self.unmark_diverged(core, server),
                Effect::Remove(server) => self.remove(core, server),
                Effect::Close(server) => self.close(core, server),
                Effect::Discard(servers) => self.discard(core, servers),
                Effect::CloseFiles(server) => self.close_files(core, server),
                Effect::Peers(peers) => self.follow(core, &peers),
                Effect::Access(listed) => self.list(core, *listed),
                Effect::Tell { to, message } => {
                    core.outbox.push(&core.peers, to, |to| to.raw(&message))
                }
                Effect::Votes { server, again } => self.votes(server, again),
                Effect::RecordProgram(id) => self.store(move |folder| folder.record_program(id)),
                Effect::StoreJoinState(join_state) => self.store_join_state(join_state),
                Effect::StoreVersion(version) => self.store_version(sender.cluster, version),
                Effect::Note(line) | Effect::Damaged(line) => self.note(line),
                Effect::Log(level, line) => self.say(level, line),
                Effect::Hash(job) => self.hash(job),
                Effect::Status { to, status, jobs } => self.answer_status(to, status, jobs),
                Effect::Run(job) if job.is_inline() => core.ready.push(job),
                Effect::Run(job) => self.schedule_by_priority(*job),
                Effect::BackgroundTask(background) => self.run_task(*background),
                Effect::StartCaretaker(caretaker) => self.start_caretaker(caretaker),
                Effect::Fail(why) => return self.fail(&why.to_string()),
            }
        }
    }

    fn persist(
        &self,
        core: &mut Core,
        server: ServerId,
        write_sequence: WriteSequence,
        records: Vec<Bytes>,
    ) {
        core.unmeasured_bytes += records.iter().map(|record| record.len()).sum::<usize>();
        if let Some((commit, store)) = self.store_of(core, server) {
            commit.append_later(store, write_sequence.0, records);
        }
    }

    fn save_snapshot(
        &self,
        core: &Core,
        server: ServerId,
        write_sequence: Option<WriteSequence>,
        parts: Vec<Part>,
    ) {
        if let Some((commit, store)) = self.store_of(core, server) {
            commit.save_snapshot(
                store,
                write_sequence.map(|write_sequence| write_sequence.0),
                parts,
            );
        }
    }

    fn multicast(
        self: &Arc<Self>,
        core: &mut Core,
        to: Vec<HostId>,
        server: ServerId,
        packets: &[Vec<u8>],
    ) {
        let unserved = self.send_datagrams(core, to, server, packets);
        if unserved.is_empty() {
            return;
        }
        let message = packets.concat();
        for to in unserved {
            core.send_to_group(to, server, &message, None);
        }
    }

    fn open_in_background(self: &Arc<Self>, core: &Core, server: ServerId) {
        let in_memory = core.host.keeps_in_memory(server);
        let driver = Arc::clone(self);
        // The openers may all be waiting for room on the disk.
        let pool = if in_memory { &self.pool } else { &self.openers };
        self.run_in(pool, move || driver.open(server, in_memory));
    }

    pub(super) fn await_closed(&self, server: ServerId) {
        while self.core.lock().is_folder_busy(server) && !self.ending.is_over() {
            std::thread::sleep(CLOSING);
        }
    }

    /// Applies a new set of hosts.
    fn follow(self: &Arc<Self>, core: &mut Core, peers: &SortedMap<HostId, Peer>) {
        core.outbox.flush(&core.peers);
        core.outbox.clear();
        for (host, connection) in &core.peers {
            if !peers.contains_key(host) {
                connection.close();
            }
        }
        *self.known.lock() = known(peers);
        core.renew_key();
        self.follow_peers();
    }

    /// Applies a new set of accepted keys, and closes connections that use any other key.
    fn list(&self, core: &mut Core, listed: Listed) {
        self.access.list(listed);
        for connection in core.clients.values().chain(core.peers.values()) {
            self.close_unless_listed(connection);
        }
        core.renew_key();
    }

    pub(super) fn close_unless_listed(&self, connection: &Connection) {
        let peer = connection.peer();
        let is_known = match peer.key {
            Some(key) => self.access.knows(&key) || matches!(peer.rights, Rights::Joins(_)),
            None => peer.is_near,
        };
        if !is_known && !self.access.is_open() {
            connection.close();
        }
    }

    /// The folder of a replica that is recorded as lost is deleted at the next start. So no later write of
    /// the replica may count as durable before this record is.
    fn votes(self: &Arc<Self>, server: ServerId, again: bool) {
        if let Some(commit) = self.commit.get() {
            commit.before_later_writes(
                self.folder_write(move |folder| folder.votes(&log_name(server), again)),
            );
        }
    }

    /// Runs a background task on a separate thread.
    fn run_task(self: &Arc<Self>, background: BackgroundTask) {
        let driver = Arc::clone(self);
        let encodes = background.encodes();
        let task = move || {
            let done = if background.can_wait() {
                thread::at_low_priority(move || background.run())
            } else {
                background.run()
            };
            let done = Box::new(done);
            driver.dispatch_outcome(move |host, now, effects| {
                host.handle(Event::BackgroundTask(done), now, effects);
            });
        };
        match encodes {
            true => self.encode_in_background(task),
            false => self.in_background(task),
        }
    }

    /// Stores this host's join state durably, and then notifies the core.
    fn store_join_state(self: &Arc<Self>, join_state: JoinState) {
        let driver = Arc::clone(self);
        self.store(move |folder| {
            folder.store(join_state)?;
            if let JoinState::Member(cluster) = join_state {
                // This happens only once, because a member never changes its cluster.
                let _ = driver.bootstrapped.set(cluster);
            }
            driver.dispatch(|host, now, effects| host.handle(Event::Bootstrapped, now, effects));
            Ok(())
        });
    }

    /// Stores the finalized cluster version durably, and then notifies the core.
    fn store_version(self: &Arc<Self>, cluster: u128, version: u16) {
        let driver = Arc::clone(self);
        let stored = move || {
            driver
                .dialer
                .get()
                .inspect(|dialer| dialer.finalize(version));
            let event = move || Event::VersionStored(version);
            driver.dispatch(move |host, now, effects| host.handle(event(), now, effects));
        };
        match self.folder {
            Some(_) => {
                self.store(move |folder| folder.store_version(cluster, version).map(|()| stored()))
            }
            None => self.in_background(stored),
        }
    }

    /// Runs a write to the data folder on another thread. A failure stops the kernel.
    pub(super) fn store(
        self: &Arc<Self>,
        write: impl FnOnce(&Folder) -> Result<(), StorageError> + Send + 'static,
    ) {
        self.in_background(self.folder_write(write));
    }

    /// Returns a task that performs a write to the data folder. The write is pending from now on.
    fn folder_write<W>(self: &Arc<Self>, write: W) -> impl FnOnce() + Send + use<W>
    where
        W: FnOnce(&Folder) -> Result<(), StorageError> + Send + 'static,
    {
        let driver = Arc::clone(self);
        self.folder_writes.fetch_add(1, Ordering::Relaxed);
        move || {
            if let Some(folder) = &driver.folder
                && let Err(error) = write(folder)
            {
                driver.fail(&error.to_string());
            }
            driver.folder_writes.fetch_sub(1, Ordering::Release);
        }
    }

    /// Returns the commit thread and store id for a server's records, if the server has a store.
    pub(super) fn store_of(
        &self,
        core: &Core,
        server: ServerId,
    ) -> Option<(&GroupCommit, StoreId)> {
        self.commit.get().zip(core.stores.get(&server).copied())
    }

    pub(super) fn drop_connection(&self, connection: Option<&Connection>) {
        let Some(connection) = connection else { return };
        let address = &connection.peer().address;
        self.note(format_args!(
            "closed the connection from {address}: malformed or forbidden message"
        ));
        connection.close();
    }

    /// Opens a replica's store and passes its contents to the core.
    pub(super) fn open(self: &Arc<Self>, server: ServerId, in_memory: bool) {
        self.await_closed(server);
        let cluster = self.core.lock().host.cluster();
        let (stored, kept) = match &self.folder {
            Some(folder) if !in_memory => {
                self.open_shared_log(folder, cluster);
                if self.ending.is_over() {
                    return;
                }
                match folder.open_log(cluster, &log_name(server), u128::from(server.0)) {
                    Ok((log, recovered, kept)) => {
                        let Some(commit) = self.commit.get() else {
                            return;
                        };
                        let store = commit.add(u128::from(server.0), Box::new(log));
                        let mut core = self.core.lock();
                        core.stores.insert(server, store);
                        core.store_owners.insert(store, server);
                        (recovered, kept)
                    }
                    Err(why @ StorageError::Damaged { .. }) if server != ServerId::DIRECTORY => {
                        return self.not_opened(server, why);
                    }
                    Err(error) => return self.fail(&error.to_string()),
                }
            }
            Some(_) | None => (Stored::default(), Kept::All),
        };
        let has_diverged = self
            .folder
            .as_ref()
            .is_some_and(|it| it.has_diverged(&log_name(server)));
        self.dispatch(move |host, now, effects| {
            if has_diverged && !host.admits_diverged(server, effects) {
                return;
            }
            let event = Event::Opened {
                server,
                stored,
                kept,
            };
            host.handle(event, now, effects);
        });
    }

    /// Opens the shared log. This must happen before any replica's log is opened.
    fn open_shared_log(&self, folder: &Folder, cluster: u128) {
        self.shared_log
            .call_once(|| match folder.open_shared_log(cluster) {
                Ok(log) => {
                    if let Some(commit) = self.commit.get() {
                        commit.share(Box::new(log));
                    }
                }
                Err(error) => self.fail(&error.to_string()),
            });
    }

    /// Removes the leftover logs of servers that had been deleted when this host last stopped.
    pub(super) fn clean(&self) {
        let Some(folder) = self.folder.as_ref().filter(|_| !self.ending.is_over()) else {
            return;
        };
        for name in folder
            .logs()
            .into_iter()
            .chain(folder.missing_logs())
            .flatten()
        {
            let number = name
                .strip_prefix(LOG_PREFIX)
                .and_then(|number| number.parse().ok());
            if let Some(number) = number
                && self.core.lock().host.is_gone(ServerId(number))
                && let Err(error) = folder.remove_log(&name)
            {
                self.note(error);
            }
        }
    }

    /// Closes a replica's store but keeps its contents, because the replica may return to this
    /// host.
    fn close(self: &Arc<Self>, core: &mut Core, server: ServerId) {
        if let Some((commit, store)) = self.store_of(core, server) {
            core.take_store(server);
            core.closing.insert(server);
            let driver = Arc::clone(self);
            commit.remove(store, move || {
                driver.core.lock().closing.remove(&server);
            });
        }
    }

    fn close_files(&self, core: &Core, server: ServerId) {
        if let Some((commit, store)) = self.store_of(core, server) {
            commit.close_files(store);
        }
    }

    fn remove(self: &Arc<Self>, core: &mut Core, server: ServerId) {
        let Some(store) = core.take_store(server) else {
            return self.remove_closed(server);
        };
        let Some(commit) = self.commit.get() else {
            return;
        };
        let driver = Arc::downgrade(self);
        let runtime = self.runtime.clone();
        commit.remove(store, move || {
            runtime.spawn_blocking(move || {
                if let Some(driver) = driver.upgrade()
                    && let Some(folder) = &driver.folder
                    && let Err(error) = folder.remove_log(&log_name(server))
                {
                    driver.note(error);
                }
            });
        });
    }

    /// Handles a batch of writes that the commit thread has completed, and reports the durable ones
    /// to the core.
    pub(super) fn committed(self: &Arc<Self>, completed: Completed) {
        for (store, error) in completed.failed {
            if let Err(error) = self.contain_failure(store, error) {
                return self.fail(&error.to_string());
            }
        }
        if !completed.without_room.is_empty() {
            self.lacks_room(&completed.without_room);
        }
        let (durable, is_measurement_due): (Vec<(ServerId, WriteSequence)>, bool) = {
            let mut core = self.core.lock();
            let is_due = core.unmeasured_bytes >= UNMEASURED_BYTES_MAX;
            if is_due {
                core.unmeasured_bytes = 0;
            }
            let durable = completed
                .durable
                .iter()
                .filter_map(|(store, write_sequence)| {
                    Some((
                        *core.store_owners.get(store)?,
                        WriteSequence(*write_sequence),
                    ))
                });
            (durable.collect(), is_due)
        };
        // Measure the free space before the replies are sent, so that the clients' next calls are
        // checked against the new value.
        if is_measurement_due {
            self.measure_disk();
        }
        self.dispatch(move |host, now, effects| {
            for (server, write_sequence) in durable {
                host.handle(
                    Event::Durable {
                        server,
                        write_sequence,
                    },
                    now,
                    effects,
                );
            }
        });
    }
}

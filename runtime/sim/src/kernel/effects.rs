//! Performs a kernel's effects on the simulated disks and network.

use super::super::drives::Content;
use super::super::events::{Event, ForKernel};
use super::super::links::machine_at;
use super::super::shared::{Inner, Shared};
use super::{OPENING, SimulatedHost, Stop};
use cmsl_base::identity::{HostId, ServerId};
use cmsl_base::sorted::SortedMap;
use cmsl_client::message::{Offer, ToClient, ToPeer};
use cmsl_kernel::driver::known;
use cmsl_kernel::effect::Effect;
use cmsl_kernel::host::Peer;
use cmsl_kernel::replica::{ClientId, HashJob};
use cmsl_net::status::HostStatus;
use cmsl_protocol::WriteSequence;
use cmsl_storage::log_name;
use std::sync::Arc;
use std::time::Duration;

impl SimulatedHost {
    pub(super) fn perform(&mut self, effect: Effect, shared: &Arc<Shared>) -> Result<(), Stop> {
        let mut locked = shared.inner();
        let inner = &mut *locked;
        let (now, place) = (inner.now, (self.machine, self.incarnation));
        match effect {
            Effect::ToPeer {
                to,
                server,
                message,
                offer,
            } => self.send_to_group(&[to], server, &message, offer, inner),
            Effect::Multicast {
                to,
                server,
                packets,
            } => self.send_to_group(&to, server, &packets.concat(), None, inner),
            Effect::Heartbeat(message) => {
                for to in self.peers.keys().copied().collect::<Vec<_>>() {
                    self.send(to, message.clone(), inner);
                }
            }
            Effect::ToClient { to, message } => self.tell(to, message, inner),
            // Simulated connections are not encrypted.
            Effect::Access(_) => {}
            Effect::DropClient(_) => return Err(Stop::fault("a client sent a malformed message")),
            Effect::DropPeer(host) => {
                let (liars, peer) = (&inner.liars, self.peers.get(&host));
                let has_lied = liars.erased.get(&host).is_some_and(|end| inner.now < *end);
                if !has_lied && !peer.is_some_and(|it| liars.contains(it.machine)) {
                    return Err(Stop::fault("another kernel sent a malformed message"));
                }
                self.disconnect(host, inner);
            }
            Effect::Persist {
                server,
                write_sequence,
                records,
            } => {
                let (took, records) = (self.write_time(inner), Content::Records(records));
                self.write(server, Some(write_sequence), records, took, inner);
            }
            Effect::SaveSnapshot {
                server,
                write_sequence,
                snapshot,
                ..
            }
            | Effect::Compact {
                server,
                write_sequence,
                snapshot,
            } => {
                let took = self.write_time(inner) * 4;
                self.write(
                    server,
                    write_sequence,
                    Content::Snapshot(snapshot),
                    took,
                    inner,
                );
            }
            Effect::Reopen(server, how) => {
                if how == cmsl_storage::SetAside::Move {
                    let name = log_name(u128::from(server.0));
                    self.folder.replicas().lost(&name).map_err(Stop::Disk)?;
                }
                inner.for_kernel(now + OPENING, place, ForKernel::Open(server));
            }
            Effect::Damaged(line) if line.contains(cmsl_kernel::host::Host::INJECTED) => {
                inner.log(self.machine, line)
            }
            Effect::Damaged(line) => return Err(Stop::Fault(line)),
            Effect::Open(server) => {
                inner.for_kernel(now + OPENING, place, ForKernel::Open(server));
            }
            Effect::Remove(server) => self.folder.remove_log(server).map_err(Stop::Disk)?,
            Effect::Tell { to, message } => self.send(to, message, inner),
            Effect::Run(job) => {
                (inner.liars.check_execution(self.machine, job.call())).map_err(Stop::Fault)?;
                inner.for_kernel(now, place, ForKernel::Run(job));
            }
            Effect::Close(server) => self.folder.drives.close(server).map_err(Stop::Disk)?,
            Effect::Discard(servers) => {
                servers.iter().for_each(|it| self.folder.drives.remove(*it))
            }
            // An injected divergence leaves the state intact, and any other ends the run.
            Effect::MarkDiverged(_) | Effect::UnmarkDiverged(_) => {}
            // A simulated disk has no descriptors.
            Effect::CloseFiles(_) => {}
            Effect::Peers(peers) => self.follow(&peers, inner),
            Effect::RecordProgram(id) => self.folder.programs.push(id),
            Effect::Status { to, status, jobs } => self.answer_status(to, status, jobs, inner),
            Effect::Compacted { to, skipped } => {
                let message = ToClient::Compacted {
                    data_bytes: self.folder.drives.bytes(),
                    skipped,
                    without_room: Vec::new(),
                };
                self.tell(to, message, inner);
            }
            Effect::Hash(job) => inner.for_kernel(now, place, ForKernel::Hashed(job.run())),
            Effect::BackgroundTask(background) => {
                drop(locked);
                self.run_task(*background, shared);
            }
            Effect::StartCaretaker(caretaker) => {
                drop(locked);
                return self.start_caretaker(caretaker, shared);
            }
            Effect::Votes { server, again } => {
                let name = log_name(u128::from(server.0));
                self.folder
                    .replicas()
                    .votes(&name, again)
                    .map_err(Stop::Disk)?;
            }
            Effect::StoreJoinState(join_state) => {
                let done = now + self.write_time(inner);
                inner.for_kernel(done, place, ForKernel::Stored(join_state));
            }
            Effect::StoreVersion(version) => {
                let done = now + self.write_time(inner);
                inner.for_kernel(done, place, ForKernel::VersionStored(version));
            }
            Effect::Note(line) | Effect::Log(_, line) => inner.log(self.machine, line),
            Effect::Fail(why) => return Err(Stop::Fault(why.to_string())),
        }
        Ok(())
    }

    fn write(
        &mut self,
        server: ServerId,
        write_sequence: Option<WriteSequence>,
        content: Content,
        took: Duration,
        inner: &mut Inner,
    ) {
        let done = inner.now + took;
        if let Some(done) = self
            .folder
            .drives
            .write(server, write_sequence, content, done)
        {
            inner.for_kernel(
                done,
                (self.machine, self.incarnation),
                ForKernel::Disk(server),
            );
        }
    }

    pub(super) fn write_time(&mut self, inner: &mut Inner) -> Duration {
        let (until, slow) = self.slow_disk;
        let more = if inner.now < until {
            self.injected += 1;
            slow
        } else {
            Duration::ZERO
        };
        let usual = (Duration::from_micros(80), Duration::from_millis(2));
        inner.random.between(usual.0, usual.1) + more
    }

    /// Sends a replication message of a server to other hosts.
    fn send_to_group(
        &mut self,
        to: &[HostId],
        server: ServerId,
        message: &[u8],
        offer: Option<Offer>,
        inner: &mut Inner,
    ) {
        let Some(core) = &self.core else { return };
        let bytes = ToPeer::Group {
            server,
            message,
            offer,
        }
        .sent_by(core.sender());
        *inner.replica_messages.entry(server).or_default() += to.len() as u64;
        for to in to {
            self.send(*to, bytes.clone(), inner);
        }
    }

    /// Applies a new set of hosts: disconnects from the others, and connects to the new ones.
    fn follow(&mut self, peers: &SortedMap<HostId, Peer>, inner: &mut Inner) {
        let connected: Vec<HostId> = self.peers.keys().copied().collect();
        for host in connected.iter().filter(|host| !peers.contains_key(host)) {
            self.hang_up(*host, inner);
        }
        if let Some(identity) = &mut self.folder.identity {
            identity.known = known(peers);
        }
        let new = peers.iter().filter(|(host, _)| !connected.contains(host));
        let machines = new.filter_map(|(_, peer)| machine_at(peer.address));
        for other in machines.filter(|other| *other != self.machine) {
            let pair = (self.machine.min(other), self.machine.max(other));
            inner.at(inner.now, Event::Join { pair });
        }
    }

    /// Computes the missing hashes of a status, and sends it to a client.
    fn answer_status(
        &self,
        to: ClientId,
        mut status: Box<HostStatus>,
        jobs: Vec<HashJob>,
        inner: &mut Inner,
    ) {
        let place = (self.machine, self.incarnation);
        for hashed in jobs.into_iter().map(HashJob::run) {
            hashed.fill_in(&mut status);
            inner.for_kernel(inner.now, place, ForKernel::Hashed(hashed));
        }
        self.tell(to, ToClient::Status(status), inner);
    }
}

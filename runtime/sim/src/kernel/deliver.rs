//! Translates the simulator's events into the events of a kernel's state machine.

use super::super::events::ForKernel;
use super::super::shared::Shared;
use super::{SimulatedHost, Stop};
use crate::kernel::send::note;
use cmsl_base::clock::Time;
use cmsl_kernel::driver::POLL_INTERVAL;
use cmsl_kernel::effect::Effect;
use cmsl_kernel::host::{Event as KernelEvent, Host, Kept};
use cmsl_net::transport::Rights;
use cmsl_storage::Recovered;
use std::sync::Arc;

impl SimulatedHost {
    /// Passes an event to the kernel, and appends its effects.
    pub(super) fn deliver_event(
        &mut self,
        what: ForKernel,
        now: Time,
        effects: &mut Vec<Effect>,
        shared: &Arc<Shared>,
    ) -> Result<(), Stop> {
        let Some(core) = &mut self.core else {
            return Ok(());
        };
        let clock = self.clock.local(now);
        let system = {
            let inner = shared.inner();
            inner.skew(inner.place(self.machine)).local(now)
        };
        core.set_system_time(system, clock);
        let mut tell = |core: &mut Host, event| core.handle(event, clock, effects);
        match what {
            // Network events.
            ForKernel::Message { .. }
            | ForKernel::PeerLost { .. }
            | ForKernel::ClientJoined { .. }
            | ForKernel::ClientMessage { .. }
            | ForKernel::ClientLeft(_) => self.deliver_network_event(what, clock, effects, shared),
            ForKernel::Rejected { from, message } => {
                let message = &message;
                core.handle(KernelEvent::FromPeer { from, message }, clock, effects);
            }
            ForKernel::Space(space) => tell(core, KernelEvent::Disk(space)),
            ForKernel::Tick => {
                // A tick that an earlier one has superseded must not schedule a successor of its own.
                if self.scheduled <= now {
                    self.scheduled = Time::NEVER;
                }
                tell(core, KernelEvent::Tick);
            }
            ForKernel::Disk(server) => {
                let synced = self.folder.drives.sync(server, now);
                if let Some(write_sequence) = synced.map_err(Stop::Disk)? {
                    tell(
                        core,
                        KernelEvent::Durable {
                            server,
                            write_sequence,
                        },
                    );
                }
            }
            ForKernel::Open(server) => {
                let opened = match core.keeps_in_memory(server) {
                    true => Ok((Recovered::default(), Kept::All)),
                    false => self.folder.open_log(core.cluster(), server),
                };
                let (stored, kept) = opened.map_err(Stop::Disk)?;
                tell(
                    core,
                    KernelEvent::Opened {
                        server,
                        stored,
                        kept,
                    },
                );
            }
            ForKernel::Stored(join_state) => {
                self.folder.store(join_state);
                tell(core, KernelEvent::Bootstrapped);
            }
            ForKernel::VersionStored(version) => tell(core, KernelEvent::VersionStored(version)),
            ForKernel::ShutDown => {
                let shutdown = self.shutdown.as_mut();
                if shutdown.is_some_and(|shutdown| shutdown.advance(core, clock, effects)) {
                    return Err(Stop::Requested);
                }
                let place = (self.machine, self.incarnation);
                shared.inner().for_kernel(now + POLL_INTERVAL, place, what);
            }
            // Methods and the keeper run outside the kernel's state machine.
            ForKernel::Run(_) | ForKernel::Fragment { .. } => {}
            ForKernel::Executed { finished, took } => {
                let finished = *finished;
                tell(core, KernelEvent::Executed { finished, took });
            }
            ForKernel::BackgroundTask(done) => tell(core, KernelEvent::BackgroundTask(done)),
            ForKernel::Hashed(hashed) => tell(core, KernelEvent::Hashed(hashed)),
            ForKernel::Journal {
                server,
                ticket,
                step,
            } => tell(
                core,
                KernelEvent::Journal {
                    server,
                    ticket,
                    step,
                },
            ),
        }
        Ok(())
    }

    /// Passes a network event to the kernel. Messages on connections that have since closed are
    /// dropped.
    fn deliver_network_event(
        &mut self,
        what: ForKernel,
        clock: Time,
        effects: &mut Vec<Effect>,
        shared: &Arc<Shared>,
    ) {
        let Some(core) = &mut self.core else { return };
        let mut tell = |event| core.handle(event, clock, effects);
        match what {
            ForKernel::Message {
                from,
                connection,
                message,
                sent,
            } => {
                let arrives = self
                    .peers
                    .get(&from)
                    .is_some_and(|it| it.number == connection);
                note(shared, sent, arrives);
                if arrives {
                    let message = &message;
                    tell(KernelEvent::FromPeer { from, message });
                }
            }
            ForKernel::PeerLost { from, connection } => {
                if self
                    .peers
                    .get(&from)
                    .is_some_and(|it| it.number == connection)
                {
                    self.peers.remove(&from);
                    tell(KernelEvent::PeerLost(from));
                }
            }
            ForKernel::ClientJoined {
                client,
                session,
                key,
            } => {
                let rights = Rights::All;
                tell(KernelEvent::ClientJoined {
                    client,
                    session,
                    rights,
                    key,
                });
            }
            ForKernel::ClientMessage {
                client,
                message,
                sent,
            } => {
                let message = &message;
                let arrives = self.clients.contains_key(&client);
                note(shared, sent, arrives);
                if arrives {
                    tell(KernelEvent::FromClient { client, message });
                }
            }
            ForKernel::ClientLeft(client) => {
                self.clients.remove(&client);
                tell(KernelEvent::ClientLeft(client));
            }
            ForKernel::Tick
            | ForKernel::Disk(_)
            | ForKernel::Space(_)
            | ForKernel::Open(_)
            | ForKernel::Run(_)
            | ForKernel::Fragment { .. }
            | ForKernel::Executed { .. }
            | ForKernel::BackgroundTask(_)
            | ForKernel::Hashed(_)
            | ForKernel::Stored(_)
            | ForKernel::VersionStored(_)
            | ForKernel::ShutDown
            | ForKernel::Rejected { .. }
            | ForKernel::Journal { .. } => {}
        }
    }
}

//! The process of a simulated kernel: its start, its graceful shutdown and its end.

use super::super::events::{Event, ForKernel};
use super::super::folder::{Identity, name};
use super::super::links::{address, machine_at};
use super::super::record::HostEvent;
use super::super::shared::Shared;
use super::{OPENING, SimulatedHost};
use cmsl_base::clock::Time;
use cmsl_base::identity::{HostId, JoinState, Known, Secret, ServerId};
use cmsl_client::{LinkEvent, world};
use cmsl_kernel::driver::{
    ANNOUNCE_AGAIN, Announced, Departure, Shutdown, announce_once, host_options,
};
use cmsl_kernel::host::{Host, HostOptions, Peer};
use cmsl_kernel::options::KernelOptions;
use std::sync::Arc;
use std::time::Duration;

/// The command line with which a host is started.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Command {
    /// `kernel --peers …` with the hosts on this many machines, counted from the first.
    Peers(u16),
    /// `kernel run`, which takes the host's identity from the data folder.
    Run,
}

impl SimulatedHost {
    /// Starts the kernel with its usual command, unless it is running. `joins` is the
    /// id of the cluster if the host uses an invitation for the first time.
    pub(crate) fn start(&mut self, joins: Option<u128>, shared: &Arc<Shared>) {
        self.stays_down = false;
        let replace_after = shared.inner().replace_after;
        let options = self.options(joins, replace_after);
        let Some(options) = options.filter(|_| self.core.is_none()) else {
            return;
        };
        if let Some(cluster) = joins {
            self.folder.store(JoinState::Member(cluster));
        }
        let mut inner = shared.inner();
        let (now, join_state) = (inner.now, self.folder.join_state());
        let random = inner.random.bits();
        let standard = host_options(self.program, &options, join_state, random.into(), random);
        let core = HostOptions {
            programs: self.folder.programs.clone(),
            starter: Arc::clone(&inner.starter),
            balance_after: Some(inner.balance_after),
            finalize_after: Some(inner.finalize_after),
            ..standard
        };
        self.incarnation += 1;
        self.id = options.me;
        self.clock = inner.skew(inner.place(self.machine));
        self.core = Some(Host::new(core, self.clock.local(now)));
        self.scheduled = Time::NEVER;
        inner.record.mark(self.machine, now, HostEvent::Started);
        let first = match join_state {
            JoinState::Member(_) => ForKernel::Open(ServerId::DIRECTORY),
            JoinState::New | JoinState::Bootstrap(_) => ForKernel::Tick,
        };
        inner.for_kernel(now + OPENING, (self.machine, self.incarnation), first);
        let machines = options.peers.values();
        let machines = machines.filter_map(|peer| machine_at(peer.address));
        for other in machines.filter(|other| *other != self.machine) {
            let pair = (self.machine.min(other), self.machine.max(other));
            inner.at(now, Event::Join { pair });
        }
        drop(inner);
        if options.announces {
            self.announce(options, shared);
        }
    }

    /// Returns the options that the host's command yields, or `None` if the host cannot start.
    fn options(&mut self, joins: Option<u128>, replace_after: Duration) -> Option<KernelOptions> {
        let command = self.command;
        let identity = match command {
            Command::Peers(hosts) => {
                let identity = Identity::initial(self.machine, hosts);
                self.folder.identity.get_or_insert(identity.clone());
                identity
            }
            Command::Run => self.folder.identity.clone()?,
        };
        let peers = identity.known.iter();
        let peer = |host: &Known| Peer::new(&host.name, &host.address).with_key(host.key);
        let peers = peers.map(|host| (HostId(host.number), peer(host)));
        let key = self.folder.key().map(Secret::public);
        let (name, listen) = (name(self.machine), address(self.machine).to_string());
        let mut options = KernelOptions {
            me: identity.me,
            peers: peers
                .chain([(identity.me, Peer::new(&name, &listen).with_key(key))])
                .collect(),
            initial_hosts: identity.initial_hosts,
            joins,
            announces: matches!(command, Command::Run),
            replace_after,
            data: Some(name.clone().into()),
            name,
            listen,
            ..KernelOptions::default()
        };
        if let Some((key, trust)) = identity.trust {
            (options.key, options.byzantine, options.announces) = (Some(key), Some(trust), false);
        }
        Some(options)
    }

    /// Starts the thread that registers the host's address in the directory. The host exits if the
    /// directory rejects it.
    fn announce(&self, options: KernelOptions, shared: &Arc<Shared>) {
        let (machine, began, director) = (self.machine, self.folder.began, Arc::clone(shared));
        let place = shared.inner().place(machine);
        let started = shared.start(place, move || {
            let why = loop {
                match announce_once(&options.peers, &options, 0, began) {
                    Announced::Accepted => return,
                    Announced::Rejected(why) | Announced::Removed(why) => break why,
                    Announced::Failed(why) => {
                        director
                            .inner()
                            .log(machine, format!("cannot announce this host: {why}"));
                        world::sleep(ANNOUNCE_AGAIN);
                    }
                }
            };
            director.order(move |simulation| {
                simulation.shared.inner().log(machine, why);
                simulation.end_kernel(machine, false);
                Ok(())
            });
        });
        if let Err(error) = started {
            let failed = move |_: &mut _| Err(format!("cannot start a thread: {error}"));
            shared
                .inner()
                .at(Time::ZERO, Event::Order(Box::new(failed)));
        }
    }

    /// Begins a graceful shutdown, as SIGTERM does.
    pub(crate) fn terminate(&mut self, shared: &Shared) {
        if self.core.is_some() && self.shutdown.is_none() {
            self.shutdown = Some(Shutdown::new(Departure::Rest));
            let place = (self.machine, self.incarnation);
            shared
                .inner()
                .for_kernel(Time::ZERO, place, ForKernel::ShutDown);
        }
    }

    pub(crate) fn is_shutting_down(&self) -> bool {
        self.shutdown.is_some()
    }

    /// Kills the kernel's process. With `power`, unsynced data may be lost too.
    pub(crate) fn crash(&mut self, power: bool, shared: &Arc<Shared>) {
        // Drop the core before locking the shared state: dropping it disconnects the clients that
        // its methods use, which takes the same lock.
        (self.core, self.shutdown) = (None, None);
        (self.keeper, self.keeper_until) = (None, Default::default());
        self.injected += 1;
        let mut inner = shared.inner();
        let inner = &mut *inner;
        inner.record.mark(self.machine, inner.now, HostEvent::Ended);
        (self.paused_until, self.busy_until) = (Time::ZERO, Time::ZERO);
        self.folder.drives.crash(power, &mut inner.random);
        inner.sockets_end(self.machine);
        if power {
            inner.files_lose_power(self.machine);
        }
        let me = self.machine;
        inner
            .threads
            .retain(|_, thread| thread.place.is_none_or(|(host, _)| host != me));
        // The operating system closes the connections, and the clients notice after a network
        // delay.
        for (client, (ends, link)) in std::mem::take(&mut self.clients) {
            self.say(inner, client, ends, link, LinkEvent::Down);
        }
        inner
            .ends
            .retain(|_, ends| ends.place.is_none_or(|(host, _)| host != me));
        self.peers.clear();
    }
}

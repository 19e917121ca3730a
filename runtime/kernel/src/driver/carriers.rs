//! Sending the packets of `protocol logical` to several hosts, each over the best *carrier* that
//! reaches it: IP multicast, UDP or TCP.
//!
//! A host encrypts (*seals*) its datagrams with its own key, which it sends to the receivers in a
//! *notice* over TCP. To find out which carriers work, it periodically sends a *probe* datagram
//! over each, and the receivers acknowledge the probe in a notice.
//!
//! No socket, key or thread is created until this host sends such packets or receives the key of a
//! host that does. A failure here only costs performance, because the TCP connections carry
//! everything that datagrams cannot.

mod ports;
mod receive;

use super::{Core, Driver};
use crate::monitoring::log::Level;
use cmsl_base::identity::{HostId, ServerId};
use cmsl_base::thread;
use cmsl_base::wire::{Wire, frame_with};
use cmsl_client::message::{ABOUT_CARRIERS, Sender};
use cmsl_net::transport::udp::{Chooser, Notice, Probe, Sealer};
use cmsl_net::transport::{Carrier, Connection};
use ports::Ports;
use std::net::SocketAddr;
use std::sync::{Arc, Weak};
use std::time::Duration;

/// Interval between probes of a carrier.
const ROUND: Duration = Duration::from_millis(200);

/// The sending state for datagrams.
pub(super) struct Carriers {
    allowed: Vec<Carrier>,
    /// The host's TCP listening address. Taken when the UDP ports are opened at the same address.
    unopened: Option<SocketAddr>,
    ports: Option<Arc<Ports>>,
    sealer: Option<Sealer>,
    chooser: Chooser,
    /// The most recently logged carrier of each host.
    logged: Vec<(HostId, Carrier)>,
}

impl Carriers {
    /// Creates the state for a host that listens at `listens`.
    ///
    /// # Errors
    /// Fails if `CMSL_CARRIERS` names an unknown carrier.
    pub(super) fn new(listens: &str) -> Result<Self, String> {
        Ok(Self {
            allowed: ports::allowed()?,
            unopened: listens.parse().ok(),
            ports: None,
            sealer: None,
            chooser: Chooser::default(),
            logged: Vec::new(),
        })
    }

    /// Returns the hosts that packets are sent to, each with its carrier.
    pub(super) fn chosen(&self) -> Vec<(HostId, Carrier)> {
        self.chooser.chosen().collect()
    }

    /// Forgets a host whose connection has closed. The next connection may be to a new process,
    /// which does not have our key.
    pub(super) fn lost(&mut self, host: HostId) {
        self.chooser.retain(|other| other != host);
        if let Some(ports) = &self.ports {
            ports.sources.lock().lost(host);
        }
    }
}

impl Core {
    /// Switches to a new sealing key, which hosts that have left the cluster do not receive.
    pub(super) fn renew_key(&mut self) {
        let Some(ports) = &self.carriers.ports else {
            return;
        };
        let stays = |host| self.host.peers().contains_key(&host);
        ports.sources.lock().retain(stays);
        self.carriers.chooser.retain(stays);
        self.carriers.sealer = Sealer::generate(self.host.sender().host).ok();
        self.tell_key();
    }

    fn tell_key(&self) {
        if let Some(sealer) = &self.carriers.sealer {
            for (host, _) in self.carriers.chooser.chosen() {
                self.tell(host, &sealer.notice());
            }
        }
    }

    fn tell(&self, host: HostId, notice: &Notice) {
        let frame = frame_with(ABOUT_CARRIERS, |to| {
            self.host.sender().write(to);
            notice.write(to);
        });
        if let (Some(connection), Ok(frame)) = (self.peers.get(&host), frame) {
            // A notice may be lost, because keys and probes are sent again every `ROUND`.
            let _ = connection.send(&frame);
        }
    }

    /// Starts a probing round: resends the key, and sends a probe over each carrier.
    fn probe(&mut self) {
        if self
            .carriers
            .sealer
            .as_ref()
            .is_none_or(Sealer::needs_new_key)
        {
            self.renew_key();
        } else {
            self.tell_key();
        }
        let Carriers {
            ports: Some(ports),
            sealer,
            chooser,
            ..
        } = &mut self.carriers
        else {
            return;
        };
        ports.sources.lock().next_round();
        let round = chooser.next_round();
        if chooser.chosen().next().is_none() {
            return;
        }
        let mut seal = |carrier| sealer.as_mut()?.probe(Probe { carrier, round });
        if let Some(probe) = seal(Carrier::Multicast) {
            ports.send_to_all(&probe);
        }
        if let Some(probe) = seal(Carrier::Udp) {
            for (host, _) in chooser.chosen() {
                ports.send_to(self.host.peers().get(&host), &probe);
            }
        }
    }
}

impl Driver {
    /// Sends packets as datagrams where possible. Returns the hosts that must receive them over TCP
    /// instead.
    pub(super) fn send_datagrams(
        self: &Arc<Self>,
        core: &mut Core,
        mut to: Vec<HostId>,
        server: ServerId,
        packets: &[Vec<u8>],
    ) -> Vec<HostId> {
        to.retain(|host| core.peers.contains_key(host));
        if to.is_empty() {
            return to;
        }
        self.open_ports(core);
        let routes = core.carriers.chooser.route(&to);
        let Carriers {
            ports: Some(ports),
            sealer: Some(sealer),
            ..
        } = &mut core.carriers
        else {
            return to;
        };
        if routes.iter().all(|(_, by)| *by == Carrier::Tcp) {
            return to;
        }
        let Some(datagrams) = sealer.packets(server, packets) else {
            return to;
        };
        let mut to_all = None;
        let unsent = routes.into_iter().filter(|(host, by)| match by {
            Carrier::Multicast => !*to_all.get_or_insert_with(|| ports.send_to_all(&datagrams)),
            Carrier::Udp => !ports.send_to(core.host.peers().get(host), &datagrams),
            Carrier::Tcp => true,
        });
        unsent.map(|(host, _)| host).collect()
    }

    /// Handles a notice from another kernel: its datagram key, or an acknowledgement of our probe.
    pub(super) fn take_notice(self: &Arc<Self>, connection: &Connection, bytes: &[u8]) {
        let Ok((Sender { cluster, host }, notice)) = Wire::from_bytes(bytes) else {
            return self.drop_connection(Some(connection));
        };
        let mut core = self.core.lock();
        let is_its_own = core.peers.get(&host).map(Connection::id) == Some(connection.id());
        let belongs = cluster != 0 && cluster == core.host.cluster();
        // Datagrams are sealed with a key that all receivers share, so they prove no sender.
        if !is_its_own || !belongs || self.access.is_byzantine() || self.ending.is_over() {
            return;
        }
        match notice {
            Notice::Key { secret, next } => {
                self.open_ports(&mut core);
                if let Some(ports) = &core.carriers.ports {
                    ports.sources.lock().told(host, secret, next);
                }
            }
            Notice::Arrived(probe) => core.carriers.chooser.arrived(host, probe),
        }
    }

    /// Opens the UDP ports. Only the first call makes an attempt.
    fn open_ports(self: &Arc<Self>, core: &mut Core) {
        let Some(listens) = core.carriers.unopened.take() else {
            return;
        };
        let ports = Ports::open(
            &core.host,
            listens,
            &core.carriers.allowed,
            |level, line| self.say(level, line),
        );
        let Some(ports) = ports.map(Arc::new) else {
            return;
        };
        let (driver, shared, cluster) = (Arc::clone(self), Arc::clone(&ports), core.host.cluster());
        if let Err(error) = thread::spawn("datagrams", move || driver.receive(shared, cluster)) {
            return self.note(format_args!(
                "using TCP only: cannot start the thread for UDP: {error}"
            ));
        }
        core.carriers.ports = Some(ports);
        self.runtime.spawn(keep_probing(Arc::downgrade(self)));
    }

    fn log_choices(&self, core: &mut Core) {
        let chosen = core.carriers.chosen();
        for (host, carrier) in &chosen {
            let before = core.carriers.logged.iter().find(|(of, _)| of == host);
            if before.map_or(Carrier::Tcp, |(_, by)| *by) != *carrier
                && let Some(peer) = core.host.peers().get(host)
            {
                let (name, carrier) = (&peer.name, carrier.name());
                self.say(
                    Level::Info,
                    format_args!("sending packets to host {name} by {carrier}"),
                );
            }
        }
        core.carriers.logged = chosen;
    }
}

async fn keep_probing(driver: Weak<Driver>) {
    while let Some(driver) = driver.upgrade().filter(|one| !one.ending.is_over()) {
        {
            let _guard = thread::PanicGuard;
            let mut core = driver.core.lock();
            core.probe();
            driver.log_choices(&mut core);
        }
        drop(driver);
        tokio::time::sleep(ROUND).await;
    }
}

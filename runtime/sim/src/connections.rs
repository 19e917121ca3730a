//! Opens the connections between kernels, and those from clients to kernels.

use super::events::{Event, ForKernel};
use super::folder::name;
use super::kernel::{Connection, SimulatedHost, dial_again};
use super::links::address;
use super::{Simulation, network};
use cmsl_base::identity::{HostId, Secret};
use cmsl_client::{LinkEvent, LinkId};
use cmsl_kernel::driver::{dialled, farewell};
use cmsl_kernel::replica::ClientId;
use std::sync::Arc;

/// Whether the kernel on `host` dials the address of another machine.
fn dials(host: &SimulatedHost, machine: HostId) -> bool {
    host.core.as_ref().is_some_and(|core| {
        dialled(host.id, core.peers()).any(|(_, peer)| peer.address == address(machine))
    })
}

impl Simulation {
    /// Connects the kernels on two machines if one of them dials the other, and each knows the
    /// other.
    pub(crate) fn join(&mut self, pair: (HostId, HostId)) {
        let shared = Arc::clone(&self.shared);
        let mut inner = shared.inner();
        let now = inner.now;
        let is_cut = inner.network.is_cut(Some(pair.0), Some(pair.1), now);
        let machines = [usize::from(pair.0.0), usize::from(pair.1.0)];
        let Ok([one, other]) = self.hosts.get_disjoint_mut(machines) else {
            return;
        };
        // A host that is down dials again when it restarts.
        let Some((one_core, other_core)) = one.core.as_ref().zip(other.core.as_ref()) else {
            return;
        };
        if !dials(one, pair.1) && !dials(other, pair.0) {
            return;
        }
        let is_open = (
            one.peers.contains_key(&other.id),
            other.peers.contains_key(&one.id),
        );
        if is_cut || is_open != (false, false) {
            if is_cut || is_open != (true, true) {
                inner.at(dial_again(now), Event::Join { pair });
            }
            return;
        }
        // For each kernel that does not know the other, its last message.
        let rejections = [(one_core, &*other), (other_core, &*one)].map(|(core, peer)| {
            let (id, key) = (peer.id, peer.folder.key().map(Secret::public));
            let is_known = core.knows(id, &name(peer.machine), key);
            (!is_known).then(|| farewell(core, core.stranger(id)))
        });
        if rejections.iter().any(Option::is_some) {
            inner.at(dial_again(now), Event::Join { pair });
            let ends = [(one.id, &other, pair.1), (other.id, &one, pair.0)];
            for (rejection, (from, to, machine)) in rejections.into_iter().zip(ends) {
                if let Some(Some(message)) = rejection {
                    let what = ForKernel::Rejected { from, message };
                    inner.for_kernel(now, (machine, to.incarnation), what);
                }
            }
            return;
        }
        let number = inner.number();
        drop(inner);
        let ids = (one.id, other.id);
        for (host, id, machine) in [(one, ids.1, pair.1), (other, ids.0, pair.0)] {
            host.peers.insert(id, Connection { machine, number });
            host.greet(id, &shared);
        }
    }

    pub(crate) fn dial(&mut self, ends: u64, link: LinkId) {
        let shared = Arc::clone(&self.shared);
        let mut inner = shared.inner();
        let now = inner.now;
        let Some((from, session)) = inner
            .ends
            .get(&ends)
            .map(|ends| (network::end(ends.place), ends.session))
        else {
            return;
        };
        let Some((to, keys)) = inner.link(ends, link).map(|link| (link.host, link.keys)) else {
            return;
        };
        let is_cut = inner.network.is_cut(from, Some(to), now);
        let client = ClientId(inner.number());
        let Some(host) = self.hosts.get_mut(usize::from(to.0)) else {
            return;
        };
        let has_other_key =
            keys.map(|(_, expected)| expected) != host.folder.key().map(Secret::public);
        if (host.core.is_none() && !host.is_unconfigured()) || is_cut || has_other_key {
            let why = LinkEvent::Unreachable("connection failed".to_owned());
            inner.tell_client(ends, link, why);
            inner.dial_again(ends, link);
            return;
        }
        let incarnation = host.incarnation;
        host.clients.insert(client, (ends, link));
        if let Some(known) = inner.link(ends, link) {
            known.connection = Some((client, incarnation));
        }
        inner.tell_client(ends, link, LinkEvent::Up);
        inner.for_kernel(
            now,
            (to, incarnation),
            ForKernel::ClientJoined {
                client,
                session,
                key: keys.map(|(own, _)| own),
            },
        );
    }

    pub(crate) fn client(
        &mut self,
        ends: u64,
        link: LinkId,
        connection: Option<ClientId>,
        what: LinkEvent,
        sent: u64,
    ) {
        let mut inner = self.shared.inner();
        let now = inner.now;
        let known = inner.link(ends, link).filter(|known| {
            connection.is_none() || known.connection.map(|(client, _)| client) == connection
        });
        let Some(known) = known else {
            inner.record.lost(sent, now);
            return;
        };
        let is_down = matches!(what, LinkEvent::Down);
        if is_down {
            known.connection = None;
        }
        inner.record.arrived(sent, now);
        inner.tell_client(ends, link, what);
        if is_down {
            inner.dial_again(ends, link);
        }
    }
}

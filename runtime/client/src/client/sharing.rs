//! Lets the clients of a process share their connections and their lanes.

use super::link::Sockets;
use super::multiplexer::{Multiplexer, Port, Pump};
use super::session::{Lanes, Loan};
use super::{Bookmarks, CallError, Client, Links};
use crate::message::SHARED_NAME;
use crate::world::Clock;
use cmsl_base::identity::{Caller, HostId, HostInfo, ServerId, is_of_reader, marked};
use cmsl_net::transport::Access;
use std::sync::Arc;

/// The cluster state of a connected client, from which further clients are created without waiting.
#[derive(Clone)]
pub struct Template {
    access: Arc<Access>,
    bookmarks: Bookmarks,
    clock: Clock,
    home: HostId,
    hosts: Vec<HostInfo>,
    generation: u64,
}

/// Returns connections of their own for a client or a multiplexer with this name.
pub(super) fn open_links(
    name: String,
    access: &Arc<Access>,
    clock: &Clock,
) -> Result<Box<dyn Links>, CallError> {
    match clock {
        Clock::World(world) => Ok(world.links(&name)),
        Clock::Wall(wall) => match Sockets::new(name, Arc::clone(access), *wall) {
            Ok(sockets) => Ok(Box::new(sockets)),
            Err(error) => Err(CallError::ServerFailed(format!(
                "cannot use the network: {error}"
            ))),
        },
    }
}

impl Template {
    /// Creates a set of shared connections, which are opened on demand.
    ///
    /// # Errors
    /// `ServerFailed` if the process has no more file descriptors.
    pub fn multiplexer(&self) -> Result<(Multiplexer, Pump), CallError> {
        open_links(SHARED_NAME.to_owned(), &self.access, &self.clock).map(Multiplexer::new)
    }

    /// Creates a client on shared connections. It can call servers, but can neither own them nor use
    /// blobs.
    #[must_use]
    pub fn client(&self, multiplexer: &Multiplexer) -> Client {
        let random = marked(self.clock.random_bits(), self.access.is_read_only());
        let port = Box::new(Port::new(multiplexer.clone(), self.clock.clone()));
        let (id, access) = (Caller::Program.session(0, random), Arc::clone(&self.access));
        let mut client = Client::unconnected(id, port, self.clock.clone(), access);
        client.home = self.home;
        client.session.advance_to(self.generation);
        client.start_with_hosts(self.hosts.clone());
        client.dial(self.home);
        client.sharing(self.bookmarks.clone())
    }
}

impl Client {
    /// Returns a template if the list of hosts has changed since the last one. The clients of a
    /// Byzantine cluster share nothing, and have none.
    pub fn take_template(&mut self) -> Option<Template> {
        let is_new = std::mem::take(&mut self.has_new_hosts) && self.voting.is_none();
        let alive = self.hosts.iter().filter(|it| it.alive).map(|it| it.id);
        is_new.then(|| Template {
            access: Arc::clone(&self.access),
            bookmarks: self.session.common.bookmarks.clone(),
            clock: self.clock.clone(),
            home: alive.min_by_key(|it| *it != self.home).unwrap_or(self.home),
            hosts: self.hosts.clone(),
            generation: self.session.generation(),
        })
    }

    /// Processes the events that an idle client has missed. Returns whether it is connected to any host.
    pub fn catch_up(&mut self) -> bool {
        self.drive();
        self.session.is_connected()
    }

    /// Makes an idle client start over from the template, if that has other hosts, addresses or keys. A client
    /// with connections of its own hears of no change after it has lost them, and its unread lists are outdated.
    pub fn adopt(&mut self, template: &Template) {
        // Hosts may resolve a name to different addresses, so such a difference closes no connection.
        let is_same = |(own, new): (&HostInfo, &HostInfo)| {
            (own.id, &own.dns_name, own.key, own.next_key)
                == (new.id, &new.dns_name, new.key, new.next_key)
                && (own.dns_name.is_some() || own.address == new.address)
        };
        let mut pairs = self.hosts.iter().zip(&template.hosts);
        if self.hosts.len() == template.hosts.len() && pairs.all(is_same) {
            for (own, new) in self.hosts.iter_mut().zip(&template.hosts) {
                own.address = new.address;
            }
            return;
        }
        for (host, link) in self.by_host.clone() {
            self.session.disconnected(host, self.clock.now());
            self.hang_up(host, link);
        }
        self.session.advance_to(template.generation);
        self.start_with_hosts(template.hosts.clone());
    }

    /// Makes the next call to a server use one of its lanes, unless the cluster is Byzantine.
    pub fn borrow_lane(&mut self, server: ServerId, lanes: &mut Lanes) -> Option<Loan> {
        let is_reader = is_of_reader(self.session.id());
        let random = || marked(self.clock.random_bits(), is_reader);
        let borrow = || (self.session).borrow_lane(server, lanes, random, self.clock.now());
        self.voting.is_none().then(borrow)?
    }

    /// Returns the lane once its call has ended.
    pub fn return_lane(&mut self, loan: Loan, lanes: &mut Lanes) {
        self.session.return_lane(loan, lanes);
        self.links.forget_requests();
    }
}

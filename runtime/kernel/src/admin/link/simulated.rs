//! The connection of an operator's command in a simulation, so that the simulator runs the same
//! commands as an operator.

use super::{Link, LinkError};
use cmsl_base::identity::ConfiguredHost;
use cmsl_client::message::{ToClient, ToKernel};
use cmsl_client::world::{LinkEvent, LinkId, Links, World};
use cmsl_net::status::{ClusterStatus, ask_rounds};
use cmsl_net::transport::{Access, Closed};
use std::collections::VecDeque;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

/// Time that a host gets to send its status.
const STATUS_TIMEOUT: Duration = Duration::from_secs(1);

pub(crate) struct Simulated {
    world: Arc<dyn World>,
    links: Box<dyn Links>,
    id: LinkId,
    events: VecDeque<(LinkId, LinkEvent)>,
}

impl Simulated {
    pub(super) fn open(
        world: Arc<dyn World>,
        dial: impl FnOnce(&mut dyn Links) -> LinkId,
        name: &str,
        timeout: Duration,
    ) -> Result<Self, Closed> {
        let mut links = world.links(name);
        let mut link = Self {
            world,
            id: dial(links.as_mut()),
            links,
            events: VecDeque::new(),
        };
        link.event(timeout, |event| {
            matches!(event, LinkEvent::Up).then_some(())
        })?;
        Ok(link)
    }

    pub(super) fn send(&mut self, message: &ToKernel) {
        self.links.send(self.id, message);
    }

    /// Waits for the first message that `pick` accepts.
    pub(super) fn wait<T>(
        &mut self,
        timeout: Duration,
        pick: impl Fn(ToClient) -> Option<T>,
    ) -> Result<T, Closed> {
        self.event(timeout, |event| match event {
            LinkEvent::Message(message) => pick(message),
            LinkEvent::Up | LinkEvent::Down | LinkEvent::Unreachable(_) => None,
        })
    }

    fn event<T>(
        &mut self,
        timeout: Duration,
        pick: impl Fn(LinkEvent) -> Option<T>,
    ) -> Result<T, Closed> {
        let deadline = self.world.now() + timeout;
        loop {
            match self.events.pop_front() {
                Some((_, LinkEvent::Down)) => return Err(Closed::Peer),
                Some((_, LinkEvent::Unreachable(why))) => return Err(Closed::Network(why)),
                Some((_, event @ (LinkEvent::Up | LinkEvent::Message(_)))) => {
                    if let Some(picked) = pick(event) {
                        return Ok(picked);
                    }
                }
                None if self.world.now() >= deadline => {
                    return Err(Closed::Network("timed out".to_owned()));
                }
                None => {
                    self.links.wait(Some(deadline));
                    self.events = self.links.take();
                }
            }
        }
    }
}

/// Asks every host of a simulated cluster for its status, one after the other.
pub(crate) fn simulated_status(
    addresses: &[SocketAddr],
    access: &Access,
) -> Result<ClusterStatus, LinkError> {
    let ask = |link: Result<Link, LinkError>| {
        link?.ask(&ToKernel::Status, STATUS_TIMEOUT, |message| match message {
            ToClient::Status(status) => Some(*status),
            _ => None,
        })
    };
    if access.is_byzantine() {
        let ask = |host: &ConfiguredHost| {
            ask(Link::open_pinned(host, access, "status")).map_err(|why| why.to_string())
        };
        let status = ask_rounds(access, |hosts| hosts.iter().map(ask).collect());
        return status.map_err(|why| LinkError::Lost(Closed::Network(why.to_string())));
    }
    let (_, _, hosts) = Link::first(addresses, access, "status")?;
    let reports = hosts
        .iter()
        .filter_map(|host| ask(Link::open(host.into(), access, "status")).ok());
    Ok(ClusterStatus::merge(&Vec::from_iter(reports)))
}

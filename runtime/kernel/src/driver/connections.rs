//! Translates the transport's callbacks (connected, received, closed) into events for the core, the
//! `Host` state machine.

use super::Driver;
use super::replies::{LAG_BYTES, is_shared};
use crate::effect::Effect;
use crate::host::{Event, Host, Stranger};
use crate::replica::ClientId;
use cmsl_base::identity::HostId;
use cmsl_base::wire::Frame;
use cmsl_client::message::{
    ABOUT_CARRIERS, BETWEEN_KERNELS, FROM_CLIENT, ToKernel, ToPeer, session_of,
};
use cmsl_net::transport::{Closed, Connection, Handler, Peer, Role};
use std::sync::Arc;

/// The handler of all connections of a kernel.
pub(super) struct Connections(pub Arc<Driver>);

/// The remote end of a connection.
#[derive(Clone, Copy)]
enum Other {
    Peer(HostId),
    Client(ClientId),
    /// A connection that many sessions share.
    Shared(ClientId),
    /// A data connection. The core does not see it.
    Data(ClientId),
    Stranger,
}

impl Connections {
    /// Passes a batch of messages to the core, which handles them under one acquisition of its
    /// lock.
    fn handle(&self, from: Other, frames: Vec<Frame>) {
        let sizes = frames.iter().map(|frame| frame.payload.len());
        self.0.wait_for_room(sizes.sum());
        let events = move |core: &mut Host, now, effects: &mut Vec<Effect>| {
            for frame in &frames {
                let message = &frame.payload;
                let event = match from {
                    Other::Peer(from) => Event::FromPeer { from, message },
                    Other::Client(client) | Other::Shared(client) => {
                        Event::FromClient { client, message }
                    }
                    Other::Data(_) | Other::Stranger => return,
                };
                core.handle(event, now, effects);
            }
        };
        match from {
            Other::Client(client) => self.0.dispatch_for_client(client, events),
            // A method that hung in the thread of a shared connection would block all its sessions.
            Other::Shared(_) | Other::Peer(_) | Other::Data(_) | Other::Stranger => {
                self.0.dispatch(events);
            }
        }
    }

    fn client_joined(&self, client: ClientId, connection: &Connection) {
        let session = session_of(&connection.peer().identity.host);
        let (rights, key) = (connection.peer().rights, connection.peer().key);
        self.0
            .core
            .lock()
            .clients
            .insert(client, connection.clone());
        // The client's key may have been revoked since the handshake.
        self.0.close_unless_listed(connection);
        self.0.dispatch(move |core, now, effects| {
            let event = Event::ClientJoined {
                client,
                session,
                rights,
                key,
            };
            core.handle(event, now, effects);
        });
    }

    fn other(&self, connection: &Connection) -> Other {
        let identity = &connection.peer().identity;
        match identity.role {
            Role::Kernel if identity.number == self.0.me.0 => Other::Stranger,
            Role::Kernel => Other::Peer(HostId(identity.number)),
            Role::Client if is_shared(connection) => Other::Shared(ClientId(connection.id().0)),
            Role::Client | Role::Status => Other::Client(ClientId(connection.id().0)),
            Role::Data => Other::Data(ClientId(connection.id().0)),
        }
    }
}

/// Returns the message that `host` sends to an unknown host before it closes the connection.
pub fn farewell(host: &Host, stranger: Stranger) -> Option<Vec<u8>> {
    match stranger {
        Stranger::Gone => Some(host.farewell()),
        Stranger::New | Stranger::Other => None,
    }
}

impl Handler for Connections {
    fn connected(&self, connection: &Connection) {
        match self.other(connection) {
            Other::Peer(host) => {
                let mut core = self.0.core.lock();
                let name = &connection.peer().identity.host;
                if !core.host.knows(host, name, connection.peer().key) {
                    let stranger = core.host.stranger(host);
                    if let Some(message) = farewell(&core.host, stranger) {
                        super::effects::send_peer(connection, &message);
                    }
                    connection.close();
                    if stranger != Stranger::New && core.turned_away.insert(host) {
                        let address = &connection.peer().address;
                        self.note(&format!(
                            "rejected a connection from {address}: host {name} is not among the \
                             peers"
                        ));
                    }
                    return;
                }
                let known = core.peers.get(&host);
                if known.is_some() && core.host.hears(host) {
                    // Reject a second connection from a host that is still reachable. If it comes
                    // from the same process, whose previous connection has not closed yet, that
                    // process will retry.
                    let refusal = ToPeer::NameTaken.sent_by(core.host.sender());
                    super::effects::send_peer(connection, &refusal);
                    connection.close();
                    if core.turned_away.insert(host) {
                        let Peer {
                            identity, address, ..
                        } = connection.peer();
                        let name = &identity.host;
                        self.note(&format!(
                            "rejected a connection from {address}: host {name} already has a live \
                             connection; check whether it was started twice"
                        ));
                    }
                    return;
                }
                core.turned_away.remove(&host);
                let heartbeat = core.host.heartbeat();
                super::effects::send_peer(connection, &heartbeat);
                if let Some(old) = core.peers.insert(host, connection.clone()) {
                    old.close();
                }
                drop(core);
                if let Some(dialer) = self.0.dialer.get() {
                    dialer.connected(host, &connection.peer().address);
                }
            }
            Other::Client(client) | Other::Shared(client) => {
                self.client_joined(client, connection);
            }
            Other::Data(client) => {
                self.0
                    .core
                    .lock()
                    .clients
                    .insert(client, connection.clone());
                self.0.close_unless_listed(connection);
            }
            Other::Stranger => {
                let Peer {
                    identity, address, ..
                } = connection.peer();
                let name = &identity.host;
                let why = format!(
                    "host {name} has the same number as this host; check whether a peer address \
                     points to this host itself"
                );
                self.refused(address, &why);
                connection.close();
            }
        }
        // Shutdown closes all connections that exist at that moment. Close one that arrives later
        // here.
        if self.0.ending.is_over() {
            connection.close();
        }
    }

    fn received(&self, connection: &Connection, frames: &mut Vec<Frame>) {
        let other = self.other(connection);
        let expected = match other {
            Other::Peer(_) => BETWEEN_KERNELS,
            // The sessions send these messages again.
            Other::Shared(_) if connection.queued_bytes() >= LAG_BYTES => return,
            Other::Client(_) | Other::Shared(_) => FROM_CLIENT,
            Other::Data(_) => return self.0.serve_fragments(connection, frames),
            Other::Stranger => return,
        };
        if let Other::Peer(_) = other {
            for frame in frames.extract_if(.., |frame| frame.kind == ABOUT_CARRIERS) {
                self.0.take_notice(connection, &frame.payload);
            }
        }
        if frames.iter().any(|frame| frame.kind != expected) {
            self.note(&format!(
                "closed the connection from {}: malformed message",
                connection.peer().address
            ));
            connection.close();
            return;
        }
        let mut frames = std::mem::take(frames);
        let is_client = expected == FROM_CLIENT;
        while is_client && frames.len() > 1 {
            let much = |frame: &Frame| ToKernel::has_large_response(&frame.payload);
            let Some(place) = frames.iter().position(much) else {
                break;
            };
            // Send each large response before producing the next one.
            let rest = frames.split_off(place + 1);
            self.handle(other, std::mem::replace(&mut frames, rest));
        }
        self.handle(other, frames);
    }

    fn closed(&self, connection: &Connection, _why: &Closed) {
        match self.other(connection) {
            Other::Peer(host) => {
                let is_current = {
                    let mut core = self.0.core.lock();
                    let is_current = core
                        .peers
                        .get(&host)
                        .is_some_and(|known| known.id() == connection.id());
                    if is_current {
                        core.peers.remove(&host);
                        core.carriers.lost(host);
                    }
                    is_current
                };
                if is_current {
                    self.0.dispatch(move |core, now, effects| {
                        core.handle(Event::PeerLost(host), now, effects);
                    });
                }
            }
            Other::Client(client) | Other::Shared(client) => {
                self.0.core.lock().clients.remove(&client);
                self.0.dispatch(move |core, now, effects| {
                    core.handle(Event::ClientLeft(client), now, effects);
                });
            }
            Other::Data(client) => drop(self.0.core.lock().clients.remove(&client)),
            Other::Stranger => {}
        }
    }

    fn refused(&self, _who: &str, why: &str) {
        let why = why.to_owned();
        self.0.dispatch(move |core, now, effects| {
            core.handle(Event::Refused(&why), now, effects);
        });
    }

    fn note(&self, line: &str) {
        self.0.note(line);
    }
}

//! A connection handler that is created before the driver to which it forwards.
//!
//! The listener must be bound first, because the driver needs the host's own address.

use super::connections::Connections;
use cmsl_base::wire::Frame;
use cmsl_net::transport::{Closed, Connection, Handler};
use std::sync::{Arc, OnceLock};

/// The handler of the listener.
#[derive(Default)]
pub(super) struct DeferredHandler(OnceLock<Arc<Connections>>);

impl DeferredHandler {
    pub(super) fn set(&self, connections: Arc<Connections>) {
        // This is called only once, so it cannot fail.
        let _ = self.0.set(connections);
    }
}

impl Handler for DeferredHandler {
    fn connected(&self, connection: &Connection) {
        match self.0.get() {
            Some(connections) => connections.connected(connection),
            // The driver does not exist yet. The remote end will reconnect.
            None => connection.close(),
        }
    }

    fn received(&self, connection: &Connection, frames: &mut Vec<Frame>) {
        if let Some(connections) = self.0.get() {
            connections.received(connection, frames);
        }
    }

    fn closed(&self, connection: &Connection, why: &Closed) {
        if let Some(connections) = self.0.get() {
            connections.closed(connection, why);
        }
    }

    fn refused(&self, who: &str, why: &str) {
        if let Some(connections) = self.0.get() {
            connections.refused(who, why);
        }
    }

    fn note(&self, line: &str) {
        match self.0.get() {
            Some(connections) => connections.note(line),
            None => cmsl_object::output::log_line(line),
        }
    }
}

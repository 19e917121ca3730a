//! Describes commands for the step debugger, based on the replicas' log writes and the clients'
//! requests.

use super::Names;
use super::content::short;
use cmsl_base::identity::ServerId;
use cmsl_base::sorted::SortedMap;
use cmsl_base::wire::Wire;
use cmsl_client::message::ServerRequest;
use cmsl_protocol::Bytes;
use cmsl_protocol::executive::{Command, Entry, EntryKind, Record as Written};
use std::sync::Arc;

/// Maximum number of commands kept for each server.
const COMMANDS_MAX: u64 = 500;
/// Maximum number of requests kept.
const REQUESTS_MAX: usize = 5_000;

/// The commands that replicas have recently written.
#[derive(Clone, Default)]
pub(super) struct Commands {
    written: SortedMap<(ServerId, u64), Arc<Command>>,
    /// The method name of each request, by session, server and sequence number.
    methods: SortedMap<(u128, ServerId, u64), String>,
}

impl Commands {
    /// Extracts the commands from the records that a replica writes.
    pub(super) fn learn(&mut self, server: ServerId, records: &[Bytes]) {
        for record in records {
            let command = match Written::from_bytes(record) {
                Ok(Written::Voted(vote)) => vote.command,
                Ok(Written::Learnt(command)) => command,
                _ => continue,
            };
            let number = command.log_index().0;
            self.written.insert((server, number), command);
            if let Some(old) = number.checked_sub(COMMANDS_MAX) {
                self.written.remove(&(server, old));
            }
        }
    }

    /// Records the method that a request calls.
    pub(super) fn request(&mut self, request: ServerRequest, method: &str) {
        let key = (request.id.session, request.server, request.id.sequence);
        self.methods.insert(key, method.to_owned());
        if self.methods.len() > REQUESTS_MAX {
            self.methods.pop_first();
        }
    }

    /// Returns a command's server and log index, and its entries if they are known. They are not
    /// known under `protocol logical`, which writes a command before it has a log index.
    pub(super) fn describe(&self, server: ServerId, number: u64, names: &Names) -> String {
        let position = format!("{}, log index {number}", names.server(server));
        let Some(command) = self.written.get(&(server, number)) else {
            return position;
        };
        let entries = command.entries.iter();
        let told: Vec<String> = entries
            .map(|entry| self.entry(server, entry, names))
            .collect();
        format!("{position}: {}", told.join("; "))
    }

    fn entry(&self, server: ServerId, entry: &Entry, names: &Names) -> String {
        let (session, number) = (entry.id.session, entry.id.sequence);
        let method = self.methods.get(&(session, server, number));
        let method = match method {
            Some(method) => method.as_str(),
            // A server's construction is a request whose session id is the server id.
            None if session == u128::from(server.0) => "construction",
            None => "call",
        };
        let from = format!("request {number} of {}", short(session));
        match &entry.what {
            EntryKind::Members(configuration) => {
                let hosts = configuration.replica_ids().iter();
                let hosts: Vec<String> = hosts.map(ToString::to_string).collect();
                format!("the replicas are now {}", hosts.join(", "))
            }
            EntryKind::Done { delta, .. } if delta.is_empty() => {
                format!("{method}, {from}, changed nothing")
            }
            EntryKind::Done { .. } => format!("{method}, {from}"),
            EntryKind::Declined { .. } => format!("{method}, {from}, is refused"),
            EntryKind::Journal { step, .. } => {
                let calls = step.calls.iter();
                let calls: Vec<String> = calls
                    .map(|(server, _)| names.server(ServerId(*server)))
                    .collect();
                format!("{method}, {from}, is about to call {}", calls.join(", "))
            }
        }
    }
}

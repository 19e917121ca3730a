//! Creates, finds and deletes the suite's servers.

use super::{Operator, Step};
use crate::clients::{GATE, JOURNAL, RELAY, TURN};
use crate::versions::Source;
use cmsl_runtime::client::{CallError, Client, Model, ServerSpec};
use cmsl_runtime::identity::{HostId, ServerId};
use cmsl_runtime::status::{ClusterStatus, ServerView};

/// The tolerance of every server that has more than one replica.
const TOLERANCE: u32 = 1;

/// Where a server keeps its state.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Storage {
    /// On disk.
    Durable,
    /// In memory only.
    Volatile,
}

/// Returns the server that has this name.
pub(super) fn named<'a>(status: &'a ClusterStatus, name: &str) -> Option<&'a ServerView> {
    let mut servers = status.servers.iter();
    servers.find(|view| view.about.name.as_deref() == Some(name))
}

impl Operator {
    /// Runs a command that sends one request, in a new session.
    pub(crate) fn command<T>(
        &self,
        request: impl FnOnce(&mut Client) -> Result<T, CallError>,
    ) -> Result<T, String> {
        let connector = self.cluster.contact()?.connector();
        connector.with(request).map_err(|why| why.to_string())
    }

    /// Returns a name that no server has had.
    pub(crate) fn new_name(&mut self, stem: &str) -> String {
        self.named += 1;
        format!("{stem}{}", self.named)
    }

    /// Creates a server with the protocol under test, on random hosts.
    pub(crate) fn create(&mut self, class: &str, name: &str, storage: Storage) -> Step {
        let machines = self.shuffled();
        self.create_on(machines, (class, name), storage)
    }

    /// Like `create`, but on the first of the given machines.
    pub(crate) fn create_on(
        &mut self,
        machines: Vec<HostId>,
        (class, name): (&str, &str),
        storage: Storage,
    ) -> Step {
        let spec = self.spec(machines, (class, name), storage)?;
        self.create_from(name, &spec).map(drop)
    }

    /// Creates a durable server without preferred hosts.
    pub(crate) fn create_with_replicas(
        &self,
        class: &str,
        name: &str,
        tolerance: u32,
        replicas: u32,
    ) -> Step<ServerId> {
        let spec = ServerSpec {
            tolerance,
            replicas,
            ..self.spec(Vec::new(), (class, name), Storage::Durable)?
        };
        self.create_from(name, &spec)
    }

    pub(crate) fn spec(
        &self,
        machines: Vec<HostId>,
        (class, name): (&str, &str),
        storage: Storage,
    ) -> Step<ServerSpec> {
        let (class, protocol) = self.protocol.casting(class);
        let known = self.source.program(self.version).class(class);
        let constructor = known.and_then(|it| it.calls.iter().find(|(name, _)| *name == class));
        let (_, constructor) = constructor.ok_or_else(|| format!("{class} has no constructor"))?;
        let is_byzantine = self.protocol.is_byzantine();
        let machines = machines.into_iter().filter(|_| !is_byzantine);
        let mut args = constructor.to_le_bytes().to_vec();
        if name == GATE {
            args.extend(TURN.as_secs_f64().to_le_bytes());
        }
        Ok(ServerSpec {
            class: class.to_owned(),
            args,
            tolerance: if self.replicas == Some(1) {
                0
            } else {
                TOLERANCE
            },
            replicas: self.replicas.unwrap_or_default(),
            model: if is_byzantine {
                Model::Byzantine
            } else {
                Model::Crash
            },
            protocol,
            reads: self.protocol.reads,
            hosts: machines.map(|machine| self.cluster.id(machine)).collect(),
            name: Some(name.to_owned()),
            durable: storage == Storage::Durable,
            ..ServerSpec::default()
        })
    }

    pub(crate) fn create_from(&self, name: &str, spec: &ServerSpec) -> Step<ServerId> {
        let server = self.insist(&format!("creating {name}"), || {
            self.command(|client| match client.find(&[spec.class.as_str()], name)? {
                Some((_, server)) => Ok(server),
                None => client.create(spec).map(|servers| servers[0]),
            })
        })?;
        let hosts = self
            .machines_of(name)
            .into_iter()
            .map(|it| (it.0 + 1).to_string());
        let hosts = Vec::from_iter(hosts).join(", ");
        self.note(format!("{name} is created on the hosts {hosts}"));
        Ok(server)
    }

    /// Creates the journal and the relay, which most clients call.
    pub(crate) fn create_servers(&mut self, storage: Storage) -> Step {
        self.create("journal", JOURNAL, storage)?;
        self.create("relay", RELAY, storage)?;
        self.clients.board().durable = vec![JOURNAL.to_owned(), RELAY.to_owned()];
        Ok(())
    }

    /// Deletes a server if it exists.
    pub(crate) fn delete(&self, class: &str, name: &str) -> Step {
        let (class, _) = self.protocol.casting(class);
        self.cluster.compare_states();
        self.insist(&format!("deleting {name}"), || {
            self.command(|client| match client.find(&[class], name)? {
                Some((_, server)) => client.delete(&[server]),
                None => Ok(()),
            })
        })
    }

    /// Replaces the volatile server with a new one, because it may have lost its state.
    pub(crate) fn renew_volatile(&mut self) -> Step {
        if self.protocol.is_byzantine() || self.source == Source::Bank {
            return Ok(());
        }
        let name = self.new_name("volatile");
        (self.exits, self.noise.was_heard) = (self.cluster.exits(), false);
        self.create("journal", &name, Storage::Volatile)?;
        let old = std::mem::replace(&mut self.clients.board().volatile, name);
        self.delete("journal", &old)
    }

    /// Whether the volatile server must still have its state. A replica that was unreachable may
    /// count as failed, so after any such fault, one exit can exceed the tolerance.
    pub(crate) fn has_volatile_survived(&self) -> bool {
        let tolerated = if self.noise.was_heard { 0 } else { TOLERANCE };
        !self.protocol.is_byzantine() && self.cluster.exits() - self.exits <= u64::from(tolerated)
    }

    /// Returns the members that have a replica of a server.
    pub(crate) fn machines_of(&self, name: &str) -> Vec<HostId> {
        let status = self.cluster.status();
        let hosts = named(&status, name).map_or(&[][..], |view| &view.about.hosts);
        let members = self.members.iter().copied();
        members
            .filter(|machine| hosts.contains(&self.cluster.id(*machine)))
            .collect()
    }
}

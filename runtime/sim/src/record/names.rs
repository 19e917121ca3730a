//! Display names of servers and methods.

use cmsl_base::identity::ServerId;
use cmsl_base::sorted::SortedMap;
use cmsl_object::{Program, ServerClass};

/// The class of each server observed so far.
#[derive(Clone, Default)]
pub(crate) struct Names {
    classes: &'static [ServerClass],
    servers: SortedMap<ServerId, String>,
}

impl Names {
    pub(crate) fn of(program: &'static Program) -> Self {
        Self {
            classes: program.classes,
            servers: SortedMap::new(),
        }
    }

    /// Records a server's class.
    pub(crate) fn learn(&mut self, server: ServerId, class: &str) {
        self.servers
            .entry(server)
            .or_insert_with(|| class.to_owned());
    }

    /// Returns a server's display name: its class and its id.
    pub(crate) fn server(&self, server: ServerId) -> String {
        match self.servers.get(&server) {
            _ if server == ServerId::DIRECTORY => "directory".to_owned(),
            Some(class) => format!("{class} {}", server.0),
            None => server.to_string(),
        }
    }

    /// Returns the name of the method or constructor with this number.
    pub(crate) fn method(&self, server: ServerId, number: u64) -> Option<&str> {
        let class = self.servers.get(&server)?;
        let class = self.classes.iter().find(|known| known.is_called(class))?;
        let known = class.calls.iter().find(|(_, known)| *known == number);
        known.map(|(name, _)| *name)
    }
}

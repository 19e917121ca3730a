//! The clients that are connected to a host.

use crate::replica::ClientId;
use cmsl_base::sorted::SortedMap;
use cmsl_net::transport::Rights;

#[derive(Debug, Default)]
pub(in crate::host) struct Clients(SortedMap<ClientId, Client>);

#[derive(Debug)]
struct Client {
    session: Option<u128>,
    rights: Rights,
}

impl Clients {
    pub fn add(&mut self, client: ClientId, session: Option<u128>, rights: Rights) {
        self.0.insert(client, Client { session, rights });
    }

    pub fn remove(&mut self, client: ClientId) {
        self.0.remove(&client);
    }

    pub fn contains(&self, client: ClientId) -> bool {
        self.0.contains_key(&client)
    }

    pub fn ids(&self) -> impl ExactSizeIterator<Item = &ClientId> {
        self.0.keys()
    }

    /// Returns the sessions whose unnamed servers these clients keep alive.
    pub fn sessions(&self) -> impl Iterator<Item = &u128> + Clone {
        self.0.values().flat_map(|client| &client.session)
    }

    /// Returns a client's rights, unless it has all.
    pub fn restriction(&self, client: ClientId) -> Option<Rights> {
        Some(self.0.get(&client)?.rights).filter(|rights| *rights != Rights::All)
    }
}

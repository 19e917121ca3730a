//! The ways in which a Rust program finds the hosts of its cluster.

use cmsl_client::contact::Contact;
use cmsl_net::transport::Access;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::{Arc, OnceLock};

/// Returns the host addresses and the keys for a new session. It may block on name resolution,
/// and fails while a key file is missing.
pub(super) type Route =
    Arc<dyn Fn() -> Result<(Vec<SocketAddr>, Arc<Access>), String> + Send + Sync>;

/// Returns a route to a fixed list of hosts.
pub(super) fn fixed(addresses: Vec<SocketAddr>, access: Access) -> Route {
    let access = Arc::new(access);
    Arc::new(move || Ok((addresses.clone(), Arc::clone(&access))))
}

/// Returns a route to the cluster of a client's key file, which need not exist yet.
pub(super) fn through(file: PathBuf) -> Route {
    let known: OnceLock<Route> = OnceLock::new();
    Arc::new(move || match known.get() {
        Some(route) => route(),
        None => {
            let contact = Contact::of_file(&file)?;
            known.get_or_init(|| fixed(contact.addresses.clone(), contact.access()))()
        }
    })
}

//! Requests that administer a running cluster, shared by the commands, backups and joining hosts.

pub(crate) mod link;
pub(crate) mod progress;
pub(crate) mod wait;

use cmsl_base::identity::{HostId, HostInfo, Known};
use cmsl_client::call::directory::Admission;
use cmsl_client::{CallError, Client};
use cmsl_net::transport::Endpoint;

/// Sends the requests of `invite`. Returns the id of the new host and the hosts to list in its
/// invitation. `stored` lists the hosts in the data folder of the inviting host.
pub fn register(
    client: &mut Client,
    stored: &[Known],
    name: &str,
    replaces: Option<&str>,
    admission: Option<Admission>,
) -> Result<(HostId, Vec<Known>), CallError> {
    let number = client.invite(name, replaces, admission)?;
    Ok((number, merged(stored.to_vec(), known(client.hosts()?))))
}

/// Converts the directory's list of hosts, which may be newer than the list in the data folder.
pub(crate) fn known(hosts: Vec<HostInfo>) -> Vec<Known> {
    let known = |host: HostInfo| Known {
        number: host.id.0,
        address: Endpoint::from(&host).to_string(),
        name: host.name,
        key: host.key,
        next_key: host.next_key,
    };
    hosts.into_iter().map(known).collect()
}

/// Updates the stored hosts (`known`) from the current ones (`now`). Keeps the stored addresses.
pub(crate) fn merged(mut known: Vec<Known>, now: Vec<Known>) -> Vec<Known> {
    known.retain(|host| now.iter().any(|other| other.number == host.number));
    for host in now {
        match known.iter_mut().find(|other| other.number == host.number) {
            Some(other) => (other.key, other.next_key) = (host.key, host.next_key),
            None => known.push(host),
        }
    }
    known
}

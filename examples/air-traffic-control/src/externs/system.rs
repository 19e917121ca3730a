//! Access to the cluster: the status of its hosts, and the `cmsl run` interface that kills and
//! restarts them.

use cmsl_runtime::Outside;
use cmsl_runtime::contact::Contact;
use cmsl_runtime::status::{self, ClusterStatus};
use std::io::{self, Read, Write};
use std::time::Duration;

const TIMEOUT: Duration = Duration::from_secs(2);

/// Returns the cluster status, or `None` if there is no cluster or no host responds.
pub fn status(outside: &Outside) -> Option<ClusterStatus> {
    let contact = Contact::named(&outside.variable("CMSL_CLUSTER")?).ok()?;
    status::ask_with(&contact.addresses, &contact.access()).ok()
}

/// Returns the host of the named server's leader or, if it has no leader, of its first member.
/// Returns an empty string if there is neither.
pub fn leader_of(outside: &mut Outside, name: &str) -> String {
    let leader = status(outside).and_then(|status| {
        let server = status
            .servers
            .iter()
            .find(|server| server.about.name.as_deref() == Some(name))?;
        let mut replicas = server.replicas.iter();
        let member = replicas.find(|(_, replica)| server.is_member(replica));
        let host = server.leader.or(member.map(|(host, _)| *host))?;
        Some(status.host_name(host).to_owned())
    });
    leader.unwrap_or_default()
}

/// Whether the named host responds and is reachable from all other hosts.
pub fn is_up(outside: &mut Outside, name: &str) -> bool {
    status(outside).is_some_and(|status| {
        let mut hosts = status.answered.iter();
        hosts.any(|(id, host)| status.host_name(*id) == name && host.unheard_by.is_empty())
    })
}

/// The control address of `cmsl run`, and the access token of this run.
#[derive(Clone)]
pub struct Control {
    address: String,
    pub token: String,
}

impl Control {
    /// Returns `None` unless `cmsl run` started the hosts.
    pub fn of(outside: &Outside) -> Option<Self> {
        let named = outside.variable("CMSL_CONTROL")?;
        let (token, address) = named.split_once('@')?;
        Some(Self {
            address: address.to_owned(),
            token: token.to_owned(),
        })
    }

    /// Forwards a control request with the token that the client supplied. Returns whether the
    /// request was accepted.
    pub fn order(&self, outside: &Outside, token: &str, act: &str, host: &str) -> io::Result<bool> {
        let mut stream = outside.connect(&self.address, TIMEOUT)?;
        stream.set_timeout(Some(TIMEOUT))?;
        stream.write_all(format!("{token} {act} {host}\n").as_bytes())?;
        let mut answer = String::new();
        stream.read_to_string(&mut answer)?;
        Ok(answer.trim() == "ok")
    }
}

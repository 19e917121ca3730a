//! The cluster itself: what its hosts say, and the way to kill them that `cmsl run` offers.

use cmsl_runtime::Outside;
use cmsl_runtime::contact::Contact;
use cmsl_runtime::status::{self, ClusterStatus};
use std::io::{self, Read, Write};
use std::time::Duration;

const TIMEOUT: Duration = Duration::from_secs(2);

/// What the hosts say; none if there are none, or none answers.
pub fn status(outside: &Outside) -> Option<ClusterStatus> {
    let contact = Contact::named(&outside.variable("CMSL_CLUSTER")?).ok()?;
    status::ask_with(&contact.addresses, &contact.access()).ok()
}

/// The host that leads the server of this name, or its first member; empty if there is none.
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

/// Whether the host of this name answers, and all others hear it.
pub fn is_up(outside: &mut Outside, name: &str) -> bool {
    status(outside).is_some_and(|status| {
        let mut hosts = status.answered.iter();
        hosts.any(|(id, host)| status.host_name(*id) == name && host.unheard_by.is_empty())
    })
}

/// Where `cmsl run` takes orders, and the token of this run.
#[derive(Clone)]
pub struct Control {
    address: String,
    pub token: String,
}

impl Control {
    /// None unless `cmsl run` has started the hosts.
    pub fn of(outside: &Outside) -> Option<Self> {
        let named = outside.variable("CMSL_CONTROL")?;
        let (token, address) = named.split_once('@')?;
        Some(Self {
            address: address.to_owned(),
            token: token.to_owned(),
        })
    }

    /// Passes an order on with the token that came with it; whether it was taken.
    pub fn order(&self, outside: &Outside, token: &str, act: &str, host: &str) -> io::Result<bool> {
        let mut stream = outside.connect(&self.address, TIMEOUT)?;
        stream.set_timeout(Some(TIMEOUT))?;
        stream.write_all(format!("{token} {act} {host}\n").as_bytes())?;
        let mut answer = String::new();
        stream.read_to_string(&mut answer)?;
        Ok(answer.trim() == "ok")
    }
}

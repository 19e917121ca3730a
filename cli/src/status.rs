//! Status queries that `cmsl run` sends to its cluster.

use cmsl_runtime::contact::Contact;
use cmsl_runtime::identity::ServerId;
use cmsl_runtime::status::{ClusterStatus, ServerView, ask_with};
/// The leader of the first replicated server or, under `protocol logical`, its first member.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Leader {
    /// The name of the leader's host.
    pub host: String,
    /// The server's display name.
    pub server: String,
    /// "the leader" or "a member", for messages.
    pub role: &'static str,
}

/// Returns the status, or `None` if no host answers.
pub fn ask(cluster: &Contact) -> Option<ClusterStatus> {
    ask_with(&cluster.addresses, &cluster.access()).ok()
}

/// Whether every host is reachable and the directory has a leader, so that servers can be created.
pub fn is_ready(cluster: &Contact) -> bool {
    ask(cluster).is_some_and(|status| {
        let directory = status.servers.iter().find(|view| is_directory(view));
        status.hosts.len() == cluster.addresses.len()
            && status.hosts.iter().all(|host| host.alive)
            && directory.is_some_and(|view| view.leader.is_some())
    })
}

/// Returns the leader of the first replicated server, if there is one.
pub fn leader(cluster: &Contact) -> Option<Leader> {
    first_leader(&ask(cluster)?)
}

fn first_leader(status: &ClusterStatus) -> Option<Leader> {
    let is_replicated = |view: &&ServerView| !is_directory(view) && view.about.hosts.len() > 1;
    let first = status
        .servers
        .iter()
        .filter(is_replicated)
        .min_by_key(|view| view.about.server)?;
    let member = first.replicas.iter().find(|(_, one)| first.is_member(one));
    let (host, role) = match member {
        Some((host, _)) => (*host, "a member"),
        None => (first.leader?, "the leader"),
    };
    Some(Leader {
        host: status.host_name(host).to_owned(),
        server: first.title(),
        role,
    })
}

fn is_directory(view: &ServerView) -> bool {
    view.about.server == ServerId::DIRECTORY
}

#[cfg(test)]
mod tests {
    use super::*;
    use cmsl_runtime::identity::{HostId, HostInfo, Reads, Replication};
    use cmsl_runtime::status::{Availability, ServerStatus};

    fn server(id: u64, class: &str, hosts: u16) -> ServerView {
        ServerView {
            verdict: None,
            about: ServerStatus {
                server: ServerId(id),
                class: class.to_owned(),
                name: None,
                tolerance: 1,
                protocol: Replication::Executive,
                durable: true,
                hosts: (0..hosts).map(HostId).collect(),
                coming: Vec::new(),
                reads: Reads::Latest,
                is_turns: false,
            },
            leader: Some(HostId(1)),
            issued: 0,
            availability: Availability::Available,
            effective_tolerance: 1,
            store: None,
            missing: Vec::new(),
            leader_changes: 0,
            replicas: Vec::new(),
        }
    }

    #[test]
    fn first_leader_skips_the_directory_and_unreplicated_servers() {
        let host = |id| HostInfo {
            id: HostId(id),
            name: format!("host{}", id + 1),
            address: ([127, 0, 0, 1], 4001 + id).into(),
            dns_name: None,
            alive: true,
            key: None,
            next_key: None,
        };
        let status = ClusterStatus {
            hosts: (0..3).map(host).collect(),
            servers: vec![
                server(0, "directory", 3),
                server(2, "sensor", 1),
                server(3, "database", 3),
            ],
            ..ClusterStatus::default()
        };
        let leader = first_leader(&status).unwrap();
        assert_eq!(
            (leader.host.as_str(), leader.server.as_str()),
            ("host2", "database")
        );
    }
}

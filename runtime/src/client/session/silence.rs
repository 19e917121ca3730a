//! Explains in error messages why a server is not responding.

use super::stream::Stream;
use crate::identity::{HostId, HostInfo};

/// The explanation for a server whose hosts run an older version of the program.
pub(super) const UNREADABLE: &str = "hosts run a program that cannot read the server's state; \
                                     start the program that wrote it, or roll back with `kernel \
                                     rollback` (on one machine, `cmsl run --rollback`)";

/// Describes why a call timed out: names the last known leader, and the unreachable hosts that hold
/// replicas.
pub(super) fn reason(stream: &Stream, known: &[HostInfo]) -> String {
    let has_replica = |host: &&HostInfo| stream.hosts.is_empty() || stream.hosts.contains(&host.id);
    let lost = known.iter().filter(|host| !host.alive && has_replica(host));
    let lost: Vec<&str> = lost.map(|host| host.name.as_str()).collect();
    let lost = match lost.as_slice() {
        [] => String::new(),
        lost => format!("; unreachable hosts: {}", lost.join(", ")),
    };
    match stream.leader.map(|leader| name(leader, known)) {
        None if stream.is_unreadable => format!("{UNREADABLE}{lost}"),
        Some(leader) => format!("its last known leader {leader} did not respond{lost}"),
        None => format!("it has no leader{lost}"),
    }
}

fn name(id: HostId, known: &[HostInfo]) -> String {
    let host = known.iter().find(|host| host.id == id);
    host.map_or_else(|| id.to_string(), |host| host.name.clone())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::clock::Time;

    #[test]
    fn reason_names_leader_and_unreachable_hosts() {
        let known = [true, false, false]
            .into_iter()
            .zip(0..)
            .map(|(alive, id)| HostInfo {
                id: HostId(id),
                name: format!("h{}", id + 1),
                address: ([127, 0, 0, 1], 4000).into(),
                alive,
                key: None,
            });
        let known: Vec<HostInfo> = known.collect();
        let mut stream = Stream::new(HostId(0), 1, Time::ZERO);
        stream.hosts = vec![HostId(0), HostId(1)];
        assert_eq!(
            reason(&stream, &known),
            "it has no leader; unreachable hosts: h2"
        );
        stream.leader = Some(HostId(0));
        let expected = "its last known leader h1 did not respond; unreachable hosts: h2";
        assert_eq!(reason(&stream, &known), expected);
        assert_eq!(
            reason(&stream, &known[..1]),
            "its last known leader h1 did not respond"
        );
    }
}

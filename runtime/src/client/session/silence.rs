//! Why a server does not answer, as far as its clients can tell.

use super::stream::Stream;
use crate::identity::{HostId, HostInfo};

/// The reason for a server whose hosts run a previous version of the program.
pub(super) const UNREADABLE: &str = "hosts run a program that cannot read its state. Start the program that \
     wrote it, or go back with `kernel rollback` (on one machine, `cmsl run --rollback`)";

/// What a call waited for in vain: the leader that was last named, and the hosts of replicas that
/// are not heard.
pub(super) fn reason(stream: &Stream, known: &[HostInfo]) -> String {
    let has_replica = |host: &&HostInfo| stream.hosts.is_empty() || stream.hosts.contains(&host.id);
    let lost = known.iter().filter(|host| !host.alive && has_replica(host));
    let lost: Vec<&str> = lost.map(|host| host.name.as_str()).collect();
    let lost = match lost.as_slice() {
        [] => String::new(),
        lost => format!("; not heard: {}", lost.join(", ")),
    };
    match stream.leader.map(|leader| name(leader, known)) {
        None if stream.is_unreadable => format!("{UNREADABLE}{lost}"),
        Some(leader) => format!("{leader} was to lead it, and did not answer{lost}"),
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
    fn the_missing_hosts_and_the_leader_are_named() {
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
        assert_eq!(reason(&stream, &known), "it has no leader; not heard: h2");
        stream.leader = Some(HostId(0));
        let expected = "h1 was to lead it, and did not answer; not heard: h2";
        assert_eq!(reason(&stream, &known), expected);
        assert_eq!(
            reason(&stream, &known[..1]),
            "h1 was to lead it, and did not answer"
        );
    }
}

//! Tests of the routing of local reads, with scripted kernel responses.

use super::*;
use crate::client::session::Session;
use crate::message::{Bookmark, Receipt};
use cmsl_protocol::{CommitPoint, LogIndex};

const SERVER: ServerId = ServerId(7);
const HOSTS: [HostId; 3] = [HostId(0), HostId(1), HostId(2)];

/// A request as a host receives it, with the log index of its bookmark.
type Sent = (HostId, ServerRequest, Option<u64>);

/// A session that has made one change, at log index 5, to a server with a replica on each host.
struct Script {
    session: Session,
    out: Vec<Outgoing>,
    now: Time,
}

impl Script {
    fn new() -> Self {
        // The random bits of this id are 0, so the first read goes to the first host.
        let mut session = Session::new(1 << 64, Duration::from_secs(10), Time::ZERO);
        let (mut out, now) = (Vec::new(), Time::ZERO);
        session.set_hosts(HOSTS[0], HOSTS.to_vec());
        for host in HOSTS {
            session.connected(host, now, &mut out);
        }
        let mut script = Self { session, out, now };
        script.invoke(Kind::Change);
        let change = script.only();
        script.reply(change, 5);
        script
    }

    fn invoke(&mut self, kind: Kind) -> Ticket {
        (self.session).invoke(SERVER, kind, Vec::new(), self.now, &mut self.out)
    }

    /// Drains the requests, and drops the probes.
    fn sent(&mut self) -> Vec<Sent> {
        let requests = self
            .out
            .drain(..)
            .filter_map(|(to, message)| match message {
                ToKernel::Request {
                    request, bookmark, ..
                } => Some((to, request, bookmark.map(|it| it.commit.log_index.0))),
                _ => None,
            });
        requests.collect()
    }

    #[track_caller]
    fn only(&mut self) -> Sent {
        let sent = self.sent();
        assert_eq!(sent.len(), 1, "{sent:?}");
        sent[0]
    }

    fn receive(&mut self, from: HostId, message: ToClient) {
        self.session.handle(from, message, self.now, &mut self.out);
    }

    fn reply(&mut self, (from, request, _): Sent, log_index: u64) {
        let commit = CommitPoint {
            log_index: LogIndex(log_index),
            fingerprint: None,
        };
        let receipt = Receipt {
            bookmark: Bookmark { commit, time: None },
            hosts: HOSTS.to_vec(),
            ..Receipt::default()
        };
        let (reply, receipt) = (vec![0], Some(Box::new(receipt)));
        let message = ToClient::Reply {
            request,
            reply,
            receipt,
        };
        self.receive(from, message);
    }

    fn refuse(&mut self, (from, request, _): Sent) {
        self.receive(from, ToClient::Unknown { request });
    }

    /// Advances to the next timer.
    fn wait(&mut self) {
        self.now = self.session.due().unwrap();
        self.session.tick(self.now, &mut self.out);
    }

    fn outcome(&self, ticket: Ticket) -> Option<&Result<Reply, CallError>> {
        Some(self.session.outcome(ticket).unwrap()?.1)
    }

    /// Makes reads that are answered at once, and returns their hosts.
    fn hosts_of_reads(&mut self, count: usize) -> Vec<u16> {
        let read = |_| {
            self.invoke(Kind::Read);
            let sent = self.only();
            self.reply(sent, 5);
            sent.0.0
        };
        (0..count).map(read).collect()
    }
}

#[test]
fn replicas_take_turns() {
    assert_eq!(Script::new().hosts_of_reads(7), [0, 1, 2, 0, 1, 2, 0]);
}

#[test]
fn change_waits_for_overlapping_reads_and_later_reads_wait_for_the_change() {
    let mut script = Script::new();
    for kind in [Kind::Read, Kind::Read, Kind::Change, Kind::Read] {
        script.invoke(kind);
    }
    let reads = script.sent();
    let routes = reads.iter().map(|(host, _, bookmark)| (host.0, *bookmark));
    assert_eq!(Vec::from_iter(routes), [(0, Some(5)), (1, Some(5))]);
    script.reply(reads[1], 8);
    assert_eq!(script.sent(), []);
    script.reply(reads[0], 6);
    let later = script.sent();
    let numbers = later
        .iter()
        .map(|(_, it, bookmark)| (it.id.sequence, *bookmark));
    assert_eq!(Vec::from_iter(numbers), [(2, Some(8)), (3, Some(8))]);
}

#[test]
fn refused_read_visits_each_replica_once_before_it_pauses() {
    let mut script = Script::new();
    let ticket = script.invoke(Kind::Read);
    let attempts = HOSTS.map(|host| {
        let sent = script.only();
        assert_eq!(sent.0, host);
        script.refuse(sent);
        sent
    });
    assert_eq!(script.sent(), []);
    script.wait();
    let again = script.only();
    script.reply(attempts[0], 5);
    assert_eq!(script.outcome(ticket), None);
    script.reply(again, 5);
    assert!(matches!(script.outcome(ticket), Some(Ok(_))));
}

#[test]
fn partition_delays_only_the_first_read() {
    let mut script = Script::new();
    script.invoke(Kind::Read);
    let (_, request, _) = script.only();
    script.wait();
    let probed = script.out.drain(..).map(|(host, _)| host);
    assert_eq!(Vec::from_iter(probed), HOSTS);
    script.receive(HOSTS[2], ToClient::Unknown { request });
    script.wait();
    let moved = script.only();
    assert_eq!(moved.0, HOSTS[2]);
    script.reply(moved, 5);
    assert_eq!(script.hosts_of_reads(3), [2, 2, 2]);
    script.receive(HOSTS[0], ToClient::Unknown { request });
    assert_eq!(script.hosts_of_reads(3), [0, 2, 0]);
}

#[test]
fn read_fails_once_no_replica_has_worked_on_it_for_too_long() {
    let mut script = Script::new();
    let (read, change) = (script.invoke(Kind::Read), script.invoke(Kind::Change));
    while script.outcome(read).is_none() {
        script.sent().into_iter().for_each(|it| script.refuse(it));
        if script.out.is_empty() {
            script.wait();
        }
    }
    let failed = script.outcome(read);
    assert!(matches!(failed, Some(Err(CallError::ServerFailed(why))) if why.ends_with(SILENT)));
    assert_eq!(script.now.since(Time::ZERO).as_secs(), 10);
    assert_eq!(script.only().1.id.sequence, 2);
    assert_eq!(script.outcome(change), None);
}

#[test]
fn read_that_needs_a_command_precedes_the_calls_that_waited_for_it() {
    let mut script = Script::new();
    let (read, _) = (script.invoke(Kind::Read), script.invoke(Kind::Change));
    let ((from, request, _), why) = (script.only(), Refusal::NeedsCommand);
    script.receive(from, ToClient::Refused { request, why });
    let sent = script.sent();
    assert_eq!(sent.len(), 2);
    script.reply(sent[0], 6);
    assert!(matches!(script.outcome(read), Some(Ok(_))));
}

#[test]
fn reads_beyond_the_limit_wait_in_the_queue() {
    let mut script = Script::new();
    for _ in 0..=IN_FLIGHT_MAX {
        script.invoke(Kind::Read);
    }
    let sent = script.sent();
    assert_eq!(sent.len(), IN_FLIGHT_MAX);
    script.reply(sent[9], 5);
    script.only();
}

#[test]
fn deletion_fails_later_reads_and_keeps_the_bookmark_for_other_sessions() {
    let mut script = Script::new();
    script.invoke(Kind::Change);
    let late = script.only();
    script.session.deleted(&[SERVER]);
    assert!(script.session.common.bookmarks.of(SERVER).is_some());
    script.reply(late, 6);
    let read = script.invoke(Kind::Read);
    assert_eq!(script.sent(), []);
    let failed = script.outcome(read);
    assert!(matches!(failed, Some(Err(CallError::ServerFailed(_)))));
}

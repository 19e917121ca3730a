//! Valid inputs for the fuzz targets. The files in `seeds` are generated from these.

mod backoff;
pub(super) mod blobs;
mod carriers;
mod logical;
mod register;
mod status;

use std::sync::Arc;
use std::time::Duration;

use cmsl_runtime::call::directory::{
    Admission, DirectoryCall, DirectoryReply, Token, TokenCall, TokenRights, Tokens,
};
use cmsl_runtime::call::keyed::Partitions;
use cmsl_runtime::call::{Call, method, read_only};
use cmsl_runtime::client::{Model, ServerSpec};
use cmsl_runtime::clock::Time;
use cmsl_runtime::identity::{HostId, HostInfo, JoinState, PublicKey, Reads, ServerId};
use cmsl_runtime::kernel::directory::{
    Affinity, Array, Catalogue, Change, Entry, Layout, Members, Moves, PendingMove,
};
use cmsl_runtime::kernel::replication::ProtocolRecord;
use cmsl_runtime::message::{
    BackupPiece, Bookmark, ClockReport, Digest, Receipt, Refusal, ServerRequest, StateMark,
    StatePiece, Stop, ToClient, ToKernel, ToPeer,
};
use cmsl_runtime::object::{Service, Verdict};
use cmsl_runtime::protocol::executive::{
    Advice, Answered, Ballot, Candidacy, Command, CommandId, Configuration, Entry as Executed,
    EntryKind, Frontier, Heartbeat, Message, PeerState, Record, Timing, Vote,
};
use cmsl_runtime::protocol::{Bytes, CommitPoint, LogIndex, MoveStage, ReplicaId, RequestId, Step};
use cmsl_runtime::storage::disk::{Disk, Simulated};
use cmsl_runtime::storage::{Log, Store};
use cmsl_runtime::wire::{Wire, Writer, frame};

use super::service::{blank, execute};
use super::targets::OWNER;
use backoff::backoff;
use carriers::carriers;
use logical::logical;
use register::register;
use status::status;

/// Returns the file name and contents of each seed of a target.
#[must_use]
pub fn samples(target: &str) -> Vec<(String, Vec<u8>)> {
    let numbered = |all: Vec<Vec<u8>>| {
        let numbered = (0..).zip(all);
        numbered.map(|(number, bytes): (u32, _)| (format!("{number:02}"), bytes))
    };
    match target {
        "frames" => numbered(frames()).collect(),
        "peers" => numbered(peers()).collect(),
        "carriers" => numbered(carriers()).collect(),
        "logical" => numbered(logical()).collect(),
        "backoff" => numbered(backoff()).collect(),
        "register" => numbered(register()).collect(),
        "clients" => numbered(
            [
                clients(),
                status::about_space().into(),
                vec![status::with_memory()],
            ]
            .concat(),
        )
        .collect(),
        "directory" => numbered(directory()).collect(),
        "blobs" => numbered(blobs::blobs()).collect(),
        "log" => numbered(vec![log()]).collect(),
        "recovery" => numbered(recovery()).collect(),
        "service" => numbered(service()).collect(),
        "options" => numbered(options()).collect(),
        _ => Vec::new(),
    }
}

fn frames() -> Vec<Vec<u8>> {
    let one = frame(16, b"a payload").unwrap();
    let two = [one.clone(), frame(17, &[]).unwrap(), one.clone()].concat();
    vec![[vec![3], one].concat(), [vec![255], two].concat()]
}

fn ballot(round: u64) -> Ballot {
    Ballot {
        round,
        replica_id: ReplicaId(2),
    }
}

fn id(number: u64) -> CommandId {
    CommandId {
        ballot: ballot(300),
        log_index: LogIndex(number),
    }
}

fn command(number: u64) -> Arc<Command> {
    let entry = |sequence, what| Executed {
        id: RequestId {
            session: 1 << 100,
            sequence,
        },
        acknowledged: sequence - 1,
        what,
    };
    let done = EntryKind::Done {
        reply: Bytes::from(&b"reply"[..]),
        delta: Bytes::from(&b"delta"[..]),
    };
    let journal = EntryKind::Journal {
        call: Bytes::from(&b"call"[..]),
        step: Step {
            session: 5,
            calls: vec![(9, 1), (10, 200)],
            recorded_values: Bytes::from(&b"draws"[..]),
        },
    };
    Arc::new(Command {
        id: id(number),
        precedent: match number {
            1 => CommandId::NULL,
            _ => id(number - 1),
        },
        time: Time::from_nanos(1_000_000 * number as i64),
        entries: vec![entry(number, done), entry(number + 1, journal)],
    })
}

/// Returns a command that is part of a numbered move.
fn change_of_members() -> Arc<Command> {
    let members = Configuration::new(vec![ReplicaId(0), ReplicaId(3)]).unwrap();
    Arc::new(Command {
        entries: vec![Executed::members(members.at(2, MoveStage::Joint))],
        ..Command::clone(&command(4))
    })
}

fn vote(number: u64) -> Vote {
    Vote {
        ballot: ballot(301),
        command: command(number),
    }
}

fn heartbeat() -> Message {
    Message::Heartbeat(Heartbeat {
        promised: ballot(301),
        alive: true,
        stands: Candidacy::Tries,
        connected: false,
        hears: 0b101,
        leader_age: Some(Duration::from_millis(7)),
        frontier: Frontier {
            log_index: LogIndex(4),
            id: id(4),
        },
        voted: LogIndex(5),
        votes: true,
        timing: Timing {
            sent: Time::from_nanos(7_000_000),
            answers: Some((Time::from_nanos(5_000_000), Duration::from_millis(1))),
            writes: Duration::from_millis(2),
            quorum: Some(Duration::from_micros(300)),
        },
        advice: Advice::MayStand,
    })
}

fn messages() -> Vec<Message> {
    let ballot = ballot(301);
    let frontier = Frontier {
        log_index: LogIndex(4),
        id: id(4),
    };
    vec![
        Message::NextBallot {
            ballot,
            first: LogIndex(5),
        },
        Message::BallotInfo {
            ballot,
            committed: vec![command(3), change_of_members()],
            votes: vec![vote(5), vote(6)],
            frontier,
        },
        Message::MyNextBallot {
            ballot,
            alive: true,
        },
        Message::BeginBallot {
            ballot,
            command: command(5),
            frontier,
        },
        Message::Voted { ballot, id: id(5) },
        Message::Success { frontier },
        Message::Commands {
            commands: vec![command(1), command(2)],
            frontier,
        },
        Message::Confirm { ballot, round: 9 },
        Message::Confirmed { ballot, round: 9 },
        heartbeat(),
        Message::LostRecovery { nonce: 9 },
        Message::Report {
            nonce: 9,
            state: PeerState {
                promised: ballot,
                votes: Vec::new(),
                frontier,
            },
        },
        Message::StaleRecovery,
        Message::PeerState(PeerState {
            promised: ballot,
            votes: Vec::new(),
            frontier,
        }),
        Message::Answered(Answered {
            ballot,
            log_index: LogIndex(5),
        }),
        Message::CatchUp { first: LogIndex(2) },
        Message::Snapshot {
            log_index: LogIndex(4),
            offset: 0,
            total: 5,
            piece: Bytes::from(&b"piece"[..]),
        },
        Message::MoreSnapshot {
            log_index: LogIndex(4),
            offset: 128,
            sum: 7,
        },
    ]
}

fn peers() -> Vec<Vec<u8>> {
    let encoded = |message: ToPeer<'_>| {
        let mut writer = Writer::new();
        message.write(&mut writer);
        writer.into_bytes()
    };
    let heartbeat = encoded(ToPeer::Heartbeat(cmsl_runtime::message::Heartbeat {
        incarnation: 77,
        owners: vec![1, 1 << 90],
        join_state: JoinState::Member(3),
        program: "96d98a9a12ee5c66".to_owned(),
        code: 5,
        clock: ClockReport {
            sent: Time::from_nanos(6),
            system: 1,
            cluster: -1,
            is_settled: true,
            echoes: vec![((HostId(1), 2), 3)],
        },
        stop: Stop::Draining,
        short_disk: Some(cmsl_runtime::status::DiskSpace {
            free_bytes: 7,
            total_bytes: 900,
            reserve_bytes: 80,
            is_full: true,
        }),
        at: Some("a.example:4000".to_owned()),
        versions: Default::default(),
        leads: Some(12),
    }));
    let state = encoded(ToPeer::State(Box::new(StateMark {
        server: ServerId(3),
        committed: 1000,
        program: "96d98a9a12ee5c66".to_owned(),
        digest: Digest {
            hash: [8; 32],
            bytes: 70,
            parts: vec![("store.total".to_owned(), 9)],
        },
    })));
    let messages = messages().into_iter().map(|message| {
        encoded(ToPeer::Group {
            server: ServerId(3),
            message: &message.to_bytes(),
            offer: None,
        })
    });
    let (server, token) = (ServerId(3), 1 << 60);
    let offer = encoded(ToPeer::Group {
        server,
        message: &[],
        offer: Some(cmsl_runtime::message::Offer {
            token,
            is_unanimous: true,
        }),
    });
    let quiet = encoded(ToPeer::Quiet {
        server,
        token: Some(token),
    });
    let message = &[];
    let rest = encoded(ToPeer::Rest {
        server,
        token,
        message,
    });
    [heartbeat, state, offer, quiet]
        .into_iter()
        .chain(messages)
        .chain([encoded(ToPeer::Memory(
            Default::default(),
            Default::default(),
        ))])
        .chain(waits().map(encoded))
        .chain([rest])
        .collect()
}

fn waits() -> [ToPeer<'static>; 4] {
    use cmsl_runtime::message::{Awaited, Blocked, CallRange, Search};
    let ServerRequest { server, id } = request();
    let blocked = Blocked {
        server,
        method: "pay".to_owned(),
        awaits: vec![(server, Awaited::Queued(7))],
        holds: vec![(Awaited::Request(id), true)],
        can_decline: true,
        changed: vec![server],
    };
    let numbers = vec![7];
    let search = Search {
        session: id.session,
        began: Time::from_nanos(7),
    };
    let (first, last) = (request(), id.sequence + 2);
    [
        ToPeer::Blocked(vec![blocked]),
        ToPeer::Callers { server, numbers },
        ToPeer::FindCalls(server, search),
        ToPeer::FoundCalls(server, search, vec![CallRange { first, last }]),
    ]
}

fn request() -> ServerRequest {
    ServerRequest {
        server: ServerId(3),
        id: RequestId {
            session: 1 << 100,
            sequence: 12,
        },
    }
}

fn hosts() -> Vec<HostInfo> {
    let host = |id, address: &str| HostInfo {
        id: HostId(id),
        name: format!("host{id}"),
        address: address.parse().unwrap(),
        dns_name: None,
        alive: id == 0,
        key: None,
        next_key: None,
    };
    vec![host(0, "127.0.0.1:4000"), host(1, "[::1]:4001")]
}

fn bookmark() -> Bookmark {
    Bookmark {
        commit: CommitPoint {
            log_index: LogIndex(2),
            fingerprint: Some(99),
        },
        time: Some(Time::from_nanos(7)),
    }
}

fn questions(call: &[u8]) -> [ToKernel; 7] {
    [
        ToKernel::Request {
            request: request(),
            acknowledged: 11,
            call: call.to_vec(),
            bookmark: Some(bookmark()),
        },
        ToKernel::Probe { request: request() },
        ToKernel::Status,
        ToKernel::ReplicaState {
            server: ServerId(3),
            committed: 5,
            offset: 1 << 20,
        },
        ToKernel::Backup {
            server: ServerId(3),
            number: 5,
            offset: 1 << 20,
        },
        ToKernel::Abandon { request: request() },
        ToKernel::AbandonMethod {
            request: request(),
            woken_call: Some(7),
        },
    ]
}

fn clients() -> Vec<Vec<u8>> {
    let call = Call::encode(
        &[ServerId(1), ServerId(2)],
        &[&7_u32.to_le_bytes(), b"args"],
    );
    let asked = questions(&call);
    let answered = [
        ToClient::Hosts {
            me: HostId(0),
            hosts: hosts(),
            generation: 300,
        },
        ToClient::Expired {
            request: request(),
            generation: 301,
        },
        ToClient::Reply {
            request: request(),
            reply: vec![0, 1, 2],
            receipt: Some(Box::new(Receipt {
                bookmark: bookmark(),
                hosts: vec![HostId(0), HostId(2)],
                rejected_commit: Some(bookmark().commit),
                rejected_time: bookmark().time,
            })),
        },
        ToClient::Redirect {
            request: request(),
            leader: Some(HostId(1)),
            hosts: vec![HostId(0), HostId(1)],
            is_untaken: true,
        },
        ToClient::Refused {
            request: request(),
            why: Refusal::Forgotten,
        },
        ToClient::Working { request: request() },
        ToClient::Unknown { request: request() },
        ToClient::Status(Box::new(status())),
        ToClient::ReplicaState {
            server: ServerId(3),
            state: Some(StatePiece {
                class: "store".to_owned(),
                committed: 5,
                hash: [8; 32],
                total: 5,
                offset: 0,
                piece: b"piece".to_vec(),
            }),
        },
        ToClient::Backup {
            server: ServerId(3),
            piece: Some(BackupPiece {
                number: 5,
                total: 5,
                offset: 0,
                piece: b"piece".to_vec(),
            }),
        },
    ];
    let asked = asked.iter().map(Wire::to_bytes);
    let answered = answered.iter().map(Wire::to_bytes);
    asked.chain(answered).chain([call]).collect()
}

fn entry(id: u64) -> Arc<Entry> {
    Arc::new(Entry {
        id: ServerId(id),
        class: "store".to_owned(),
        args: b"arguments".to_vec(),
        name: Some(format!("store {id}")),
        owner: Some(1 << 100),
        tolerance: 1,
        priority: -2,
        durable: true,
        hosts: vec![HostId(0), HostId(1), HostId(2)],
        protocol: ProtocolRecord::first(
            &ServerSpec {
                durable: false,
                ..ServerSpec::default()
            },
            &[(HostId(0), 5), (HostId(1), 6), (HostId(2), 7)],
        ),
        reads: Reads::Latest,
        coordination: None,
        affinity: id.is_multiple_of(2).then(|| Affinity {
            preferred: vec![HostId(2)],
            array: Some(Array {
                first: ServerId(id),
                count: 2,
                layout: Layout::Spread,
            }),
        }),
    })
}

fn spec() -> ServerSpec {
    ServerSpec {
        class: "store".to_owned(),
        args: b"arguments".to_vec(),
        count: 2,
        replicas: 3,
        tolerance: 1,
        model: Model::Crash,
        hosts: vec![HostId(0), HostId(1), HostId(2)],
        protocol: cmsl_runtime::call::directory::Replication::Executive,
        disjoint: true,
        priority: -3,
        name: Some("main".to_owned()),
        durable: true,
        reads: Reads::Latest,
    }
}

fn directory() -> Vec<Vec<u8>> {
    let calls = [
        DirectoryCall::AllowMoves(vec![ServerId(3)]),
        DirectoryCall::Create {
            spec: spec(),
            patient: true,
            owner: Some(3),
        },
        DirectoryCall::Find {
            classes: vec!["store".to_owned(), "shop".to_owned()],
            name: "main".to_owned(),
        },
        DirectoryCall::Delete(vec![ServerId(1), ServerId(2)]),
        DirectoryCall::Invite {
            name: "d".to_owned(),
            replaces: Some("c".to_owned()),
            admission: Some(Admission {
                digest: [7; 32],
                until: 1,
            }),
        },
        DirectoryCall::Admit {
            name: "scope".to_owned(),
            key: PublicKey([9; 32]),
        },
        DirectoryCall::Join {
            host: HostId(3),
            folder: 7,
            address: "d.example:4000".to_owned(),
            key: Some(PublicKey([8; 32])),
        },
        DirectoryCall::Remove("a".to_owned()),
        DirectoryCall::RequireKeys,
        DirectoryCall::Left(HostId(0)),
        DirectoryCall::AdmitReader("viewer".to_owned(), PublicKey([4; 32])),
        DirectoryCall::RotateClient("viewer".to_owned(), PublicKey([5; 32])),
        DirectoryCall::Rotate {
            old: PublicKey([6; 32]),
            next: PublicKey([7; 32]),
        },
        DirectoryCall::Keys,
        DirectoryCall::SetTolerance {
            server: ServerId(1),
            tolerance: 0,
            replicas: Some(1),
        },
        DirectoryCall::Finalize(4),
        DirectoryCall::Activate(4),
        DirectoryCall::Token(TokenCall::Add(Box::new(token()))),
        DirectoryCall::Token(TokenCall::Retire("shop".to_owned())),
        DirectoryCall::Move {
            server: ServerId(1),
            hosts: vec![HostId(3)],
            instead_of: Some(HostId(2)),
        },
        DirectoryCall::Moved {
            server: ServerId(1),
            hosts: vec![HostId(0), HostId(3)],
        },
    ];
    let replies = [
        DirectoryReply::Created(vec![ServerId(1)]),
        DirectoryReply::Found(Some((1, ServerId(2)))),
        DirectoryReply::Deleted,
        DirectoryReply::Exhausted("3 hosts are needed".to_owned()),
        DirectoryReply::Invalid("no such class".to_owned()),
        DirectoryReply::Wait,
        DirectoryReply::Invited(HostId(3)),
        DirectoryReply::Done,
        DirectoryReply::Tokens(tokens()),
        DirectoryReply::FoundKeyed(1, Partitions::new(ServerId(2), 16).unwrap()),
    ];
    let calls = calls.iter().map(Wire::to_bytes);
    let replies = replies.iter().map(Wire::to_bytes);
    let of_moves = [
        DirectoryCall::CancelMove(ServerId(1), 2),
        DirectoryCall::MoveEnded {
            server: ServerId(1),
            number: 2,
            hosts: vec![HostId(0), HostId(3)],
        },
        DirectoryCall::DiscardMoved,
    ];
    let samples = calls.chain(replies).chain(catalogues());
    samples.chain(of_moves.iter().map(Wire::to_bytes)).collect()
}

fn token() -> Token {
    Token {
        name: "shop".to_owned(),
        rights: TokenRights {
            patterns: vec!["stock/*".to_owned()],
            is_read_only: true,
        },
        digest: [1; 32],
        previous: Some([2; 32]),
    }
}

fn tokens() -> std::sync::Arc<Tokens> {
    Tokens::new(3, vec![token().into()]).into()
}

/// Returns samples of the directory's stored state and of changes to it.
fn catalogues() -> [Vec<u8>; 6] {
    let change = Change {
        begin: vec![entry(1), entry(2)],
        end: vec![ServerId(9)],
        ..Change::default()
    };
    let coming = Some(PendingMove {
        hosts: vec![HostId(3)],
        instead_of: Some(HostId(2)),
        incarnations: vec![7],
        is_cancelled: true,
    });
    let moves = Moves {
        first: vec![HostId(0), HostId(2)],
        replicas: 3,
        coming,
        number: 0,
        former: Vec::new(),
    };
    let numbered = Moves {
        number: 2,
        former: vec![HostId(1)],
        ..moves.clone()
    };
    let numbered = Change {
        moves: vec![(ServerId(1), Some(numbered))],
        ..Change::default()
    };
    let moved = Change {
        moves: vec![(ServerId(1), Some(moves)), (ServerId(2), None)],
        members: Some(Members::default()),
        tokens: Some(tokens()),
        ..Change::default()
    };
    let mut catalogue = Catalogue::default();
    let _ = catalogue.apply(&change);
    let bootstrapped = catalogue.to_bytes();
    let _ = catalogue.apply(&moved);
    [
        change.to_bytes(),
        moved.to_bytes(),
        bootstrapped,
        catalogue.to_bytes(),
        entry(3).to_bytes(),
        numbered.to_bytes(),
    ]
}

fn log() -> Vec<u8> {
    let disk = Simulated::default();
    let (mut log, _) = Log::open(Box::new(disk.clone()), OWNER).unwrap();
    for record in [&b"first"[..], b"", b"a record of some length", b"last"] {
        log.append(record).unwrap();
        log.sync().unwrap();
    }
    drop(log);
    let names = disk.list().unwrap();
    let segment = names.iter().find(|name| name.starts_with("log-"));
    disk.read(segment.unwrap()).unwrap()
}

fn recovery() -> Vec<Vec<u8>> {
    let records = [
        Record::Tried(ballot(299)),
        Record::Promised(ballot(300)),
        Record::Learnt(command(1)),
        Record::Voted(vote(2)),
        Record::Voted(vote(3)),
        Record::Committed(id(2)),
        Record::Promised(ballot(302)),
    ];
    let pieces = records.iter().flat_map(|record| {
        let bytes = record.to_bytes();
        [(bytes.len() as u16).to_le_bytes().to_vec(), bytes].concat()
    });
    vec![std::iter::once(0).chain(pieces).collect()]
}

/// Returns a sequence of calls to the server, each with its expected verdict.
fn calls() -> Vec<(Vec<u8>, Verdict)> {
    let text = |text: &str| [&[text.len() as u8], text.as_bytes()].concat();
    let call = |number: u64, arguments: &[Vec<u8>]| {
        [number.to_le_bytes().to_vec(), arguments.concat()].concat()
    };
    let add = |name: &str, radius: f64| {
        let arguments = [text(name), radius.to_le_bytes().to_vec()];
        call(method("void add(string, double)"), &arguments)
    };
    // An encoded `part`: the header of the first object with its class definition, then its name,
    // two sizes, `next` pointing to itself, and three nulls for `around`.
    let part = [
        vec![1, 0, 0],
        text("part\nname string\nsizes list<long>\nnext part\naround part[3]"),
        text("part"),
        [vec![2], [5_i64.to_le_bytes(), 6_i64.to_le_bytes()].concat()].concat(),
        vec![1, 0, 3, 0, 0, 0],
    ];
    let long = |value: i64| value.to_le_bytes().to_vec();
    vec![
        (
            call(
                method("store(string, int)"),
                &[text("title"), 3_i32.to_le_bytes().to_vec()],
            ),
            Verdict::Completed,
        ),
        (add("first", 1.5), Verdict::Completed),
        (add("second", -0.25), Verdict::Completed),
        (call(method("part take(part)"), &part), Verdict::Completed),
        (add("too many", 0.0), Verdict::Raised),
        (
            call(
                method("void times(date, time, timestamp, interval)"),
                &[vec![1, 2, 0, 0], long(1 << 40), long(1 << 60), long(-5)],
            ),
            Verdict::Completed,
        ),
        (
            call(read_only(method("list<string> all()")), &[]),
            Verdict::Completed,
        ),
        (
            call(read_only(method("store self()")), &[]),
            Verdict::Completed,
        ),
    ]
}

/// Creates a server and runs the sample calls on it.
fn made() -> Box<dyn Service> {
    let mut service = blank();
    for (number, (call, verdict)) in calls().into_iter().enumerate() {
        let execution = execute(service.as_mut(), &call);
        assert_eq!(execution.verdict, verdict, "call {number}: {execution:?}");
        service.discard_undo();
    }
    service
}

thread_local! {
    static STORE: Vec<u8> = made().snapshot();
}

/// Returns a server in the state after the sample calls, restored from a cached snapshot.
pub(super) fn store() -> Box<dyn Service> {
    let mut service = blank();
    STORE.with(|snapshot| service.restore(snapshot).unwrap());
    service
}

fn service() -> Vec<Vec<u8>> {
    let mut service = made();
    let mut all = vec![[vec![0], service.snapshot()].concat()];
    for (call, _) in calls() {
        let execution = execute(service.as_mut(), &call);
        all.push([vec![1], execution.delta].concat());
        all.push([vec![2], call].concat());
    }
    all
}

fn options() -> Vec<Vec<u8>> {
    [
        "--name\na\n--listen\n127.0.0.1:4000\n--volatile",
        "--name\na\n--listen\n[::1]:4000\n--peers\na=127.0.0.1:1,b=127.0.0.2:2\n--data\n/tmp/a\n--with-parent",
    ]
    .map(|text| text.as_bytes().to_vec())
    .to_vec()
}

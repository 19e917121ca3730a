//! Tests of a replica whose protocol is a script, and whose service records its operations.

use super::*;
use crate::host::failure_detector::ProgramMajority;
use crate::replication::ProtocolRecord;
use cmsl_base::identity::Replication;
use cmsl_base::mutex::Mutex;
use cmsl_client::call::Call;
use cmsl_client::call::directory::ServerSpec;
use cmsl_object::{Damaged, Environment};
use cmsl_protocol::{
    Bytes, Execute, Footprint, Leadership, ReplicaId, Request, RequestId, Status, WriteSequence,
};
use std::time::Duration;

const SERVER: ServerId = ServerId(1);
const ID: RequestId = RequestId {
    session: 9,
    sequence: 1,
};

/// The state that a test shares with its protocol and its service.
#[derive(Default)]
struct Script {
    serves: bool,
    /// The protocol's snapshot, and its commit index.
    snapshot: Option<(LogIndex, Vec<Part>)>,
    /// The outputs of the protocol's next step.
    outputs: Vec<Output>,
    /// The protocol's inputs and the service's operations, in order.
    seen: Vec<String>,
}

#[derive(Clone, Default)]
struct Scripted(Arc<Mutex<Script>>);

impl Scripted {
    fn script(&self) -> std::sync::MutexGuard<'_, Script> {
        self.0.lock()
    }

    fn saw(&self, what: &str) {
        self.script().seen.push(what.to_owned());
    }
}

impl Protocol for Scripted {
    fn step(&mut self, input: Input<'_>, _: Time, out: &mut Vec<Output>) {
        match input {
            Input::Request(request) if request.id == ID => self.saw("request"),
            Input::Request(_) => self.saw("constructor"),
            Input::Executed { .. } => self.saw("executed"),
            Input::Durable { .. } => self.saw("durable"),
            _ => {}
        }
        out.append(&mut self.script().outputs);
    }

    fn status(&self) -> Status {
        let serves = self.script().serves;
        let committed = Protocol::snapshot(self).unwrap_or_default().0;
        Status {
            audit: None,
            replica_id: ReplicaId(0),
            serves,
            serving_replica: None,
            is_needed: serves,
            leadership: Some(Leadership {
                leader: None,
                changes: 0,
                reason: None,
            }),
            round: 1,
            committed,
            voted: LogIndex(0),
            behind: 0,
            replica_ids: Vec::new(),
            connected: Vec::new(),
            quorum_connected: serves,
            votes: true,
            needs_other_build: false,
            is_state_lost: false,
            waiting: 0,
            has_work: false,
            changes_members: false,
            last_move: Default::default(),
            garbage: 0,
        }
    }

    fn footprint(&self) -> Footprint {
        Footprint::default()
    }

    fn next_generation(&self, _: Caller) -> u64 {
        0
    }

    fn snapshot(&self) -> Option<(LogIndex, Vec<Part>)> {
        self.script().snapshot.clone()
    }
}

impl Service for Scripted {
    fn execute(&mut self, _: &[u8], _: &Environment) -> cmsl_object::Execution {
        self.saw("execute");
        cmsl_object::Execution {
            delta: Vec::new(),
            reply: vec![0],
            verdict: cmsl_object::Verdict::Completed,
        }
    }

    fn apply(&mut self, delta: &[u8]) -> Result<(), Damaged> {
        self.saw("apply");
        match delta {
            b"damaged" => Err(Damaged::new("bad delta")),
            _ => Ok(()),
        }
    }

    fn undo(&mut self) {
        self.saw("undo");
    }

    fn discard_undo(&mut self) {}

    fn snapshot(&self) -> Vec<u8> {
        Vec::new()
    }

    fn restore(&mut self, _: &[u8]) -> Result<(), Damaged> {
        Ok(())
    }

    fn hash(&self) -> [u8; 32] {
        [0; 32]
    }
}

struct Bench {
    replica: Replica,
    scripted: Scripted,
    effects: Vec<Effect>,
}

impl Bench {
    /// Returns a started replica that keeps its state in memory, of a server without commands.
    fn blank() -> Self {
        let entry = Entry {
            id: SERVER,
            class: "c".to_owned(),
            args: vec![0; 8],
            name: None,
            owner: None,
            tolerance: 0,
            priority: 0,
            durable: false,
            hosts: vec![HostId(0)],
            protocol: ProtocolRecord::default(),
            reads: cmsl_base::identity::Reads::Latest,
            affinity: None,
            coordination: None,
        };
        let scripted = Scripted::default();
        let (machine, service) = (Box::new(scripted.clone()), Box::new(scripted.clone()));
        let replica = Replica::new(
            entry.into(),
            Class::default(),
            machine,
            service,
            true,
            true,
            Connector::new(Vec::new()),
        );
        let mut bench = Self {
            replica,
            scripted,
            effects: Vec::new(),
        };
        bench
            .with(|replica, cx| replica.begin(Vec::new(), cx))
            .unwrap();
        bench
            .with(|replica, cx| replica.set_share(ProgramMajority::Majority, cx))
            .unwrap();
        bench
    }

    /// Like `blank`, after the constructor has been committed.
    fn constructed() -> Self {
        let mut bench = Self::blank();
        bench
            .emit([Output::Committed {
                log_index: LogIndex(1),
            }])
            .unwrap();
        bench
    }

    fn with<T>(&mut self, operation: impl FnOnce(&mut Replica, &mut HostContext<'_>) -> T) -> T {
        let mut cx = HostContext {
            me: HostId(0),
            sender: Sender {
                cluster: 1,
                host: HostId(0),
            },
            detector: &FailureDetector::new(HostId(0), [], 0, Default::default(), Time::ZERO),
            now: Time::ZERO,
            seeds: &mut Random::new(1),
            effects: &mut self.effects,
            for_host: &mut Vec::new(),
            counters: &mut Counters::default(),
            memory: &mut Default::default(),
            logs_calls: false,
            clocks: &Clocks::default(),
            program: 1,
            assumes_unchanged: false,
            cluster_version: cmsl_base::identity::VERSION_MIN,
            is_crowded: false,
            is_behind: false,
            has_run: true,
            is_disk_full: false,
            pause: super::Pause::None,
            lacks_disk_space: false,
            may_miss_fences: false,
            are_fences_overdue: false,
            is_upgrading: false,
            stopping: &crate::host::stopping::Stopping::default(),
        };
        operation(&mut self.replica, &mut cx)
    }

    fn emit(&mut self, outputs: impl Into<Vec<Output>>) -> Result<(), Fatal> {
        self.scripted.script().outputs = outputs.into();
        self.with(Replica::tick_machine)
    }

    fn request(&mut self, client: u64) {
        let request = Request {
            id: ID,
            acknowledged: 0,
            call: call(),
        };
        self.with(|replica, cx| {
            replica.request(
                ClientId(client),
                request,
                cmsl_client::message::Bookmark::default(),
                cx,
            )
        })
        .unwrap();
    }

    fn seen(&self) -> Vec<String> {
        std::mem::take(&mut self.scripted.script().seen)
    }
}

fn call() -> Bytes {
    Call::encode(&[], &[&[0; 8]]).into()
}

/// Removes the effects, and returns the responses among them as (client, kind).
fn responses(effects: &mut Vec<Effect>) -> Vec<(u64, &'static str)> {
    let response = |effect| match effect {
        Effect::ToClient { to, message } => Some((
            to.0,
            match message {
                ToClient::Reply { .. } => "reply",
                ToClient::Redirect {
                    is_untaken: true, ..
                } => "not taken",
                ToClient::Redirect { .. } => "redirect",
                ToClient::Refused { .. } => "refused",
                other => panic!("{other:?}"),
            },
        )),
        _ => None,
    };
    effects.drain(..).filter_map(response).collect()
}

fn redirect() -> Output {
    let why = cmsl_protocol::Refusal::Redirect { hint: None };
    Output::Refused { id: ID, why }
}

#[test]
fn constructor_is_submitted_once_and_before_any_request() {
    let mut bench = Bench::blank();
    bench.request(1);
    assert_eq!(responses(&mut bench.effects), [(1, "not taken")]);
    bench.scripted.script().serves = true;
    bench.emit([]).unwrap();
    bench.request(1);
    assert_eq!(bench.seen(), ["constructor", "request"]);
}

#[test]
fn reply_goes_to_every_connected_client_that_sent_the_request() {
    let mut bench = Bench::constructed();
    (1..=3).for_each(|client| bench.request(client));
    bench.replica.forget(ClientId(2), &mut bench.effects);
    bench
        .emit([Output::Reply {
            id: ID,
            reply: [0].into(),
        }])
        .unwrap();
    assert_eq!(responses(&mut bench.effects), [(1, "reply"), (3, "reply")]);
}

#[test]
fn only_an_immediate_redirect_says_that_the_request_was_not_taken() {
    let mut bench = Bench::constructed();
    bench.scripted.script().outputs = vec![redirect()];
    bench.request(1);
    assert_eq!(responses(&mut bench.effects), [(1, "not taken")]);
    bench.request(1);
    bench.emit([redirect()]).unwrap();
    assert_eq!(responses(&mut bench.effects), [(1, "redirect")]);
}

#[test]
fn stopped_replica_responds_to_every_waiting_client() {
    type Stop = fn(Replica, &mut Vec<Effect>);
    for (stop, kind) in [
        (Replica::leave as Stop, "redirect"),
        (Replica::end, "refused"),
    ] {
        let mut bench = Bench::constructed();
        (1..=2).for_each(|client| bench.request(client));
        stop(bench.replica, &mut bench.effects);
        assert_eq!(responses(&mut bench.effects), [(1, kind), (2, kind)]);
    }
}

#[test]
fn operations_wait_for_the_running_method_but_writes_do_not() {
    let mut bench = Bench::constructed();
    let execute = Output::Execute(Execute {
        ticket: Ticket(1),
        id: ID,
        call: call(),
        time: Time::ZERO,
        journaled: None,
        stamped: None,
    });
    let apply = Output::Apply {
        log_index: LogIndex(2),
        delta: [].into(),
    };
    let persist = Output::Persist {
        write_sequence: WriteSequence(1),
        records: Vec::new(),
    };
    bench.emit([execute, Output::Undo, apply, persist]).unwrap();
    assert_eq!(bench.seen(), ["durable"]);
    let Some(Effect::Run(job)) = bench.effects.pop() else {
        panic!("no method was started")
    };
    let finished = job.run();
    bench
        .with(|replica, cx| replica.finished(finished, Duration::ZERO, cx))
        .unwrap();
    assert_eq!(bench.seen(), ["execute", "executed", "undo", "apply"]);
}

#[test]
fn large_delta_is_applied_outside_the_core_and_in_order() {
    let mut bench = Bench::constructed();
    let apply = Output::Apply {
        log_index: LogIndex(2),
        delta: vec![0; 1 << 20].into(),
    };
    bench.emit([apply, Output::Undo]).unwrap();
    assert_eq!(bench.seen(), [""; 0]);
    let Some(Effect::BackgroundTask(task)) = bench.effects.pop() else {
        panic!("no task was started")
    };
    let done = task.run();
    bench
        .with(|replica, cx| replica.task_done(done, cx))
        .unwrap();
    assert_eq!(bench.seen(), ["apply", "undo"]);
}

#[test]
fn inspection_waits_for_a_large_delta_and_status_has_no_hash_meanwhile() {
    let mut bench = Bench::constructed();
    assert!(bench.replica.status(Time::ZERO).state_hash.is_some());
    let apply = Output::Apply {
        log_index: LogIndex(2),
        delta: vec![0; 1 << 20].into(),
    };
    bench.emit([apply]).unwrap();
    let hash = bench.replica.status(Time::ZERO).state_hash;
    bench.with(|replica, cx| replica.show(ClientId(1), 0, 0, cx));
    let mut states = Vec::new();
    while let Some(effect) = bench.effects.pop() {
        match effect {
            Effect::BackgroundTask(task) => bench
                .with(|replica, cx| replica.task_done(task.run(), cx))
                .unwrap(),
            Effect::ToClient {
                message: ToClient::ReplicaState { state, .. },
                ..
            } => states.push(state.is_some()),
            _ => {}
        }
    }
    assert_eq!((hash, states), (None, vec![true]));
}

#[test]
fn damaged_delta_stops_a_replica_only_until_its_files_are_copied() {
    let apply = || Output::Apply {
        log_index: LogIndex(2),
        delta: Bytes::from(&b"damaged"[..]),
    };
    let durable = || {
        let mut bench = Bench::constructed();
        bench.replica.volatile = false;
        bench
    };
    let mut restarted = durable();
    restarted.replica.allow_repair(None);
    restarted.emit([apply()]).unwrap();
    assert!(restarted.replica.is_damaged());
    let stopped = durable().emit([apply()]);
    assert!(
        matches!(stopped, Err(Fatal::DamagedState(SERVER, _))),
        "{stopped:?}"
    );
}

#[test]
fn voted_state_has_no_hash_in_the_middle_of_an_entry() {
    assert_no_hash_within_a_command(ProtocolRecord::Bft(Default::default()));
}

#[test]
fn logical_state_has_no_hash_in_the_middle_of_a_batch() {
    for protocol in [Replication::Logical, Replication::Timed] {
        let spec = ServerSpec {
            protocol,
            ..ServerSpec::default()
        };
        assert_no_hash_within_a_command(ProtocolRecord::first(&spec, &[(HostId(0), 0)]));
    }
}

fn assert_no_hash_within_a_command(protocol: ProtocolRecord) {
    let mut bench = Bench::constructed();
    Arc::make_mut(&mut bench.replica.entry).protocol = protocol;
    bench.emit([Output::DiscardUndo]).unwrap();
    assert_eq!(bench.replica.state_hash(), None);
    bench.with(|replica, cx| replica.show(ClientId(1), 0, 0, cx));
    assert!(matches!(
        bench.effects.pop(),
        Some(Effect::ToClient {
            message: ToClient::ReplicaState { state: None, .. },
            ..
        })
    ));
    let log_index = LogIndex(2);
    bench.emit([Output::Committed { log_index }]).unwrap();
    assert!(bench.replica.state_hash().is_some());
}

#[test]
fn replica_that_lags_or_has_work_does_not_offer_the_same_token() {
    let level = Scripted::default().status();
    let token = quiet::token_of(1, level.clone());
    assert!(token.is_some());
    assert_ne!(quiet::token_of(2, level.clone()), token);
    let changes: [fn(&mut Status); 6] = [
        |it| it.committed = LogIndex(1),
        |it| it.behind = 1,
        |it| it.waiting = 1,
        |it| it.has_work = true,
        |it| it.replica_ids.push(ReplicaId(1)),
        |it| it.leadership.as_mut().unwrap().leader = Some(ReplicaId(1)),
    ];
    for change in changes {
        let mut status = level.clone();
        change(&mut status);
        assert_ne!(quiet::token_of(1, status.clone()), token, "{status:?}");
    }
}

#[test]
fn two_clients_download_a_backup_at_the_same_time() {
    let (mut bench, state) = (Bench::constructed(), vec![7; 100_000]);
    bench.scripted.script().serves = true;
    bench.scripted.script().snapshot = Some((LogIndex(1), vec![state.into()]));
    bench.replica.backups.has_snapshot = true;
    let mut piece = |client, number, offset| {
        let piece = bench.with(|replica, cx| replica.backup(ClientId(client), number, offset, cx));
        let piece = piece.unwrap().unwrap();
        piece.offset..piece.offset + piece.piece.len() as u64
    };
    let first = [1, 2].map(|client| (client, piece(client, 0, 0).end));
    for (client, offset) in first {
        assert_eq!(piece(client, 1, offset), offset..100_000);
    }
}

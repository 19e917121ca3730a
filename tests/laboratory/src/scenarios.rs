//! The scenarios in which each replica is crashed at each of its effects.
//!
//! Replica 0 leads from about 100 ms, clients start at 200 ms, and an election takes 150 to 300 ms.

use std::time::Duration;

use super::{Asked, Call, Scenario, Script, ScriptedEvent};

/// The time at which clients start, in milliseconds.
const BEGIN: u64 = 200;

fn ms(milliseconds: u64) -> Duration {
    Duration::from_millis(milliseconds)
}

/// Returns a client on host `home` that makes one call at a time.
fn client(home: usize, calls: &[Call]) -> Script {
    Script {
        home,
        begins: ms(BEGIN),
        pace: ms(2),
        depth: 1,
        calls: calls
            .iter()
            .map(|call| (*call, Asked::InSequence))
            .collect(),
    }
}

/// Returns a client on host `home` that keeps `depth` requests in flight.
fn pipelining_client(home: usize, depth: usize, calls: &[Call]) -> Script {
    Script {
        pace: Duration::ZERO,
        depth,
        ..client(home, calls)
    }
}

/// Returns a client that reads the balances of these accounts.
fn reader(home: usize, reads: &[u8]) -> Script {
    Script {
        calls: reads
            .iter()
            .map(|account| (Call::Balance(*account), Asked::AsRead))
            .collect(),
        ..client(home, &[])
    }
}

fn deposits(count: i64) -> Vec<Call> {
    (1..=count)
        .map(|amount| Call::Deposit((amount % 3) as u8, amount))
        .collect()
}

/// Returns all scenarios.
#[must_use]
pub fn all() -> Vec<Scenario> {
    let mut scenarios = requests();
    scenarios.extend(disturbed_requests());
    scenarios.extend(lost_proposals());
    scenarios.extend(elections());
    scenarios.extend(nested_calls());
    scenarios.extend(transfers());
    scenarios
}

fn requests() -> Vec<Scenario> {
    let calm = Scenario::calm;
    vec![
        Scenario {
            clients: vec![client(1, &deposits(1))],
            lasts: ms(BEGIN),
            ..calm("the first election")
        },
        Scenario {
            clients: vec![client(1, &[Call::Deposit(0, 5)])],
            ..calm("the first command")
        },
        Scenario {
            clients: vec![
                client(1, &[Call::Deposit(0, 5), Call::Lottery(1)]),
                client(2, &[Call::Deposit(0, 7), Call::Transfer(0, 1, 6)]),
            ],
            ..calm("two clients at once")
        },
        Scenario {
            clients: vec![pipelining_client(1, 4, &deposits(6))],
            window: 2,
            batch_max: 1,
            sync: ms(2),
            ..calm("a full window")
        },
        Scenario {
            clients: vec![
                pipelining_client(1, 3, &deposits(4)),
                pipelining_client(2, 3, &deposits(4)),
            ],
            window: 1,
            sync: ms(3),
            ..calm("commands with several executions")
        },
        Scenario {
            clients: vec![
                client(1, &[Call::Transfer(0, 1, 5)]),
                Script {
                    begins: ms(BEGIN + 1),
                    ..client(2, &[Call::Deposit(0, 9)])
                },
            ],
            ..calm("a transfer that waits for the deposit it needs")
        },
        // One call raises an exception, and the precondition of the other fails.
        Scenario {
            clients: vec![client(1, &[Call::Fail(0), Call::Transfer(0, 1, 5)])],
            ..calm("a method that raises and one that cannot be")
        },
        Scenario {
            clients: vec![client(1, &deposits(4)), reader(2, &[0, 1, 2, 0])],
            ..calm("reads between changes")
        },
        Scenario {
            clients: vec![client(1, &[Call::Lottery(0), Call::Lottery(0)])],
            slow_methods: true,
            ..calm("methods that take their time")
        },
    ]
}

fn disturbed_requests() -> Vec<Scenario> {
    let calm = Scenario::calm;
    vec![
        Scenario {
            clients: vec![client(1, &deposits(3))],
            scripted_events: vec![(ms(BEGIN), ScriptedEvent::Stall(0, ms(300)))],
            lasts: ms(700),
            ..calm("a leader whose disk stalls")
        },
        Scenario {
            clients: vec![client(1, &deposits(2))],
            scripted_events: vec![
                (ms(BEGIN), ScriptedEvent::Cut(0, 1)),
                (ms(BEGIN + 250), ScriptedEvent::Repair),
            ],
            lasts: ms(600),
            ..calm("answers that are lost and asked for again")
        },
        Scenario {
            replica_count: 1,
            clients: vec![client(0, &deposits(3))],
            ..calm("one device alone")
        },
        Scenario {
            replica_count: 2,
            clients: vec![client(1, &deposits(3))],
            ..calm("two devices")
        },
    ]
}

fn lost_proposals() -> Vec<Scenario> {
    let calm = Scenario::calm;
    vec![
        Scenario {
            clients: vec![pipelining_client(1, 2, &deposits(3))],
            scripted_events: vec![
                (ms(BEGIN), ScriptedEvent::Cut(1, 0)),
                (ms(BEGIN), ScriptedEvent::Cut(2, 0)),
                (ms(900), ScriptedEvent::Repair),
            ],
            lasts: ms(1_100),
            ..calm("an election in the middle, and proposals that are proposed again")
        },
        Scenario {
            clients: vec![
                client(0, &[Call::Lottery(0)]),
                client(1, &[Call::Lottery(1)]),
            ],
            scripted_events: vec![
                (ms(BEGIN), ScriptedEvent::Cut(0, 1)),
                (ms(BEGIN), ScriptedEvent::Cut(0, 2)),
                (ms(900), ScriptedEvent::Repair),
            ],
            lasts: ms(1_100),
            ..calm("a proposal that reaches nobody")
        },
        Scenario {
            clients: vec![client(0, &[Call::Lottery(0), Call::Lottery(0)])],
            scripted_events: vec![
                (ms(BEGIN), ScriptedEvent::Cut(0, 1)),
                (ms(BEGIN), ScriptedEvent::Cut(1, 0)),
                (ms(BEGIN), ScriptedEvent::Cut(2, 0)),
                (ms(900), ScriptedEvent::Repair),
            ],
            lasts: ms(1_100),
            ..calm("a vote that the leader does not hear of")
        },
    ]
}

fn elections() -> Vec<Scenario> {
    let calm = Scenario::calm;
    vec![
        Scenario {
            clients: vec![client(1, &deposits(2))],
            scripted_events: vec![
                (ms(300), ScriptedEvent::Isolate(0)),
                (ms(750), ScriptedEvent::Repair),
                (ms(900), ScriptedEvent::Isolate(1)),
                (ms(1_400), ScriptedEvent::Repair),
            ],
            lasts: ms(1_500),
            ..calm("two elections")
        },
        // Two replicas campaign at the same time.
        Scenario {
            clients: vec![client(1, &deposits(2))],
            scripted_events: vec![
                (ms(0), ScriptedEvent::Isolate(0)),
                (ms(500), ScriptedEvent::Repair),
            ],
            lasts: ms(700),
            ..calm("promises to two who stand at once")
        },
        // The leader is paused, and resumes without having detected its successor.
        Scenario {
            clients: vec![pipelining_client(1, 2, &deposits(2)), reader(0, &[0, 1])],
            scripted_events: vec![(ms(BEGIN), ScriptedEvent::Pause(0, ms(500)))],
            lasts: ms(900),
            ..calm("a leader that stood still and does not know")
        },
        // The replicas form a line: 0 and 1 are connected only to 2.
        Scenario {
            clients: vec![client(2, &deposits(3))],
            scripted_events: vec![
                (ms(BEGIN), ScriptedEvent::Cut(0, 1)),
                (ms(BEGIN), ScriptedEvent::Cut(1, 0)),
                (ms(700), ScriptedEvent::Repair),
            ],
            lasts: ms(800),
            ..calm("devices in a row")
        },
        Scenario {
            clients: vec![client(1, &deposits(3))],
            scripted_events: (0..3)
                .map(|replica_id| (ms(300), ScriptedEvent::Crash(replica_id, ms(20))))
                .collect(),
            lasts: ms(800),
            ..calm("all crash at once")
        },
        Scenario {
            replica_count: 5,
            clients: vec![client(1, &deposits(3))],
            scripted_events: vec![
                (ms(BEGIN), ScriptedEvent::Isolate(3)),
                (ms(BEGIN), ScriptedEvent::Isolate(4)),
                (ms(500), ScriptedEvent::Repair),
            ],
            lasts: ms(700),
            ..calm("five devices of which two are cut off")
        },
    ]
}

fn nested_calls() -> Vec<Scenario> {
    let calm = Scenario::calm;
    let payouts = [Call::Deposit(0, 500), Call::Payout(0), Call::Payout(0)];
    vec![
        Scenario {
            clients: vec![client(1, &payouts)],
            ..calm("nested calls")
        },
        // A payout exceeds the balance, while other requests wait for it.
        Scenario {
            clients: vec![client(1, &[Call::Payout(3)]), client(2, &deposits(2))],
            ..calm("a nested call for more than there is, and others that wait")
        },
        Scenario {
            clients: vec![client(1, &payouts)],
            scripted_events: vec![
                (ms(BEGIN + 3), ScriptedEvent::Isolate(0)),
                (ms(800), ScriptedEvent::Repair),
            ],
            sync: ms(2),
            lasts: ms(1_000),
            ..calm("an election in the middle of a nested call")
        },
        Scenario {
            clients: vec![client(1, &payouts), client(2, &deposits(3))],
            scripted_events: vec![
                (ms(150), ScriptedEvent::Isolate(2)),
                (ms(500), ScriptedEvent::Repair),
            ],
            snapshot_bytes: 100,
            log_keep: 0,
            lasts: ms(800),
            ..calm("a snapshot in the middle of a nested call")
        },
    ]
}

fn transfers() -> Vec<Scenario> {
    let calm = Scenario::calm;
    let away = || {
        vec![
            (ms(150), ScriptedEvent::Isolate(2)),
            (ms(400), ScriptedEvent::Repair),
        ]
    };
    vec![
        Scenario {
            clients: vec![client(1, &deposits(5))],
            snapshot_bytes: 300,
            log_keep: 2,
            ..calm("snapshots")
        },
        Scenario {
            clients: vec![client(1, &deposits(6))],
            scripted_events: away(),
            snapshot_bytes: 300,
            log_keep: 0,
            lasts: ms(600),
            ..calm("a transfer of the state")
        },
        Scenario {
            clients: vec![client(1, &deposits(6))],
            scripted_events: away(),
            lasts: ms(600),
            ..calm("a transfer of commands")
        },
        Scenario {
            clients: vec![client(1, &deposits(6))],
            scripted_events: [(150, 2), (200, 0)]
                .map(|(at, replica_id)| (ms(at), ScriptedEvent::Crash(replica_id, ms(250))))
                .to_vec(),
            snapshot_bytes: 300,
            log_keep: 0,
            lasts: ms(800),
            ..calm("a restart from a snapshot")
        },
    ]
}

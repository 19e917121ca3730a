//! Contenders and replicas on a network whose delays may exceed the assumed bound.

use super::*;
use cmsl_base::random::Random;
use std::collections::BTreeMap;

const MILLISECOND: Duration = Duration::from_millis(1);
const TIMING: Timing = Timing {
    length: Duration::from_millis(30),
    delay: Duration::from_millis(10),
};

enum Event {
    Question(usize, u64, u16, Attempt),
    Answer(usize, u64, u16, Verdict),
}

fn members(count: u16) -> Vec<ReplicaId> {
    (0..count).map(ReplicaId).collect()
}

fn contender(replicas: u16, liars: usize, seed: u64) -> Contender {
    let rule = Rule {
        trusted: (liars > 0).then(|| (0, members(replicas))),
        liars,
        lenience: None,
    };
    let mut contender = Contender::new(rule, seed);
    contender.begin(Time::ZERO);
    contender
}

fn gate(replicas: u16, is_new: bool, now: Time) -> Gate {
    let mut gate = Gate::new(TIMING, is_new);
    gate.follow(0, members(replicas), now);
    gate
}

/// Runs six contenders for five seconds, and returns the times at which they win. A liar always answers
/// FREE. `slowest` is the longest delay of a message.
fn wins(replicas: u16, liars: usize, slowest: Duration, seed: u64) -> Vec<Time> {
    let mut random = Random::new(seed);
    let mut gates = vec![gate(replicas, true, Time::ZERO); replicas.into()];
    let mut clients = [(); 6].map(|()| contender(replicas, liars, random.bits()));
    let (mut events, mut wins) = (BTreeMap::new(), Vec::new());
    for now in (1..5000).map(|it| Time::ZERO + MILLISECOND * it) {
        let mut sent = Vec::new();
        for (client, contender) in clients.iter_mut().enumerate() {
            if let Some((number, attempt)) = contender.tick(now) {
                sent.extend((0..replicas).map(|to| Event::Question(client, number, to, attempt)));
            }
        }
        for (_, event) in events.extract_if(..(now, u64::MAX), |_, _| true) {
            match event {
                Event::Question(client, number, to, attempt) => {
                    if random.one_in(100) {
                        gates[usize::from(to)] = gate(replicas, false, now);
                    }
                    let mut verdict = gates[usize::from(to)].answer(attempt, now).unwrap();
                    verdict.is_free |= usize::from(to) < liars;
                    sent.push(Event::Answer(client, number, to, verdict));
                }
                Event::Answer(client, number, from, verdict) => {
                    if clients[client].count(ReplicaId(from), number, verdict, now) {
                        wins.push(now);
                        clients[client].begin(now);
                    }
                }
            }
        }
        for event in sent {
            let most = if random.one_in(4) {
                slowest
            } else {
                TIMING.delay / 2
            };
            events.insert(
                (now + random.between(Duration::ZERO, most), random.bits()),
                event,
            );
        }
    }
    wins
}

#[test]
fn turns_never_overlap() {
    for (replicas, liars) in [(3, 0), (4, 0), (6, 1), (7, 1), (11, 2)] {
        for slowest in [TIMING.delay / 2, TIMING.delay * 3] {
            let mut count = 0;
            for seed in 0..20 {
                let wins = wins(replicas, liars, slowest, seed);
                let overlap = wins
                    .windows(2)
                    .find(|it| it[1].since(it[0]) <= TIMING.length);
                assert_eq!(overlap, None, "{replicas} replicas, seed {seed}");
                count += wins.len();
            }
            assert!(count > 100, "only {count} turns with {replicas} replicas");
        }
    }
}

#[test]
fn replica_is_locked_for_one_turn_after_a_restart_or_a_new_member() {
    let is_free = |gate: &Gate, now| gate.clone().answer(Attempt::Contend, now).unwrap().is_free;
    let start = Time::ZERO + MILLISECOND;
    let (mut changed, restarted) = (gate(3, true, start), gate(3, false, start));
    assert!(is_free(&changed, start));
    changed.follow(0, members(4), start);
    let end = start + TIMING.lock();
    for gate in [changed, restarted] {
        assert_eq!(
            [end, end + MILLISECOND].map(|now| is_free(&gate, now)),
            [false, true]
        );
    }
}

#[test]
fn late_answers_do_not_count_and_the_error_names_the_delay() {
    let (mut client, mut now) = (contender(1, 0, 1), Time::ZERO);
    let failure = (0..100).find_map(|_| {
        now = now.max(client.due()) + MILLISECOND;
        let (number, attempt) = client.tick(now)?;
        let verdict = gate(1, true, now).answer(attempt, now).unwrap();
        now = now + TIMING.delay * 2 + MILLISECOND;
        assert!(!client.count(ReplicaId(0), number, verdict, now));
        client.failure(Duration::from_secs(1), now)
    });
    assert!(
        failure
            .unwrap()
            .contains("twice the assumed delay of 0.01 s")
    );
}

//! Random schedules of three clients and seven replicas, one of which lies. The clients take no turns,
//! because safety must not depend on them.

use super::*;
use crate::sessions::Sessions;
use crate::{ReplicaId, Request, RequestId};
use cmsl_base::clock::Time;
use cmsl_base::random::Random;
use cmsl_base::wire::Wire;

const SIZES: Sizes = Sizes {
    replicas: 7,
    liars: 1,
};
const LIAR: usize = 0;
/// The byte that marks a state as invented by the liar.
const FORGED: u8 = 0xff;

fn first() -> State {
    State::first(0, Sessions::default(), Vec::new().into())
}

/// Returns the next version of a state. The service is the list of the rounds that have produced it.
fn extended(state: &State, round: &[u8]) -> State {
    state.after(&[], Vec::new(), [state.service(), round].concat().into())
}

struct World {
    random: Random,
    acceptors: Vec<Acceptor>,
    /// Each client, with the number of its current question.
    clients: Vec<(Proposer, u64)>,
    /// The questions in flight: client, number, replica and content.
    network: Vec<(usize, u64, usize, Question)>,
    /// The states that clients have produced.
    seen: Vec<State>,
    /// The latest state that a correct replica has committed.
    longest: State,
}

impl World {
    fn ask(&mut self, client: usize, question: &Question) {
        self.clients[client].1 += 1;
        for replica in 0..SIZES.replicas {
            if !self.random.one_in(10) {
                let number = self.clients[client].1;
                self.network
                    .push((client, number, replica, question.clone()));
            }
        }
    }

    fn begin(&mut self, client: usize) {
        let question = self.clients[client].0.begin(0, SIZES);
        self.ask(client, &question);
    }

    fn lie(&mut self, question: &Question) -> Answer {
        let mut state = || {
            let back = self.random.below(4) as usize;
            let state = &self.seen[self.seen.len().saturating_sub(back + 1)];
            match self.random.one_in(5) {
                true => extended(state, &[FORGED; 2]),
                false => state.clone(),
            }
        };
        let states = vec![state(), state()];
        let number = [0, 1 << 20, u64::MAX][self.random.below(3) as usize];
        let rank = Rank { number, client: 0 };
        match question {
            _ if self.random.one_in(8) => Answer::Outranked(rank),
            Question::Get(..) => Answer::Got {
                term: 0,
                holdings: Holdings {
                    committed: states[0].stamp(),
                    proposed: states[1].stamp(),
                    proposer: rank,
                },
                states,
                pending: Vec::new(),
                time: Time::NEVER,
            },
            Question::Propose(..) | Question::Commit(..) => Answer::Accepted,
        }
    }

    fn answer(&mut self, replica: usize, question: Question) -> Answer {
        let acceptor = &mut self.acceptors[replica];
        let answer = acceptor.answer(question, &first(), Time::ZERO, Vec::new);
        if self.random.one_in(20) {
            *acceptor = Acceptor::from_bytes(&acceptor.to_bytes()).unwrap();
        }
        if let Some(state) = acceptor.committed() {
            let (old, new) = (self.longest.service(), state.service());
            assert!(!new.contains(&FORGED), "a forged state is committed");
            assert!(
                old.starts_with(new) || new.starts_with(old),
                "two committed states conflict"
            );
            if new.len() > old.len() {
                self.longest = state.clone();
            }
        }
        answer
    }

    fn step(&mut self) {
        if self.network.is_empty() || self.random.one_in(50) {
            let client = self.random.below(3) as usize;
            return self.begin(client);
        }
        let count = self.network.len() as u64;
        let among = if self.random.one_in(7) {
            count
        } else {
            count.min(8)
        };
        let at = count - 1 - self.random.below(among);
        let (client, number, replica, question) = self.network.remove(at as usize);
        let answer = match replica {
            LIAR => self.lie(&question),
            _ => self.answer(replica, question),
        };
        let (proposer, current) = &mut self.clients[client];
        if number != *current {
            return;
        }
        match proposer.count(ReplicaId(replica as u16), answer, SIZES) {
            Step::Wait | Step::Unavailable => {}
            Step::Done | Step::Outranked => self.begin(client),
            Step::Ask(question) => self.ask(client, &question),
            Step::Execute(state, _, time) => {
                assert_eq!(time, Time::ZERO, "the liar has chosen the time");
                let round = self.seen.len();
                let next = extended(&state, &[(round / 100) as u8, (round % 100) as u8]);
                self.seen.push(next.clone());
                let question = proposer.propose(next);
                self.ask(client, &question);
            }
        }
    }

    /// Checks that any quorum of reports hands over a state that includes all committed ones.
    fn check_handover(&mut self) {
        let stamp = first().stamp();
        let mut all = Vec::from_iter(self.acceptors.iter().map(|it| it.holdings(stamp)));
        if let Answer::Got { holdings, .. } = self.lie(&Question::Get(0, Rank::default())) {
            all[LIAR] = holdings;
        }
        while all.len() > SIZES.quorum() {
            all.remove(1 + self.random.below(all.len() as u64 - 1) as usize);
        }
        let chosen = choose(&all, 0, SIZES)
            .expect("a quorum determines a state")
            .stamp;
        let state = self.seen.iter().find(|it| it.stamp() == chosen);
        let state = state.expect("a forged state is handed over");
        assert!(
            state.service().starts_with(self.longest.service()),
            "a handover loses a state"
        );
    }
}

#[test]
fn committed_states_form_one_sequence() {
    let mut versions = 0;
    for seed in 0..600 {
        let mut world = World {
            random: Random::new(seed),
            acceptors: vec![Acceptor::default(); SIZES.replicas],
            clients: (1..=3).map(|id| (Proposer::new(id), 0)).collect(),
            network: Vec::new(),
            seen: vec![first()],
            longest: first(),
        };
        for step in 0..900 {
            world.step();
            if step % 10 == 0 {
                world.check_handover();
            }
        }
        versions += world.longest.stamp().version;
    }
    assert!(
        versions > 600 * 5,
        "only {versions} versions were committed"
    );
}

fn request(session: u128, sequence: u64, call: u8) -> Request {
    Request {
        id: RequestId { session, sequence },
        acknowledged: 0,
        call: [call].into(),
    }
}

#[test]
fn only_calls_that_two_replicas_report_are_executed_and_in_order() {
    let [a1, a2, a4, b1] = [(1, 1), (1, 2), (1, 4), (2, 1)].map(|(of, n)| request(of, n, 0));
    let reports = [
        vec![b1.clone(), b1, request(1, 1, FORGED), a2.clone()],
        vec![a1.clone(), a4.clone()],
        vec![a4, a2.clone(), a1.clone()],
        Vec::new(),
        Vec::new(),
    ];
    let (mut proposer, mut last) = (Proposer::new(1), Step::Wait);
    let question = proposer.begin(0, SIZES);
    for (id, pending) in (0..).zip(reports) {
        let answer = Acceptor::default().answer(question.clone(), &first(), Time::ZERO, || pending);
        last = proposer.count(ReplicaId(id), answer, SIZES);
    }
    assert_eq!(last, Step::Execute(first(), vec![a1, a2], Time::ZERO));
}

/// Returns the number of the next rank after these refusals, and the last step.
fn after_refusals(numbers: &[u64]) -> (u64, Step) {
    let (mut proposer, mut last) = (Proposer::new(1), Step::Wait);
    proposer.begin(0, SIZES);
    for (id, number) in (0..).zip(numbers.iter().copied()) {
        let answer = Answer::Outranked(Rank { number, client: 2 });
        last = proposer.count(ReplicaId(id), answer, SIZES);
    }
    let Question::Get(_, rank) = proposer.begin(0, SIZES) else {
        panic!("a round begins with another question");
    };
    (rank.number, last)
}

#[test]
fn liar_can_neither_use_up_the_ranks_nor_keep_them_low() {
    assert_eq!(after_refusals(&[u64::MAX, 50, 50]), (51, Step::Outranked));
    assert_eq!(after_refusals(&[0, 50, 50]), (51, Step::Outranked));
    // The round times out if a third replica is silent.
    assert_eq!(after_refusals(&[50, 50]), (51, Step::Wait));
}

#[test]
fn calls_wait_while_their_session_has_large_unacknowledged_replies() {
    let large = vec![vec![0; BYTES_MAX].into(); 2];
    let state = first().after(
        &[request(1, 1, 0), request(1, 2, 0)],
        large,
        Vec::new().into(),
    );
    let has_room = |session, acknowledged| {
        state.has_room_for(&Request {
            acknowledged,
            ..request(session, 3, 0)
        })
    };
    assert_eq!(
        [has_room(1, 0), has_room(1, 1), has_room(2, 0)],
        [false, true, true]
    );
}

#[test]
fn sealed_replica_accepts_nothing_even_after_a_restart() {
    let mut acceptor = Acceptor::first(3);
    acceptor.seal();
    let mut restarted = Acceptor::from_bytes(&acceptor.to_bytes()).unwrap();
    assert!(restarted.is_after(&Acceptor::first(3)));
    let question = Question::Commit(3, Rank::default(), extended(&first(), &[1]));
    let answer = restarted.answer(question, &first(), Time::ZERO, Vec::new);
    assert_eq!((answer, restarted.committed()), (Answer::Unavailable, None));
}

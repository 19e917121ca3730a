//! The rounds of one client.

use super::{Answer, Holdings, Question, Rank, Sizes, State, choose};
use crate::{ReplicaId, Request};
use cmsl_base::clock::Time;
use cmsl_base::sorted::{Sort, SortedMap};

/// The client's next action.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Step {
    /// Wait for more answers.
    Wait,
    /// Send this question to all replicas. Only the answers to it count from now on.
    Ask(Question),
    /// Execute these pending calls on the state, and pass the result to [`Proposer::propose`]. The time
    /// lies between the clocks of two correct replicas.
    Execute(State, Vec<Request>, Time),
    /// A quorum has committed the round's state.
    Done,
    /// The round has ended, because it can have no quorum, and t + 1 replicas have seen a higher rank.
    Outranked,
    /// The round has ended, because no quorum is in the same term.
    Unavailable,
}

#[derive(Debug, Clone, PartialEq, Eq)]
enum Phase {
    Idle,
    Getting,
    Proposing(State),
    Committing(State),
}

/// A client of one server.
#[derive(Debug, Clone)]
pub struct Proposer {
    rank: Rank,
    term: u64,
    /// The highest version of `term` that this client has committed at a quorum.
    completed: u64,
    phase: Phase,
    /// The first answer of each replica to the current question.
    answers: SortedMap<ReplicaId, Answer>,
}

impl Proposer {
    /// `client` must differ between clients.
    #[must_use]
    pub fn new(client: u128) -> Self {
        Self {
            rank: Rank { number: 0, client },
            term: 0,
            completed: 0,
            phase: Phase::Idle,
            answers: SortedMap::new(),
        }
    }

    /// Begins a round in this epoch, and abandons any other.
    pub fn begin(&mut self, epoch: u64, sizes: Sizes) -> Question {
        self.catch_up(sizes);
        self.rank.number = self.rank.number.saturating_add(1);
        self.enter(Phase::Getting);
        Question::Get(epoch, self.rank)
    }

    /// Continues the round after [`Step::Execute`].
    pub fn propose(&mut self, state: State) -> Question {
        self.enter(Phase::Proposing(state.clone()));
        Question::Propose(self.term, self.rank, state)
    }

    fn enter(&mut self, phase: Phase) {
        self.phase = phase;
        self.answers.clear();
    }

    /// Counts an answer to the current question.
    pub fn count(&mut self, from: ReplicaId, answer: Answer, sizes: Sizes) -> Step {
        if self.phase == Phase::Idle {
            return Step::Wait;
        }
        self.answers.entry(from).or_insert(answer);
        let mut terms: SortedMap<u64, usize> = SortedMap::new();
        for answer in self.answers.values() {
            match (answer, self.phase == Phase::Getting) {
                (Answer::Got { term, .. }, true) => *terms.entry(*term).or_default() += 1,
                (Answer::Accepted, false) => *terms.entry(self.term).or_default() += 1,
                _ => {}
            }
        }
        let most = terms.into_iter().max_by_key(|(_, count)| *count);
        let (term, count) = most.unwrap_or_default();
        if count >= sizes.quorum() {
            self.advance(term, sizes)
        } else if count + sizes.replicas < sizes.quorum() + self.answers.len() {
            // More than 2t replicas have refused, so the liars cannot keep the next rank low.
            let step = if self.catch_up(sizes) {
                Step::Outranked
            } else {
                Step::Unavailable
            };
            self.enter(Phase::Idle);
            step
        } else {
            Step::Wait
        }
    }

    /// Adopts a rank that t + 1 refusals have reached, and returns whether there is one. The highest
    /// rank could be a lie that uses up all ranks.
    fn catch_up(&mut self, sizes: Sizes) -> bool {
        let ranks = self.answers.values().filter_map(|answer| match answer {
            Answer::Outranked(rank) => Some(rank.number),
            _ => None,
        });
        let vouched = sizes.vouched(ranks);
        self.rank.number = self.rank.number.max(vouched.unwrap_or(0));
        vouched.is_some()
    }

    /// Ends a phase for which a quorum of this term has answered.
    fn advance(&mut self, term: u64, sizes: Sizes) -> Step {
        let answers = std::mem::take(&mut self.answers);
        match std::mem::replace(&mut self.phase, Phase::Idle) {
            Phase::Idle => Step::Wait,
            Phase::Getting => {
                if std::mem::replace(&mut self.term, term) != term {
                    self.completed = 0;
                }
                self.continue_from(answers.into_values(), sizes)
            }
            Phase::Proposing(state) => {
                self.enter(Phase::Committing(state.clone()));
                Step::Ask(Question::Commit(term, self.rank, state))
            }
            Phase::Committing(state) => {
                self.completed = self.completed.max(state.stamp().version);
                Step::Done
            }
        }
    }

    fn continue_from(&mut self, answers: impl Iterator<Item = Answer>, sizes: Sizes) -> Step {
        let (mut all, mut known, mut reported) = (Vec::<Holdings>::new(), Vec::new(), Vec::new());
        let mut times = Vec::new();
        for answer in answers {
            if let Answer::Got {
                term,
                holdings,
                states,
                mut pending,
                time,
            } = answer
                && term == self.term
            {
                all.push(holdings);
                times.push(time);
                known.extend(states);
                // A replica has one vote for each request.
                pending.order_by_key(|it| it.id);
                pending.dedup_by_key(|it| it.id);
                reported.extend(pending);
            }
        }
        let choice = choose(&all, self.completed, sizes);
        let state = choice.and_then(|it| known.into_iter().find(|one| one.stamp() == it.stamp));
        match choice.zip(state) {
            None => Step::Unavailable,
            Some((choice, state)) if choice.is_complete => {
                let requests = state.executable(confirmed(reported, sizes));
                Step::Execute(
                    state,
                    requests,
                    sizes.vouched(times.into_iter()).unwrap_or(Time::ZERO),
                )
            }
            Some((_, state)) => Step::Ask(self.propose(state)),
        }
    }
}

/// Returns the requests that t + 1 replicas have reported.
fn confirmed(mut reported: Vec<Request>, sizes: Sizes) -> Vec<Request> {
    reported.order_by(|one, other| (one.id, &one.call).cmp(&(other.id, &other.call)));
    let copies = reported.chunk_by(|one, other| (one.id, &one.call) == (other.id, &other.call));
    let confirm = |copies: &[Request]| {
        Some(Request {
            acknowledged: sizes.vouched(copies.iter().map(|it| it.acknowledged))?,
            ..copies.first()?.clone()
        })
    };
    copies.filter_map(confirm).collect()
}

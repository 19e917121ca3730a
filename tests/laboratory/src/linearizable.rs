//! A black-box linearizability check. It searches for an order in which a sequential bank could
//! have served the clients' requests, regardless of the order in the replicas' log.
//!
//! The search is Wing and Gong's algorithm with Lowe's memoization, from the crate `todc-utils`.
//! The check has its own model of the bank and shares no code with the other checkers. It uses only
//! the clients' requests, their replies and the times of both.
//!
//! An unanswered request may have taken effect at any time after it was made, or never. It is
//! treated as completing at the end of the history, where it can no longer affect other requests.
//! Its result is unknown, so the model tracks a range of possible balances until a later reply
//! narrows it.
//!
//! If the search for a global order takes too long, the check falls back to requiring an order for
//! each account separately.

use std::cell::Cell;

use crate::{ACCOUNTS, Answer, Call, History, Operation};
use cmsl_runtime::clock::Time;
use cmsl_runtime::wire::Wire;
use todc_utils::{Action, History as Actions, Specification, WGLChecker};

/// Step budgets per request: the first for a global search, the second for the search on one
/// account.
const STEPS_MAX: [u64; 2] = [24, 240];

/// Maximum amount of a lottery.
const LOTTERY_MAX: i64 = 999;

/// The result of the search.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Verdict {
    /// A valid global order exists.
    Linearizable,
    /// Each account has a valid order, but the search found no global order within its budget.
    ByAccount,
    /// No valid order exists.
    Impossible,
    /// The search exceeded its budget.
    Undecided,
}

impl Verdict {
    fn of(found: bool) -> Verdict {
        if found {
            Verdict::Linearizable
        } else {
            Verdict::Impossible
        }
    }
}

/// A client's request and its outcome.
#[derive(Debug, Clone, Copy)]
pub struct Asked {
    /// The requested call.
    pub call: Call,
    /// The time at which the client made the request.
    pub made: Time,
    /// The time and the contents of the reply, or `None` if no reply arrived.
    pub answered: Option<(Time, Answer)>,
}

/// Checks whether the history of a run is linearizable.
#[must_use]
pub fn judge(history: &History) -> Verdict {
    let operations = history.operations.iter();
    // A read changes nothing, so unanswered reads can be ignored.
    let known = operations.filter(|(id, operation)| !id.is_read() || operation.answered.is_some());
    let asked: Option<Vec<Asked>> = known.map(|(_, operation)| asked(operation)).collect();
    // A reply that cannot be decoded is one that no bank would give.
    asked.map_or(Verdict::Impossible, |asked| search(&asked))
}

fn asked(operation: &Operation) -> Option<Asked> {
    let answered = match &operation.answered {
        Some((at, reply)) => Some((*at, Answer::from_bytes(reply).ok()?)),
        None => None,
    };
    Some(Asked {
        call: operation.call,
        made: operation.invoked,
        answered,
    })
}

/// Searches for a linearization of these requests.
#[must_use]
pub fn search(asked: &[Asked]) -> Verdict {
    let spans: Option<Vec<Span>> = asked.iter().map(span).collect();
    let Some(spans) = spans else {
        return Verdict::Impossible;
    };
    if let Some(found) = order(&spans, STEPS_MAX[0]) {
        return Verdict::of(found);
    }
    let each: Vec<Option<bool>> = (0..ACCOUNTS)
        .map(|account| order_of(account, &spans))
        .collect();
    if each.contains(&Some(false)) {
        Verdict::Impossible
    } else if each.contains(&None) {
        Verdict::Undecided
    } else if order(&narrowed(spans), STEPS_MAX[0]) == Some(true) {
        Verdict::Linearizable
    } else {
        Verdict::ByAccount
    }
}

/// Delays the start of each unanswered request as far as the per-account searches allow.
///
/// A valid order of the result is also a valid order of the input. It is found sooner, because the
/// search tries the earliest request first.
fn narrowed(mut spans: Vec<Span>) -> Vec<Span> {
    let mut ends: Vec<Time> = spans.iter().map(|span| span.end).collect();
    ends.sort_unstable();
    for at in 0..spans.len() {
        let begin = spans[at].begin;
        if !spans[at].is_unanswered() {
            continue;
        }
        let later = &ends[ends.partition_point(|end| *end <= begin)..];
        let accounts: Vec<usize> = spans[at].parts.iter().map(|part| part.account).collect();
        let fits = later.partition_point(|end| {
            spans[at].begin = *end;
            accounts
                .iter()
                .all(|account| order_of(*account, &spans) == Some(true))
        });
        spans[at].begin = fits.checked_sub(1).map_or(begin, |last| later[last]);
    }
    spans
}

/// The effect of a request on one account.
#[derive(Debug, Clone, Copy)]
struct Part {
    account: usize,
    effect: Effect,
}

#[derive(Debug, Clone, Copy)]
enum Effect {
    /// The balance changed from the first amount to the second.
    Changed(i64, i64),
    /// The balance was less than this amount.
    Below(i64),
    /// Unanswered request: the balance rose by an amount in this inclusive range.
    Added(i64, i64),
    /// Unanswered request: this amount was withdrawn if the balance was sufficient.
    Taken(i64),
    /// Unanswered request: any part of the balance may have been withdrawn.
    Spent,
}

/// The time interval of a request, and the effects that it had atomically at some point in that
/// interval.
#[derive(Debug, Clone)]
struct Span {
    begin: Time,
    end: Time,
    parts: Vec<Part>,
}

impl Span {
    fn is_unanswered(&self) -> bool {
        self.end == Time::NEVER
    }

    fn touches(&self, account: usize) -> bool {
        self.parts.iter().any(|part| part.account == account)
    }
}

/// Converts a request to a span. Returns `None` if no bank could give its reply.
fn span(asked: &Asked) -> Option<Span> {
    let answer = asked.answered.map(|(_, answer)| answer);
    let effects = effects(asked.call, answer)?.into_iter();
    let parts = effects.map(|(account, effect)| Part {
        account: usize::from(account),
        effect,
    });
    Some(Span {
        begin: asked.made,
        end: asked.answered.map_or(Time::NEVER, |(at, _)| at),
        parts: parts.collect(),
    })
}

fn effects(call: Call, answer: Option<Answer>) -> Option<Vec<(u8, Effect)>> {
    use Effect::{Added, Below, Changed, Spent, Taken};
    Some(match (call, answer) {
        (Call::Balance(_) | Call::Fail(_), None) | (Call::Fail(_), Some(Answer::Raised)) => vec![],
        (Call::Balance(of), Some(Answer::Balance(held))) => vec![(of, Changed(held, held))],
        (Call::Deposit(to, amount), None) => vec![(to, Added(amount, amount))],
        (Call::Deposit(to, amount), Some(Answer::Balance(after))) => {
            vec![(to, Changed(after - amount, after))]
        }
        (Call::Lottery(to), None) => vec![(to, Added(0, LOTTERY_MAX))],
        (Call::Lottery(to), Some(Answer::Won(amount @ 0..=LOTTERY_MAX, after))) => {
            vec![(to, Changed(after - amount, after))]
        }
        (Call::Transfer(from, to, amount), None) => {
            vec![(from, Taken(amount)), (to, Added(amount, amount))]
        }
        (Call::Transfer(from, to, amount), Some(Answer::Moved(left @ 0.., there))) => vec![
            (from, Changed(left + amount, left)),
            (to, Changed(there - amount, there)),
        ],
        (Call::Transfer(from, _, amount), Some(Answer::Insufficient)) => {
            vec![(from, Below(amount))]
        }
        (Call::Payout(from), None) => vec![(from, Spent)],
        (Call::Payout(from), Some(Answer::Paid(total @ 0.., left @ 0..))) => {
            vec![(from, Changed(left + total, left))]
        }
        (Call::Payout(from), Some(Answer::Owed(total))) => vec![(from, Below(total))],
        _ => return None,
    })
}

/// Whether the effects on one account have a valid order. Returns `None` if the search exceeds its
/// budget.
fn order_of(account: usize, spans: &[Span]) -> Option<bool> {
    let spans = spans.iter().filter(|span| span.touches(account));
    let alone = spans.map(|span| Span {
        parts: span
            .parts
            .iter()
            .filter(|part| part.account == account)
            .copied()
            .collect(),
        ..*span
    });
    order(&alone.collect::<Vec<Span>>(), STEPS_MAX[1])
}

/// Whether the spans have a valid order. Returns `None` if the search exceeds `steps_max` steps per
/// span.
fn order(spans: &[Span], steps_max: u64) -> Option<bool> {
    let mut moments = Vec::with_capacity(spans.len() * 2);
    for (process, span) in spans
        .iter()
        .filter(|span| !span.parts.is_empty())
        .enumerate()
    {
        // Starts sort before ends at equal times, so such requests count as concurrent.
        moments.push(((span.begin, 0), (process, Action::Call(span.parts.clone()))));
        moments.push((
            (span.end, 1),
            (process, Action::Response(span.parts.clone())),
        ));
    }
    if moments.is_empty() {
        return Some(true);
    }
    moments.sort_by_key(|(moment, _)| *moment);
    LEFT.set(spans.len() as u64 * steps_max);
    let actions = moments.into_iter().map(|(_, action)| action).collect();
    let found = WGLChecker::<Bank>::is_linearizable(Actions::from_actions(actions));
    (found || LEFT.get() > 0).then_some(found)
}

thread_local! {
    /// The remaining step budget of this thread's search. `todc-utils` has no limit of its own.
    static LEFT: Cell<u64> = const { Cell::new(0) };
}

/// The sequential specification of the bank.
struct Bank;

impl Specification for Bank {
    type State = [BalanceRange; ACCOUNTS];
    type Operation = Vec<Part>;

    fn init() -> Self::State {
        [BalanceRange { least: 0, most: 0 }; ACCOUNTS]
    }

    fn apply(parts: &Vec<Part>, state: &Self::State) -> (bool, Self::State) {
        let mut after = *state;
        let left = LEFT.get();
        LEFT.set(left.saturating_sub(1));
        if left == 0 {
            return (false, after);
        }
        for part in parts {
            match after[part.account].meet(part.effect) {
                Applied::Happened => {}
                Applied::Refused => return (true, *state),
                Applied::Cannot => return (false, *state),
            }
        }
        (true, after)
    }
}

/// The inclusive range of an account's possible balances.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
struct BalanceRange {
    least: i64,
    most: i64,
}

/// The outcome of applying an effect to an account.
enum Applied {
    Happened,
    /// The balance is too low, so the whole request has no effect.
    Refused,
    /// The effect is impossible in this state.
    Cannot,
}

impl BalanceRange {
    fn meet(&mut self, effect: Effect) -> Applied {
        match effect {
            Effect::Changed(before, after) => {
                if !(self.least..=self.most).contains(&before) {
                    return Applied::Cannot;
                }
                (self.least, self.most) = (after, after);
            }
            Effect::Below(amount) => {
                if self.least >= amount {
                    return Applied::Cannot;
                }
                self.most = self.most.min(amount - 1);
            }
            Effect::Added(least, most) => {
                self.least += least;
                self.most += most;
            }
            Effect::Taken(amount) if self.most < amount => return Applied::Refused,
            Effect::Taken(amount) => {
                self.least = self.least.max(amount) - amount;
                self.most -= amount;
            }
            Effect::Spent => self.least = self.least.min(0),
        }
        Applied::Happened
    }
}

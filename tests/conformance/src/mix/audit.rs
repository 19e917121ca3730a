//! Follows each coin through the books. Every hop must have arrived as often as it was sent, so no
//! money is lost or invented and each timer runs once. Every receipt must name that arrival.
//!
//! The manual allows two exceptions: `kernel abandon` leaves a method's changes to other servers in
//! place, and a backup may warn that it does not show one instant.

#[cfg(test)]
mod tests;

use super::accounts::Account;
use super::books::{Attempt, Books, Entry, History, Outcome, Payment};
use super::ingredients::{Ingredient, Ingredients};
use super::route::{Hop, Way, encode};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;
use std::ops::Range;
use std::time::Duration;

struct Audit<'a> {
    accounts: &'a [Account],
    mix: &'a Ingredients,
    history: &'a History,
    /// The entries that no route has reached yet, by coin, account and remaining route.
    entries: BTreeMap<(i64, usize, i64), Vec<Entry>>,
    /// The indexes of the abandonments that explain a missing entry, each with its coin.
    explained: BTreeMap<usize, i64>,
}

/// Returns the first violation. No call or timer may have been pending when the books were read.
pub(super) fn audit(
    accounts: &[Account],
    mix: &Ingredients,
    history: &History,
    books: &Books,
) -> Result<(), String> {
    let mut audit = Audit {
        accounts,
        mix,
        history,
        entries: BTreeMap::new(),
        explained: BTreeMap::new(),
    };
    for (account, entries) in books.iter().enumerate() {
        for entry in entries {
            let key = (entry.coin, account, entry.route);
            audit.entries.entry(key).or_default().push(*entry);
        }
    }
    for (coin, payment) in &history.payments {
        let followed = audit.follow(*coin, payment);
        followed.map_err(|why| format!("{why}\n{}", describe(*coin, payment, books)))?;
    }
    match audit.entries.pop_first() {
        Some(((_, at, _), entries)) => Err(format!("money: nobody sent account{at} {entries:?}")),
        None => Ok(()),
    }
}

pub(super) fn describe(coin: i64, payment: &Payment, books: &Books) -> String {
    let (route, id) = (&payment.route, payment.request_id);
    let mut text = format!("  coin {coin}: {route:?}, request id {id:?}");
    for attempt in &payment.attempts {
        let (period, outcome) = (&attempt.period, attempt.outcome);
        let _ = write!(text, "\n  {period:.3?}: {outcome:?} {}", attempt.message);
    }
    for (account, entries) in books.iter().enumerate() {
        for entry in entries.iter().filter(|it| it.coin == coin) {
            let _ = write!(text, "\n  account{account}: {entry:?}");
        }
    }
    text
}

impl Audit<'_> {
    fn follow(&mut self, coin: i64, payment: &Payment) -> Result<(), String> {
        let (mut sent, mut from) = (vec![self.answer(coin, payment)?], None);
        for (index, &hop) in payment.route.iter().enumerate() {
            let (Hop(way, operand), rest) = (hop, &payment.route[index + 1..]);
            if let Some(wrong) = sent.iter().find(|it| !self.is_possible(coin, way, **it)) {
                return Err(format!("result: hop {index} has the outcome {wrong:?}"));
            }
            let to = match (way, from) {
                (Way::Raise | Way::Read | Way::Scan, _) => break,
                (Way::Append, _) => self.accounts.len(),
                (_, Some(same)) if !way.is_call() => same,
                _ => operand,
            };
            let arrived = self.entries.remove(&(coin, to, encode(rest)));
            let arrived = arrived.unwrap_or_default();
            let (least, most) = match rest.first() {
                Some(Hop(Way::Raise, _)) => (0, 0),
                _ => arrivals(hop, &sent),
            };
            if !from.is_some_and(|from| self.may_be_torn(payment, from, to)) {
                let count = arrived.len();
                let (wrong, suspect) = match way.is_timer() {
                    true => ("timer", from.filter(|_| count < least)),
                    false => ("money", from.filter(|it| count > most && *it != to)),
                };
                let missing = count.abs_diff(count.clamp(least, most));
                if missing > 0 && !suspect.is_some_and(|it| self.explain(it, coin, missing)) {
                    return Err(format!(
                        "{wrong}: hop {index} arrived {count} times instead of {least} to {most}"
                    ));
                }
                check_receipts(&sent, &arrived)?;
            }
            (sent, from) = (arrived.iter().map(|it| it.outcome).collect(), Some(to));
        }
        Ok(())
    }

    /// Checks that the attempts of a client agree, and returns their combined outcome.
    fn answer(&self, coin: i64, payment: &Payment) -> Result<Outcome, String> {
        let restored = self.history.restored.clone().unwrap_or_default();
        let is_undone = |it: &Attempt| restored.contains(&it.period.end);
        let (mut first, mut otherwise) = (None::<&Attempt>, Outcome::Failed);
        for attempt in &payment.attempts {
            let outcome = attempt.outcome;
            // The backup may have the call that had this request id before it was withdrawn.
            let may_collide = payment.request_id.is_some_and(|it| it != coin)
                && restored.contains(&attempt.period.start);
            if !self.is_possible(coin, payment.route[0].0, outcome) && !may_collide {
                return Err(format!("result: a client got {outcome:?}"));
            }
            if first.is_some_and(|it| attempt.is_reply && it.outcome != outcome) {
                return Err("request id: a repetition got another answer".to_owned());
            }
            if is_undone(attempt) || outcome == Outcome::Unknown {
                otherwise = Outcome::Unknown;
            } else if outcome.is_success() || outcome == Outcome::Raised {
                first = Some(attempt);
            }
        }
        Ok(first.map_or(otherwise, |it| it.outcome))
    }

    fn is_possible(&self, coin: i64, way: Way, outcome: Outcome) -> bool {
        match outcome {
            Outcome::Receipt(named, _) => named == coin,
            Outcome::Done | Outcome::Failed | Outcome::Unknown => true,
            Outcome::Reentrant => {
                self.mix.has(Ingredient::Cycles) || self.mix.has(Ingredient::Callbacks)
            }
            Outcome::Withdrawn => way == Way::Timeout,
            Outcome::Exhausted => {
                way == Way::Append || (way.is_call() && self.mix.has(Ingredient::FullDisks))
            }
            Outcome::Raised => {
                let route = &self.history.payments[&coin].route;
                route.iter().any(|it| it.0 == Way::Raise)
            }
            Outcome::Unexpected => false,
        }
    }

    /// Whether the restored backup may show the two ends of a hop at different instants.
    fn may_be_torn(&self, payment: &Payment, from: usize, to: usize) -> bool {
        let restored = self.history.restored.as_ref();
        from != to
            && self.history.is_backup_torn
            && restored.is_some_and(|it| may_overlap(self.history, payment, it))
    }

    /// Whether abandoned methods explain that an account lacks so many entries of a coin. Under
    /// `executive`, each command ends one method. Otherwise it rolls back all that ran with it.
    fn explain(&mut self, account: usize, coin: i64, missing: usize) -> bool {
        let payment = &self.history.payments[&coin];
        let all = self.history.abandonments.iter().enumerate();
        let mut candidates = all.filter(|(_, it)| {
            it.account == account && may_overlap(self.history, payment, &it.period)
        });
        if !self.accounts[account].is_executive() {
            return candidates.next().is_some();
        }
        let candidates = Vec::from_iter(candidates.map(|(index, _)| index));
        let own = self
            .explained
            .iter()
            .filter(|(index, it)| **it == coin && candidates.contains(index));
        (own.count()..missing).all(|_| self.assign(account, coin, &mut BTreeSet::new()))
    }

    /// Gives a coin a further abandonment, if necessary by giving its holder another.
    fn assign(&mut self, account: usize, coin: i64, tried: &mut BTreeSet<usize>) -> bool {
        let history = self.history;
        for (index, it) in history.abandonments.iter().enumerate() {
            let holder = self.explained.get(&index).copied();
            if it.account == account
                && may_overlap(history, &history.payments[&coin], &it.period)
                && tried.insert(index)
                && holder.is_none_or(|other| self.assign(account, other, tried))
            {
                self.explained.insert(index, coin);
                return true;
            }
        }
        false
    }
}

/// Whether a coin may have been on its way during a period.
fn may_overlap(history: &History, payment: &Payment, period: &Range<Duration>) -> bool {
    let Range { start, end } = *period;
    // After a timer, or a call that its caller has given up, a coin outlasts the client's call.
    let calls = payment
        .route
        .iter()
        .filter(|it| it.0.is_call() || it.0 == Way::Append);
    let may_outlast = calls.count() > 2 || payment.route.iter().any(|it| it.0.is_timer());
    // If a restore has undone a call, its repetition sends the coin again.
    let restored = history.restored.clone().unwrap_or_default();
    let has_ended = |it: &Attempt| {
        it.outcome.is_success() && it.period.end < start && !restored.contains(&it.period.end)
    };
    payment.attempts.iter().any(|it| it.period.start < end)
        && (may_outlast || !payment.attempts.iter().any(has_ended))
}

/// Returns the least and the greatest number of times that a hop must have arrived.
fn arrivals(Hop(way, operand): Hop, sent: &[Outcome]) -> (usize, usize) {
    let certain = sent.iter().filter(|it| it.is_success()).count();
    let unknown = sent.iter().filter(|it| **it == Outcome::Unknown).count();
    match way {
        Way::Every => (0, usize::MAX),
        Way::Burst => (certain * operand * 10, certain * operand * 10),
        _ => (certain, certain + unknown),
    }
}

fn check_receipts(sent: &[Outcome], arrived: &[Entry]) -> Result<(), String> {
    let mut positions: BTreeSet<usize> = arrived.iter().map(|it| it.position).collect();
    sent.iter().try_for_each(|outcome| match outcome {
        Outcome::Receipt(_, position) if !positions.remove(position) => {
            Err(format!("result: {outcome:?} names no entry of its own"))
        }
        _ => Ok(()),
    })
}

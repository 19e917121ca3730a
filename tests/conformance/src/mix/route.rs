//! The routes of coins, and their random choice.

use super::accounts::{Account, Class, IDLE};
use super::ingredients::{Ingredient, Ingredients};
use cmsl_runtime::random::Random;
use std::fmt;

/// The number of hops that fit into a `long`, and the client's own.
const HOPS_MAX: usize = 7;

/// The way in which a coin moves on. The numbers are those of `way` in `bank.cmsl`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Way {
    Call = 1,
    /// `invoke`, then `accept` with a timeout, and then `result`.
    Future,
    /// A call that waits until its coin is admitted.
    Wait,
    /// Like `Wait`, but withdrawn after a short time.
    Timeout,
    /// A client's call of a method that the second version lacks.
    Retired,
    /// A client's call that waits for the second version.
    Upgraded,
    After,
    /// A timer whose method gains a result type in the second version.
    AfterResult,
    /// A timer whose method gains a parameter with a default value.
    AfterDefault,
    /// A timer whose method gets a wider parameter.
    AfterWider,
    Every,
    /// Timers that are due at once, ten for each unit of the operand.
    Burst,
    /// Admits all coins up to this one, and continues in the same method.
    Admit,
    /// Sleeps, and continues in the same method.
    Sleep,
    /// Continues in the same method, and sleeps afterwards.
    Linger,
    /// Raises an exception. Like the following ways, it ends a route.
    Raise,
    /// A read-only call.
    Read,
    /// Appends the coin to a blob.
    Append,
    /// Reads 4 MB of a blob.
    Scan,
}

impl Way {
    /// Whether the coin goes to another account.
    pub fn is_call(self) -> bool {
        self as u8 <= Self::Upgraded as u8
    }

    pub fn is_timer(self) -> bool {
        (Self::After as u8..=Self::Burst as u8).contains(&(self as u8))
    }

    fn ends_route(self) -> bool {
        self as u8 >= Self::Raise as u8
    }
}

/// A way and a digit n, which is either the number of the called account or a time of n² / 5 seconds.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) struct Hop(pub Way, pub usize);

impl fmt::Debug for Hop {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?} {}", self.0, self.1)
    }
}

pub(super) fn encode(route: &[Hop]) -> i64 {
    let prepend = |rest, hop: &Hop| rest * 1000 + hop.0 as i64 * 10 + hop.1 as i64;
    route.iter().rev().fold(0, prepend)
}

pub(super) fn pick<T: Copy>(choices: &[T], random: &mut Random) -> T {
    choices[random.below(choices.len() as u64) as usize]
}

/// Chooses a route that begins with the call of a client.
pub(super) fn choose(accounts: &[Account], mix: &Ingredients, random: &mut Random) -> Vec<Hop> {
    let mut ways = vec![Way::Call; 4];
    if mix.has(Ingredient::Waiting) {
        ways.extend([Way::Wait, Way::Wait, Way::Timeout]);
    }
    ways.extend(mix.has(Ingredient::Upgrade).then_some(Way::Retired));
    let mut at = random.below(IDLE as u64) as usize;
    let (mut route, mut chain) = (vec![Hop(pick(&ways, random), at)], vec![at]);
    while route.len() < HOPS_MAX && !random.one_in(4) {
        let may_call = |to: &usize| *to != at && may_call(mix, &chain, *to);
        let callees = Vec::from_iter((0..IDLE).filter(may_call));
        let mut ways = ways_at(accounts[at].class, mix);
        ways.retain(|it| !callees.is_empty() || !(it.is_call() || *it == Way::Read));
        let Hop(last, _) = route[route.len() - 1];
        ways.extend((last.is_call() || last.is_timer()).then_some(Way::Raise));
        let way = pick(&ways, random);
        let operand = if way.is_call() || way == Way::Read {
            at = pick(&callees, random);
            chain.push(at);
            at
        } else if way.is_timer() {
            chain = vec![at];
            pick(&[0, 0, 1, 2, 3, 5], random)
        } else {
            pick(&[0, 0, 1], random)
        };
        route.push(Hop(way, operand));
        if way.ends_route() {
            break;
        }
    }
    route
}

fn ways_at(class: Class, mix: &Ingredients) -> Vec<Way> {
    let calls = class != Class::Till && mix.has(Ingredient::Nested);
    let waits = mix.has(Ingredient::Waiting);
    let edited = [Way::AfterResult, Way::AfterDefault, Way::AfterWider];
    let groups: [(bool, &[Way]); 8] = [
        (true, &[Way::Sleep, Way::Linger]),
        (calls, &[Way::Call; 5]),
        (calls, &[Way::Future, Way::Future, Way::Read]),
        (calls && waits, &[Way::Wait, Way::Timeout]),
        (waits, &[Way::Admit]),
        (mix.has(Ingredient::Timers), &[Way::After; 3]),
        (mix.has(Ingredient::EditedTimers), &edited),
        (class == Class::Vault, &[Way::Append; 2]),
    ];
    let enabled = groups.into_iter().filter(|(is_enabled, _)| *is_enabled);
    enabled.flat_map(|(_, ways)| ways).copied().collect()
}

/// Without `Cycles`, a chain enters the servers in ascending order, so that no two wait for each other.
fn may_call(mix: &Ingredients, chain: &[usize], to: usize) -> bool {
    if chain.contains(&to) {
        return mix.has(Ingredient::Callbacks);
    }
    mix.has(Ingredient::Cycles) || chain.iter().all(|it| *it < to)
}

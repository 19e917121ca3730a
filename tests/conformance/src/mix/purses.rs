//! The customers that move money between the keys of a keyed server, in atomic blocks. Its sum stays 0.

use super::ingredients::Ingredient;
use super::teller::Teller;
use super::{Bank, Traffic};
use crate::first_bank::program::{self, client::CODE};
use crate::operator::{Operator, SECOND, Step};
use cmsl_runtime::object::{Context, Outcome};
use cmsl_runtime::random::Random;
use cmsl_runtime::world;
use std::time::Duration;

type Session = Context<program::Objects>;

fn session(bank: &Bank) -> Session {
    let connector = Teller::new(bank).connector();
    Context::of_main(CODE, &[], connector, world::random_bits()).with_store()
}

fn call<T>(bank: &Bank, function: impl FnOnce(&mut Session) -> Outcome<T>) -> Result<T, String> {
    let cx = &mut session(bank);
    function(cx).map_err(|raised| raised.describe(cx).1)
}

pub(super) fn open(operator: &Operator, bank: &Bank) -> Step {
    operator.insist("creating purses", || call(bank, program::open_purses))
}

pub(super) fn move_at_random(bank: &Bank) -> Step {
    let (cx, mut random) = (&mut session(bank), Random::new(world::random_bits()));
    while bank.traffic() == Traffic::Full {
        let [from, to, amount] = [(); 3].map(|()| 1 + random.below(24) as i64);
        // Whatever the outcome, the block takes effect completely or not at all.
        let _ = program::move_money(from, to, amount, cx);
        world::sleep(random.between(Duration::ZERO, SECOND / 2));
    }
    Ok(())
}

/// Checks that no key stays locked, and that no money was lost or invented. Once the traffic has ended,
/// also checks that each timer has run once.
pub(super) fn audit(operator: &mut Operator, bank: &Bank) -> Step {
    if !bank.has(Ingredient::Blocks) || operator.clients.board().history.is_backup_torn {
        return Ok(());
    }
    let assistant = operator.assistant();
    let task = bank.spawn(move |bank| {
        let sum = |promises| call(bank, |cx| program::sum_of_purses(promises, cx));
        match assistant.insist("adding up the purses", || sum(false))? {
            0 if bank.traffic() == Traffic::Full => Ok(()),
            0 => assistant.insist("the timers of blocks", || match sum(true)? {
                0 => Ok(()),
                left => Err(format!("{left} is outstanding")),
            }),
            wrong => Err(format!("money: the purses add up to {wrong}").into()),
        }
    });
    task.join(operator, "a block that reads all purses")
}

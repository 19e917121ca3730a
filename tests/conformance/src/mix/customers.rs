//! The clients that call the accounts throughout a run.

use super::accounts::IDLE;
use super::books::Outcome;
use super::ingredients::Ingredient;
use super::route::{Hop, Way, choose, pick};
use super::teller::Teller;
use super::{Bank, Traffic};
use crate::operator::{SECOND, Step};
use cmsl_runtime::random::Random;
use cmsl_runtime::world;
use std::time::Duration;

const CUSTOMERS: usize = 5;

pub(super) fn start(bank: &Bank) {
    for _ in 0..CUSTOMERS {
        bank.spawn(pay_at_random);
    }
    for _ in (0..2).filter(|_| bank.has(Ingredient::Plain)) {
        bank.spawn(super::kiosks::pay_at_random);
    }
    for _ in (0..3).filter(|_| bank.has(Ingredient::Blocks)) {
        bank.spawn(super::purses::move_at_random);
    }
    if bank.has(Ingredient::Waiting) {
        for account in 0..IDLE {
            bank.spawn(move |bank| admit(bank, account));
        }
    }
}

fn pay_at_random(bank: &Bank) -> Step {
    let (mut teller, mut random) = (Teller::new(bank), Random::new(world::random_bits()));
    let mut repeatable = Vec::new();
    loop {
        world::sleep(random.between(Duration::ZERO, SECOND / 2));
        match bank.traffic() {
            Traffic::Full => {}
            Traffic::Admissions => continue,
            Traffic::Over => return Ok(()),
        }
        if !repeatable.is_empty() && random.one_in(5) {
            Teller::new(bank).send(pick(&repeatable, &mut random));
            continue;
        }
        let route = choose(&bank.accounts, &bank.mix, &mut random);
        let coin = bank.mint(&route);
        if !bank.has(Ingredient::RequestIds) || random.one_in(2) {
            teller.send(coin);
            continue;
        }
        bank.with_payment(coin, |it| it.request_id = Some(coin));
        match teller.send(coin).outcome {
            // The request id is still unused.
            Outcome::Withdrawn if random.one_in(2) => {
                let other = bank.mint(&[Hop(Way::Call, route[0].1)]);
                bank.with_payment(other, |it| it.request_id = Some(coin));
                teller.send(other);
                continue;
            }
            Outcome::Unknown | Outcome::Failed => drop(Teller::new(bank).send(coin)),
            _ => {}
        }
        repeatable.push(coin);
    }
}

/// Keeps making the conditions of an account's waiting calls true.
fn admit(bank: &Bank, account: usize) -> Step {
    let (mut teller, mut random) = (Teller::new(bank), Random::new(world::random_bits()));
    while bank.traffic() != Traffic::Over {
        teller.send(bank.mint(&[Hop(Way::Call, account), Hop(Way::Admit, 0)]));
        world::sleep(random.between(SECOND / 10, SECOND * 3 / 2));
    }
    Ok(())
}

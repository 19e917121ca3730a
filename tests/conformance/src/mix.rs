//! The mixed workload, which looks for faults where two features meet.
//!
//! `customers` send coins to the `accounts` of `bank.cmsl`. Each coin follows a `route` of nested calls,
//! waiting calls, timers and blob writes, and every step makes an entry in the `books`. Meanwhile the
//! operator goes through `rounds` of overlapping actions. At the end, the `audit` follows every coin.
//!
//! A run is determined by its seed and its `ingredients`.

mod accounts;
mod audit;
mod books;
mod cancellations;
mod customers;
mod disturbances;
mod failovers;
mod ingredients;
mod kiosks;
mod purses;
mod rounds;
mod route;
mod scenes;
mod tags;
mod teller;
mod upgrade;

pub use ingredients::Ingredients;

use crate::operator::{OFFICE, Operator, SECOND, Step};
use crate::protocols::{PROTOCOLS, Protocol};
use crate::run::{Run, run_source};
use crate::versions::Source;
use accounts::Account;
use books::{History, Payment};
use cmsl_runtime::sim::Cluster;
use ingredients::Ingredient;
use route::Hop;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, mpsc};

/// Runs the mixed workload once.
///
/// # Errors
/// Fails if the operating system cannot start a thread.
pub fn run_mix(seed: u64, ingredients: &Ingredients) -> Result<Run, String> {
    let mix = ingredients.clone().effective();
    let protocol = usual_protocol(&mix)?;
    let replay = format!("replay: conformance {seed}..{} mix with {mix}", seed + 1);
    let mut run = run_source(Source::Bank, protocol, seed, |it| rounds::play(it, mix))?;
    run.failure = run.failure.map(|it| it + &replay);
    Ok(run)
}

fn usual_protocol(mix: &Ingredients) -> Result<Protocol, String> {
    let is_byzantine = mix.has(Ingredient::Byzantine);
    let usual = PROTOCOLS
        .iter()
        .find(|it| it.is_byzantine() == is_byzantine);
    Ok(Protocol {
        name: "mix",
        ..*usual.ok_or("no protocol runs in this kind of cluster")?
    })
}

/// Runs the script in `cancellations` once. The ingredients choose the protocols.
///
/// # Errors
/// Fails if the operating system cannot start a thread.
pub fn abandon_with_slow_callees(seed: u64, mix: Ingredients) -> Result<Run, String> {
    run_source(Source::Bank, usual_protocol(&mix)?, seed, |it| {
        cancellations::play(it, mix)
    })
}

/// Runs the script in `failovers` once.
///
/// # Errors
/// Fails if the operating system cannot start a thread.
pub fn abandon_during_failovers(seed: u64) -> Result<Run, String> {
    let mix = "nested,waiting,abandon".parse()?;
    run_source(Source::Bank, PROTOCOLS[0], seed, |it| {
        failovers::play(it, mix)
    })
}

/// The calls that the customers make.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Traffic {
    Full,
    /// Only those that wake waiting calls.
    Admissions,
    Over,
}

/// A thread's handle to the run.
#[derive(Clone)]
struct Bank {
    cluster: Cluster,
    mix: Ingredients,
    accounts: Arc<[Account]>,
    history: Arc<Mutex<History>>,
    traffic: Arc<Mutex<Traffic>>,
}

impl Bank {
    fn new(operator: &Operator, mix: Ingredients, accounts: Vec<Account>) -> Self {
        Self {
            cluster: operator.cluster.clone(),
            mix,
            accounts: accounts.into(),
            history: Arc::default(),
            traffic: Arc::new(Mutex::new(Traffic::Full)),
        }
    }

    fn has(&self, ingredient: Ingredient) -> bool {
        self.mix.has(ingredient)
    }

    /// Locks the history. A simulated thread must release it before it waits.
    fn history(&self) -> MutexGuard<'_, History> {
        self.history.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn traffic(&self) -> Traffic {
        *self.traffic.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn set_traffic(&self, traffic: Traffic) {
        *self.traffic.lock().unwrap_or_else(PoisonError::into_inner) = traffic;
    }

    /// Returns a new coin that has not been sent yet.
    fn mint(&self, route: &[Hop]) -> i64 {
        let payments = &mut self.history().payments;
        let coin = payments.len() as i64 + 1;
        let payment = Payment {
            route: route.to_vec(),
            request_id: None,
            attempts: Vec::new(),
        };
        payments.insert(coin, payment);
        coin
    }

    fn with_payment<T>(&self, coin: i64, action: impl FnOnce(&mut Payment) -> T) -> T {
        action(
            self.history()
                .payments
                .get_mut(&coin)
                .expect("the coin was minted"),
        )
    }

    fn spawn(&self, run: impl FnOnce(&Self) -> Step + Send + 'static) -> Task {
        let (bank, (sender, receiver)) = (self.clone(), mpsc::channel());
        self.cluster
            .spawn(OFFICE, move || drop(sender.send(run(&bank))));
        Task(receiver)
    }
}

/// A simulated thread.
struct Task(mpsc::Receiver<Step>);

impl Task {
    /// Waits for the thread's result, for longer than any command takes to give up.
    fn join(self, operator: &Operator, what: &str) -> Step {
        let ended = || {
            self.0
                .try_recv()
                .map_err(|_| format!("liveness: {what} does not end"))
        };
        operator.within(SECOND * 150, ended)?
    }
}

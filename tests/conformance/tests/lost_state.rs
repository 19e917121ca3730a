//! A server in memory must report the loss of its state, however its hosts have lost their replicas.
//! Otherwise its callers would take it for unavailable, and repeat their calls forever.

use backed_up::program as bank;
use backed_up::program::client::{CODE, PROGRAM};
use cmsl_runtime::client::Connector;
use cmsl_runtime::identity::HostId;
use cmsl_runtime::kernel::commands::finalize;
use cmsl_runtime::object::Context;
use cmsl_runtime::sim::{Cluster, Invitation, Settings, run_script};
use cmsl_runtime::world;
use std::sync::mpsc;
use std::time::Duration;

include!(concat!(env!("OUT_DIR"), "/backed_up.rs"));

const SECOND: Duration = Duration::from_secs(1);
/// The directory survives the loss of two of them.
const HOSTS: u16 = 5;
/// In the order of their numbers in the program.
const PROTOCOLS: [&str; 4] = ["executive", "logical", "timed", "register"];

#[derive(Clone, Copy, Debug)]
enum Fate {
    Restarted,
    Replaced,
    /// The host stays down. It could merely be cut off.
    Silent,
}

/// Ends the server's first hosts at once, and lets them meet their fates. Returns the outcome of a later call.
fn call_after(cluster: &Cluster, kind: i32, tolerance: i32, fates: &[Fate]) -> Result<(), String> {
    let machines = || (0..HOSTS).map(HostId);
    let context = || {
        let connector = Connector::new(machines().map(Cluster::address).collect());
        Context::of_main(CODE, &[], connector, 0).with_store()
    };
    machines().for_each(|it| cluster.start_with_peers(it, HOSTS));
    world::sleep(SECOND * 2);
    finalize(&cluster.contact()?).map_err(|why| why.to_string())?;
    let mut cx = context();
    let created = bank::create_volatile_gauge(kind, tolerance, &mut cx);
    (created.and_then(|()| bank::raise_gauge(1, &mut cx))).map_err(|why| why.to_string())?;

    let status = cluster.status();
    let gauge = status.servers.last().ok_or("there is no server")?;
    let victims = || gauge.about.hosts.iter().copied().zip(fates);
    victims().for_each(|(host, _)| cluster.kill(host));
    world::sleep(SECOND * 2);
    for (host, fate) in victims() {
        match fate {
            Fate::Restarted => cluster.start(host),
            Fate::Replaced => cluster.invite(host, Invitation::Replace)?,
            Fate::Silent => {}
        }
        world::sleep(SECOND * 2);
    }
    world::sleep(SECOND * 4);
    bank::raise_gauge(1, &mut context()).map_err(|why| why.to_string())
}

/// Asserts for every protocol that `is_right` accepts the outcome of the call.
fn check(tolerance: i32, fates: &'static [Fate], is_right: fn(&Result<(), String>) -> bool) {
    let outcomes = (0..).zip(PROTOCOLS).map(|(kind, protocol)| {
        let settings = Settings {
            seed: 1,
            machines: HOSTS,
            balance_after: SECOND * 600,
            replace_after: SECOND * 600,
            sessions: None,
            reply_bytes: None,
            at_most: SECOND * 200,
        };
        let (sender, outcome) = mpsc::channel();
        let report = run_script(PROGRAM, settings, move |cluster| {
            let _ = sender.send(call_after(&cluster, kind, tolerance, fates));
        });
        assert_eq!(report.expect("threads can be started").found, None);
        (protocol, outcome.try_recv().expect("the script has ended"))
    });
    let wrong = Vec::from_iter(outcomes.filter(|(_, outcome)| !is_right(outcome)));
    assert!(wrong.is_empty(), "after {fates:?}: {wrong:#?}");
}

fn is_lost(outcome: &Result<(), String>) -> bool {
    let error = outcome.as_ref().err();
    error.is_some_and(|it| it.contains("lost its state"))
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn restart_and_replacement_together_lose_the_state() {
    check(1, &[Fate::Restarted, Fate::Replaced], is_lost);
    check(1, &[Fate::Replaced, Fate::Restarted], is_lost);
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn two_replacements_lose_the_state() {
    check(1, &[Fate::Replaced, Fate::Replaced], is_lost);
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn replacement_of_the_only_host_loses_the_state() {
    check(0, &[Fate::Replaced], is_lost);
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn state_survives_one_replacement() {
    check(1, &[Fate::Replaced], Result::is_ok);
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn silent_host_may_still_have_the_state() {
    check(1, &[Fate::Replaced, Fate::Silent], |outcome| {
        outcome.is_err() && !is_lost(outcome)
    });
}

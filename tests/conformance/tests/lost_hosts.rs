//! Nobody may wait forever for hosts that are gone. In particular, a server in memory must report the
//! loss of its state, or its callers and a rolling restart would take it for unavailable.

use backed_up::program::client::{CODE, PROGRAM};
use backed_up::program::{self as bank, Objects};
use cmsl_runtime::client::Connector;
use cmsl_runtime::identity::HostId;
use cmsl_runtime::kernel::commands::finalize;
use cmsl_runtime::object::Context;
use cmsl_runtime::sim::{Cluster, Fault, Invitation, Kind, Settings, run_script};
use cmsl_runtime::world;
use std::sync::mpsc;
use std::time::Duration;

include!(concat!(env!("OUT_DIR"), "/backed_up.rs"));

const SECOND: Duration = Duration::from_secs(1);
/// The directory survives the loss of two of them.
const HOSTS: u16 = 5;
/// In the order of their numbers in the program.
const PROTOCOLS: [&str; 4] = ["executive", "logical", "timed", "register"];
const LOST: &str = "lost its state";

#[derive(Clone, Copy, Debug)]
enum Fate {
    Restarted,
    Replaced,
    /// The host stays down. It could merely be cut off.
    Silent,
}

/// The result of a call and the status report, taken after the faults.
#[derive(Debug)]
struct Observation {
    call: Result<(), String>,
    /// The server's line in `status`.
    status: String,
    /// The reasons why running hosts are not ready.
    not_ready: Vec<String>,
}

fn context() -> Context<Objects> {
    let connector = Connector::new((0..HOSTS).map(HostId).map(Cluster::address).collect());
    Context::of_main(CODE, &[], connector, 0).with_store()
}

/// Runs a script as a client of a new cluster, and returns its result.
fn simulate<T: Send + 'static>(script: impl FnOnce(&Cluster) -> T + Send + 'static) -> T {
    let settings = Settings {
        seed: 1,
        machines: HOSTS + 1,
        balance_after: SECOND * 600,
        replace_after: SECOND * 600,
        sessions: None,
        reply_bytes: None,
        at_most: SECOND * 60,
    };
    let (sender, outcome) = mpsc::channel();
    let report = run_script(PROGRAM, settings, move |cluster| {
        (0..HOSTS).for_each(|it| cluster.start_with_peers(HostId(it), HOSTS));
        world::sleep(SECOND * 2);
        finalize(&cluster.contact().expect("all hosts are up")).expect("all hosts are up");
        let _ = sender.send(script(&cluster));
    });
    assert_eq!(report.expect("threads can be started").found, None);
    outcome.try_recv().expect("the script has ended")
}

fn hosts_of_newest_server(cluster: &Cluster) -> Vec<HostId> {
    let newest = cluster.status().servers.pop();
    newest.expect("a server was created").about.hosts
}

/// Ends the first hosts of the newest server at once, and lets them meet their fates.
fn strike(cluster: &Cluster, fates: &[Fate]) {
    let victims = Vec::from_iter(hosts_of_newest_server(cluster).into_iter().zip(fates));
    victims.iter().for_each(|(host, _)| cluster.kill(*host));
    world::sleep(SECOND);
    for (host, fate) in victims {
        match fate {
            Fate::Restarted => cluster.start(host),
            Fate::Replaced => (cluster.invite(host, Invitation::Replace)).expect("it is down"),
            Fate::Silent => {}
        }
        world::sleep(SECOND);
    }
}

fn observe(kind: i32, tolerance: i32, fates: &'static [Fate]) -> Observation {
    simulate(move |cluster| {
        let mut cx = context();
        bank::create_volatile_gauge(kind, tolerance, &mut cx).expect("all hosts are up");
        bank::raise_gauge(1, &mut cx).expect("all hosts are up");
        strike(cluster, fates);
        world::sleep(SECOND * 5);
        let call = bank::raise_gauge(1, &mut context()).map_err(|why| why.to_string());
        let status = cluster.status();
        let running = status.hosts.iter().filter(|it| it.alive);
        let text = status.to_text();
        Observation {
            call,
            status: text.lines().filter(|it| it.contains("gauge")).collect(),
            not_ready: running.filter_map(|it| status.lacks(it.id)).collect(),
        }
    })
}

/// Asserts for every protocol that `is_right` accepts what is seen.
fn check(tolerance: i32, fates: &'static [Fate], is_right: fn(&Observation) -> bool) {
    let all = (0..).zip(PROTOCOLS);
    let all = all.map(|(kind, protocol)| (protocol, observe(kind, tolerance, fates)));
    let wrong = Vec::from_iter(all.filter(|(_, seen)| !is_right(seen)));
    assert!(wrong.is_empty(), "after {fates:?}: {wrong:#?}");
}

fn has_recovered(seen: &Observation) -> bool {
    seen.call.is_ok() && seen.status.contains("tolerates 1 now") && seen.not_ready.is_empty()
}

fn is_unavailable(seen: &Observation) -> bool {
    seen.call.as_ref().is_err_and(|it| !it.contains(LOST)) && !seen.status.contains(LOST)
}

fn is_lost(seen: &Observation) -> bool {
    let is_refused = seen.call.as_ref().is_err_and(|it| it.contains(LOST));
    is_refused && seen.status.contains(LOST) && seen.not_ready.is_empty()
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn two_restarts_lose_the_state() {
    check(1, &[Fate::Restarted, Fate::Restarted], is_lost);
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
    check(1, &[Fate::Replaced], has_recovered);
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn silent_host_may_still_have_the_state() {
    check(1, &[Fate::Replaced, Fate::Silent], is_unavailable);
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn register_is_not_lost_while_a_read_quorum_has_its_cells() {
    let of_five = observe(4, 1, &[Fate::Restarted, Fate::Replaced]);
    assert!(has_recovered(&of_five), "{of_five:#?}");
}

/// The replaced host could give stale reads if it still ran, so the register never gets another epoch.
#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn register_is_lost_if_a_read_quorum_is_replaced() {
    let of_three = observe(5, 0, &[Fate::Replaced]);
    assert!(is_lost(&of_three), "{of_three:#?}");
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn waiting_call_hears_of_the_loss() {
    let outcome = simulate(|cluster| {
        let mut cx = context();
        bank::create_volatile_account(&mut cx).unwrap();
        let copy = cluster.clone();
        cluster.spawn(HostId(HOSTS), move || {
            world::sleep(SECOND);
            strike(&copy, &[Fate::Restarted, Fate::Replaced]);
        });
        bank::take("a".into(), i32::MAX, &mut cx).map_err(|why| why.to_string())
    });
    assert!(
        outcome.as_ref().is_err_and(|it| it.contains(LOST)),
        "{outcome:?}"
    );
}

#[test]
fn read_after_an_idle_time_leaves_a_silent_replica() {
    let took = simulate(|cluster| {
        let mut cx = context();
        let account = bank::create_local_reader(&mut cx).unwrap();
        bank::poll(account.clone(), 3, &mut cx).unwrap();
        let (host, began) = (hosts_of_newest_server(cluster)[0], cluster.elapsed());
        let (kind, lasts) = (Kind::Cut, SECOND * 30);
        cluster.inject(Fault { host, kind, lasts });
        // The news of the cut arrives during this time, so nothing else wakes the client later.
        world::sleep(SECOND);
        bank::poll(account, 3, &mut cx).unwrap();
        cluster.elapsed() - began
    });
    // One read takes 0.6 s to find out which replicas respond.
    assert!(took < SECOND * 47 / 10, "{took:?}");
}

/// The client takes its list of hosts from the first host, which never hears of the new one.
#[test]
fn client_of_a_frozen_host_finds_a_leader_on_a_new_one() {
    let outcome = simulate(|cluster| {
        let (mut cx, new) = (context(), HostId(HOSTS));
        bank::create("first".into(), false, 0, &mut cx).unwrap();
        let (host, kind, lasts) = (HostId(0), Kind::Pause, SECOND * 50);
        cluster.inject(Fault { host, kind, lasts });
        world::sleep(SECOND);
        cluster.invite(new, Invitation::Add).unwrap();
        world::sleep(SECOND * 2);
        let mut later = context();
        let is_on_new_host = |name: &String| {
            bank::create(name.clone().into(), false, 0, &mut later).unwrap();
            cluster.status().servers.pop().unwrap().leader == Some(new)
        };
        let name = (0..20).map(|it| it.to_string()).find(is_on_new_host);
        bank::add(name.unwrap().into(), 1, &mut cx).map_err(|why| why.to_string())
    });
    assert_eq!(outcome, Ok(()));
}

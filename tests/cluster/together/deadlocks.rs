//! Methods that wait for each other.

use super::{Bank, FIRST};
use crate::compiled::{CompiledCluster, output_of};
use cmsl_harness::until;

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn exactly_one_call_of_a_cycle_is_refused_and_never_runs() {
    for protocol in ["executive", "volatile", "logical", "timed"] {
        let bank = Bank::open(protocol);
        for ring in ["2 call", "3 call", "2 read", "3 future", "2 second"] {
            let said = bank.says(&format!("ring {ring}"));
            assert_eq!(said.lines().count(), 1, "{protocol}, {ring}: {said}");
            for part in [
                "deadlock: ",
                "pay of account \"a\"",
                "pay of account \"b\"",
                "not undone",
            ] {
                assert!(said.contains(part), "{said}");
            }
            assert_eq!(bank.says("total"), "300", "{protocol}, {ring}");
        }
        // The calls of `open` were queued before the refused one.
        assert_eq!(
            [bank.says("take a"), bank.says("take b")],
            ["job for main"; 2]
        );
    }
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn cycle_through_a_waiting_call_is_broken_after_a_restart() {
    let mut bank = Bank::open("executive");
    let waiting = bank.begin("pay b a queue");
    bank.await_status("runs pay");
    bank.await_status("waiting calls: 1");
    bank.0.kill_all();
    bank.0.start_all(&FIRST);
    assert_eq!(bank.says("pay a b call"), "reentrant_call");
    assert_eq!(
        [bank.says("open"), output_of(waiting), bank.says("total")],
        ["", "", "300"]
    );
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn wait_with_a_timeout_ends_by_itself() {
    let bank = Bank::open("executive");
    assert_eq!(bank.says("ring 2 briefly"), "");
    bank.await_output("total", "300");
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn refused_call_stays_refused_when_all_replicas_replay_the_log() {
    let mut bank = Bank::open("logical");
    assert!(bank.says("ring 2 call").contains("was refused"));
    bank.0.kill_all();
    bank.0.start_all(&FIRST);
    assert_eq!(bank.says("total"), "300");
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn call_that_has_waited_keeps_its_chain() {
    let bank = Bank::open("logical");
    let asking = bank.begin("ask");
    bank.await_status("waiting calls: 1");
    assert_eq!(
        [bank.says("open"), output_of(asking)],
        ["", "reentrant_call"]
    );
    assert!(!bank.0.logs().contains("deadlock"));
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn timer_whose_call_is_refused_runs_again() {
    let bank = Bank::open("executive");
    let _waiting = bank.begin("pay b a queue");
    bank.await_status("waiting calls: 1");
    bank.says("set serve 1");
    bank.await_log("deadlock: timer serve of account \"a\"");
    bank.await_log("(the timer will run again)");
    bank.says("open");
    bank.await_output("get b", "104");
    assert_eq!(bank.says("total"), "300");
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn cycle_through_a_call_from_cluster_version_3_is_broken() {
    let mut bank = Bank(CompiledCluster::prepare(3));
    bank.0.set_variable("CMSL_FINALIZE_SECONDS", "never");
    bank.0.start_all(&FIRST);
    assert_eq!(bank.says("create executive"), "");
    let asking = bank.begin("ask");
    bank.await_status("waiting calls: 1");
    bank.kernel("finalize");
    assert_eq!(
        [bank.says("open"), output_of(asking)],
        ["", "reentrant_call"]
    );
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn finalizing_breaks_a_cycle_that_has_formed() {
    let mut bank = Bank(CompiledCluster::prepare(3));
    bank.0.set_variable("CMSL_FINALIZE_SECONDS", "never");
    bank.0.start_all(&FIRST);
    assert_eq!(bank.says("create logical"), "");
    let ring = bank.begin("ring 2 call");
    bank.await_status("a cycle; `kernel finalize` lets the hosts break it");
    bank.kernel("finalize");
    assert!(output_of(ring).contains("was refused"));
    assert_eq!(bank.says("total"), "300");
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn cycle_behind_full_queues_is_broken() {
    for protocol in ["executive", "logical"] {
        let bank = Bank::open(protocol);
        assert!(bank.says("ring 2 flood").contains("was refused"));
        assert_eq!(bank.says("total"), "300");
    }
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn cycle_is_broken_although_other_callers_fill_the_queue() {
    let bank = Bank::open("executive");
    assert_eq!(bank.says("crowded flood"), "refused");
    assert_eq!(bank.says("total"), "300");
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn answered_call_is_not_shown_as_a_wait() {
    let bank = Bank::open("executive");
    let _spinning = bank.begin("spin a call");
    bank.await_output("get b", "101");
    let _paying = bank.begin("pay b a call");
    bank.await_status("blocked: spin has run for");
    assert!(!bank.shows("a cycle"));
    assert!(bank.abandon("a").contains("it may have changed server 2"));
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn refused_timer_that_changes_another_server_runs_once() {
    let bank = Bank::open("executive");
    let waiting = bank.begin("pay b a queue");
    bank.await_status("waiting calls: 1");
    bank.says("set compensate 1");
    bank.await_log("deadlock: timer compensate");
    // Timers run in order, so a repetition would have begun before the later one of these.
    bank.says("set count 1");
    until("20 rings", || {
        (bank.says("rings").parse::<u32>().ok()? >= 20).then_some(())
    });
    assert_eq!(
        [bank.says("open"), output_of(waiting), bank.says("get c")],
        ["", "", "101"]
    );
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn periodic_timer_whose_call_is_refused_keeps_its_run() {
    let bank = Bank::open("executive");
    let _waiting = bank.begin("pay b a queue");
    bank.await_status("waiting calls: 1");
    bank.says("set order 1");
    let failures = || {
        let status = bank.0.status();
        let server = bank.0.view("account").about.server;
        let health = status
            .answered
            .iter()
            .filter_map(|(host, _)| status.health(*host, server));
        health.map(|it| it.timer_failures).max()
    };
    // The timer is cancelled before its second period.
    until("a repetition", || failures().filter(|it| *it > 1));
}

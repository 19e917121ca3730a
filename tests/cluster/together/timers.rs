//! Timers and waiting calls under load, in upgrades and when they fail.

use super::{Bank, FIRST, SECOND};
use crate::compiled::{PROTOCOLS, output_of};
use cmsl_harness::{Signal, until};
use std::path::Path;

impl Bank {
    /// Stops all hosts gracefully, and starts them with this program.
    fn switch_to(&mut self, program: &Path) {
        self.0.stop(&[0, 1, 2], Signal::TERM);
        self.0.start_all(program);
    }

    fn rings(&self) -> u32 {
        until("a ring", || {
            self.says("rings").parse().ok().filter(|it| *it > 0)
        })
    }
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn each_timer_has_its_own_limit_and_lets_calls_pass() {
    for protocol in PROTOCOLS {
        let bank = Bank::open(protocol);
        bank.says("set fetch 40");
        bank.await_output("rings", "40");
        bank.says("set slow 200");
        assert!(until("a slow ring", || Some(bank.rings()).filter(|it| *it > 40)) < 240);
    }
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn slow_timers_behind_quick_ones_let_calls_pass() {
    let bank = Bank::open("executive");
    for protocol in PROTOCOLS {
        let slow: u32 = bank.says(&format!("watch {protocol}")).parse().unwrap();
        assert!(slow < 30, "{protocol}: {slow} of 100");
    }
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn timers_and_waiting_calls_survive_edits() {
    for protocol in PROTOCOLS {
        let second = &*SECOND;
        let mut bank = Bank::open(protocol);
        bank.says("plan");
        let waiting = bank.begin("gate");
        bank.await_status("waiting calls: 1");
        bank.switch_to(second);
        assert_eq!(output_of(waiting), "35");
        bank.says("open");
        for note in ["result r;", "defaulted d!;", "wider [-7];"] {
            bank.await_output("notes", note);
        }
        bank.await_log("no method that fits the stored timers for `void gone()`");
        bank.await_log("parameter `to`");
        bank.await_status("cannot run");
        assert!(!bank.says("notes").contains("swapped"));

        bank.switch_to(&FIRST);
        for note in ["gone;", "swapped from;"] {
            bank.await_output("notes", note);
        }
        assert!(!bank.shows("cannot run"));

        bank.switch_to(second);
        // A replica that lags still has the timers that the first upgrade suspended. The one that
        // answers a call does not.
        bank.says("notes");
        until("two suspended timers in every replica", || {
            let status = bank.0.status();
            let mut servers = status.servers.iter().map(|it| &it.about);
            let a = servers.find(|it| it.name.as_deref() == Some("a"))?;
            let count = |host| Some(status.health(host, a.server)?.suspended_timers);
            a.hosts.iter().all(|it| count(*it) == Some(2)).then_some(())
        });
        assert!(bank.kernel("abandon a --timers").ends_with("run: 2\n"));
        bank.await_status("timers: 3");
    }
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn graceful_stop_starts_no_timer_that_calls_servers() {
    for protocol in PROTOCOLS {
        let second = &*SECOND;
        let mut bank = Bank::open(protocol);
        bank.says("set poll 2");
        bank.rings();
        bank.switch_to(second);
        let before = bank.rings();
        until("another ring", || (bank.rings() > before).then_some(()));
    }
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn failures_are_counted_and_logged() {
    let bank = Bank::open("executive");
    bank.says("set fail 70");
    bank.await_log("the timer for `void fail(int)` failed: exception: invoice 69 is declined");
    bank.await_status("timer fail has failed");
    until("the count", || {
        bank.0.status().to_json().find("\"timer_failures\":70")
    });
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn abandoned_timer_does_not_repeat_its_calls() {
    for protocol in PROTOCOLS {
        let second = &*SECOND;
        let mut bank = Bank::open(protocol);
        bank.says("set stuck 1");
        bank.await_output("get b", "101");
        bank.await_status("runs timer stuck");
        if protocol == "executive" {
            bank.0.kill_all();
            bank.0.start_all(second);
            bank.await_status("was interrupted");
        }
        bank.abandon("a");
        bank.await_status("timer stuck has failed");
        assert!(!bank.shows("timers: 1"));
        assert_eq!(bank.says("total"), "301");
    }
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn calls_do_not_crowd_out_timers() {
    for (protocol, timers) in [
        ("executive", "calls"),
        ("logical", "local"),
        ("logical", "calls"),
    ] {
        let rings: u32 = Bank::open(protocol)
            .says(&format!("load {timers}"))
            .parse()
            .unwrap();
        // With one timer for each round of calls, there would be about ten.
        assert!(rings >= 40, "{protocol}, {timers}: {rings} of 400");
    }
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn woken_calls_do_not_crowd_out_timers() {
    let bank = Bank::open("executive");
    let crowd = bank.begin("crowd");
    bank.await_status("waiting calls: 8");
    bank.says("open");
    bank.says("set count 1");
    assert_eq!(output_of(crowd), "");
}

//! `kernel abandon`, and the calls that the abandoned method has made.

use super::{Bank, FIRST};
use crate::compiled::{CompiledCluster, output_of};
use cmsl_harness::{Process, Signal, until};
use cmsl_runtime::client::Settled;
use cmsl_runtime::contact::Contact;
use cmsl_runtime::message::ServerRequest;
use cmsl_runtime::status::Health;
use std::time::Duration;

/// Whether the condition holds for some server at all replicas that are running a method.
fn all_replicas(bank: &Bank, condition: fn(&Health) -> bool) -> bool {
    let status = bank.0.status();
    status.servers.iter().any(|view| {
        let running = Vec::from_iter(view.replicas.iter().filter(|(_, it)| it.running.is_some()));
        let holds = |host| {
            status
                .health(host, view.about.server)
                .is_some_and(condition)
        };
        running.len() > 1 && running.iter().all(|(host, _)| holds(*host))
    })
}

fn await_replicas(bank: &Bank, condition: fn(&Health) -> bool) {
    until("the replicas", || {
        all_replicas(bank, condition).then_some(())
    });
}

fn await_queued_calls(bank: &Bank, count: u64) {
    until("the queued calls", || {
        let status = bank.0.status();
        let mut replicas = status.servers.iter().flat_map(|it| &it.replicas);
        replicas.any(|(_, it)| it.waiting >= count).then_some(())
    });
}

fn open_under_version_3(protocol: &str) -> Bank {
    let mut bank = Bank(CompiledCluster::prepare(3));
    bank.0.set_variable("CMSL_FINALIZE_SECONDS", "never");
    bank.0.start_all(&FIRST);
    assert_eq!(bank.says(&format!("create {protocol}")), "");
    bank
}

/// Returns the message with which the command refuses to abandon the method of account `a`.
fn refusal(bank: &Bank) -> String {
    let outcome = bank.0.operate(&FIRST, "abandon a");
    outcome.expect_status(125).stderr
}

/// Kills a host of the first account. It spares the first host, whose data folder the commands use.
fn kill_a_replica(bank: &mut Bank) {
    let hosts = bank.0.view("account").about.hosts;
    bank.0.kill(hosts.iter().max().unwrap().0.into());
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn abandon_cancels_the_call_that_has_not_begun() {
    for protocol in ["executive", "volatile", "logical"] {
        let bank = Bank::open(protocol);
        let ring = bank.begin("ring 2 patiently");
        bank.await_status("and calls account \"b\", which calls account \"a\": a cycle");
        let said = bank.abandon("a");
        assert_eq!([output_of(ring), bank.says("total")], ["failed", "300"]);
        assert!(said.contains("was cancelled, and will never run"), "{said}");
        assert!(said.contains("it may have changed server"), "{said}");
    }
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn abandon_withdraws_a_waiting_call() {
    let bank = Bank::open("logical");
    let waiting = bank.begin("pay b a queue");
    bank.await_log("is blocked: pay has run for");
    bank.await_status("blocked: pay has run for");
    let said = bank.abandon("b");
    assert!(said.contains("was cancelled"), "{said}");
    assert!(output_of(waiting).contains("abandoned"));
    bank.await_log("is no longer blocked");
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn abandon_withdraws_a_waiting_call_while_all_hosts_are_stopping() {
    let bank = Bank::open("executive");
    let _waiting = bank.begin("queue_at a b");
    bank.await_status("waiting calls: 1");
    (0..3).for_each(|host| bank.0.signal(host, Signal::TERM));
    let _command = Process::spawn(&mut bank.0.operator(&FIRST, "abandon a"));
    bank.await_log("is abandoned; its call");
    let logs = bank.0.logs();
    assert!(logs.contains("was cancelled, and will never run"), "{logs}");
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn status_says_that_the_calls_of_a_blocked_method_are_being_cancelled() {
    let bank = Bank::open("logical");
    let _spinning = bank.begin("spin a alone");
    let (mut status, view) = until("the blocked server", || {
        let status = bank.0.status();
        let view = (status.servers.iter()).find(|it| status.blockage(it).is_some());
        view.cloned().map(|view| (status, view))
    });
    assert!(!status.blockage(&view).unwrap().contains("cancelled"));
    // A real cancellation ends too soon to be observed reliably.
    let mut health = Health::default();
    health.is_cancelling = true;
    for (_, host) in &mut status.answered {
        host.health = vec![(view.about.server, health.clone())];
    }
    let text = status.blockage(&view).unwrap();
    assert!(text.ends_with("its calls are being cancelled"), "{text}");
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn abandon_does_not_cancel_the_calls_of_later_methods() {
    let bank = Bank::open("executive");
    assert_eq!(bank.says("pay a b call"), "");
    let spinning = bank.begin("spin a invoke");
    bank.await_status("runs spin");
    bank.abandon("a");
    assert!(output_of(spinning).contains("abandoned"));
    assert_eq!([bank.says("pay a b call"), bank.says("get b")], ["", "102"]);
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn abandoning_a_woken_call_keeps_the_calls_of_the_method_that_woke_it() {
    let bank = Bank::open("executive");
    let _woken = bank.begin("spin_when_open");
    bank.await_status("waiting calls: 1");
    let waker = bank.begin("post_and_open");
    bank.await_status("runs spin_when_open");
    bank.abandon("a");
    assert_eq!(output_of(waker), "");
    assert_eq!([bank.says("pay a b call"), bank.says("get b")], ["", "102"]);
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn operator_learns_what_becomes_of_a_woken_call_that_all_replicas_execute() {
    let bank = Bank::open("logical");
    let _woken = bank.begin("spin_when_open");
    bank.await_status("waiting calls: 1");
    let waker = bank.begin("open");
    bank.await_status("runs spin_when_open");
    let said = bank.abandon("a");
    assert!(said.contains("The call that woke it fails too"), "{said}");
    assert!(said.contains("it keeps waiting"), "{said}");
    assert!(output_of(waker).contains("abandoned"));
    // A call from another server leaves the waiting call to a tick.
    let _waker = bank.begin("pay b a second");
    bank.await_status("runs spin_when_open");
    let said = bank.abandon("a");
    assert!(said.contains("timers and woken calls pause"), "{said}");
    bank.await_status("timers and woken calls are paused");
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn abandon_succeeds_although_the_next_call_of_the_batch_is_endless() {
    let bank = Bank::open("logical");
    let _spinning = bank.begin("spin_thrice");
    for _ in 0..3 {
        bank.await_status("runs spin");
        assert!(bank.abandon("a").contains("was abandoned"));
    }
    assert_eq!(bank.says("total"), "300");
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn byzantine_abandon_cancels_queued_and_waiting_calls() {
    let bank = Bank::open("byzantine");
    let waiting = bank.begin("queue_at b c");
    bank.await_status("waiting calls: 1");
    let sending = bank.begin("send a b 120");
    bank.await_status("blocked: send has run for");
    let said = bank.abandon("a");
    assert!(
        said.contains("120 of its 120 unanswered calls were cancelled"),
        "{said}"
    );
    let said = bank.abandon("b");
    assert!(said.contains("was cancelled, and will never run"), "{said}");
    assert!(!said.contains("may have changed"), "{said}");
    for caller in [sending, waiting] {
        assert!(output_of(caller).contains("abandoned"));
    }
    assert_eq!(
        [
            bank.says("total"),
            bank.says("send a b 1"),
            bank.says("get b")
        ],
        ["300", "", "101"]
    );
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn byzantine_replica_does_not_wait_for_calls_that_only_it_has_made() {
    let bank = Bank::open("byzantine");
    let _waiting = bank.begin("queue_at b c");
    bank.await_status("waiting calls: 1");
    let sending = bank.begin("drip");
    await_queued_calls(&bank, 5);
    // The last host gets ahead of the others.
    (0..3).for_each(|host| bank.0.signal(host, Signal::STOP));
    std::thread::sleep(Duration::from_millis(500));
    (0..3).for_each(|host| bank.0.signal(host, Signal::CONT));
    let _command = Process::spawn(&mut bank.0.operator(&FIRST, "abandon a"));
    until("the end of the method at the last host", || {
        bank.0.log(3).contains("is abandoned; ").then_some(())
    });
    assert!(output_of(sending).contains("abandoned"));
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn abandon_refuses_while_a_call_is_queued_behind_a_method_that_computes() {
    for protocol in ["logical", "byzantine"] {
        let bank = Bank::open(protocol);
        let _spinning = bank.begin("spin b alone");
        bank.await_status("runs spin");
        let sending = bank.begin("send a b 1");
        await_replicas(&bank, |it| !it.uncancellable_callers.is_empty());
        let refusal = refusal(&bank);
        assert!(
            refusal.contains("behind spin of account \"b\""),
            "{refusal}"
        );
        bank.abandon("b");
        assert_eq!([output_of(sending), bank.says("total")], ["", "300"]);
    }
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn abandon_needs_force_while_a_running_method_could_wake_its_call() {
    let bank = Bank::open("executive");
    let waiting = bank.begin("queue_at a b");
    bank.await_status("waiting calls: 1");
    let _spinning = bank.begin("spin b alone");
    bank.await_status("runs spin");
    let refusal = refusal(&bank);
    assert!(refusal.contains("--force"), "{refusal}");
    assert!(bank.kernel("abandon a --force").contains("may still run"));
    assert!(output_of(waiting).contains("abandoned"));
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn byzantine_replica_cancels_only_for_its_own_host() {
    let bank = Bank::open("byzantine");
    let _waiting = bank.begin("queue_at b a");
    bank.await_status("waiting calls: 1");
    let status = bank.0.status();
    let b = status
        .servers
        .iter()
        .find(|it| it.title() == "account \"b\"");
    let server = b.unwrap().about.server;
    let contact = Contact::named(bank.0.client_key().to_str().unwrap()).unwrap();
    let open = cmsl_runtime::call::method("void open()");
    let outcome = contact.connector().with(|client| {
        let ticket = client.invoke(server, open, &[])?;
        let id = client.last_request(server).unwrap();
        bank.await_status("blocked: queue_at has run for");
        let fates = contact.connector().with(|other| {
            Ok(other.cancel(
                &[ServerRequest { server, id }],
                std::time::Duration::from_secs(2),
            ))
        })?;
        bank.says("open");
        Ok((fates, client.reply(ticket)?.raised))
    });
    assert_eq!(outcome.unwrap(), (vec![Settled::UnderWay], false));
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn abandon_refuses_behind_short_methods_and_after_calls_to_many_servers() {
    let bank = Bank::open("logical");
    let _busy = bank.begin("busy");
    bank.await_status("runs work");
    let _sending = bank.begin("send_late");
    bank.await_status("waiting calls: 1");
    await_replicas(&bank, |it| !it.uncancellable_callers.is_empty());
    let refusal = refusal(&bank);
    assert!(
        refusal.contains("behind work of account \"b\""),
        "{refusal}"
    );
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn replicas_know_the_calls_of_an_abandoned_method_after_a_restart() {
    for protocol in ["logical", "byzantine"] {
        let mut bank = Bank::open(protocol);
        // The cancellation cannot succeed, which leaves time to kill the hosts.
        let _spinning = bank.begin("spin b alone");
        bank.await_status("runs spin");
        let _sending = bank.begin("drip");
        await_replicas(&bank, |it| !it.uncancellable_callers.is_empty());
        let _command = Process::spawn(&mut bank.0.operator(&FIRST, "abandon a --force"));
        until("the abandonment", || {
            (all_replicas(&bank, |it| it.is_cancelling) || bank.0.logs().contains("is abandoned"))
                .then_some(())
        });
        bank.0.kill_all();
        bank.0.restart_all(&FIRST);
        bank.await_log("has an unknown outcome, and may still run");
        bank.await_log("it may have changed server");
    }
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn abandon_cancels_the_calls_that_a_replay_has_not_reached() {
    for protocol in ["logical", "byzantine"] {
        let mut bank = Bank::open(protocol);
        let _waiting = bank.begin("queue_at b c");
        bank.await_status("waiting calls: 1");
        let _sending = bank.begin("send_after_pause");
        await_queued_calls(&bank, 40);
        bank.await_status("blocked: send_after_pause has run for");
        bank.0.kill_all();
        bank.0.restart_all(&FIRST);
        bank.await_status("runs send_after_pause");
        let said = bank.abandon("a");
        bank.abandon("b");
        assert_eq!(bank.says("total"), "300", "{said}");
        assert!(!said.contains("may "), "{said}");
    }
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn abandon_spares_the_queued_call_of_a_finished_method() {
    for protocol in ["executive", "logical", "byzantine"] {
        let bank = Bank::open(protocol);
        let _waiting = bank.begin("queue_at b c");
        bank.await_status("waiting calls: 1");
        assert_eq!(bank.says("post"), "");
        let _sending = bank.begin("send a b 3");
        bank.await_status("blocked: send has run for");
        let said = bank.abandon("a");
        assert_eq!(said.matches("was cancelled").count(), 3, "{said}");
        bank.abandon("b");
        bank.await_output("get b", "101");
        assert_eq!(bank.says("total"), "301");
    }
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn abandon_does_not_undo_a_finished_method_during_its_replay() {
    for protocol in ["logical", "byzantine"] {
        let mut bank = Bank::open(protocol);
        assert_eq!(bank.says("deposit_slowly"), "");
        bank.0.kill_all();
        bank.0.restart_all(&FIRST);
        let mut reading = bank.begin("get a");
        until("the end of the replay", || {
            bank.0.operate(&FIRST, "abandon a --force");
            (!reading.is_running()).then_some(())
        });
        assert_eq!(output_of(reading), "101");
    }
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn abandon_of_a_logical_method_needs_force_under_cluster_version_3() {
    let mut bank = open_under_version_3("logical");
    let spinning = bank.begin("spin a alone");
    bank.await_status("runs spin");
    let said = refusal(&bank);
    assert!(said.contains("before cluster version 4"), "{said}");
    kill_a_replica(&mut bank);
    let said = refusal(&bank);
    assert!(said.contains("may have finished it"), "{said}");
    assert!(bank.kernel("abandon a --force").contains("was abandoned"));
    assert!(output_of(spinning).contains("abandoned"));
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn abandon_of_an_executive_method_needs_no_force_under_cluster_version_3() {
    let bank = open_under_version_3("executive");
    let spinning = bank.begin("spin a alone");
    bank.await_status("runs spin");
    assert!(bank.abandon("a").contains("was abandoned"));
    assert!(output_of(spinning).contains("abandoned"));
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn abandon_needs_force_for_a_replay_under_cluster_version_3() {
    let mut bank = open_under_version_3("logical");
    assert_eq!(bank.says("deposit_slowly"), "");
    bank.0.kill_all();
    bank.0.restart_all(&FIRST);
    let mut reading = bank.begin("get a");
    until("the end of the replay", || {
        bank.0.operate(&FIRST, "abandon a");
        (!reading.is_running()).then_some(())
    });
    assert_eq!(output_of(reading), "101");

    let _spinning = bank.begin("spin a alone");
    bank.await_status("runs spin");
    bank.0.kill_all();
    bank.0.restart_all(&FIRST);
    bank.await_status("blocked: spin has run for");
    bank.await_status("it may be a replay of a finished call");
    let refusal = refusal(&bank);
    assert!(refusal.contains("before a restart"), "{refusal}");
    assert!(bank.kernel("abandon a --force").contains("was abandoned"));
    assert_eq!(bank.says("get a"), "101");
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn abandon_needs_force_while_a_failed_replica_may_have_finished_the_method() {
    let mut bank = Bank::open("logical");
    let spinning = bank.begin("spin a alone");
    bank.await_status("runs spin");
    let hosts = bank.0.view("account").about.hosts;
    kill_a_replica(&mut bank);
    let expect_refusal = || {
        let refusal = refusal(&bank);
        assert!(refusal.contains("may have finished it"), "{refusal}");
    };
    expect_refusal();
    until("a spare to take its place", || {
        let view = bank.0.view("account");
        (view.about.hosts != hosts && view.replicas.len() == hosts.len()).then_some(())
    });
    expect_refusal();
    assert!(bank.kernel("abandon a --force").contains("was abandoned"));
    assert!(output_of(spinning).contains("abandoned"));
}

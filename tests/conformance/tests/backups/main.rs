//! Backups of a simulated bank must restore a state that it could have had.

mod bench;

use backed_up::program as bank;
use bench::{
    Bench, CLIENTS, EXECUTIVE, HOSTS, LOGICAL, SECOND, Step, TIMED, balance, call, expect, simulate,
};
use cmsl_runtime::identity::HostId;
use cmsl_runtime::kernel::backup::MemoryBackup;
use cmsl_runtime::kernel::capture::{self, Answer};
use cmsl_runtime::kernel::commands::{AbandonMode, abandon};
use cmsl_runtime::message::{ToClient, ToKernel};
use cmsl_runtime::object::Program;
use cmsl_runtime::random::Random;
use cmsl_runtime::sim::{Cluster, Fault, Kind};
use cmsl_runtime::wire::Wire;
use cmsl_runtime::world::{self, LinkEvent};
use std::sync::{LazyLock, mpsc};
use std::time::Duration;

include!(concat!(env!("OUT_DIR"), "/backed_up.rs"));
include!(concat!(env!("OUT_DIR"), "/edited.rs"));

static EDITED: LazyLock<Program> = LazyLock::new(|| Program {
    name: bank::client::PROGRAM.name,
    ..*edited::program::client::PROGRAM
});

/// The protocols of the teller and of the accounts.
const MIXES: [[i32; 2]; 4] = [
    [EXECUTIVE, EXECUTIVE],
    [LOGICAL, EXECUTIVE],
    [EXECUTIVE, LOGICAL],
    [TIMED, TIMED],
];

fn seeds(count: usize) -> impl Iterator<Item = (u64, [i32; 2])> {
    let first = std::env::var("CMSL_FIRST_SEED")
        .map_or(0, |it| it.parse().expect("CMSL_FIRST_SEED is a number"));
    (first..)
        .map(|seed| (seed, MIXES[seed as usize % MIXES.len()]))
        .take(count)
}

fn for_each_mix(script: fn(&Bench) -> Step) {
    seeds(MIXES.len()).for_each(|(seed, mix)| simulate(seed, mix, script));
}

fn receive<T>(channel: &mpsc::Receiver<T>) -> T {
    loop {
        match channel.try_recv() {
            Ok(value) => return value,
            Err(_) => world::sleep(SECOND / 20),
        }
    }
}

fn expect_remark(backup: &MemoryBackup, part: &str) -> Step {
    let remarks = backup.remarks().join("\n");
    remarks
        .contains(part)
        .then_some(())
        .ok_or(format!("{remarks:?} lacks {part:?}"))
}

#[test]
fn edited_program_restores_all_money_of_a_busy_bank() {
    for_each_mix(|bench| {
        call(|cx| bank::perform("start".into(), cx))?;
        ["move", "send", "count"]
            .into_iter()
            .for_each(|it| bench.repeat(it));
        world::sleep(SECOND / 10);
        let backups = [bench.back_up()?, bench.back_up()?, bench.back_up()?];
        bench.cluster.install(HostId(0), &EDITED);
        backups.iter().try_for_each(|it| bench.audit(it))
    });
}

/// Each fault begins at a random time within a backup.
fn back_up_during_faults(bench: &Bench) -> Step {
    use Kind::*;
    let mut random = Random::new(world::random_bits());
    ["move", "count"]
        .into_iter()
        .for_each(|it| bench.repeat(it));
    let (mut backups, mut shortest) = (Vec::new(), SECOND);
    for kind in [
        Slow, Lossy, Slow, Pause, Crash, Power, Cut, Deaf, Reset, SlowDisk, Stop, Pause, FullDisk,
    ] {
        let (host, lasts) = (
            HostId(random.below(HOSTS.into()) as u16),
            random.between(SECOND / 20, SECOND),
        );
        let (cluster, delay) = (
            bench.cluster.clone(),
            random.between(Duration::ZERO, shortest),
        );
        bench.cluster.spawn(CLIENTS, move || {
            world::sleep(delay);
            cluster.inject(Fault { host, kind, lasts });
        });
        let (answered, began) = (balance("x")?, bench.cluster.elapsed());
        backups.push((answered, bench.back_up()?));
        shortest = shortest.min(bench.cluster.elapsed() - began);
        world::sleep(delay);
        bench.await_hosts();
    }
    for (answered, backup) in backups {
        bench.audit(&backup)?;
        expect(
            "the number of answered calls",
            balance("x")?.min(answered),
            answered,
        )?;
    }
    Ok(())
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn faults_do_not_tear_a_backup() {
    for_each_mix(back_up_during_faults);
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn moves_do_not_tear_a_backup() {
    for_each_mix(|bench| {
        ["move", "count"]
            .into_iter()
            .for_each(|it| bench.repeat(it));
        let mut backups = Vec::new();
        for view in bench.cluster.status().servers.into_iter().skip(1) {
            let mut hosts = view.about.hosts;
            hosts.extend((0..HOSTS).map(HostId).find(|it| !hosts.contains(it)));
            hosts.remove(0);
            // The host refuses if the server is already moving for balance.
            let _ = bench.cluster.place(view.about.server, hosts);
            backups.extend([bench.back_up()?, bench.back_up()?]);
        }
        backups.iter().try_for_each(|it| bench.audit(it))
    });
}

#[test]
fn backup_starts_again_if_it_loses_an_image() {
    simulate(0, [EXECUTIVE; 2], |bench| {
        // The download waits for this method for a second.
        bench.block("hang");
        let cluster = bench.cluster.clone();
        let mut servers = cluster.status().servers.into_iter();
        let leader = servers.nth(3).and_then(|it| it.leader).ok_or("no leader")?;
        bench.cluster.spawn(CLIENTS, move || {
            world::sleep(SECOND / 2);
            cluster.kill(leader);
        });
        bench.audit(&bench.back_up()?)
    });
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn open_method_finishes_once_and_old_sessions_end() {
    for_each_mix(|bench| {
        call(|cx| bank::perform("move".into(), cx))?;
        bench.block("move slowly");
        let backup = bench.back_up()?;
        expect_remark(&backup, "teller \"t\" (server 1) was in the method move")?;
        // This client outlives the old cluster, which may have executed its call.
        let (sender, late) = mpsc::channel();
        bench.cluster.spawn(HostId(HOSTS + 1), move || {
            drop(sender.send(call(|cx| bank::perform("move".into(), cx))))
        });
        world::sleep(SECOND);
        bench.audit(&backup)?;
        let late = receive(&late);
        expect(
            "the refusal of an old session",
            late.is_err_and(|why| why.contains("outcome_unknown")),
            true,
        )?;
        bench.leave_first_host()?;
        call(|cx| bank::perform("move".into(), cx))?;
        expect("the source", balance("a")?, -6)
    });
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn method_keeps_its_place_in_the_queue_of_another_server() {
    for_each_mix(|bench| {
        bench.block("collect");
        bench.restore(&bench.back_up()?)?;
        // A call without a caller would be removed in this time.
        world::sleep(SECOND * 15);
        call(|cx| bank::add("a".into(), 20, cx))?;
        expect("the total", call(bank::total)?, 20)?;
        expect("the source", balance("a")?, 15)
    });
}

#[test]
fn stuck_method_is_named_and_left_out() {
    simulate(0, [EXECUTIVE; 2], |bench| {
        // The second round has a snapshot, and a single replica.
        for round in 1..=2 {
            call(|cx| bank::perform("move".into(), cx))?;
            bench.block("hang");
            let backup = bench.back_up()?;
            expect_remark(
                &backup,
                "account \"b\" (server 3) was blocked by the method hang",
            )?;
            bench.cluster.install(HostId(0), &EDITED);
            bench.audit(&backup)?;
            expect("the target", balance("b")?, round)?;
        }
        Ok(())
    });
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn backup_waits_for_a_slow_constructor() {
    simulate(0, [EXECUTIVE; 2], |bench| {
        bench.block("create slowly");
        let backup = bench.back_up()?;
        bench.audit(&backup)?;
        bench.leave_first_host()?;
        expect("the new account", balance("slow")?, 7)
    });
}

#[test]
fn class_that_no_longer_calls_servers_leaves_its_open_method_alone() {
    simulate(0, [EXECUTIVE; 2], |bench| {
        bench.block("give slowly");
        (0..HOSTS).for_each(|it| bench.cluster.kill(HostId(it)));
        for host in (0..HOSTS).map(HostId) {
            bench.cluster.install(host, &EDITED);
            bench.cluster.start(host);
        }
        world::sleep(SECOND * 5);
        let report = abandon(&bench.cluster.contact()?, "d", AbandonMode::Safe)
            .map_err(|why| why.to_string())?;
        expect(&report, report.contains("to server 2 was executed"), true)
    });
}

#[test]
fn edited_program_refuses_calls_that_it_would_have_to_execute_again() {
    simulate(0, [LOGICAL; 2], |bench| {
        bench.block("move slowly");
        let backup = bench.back_up()?;
        bench.cluster.install(HostId(0), &EDITED);
        let is_refused = bench
            .restore(&backup)
            .is_err_and(|why| why.contains("the code has changed"));
        expect("the refusal", is_refused, true)
    });
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn unanswered_invocations_and_registers_are_named() {
    for_each_mix(|bench| {
        bench.block("hang");
        call(|cx| bank::perform("send".into(), cx))?;
        call(bank::create_gauge)?;
        let backup = bench.back_up()?;
        expect_remark(
            &backup,
            "warning: teller \"t\" (server 1) had made calls with `invoke`",
        )?;
        expect_remark(
            &backup,
            "warning: gauge \"gauge\" (server 6) was copied after",
        )?;
        expect("the consistency", backup.is_consistent(), false)
    });
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn concurrent_backups_take_turns_while_servers_are_created() {
    for_each_mix(|bench| {
        bench.repeat("move");
        bench.cluster.spawn(CLIENTS, || {
            let _ = call(|cx| {
                (0..20).try_for_each(|it| bank::create(it.to_string().into(), false, it % 2, cx))
            });
        });
        let (sender, results) = mpsc::channel();
        for (other, sender) in std::iter::repeat_n((bench.clone(), sender), 3) {
            bench
                .cluster
                .spawn(CLIENTS, move || drop(sender.send(other.back_up())));
        }
        let backups = [(); 3].map(|()| receive(&results));
        backups.into_iter().try_for_each(|it| bench.audit(&it?))
    });
}

/// Connects to a host, and returns a function that sends it one step of a backup.
fn command_at(host: u16) -> impl FnMut(&capture::Step) -> Option<Answer> {
    let mut links = world::here()
        .expect("the thread is simulated")
        .links("backup");
    let link = links.dial(Cluster::address(HostId(host)).into());
    world::sleep(SECOND / 10);
    move |step| {
        links.send(link, &ToKernel::Capture(step.to_bytes()));
        loop {
            links.wait(None);
            for (_, event) in links.take() {
                if let LinkEvent::Message(ToClient::Capture(answer)) = event {
                    return Answer::from_bytes(&answer).ok();
                }
            }
        }
    }
}

#[test]
fn hold_stops_all_commits_until_it_expires() {
    use capture::Step::{Drain, Hold, Release, Reserve};
    for_each_mix(|bench| {
        // The client finds its server first, because draining alone delays calls to the directory.
        let (sender, answer) = mpsc::channel();
        bench.cluster.spawn(CLIENTS, move || {
            drop(sender.send(call(|cx| bank::add_later("a".into(), 1, 1.5, cx))))
        });
        world::sleep(SECOND * 3 / 4);
        let mut commands = Vec::from_iter((0..HOSTS).map(command_at));
        let mut ask = |step| Vec::from_iter(commands.iter_mut().filter_map(|it| it(&step)));
        for step in [Reserve, Drain, Hold] {
            expect("the answer", ask(step), vec![Answer::Done; HOSTS.into()])?;
        }
        receive(&answer)?;
        expect(
            "the expiry of a hold",
            ask(Release).contains(&Answer::Refused),
            true,
        )?;
        expect(
            "the next reservation",
            ask(Reserve),
            vec![Answer::Pending; HOSTS.into()],
        )?;
        call(|cx| bank::add("a".into(), -1, cx))?;
        bench.audit(&bench.back_up()?)
    });
}

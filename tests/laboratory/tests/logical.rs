//! Tests of `protocol logical`: some random seeds, and the cases that seeds do not cover (diverging
//! results, different builds, and the loss of all members).

use std::time::Duration;

use cmsl_conformance::{Step, Storage, Version, Workload};
use cmsl_laboratory::logical::{Counters, Difference, Experiment, Setup, play, run};
use cmsl_runtime::identity::HostId;

const SECOND: Duration = Duration::from_secs(1);
const LOST: &str = "refusals because the state is lost";

/// Runs a script on a cluster whose journal has answered one call.
fn check(
    (hosts, replicas, storage): (u16, u32, Storage),
    script: impl FnOnce(&mut Experiment<'_>) -> Step + Send + 'static,
) {
    let report = play(Setup::calm(hosts, replicas, storage), 1, |it| {
        assert!(it.answers());
        script(it)
    });
    if let Some(failure) = report.failure {
        panic!("{failure}\n{}", report.log);
    }
}

fn pair(it: &Experiment<'_>) -> [HostId; 2] {
    it.members().try_into().unwrap()
}

fn cut_both(it: &Experiment<'_>, one: HostId, other: HostId) {
    it.probe(|probe| probe.network.cut_both(one.0.into(), other.0.into()));
}

fn is_declared_lost(it: &Experiment<'_>) -> bool {
    !it.answers() && it.probe(|probe| probe.counters.of(LOST)) > 0
}

fn waits_for_build(it: &Experiment<'_>, host: HostId) -> bool {
    it.status(host).unwrap().needs_other_build
}

fn run_seeds(count: u64) -> Counters {
    let mut all = Counters::default();
    for seed in 0..count {
        let report = run(seed);
        if let Some(failure) = report.failure {
            panic!("{failure}");
        }

        all.add(&report.counters);
    }
    all
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn some_seeds_have_no_violation() {
    assert!(run_seeds(3).of("epochs begun") > 0);
}

#[test]
#[ignore = "takes long"]
fn seeds_cover_all_kinds_of_fault_without_a_violation() {
    let all = run_seeds(200);
    for kind in [
        "epochs begun",
        "folders replaced by copies",
        "messages blocked by cuts",
        "messages duplicated",
        "messages late",
        "messages lost",
        "moves",
        "recorded values",
        "replicas erased",
        "snapshots installed",
        "wrong suspicions",
    ] {
        assert!(all.of(kind) > 0, "no {kind}:\n{all}");
    }
}

#[test]
#[ignore = "takes long"]
fn same_seed_gives_the_same_run() {
    assert_eq!(run(1), run(1));
}

#[test]
fn one_of_two_mutually_suspecting_members_continues() {
    check((3, 2, Storage::Volatile), |it| {
        let [one, other] = pair(it);
        cut_both(it, one, other);
        it.suspect(one, other, SECOND);
        it.suspect(other, one, SECOND);
        it.pass(SECOND / 2)?;
        let [member] = it.members().try_into().unwrap();
        let serves = [one, other].map(|host| it.status(host).unwrap().serves);
        assert_eq!(serves, [member == one, member == other]);
        assert!(it.answers());
        it.probe(|probe| probe.network.repair());
        it.finish()
    });
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn diverged_minority_is_expelled_and_rejoins() {
    for storage in [Storage::Volatile, Storage::Durable] {
        for host in (0..3).map(HostId) {
            check((3, 3, storage), move |it| {
                it.probe(|probe| probe.diverging.insert(host));
                assert!(it.answers());
                it.pass(SECOND)?;
                assert_eq!((it.group().version(), it.members().len()), ((3, 3), 3));
                assert!(it.probe(|probe| probe.diverging.is_empty()));
                it.finish()
            });
        }
    }
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn two_diverged_members_report_the_call_and_wait_for_a_restart() {
    for storage in [Storage::Volatile, Storage::Durable] {
        check((3, 2, storage), |it| {
            let [one, other] = pair(it);
            it.pass(SECOND)?;
            it.probe(|probe| probe.diverging.insert(other));
            assert!(it.answers());
            it.pass(SECOND)?;
            let mut reports = it.probe(|probe| probe.differences.clone());
            reports.sort_by_key(|report| report.host);
            let calls = 1;
            let report = |(host, other)| Difference { host, other, calls };
            assert_eq!(reports, [(one, other), (other, one)].map(report));
            assert!(!it.answers());
            it.operator.stop(other);
            it.pass(SECOND * 3)?;
            assert!(!it.status(one).unwrap().serves);
            it.probe(|probe| probe.diverging.clear());
            it.operator.start(other, Version::First);
            it.finish()
        });
    }
}

#[test]
fn host_with_a_different_build_waits() {
    for storage in [Storage::Volatile, Storage::Durable] {
        check((3, 2, storage), |it| {
            let [one, other] = pair(it);
            it.operator.kill(other);
            it.operator.start(other, Version::Second);
            it.pass(SECOND * 5)?;
            assert_eq!(it.members(), [one]);
            assert!(waits_for_build(it, other));
            assert!(it.answers());
            Ok(())
        });
    }
}

#[test]
fn hosts_are_upgraded_one_by_one() {
    check((3, 3, Storage::Durable), |it| {
        for host in it.members() {
            it.operator.stop(host);
            it.operator.start(host, Version::Second);
            it.pass(SECOND)?;
            assert!(it.answers());
        }
        it.finish()
    });
}

#[test]
fn all_hosts_are_upgraded_at_once() {
    check((3, 3, Storage::Durable), |it| {
        it.operator.start_clients(3, Default::default());
        it.pass(SECOND)?;
        for host in it.members() {
            it.operator.stop_and_upgrade(host);
        }
        it.operator.calm()?;
        it.finish()
    });
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn new_build_waits_after_a_crash_until_the_old_build_stops_gracefully() {
    check((3, 2, Storage::Durable), |it| {
        let hosts = pair(it);
        hosts.iter().for_each(|host| it.operator.kill(*host));
        for host in hosts {
            it.operator.start(host, Version::Second);
        }
        assert!(!it.answers());
        assert!(hosts.iter().all(|host| waits_for_build(it, *host)));
        for version in [Version::First, Version::Second] {
            it.operator.stop(hosts[1]);
            it.operator.start(hosts[1], version);
            it.pass(SECOND * 2)?;
        }
        assert!(it.answers());
        Ok(())
    });
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn volatile_state_is_lost_with_its_last_member() {
    check((3, 2, Storage::Volatile), |it| {
        let [one, other] = pair(it);
        it.operator.kill(one);
        it.operator.kill(other);
        it.operator.start(one, Version::First);
        // The other host may only be unreachable.
        assert!(!it.answers());
        assert!(!it.group().is_lost());
        it.operator.start(other, Version::First);
        it.pass(SECOND * 3)?;
        assert!(is_declared_lost(it));
        Ok(())
    });
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn expelled_replica_does_not_replace_the_last_member() {
    for storage in [Storage::Volatile, Storage::Durable] {
        check((3, 2, storage), move |it| {
            let [last, expelled] = pair(it);
            cut_both(it, last, expelled);
            it.suspect(last, expelled, SECOND);
            assert!(it.answers());
            assert_eq!(it.members(), [last]);
            it.operator.kill(last);
            it.probe(|probe| probe.network.repair());
            assert!(!it.answers());
            it.operator.start(last, Version::First);
            it.pass(SECOND * 3)?;
            match storage {
                Storage::Volatile => assert!(is_declared_lost(it)),
                Storage::Durable => it.finish()?,
            }
            Ok(())
        });
    }
}

#[test]
fn host_with_a_stale_directory_entry_does_not_declare_the_state_lost() {
    check((3, 2, Storage::Volatile), |it| {
        let [stale, other] = pair(it);
        cut_both(it, stale, other);
        it.suspect(stale, other, SECOND);
        it.pass(SECOND / 2)?;
        assert_eq!(it.members(), [stale]);
        // The first host now learns of changes only from the second, and forgets them in its restart.
        it.probe(|probe| {
            probe.network.repair();
            probe.network.cut(probe.directory, stale.0.into());
        });
        it.pass(SECOND * 3)?;
        assert_eq!(it.members(), [stale, other]);
        it.operator.kill(stale);
        cut_both(it, stale, other);
        it.operator.start(stale, Version::First);
        it.pass(SECOND * 5)?;
        assert!(it.answers());
        assert!(!it.group().is_lost());
        assert_eq!(it.probe(|probe| probe.counters.of(LOST)), 0);
        Ok(())
    });
}

/// The relay's methods sleep, so its members are always busy, and a spare executes them hardly faster.
#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn spare_catches_up_with_a_saturated_server() {
    check((3, 3, Storage::Volatile), |it| {
        it.operator.start_clients(16, Workload::default());
        it.pass(SECOND)?;
        it.operator.kill(HostId(2));
        it.pass(SECOND * 14)?;
        it.operator.start(HostId(2), Version::First);
        it.pass(SECOND * 40)?;
        assert_eq!(it.probe(|probe| probe.check_members()), Ok(()));
        it.finish()
    });
}

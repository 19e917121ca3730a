//! Runs the conformance suite: a few seeds in CI, and many in `.ci/long`.

use cmsl_conformance::{
    Coverage, Ingredients, PROTOCOLS, Protocol, abandon_during_failovers,
    abandon_with_slow_callees, backups_during_faults, commands_behind_long_methods, run, run_blobs,
    run_episode, run_mix, run_with, timer_on_a_fast_clock,
};
use std::ops::Range;

/// Returns so many seeds. They start at `CMSL_FIRST_SEED`, with which scheduled runs try new ones.
fn seeds(count: u64) -> Range<u64> {
    let first = std::env::var("CMSL_FIRST_SEED")
        .map_or(0, |it| it.parse().expect("CMSL_FIRST_SEED is a number"));
    first..first + count
}

/// Runs the seeds for every protocol, and returns the episodes that some protocol never met.
fn assert_conforms(seeds: Range<u64>) -> Vec<&'static str> {
    let seeds = &seeds;
    std::thread::scope(|scope| {
        let threads = PROTOCOLS.map(|it| scope.spawn(move || assert_one_conforms(it, seeds)));
        let missed = threads
            .into_iter()
            .flat_map(|it| it.join().expect("the protocol conforms"));
        missed.collect()
    })
}

fn assert_one_conforms(protocol: Protocol, seeds: &Range<u64>) -> Vec<&'static str> {
    let mut coverage = Coverage::default();
    // A run with six or more Byzantine hosts takes several times as long.
    let count = if protocol.byzantine_hosts_min() > 4 && protocol.is_byzantine() {
        40
    } else {
        usize::MAX
    };
    for seed in seeds.clone().take(count) {
        let run = run(protocol, seed).expect("threads can be started");
        if let Some(failure) = run.failure {
            panic!("{failure}");
        }
        coverage.add(&run.coverage);
    }
    println!("{}\n{coverage}", protocol.name);
    coverage.missed_episodes(&protocol)
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn every_protocol_conforms() {
    assert_conforms(seeds(3));
}

#[test]
#[ignore = "takes long"]
fn every_protocol_conforms_in_every_episode() {
    assert_eq!(assert_conforms(seeds(200)), [""; 0]);
}

/// A call that reaches only some hosts as the upgrade begins is rare, so this needs many upgrades.
#[test]
#[ignore = "takes long"]
fn byzantine_upgrades_complete_while_clients_call() {
    let bft = PROTOCOLS.into_iter().find(|it| it.is_byzantine()).unwrap();
    for seed in seeds(60) {
        let run = run_episode(bft, seed, "rollback").expect("threads can be started");
        if let Some(failure) = run.failure {
            panic!("{failure}");
        }
    }
}

#[test]
#[ignore = "takes long"]
fn seed_determines_the_run() {
    for (protocol, seed) in PROTOCOLS.into_iter().zip(0..) {
        let [one, other] = [seed; 2].map(|seed| run(protocol, seed).unwrap());
        assert_eq!((one.trace, one.log), (other.trace, other.log));
    }
}

#[test]
#[ignore = "takes long"]
fn times_are_in_order_while_clocks_converge() {
    let timed = PROTOCOLS.into_iter().find(|it| it.name == "timed").unwrap();
    for seed in seeds(20) {
        let run =
            run_episode(timed, seed, "clocks slightly apart").expect("threads can be started");
        if let Some(failure) = run.failure {
            panic!("{failure}");
        }
    }
}

/// In this run, the members of a server are still recovering when `kernel reset-clock` runs.
#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn clock_reset_reaches_a_server_that_is_recovering() {
    let any = PROTOCOLS.into_iter().find(|it| it.name == "logical-any");
    let run = run(any.unwrap(), 2240).expect("threads can be started");
    if let Some(failure) = run.failure {
        panic!("{failure}");
    }
}

#[test]
#[ignore = "takes long"]
fn clock_reset_works_under_every_protocol() {
    for (protocol, seed) in PROTOCOLS.into_iter().zip(0..) {
        let run = run_episode(protocol, seed, "all clocks ahead").expect("threads can be started");
        if let Some(failure) = run.failure {
            panic!("{failure}");
        }
    }
}

#[test]
#[ignore = "takes long"]
fn replicas_are_added_removed_and_recovered_under_every_protocol() {
    for protocol in PROTOCOLS.into_iter().filter(|it| !it.is_byzantine()) {
        for seed in seeds(10) {
            let episode = ["tolerance changed", "folder of a replica lost"][seed as usize % 2];
            let run = run_episode(protocol, seed, episode).expect("threads can be started");
            if let Some(failure) = run.failure {
                panic!("{failure}");
            }
        }
    }
}

#[test]
#[ignore = "takes long"]
fn idle_servers_become_quiet_and_wake_under_every_protocol() {
    assert_episode_conforms("idle servers", |_| true);
}

#[test]
#[ignore = "takes long"]
fn broken_replicas_are_repaired_under_every_protocol() {
    assert_episode_conforms("replicas broken", |_| true);
}

#[test]
#[ignore = "takes long"]
fn hosts_are_balanced_under_every_protocol() {
    assert_episode_conforms("hosts balanced", |it| !it.is_byzantine());
}

/// One host hears nothing for two seconds, which inflates the round-trip times that its replicas report.
#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn host_leads_again_after_a_delay() {
    let run = run_episode(PROTOCOLS[0], 0, "hosts balanced");
    if let Some(failure) = run.expect("threads can be started").failure {
        panic!("{failure}");
    }
}

#[test]
#[ignore = "takes long"]
fn overlapping_changes_lose_nothing_under_every_protocol() {
    for episode in [
        "overlapping changes",
        "target of a move removed",
        "target of a move lost",
        "stale copy during changes",
        "folder lost during changes",
    ] {
        assert_episode_conforms(episode, |it| !it.is_byzantine());
    }
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn stale_copy_of_an_only_replica_does_not_lead_alone() {
    let run = run_episode(PROTOCOLS[0], 0, "stale copy during changes");
    if let Some(failure) = run.expect("threads can be started").failure {
        panic!("{failure}");
    }
}

fn assert_backups_are_recent(name: &str, seeds: Range<u64>) {
    let protocol = PROTOCOLS.into_iter().find(|it| it.name == name);
    let protocol = protocol.expect("the suite has this protocol");
    for seed in seeds {
        let run = run_with(protocol, seed, backups_during_faults);
        if let Some(failure) = run.expect("threads can be started").failure {
            panic!("{failure}");
        }
    }
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn backups_are_recent() {
    assert_backups_are_recent("executive", seeds(6));
    assert_backups_are_recent("logical", seeds(1));
}

#[test]
#[ignore = "takes long"]
fn backups_are_recent_in_many_runs() {
    for (name, count) in [("executive", 100), ("logical", 40), ("timed", 10)] {
        assert_backups_are_recent(name, seeds(count));
    }
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn commands_name_the_method_that_blocks_them() {
    let names = ["executive", "logical", "bft"];
    for protocol in PROTOCOLS.into_iter().filter(|it| names.contains(&it.name)) {
        let run = run_with(protocol, seeds(1).start, commands_behind_long_methods);
        if let Some(failure) = run.expect("threads can be started").failure {
            panic!("{failure}");
        }
    }
}

/// In this run, the first heartbeats that a restarted host receives are more than a second old.
#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn time_is_exact_after_delayed_heartbeats() {
    assert_backups_are_recent("executive", 141..142);
}

/// In this run, a partition delays the malformed message of a liar until that host has been replaced.
#[test]
#[ignore = "takes long"]
fn late_message_of_a_replaced_liar_is_no_violation() {
    let backoff = PROTOCOLS.into_iter().find(|it| it.name == "backoff");
    assert_eq!(run(backoff.unwrap(), 5039).unwrap().failure, None);
}

#[test]
fn timers_wait_for_the_clocks_of_other_hosts() {
    for seed in seeds(3) {
        let run = run_with(PROTOCOLS[0], seed, timer_on_a_fast_clock);
        if let Some(failure) = run.expect("threads can be started").failure {
            panic!("{failure}");
        }
    }
}

fn assert_episode_conforms(episode: &'static str, applies: fn(&Protocol) -> bool) {
    for protocol in PROTOCOLS.into_iter().filter(applies) {
        for seed in seeds(5) {
            let run = run_episode(protocol, seed, episode).expect("threads can be started");
            if let Some(failure) = run.failure {
                panic!("{failure}");
            }
        }
    }
}

fn assert_blobs_conform(seeds: Range<u64>) {
    for seed in seeds {
        if let Some(failure) = run_blobs(seed).expect("threads can be started").failure {
            panic!("{failure}");
        }
    }
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn blobs_conform() {
    assert_blobs_conform(seeds(2));
}

#[test]
#[ignore = "takes long"]
fn blobs_conform_in_many_runs() {
    assert_blobs_conform(seeds(400));
}

fn assert_mix_conforms(seed: u64, ingredients: &Ingredients) {
    let run = run_mix(seed, ingredients);
    if let Some(failure) = run.expect("threads can be started").failure {
        panic!("{failure}");
    }
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn features_work_together() {
    let mixes = [
        "nested,callbacks,cycles,waiting,request-ids,abandon",
        "protocols,nested,waiting,timers,upgrade,edited-timers,edited-condition",
        "nested,waiting,timers,blobs,restore,full-disks,clock-resets",
    ];
    for (seed, mix) in seeds(3).zip(mixes) {
        assert_mix_conforms(seed, &mix.parse().unwrap());
    }
}

/// These seeds choose their own features, as in a search with `conformance 60m mix`.
#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn randomly_chosen_features_work_together() {
    for seed in 1_798_892_693_000..1_798_892_693_004 {
        assert_mix_conforms(seed, &Ingredients::of_seed(seed));
    }
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn atomic_blocks_work_with_other_features() {
    let mix = "blocks,upgrade,restore,moves,full-disks,clock-resets";
    assert_mix_conforms(1, &mix.parse().unwrap());
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn conditional_writes_survive_an_upgrade_and_a_restore() {
    assert_mix_conforms(1, &"blobs,tags,upgrade,restore".parse().unwrap());
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn deadlocks_are_broken_where_all_replicas_execute() {
    for mix in ["protocols,nested,cycles", "byzantine,nested,cycles"] {
        assert_mix_conforms(1, &mix.parse().unwrap());
    }
}

#[test]
#[ignore = "takes long"]
fn features_work_together_in_many_runs() {
    for seed in seeds(100) {
        assert_mix_conforms(seed, &Ingredients::of_seed(seed));
    }
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn abandon_ends_one_method_despite_a_failover() {
    for seed in seeds(3) {
        let run = abandon_during_failovers(seed);
        if let Some(failure) = run.expect("threads can be started").failure {
            panic!("{failure}");
        }
    }
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn abandon_waits_for_a_slow_callee_but_not_for_its_method() {
    for (seed, protocols) in seeds(3).zip(["", "protocols,", "byzantine,"]) {
        let mix = format!("{protocols}nested,waiting,abandon")
            .parse()
            .unwrap();
        let run = abandon_with_slow_callees(seed, mix);
        if let Some(failure) = run.expect("threads can be started").failure {
            panic!("{failure}");
        }
    }
}

/// In this run, a restore undoes an answered call, and the operator abandons its repetition.
#[test]
#[ignore = "takes long"]
fn abandonment_explains_a_call_that_is_repeated_after_a_restore() {
    let mix = "nested,callbacks,cycles,request-ids,blobs,upgrade,edited-condition,restore,moves,\
               clock-resets,abandon";
    assert_mix_conforms(1_798_879_736_312, &mix.parse().unwrap());
}

/// In this run, a host restarts while the backup waits for a checkpoint, and another one lies.
#[test]
#[ignore = "takes long"]
fn byzantine_backup_reconnects_to_a_restarted_host() {
    let mix = "byzantine,nested,waiting,timers,backlog,stops,restore,full-disks,clock-resets";
    assert_mix_conforms(1_798_859_034_162, &mix.parse().unwrap());
}

/// In this run, the final check begins just after balancing has moved replicas.
#[test]
#[ignore = "takes long"]
fn directory_command_in_flight_is_no_disagreement() {
    let mix = "waiting,busy-caller,restore,moves,full-disks,crashes";
    assert_mix_conforms(1_798_867_905_912, &mix.parse().unwrap());
}

/// In this run, the final check begins just after a host has ended an upload epoch.
#[test]
#[ignore = "takes long"]
fn blob_command_in_flight_is_no_disagreement() {
    let mix = "protocols,nested,callbacks,timers,blobs,upgrade,edited-timers,edited-condition,moves,\
               crashes,abandon";
    assert_mix_conforms(1_798_939_306_700, &mix.parse().unwrap());
}

/// In this run, the final check begins while a replica fetches 1 MB in pieces of 375 bytes.
#[test]
#[ignore = "takes long"]
fn snapshot_in_transfer_is_no_disagreement() {
    let mix = "request-ids,blobs,busy-caller,upgrade,restore,crashes,blocks";
    assert_mix_conforms(84, &mix.parse().unwrap());
}

/// In this run, the operator abandons a call that is being refused for a lack of disk space.
#[test]
#[ignore = "takes long"]
fn abandoned_refusal_leaves_its_request_id_unused() {
    let mix = "protocols,nested,cycles,waiting,timers,request-ids,busy-caller,restore,moves,\
               full-disks,clock-resets,crashes,abandon";
    assert_mix_conforms(1_798_941_013_843, &mix.parse().unwrap());
}

/// In this run, all hosts lose power just after a call was refused, and a replica of its caller repeats it.
#[test]
#[ignore = "takes long"]
fn refused_call_does_not_run_after_a_restart() {
    let mix = "protocols,nested,cycles,timers,slow-timers,request-ids,upgrade,edited-timers,stops,moves,crashes";
    assert_mix_conforms(1_798_867_906_228, &mix.parse().unwrap());
}

/// In this run, periodic timers keep some server busy at all times.
#[test]
#[ignore = "takes long"]
fn timers_do_not_block_a_byzantine_upgrade() {
    let mix = "byzantine,nested,timers,slow-timers,upgrade";
    assert_mix_conforms(1, &mix.parse().unwrap());
}

/// In this run, a method is cancelled and run again by the same host, and then joins a cycle.
#[test]
#[ignore = "takes long"]
fn deadlock_of_a_restarted_method_is_broken() {
    let mix = "protocols,nested,callbacks,cycles,waiting,timers,request-ids,blobs,upgrade,\
               edited-timers,edited-condition,stops,restore,moves,full-disks,clock-resets,crashes,abandon";
    assert_mix_conforms(1_798_843_861_374, &mix.parse().unwrap());
}

/// In this run, a client outlives a restore, and a host that joins later leads one of its servers.
#[test]
#[ignore = "takes long"]
fn old_client_learns_of_a_new_host() {
    let mix = "protocols,nested,waiting,upgrade,edited-condition,restore,moves,full-disks";
    assert_mix_conforms(1_798_924_551_163, &mix.parse().unwrap());
}

/// In this run, a method continues after `kernel abandon` has removed its waiting call.
#[test]
#[ignore = "takes long"]
fn cancelled_waiting_call_is_no_timeout() {
    let mix =
        "nested,callbacks,cycles,waiting,blobs,backlog,stops,restore,moves,clock-resets,abandon";
    assert_mix_conforms(1_798_929_922_776, &mix.parse().unwrap());
}

/// In this run, the lying host reports cluster version 3.
#[test]
#[ignore = "takes long"]
fn liar_does_not_disable_the_checks_of_abandon() {
    let mix = "byzantine,waiting,timers,crashes,abandon".parse().unwrap();
    assert_mix_conforms(1_798_958_892_779, &mix);
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn liar_cannot_exceed_the_rights_of_plain_servers() {
    let mix = "byzantine,plain,nested,waiting,crashes".parse().unwrap();
    seeds(2).for_each(|seed| assert_mix_conforms(seed, &mix));
}

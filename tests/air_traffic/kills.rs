//! Kills and restarts one host or all hosts. The tracks must equal those of the fault-free run.

use crate::harness::cluster;

const SPEED: [&str; 2] = ["--speed", "20"];

#[test]
#[ignore = "takes long"]
fn the_leader_dies_at_any_moment() {
    for tenths in [4, 14, 24, 34, 52] {
        let kill = format!("leader@{}.{}", tenths / 10, tenths % 10);
        let account = cluster(&["--kill", &kill], &SPEED);
        account.assert_undisturbed_tracks();
        // There may be more than one failover if a busy machine makes hosts suspect each other.
        assert!(
            account.number("failovers") >= 1,
            "{kill}: {}",
            account.all()
        );
    }
}

#[test]
#[ignore = "takes long"]
fn each_host_dies_in_turn() {
    for host in 1..=4 {
        let kill = format!("host{host}@2.5");
        let account = cluster(&["--kill", &kill], &SPEED);
        account.assert_undisturbed_tracks();
    }
}

#[test]
#[ignore = "takes long"]
fn a_leader_that_comes_back_catches_up() {
    let flags = ["--kill", "leader@1.5", "--restart", "leader@3"];
    let account = cluster(&flags, &SPEED);
    account.assert_undisturbed_tracks();
    assert!(account.number("failovers") >= 1, "{}", account.all());
}

#[test]
#[ignore = "takes long"]
fn on_protocol_logical_one_of_two_replicas_dies() {
    let words = [SPEED, ["--protocol", "logical"]].concat();
    let account = cluster(&["--kill", "leader@2.5"], &words);
    let all = account.all();
    assert!(all.contains(", a member of database"), "{all}");
    account.assert_undisturbed_tracks();
}

#[test]
#[ignore = "takes long"]
fn two_leaders_one_after_the_other() {
    let flags = [
        "--kill",
        "leader@1.5",
        "--restart",
        "leader@3",
        "--kill",
        "leader@4.5",
    ];
    let account = cluster(&flags, &SPEED);
    account.assert_undisturbed_tracks();
    assert!(account.number("failovers") >= 2, "{}", account.all());
}

#[test]
#[ignore = "takes long"]
fn all_hosts_die_and_come_back_and_nothing_is_lost() {
    let mut flags = Vec::new();
    let acts: Vec<(&str, String)> = (1..=4)
        .flat_map(|host| {
            [
                ("--kill", format!("host{host}@2")),
                ("--restart", format!("host{host}@3")),
            ]
        })
        .collect();
    for (flag, act) in &acts {
        flags.extend([*flag, act.as_str()]);
    }
    let account = cluster(&flags, &SPEED);
    account.assert_undisturbed_tracks();
}

//! Hosts fail one after another and restart with a newer version of the program, whose state the
//! old version cannot read. No data may be lost, and the servers must stay available.

use cmsl_tests::run;
use std::process::Command;

fn hosts_change(seeds: std::ops::Range<u64>) {
    let mut counts = [0, 0, 0];
    for seed in seeds {
        let mut command = Command::new(env!("CARGO_BIN_EXE_cluster-program"));
        command.args(["later", &seed.to_string()]);
        let outcome = run(command);
        let said = format!("seed {seed}: {}{}", outcome.stdout, outcome.stderr);
        assert_eq!(outcome.status, Some(0), "{said}");
        assert!(outcome.stdout.contains("booked\n"), "{said}");
        let words = outcome.stdout.split([' ', ',', '\n']);
        let found: Vec<u64> = words.filter_map(|word| word.parse().ok()).collect();
        assert_eq!(found.len(), counts.len(), "{said}");
        for (count, found) in counts.iter_mut().zip(found) {
            *count += found;
        }
    }
    let [former, later, unread] = counts;
    println!("executed {former} by the former and {later} by the later program, {unread} not read");
    assert!(former > 100 && later > 100 && unread > 0);
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn hosts_upgrade_under_faults() {
    hosts_change(0..3);
}

#[test]
#[ignore = "takes long"]
fn hosts_upgrade_under_faults_with_more_seeds() {
    hosts_change(3..12);
}

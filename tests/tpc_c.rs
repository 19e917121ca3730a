//! The consistency conditions of the TPC-C example hold under faults.

use cmsl_tests::{Cmsl, build, repository};

fn simulate(seeds: &str) {
    let folder = tempfile::tempdir().unwrap();
    let _ = Cmsl::new(["sim"])
        .arg(repository().join("examples/tpc-c"))
        .args(["--seeds", seeds, "--faults", "tolerated", "--", "10"])
        .current_dir(folder.path())
        .run()
        .expect_status(0);
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn conditions_hold_when_a_leader_dies() {
    let outcome = Cmsl::new(["run"])
        .arg(build("examples/tpc-c"))
        .args(["--kill", "leader@1", "--", "50"])
        .run()
        .expect_status(0);
    assert_eq!(
        outcome.stdout,
        "400 transactions in 4 warehouses: all conditions hold\n"
    );
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn conditions_hold_under_simulated_faults() {
    simulate("1..4");
}

#[test]
#[ignore = "takes long"]
fn conditions_hold_for_many_seeds() {
    simulate("5..100");
}

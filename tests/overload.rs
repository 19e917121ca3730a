//! Compares a cluster's throughput before and after an overload. The test has its own target so
//! that it runs alone: other tests would distort the measurements.

use cmsl_tests::cluster::campaigns::slowness;
use std::time::Duration;

#[test]
#[ignore = "takes long"]
fn throughput_recovers_after_an_overload() {
    let (lasts, again_within) = (Duration::from_secs(3), Duration::from_secs(30));
    let reached = slowness::overload(1, lasts, again_within);
    eprintln!("{reached}");
}

//! A loop that calls several servers takes about as long as one call. The test runs in the
//! simulator, whose clock does not depend on the load of the machine.

use cmsl_tests::Cmsl;
use std::fs;

const PROGRAM: &str = r#"server class slow {
  public:
    int answer (int n) { sleep (1.0); return n; }
    void ready () { }
};

void main () {
    slow s = server slow [5];
    for every i, 0 <= i < 5, s[i]->ready ();
    int x[5];
    timestamp start = now ();
    for every i, 0 <= i < 5, x[i] = s[i]->answer (i);
    println ("seconds: {}", (now () - start).seconds ());
    println ("sum: {}", x[0] + x[1] + x[2] + x[3] + x[4]);
}
"#;

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn five_servers_that_take_a_second_each_answer_together() {
    let folder = tempfile::tempdir().unwrap();
    fs::write(folder.path().join("a.cmsl"), PROGRAM).unwrap();
    let outcome = Cmsl::new(["sim", "--seed", "1", "--faults", "none", "a.cmsl"])
        .current_dir(&folder)
        .run()
        .expect_status(0);
    let printed = |label: &str| {
        let (_, rest) = outcome.stdout.split_once(label).expect(&outcome.stdout);
        rest.lines().next().unwrap()
    };
    assert_eq!(printed("sum: "), "10");
    let seconds: f64 = printed("seconds: ").parse().unwrap();
    // Sequential calls would take five seconds.
    assert!((1.0..2.0).contains(&seconds), "{seconds} s");
}

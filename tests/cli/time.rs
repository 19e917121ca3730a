//! Tests that `now ()` in a server never goes backwards, despite simulated crashes, partitions and
//! wrong clocks.

use cmsl_tests::Cmsl;

/// Reads the time of three servers in read-only and mutating calls, and fails if any goes
/// backwards.
const PROGRAM: &str = "
server class clock {
  public:
    timestamp read () const { return now (); }
    timestamp change () { changes++; return now (); }
  private:
    attribute long changes;
}

server class caller : public clock {
  public:
    void call (clock other) { other->change (); }
}

void main () {
    list<clock> clocks;
    clocks.append (server clock tolerance (1) model crash);
    clocks.append (server clock tolerance (1) model crash protocol logical);
    clocks.append (server caller tolerance (1) model crash);
    map<int, timestamp> latest;
    for (int round = 0; round < 100; round++) {
        for (int i = 0; i < length (clocks); i++) {
            try {
                timestamp seen = round % 10 == 9 ? clocks[i]->change () : clocks[i]->read ();
                if (latest.contains (i)) assert (seen >= latest[i]);
                latest[i] = seen;
            } catch (server_failed e) {}
        }
        sleep (0.4);
    }
    println (\"never back\");
}
";

#[test]
#[ignore = "takes long"]
fn server_time_is_monotonic_under_faults() {
    let folder = tempfile::tempdir().unwrap();
    let source = folder.path().join("clocks.cmsl");
    std::fs::write(&source, PROGRAM).unwrap();
    for seed in 1..=4 {
        let sim = Cmsl::new(["sim", "--seed", &seed.to_string()]).arg(&source);
        let said = sim.run().expect_status(0).stdout;
        assert!(said.contains("never back"), "seed {seed}: {said}");
    }
}

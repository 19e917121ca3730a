//! Runs a whole program in the simulator, with damaged or lost disks and with more faults than its
//! servers tolerate.

use cmsl_tests::run;
use std::collections::BTreeMap;
use std::process::Command;

/// The output and exit status of a simulated run of the ledger program.
struct LedgerRun {
    stdout: String,
    stderr: String,
    status: Option<i32>,
}

impl LedgerRun {
    /// Returns the violation that the simulator reported, if any.
    fn found(&self) -> Option<&str> {
        let line = self
            .stdout
            .lines()
            .find(|line| line.starts_with("-- found: "));
        assert_eq!(line.is_some(), self.status == Some(1), "{}", self.stdout);
        line
    }

    /// Asserts that the simulator reported no violation.
    fn holds(&self, of: &str) {
        assert_eq!(self.found(), None, "{of}: {}{}", self.stdout, self.stderr);
    }

    fn says(&self, what: &str) -> bool {
        self.stdout.contains(what)
    }

    /// Returns the number of faults of each kind that had an effect.
    fn effects(&self) -> BTreeMap<String, u64> {
        let counts = self
            .stdout
            .lines()
            .find_map(|line| line.strip_prefix("-- faults that had an effect: "));
        let kinds = counts.into_iter().flat_map(|counts| counts.split(", "));
        kinds
            .map(|kind| {
                let met = kind.split_once(" of ").map_or(kind, |(met, _)| met);
                let (name, count) = met.rsplit_once(' ').unwrap();
                (name.to_owned(), count.parse().unwrap())
            })
            .collect()
    }
}

/// Books 3200 numbers, eight at a time. `main` fails if an acknowledged number is missing or
/// duplicated.
fn book(seed: u64, words: &[&str]) -> LedgerRun {
    book_under("executive", seed, words)
}

fn book_under(protocol: &str, seed: u64, words: &[&str]) -> LedgerRun {
    let mut command = Command::new(env!("CARGO_BIN_EXE_cluster-program"));
    command.args(["sim", "--seed", &seed.to_string(), "--seconds", "600"]);
    command.args(words).args(["--", "book", "400", protocol]);
    let outcome = run(command);
    LedgerRun {
        stdout: outcome.stdout,
        stderr: outcome.stderr,
        status: outcome.status,
    }
}

/// Runs with the given fault schedule instead of random faults.
fn with_faults(seed: u64, faults: &str, words: &[&str]) -> LedgerRun {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("given.faults");
    std::fs::write(&file, faults).unwrap();
    book(
        seed,
        &[words, &["--faults", file.to_str().unwrap()]].concat(),
    )
}

/// Faults that can cause the permanent loss of a host, as (name in the report, wording in a
/// schedule).
const LOSING_DISKS: [(&str, &str); 5] = [
    (
        "flipped bit",
        "ends and is started again with a flipped bit on its disk",
    ),
    (
        "zeroed block",
        "ends and is started again with a block of zeros on its disk",
    ),
    (
        "corrupt block",
        "ends and is started again with a block of garbage on its disk",
    ),
    (
        "misdirected block",
        "ends and is started again with a misplaced block on its disk",
    ),
    ("lost disk", "loses its disk, and is given up"),
];

#[test]
#[ignore = "takes long"]
fn program_survives_a_damaged_or_lost_disk() {
    for (kind, words) in LOSING_DISKS {
        let mut met = 0;
        for seed in 0..4 {
            let fault = format!("6.000000 s: host{} {words} after 0.500000 s", seed + 1);
            let showed = with_faults(seed, &fault, &[]);
            showed.holds(&fault);
            assert!(showed.says("\nbooked\n"), "{fault}: {}", showed.stdout);
            // Damage counts as effective only if the kernel detected it and stopped. Damage to the
            // log's mark, the file that records how much of the log is durable, is harmless.
            let refused = showed.says(" is permanently lost: simulated/");
            let effects = showed.effects()[kind];
            assert_eq!(effects, u64::from(refused || kind == "lost disk"));
            met += effects;
        }
        assert!(met > 0, "no {kind} had an effect");
    }
}

fn assert_completes(seeds: std::ops::Range<u64>) {
    for seed in seeds {
        let showed = book(seed, &[]);
        showed.holds(&format!("seed {seed}"));
        assert!(showed.says("\nbooked\n"), "seed {seed}: {}", showed.stdout);
    }
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn ledger_with_two_logical_replicas_completes_under_faults() {
    for seed in 0..3 {
        let showed = book_under("logical", seed, &[]);
        showed.holds(&format!("seed {seed}"));
        assert!(showed.says("\nbooked\n"), "seed {seed}: {}", showed.stdout);
        assert!(showed.effects().values().sum::<u64>() > 0, "seed {seed}");
    }
}

#[test]
fn program_completes_under_tolerated_faults() {
    assert_completes(0..2);
}

#[test]
#[ignore = "takes long"]
fn program_completes_under_tolerated_faults_with_more_seeds() {
    assert_completes(2..12);
}

#[test]
#[ignore = "takes long"]
fn beyond_its_tolerance_a_program_stops_and_is_never_wrong() {
    let (mut stopped, mut booked, mut lost_disks) = (0, 0, 0);
    for seed in 0..30 {
        let showed = book(seed, &["--beyond", "yes"]);
        showed.holds(&format!("seed {seed}"));
        let stops = showed.says("\nstopped: ") || showed.says("-- stopped, which is allowed: ");
        assert_ne!(
            stops,
            showed.says("\nbooked\n"),
            "seed {seed}: {}",
            showed.stdout
        );
        stopped += u64::from(stops);
        booked += u64::from(!stops);
        let effects = showed.effects();
        let kinds = LOSING_DISKS
            .iter()
            .filter_map(|(kind, _)| effects.get(*kind));
        lost_disks += kinds.sum::<u64>();
    }
    println!("{stopped} stopped, {booked} booked, {lost_disks} disks lost or damaged");
    assert!(
        stopped >= 5 && booked >= 5 && lost_disks >= 20,
        "{stopped} stopped, {booked} booked, {lost_disks} disks lost or damaged"
    );
}

/// Once two of the four hosts have lost their disks, the acknowledged state cannot be determined,
/// so the servers stop responding.
#[test]
fn permanent_loss_of_servers_is_reported_as_a_stop() {
    let lost = |host: u64| {
        format!("{host}.000000 s: host{host} loses its disk, and is given up after 1.000000 s")
    };
    let faults: Vec<String> = (1..=4).map(lost).collect();
    let within = with_faults(0, &faults.join("\n"), &[]);
    assert!(
        within.says("\nbooked\n") && within.effects()["lost disk"] == 1,
        "{}",
        within.stdout
    );
    let beyond = with_faults(0, &faults.join("\n"), &["--beyond", "yes"]);
    beyond.holds("beyond");
    assert!(
        beyond.says("\nstopped: ") && beyond.effects()["lost disk"] == 4,
        "{}",
        beyond.stdout
    );
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn faults_beyond_tolerance_can_be_replayed_from_a_schedule() {
    let drawn = book(1, &["--beyond", "yes"]);
    assert!(
        drawn.effects().values().sum::<u64>() > 1,
        "{}",
        drawn.stdout
    );
    let faults = drawn
        .stdout
        .lines()
        .filter(|line| line.contains(" s: host"));
    let faults: Vec<&str> = faults.collect();
    let given = with_faults(1, &faults.join("\n"), &["--beyond", "yes"]);
    assert_eq!(given.stdout, drawn.stdout);
}

//! Tests of `cmsl sim`, which runs unmodified programs in simulated time with injected faults.

use cmsl_tests::{Cmsl, Outcome, run};
use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

/// A replicated server calls another one, and `main` detects lost or duplicated calls.
const PAYMENTS: &str = r#"server class ledger {
  public:
    long book (long n) { total = total + n; times = times + 1; return total; }
    long balance () const { return total; }
    int bookings () const { return times; }
  private:
    attribute long total;
    attribute int times;
}

server class clerk {
  public:
    long pay (ledger l, long n) {
        long paid = l->book (n);
        sleep (0.2);
        long charged = l->book (-1);
        assert (charged == paid - 1);
        done = done + 1;
        return charged;
    }
    int payments () const { return done; }
  private:
    attribute int done;
}

int main (list<string> arguments) {
    int wrong = length (arguments);
    ledger l = server ledger tolerance (1) model crash;
    clerk c = server clerk tolerance (1) model crash;
    for (long i = 1; i <= 100; i++) {
        assert (c->pay (l, 10) == 9 * i);
        assert (l->balance () == 9 * i);
        sleep (0.2 * random ());
    }
    assert (c->payments () == 100);
    assert (l->bookings () == 200 + wrong);
    println ("{}", l->balance ());
    return 0;
}
"#;

fn simulate(program: &Path, words: &[&str]) -> Outcome {
    // A failing run writes a diagram to its working folder.
    let folder = tempfile::tempdir().unwrap();
    let sim = Cmsl::new(["sim"]).arg(program).args(words);
    sim.current_dir(folder.path()).run()
}

fn faults(outcome: &Outcome) -> usize {
    outcome.stdout.lines().filter(is_fault).count()
}

fn is_fault(line: &&str) -> bool {
    line.contains(" s: host") || line.contains(" s: main ")
}

#[test]
#[ignore = "takes long"]
fn program_survives_faults_within_its_tolerance() {
    let folder = tempfile::tempdir().unwrap();
    let program = folder.path().join("payments.cmsl");
    fs::write(&program, PAYMENTS).unwrap();
    let mut traces = Vec::new();
    let mut failed = 0;
    for seed in ["1", "2", "3", "4", "5", "6"] {
        let outcome = simulate(&program, &["--seed", seed]).expect_status(0);
        assert!(outcome.stdout.contains("\n900\n"), "{}", outcome.stdout);
        failed += faults(&outcome);
        traces.push(outcome.stdout);
    }
    assert!(failed >= 6, "too few faults were injected: {traces:?}");
    let again = simulate(&program, &["--seed", "2"]).expect_status(0);
    assert_eq!(
        again.stdout, traces[1],
        "the same seed produced different output"
    );
    let different: BTreeSet<&String> = traces.iter().collect();
    assert_eq!(
        different.len(),
        6,
        "different seeds produced the same output"
    );

    let alone = simulate(&program, &["--faults", "none"]).expect_status(0);
    assert_eq!(faults(&alone), 0, "{}", alone.stdout);

    // Replaying the faults of a run reproduces its output.
    let given = folder.path().join("given.faults");
    let lines = traces[2].lines().filter(is_fault);
    fs::write(&given, lines.collect::<Vec<_>>().join("\n")).unwrap();
    let faults_file = given.to_str().unwrap();
    let replayed = simulate(&program, &["--seed", "3", "--replay", faults_file]).expect_status(0);
    assert_eq!(replayed.stdout, traces[2]);

    // A failed assertion is reported.
    let wrong = simulate(&program, &["--faults", "none", "--", "wrong"]).expect_status(1);
    for expected in [
        "-- found: assertion_failed: l->bookings () == 200 + wrong\n",
        "--   where l->bookings () is 200\n--   where wrong is 1\n",
        "clerk 2 → ledger 1: book (-1) returns 900; total = 900 (was 901)",
        "-- reproducible without faults: cmsl sim ",
    ] {
        assert!(wrong.stdout.contains(expected), "{}", wrong.stdout);
    }

    // So is a `main` that exceeds the time limit.
    let late = simulate(&program, &["--for", "2s"]).expect_status(1);
    assert!(
        late.stdout.contains("main has not exited after 2 s"),
        "{}",
        late.stdout
    );
}

#[test]
#[ignore = "takes long"]
fn beyond_its_tolerance_a_program_may_stop() {
    let folder = tempfile::tempdir().unwrap();
    let program = folder.path().join("payments.cmsl");
    fs::write(&program, PAYMENTS).unwrap();
    let mut stopped = 0;
    for seed in ["1", "2", "3", "4"] {
        let outcome = simulate(&program, &["--beyond", "--seed", seed]).expect_status(0);
        let says = outcome.stdout.contains("-- stopped, which is allowed: ");
        assert!(
            says || outcome.stdout.contains("\n900\n"),
            "{}",
            outcome.stdout
        );
        stopped += usize::from(says);
    }
    assert!(stopped > 0, "no program stopped");
    // `--beyond` allows a program to stop, but a failed assertion is still reported.
    let wrong =
        simulate(&program, &["--beyond", "--faults", "none", "--", "wrong"]).expect_status(1);
    assert!(
        wrong.stdout.contains("found: assertion_failed: "),
        "{}",
        wrong.stdout
    );
}

/// A program that fails if a call is delayed by a change of leader.
const IMPATIENT: &str = r#"server class counter {
  public:
    int next () { count++; return count; }
  private:
    attribute int count;
}

int main () {
    counter c = server counter tolerance (1) model crash;
    for (int i = 0; i < 150; i++) {
        timestamp before = now ();
        c->next ();
        assert (now () - before < interval (0.2));
        sleep (0.1);
    }
    return 0;
}
"#;

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn failing_run_is_reduced_to_the_necessary_faults() {
    let folder = tempfile::tempdir().unwrap();
    fs::write(folder.path().join("impatient.cmsl"), IMPATIENT).unwrap();
    let simulate = |words: &[&str]| {
        let mut cmsl = Cmsl::new(["sim", "impatient.cmsl"]);
        cmsl = cmsl.args(words).current_dir(folder.path());
        cmsl.run()
    };
    let found = simulate(&["--seed", "4"]).expect_status(1);
    let faults = fs::read_to_string(folder.path().join("sim-4.faults")).unwrap();
    let needed = faults.lines().filter(is_fault);
    assert_eq!(needed.count(), 1, "{faults}{}", found.stdout);
    let again = "-- to replay: cmsl sim --replay sim-4.faults\n\
                 -- to step through: cmsl sim --replay sim-4.faults --step\n\
                 -- diagram of the run: sim-4.svg\n";
    assert!(found.stdout.ends_with(again), "{}", found.stdout);
    assert!(self::faults(&found) > 1, "{}", found.stdout);

    // The saved `.faults` file fully determines the run, whatever the working folder.
    let elsewhere = tempfile::tempdir().unwrap();
    let file = folder.path().join("sim-4.faults");
    let replay = Cmsl::new(["sim", "--replay"]).arg(&file);
    let again = replay.current_dir(elsewhere.path()).run().expect_status(1);
    assert_eq!(self::faults(&again), 1, "{}", again.stdout);

    let picture = fs::read_to_string(folder.path().join("sim-4.svg")).unwrap();
    let elements = elements(&picture);
    let drawn = |element: &str| elements.iter().filter(|name| *name == element).count();
    assert!(drawn("line") > 50 && drawn("title") > 50, "{picture}");
    assert!(picture.contains("class=\"violation\""), "{picture}");
    assert!(picture.contains("found: assertion_failed: "), "{picture}");
    for what in [
        "main",
        "host1",
        "host4",
        "next: counter 1, request",
        "vote in ballot",
    ] {
        assert!(picture.contains(what), "{what} is not in {picture}");
    }
    let fault = faults.lines().last().unwrap().trim_end_matches(" (outage)");
    assert!(picture.contains(fault), "{fault} is not in {picture}");
    let same = fs::read_to_string(elsewhere.path().join("sim-4.svg")).unwrap();
    assert_eq!(picture, same, "the same run produced a different diagram");
    let alone = simulate(&["--seed", "4", "--faults", "none"]).expect_status(0);
    assert_eq!(self::faults(&alone), 0, "{}", alone.stdout);
}

/// Returns the names of all XML elements. Panics if the tags, quotes or entities are malformed.
fn elements(xml: &str) -> Vec<String> {
    let (mut names, mut open) = (Vec::new(), Vec::new());
    let body = xml
        .split_once("?>")
        .expect("the XML declaration is missing")
        .1;
    let mut pieces = body.split('<');
    assert_eq!(
        pieces.next().map(str::trim),
        Some(""),
        "text before the root"
    );
    for piece in pieces {
        let (tag, text) = piece.split_once('>').expect("a tag is not closed");
        assert!(!text.contains(']') || !text.contains("]]>"), "{piece}");
        for entity in text.split('&').skip(1).chain(tag.split('&').skip(1)) {
            let known = ["amp;", "lt;", "gt;", "quot;"];
            assert!(
                known.iter().any(|name| entity.starts_with(name)),
                "&{entity}"
            );
        }
        assert!(tag.matches('"').count() % 2 == 0, "{tag}");
        let name = |tag: &str| tag.split([' ', '/']).next().unwrap().to_owned();
        if let Some(closed) = tag.strip_prefix('/') {
            assert_eq!(open.pop().as_deref(), Some(closed));
        } else {
            names.push(name(tag));
            if !tag.ends_with('/') {
                open.push(name(tag));
            }
        }
        assert!(
            !open.is_empty() || text.trim().is_empty(),
            "text after the root"
        );
    }
    assert!(open.is_empty(), "{open:?} are not closed");
    names
}

/// A server whose state includes an object, a map and an enum.
const SHOP: &str = r#"enum state { OPEN, CLOSED };

class item {
  public:
    attribute string title;
    attribute list<double> prices;
};

server class shop {
  public:
    shop (string title) { name = title; first = new item; first->title = "<a \"b\">"; }
    void offer (double price) {
        first->prices.append (price);
        sold.set (length (first->prices), price > 0.75);
        is = CLOSED;
    }
  private:
    attribute string name;
    attribute item first;
    attribute map<int, boolean> sold;
    attribute state is;
};

int main () {
    shop s = server shop ("x & y") tolerance (1) model crash;
    for (int i = 0; i < 5; i++) s->offer (i + 0.5);
    println ("done");
    return 0;
}
"#;

fn walk(commands: &str) -> String {
    walk_through(SHOP, commands)
}

/// Runs `cmsl sim --step` with these debugger commands on stdin, and returns its stdout.
fn walk_through(source: &str, commands: &str) -> String {
    let folder = tempfile::tempdir().unwrap();
    let [program, said] = ["shop.cmsl", "commands"].map(|name| folder.path().join(name));
    fs::write(&program, source).unwrap();
    fs::write(&said, commands).unwrap();
    let walked = Cmsl::new(["sim", "--step", "--faults", "none"]).arg(&program);
    let mut walked = walked.into_command();
    walked.stdin(fs::File::open(&said).unwrap());
    run(walked).expect_status(0).stdout
}

/// Returns the debugger's output for each time that it stopped at `command`.
fn views(text: &str, command: u32) -> Vec<String> {
    let begin = format!("command {command}, ");
    let views = text.split("command ").filter_map(|view| {
        let view = format!("command {view}");
        view.starts_with(&begin).then(|| view.trim_end().to_owned())
    });
    views.collect()
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn debugger_steps_forwards_and_backwards() {
    let forwards = walk("next\nnext\nto 4\nstate\n\n");
    let moments: Vec<&str> = forwards
        .lines()
        .filter(|line| line.starts_with("command "))
        .collect();
    let numbers: Vec<&str> = moments.iter().map(|line| &line[..10]).collect();
    assert_eq!(
        numbers,
        [
            "command 1,",
            "command 2,",
            "command 3,",
            "command 4,",
            "command 5,"
        ],
        "{forwards}"
    );
    assert!(
        moments[1].contains("shop 1, log index 1: shop, request 1 of session"),
        "{forwards}"
    );
    assert!(
        moments[3].contains("shop 1, log index 3: offer, request 2 of session"),
        "{forwards}"
    );
    let call = "main → shop 1: offer (1.5) returns; sold = {1: false, 2: true} (was {1: false})";
    assert!(views(&forwards, 4)[0].contains(call), "{forwards}");
    // The state is shown with the names from the source. The leader has it first, and the followers
    // apply it later.
    let state = "{ name = \"x & y\", first = #2, sold = {1: false, 2: true}, is = CLOSED }";
    let item = "#2 item { title = \"<a \\\"b\\\">\", prices = [0.5, 1.5] }";
    assert!(forwards.contains(state), "{forwards}");
    assert!(forwards.contains(item), "{forwards}");

    // Stepping backwards shows the same views as stepping forwards.
    let back = walk("to 5\nback\nback 2\nto 4\nquit\nstate\n");
    let again = views(&back, 4);
    assert_eq!(again.len(), 2, "{back}");
    assert_eq!(again[0], again[1], "{back}");
    assert!(
        views(&forwards, 4)[0].starts_with(&again[0]),
        "{forwards}{back}"
    );
    assert_eq!(views(&back, 2), views(&forwards, 2));
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn debugger_shows_the_calls_of_a_logical_server() {
    let source = SHOP.replace("model crash", "model crash protocol logical");
    let shown = walk_through(&source, &"next\n".repeat(10));
    let (steps, _report) = shown.split_once("the run has finished").unwrap();
    let call = "main → shop 1: offer (1.5) returns; sold = {1: false, 2: true} (was {1: false})";
    assert_eq!(steps.matches(call).count(), 1, "{shown}");
    let (before, _) = steps.split_once(call).unwrap();
    let heading = before.lines().rfind(|line| line.starts_with("command "));
    assert!(heading.unwrap().contains("shop 1, log index "), "{shown}");
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn debugger_stops_at_the_end_of_the_run() {
    let over = walk("to 1000\nnext\nback\nwhat\nhistory\n");
    assert!(over.contains("offer (2.5) returns"), "{over}");
    assert!(over.contains("\ndone\n"), "{over}");
    assert!(
        over.contains("the run has finished; no problem was found"),
        "{over}"
    );
    assert!(
        over.contains("unknown command \"what\"; the commands are:"),
        "{over}"
    );
    assert_eq!(views(&over, 8).len(), 1, "{over}");
    assert!(
        views(&over, 9)[0].contains("the run has finished"),
        "{over}"
    );
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn invalid_faults_are_rejected() {
    let folder = tempfile::tempdir().unwrap();
    let program = folder.path().join("impatient.cmsl");
    fs::write(&program, IMPATIENT).unwrap();
    let some = simulate(&program, &["--faults", "some"]).expect_status(2);
    assert!(
        some.stderr
            .contains("[possible values: all, tolerated, none]"),
        "{}",
        some.stderr
    );
    let missing = simulate(&program, &["--replay", "some"]).expect_status(2);
    assert!(
        missing.stderr.contains("--replay: cannot read some"),
        "{}",
        missing.stderr
    );
    let wrong = folder.path().join("wrong.faults");
    fs::write(&wrong, "1.000000 s: host9 is cut off for 1.000000 s\n").unwrap();
    let refused = simulate(&program, &["--replay", wrong.to_str().unwrap()]).expect_status(2);
    assert!(
        refused.stderr.contains("there is no host9"),
        "{}",
        refused.stderr
    );
    fs::write(
        &wrong,
        "# a comment\n\n1.000000 s: host9 explodes for 1.000000 s\n",
    )
    .unwrap();
    let refused = simulate(&program, &["--replay", wrong.to_str().unwrap()]).expect_status(2);
    assert!(
        refused
            .stderr
            .contains("line 3: \"host9 explodes for 1.000000 s\" is not a valid fault"),
        "{}",
        refused.stderr
    );
}

#[test]
fn invalid_range_of_seeds_is_rejected() {
    for range in ["7", "9..1", "1..", "a..b"] {
        let outcome = Cmsl::new(["sim", "a.cmsl", "--seeds", range])
            .run()
            .expect_status(2);
        assert!(
            outcome.stderr.contains("is not a range of seeds"),
            "{}",
            outcome.stderr
        );
    }
}

#[test]
fn invalid_duration_is_rejected() {
    let outcome = Cmsl::new(["sim", "a.cmsl", "--for", "soon"])
        .run()
        .expect_status(2);
    assert!(
        outcome.stderr.contains("\"soon\" is not a duration"),
        "{}",
        outcome.stderr
    );
}

#[test]
#[ignore = "takes long"]
fn nested_calls_of_logical_servers_run_once_under_faults() {
    let folder = tempfile::tempdir().unwrap();
    let program = folder.path().join("payments.cmsl");
    fs::write(
        &program,
        PAYMENTS.replace("model crash", "model crash protocol logical"),
    )
    .unwrap();
    for seed in ["1", "2", "3"] {
        let outcome =
            simulate(&program, &["--seed", seed, "--faults", "tolerated"]).expect_status(0);
        assert!(outcome.stdout.contains("\n900\n"), "{}", outcome.stdout);
    }
}

#[test]
#[ignore = "takes long"]
fn timers_and_waiting_calls_survive_faults() {
    let program = cmsl_tests::repository().join("tests/cli/waiting.cmsl");
    for protocol in ["executive", "logical", "timed"] {
        let mut failed = 0;
        for seed in 1..=8 {
            let outcome =
                simulate(&program, &["--seed", &seed.to_string(), "--", protocol]).expect_status(0);
            assert!(
                outcome.stdout.contains("all jobs were taken once"),
                "{}",
                outcome.stdout
            );
            failed += faults(&outcome);
        }
        assert!(failed >= 8, "too few faults were injected");
    }
    let wrong = simulate(&program, &["--faults", "none", "--", "wrong"]).expect_status(1);
    for expected in [
        "-- found: assertion_failed: job != 3",
        "main → queue 1: take () waits",
        "queue 1: timer `void put(int)` runs; the waiting call of queue::take returns 0",
    ] {
        assert!(wrong.stdout.contains(expected), "{}", wrong.stdout);
    }
    assert!(!wrong.stdout.contains("in fact"), "{}", wrong.stdout);
}

/// The program fails under cluster version 3, in which one occurrence of the member remains.
#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn first_call_has_the_latest_cluster_version() {
    let folder = tempfile::tempdir().unwrap();
    let program = folder.path().join("league.cmsl");
    let text = "class team { public: relation list<player> players inverse player::plays_for; }
class player { public: relation team plays_for inverse team::players; }
server class league {
  public:
    int leave () {
        team red = new team;
        player ann = new player;
        red->players = [ann, ann];
        ann->plays_for = null;
        return length (red->players);
    }
}
void main () {
    league one = server league tolerance (1) model crash;
    assert (one->leave () == 0);
}
";
    fs::write(&program, text).unwrap();
    let outcome = simulate(&program, &["--faults", "none", "--seeds", "1..5"]);
    assert_eq!(outcome.status, Some(0), "{}", outcome.stdout);
}

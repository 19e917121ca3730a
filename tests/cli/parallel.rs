//! A loop that calls several servers sends all calls before it waits for the first reply.

use cmsl_tests::Cmsl;
use std::fs;

const PROGRAM: &str = r#"extern "rust" { boolean meet (string folder, int n); }

server class guest {
  public:
    int answer (string folder, int n) { return meet (folder, n) ? n : -1; }
};

void main (list<string> args) {
    string folder = args[0];
    guest s = server guest [5];
    int x[5];
    for every i, 0 <= i < 5, x[i] = s[i]->answer (folder, i);
    println ("{}", x[0] + x[1] + x[2] + x[3] + x[4]);
}
"#;

/// A barrier across processes: each call creates a file, and waits until there are five. If the
/// calls are sent one after the other, the first gives up after a minute.
const RUST: &str = r#"pub fn meet(folder: &str, n: i32) -> bool {
    std::fs::write(format!("{folder}/{n}"), "").unwrap();
    (0..6000).any(|_| {
        std::thread::sleep(std::time::Duration::from_millis(10));
        std::fs::read_dir(folder).unwrap().count() == 5
    })
}
"#;

#[test]
fn calls_to_five_servers_run_at_the_same_time() {
    let (folder, barrier) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let files = [
        ("cmsl.toml", "main = \"a.cmsl\"\nextern = \"a.rs\"\n"),
        ("a.cmsl", PROGRAM),
        ("a.rs", RUST),
    ];
    for (name, text) in files {
        fs::write(folder.path().join(name), text).unwrap();
    }
    let outcome = Cmsl::new(["run", ".", "--"])
        .arg(barrier.path())
        .current_dir(&folder)
        .run()
        .expect_status(0);
    assert_eq!(outcome.stdout, "10\n", "{}", outcome.stderr);
}

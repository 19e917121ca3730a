//! A replicated server of a compiled program calls another one while each host is killed in turn.

use cmsl_tests::Cmsl;
use std::fs;

const PROGRAM: &str = r#"extern "rust" { int sample (); }

server class ledger {
  public:
    void add (int n) { entries.append (n); }
    list<int> all () { return entries; }
  private:
    attribute list<int> entries;
}

server class clerk {
  public:
    clerk (ledger l) { book = l; }
    list<int> work (int rounds)
    {
        list<int> done;
        timestamp last = now ();
        for (int i = 0; i < rounds; i++) {
            int n = i * 10000 + (int) floor (random () * 1000.0) + sample () * 1000;
            assert (now () >= last);
            last = now ();
            book->add (n);
            done.append (n);
            sleep (0.05);
        }
        mine = done;
        return done;
    }
    list<int> kept () { return mine; }
  private:
    relation ledger book;
    attribute list<int> mine;
}

void main ()
{
    ledger l = server ledger tolerance (1) model crash;
    clerk c = server clerk (l) tolerance (1) model crash;
    list<int> said = c->work (100);
    println ("{} {} {}", length (said), said == l->all (), said == c->kept ());
}
"#;

/// An extern function whose result depends on the process.
const RUST: &str = "pub fn sample() -> i32 { (std::process::id() % 9) as i32 }\n";

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn each_host_may_crash_while_a_method_calls_another_server() {
    let folder = tempfile::tempdir().unwrap();
    let files = [
        ("cmsl.toml", "main = \"a.cmsl\"\nextern = \"a.rs\"\n"),
        ("a.cmsl", PROGRAM),
        ("a.rs", RUST),
    ];
    for (name, text) in files {
        fs::write(folder.path().join(name), text).unwrap();
    }
    let outcome = Cmsl::new(["run", ".", "--hosts", "3"])
        .args(["--kill", "host1@1", "--restart", "host1@1.6"])
        .args(["--kill", "host2@2.2", "--restart", "host2@2.8"])
        .args(["--kill", "host3@3.4"])
        .current_dir(&folder)
        .run()
        .expect_status(0);
    assert_eq!(outcome.stdout, "100 true true\n", "{}", outcome.stderr);
    assert_eq!(outcome.stderr.matches("\nkilled: ").count(), 3);
}

/// `main` exits while a server of each protocol is in an endless method that calls another server.
const ENDLESS: &str = r#"
server class counter {
  public:
    int next () { return ++n; }
    int value () const { return n; }
  private:
    attribute int n;
}

server class worker {
  public:
    void run (counter c) { while (true) { c->next (); sleep (0.01); } }
}

void main () {
    counter c = server counter name ("c");
    worker w = server worker name ("w");
    counter d = server counter name ("d");
    worker l = server worker tolerance (1) model crash protocol logical name ("l");
    future<void> first = invoke w->run (c);
    future<void> second = invoke l->run (d);
    while (c->value () == 0 || d->value () == 0) { sleep (0.01); }
}
"#;

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn hosts_with_temporary_data_do_not_wait_for_a_running_method() {
    let folder = tempfile::tempdir().unwrap();
    fs::write(folder.path().join("endless.cmsl"), ENDLESS).unwrap();
    let outcome = Cmsl::new(["run", "endless.cmsl"])
        .current_dir(&folder)
        .run()
        .expect_status(0);
    assert!(!outcome.stderr.contains("killed: "), "{}", outcome.stderr);
}

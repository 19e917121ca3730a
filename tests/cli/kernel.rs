//! `BIN kernel` as an operator starts it: its help, and that neither a closed terminal nor a lost
//! log ends it.

use cmsl_harness::{Process, Signal};
use cmsl_tests::{Cmsl, Outcome, run};
use std::io::{Read, Write};
use std::net::TcpStream;
use std::process::{Command, Stdio};

const LEDGER: &str = env!("CARGO_BIN_EXE_cluster-program");

fn ledger(words: &[&str]) -> Outcome {
    let mut command = Command::new(LEDGER);
    command.args(words);
    run(command)
}

#[test]
fn help_explains_every_option_and_a_mistake_names_them() {
    for word in ["--help", "-h"] {
        let outcome = ledger(&["kernel", word]).expect_status(0);
        let options = "--name --listen --peers --data --volatile --with-parent --help";
        for option in options.split(' ') {
            let line = format!("{option} ");
            assert!(outcome.stdout.contains(&line), "{}", outcome.stdout);
        }
        assert!(!outcome.stdout.contains("BIN"), "{}", outcome.stdout);
        assert_eq!(outcome.stderr, "");
    }
    let inspect = ledger(&["inspect", "--help"]).expect_status(0).stdout;
    assert!(inspect.contains("--method "), "{inspect}");
    for (words, why) in [
        (&["kernel", "--nam", "a"][..], "unknown argument --nam\n"),
        (&["kernel"], "--name is missing\n"),
        (&["inspect"], "--cluster is missing\n"),
    ] {
        let said = ledger(words).expect_status(2).stderr;
        let usage = format!("\nUsage: cluster-program {} --", words[0]);
        assert!(said.contains(why) && said.contains(&usage), "{said}");
    }
    // All else is main's, as it is in programs that explain themselves.
    let main = ledger(&["--help"]).expect_status(1).stdout;
    assert!(main.contains("unknown command [\"--help\"]"), "{main}");
}

#[test]
fn a_host_in_the_background_outlives_an_interrupt_and_its_terminal() {
    // A script's shell has what it starts with `&` ignore SIGINT; `nohup` does so with SIGHUP.
    let ignoring = "trap '' INT HUP; exec \"$0\" kernel --name a --listen 127.0.0.1:0 --volatile";
    let mut child = Process::spawn(
        Command::new("sh")
            .args(["-c", ignoring, LEDGER])
            .stdin(Stdio::null())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped()),
    );
    let line = child.read_line();
    let address = line.trim().strip_prefix("listening ").unwrap().to_owned();
    // Nobody reads its log any more.
    drop((child.stdout.take(), child.stderr.take()));
    for signal in [Signal::INT, Signal::HUP] {
        child.signal(signal);
    }
    // This is worth a line in the log.
    let mut stream = TcpStream::connect(&address).unwrap();
    stream.write_all(b"GET / HTTP/1.1\r\n\r\n").unwrap();
    let _ = stream.read_to_end(&mut Vec::new());
    let _ = Cmsl::new(["status", "--cluster", &address])
        .run()
        .expect_status(0);
    child.signal(Signal::TERM);
    assert_eq!(child.wait().unwrap().code(), Some(0));
}

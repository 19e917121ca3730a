//! Tests of `BIN kernel` as an operator runs it: its help, and that it survives a closed terminal
//! and a closed log.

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
fn help_lists_every_option_and_errors_show_the_usage() {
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
    // All other arguments go to `main`, so that a program can have its own `--help`.
    let main = ledger(&["--help"]).expect_status(1).stdout;
    assert!(main.contains("unknown command [\"--help\"]"), "{main}");
}

#[test]
fn a_host_in_the_background_outlives_an_interrupt_and_its_terminal() {
    // A non-interactive shell makes commands started with `&` ignore SIGINT, and `nohup` makes them
    // ignore SIGHUP.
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
    // Close the pipes, so that writing the log fails.
    drop((child.stdout.take(), child.stderr.take()));
    for signal in [Signal::INT, Signal::HUP] {
        child.signal(signal);
    }
    // Send an invalid request, which the host logs.
    let mut stream = TcpStream::connect(&address).unwrap();
    stream.write_all(b"GET / HTTP/1.1\r\n\r\n").unwrap();
    let _ = stream.read_to_end(&mut Vec::new());
    let _ = Cmsl::new(["status", "--cluster", &address])
        .run()
        .expect_status(0);
    child.signal(Signal::TERM);
    assert_eq!(child.wait().unwrap().code(), Some(0));
}

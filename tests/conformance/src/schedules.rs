//! Tests of the fault schedules of `cmsl sim`, with a `main` that appends to a journal of each
//! protocol with a log for 15 seconds.

use crate::protocols::PROTOCOLS;
use crate::versions::Version;
use cmsl_runtime::client::{CallError, Client, Model, ServerSpec};
use cmsl_runtime::object::{Program, Start};
use cmsl_runtime::sim::{Faults, Options, Recordings, run};
use cmsl_runtime::{thread, world};
use std::sync::LazyLock;
use std::time::Duration;

static PROGRAM: LazyLock<Program> = LazyLock::new(|| Program {
    main,
    ..*Version::First.program()
});

fn main(start: Start) -> i32 {
    let durable = start.arguments.iter().any(|word| word == "durable");
    i32::from(
        start
            .connector
            .with(|client| append(client, durable))
            .is_err(),
    )
}

fn append(client: &mut Client, durable: bool) -> Result<(), CallError> {
    let method = |name: &str| {
        let calls = PROGRAM.class("journal").unwrap().calls;
        calls.iter().find(|(known, _)| *known == name).unwrap().1
    };
    let mut servers = Vec::new();
    for protocol in PROTOCOLS
        .iter()
        .filter(|it| !it.is_byzantine() && !it.has_cells())
    {
        servers.extend(client.create(&ServerSpec {
            class: "journal".to_owned(),
            args: method("journal").to_le_bytes().to_vec(),
            tolerance: 1,
            model: Model::Crash,
            protocol: protocol.replication,
            reads: protocol.reads,
            durable,
            ..ServerSpec::default()
        })?);
    }
    for id in 1..=30_i64 {
        for server in &servers {
            let ticket = client.invoke(*server, method("append"), &id.to_le_bytes())?;
            if !client.reply(ticket)?.body.ends_with(&id.to_le_bytes()) {
                return Err(CallError::Invalid(format!("{id} has another position")));
            }
        }
        world::sleep(Duration::from_millis(500));
    }
    Ok(())
}

/// Runs `main` on three hosts. Each in turn gets the fault, four seconds after the previous one.
/// Returns the number of faults that the tolerances allowed.
fn injected(fault: &str, storage: &str) -> usize {
    let line = |host: u32| format!("{}.000000 s: host{host} {fault} 1.000000 s\n", 4 * host - 3);
    let options = Options {
        byzantine: None,
        seed: 1,
        hosts: 3,
        faults: Faults::of_text(&(1..=3).map(line).collect::<String>()).unwrap(),
        beyond: false,
        at_most: Duration::from_secs(60),
        arguments: vec![storage.to_owned()],
        draws_picture: false,
        outside: Recordings::new(),
        next: None,
    };
    let director = thread::spawn("director", move || run(&PROGRAM, &options, |_| {}, None));
    let report = director.unwrap().join().unwrap();
    assert_eq!((&report.found, report.status), (&None, Some(0)));
    report.struck.len()
}

const REPLACED: &str = "is lost, and is replaced by a new host after";
const STOPPED: &str = "shuts down gracefully, and is restarted after";

#[test]
fn servers_outlive_all_their_hosts_if_each_is_replaced() {
    assert_eq!(injected(REPLACED, "durable"), 3);
}

#[test]
fn hosts_can_be_stopped_in_turn() {
    assert_eq!(injected(STOPPED, "durable"), 3);
}

#[test]
fn server_in_memory_regains_its_tolerance_after_each_restart() {
    assert_eq!(injected(STOPPED, "volatile"), 3);
}

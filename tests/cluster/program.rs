//! A ledger program, written by hand against the runtime as the compiler would emit it.
//!
//! Its server stores the numbers that it receives, in order, so a test can detect lost, duplicated
//! and reordered calls. `main` is a command line for tests, and prints one line per result.

mod greedy;
mod later;

use cmsl_runtime::call::{method, read_only};
use cmsl_runtime::client::{CallError, Client, Model, ServerSpec};
use cmsl_runtime::identity::{HostId, Replication, ServerId};
use cmsl_runtime::message::Digest;
use cmsl_runtime::object::{Damaged, Environment, Execution, Frozen, Service, Summary, Verdict};
use cmsl_runtime::object::{Program, ServerClass, Start};
use cmsl_runtime::program::run;
use cmsl_runtime::wire::{Wire, checksum};
use std::collections::VecDeque;
use std::sync::LazyLock;
use std::time::Duration;

const CONSTRUCT: u64 = method("construct");
const APPEND: u64 = method("append");
const COUNT: u64 = read_only(method("count"));
const RAISE: u64 = method("raise");
const APPEND_SLOWLY: u64 = method("append_slowly");
const ALL: u64 = read_only(method("all"));
const FILL: u64 = method("fill");
const RELAY: u64 = method("relay");
const SCATTER: u64 = method("scatter");
/// Counts the numbers of another ledger. Unknown method ids run this method too.
const COUNT_OF_ANOTHER: u64 = method("count_of_another");
/// An append that claims to be a read.
const APPEND_UNNOTICED: u64 = read_only(method("append_unnoticed"));

/// On a host with this environment variable, replicas store `MISTAKEN + 1` instead of `MISTAKEN`.
const MISTAKES: &str = "LEDGER_MISTAKES";
const MISTAKEN: u64 = 1_234_567;

/// Environment variable that names a file. While it contains `STEP fails` or `STEP panics`, that step
/// goes wrong for the number `POISON`, or for a state that contains it.
const FAULT: &str = "LEDGER_FAULT";
const POISON: u64 = 666_666_666;

/// Environment variable that names a file. Serializing a state creates that file, and blocks until
/// it is removed.
const WRITING: &str = "LEDGER_WRITING";

/// Maximum count of numbers in a reply, because replies have a size limit.
const PIECE: usize = 1 << 16;

static PROGRAM: Program = Program {
    name: "ledger",
    fingerprint: "1",
    classes: &[
        ServerClass {
            name: "ledger",
            was: &[],
            calls_servers: false,
            calls_rust: false,
            code: 0,
            unreplicable: false,
            blank: || Box::new(Ledger::default()),
            queries: &[],
            calls: &[
                ("append", APPEND),
                ("append_slowly", APPEND_SLOWLY),
                ("all", ALL),
            ],
            first_calls: &[],
        },
        ServerClass {
            name: "caller",
            was: &[],
            calls_servers: true,
            calls_rust: false,
            code: 0,
            unreplicable: false,
            blank: || Box::new(Ledger::default()),
            queries: &[],
            calls: &[],
            first_calls: &[],
        },
        greedy::CLASS,
    ],
    main: start,
};

/// The entry point of `cluster-program`.
pub fn main() {
    let words: Vec<String> = std::env::args().skip(1).collect();
    if let [first, seed] = words.as_slice()
        && first == "later"
    {
        if let Err(found) = later::simulate(seed.parse().unwrap()) {
            println!("-- found: {found}");
            std::process::exit(1);
        }
        return;
    }
    run(&PROGRAM)
}

#[derive(Default)]
struct Ledger {
    live: Vec<u64>,
    /// The length before each change that can still be undone.
    unsettled: VecDeque<usize>,
}

impl Ledger {
    fn settled(&self) -> &[u64] {
        let length = self.unsettled.front().copied().unwrap_or(self.live.len());
        &self.live[..length]
    }
}

impl Service for Ledger {
    fn execute(&mut self, call: &[u8], environment: &Environment) -> Execution {
        let method = u64::from_le_bytes(*call.first_chunk().unwrap());
        let arguments = &call[8..];
        self.unsettled.push_back(self.live.len());
        let completed = |delta: Vec<u8>, reply: Vec<u8>| Execution {
            delta,
            reply,
            verdict: Verdict::Completed,
        };
        let raised = |why: &str| Execution {
            delta: Vec::new(),
            reply: why.as_bytes().to_vec(),
            verdict: Verdict::Raised,
        };
        match method {
            CONSTRUCT if arguments == b"raise" => raised("construction refused"),
            CONSTRUCT => completed(Vec::new(), Vec::new()),
            APPEND | APPEND_SLOWLY | APPEND_UNNOTICED => {
                let number = u64::from_le_bytes(arguments[..8].try_into().unwrap());
                if method == APPEND_SLOWLY {
                    std::thread::sleep(Duration::from_millis(number));
                }
                let _ = inject("execute", &[number]);
                let number = as_taken_here(number);
                self.live.push(number);
                completed(number.to_bytes(), (self.live.len() as u64).to_bytes())
            }
            // Appends `count` copies of `count`, to produce a delta of any size.
            FILL => {
                let count = u64::from_le_bytes(arguments[..8].try_into().unwrap());
                let delta = count.to_le_bytes().repeat(count.try_into().unwrap());
                self.live
                    .extend(std::iter::repeat_n(count, count.try_into().unwrap()));
                completed(delta, Vec::new())
            }
            // Appends random numbers to another ledger, and then to this one.
            RELAY => match relay(arguments, environment) {
                Ok(numbers) => {
                    self.live.extend(&numbers);
                    let delta = numbers.iter().flat_map(|number| number.to_le_bytes());
                    completed(delta.collect(), numbers.to_bytes())
                }
                Err(error) => raised(&error.to_string()),
            },
            // Appends a number to other ledgers and waits for none of them.
            SCATTER => {
                scatter(arguments, environment);
                completed(Vec::new(), Vec::new())
            }
            COUNT => completed(Vec::new(), (self.live.len() as u64).to_bytes()),
            // Returns the numbers from an index on, as many as fit in a reply.
            ALL => {
                let place = u64::from_le_bytes(arguments[..8].try_into().unwrap());
                let piece = self.live.iter().skip(place.try_into().unwrap());
                let piece: Vec<u64> = piece.take(PIECE).copied().collect();
                completed(Vec::new(), piece.to_bytes())
            }
            RAISE => raised("raised"),
            _ => match count_of_another(arguments, environment) {
                Ok(count) => completed(Vec::new(), count),
                Err(why) => raised(&why),
            },
        }
    }

    fn apply(&mut self, delta: &[u8]) -> Result<(), Damaged> {
        self.unsettled.push_back(self.live.len());
        for number in delta.chunks(8) {
            let number = u64::from_bytes(number).map_err(|_| Damaged::new("delta"))?;
            inject("apply", &[number])?;
            self.live.push(as_taken_here(number));
        }
        Ok(())
    }

    fn undo(&mut self) {
        let length = self.unsettled.pop_back().unwrap();
        self.live.truncate(length);
    }

    fn discard_undo(&mut self) {
        let _ = inject("commit", &self.live);
        self.unsettled.pop_front().unwrap();
    }

    fn snapshot(&self) -> Vec<u8> {
        self.freeze()()
    }

    fn freeze(&self) -> Frozen {
        let settled = self.settled().to_vec();
        Box::new(move || {
            if let Some(file) = std::env::var_os(WRITING) {
                std::fs::write(&file, "").unwrap();
                while std::fs::exists(&file).unwrap() {
                    std::thread::sleep(Duration::from_millis(5));
                }
            }
            let _ = inject("snapshot", &settled);
            settled.to_bytes()
        })
    }

    fn restore(&mut self, snapshot: &[u8]) -> Result<(), Damaged> {
        self.live = Vec::from_bytes(snapshot).map_err(|_| Damaged::new("snapshot"))?;
        self.unsettled.clear();
        inject("restore", &self.live)
    }

    fn hash(&self) -> [u8; 32] {
        let mut hash = [0; 32];
        let state = self.settled().to_vec().to_bytes();
        hash[..4].copy_from_slice(&checksum(&[&state]).to_le_bytes());
        hash
    }

    fn summary(&self) -> Option<Summary> {
        let digest = Digest {
            hash: self.hash(),
            ..Digest::default()
        };
        let last = self.settled().last().copied();
        Some(Box::new(move || {
            let _ = inject("hash", last.as_slice());
            digest
        }))
    }
}

fn inject(step: &str, numbers: &[u64]) -> Result<(), Damaged> {
    static FILE: LazyLock<Option<String>> = LazyLock::new(|| std::env::var(FAULT).ok());
    let file = FILE.as_ref().filter(|_| numbers.contains(&POISON));
    let Some(faults) = file.and_then(|file| std::fs::read_to_string(file).ok()) else {
        return Ok(());
    };
    assert!(
        !faults.contains(&format!("{step} panics")),
        "poison in {step}"
    );
    match faults.contains(&format!("{step} fails")) {
        true => Err(Damaged::new(format_args!("poison in {step}"))),
        false => Ok(()),
    }
}

fn as_taken_here(number: u64) -> u64 {
    number + u64::from(number == MISTAKEN && std::env::var_os(MISTAKES).is_some())
}

/// Returns the length of another ledger.
fn count_of_another(server: &[u8], environment: &Environment) -> Result<Vec<u8>, String> {
    let server = ServerId(u64::from_le_bytes(server[..8].try_into().unwrap()));
    let connector = environment.connector.as_ref().ok_or("no connector")?;
    let reply = connector.with(|client| {
        let ticket = client.invoke(server, COUNT, &[])?;
        client.reply(ticket)
    });
    let reply = reply.map_err(|error: CallError| error.to_string())?;
    Ok(reply.body.to_vec())
}

/// Appends a number to each of these ledgers and waits for none.
fn scatter(servers: &[u8], environment: &Environment) {
    let connector = environment.connector.as_ref().unwrap();
    let sent: Result<(), CallError> = connector.with(|client| {
        for server in servers.chunks(8) {
            let server = ServerId(u64::from_le_bytes(server.try_into().unwrap()));
            client.invoke(server, APPEND, &7_u64.to_le_bytes())?;
        }
        Ok(())
    });
    assert_eq!(sent, Ok(()));
}

/// Appends pairs of random numbers to another ledger, with a pause before each pair.
fn relay(arguments: &[u8], environment: &Environment) -> Result<Vec<u64>, CallError> {
    let argument = |at: usize| u64::from_le_bytes(arguments[at..at + 8].try_into().unwrap());
    let (server, count, pause) = (ServerId(argument(0)), argument(8), argument(16));
    let connector = environment.connector.as_ref().unwrap();
    let mut numbers = Vec::new();
    for round in 0..count {
        let first = environment.seed.rotate_left(round as u32) ^ round;
        std::thread::sleep(Duration::from_millis(pause));
        connector.with(|client| {
            let both = [first, !first].map(|number| number.to_le_bytes());
            let tickets = [
                client.invoke(server, APPEND, &both[0])?,
                client.invoke(server, APPEND, &both[1])?,
            ];
            client.wait_any(&tickets, None)?;
            for ticket in tickets {
                assert!(!client.reply(ticket)?.raised);
                client.forget(ticket);
            }
            Ok(())
        })?;
        numbers.extend([first, !first]);
    }
    Ok(numbers)
}

/// Runs the command in the program's arguments; see `command`.
fn start(start: Start) -> i32 {
    let words: Vec<&str> = start.arguments.iter().map(String::as_str).collect();
    match start.connector.with(|client| command(client, &words)) {
        Ok(()) => 0,
        Err(error) => {
            println!("error: {error}");
            1
        }
    }
}

fn spec(class: &str, replicas: u32, name: &str, durable: bool) -> ServerSpec {
    ServerSpec {
        class: class.to_owned(),
        args: CONSTRUCT.to_le_bytes().to_vec(),
        replicas,
        model: Model::Crash,
        name: Some(name.to_owned()).filter(|name| !name.is_empty()),
        durable,
        ..ServerSpec::default()
    }
}

fn call(
    client: &mut Client,
    server: ServerId,
    method: u64,
    arguments: &[u8],
) -> Result<Vec<u8>, CallError> {
    let ticket = client.invoke(server, method, arguments)?;
    let reply = client.reply(ticket)?;
    client.forget(ticket);
    if reply.raised {
        return Err(CallError::Raised(reply.body.to_vec()));
    }
    Ok(reply.body.to_vec())
}

fn named(client: &mut Client, name: &str) -> Result<ServerId, CallError> {
    match client.find(&["ledger"], name)? {
        Some((_, server)) => Ok(server),
        None => Err(CallError::Invalid(format!("no ledger {name}"))),
    }
}

fn command(client: &mut Client, words: &[&str]) -> Result<(), CallError> {
    match words {
        // Creates a named ledger.
        ["create", replicas, name, kind] => {
            let replicas = replicas.parse().unwrap();
            let servers = client.create(&spec("ledger", replicas, name, *kind == "durable"))?;
            println!("created {}", servers[0].0);
        }
        // Appends the numbers FROM..TO, each acknowledged before the next.
        ["append", name, from, to] => {
            let server = named(client, name)?;
            for number in from.parse::<u64>().unwrap()..to.parse().unwrap() {
                call(client, server, APPEND, &number.to_le_bytes())?;
                println!("acknowledged {number}");
            }
        }
        // Appends bursts of numbers, and periodically checks that each acknowledged number is
        // stored once and in order. An unreachable ledger is not an error.
        ["book", bursts, how @ ..] => match book(client, bursts.parse().unwrap(), how) {
            Err(CallError::ServerFailed(why) | CallError::OutcomeUnknown { why, .. }) => {
                println!("stopped: {why}");
            }
            booked => booked?,
        },
        // Prints the median and the 99th percentile of the call latency.
        ["measure", name, rounds] => {
            measure(client, name, rounds.parse().unwrap())?;
        }
        // Prints what the ledger holds, in order.
        ["all", name] => {
            let server = named(client, name)?;
            let numbers =
                Vec::<u64>::from_bytes(&call(client, server, ALL, &0_u64.to_le_bytes())?).unwrap();
            println!("{numbers:?}");
        }
        ["count", name] => {
            let server = named(client, name)?;
            let count = u64::from_bytes(&call(client, server, COUNT, &[])?).unwrap();
            println!("{count}");
        }
        ["delete", name] => {
            let server = named(client, name)?;
            client.delete(&[server])?;
            println!("{:?}", call(client, server, COUNT, &[]));
        }
        // Accepts several replies in the order of their arrival.
        ["accept"] => accept(client)?,
        ["nested"] => nested(client)?,
        ["raise"] => {
            let mut refused = spec("ledger", 1, "", false);
            refused.args.extend_from_slice(b"raise");
            println!("{:?}", client.create(&refused));
            let server = client.create(&spec("ledger", 1, "", false))?[0];
            println!("{:?}", call(client, server, RAISE, &[]));
        }
        ["unknown"] => println!("{:?}", client.create(&spec("nothing", 1, "", false))),
        ["hosts"] => {
            for host in client.hosts()? {
                println!("{} {}", host.name, host.alive);
            }
        }
        _ => return Err(CallError::Invalid(format!("unknown command {words:?}"))),
    }
    Ok(())
}

fn measure(client: &mut Client, name: &str, rounds: u64) -> Result<(), CallError> {
    let server = named(client, name)?;
    let mut took = Vec::new();
    for number in 0..rounds {
        let start = std::time::Instant::now();
        call(client, server, APPEND, &number.to_le_bytes())?;
        took.push(start.elapsed());
    }
    took.sort();
    let [median, late] = [50, 99].map(|part| took[took.len() * part / 100]);
    println!("p50 {median:?} p99 {late:?}");
    Ok(())
}

fn book(client: &mut Client, bursts: u64, how: &[&str]) -> Result<(), CallError> {
    const AT_ONCE: u64 = 8;
    let wrong = |what: &str| {
        Err(CallError::Invalid(format!(
            "numbers are missing or duplicated: {what}"
        )))
    };
    let spec = ServerSpec {
        tolerance: 1,
        protocol: match how {
            ["logical"] => Replication::Logical,
            _ => Replication::Executive,
        },
        ..spec("ledger", 0, "", true)
    };
    let server = client.create(&spec)?[0];
    for burst in 0..bursts {
        let numbers = burst * AT_ONCE..(burst + 1) * AT_ONCE;
        let invoke = |number: u64| client.invoke(server, APPEND, &number.to_le_bytes());
        let tickets: Result<Vec<_>, _> = numbers.clone().map(invoke).collect();
        for (ticket, number) in tickets?.into_iter().zip(numbers) {
            let length = u64::from_bytes(&client.reply(ticket)?.body).unwrap();
            client.forget(ticket);
            if length != number + 1 {
                return wrong(&format!("{number} is at position {length}"));
            }
        }
        if burst % 16 == 15 {
            let all =
                Vec::<u64>::from_bytes(&call(client, server, ALL, &0_u64.to_le_bytes())?).unwrap();
            if !all.iter().copied().eq(0..(burst + 1) * AT_ONCE) {
                return wrong(&format!("{all:?}"));
            }
        }
        cmsl_runtime::world::sleep(Duration::from_millis(burst * 37 % 50));
    }
    println!("booked");
    Ok(())
}

fn accept(client: &mut Client) -> Result<(), CallError> {
    let servers = client.create(&ServerSpec {
        count: 2,
        disjoint: true,
        hosts: vec![HostId(0), HostId(1)],
        ..spec("ledger", 1, "", false)
    })?;
    let slow = client.invoke(servers[0], APPEND_SLOWLY, &2000_u64.to_le_bytes())?;
    let quick = client.invoke(servers[1], APPEND, &1_u64.to_le_bytes())?;
    println!(
        "{:?}",
        client.wait_any(&[slow], Some(Duration::from_millis(20)))?
    );
    println!("{:?}", client.wait_any(&[slow, quick], None)?);
    println!("{:?}", client.wait_any(&[slow], None)?);
    Ok(())
}

fn nested(client: &mut Client) -> Result<(), CallError> {
    let ledger = client.create(&spec("ledger", 3, "", false))?[0];
    let caller = client.create(&spec("caller", 1, "", false))?[0];
    call(client, ledger, APPEND, &1_u64.to_le_bytes())?;
    println!(
        "{:?}",
        call(client, caller, COUNT_OF_ANOTHER, &ledger.0.to_le_bytes())
    );
    println!(
        "{:?}",
        call(client, caller, COUNT_OF_ANOTHER, &caller.0.to_le_bytes())
    );
    let replicated = client.create(&spec("caller", 3, "", false))?[0];
    println!(
        "{:?}",
        call(
            client,
            replicated,
            COUNT_OF_ANOTHER,
            &ledger.0.to_le_bytes()
        )
    );
    Ok(())
}

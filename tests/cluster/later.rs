//! A later version of the ledger, whose data the former version cannot read.
//!
//! `later SEED` simulates a rolling upgrade: the hosts stop one after another, and restart with the
//! later version.

use super::{Ledger, PROGRAM};
use cmsl_runtime::object::{Damaged, Environment, Execution, Service};
use cmsl_runtime::object::{Program, ServerClass};
use cmsl_runtime::sim::{Faults, Options, Recordings, run};
use cmsl_runtime::wire::checksum;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;

/// The prefix of all deltas and snapshots that the later version writes.
const MARK: &[u8] = b"later";

/// The numbers of methods executed by the former and by the later version.
static EXECUTED: [AtomicU64; 2] = [AtomicU64::new(0), AtomicU64::new(0)];
/// The number of times that the former version received data that it cannot read.
static UNREAD: AtomicU64 = AtomicU64::new(0);

static NEXT: Program = Program {
    fingerprint: "2",
    classes: &[ServerClass {
        blank: || Box::new(Later(Ledger::default())),
        ..PROGRAM.classes[0]
    }],
    ..PROGRAM
};

static FORMER: Program = Program {
    classes: &[ServerClass {
        blank: || Box::new(Former(Ledger::default())),
        ..PROGRAM.classes[0]
    }],
    ..PROGRAM
};

struct Former(Ledger);

struct Later(Ledger);

/// Returns the data unchanged, or an error if the later version wrote it.
fn former(bytes: &[u8]) -> Result<&[u8], Damaged> {
    if bytes.starts_with(MARK) {
        UNREAD.fetch_add(1, Relaxed);
        return Err(Damaged::unfit("the data was written by the later program"));
    }
    Ok(bytes)
}

fn either(bytes: &[u8]) -> Result<&[u8], Damaged> {
    Ok(bytes.strip_prefix(MARK).unwrap_or(bytes))
}

macro_rules! service {
    ($program:ident, $place:literal, $read:ident, $mark:expr) => {
        impl Service for $program {
            fn execute(&mut self, call: &[u8], environment: &Environment) -> Execution {
                EXECUTED[$place].fetch_add(1, Relaxed);
                let mut execution = self.0.execute(call, environment);
                if !execution.delta.is_empty() {
                    execution.delta.splice(0..0, $mark.iter().copied());
                }
                execution
            }

            fn apply(&mut self, delta: &[u8]) -> Result<(), Damaged> {
                self.0.apply($read(delta)?)
            }

            fn undo(&mut self) {
                self.0.undo();
            }

            fn discard_undo(&mut self) {
                self.0.discard_undo();
            }

            fn snapshot(&self) -> Vec<u8> {
                [$mark, &self.0.snapshot()].concat()
            }

            fn restore(&mut self, snapshot: &[u8]) -> Result<(), Damaged> {
                self.0.restore($read(snapshot)?)
            }

            fn hash(&self) -> [u8; 32] {
                self.0.hash()
            }
        }
    };
}

service!(Former, 0, former, b"".as_slice());
service!(Later, 1, either, MARK);

/// Returns faults that stop each host once, with network failures in between. The seed determines
/// the order and the times.
fn one_by_one(seed: u64) -> Faults {
    let mut text = String::new();
    for turn in 0..4 {
        let drawn = checksum(&[&seed.to_le_bytes(), &[turn]]);
        let host = (u64::from(turn) + seed) % 4 + 1;
        let at = 1500 * u64::from(turn) + 500 + u64::from(drawn % 400);
        let how = match drawn >> 16 & 1 {
            0 => "ends and is started again",
            _ => "loses its power, and has it again",
        };
        let away = 100 + (drawn >> 20) % 400;
        let seconds =
            |milliseconds: u64| format!("{}.{:03}000", milliseconds / 1000, milliseconds % 1000);
        let (begin, lasts) = (seconds(at), seconds(away.into()));
        text += &format!("{begin} s: host{host} {how} after {lasts} s\n");
        let (begin, other) = (seconds(at + 700), u64::from(drawn >> 8) % 4 + 1);
        text += &format!("{begin} s: host{other} is cut off for 0.300000 s\n");
    }
    Faults::of_text(&text).unwrap()
}

/// Runs the simulation for one seed.
///
/// # Errors
/// Describes the violation that the simulator found.
pub fn simulate(seed: u64) -> Result<(), String> {
    let options = Options {
        byzantine: None,
        seed,
        hosts: 4,
        faults: one_by_one(seed),
        beyond: false,
        at_most: Duration::from_secs(600),
        arguments: ["book", "400"].map(str::to_owned).to_vec(),
        draws_picture: false,
        outside: Recordings::new(),
        next: Some(&NEXT),
    };
    let report = run(&FORMER, &options, |_| {}, None);
    let [former, later] = EXECUTED.each_ref().map(|count| count.load(Relaxed));
    println!("executed {former} {later}, unread {}", UNREAD.load(Relaxed));
    report.found.map_or(Ok(()), Err)
}

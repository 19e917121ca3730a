//! Checks the manual's page on the costs of operations. Each operation runs on attributes of n and 10 n
//! elements, as a command that is executed, rolled back, executed again and applied by a follower.

cmsl_runtime::include!("costs");

use cmsl_runtime::limits::CallLimits;
use cmsl_runtime::object::{Environment, Service, Verdict, append_names};
use cmsl_runtime::thread::at_low_priority;
use std::process::Command;

const PAGE: &str = include_str!("../../../../docs/book/src/reference/costs.md");
const PROGRAM: &str = include_str!("costs.cmsl");
/// The lengths of the two arrays in the program.
const SIZES: [i32; 2] = [5_000, 50_000];
/// Set in the process whose instructions are counted.
const COUNTED: &str = "COSTS_ARE_COUNTED";

struct Operation {
    code: &'static str,
    case: i32,
    is_linear: bool,
}

/// Returns the operations in the page's tables, in the order of the program's cases.
fn operations() -> Vec<Operation> {
    let cases = || {
        PROGRAM
            .lines()
            .filter(|line| line.contains(" case ") && line.ends_with("break;"))
    };
    let mut operations = Vec::new();
    for row in PAGE.lines().filter(|line| line.starts_with("| `")) {
        for code in row.split('`').skip(1).step_by(2) {
            let case = cases().position(|case| case.contains(code));
            operations.push(Operation {
                code,
                case: case.unwrap_or_else(|| panic!("no case has `{code}`")) as i32,
                is_linear: row.ends_with("| n |"),
            });
        }
    }
    operations.sort_by_key(|operation| operation.case);
    let used: Vec<i32> = operations.iter().map(|operation| operation.case).collect();
    assert_eq!(used, Vec::from_iter(0..cases().count() as i32));
    operations
}

struct Replicas {
    leader: Box<dyn Service>,
    follower: Box<dyn Service>,
    environment: Environment,
}

impl Replicas {
    fn new(size: i32) -> Self {
        let blank = costs::program::client::PROGRAM.classes[0].blank;
        let mut replicas = Self {
            leader: blank(),
            follower: blank(),
            environment: Environment::isolated(0, 0),
        };
        let delta = replicas.execute(0, &[size]);
        replicas.commit(&delta);
        replicas
    }

    /// Executes the constructor or method with this position in the class, and returns its delta.
    fn execute(&mut self, position: usize, arguments: &[i32]) -> Vec<u8> {
        let (_, number) = costs::program::client::PROGRAM.classes[0].calls[position];
        let mut call = number.to_le_bytes().to_vec();
        call.extend(arguments.iter().flat_map(|argument| argument.to_le_bytes()));
        append_names(&mut call, None, number);
        let execution = self.leader.execute(&call, &self.environment);
        let reply = String::from_utf8_lossy(&execution.reply);
        assert_eq!(
            execution.verdict,
            Verdict::Completed,
            "{arguments:?}: {reply}"
        );
        execution.delta
    }

    fn commit(&mut self, delta: &[u8]) {
        self.follower.apply(delta).expect("the delta is valid");
        self.follower.discard_undo();
        self.leader.discard_undo();
    }

    /// Returns the size of the delta.
    fn perform(&mut self, operation: &Operation, round: i32) -> usize {
        let delta = self.execute(1, &[operation.case, round]);
        self.leader.undo();
        assert!(self.execute(1, &[operation.case, round]) == delta);
        self.commit(&delta);
        delta.len()
    }
}

#[test]
fn no_operation_logs_more_than_its_change() {
    let mut replicas = Replicas::new(SIZES[1]);
    for operation in operations() {
        let bytes = replicas.perform(&operation, 0);
        assert!(bytes <= 64, "`{}` logs {bytes} bytes", operation.code);
    }
    assert!(replicas.leader.freeze()() == replicas.follower.freeze()());
}

/// Replicas of two releases compare the deltas of the calls that all of them execute.
#[test]
fn slice_is_logged_as_in_release_0_3_0_until_cluster_version_4() {
    let slice = operations()
        .into_iter()
        .find(|it| it.code == "l = l.slice (1)");
    let [before, after] = [3, 4].map(|format_version| {
        let mut replicas = Replicas::new(SIZES[0]);
        replicas.environment.limits = CallLimits::DETERMINISTIC;
        replicas.environment.format_version = format_version;
        replicas.perform(slice.as_ref().unwrap(), 0)
    });
    assert!(before > 8 * 4_999 && after <= 64, "{before}, {after}");
}

/// A background thread starts again with other buffers once a snapshot exceeds 1 MiB.
#[test]
fn a_snapshot_is_the_same_on_a_background_thread() {
    let sizes = [100, 5_000, 14_000].map(|size| {
        let leader = Replicas::new(size).leader;
        let (snapshot, digest) = (leader.freeze()(), leader.hash());
        assert!(at_low_priority(leader.freeze()) == snapshot, "{size}");
        assert_eq!(at_low_priority(move || leader.hash()), digest, "{size}");
        snapshot.len() >> 20
    });
    assert_eq!(sizes, [0, 0, 1], "the sizes in MiB");
}

/// Valgrind writes the number of instructions to a new file each time that this returns.
#[inline(never)]
fn counted(work: &mut dyn FnMut()) {
    work();
}

fn perform_all() {
    for size in SIZES {
        let mut replicas = Replicas::new(size);
        for operation in operations() {
            // The first round may change the representation of the value.
            replicas.perform(&operation, 0);
            let rounds = if operation.is_linear { 1..=1 } else { 1..=40 };
            counted(&mut || {
                rounds
                    .clone()
                    .for_each(|round| _ = replicas.perform(&operation, round))
            });
        }
    }
}

#[test]
#[ignore = "needs valgrind"]
fn instructions_grow_as_documented() {
    if std::env::var_os(COUNTED).is_some() {
        return perform_all();
    }
    let folder = tempfile::tempdir().unwrap();
    let output = Command::new("valgrind")
        .args([
            "--tool=callgrind",
            "--collect-atstart=no",
            "--callgrind-out-file=count",
        ])
        .args([
            "--toggle-collect=costs::counted",
            "--dump-after=costs::counted",
        ])
        .arg(std::env::current_exe().unwrap())
        .args(["--ignored", "--exact", "instructions_grow_as_documented"])
        .env(COUNTED, "1")
        .current_dir(&folder)
        .output()
        .expect("valgrind should be installed");
    assert!(output.status.success(), "{output:?}");
    let instructions = |number: usize| -> f64 {
        let text = std::fs::read_to_string(folder.path().join(format!("count.{number}"))).unwrap();
        let total = text.lines().find_map(|line| line.strip_prefix("totals: "));
        total.unwrap().parse().unwrap()
    };
    let (operations, mut wrong) = (operations(), Vec::new());
    for (operation, number) in operations.iter().zip(1..) {
        let growth = instructions(operations.len() + number) / instructions(number);
        println!("{growth:5.2}  {}", operation.code);
        // At the larger size, a tree has one more level whose node a write must copy.
        if growth > if operation.is_linear { 11.0 } else { 1.5 } {
            wrong.push(operation.code);
        }
    }
    assert!(wrong.is_empty(), "{wrong:?}");
}

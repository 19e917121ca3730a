//! Compares the code that the compiler generates with hand-written Rust:
//!
//! ```sh
//! cargo bench -p embedded --bench kernels [-- NAME…]
//! ```
//!
//! Each kernel runs as Rust, as a CMSL function on its own variables, and as a server's method on the
//! server's attributes. The time of the method includes its undo record and its delta, but no network.
//! The three alternate, and each result is the fastest of several runs.

mod rust;

cmsl_runtime::include!("kernels");

use cmsl_runtime::client::Connector;
use cmsl_runtime::object::{Context, Environment, Outcome, Start, Verdict, append_names, run_main};
use kernels::program::{self, Objects, client::CODE, client::PROGRAM};
use std::hint::black_box;
use std::time::Instant;

const RUNS: usize = 7;

struct Kernel {
    name: &'static str,
    /// Whether it is a loop over arrays or lists, for which the goal is stricter.
    is_array_loop: bool,
    size: i32,
    rust: fn(usize) -> i64,
    cmsl: fn(i32, &mut Context<Objects>) -> Outcome<i64>,
}

macro_rules! kernels {
    ($($name:ident $function:ident $size:literal $is_array_loop:literal;)*) => {
        [$(Kernel {
            name: stringify!($name),
            is_array_loop: $is_array_loop,
            size: $size,
            rust: rust::$name,
            cmsl: program::$function,
        }),*]
    };
}

const KERNELS: [Kernel; 18] = kernels! {
    sieve kernel_sieve 10 true;
    matrix kernel_matrix 200 true;
    shell_sort kernel_shell_sort 100_000 true;
    knapsack kernel_knapsack 1000 true;
    nested_lists kernel_nested_lists 100 true;
    queue kernel_queue 1000 false;
    counts kernel_counts 300_000 false;
    groups kernel_groups 100_000 false;
    text kernel_text 300_000 false;
    split kernel_split 100_000 false;
    linked_list kernel_linked_list 50_000 false;
    search_tree kernel_search_tree 200_000 false;
    garbage kernel_garbage 200 false;
    virtual_calls kernel_virtual_calls 2000 false;
    bodies kernel_bodies 20_000 false;
    mandelbrot kernel_mandelbrot 400 false;
    recursion kernel_recursion 32 false;
    exceptions kernel_exceptions 1_000_000 false;
};

/// Returns the seconds that `run` takes, and its result.
fn timed(run: impl FnOnce() -> i64) -> (f64, i64) {
    let start = Instant::now();
    let result = run();
    (start.elapsed().as_secs_f64(), result)
}

fn locally(kernel: &Kernel) -> (f64, i64) {
    let start = Start {
        arguments: Vec::new(),
        connector: Connector::new(Vec::new()),
        seed: 0,
    };
    timed(|| {
        let mut result = 0;
        run_main(CODE, start, |cx| {
            result = (kernel.cmsl)(black_box(kernel.size), cx)?;
            Ok(0)
        });
        result
    })
}

fn in_a_server(kernel: &Kernel) -> (f64, i64) {
    let class = PROGRAM
        .class(&format!("on_{}", kernel.name))
        .expect("each kernel has a class");
    let mut server = (class.blank)();
    let mut execute = |place: usize, arguments: &[u8]| {
        let (_, number) = class.calls[place];
        let mut call = [&number.to_le_bytes(), arguments].concat();
        append_names(&mut call, None, number);
        let execution = server.execute(&call, &Environment::isolated(0, 0));
        server.discard_undo();
        let reply = String::from_utf8_lossy(&execution.reply);
        assert_eq!(
            execution.verdict,
            Verdict::Completed,
            "{}: {reply}",
            kernel.name
        );
        execution
            .reply
            .last_chunk()
            .copied()
            .map_or(0, i64::from_le_bytes)
    };
    execute(0, &[]);
    timed(|| execute(1, &kernel.size.to_le_bytes()))
}

/// Returns the seconds that the Rust version takes, and the ratios of the two CMSL versions to it.
fn measure(kernel: &Kernel) -> (f64, [f64; 2]) {
    let mut best = [f64::INFINITY; 3];
    for _ in 0..RUNS {
        let rust = timed(|| (kernel.rust)(black_box(kernel.size as usize)));
        for (best, (seconds, result)) in
            best.iter_mut()
                .zip([rust, locally(kernel), in_a_server(kernel)])
        {
            assert_eq!(result, rust.1, "the checksums of {} differ", kernel.name);
            *best = best.min(seconds);
        }
    }
    (best[0], [best[1] / best[0], best[2] / best[0]])
}

fn report() {
    let wanted: Vec<String> = std::env::args()
        .skip(1)
        .filter(|word| !word.starts_with('-'))
        .collect();
    let is_wanted =
        |kernel: &&Kernel| wanted.is_empty() || wanted.iter().any(|name| name == kernel.name);
    let (mut all, mut array_loops) = (Vec::new(), Vec::new());
    println!(
        "{:<16}{:>10}{:>10}{:>10}",
        "kernel", "Rust", "function", "method"
    );
    for kernel in KERNELS.iter().filter(is_wanted) {
        let (seconds, ratios @ [local, served]) = measure(kernel);
        println!(
            "{:<16}{:>7.1} ms{local:>10.2}{served:>10.2}",
            kernel.name,
            seconds * 1000.0
        );
        all.extend(ratios);
        array_loops.extend(ratios.iter().filter(|_| kernel.is_array_loop));
    }
    let mean =
        |ratios: &[f64]| (ratios.iter().map(|it| it.ln()).sum::<f64>() / ratios.len() as f64).exp();
    let worst = |ratios: &[f64]| ratios.iter().copied().fold(0.0, f64::max);
    println!(
        "geometric mean {:.2} (limit 2), worst {:.2} (limit 4)",
        mean(&all),
        worst(&all)
    );
    if !array_loops.is_empty() {
        let (mean, worst) = (mean(&array_loops), worst(&array_loops));
        println!("loops over arrays: geometric mean {mean:.2}, worst {worst:.2} (limit 2)");
    }
}

fn main() {
    let thread = cmsl_runtime::thread::spawn("kernels", report).expect("a thread can be started");
    thread.join().expect("all kernels ran");
}

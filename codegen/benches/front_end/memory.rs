//! Measures the front end's peak resident memory per line, for several program lengths.
//!
//! Each length runs in its own process, because Linux reports only the peak of a whole process.

use super::{compile, corpus};
use std::process::Command;

/// Program lengths, in lines.
const LENGTHS: [usize; 4] = [10_000, 20_000, 40_000, 80_000];

/// The flag with which the benchmark starts itself to measure one length.
pub const ARGUMENT: &str = "--memory-of";

/// Prints the line count and the peak memory for one length. Must run in its own process.
pub fn measure_one(lines: &str) -> Result<(), String> {
    let lines: usize = lines.parse().map_err(|_| "the length is not a number")?;
    let text = corpus::program(lines);
    let before = peak()?;
    compile(&text)?;
    println!("{} {}", corpus::filled(&text), peak()? - before);
    Ok(())
}

/// Prints the memory per line for each length.
pub fn measure() -> Result<(), String> {
    for lines in LENGTHS {
        let executable = std::env::current_exe().map_err(|why| why.to_string())?;
        let output = Command::new(executable)
            .args(["--bench", ARGUMENT, &lines.to_string()])
            .output()
            .map_err(|why| why.to_string())?;
        let said = String::from_utf8_lossy(&output.stdout);
        let mut numbers = said.split_whitespace().map(str::parse::<u64>);
        let (Some(Ok(lines)), Some(Ok(bytes))) = (numbers.next(), numbers.next()) else {
            return Err(format!("no memory measured for {lines} lines"));
        };
        println!(
            "{:>18} {:>10} bytes/line at {lines} lines",
            "memory",
            bytes / lines
        );
    }
    Ok(())
}

/// Returns the peak resident set size of this process, in bytes.
fn peak() -> Result<u64, String> {
    let status = std::fs::read_to_string("/proc/self/status").map_err(|why| why.to_string())?;
    let line = status.lines().find_map(|line| line.strip_prefix("VmHWM:"));
    let kib = line.and_then(|line| line.trim().strip_suffix("kB"));
    let kib: u64 = kib
        .and_then(|kib| kib.trim().parse().ok())
        .ok_or("/proc/self/status has no VmHWM line")?;
    Ok(kib * 1024)
}

//! Benchmarks that check CMSL's performance targets in one run.
//!
//! ```text
//! cargo bench -p cmsl-runtime -- [--json] [--only NAME,…] [--rounds N] [--seconds S] [--data DIR]
//! cargo bench -p cmsl-runtime -- --draw RESULTS.json
//! ```
//!
//! Each result is either a time, or the ratio of two measurements that alternate in the same run on
//! the same processors and file system. It is the median over the rounds, or the maximum for a
//! worst case. This program also serves as the kernel, the client and the load generator: it starts
//! itself with different arguments.

mod backoff;
mod blobs;
mod byzantine;
mod cluster;
mod compare;
mod delay;
mod etcd;
mod graphs;
mod grpc;
mod hosts;
mod load;
mod logical;
mod omnipaxos;
mod options;
mod peers;
mod process;
mod raw;
mod reads_any;
mod register;
mod report;
mod scale;
mod service;
mod stores;
mod timed;

use std::process::ExitCode;

use load::Offer;
use options::Options;
use report::Report;

fn main() -> ExitCode {
    cmsl_runtime::embed::host_if_asked(&service::PROGRAM);
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let words: Vec<&str> = arguments.iter().map(String::as_str).collect();
    let outcome = match words[..] {
        ["raw-echo"] => raw::echo_server(),
        ["raw-trips", address] => raw::trips(address),
        ["logical", ref rest @ ..] => logical::main(rest),
        ["omnipaxos", id, addresses, log] => omnipaxos::node::main(id, addresses, log),
        ["omnipaxos-load", address, offer] => {
            Offer::parse(offer).and_then(|offer| omnipaxos::load_main(address, offer))
        }
        ["etcd-load", address, offer] => {
            Offer::parse(offer).and_then(|offer| etcd::load_main(address, offer))
        }
        ["cmsl-load", address, method, key, offer] => {
            Offer::parse(offer).and_then(|offer| cluster::load_main([address, method, key], offer))
        }
        ["--draw", results, ..] => graphs::main(results.as_ref()),
        _ if !words.contains(&"--bench") => {
            eprintln!("run the benchmarks with: cargo bench -p cmsl-runtime -- --json");
            return ExitCode::SUCCESS;
        }
        _ => Options::parse(&words).and_then(|options| measure(&options)),
    };
    match outcome {
        Ok(()) => ExitCode::SUCCESS,
        Err(why) => {
            eprintln!("error: {why}");
            ExitCode::FAILURE
        }
    }
}

/// Runs the selected benchmarks and prints the results.
fn measure(options: &Options) -> Result<(), String> {
    let mut report = Report::new(options.json);
    process::need_taskset()?;
    let folder = process::scratch_folder(options)?;
    raw::measure(options, folder.path(), &mut report)?;
    if options.wants("stores") {
        stores::measure(options, folder.path(), &mut report)?;
    }
    if options.wants("latency") {
        compare::latency(options, folder.path(), &mut report)?;
    }
    if options.wants("encryption") {
        compare::encryption(options, folder.path(), &mut report)?;
    }
    if options.wants("durable") {
        peers::etcd(options, folder.path(), &mut report)?;
    }
    if options.wants("omnipaxos") {
        peers::omnipaxos(options, folder.path(), &mut report)?;
    }
    if options.wants("tail") {
        peers::tail(options, folder.path(), &mut report)?;
    }
    if options.wants("curves") {
        peers::curves(options, folder.path(), &mut report)?;
    }
    if options.wants("creation") {
        scale::creation(options, folder.path(), &mut report)?;
    }
    if options.wants("servers") {
        scale::servers(options, folder.path(), &mut report)?;
    }
    if options.wants("hosts") {
        scale::hosts(options, folder.path(), &mut report)?;
    }
    if options.wants("reads") {
        compare::reads(options, folder.path(), &mut report)?;
    }
    if options.wants("reads-any") {
        reads_any::measure(options, folder.path(), &mut report)?;
    }
    if options.wants("register") {
        register::measure(options, folder.path(), &mut report)?;
    }
    if options.wants("timed") {
        timed::measure(options, folder.path(), &mut report)?;
    }
    if options.wants("failover") {
        compare::fail_over(folder.path(), &mut report)?;
    }
    if options.wants("logical") {
        logical::measure(options, folder.path(), &mut report)?;
    }
    if options.wants("backoff") {
        backoff::measure(options, folder.path(), &mut report)?;
    }
    if options.wants("byzantine") {
        byzantine::measure(options, folder.path(), &mut report)?;
    }
    if options.wants("blobs") {
        blobs::measure(options, folder.path(), &mut report)?;
    }
    report.print();
    Ok(())
}

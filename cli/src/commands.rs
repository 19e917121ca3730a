//! Dispatches the command line to the subcommands, each of which has its own module.

mod build;
mod check;
mod clean;
mod completions;
mod deploy;
mod emit;
mod explain;
mod fmt;
mod lsp;
mod new;
mod openapi;
mod replicate;
mod run;
mod sim;
mod status;
mod test;

use crate::args::{Arguments, Command};
use crate::failure::exit;
use crate::say::print;
use clap::Parser as _;
use std::process::ExitCode;

/// Parses the arguments of the process, runs the subcommand and returns its exit status.
///
/// On invalid arguments, clap prints a message and exits the process with status 2.
pub fn main() -> ExitCode {
    let arguments = Arguments::parse();
    let outcome = match &arguments.command {
        Command::Run(run) => return run::run(run),
        Command::Sim(sim) => return sim::sim(sim),
        Command::Test(test) => return test::test(test),
        Command::Lsp(_) => return lsp::lsp(),
        Command::New(new) => new::new(new),
        Command::Check(check) => check::check(check),
        Command::Fmt(fmt) => fmt::fmt(fmt),
        Command::Emit(emit) => emit::emit(emit),
        Command::Openapi(openapi) => openapi::openapi(openapi),
        Command::Replicate(replicate) => replicate::replicate(replicate),
        Command::Build(build) => build::build(build),
        Command::Deploy(deploy) => deploy::deploy(deploy),
        Command::Status(status) => status::status(status),
        Command::Explain(explain) => explain::explain(explain),
        Command::Clean => clean::clean(),
        Command::Completions(completions) => completions::completions(completions),
    };
    match outcome {
        Ok(()) => ExitCode::SUCCESS,
        Err(failure) => {
            failure.report();
            exit(failure.status())
        }
    }
}

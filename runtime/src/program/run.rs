//! The entry point of an executable: runs `main` or a built-in command, depending on the arguments.

use super::inspect::{self, Inspection};
use super::{Local, help, lifeline};
use cmsl_base::identity::{HostId, Secret};
use cmsl_base::thread;
use cmsl_base::wall::random_bits;
use cmsl_client::contact::{CLUSTER_VARIABLE, Contact};
use cmsl_client::{Connector, Reached};
use cmsl_kernel::commands::compact::compact;
use cmsl_kernel::commands::rollback::rollback;
use cmsl_kernel::commands::{self, ClientKey, Command, CommandError, probe};
use cmsl_kernel::driver::with_priority;
use cmsl_kernel::host::build_of;
use cmsl_kernel::job::offer_methods;
use cmsl_kernel::options::KernelOptions;
use cmsl_kernel::options::arguments::NotRun;
use cmsl_kernel::{backup, driver};
use cmsl_object::log::Level;
use cmsl_object::{Program, Start};
use std::io::Write;

/// The exit status for an invalid command line.
const USAGE: i32 = 2;
/// The exit status when extern Rust code panics in `main`.
const PANICKED: i32 = 101;
/// The exit status for a failure outside of `main`.
pub(super) const RUNTIME_FAILURE: i32 = 125;

/// Runs the executable and exits the process.
///
/// The first argument selects a built-in command: `kernel`, `inspect`, or `sim` if that feature is
/// enabled. Otherwise `main` runs and receives all arguments unparsed, including `--help`; only a
/// leading `--` is removed. CMSL strings are UTF-8, so invalid bytes become U+FFFD.
pub fn run(program: &'static Program) -> ! {
    let arguments: Vec<String> = std::env::args_os()
        .skip(1)
        .map(|argument| argument.to_string_lossy().into_owned())
        .collect();
    offer_methods(program);
    let status = dispatch(program, arguments);
    // This flushes standard output unless another thread is blocked on it.
    std::process::exit(status)
}

fn dispatch(program: &'static Program, mut arguments: Vec<String>) -> i32 {
    let rest = arguments.get(1..).unwrap_or_default();
    match arguments.first().map(String::as_str) {
        Some("kernel") => kernel(program, &prefer_help(rest)),
        Some("inspect") => inspect(program, &prefer_help(rest)),
        #[cfg(feature = "sim")]
        Some("sim") => simulate(program, rest),
        first => {
            if first == Some("--") {
                arguments.remove(0);
            }
            main(program, arguments)
        }
    }
}

/// If `-h` or `--help` appears anywhere before `--`, reduces the arguments to the subcommand and
/// `--help`. Otherwise `kernel init --data --help` would create a cluster in a folder of that name.
fn prefer_help(arguments: &[String]) -> Vec<String> {
    let mut own = arguments.iter().take_while(|argument| *argument != "--");
    if !own.any(|argument| argument == "-h" || argument == "--help") {
        return arguments.to_vec();
    }
    let subcommand = arguments
        .first()
        .filter(|word| !word.starts_with('-') && *word != "help");
    let is_action =
        |word: &&String| subcommand.is_some_and(|it| it == "blob") && !word.starts_with('-');
    subcommand
        .into_iter()
        .chain(arguments.get(1).filter(is_action))
        .cloned()
        .chain(["--help".to_owned()])
        .collect()
}

fn main(program: &'static Program, arguments: Vec<String>) -> i32 {
    lifeline::hold();
    let connector = match std::env::var(CLUSTER_VARIABLE) {
        Ok(named) => match Contact::named(&named) {
            Ok(contact) => contact.connector(),
            Err(why) => return fail(CLUSTER_VARIABLE, &why, USAGE),
        },
        Err(_) => Connector::found_by(|| {
            let cluster = Local::start(1)?;
            Ok(Reached {
                addresses: cluster.addresses(),
                keep: Box::new(cluster),
            })
        }),
    };
    let start = Start {
        arguments,
        connector: connector.clone(),
        seed: random_bits(),
    };
    let status = match thread::spawn("main", move || (program.main)(start)) {
        // The panic hook has already printed the message.
        Ok(running) => running.join().unwrap_or(PANICKED),
        Err(why) => fail("main", &why.to_string(), RUNTIME_FAILURE),
    };
    connector.end();
    status
}

fn kernel(program: &'static Program, arguments: &[String]) -> i32 {
    let command = match commands::parse(program.name, arguments) {
        Ok(command) => command,
        Err(not_run) => return explain(program, not_run),
    };
    let line = |text: String| help::print(&format!("{text}\n"));
    let secret = |text: String| help::print_secret(&text);
    match command {
        Command::Host(options) => host(program, &options),
        Command::Invite {
            name,
            replaces,
            data,
        } => {
            let invitation = commands::invite(&data, &name, replaces.as_deref());
            finish("kernel invite", invitation.map(secret))
        }
        Command::Admit { name, change, data } => {
            let command = match change {
                ClientKey::New | ClientKey::NewReadOnly => "kernel invite",
                ClientKey::Rotated => "kernel rotate",
            };
            finish(command, commands::admit(&data, &name, change).map(secret))
        }
        Command::Tolerance(wanted, cluster) => {
            let summary = commands::set_tolerance(&cluster, &wanted);
            finish("kernel tolerance", summary.map(line))
        }
        Command::Rebalance(servers, cluster) => {
            let summary = commands::rebalance(&cluster, &servers);
            finish("kernel rebalance", summary.map(line))
        }
        Command::RequestIds(server, mebibytes, cluster) => {
            let summary = commands::set_request_ids(&cluster, &server, mebibytes);
            finish("kernel request-ids", summary.map(line))
        }
        Command::Decide(decision, cluster) => finish(
            "kernel decide",
            commands::decide(&cluster, decision).map(line),
        ),
        Command::Readmit(server, cluster, confirmation) => finish(
            "kernel readmit",
            commands::readmit(&cluster, &server, confirmation).map(line),
        ),
        Command::Token(command, cluster) => {
            let print = |list: String| match &command.secret {
                Some(text) => secret(format!("{text}\n")),
                None => help::print(&list),
            };
            finish(
                "kernel token",
                commands::token(&cluster, &command).map(print),
            )
        }
        Command::Blob(command, cluster) => {
            let text = commands::blob(program, &cluster, &command);
            finish("kernel blob", text.map(|text| help::print(&text)))
        }
        Command::Keys(cluster, shown) => {
            let keys = commands::list_keys(&cluster, shown);
            finish("kernel keys", keys.map(|text| help::print(&text)))
        }
        Command::Rotate(data, shared) => {
            finish("kernel rotate", commands::rotate(&data, shared).map(line))
        }
        Command::Finalize(cluster) => {
            finish("kernel finalize", commands::finalize(&cluster).map(line))
        }
        Command::RequireKeys { data } => {
            finish("kernel remove", commands::require_keys(&data).map(|()| 0))
        }
        Command::Discard(what, data) => {
            finish("kernel remove", commands::discard(&data, &what).map(line))
        }
        Command::Remove { name, data } => {
            let advise =
                |()| help::print(&commands::obstacles_to_removal(&data, &name).unwrap_or_default());
            finish("kernel remove", commands::remove(&data, &name).map(advise))
        }
        Command::Status { data, shown } => {
            let status = commands::status(&data, shown);
            finish("kernel status", status.map(|text| help::print(&text)))
        }
        Command::Check(check, data) => finish("kernel status", check.run(&data).map(|()| 0)),
        Command::Prestop(what, data) => finish("kernel prestop", what.run(&data).map(|()| 0)),
        Command::Backup {
            file,
            cluster,
            options,
        } => {
            let summary = backup::reported(&cluster, &options, || {
                backup::backup(program, &file, &cluster, &options)
            });
            finish("kernel backup", summary.map(line))
        }
        Command::BackupInto(folder, keep, cluster, options) => {
            let summary = backup::reported(&cluster, &options, || {
                backup::backup_into(program, &folder, keep, &cluster, &options)
            });
            finish("kernel backup", summary.map(line))
        }
        Command::Rescue(options) => {
            finish("kernel rescue", backup::rescue(program, options).map(line))
        }
        Command::Restore { file, host, tokens } => {
            let summary = backup::restore(program, &file, &host, tokens);
            finish("kernel restore", summary.map(line))
        }
        Command::VerifyFile(file) => finish(
            "kernel verify",
            backup::verify_file(program, &file).map(line),
        ),
        Command::VerifyCluster(cluster, wait) => finish(
            "kernel verify",
            backup::verify_cluster(program, &cluster, wait).map(line),
        ),
        Command::Dump(servers, source) => {
            let dumped = backup::dump(program, servers, &source);
            finish("kernel dump", dumped.map(|()| 0))
        }
        Command::Load(options, cluster) => {
            let summary = commands::load(program, cluster, options);
            finish("kernel load", summary.map(line))
        }
        Command::Delete(server, cluster, confirmation) => {
            let summary = commands::delete(&cluster, &server, confirmation);
            finish("kernel delete", summary.map(line))
        }
        Command::ProbeListen(address) => {
            let listens = |address: &str| _ = line(format!("listening {address}"));
            finish("kernel probe", probe::listen(&address, listens).map(|()| 0))
        }
        Command::ProbeConnect(addresses) => {
            finish("kernel probe", probe::connect(&addresses).map(|()| 0))
        }
        Command::AbandonTimers(server, cluster) => finish(
            "kernel abandon",
            commands::abandon_timers(&cluster, &server).map(line),
        ),
        Command::Abandon {
            server,
            cluster,
            mode,
        } => {
            let summary = commands::abandon(&cluster, &server, mode);
            finish("kernel abandon", summary.map(line))
        }
        Command::ResetClock(cluster) => {
            let summary = commands::reset_clock(&cluster);
            finish("kernel reset-clock", summary.map(line))
        }
        Command::Rollback(cluster, confirmation) => {
            let summary = rollback(program, &cluster, confirmation);
            finish("kernel rollback", summary.map(line))
        }
        Command::Keygen(file) => finish("kernel keygen", commands::keygen(&file).map(line)),
        Command::Configure(options) => finish(
            "kernel configure",
            commands::configure(program, &options).map(line),
        ),
        Command::Renew(file) => finish("kernel renew", commands::renew(&file).map(line)),
        Command::Introduce(data) => {
            finish("kernel introduce", commands::introduce(&data).map(line))
        }
        Command::BuildId => line(format!(
            "{:016x} {}",
            build_of(program.fingerprint, program.classes),
            program.name
        )),
        Command::AdmitSigned(name, operator) => {
            let key = Secret::generate().map_err(CommandError::NoRandomness);
            finish(
                "kernel invite",
                key.and_then(|key| operator.admit(&name, &key)).map(secret),
            )
        }
        Command::RemoveSigned(name, operator) => {
            finish("kernel remove", operator.remove(&name).map(|()| 0))
        }
        Command::StatusSigned(operator, shown) => {
            let status = operator
                .contact()
                .and_then(|it| commands::status_with(&it, shown, HostId(0)));
            finish("kernel status", status.map(|text| help::print(&text)))
        }
        Command::Compact(cluster) => finish("kernel compact", compact(&cluster).map(line)),
    }
}

/// Runs a host until it is stopped.
fn host(program: &'static Program, options: &KernelOptions) -> i32 {
    match driver::run(program, options) {
        Ok(()) => 0,
        Err(error) => {
            let line = format!("kernel {}: {error}", options.name);
            let _ = writeln!(std::io::stderr(), "{}", with_priority(Level::Error, &line));
            RUNTIME_FAILURE
        }
    }
}

fn inspect(program: &Program, arguments: &[String]) -> i32 {
    match Inspection::parse(arguments) {
        Ok(inspection) => finish("inspect", inspect::run(program, &inspection).map(|()| 0)),
        Err(not_run) => explain(program, not_run),
    }
}

#[cfg(feature = "sim")]
fn simulate(program: &'static Program, arguments: &[String]) -> i32 {
    use super::simulate::{SimOptions, simulate};
    match SimOptions::parse(arguments) {
        Ok(options) => simulate(program, options).unwrap_or_else(|why| fail("sim", &why, USAGE)),
        Err(not_run) => explain(program, not_run),
    }
}

/// Returns the exit status of a command, after printing its error if it failed.
fn finish(command: &str, status: Result<i32, impl ToString>) -> i32 {
    status.unwrap_or_else(|why| fail(command, &why.to_string(), RUNTIME_FAILURE))
}

/// Prints the requested help, or a usage error, and returns the exit status.
fn explain(program: &Program, not_run: NotRun) -> i32 {
    match not_run {
        NotRun::Help(text) => help::print(&help::with_executable(program, &text)),
        NotRun::Invalid {
            command,
            message,
            usage,
        } => {
            let hint = format!("Usage: {usage}\nRun `BIN {command} --help` for details.");
            let hint = help::with_executable(program, &hint);
            fail(&command, &format!("{message}\n{hint}"), USAGE)
        }
    }
}

pub(super) fn fail(who: &str, why: &str, status: i32) -> i32 {
    // If stderr is closed, the exit status still reports the failure.
    let _ = writeln!(std::io::stderr(), "{who}: {why}");
    status
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn help_flag_is_never_the_value_of_an_option() {
        let parse = |line: &str| {
            let words: Vec<String> = line.split(' ').map(str::to_owned).collect();
            commands::parse("store", &prefer_help(&words))
        };
        for line in [
            "init --listen 127.0.0.1:4000 --data --help",
            "invite --data d --client -h",
            "status --bogus -h",
            "--name -h",
            "help --help",
        ] {
            assert!(matches!(parse(line), Err(NotRun::Help(_))), "{line}");
        }
        let for_main = parse("run --data d --main -- --help");
        assert!(!matches!(for_main, Err(NotRun::Help(_))));
    }
}

//! What an executable does with its arguments: main, a host's kernel, or a look at replicas.

use super::inspect::{self, Look};
use super::{Local, Program, Start, help, lifeline};
use crate::client::{Connector, Reached};
use crate::contact::Contact;
use crate::kernel::commands::{self, Command};
use crate::kernel::compact::compact;
use crate::kernel::driver;
use crate::kernel::options::{self, KernelOptions};
use crate::kernel::rollback::rollback;
use crate::kernel::{backup, remedies};
use crate::thread;
use crate::wall::random_bits;
use std::io::Write;

/// The exit status of wrong usage.
const USAGE: i32 = 2;
/// The exit status of a main that embedding Rust code ended by a panic.
const PANICKED: i32 = 101;
/// The exit status of a failure around main.
const AROUND_MAIN: i32 = 125;
/// Where main finds its cluster: addresses of kernels, separated by commas, the nearest first; or
/// the file that a program on another machine has.
pub const CLUSTER_VARIABLE: &str = "CMSL_CLUSTER";

/// Runs the program as its first argument says: `kernel` the kernel of a host, `inspect` a look at
/// the replicas of a server, anything else main, which gets all arguments (those after `--`, if
/// that comes first). Ends the process.
pub fn run(program: &'static Program) -> ! {
    let arguments: Vec<String> = std::env::args_os()
        .skip(1)
        .map(|argument| argument.to_string_lossy().into_owned())
        .collect();
    let status = match help::asked_for(program, &arguments) {
        Some(text) => help::print(&text),
        None => obey(program, arguments),
    };
    // This flushes standard output unless another thread is blocked on it.
    std::process::exit(status)
}

fn obey(program: &'static Program, mut arguments: Vec<String>) -> i32 {
    let rest = arguments.get(1..).unwrap_or_default();
    match arguments.first().map(String::as_str) {
        Some("kernel") => kernel(program, rest),
        Some("inspect") => look(program, rest),
        #[cfg(feature = "sim")]
        Some("sim") => match super::simulate::simulate(program, rest) {
            Ok(status) => status,
            Err(why) => complain("sim", &why, USAGE),
        },
        first => {
            if first == Some("--") {
                arguments.remove(0);
            }
            main(program, arguments)
        }
    }
}

fn main(program: &'static Program, arguments: Vec<String>) -> i32 {
    lifeline::hold();
    let connector = match std::env::var(CLUSTER_VARIABLE) {
        Ok(named) => match Contact::named(&named) {
            Ok(contact) => contact.connector(),
            Err(why) => return complain(CLUSTER_VARIABLE, &why, USAGE),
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
        // A panic of embedding Rust code has been reported.
        Ok(running) => running.join().unwrap_or(PANICKED),
        Err(why) => complain("main", &why.to_string(), AROUND_MAIN),
    };
    connector.end();
    status
}

fn kernel(program: &'static Program, arguments: &[String]) -> i32 {
    let options = match commands::parse(program.name, arguments) {
        None => KernelOptions::parse(arguments).map_err(|why| (why, options::USAGE)),
        Some(Ok(Command::Host(options))) => Ok(*options),
        Some(Ok(Command::Invite {
            name,
            replaces,
            data,
        })) => {
            return match commands::invite(&data, &name, replaces.as_deref()) {
                Ok(invitation) => help::print_secret(&invitation),
                Err(why) => complain("kernel invite", &why, AROUND_MAIN),
            };
        }
        Some(Ok(Command::Admit { name, data })) => {
            return match commands::admit(&data, &name) {
                Ok(file) => help::print_secret(&file),
                Err(why) => complain("kernel invite", &why, AROUND_MAIN),
            };
        }
        Some(Ok(Command::RequireKeys { data })) => {
            return match commands::require_keys(&data) {
                Ok(()) => 0,
                Err(why) => complain("kernel remove", &why, AROUND_MAIN),
            };
        }
        Some(Ok(Command::Remove { name, data })) => {
            return match commands::remove(&data, &name) {
                Ok(()) => 0,
                Err(why) => complain("kernel remove", &why, AROUND_MAIN),
            };
        }
        Some(Ok(Command::Status { data, shown })) => {
            return match commands::status(&data, shown) {
                Ok(status) => help::print(&status),
                Err(why) => complain("kernel status", &why, AROUND_MAIN),
            };
        }
        Some(Ok(Command::Backup {
            file,
            cluster,
            servers,
        })) => {
            let made = backup::backup(program, (&file, &cluster), &servers);
            return tell("kernel backup", made);
        }
        Some(Ok(Command::Restore { file, host })) => {
            return tell("kernel restore", backup::restore(program, &file, &host));
        }
        Some(Ok(Command::Abandon { server, cluster })) => {
            return tell("kernel abandon", remedies::abandon(&cluster, &server));
        }
        Some(Ok(Command::ResetClock(cluster))) => {
            return tell("kernel reset-clock", remedies::reset_clock(&cluster));
        }
        Some(Ok(Command::Rollback(cluster, pre_vote))) => {
            return tell("kernel rollback", rollback(program, &cluster, pre_vote));
        }
        Some(Ok(Command::Compact(cluster))) => return tell("kernel compact", compact(&cluster)),
        Some(Err(why)) => Err((why, commands::USAGE)),
    };
    match options {
        Ok(options) => host(program, &options),
        Err((why, usage)) => misused(program, "kernel", &why, usage),
    }
}

/// Runs a host until it is told to end.
fn host(program: &'static Program, options: &KernelOptions) -> i32 {
    match driver::run(program, options) {
        Ok(()) => 0,
        Err(error) => complain(
            &format!("kernel {}", options.name),
            &error.to_string(),
            AROUND_MAIN,
        ),
    }
}

/// Says what was done, or why it was not.
fn tell(who: &str, done: Result<String, impl ToString>) -> i32 {
    match done {
        Ok(done) => help::print(&format!("{done}\n")),
        Err(why) => complain(who, &why.to_string(), AROUND_MAIN),
    }
}

fn look(program: &Program, arguments: &[String]) -> i32 {
    let look = match Look::parse(arguments) {
        Ok(look) => look,
        Err(why) => return misused(program, "inspect", &why, inspect::USAGE),
    };
    match inspect::run(program, &look) {
        Ok(()) => 0,
        Err(why) => complain("inspect", &why, AROUND_MAIN),
    }
}

fn misused(program: &Program, command: &str, why: &str, usage: &str) -> i32 {
    let text = help::correction(program, command, why, usage);
    complain(command, &text, USAGE)
}

fn complain(who: &str, why: &str, status: i32) -> i32 {
    // Where nobody can read it, the status still tells.
    let _ = writeln!(std::io::stderr(), "{who}: {why}");
    status
}

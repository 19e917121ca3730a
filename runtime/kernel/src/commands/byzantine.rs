//! The command lines that only a Byzantine cluster has: their syntax and their validation.

use std::path::{Path, PathBuf};

use clap::{Arg, ArgMatches};

use super::configure::{Configure, Introduced};
use super::operator::Operator;
use super::syntax::admin_command;
use super::{Command, positional};
use crate::options::arguments::{is_set, option, required, switch, value};
use cmsl_base::identity::{CONFIGURED_HOSTS_MAX, Configuration, Trust};

/// Returns the options with which `init` and `restore` prepare a host of a Byzantine cluster.
pub(super) fn new_host_options() -> [Arg; 2] {
    let tolerance = "Join a Byzantine cluster, in which T of at least 3T + 1 hosts may\n\
                     lie. Prints NAME=ADDRESS/KEY for `configure`";
    let operator = "With --byzantine: the public key that `keygen` printed";
    [
        option("byzantine", "T", tolerance),
        option("operator", "PUBLIC", operator),
    ]
}

pub(super) fn trust_copy() -> Arg {
    let help = "In a Byzantine cluster: let a copied data folder vote. Only for a\n\
                complete copy of a stopped host that will never run again";
    switch("trust-copy", help)
}

pub(super) fn operator_key() -> Arg {
    option(
        "key",
        "FILE",
        "The operator key of a Byzantine cluster, which `keygen` wrote",
    )
}

pub(super) fn subcommands() -> [clap::Command; 5] {
    let file = |help| Arg::new("FILE").required(true).help(help);
    let about = "Create the operator key of a Byzantine cluster, and print its public key";
    let keygen = admin_command("keygen", about, &["BIN kernel keygen FILE"])
        .arg(file("The file to create. Keep it off the hosts"));
    let about = "Update the hosts and their keys in a key file";
    let renew = admin_command("renew", about, &["BIN kernel renew FILE"])
        .arg(file("The key file of a client or of the operator"));
    let about = "Print the id of this build, and the name of the program";
    let build_id = admin_command("build-id", about, &["BIN kernel build-id"]);
    let about = "Print NAME=ADDRESS/KEY of a host of a Byzantine cluster";
    let introduce = admin_command("introduce", about, &["BIN kernel introduce --data DIR"])
        .arg(option("data", "DIR", "The host's data folder").required(true));
    [keygen, introduce, configure(), renew, build_id]
}

fn configure() -> clap::Command {
    let about = "Start a Byzantine cluster, replace one of its hosts, or upgrade its program";
    let forms = [
        "BIN kernel configure --key FILE --hosts NAME=ADDRESS/KEY,… [--byzantine T] [--backup FILE]",
        "BIN kernel configure --key FILE [--replace NAME=ADDRESS/KEY] [--program EXECUTABLE]",
    ];
    let hosts = "All hosts of a new cluster, as `init` printed them";
    let tolerance =
        "The --byzantine of those hosts (default: the highest that their\nnumber allows)";
    let replace = "A new host, as `init` printed it, in place of the host of that\n\
                   name. With the old key, only the address changes";
    let program = "The executable that the hosts are to run. Calls wait until\n\
                   enough hosts have been restarted with it";
    admin_command("configure", about, &forms)
        .arg(operator_key().required(true))
        .arg(option("hosts", "NAME=ADDRESS/KEY,…", hosts))
        .arg(option("byzantine", "T", tolerance))
        .arg(option(
            "backup",
            "FILE",
            "The backup that those hosts have restored",
        ))
        .arg(option("replace", "NAME=ADDRESS/KEY", replace))
        .arg(option("program", "EXECUTABLE", program))
        .after_help("If the command is interrupted, run it again.")
}

fn tolerance(matches: &ArgMatches) -> Result<Option<u16>, String> {
    let most = (CONFIGURED_HOSTS_MAX - 1) / 3;
    let parse = |text: &str| {
        let is_valid = |it: &u16| *it > 0 && Configuration::hosts_min(*it) <= CONFIGURED_HOSTS_MAX;
        let why = || format!("--byzantine {text}: not a number of faulty hosts from 1 to {most}");
        text.parse().ok().filter(is_valid).ok_or_else(why)
    };
    value(matches, "byzantine").map(parse).transpose()
}

/// Returns the root of trust of a new host, or `None` if its cluster is not Byzantine.
pub(super) fn new_trust(matches: &ArgMatches) -> Result<Option<Trust>, String> {
    let tolerance = match (tolerance(matches)?, value(matches, "operator")) {
        (None, None) => return Ok(None),
        (None, Some(_)) => return Err("--operator is for a host with --byzantine".to_owned()),
        (Some(tolerance), _) => tolerance,
    };
    refuse_ordinary_options(matches)?;
    let operator = required(matches, "operator")?;
    let why = |_| format!("--operator {operator}: not a public key, as `kernel keygen` prints it");
    Ok(Some(Trust {
        operator: operator.trim().parse().map_err(why)?,
        tolerance,
        configuration: None,
    }))
}

/// Rejects the options of a host that would let it act without the operator.
pub(super) fn refuse_ordinary_options(matches: &ArgMatches) -> Result<(), String> {
    if value(matches, "replace-after").is_some() {
        return Err(
            "--replace-after does not apply to a Byzantine cluster, whose hosts only \
                    `kernel configure` replaces"
                .to_owned(),
        );
    }
    if is_set(matches, "main") {
        return Err(
            "--main does not apply to a Byzantine cluster: `main` needs a client key, \
                    which no host should have"
                .to_owned(),
        );
    }
    Ok(())
}

/// Returns the operator key that `--key` names, if it is given.
pub(super) fn operator(matches: &ArgMatches) -> Result<Option<Box<Operator>>, String> {
    if value(matches, "key").is_some()
        && value(matches, "data")
            .or(value(matches, "cluster"))
            .is_some()
    {
        return Err("--key replaces --data and --cluster".to_owned());
    }
    let read = |path| Operator::read(Path::new(path)).map(Box::new);
    value(matches, "key").map(read).transpose()
}

pub(super) fn convert(name: &str, matches: &ArgMatches) -> Result<Command, String> {
    Ok(match name {
        "keygen" => Command::Keygen(positional(matches, "FILE")?.into()),
        "renew" => Command::Renew(positional(matches, "FILE")?.into()),
        "introduce" => Command::Introduce(required(matches, "data")?.into()),
        "build-id" => Command::BuildId,
        "configure" => Command::Configure(Box::new(configure_options(matches)?)),
        other => return Err(format!("unknown command {other}")),
    })
}

fn configure_options(matches: &ArgMatches) -> Result<Configure, String> {
    let list = value(matches, "hosts").unwrap_or_default();
    let items = list
        .split(|c: char| c == ',' || c.is_whitespace())
        .filter(|it| !it.is_empty());
    let hosts: Result<Vec<Introduced>, String> = items.map(str::parse).collect();
    let replace = value(matches, "replace").map(str::parse).transpose();
    let options = Configure {
        key: required(matches, "key")?.into(),
        hosts: hosts.map_err(|why| format!("--hosts: {why}"))?,
        tolerance: tolerance(matches)?,
        backup: value(matches, "backup").map(PathBuf::from),
        replace: replace.map_err(|why| format!("--replace: {why}"))?,
        program: value(matches, "program").map(PathBuf::from),
    };
    match (value(matches, "hosts"), options.hosts.is_empty()) {
        (Some(_), true) => Err("--hosts is empty".to_owned()),
        (Some(_), _) if options.replace.is_some() => {
            Err("--hosts and --replace exclude each other".to_owned())
        }
        (None, _) if options.tolerance.is_some() || options.backup.is_some() => {
            Err("--byzantine and --backup are for a new cluster, with --hosts".to_owned())
        }
        _ => Ok(options),
    }
}

//! The command line of `kernel blob`.

use super::super::syntax::cluster_command;
use super::super::{Command as Parsed, cluster, cluster_to_read, positional};
use super::{BlobAction, BlobCommand};
use crate::options::arguments::{NEXT_USAGE_LINE, command, option, usage, value};
use clap::{Arg, ArgMatches, Command};
use std::path::PathBuf;

pub(in crate::commands) fn subcommand() -> Command {
    let on_store = |name, about, form| {
        let store = Arg::new("STORE")
            .required(true)
            .help("The name or number of the blob store");
        cluster_command(name, about, form)
            .arg(store)
            .mut_arg("key", |key| key.hide(true))
    };
    let name = || Arg::new("NAME").required(true).help("The name of the blob");
    let subcommands = [
        on_store(
            "put",
            "Store a file as a blob, and then replace any blob of that name in one step",
            "BIN kernel blob put STORE NAME [FILE] (--data FOLDER | --cluster CLUSTER) [--tolerance T]",
        )
        .args([
            name(),
            Arg::new("FILE").help("The file to read. Without it, or with -, standard input"),
            option("tolerance", "T", "If the store does not exist, create it with this tolerance"),
        ]),
        on_store(
            "get",
            "Write a blob to a file",
            "BIN kernel blob get STORE NAME [FILE] (--data FOLDER | --cluster CLUSTER)",
        )
        .args([name(), Arg::new("FILE").help("The file to write. Without it, or with -, standard output")]),
        on_store(
            "list",
            "Print the size and the name of each blob, separated by a tab",
            "BIN kernel blob list STORE (--data FOLDER | --cluster CLUSTER)",
        ),
        on_store("remove", "Remove a blob", "BIN kernel blob remove STORE NAME (--data FOLDER | --cluster CLUSTER)").arg(name()),
        on_store(
            "scrub",
            "Verify all fragments now, and have damaged ones rebuilt",
            "BIN kernel blob scrub STORE (--data FOLDER | --cluster CLUSTER)",
        ),
    ];
    let forms = subcommands.each_ref().map(usage).join(NEXT_USAGE_LINE);
    command("blob", "Store, fetch, list or remove blobs", &[&forms]).subcommands(subcommands)
}

pub(in crate::commands) fn convert(matches: &ArgMatches) -> Result<Parsed, String> {
    let (action, matches) = matches
        .subcommand()
        .ok_or("put, get, list, remove or scrub is missing")?;
    let name = || positional(matches, "NAME").map(str::to_owned);
    let file = value(matches, "FILE")
        .filter(|file| *file != "-")
        .map(PathBuf::from);
    let number = |text: &str| {
        text.parse()
            .map_err(|_| format!("--tolerance {text}: not a whole number of 0 or more"))
    };
    let action = match action {
        "put" => BlobAction::Put {
            name: name()?,
            file,
            tolerance: value(matches, "tolerance").map(number).transpose()?,
        },
        "get" => BlobAction::Get {
            name: name()?,
            file,
        },
        "list" => BlobAction::List,
        "remove" => BlobAction::Remove(name()?),
        _ => BlobAction::Scrub,
    };
    let cluster = match action {
        BlobAction::Get { .. } | BlobAction::List => cluster_to_read(matches)?,
        BlobAction::Put { .. } | BlobAction::Remove(_) | BlobAction::Scrub => cluster(matches)?,
    };
    let store = positional(matches, "STORE")?.to_owned();
    Ok(Parsed::Blob(BlobCommand { store, action }, cluster))
}

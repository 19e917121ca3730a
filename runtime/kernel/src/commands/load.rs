//! `kernel load`: creates the servers of a dump in a running cluster.
//!
//! The whole dump is checked before the cluster changes. The servers are then created without names, receive
//! their states, and are [published](crate::directory) in one step. Their timers start last.

use super::CommandError;
use super::polling::status_of;
use crate::admin::progress::Progress;
use crate::admin::wait::ServerWait;
use crate::backup::{contents_text, directory_of, listed};
use crate::directory::Catalogue;
use crate::options::arguments::{is_set, option, switch, value};
use crate::replication::{load_model, obstacle_to_load};
use clap::{Arg, ArgMatches};
use cmsl_base::identity::{HostId, HostInfo, LOAD_VERSION, Replication, ServerId};
use cmsl_base::wire::Wire;
use cmsl_client::blob::Query;
use cmsl_client::call::directory::DirectoryCall;
use cmsl_client::call::keyed::partition_call;
use cmsl_client::call::load::{INSTALL, LOAD, LoadStep, PIECE_BYTES_MAX, begin_call};
use cmsl_client::contact::Contact;
use cmsl_client::{BlobId, CallError, Client, Connector, ServerSpec};
use cmsl_net::status::size_text;
use cmsl_object::dump::{self, Contents, Destination, Listed, Timers};
use cmsl_object::output::log_line;
use cmsl_object::{Program, blob_error_text};
use std::collections::BTreeSet;
use std::fs::File;
use std::io::{self, BufRead, BufReader};
use std::path::PathBuf;
use std::time::Duration;

/// Time limit for one call. An installation takes time in proportion to the state.
const PATIENCE: Duration = Duration::from_secs(3600);

/// The arguments of `kernel load`.
#[derive(Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Load {
    /// `None` stands for standard input.
    file: Option<PathBuf>,
    name: Option<String>,
    tolerance: Option<u32>,
    protocol: Option<Replication>,
    timers: Timers,
}

pub(super) fn subcommand() -> clap::Command {
    let about = "Create the servers of a dump. Existing servers are never changed";
    let form = "BIN kernel load FILE (--data FOLDER | --cluster CLUSTER | --key FILE) [--start-timers]\n                       [--name NAME] [--tolerance T] [--protocol PROTOCOL]";
    super::syntax::cluster_command("load", about, form).args([
        Arg::new("FILE")
            .required(true)
            .help("The output of `dump`, or - for standard input"),
        switch(
            "start-timers",
            "Load the timers too. Those that are overdue run at once",
        ),
        option("name", "NAME", "Another name for the dump's only server"),
        option("tolerance", "T", "Another tolerance for all servers"),
        option("protocol", "PROTOCOL", "Another protocol for all servers"),
    ])
}

impl Load {
    pub(super) fn from_matches(matches: &ArgMatches) -> Result<Self, String> {
        let tolerance = |text: &str| {
            (text.parse())
                .map_err(|_| format!("--tolerance {text}: not a whole number of 0 or more"))
        };
        let protocol = |text| {
            Replication::named(text).ok_or_else(|| format!("--protocol {text}: no such protocol"))
        };
        Ok(Self {
            file: Some(super::positional(matches, "FILE")?)
                .filter(|it| *it != "-")
                .map(PathBuf::from),
            name: value(matches, "name").map(str::to_owned),
            tolerance: value(matches, "tolerance").map(tolerance).transpose()?,
            protocol: value(matches, "protocol").map(protocol).transpose()?,
            timers: match is_set(matches, "start-timers") {
                true => Timers::Start,
                false => Timers::LeaveOut,
            },
        })
    }

    fn open(&self) -> Result<(Box<dyn BufRead>, Option<u64>), CommandError> {
        let Some(path) = &self.file else {
            return Ok((Box::new(io::stdin().lock()), None));
        };
        let file = File::open(path).map_err(|why| CommandError::File(path.clone(), why))?;
        let size = file.metadata().ok().map(|about| about.len());
        Ok((Box::new(BufReader::with_capacity(1 << 20, file)), size))
    }
}

/// Loads a dump. Returns a line for each new server, and a summary.
///
/// # Errors
/// Fails if the dump is invalid, or the cluster cannot take its servers. The message says whether anything was
/// loaded.
pub fn load(
    program: &'static Program,
    cluster: Box<Contact>,
    options: Load,
) -> Result<String, CommandError> {
    // Invariants are code of the program, which expects the stack of a runtime thread.
    let running = cmsl_base::thread::spawn("load", move || run(program, &cluster, &options));
    let running =
        running.map_err(|why| CommandError::Refused(format!("cannot start a thread: {why}")))?;
    running
        .join()
        .unwrap_or_else(|panic| std::panic::resume_unwind(panic))
}

fn nothing_loaded(why: impl std::fmt::Display) -> CommandError {
    CommandError::Refused(format!("{why}\nNothing was loaded."))
}

fn run(program: &Program, cluster: &Contact, options: &Load) -> Result<String, CommandError> {
    let (mut input, size) = options.open()?;
    let mut target = Target::find(program, cluster)?;
    let mut progress = Progress::labelled("reading", size);
    let read = dump::read(
        program,
        &mut input,
        &mut target,
        options.timers,
        &mut |bytes| progress.add(bytes),
    );
    drop(progress);
    let mut contents = read.map_err(nothing_loaded)?;
    let specs = target.specs(&contents, options).map_err(nothing_loaded)?;
    let (bytes, objects) = (contents.bytes() as u64, contents.object_count());
    let (mut progress, mut checked) = (Progress::labelled("checking", Some(bytes)), 0.0);
    let checked = contents.check(&mut || {
        checked += bytes as f64 / objects as f64;
        progress.advance_to(checked as u64);
    });
    drop(progress);
    checked.map_err(nothing_loaded)?;
    let servers = (target.connector)
        .with(|client| Ok(Transfer { cluster, client }.run(&specs, &mut contents)))
        .map_err(nothing_loaded)??;
    for warning in contents.warnings() {
        log_line(format_args!("warning: {warning}"));
    }
    let (timers, left_out) = contents.timer_counts();
    if left_out > 0 {
        log_line(format_args!(
            "note: timers are left out ({left_out} in all); --start-timers loads them"
        ));
    }
    let created = specs.iter().zip(servers).map(|(spec, id)| {
        let class = program
            .class(&spec.class)
            .map_or(&*spec.class, |it| it.name);
        match &spec.name {
            Some(name) => format!("created {class} \"{name}\" ({id})\n"),
            None => format!("created {class} ({id})\n"),
        }
    });
    Ok(format!(
        "{}loaded {}",
        String::from_iter(created),
        contents_text(objects, timers)
    ))
}

/// The cluster, as it was when the command began.
struct Target<'a> {
    program: &'a Program,
    id: u128,
    is_byzantine: bool,
    catalogue: Catalogue,
    hosts: Vec<HostInfo>,
    connector: Connector,
}

impl<'a> Target<'a> {
    fn find(program: &'a Program, cluster: &Contact) -> Result<Self, CommandError> {
        let (id, catalogue) = directory_of(cluster).map_err(nothing_loaded)?;
        if catalogue.version.active < LOAD_VERSION && catalogue.entries().next().is_some() {
            return Err(nothing_loaded(format_args!(
                "loading needs cluster version {LOAD_VERSION}; upgrade all hosts, and run `kernel finalize`"
            )));
        }
        let connector = cluster.connector();
        Ok(Self {
            program,
            id,
            is_byzantine: cluster.configuration.is_some(),
            catalogue,
            hosts: connector.with(Client::hosts).map_err(nothing_loaded)?,
            connector,
        })
    }

    /// Returns the properties with which to create each server.
    fn specs(&self, contents: &Contents, options: &Load) -> Result<Vec<ServerSpec>, String> {
        if options.name.is_some() && contents.servers().count() > 1 {
            return Err(
                "--name needs a dump of one server; edit the names in the file instead".to_owned(),
            );
        }
        let (mut specs, mut names) = (Vec::new(), BTreeSet::new());
        for (line, dumped, partitions) in contents.servers() {
            let protocol = options.protocol.unwrap_or(dumped.protocol);
            let spec = ServerSpec {
                args: partitions
                    .map_or_else(begin_call, |count| partition_call(count, &begin_call())),
                count: partitions.unwrap_or(1),
                name: options.name.clone().or_else(|| dumped.name.clone()),
                tolerance: options.tolerance.unwrap_or(dumped.tolerance),
                replicas: options.tolerance.map_or(dumped.replicas, |_| 1),
                model: load_model(protocol),
                protocol,
                ..dumped.clone()
            };
            if let Some(why) = obstacle_to_load(protocol, self.is_byzantine) {
                return Err(format!("line {line}: {why}"));
            }
            if let Some(name) = &spec.name
                && (self.named(&spec.class, name).is_some()
                    || !names.insert((&dumped.class, name.clone())))
            {
                return Err(format!(
                    "line {line}: a {} with the name \"{name}\" exists already; delete it, or choose another --name",
                    spec.class
                ));
            }
            specs.push(spec);
        }
        Ok(specs)
    }
}

impl Destination for Target<'_> {
    fn cluster(&self) -> u128 {
        self.id
    }

    fn is_byzantine(&self) -> bool {
        self.is_byzantine
    }

    fn server(&self, id: ServerId) -> Option<Listed> {
        let entry = self.catalogue.entry(id).filter(|it| !it.is_deleted());
        entry.map(|it| listed(it))
    }

    fn named(&self, class: &str, name: &str) -> Option<Listed> {
        let mut classes = self.program.class(class)?.names();
        self.server(classes.find_map(|class| self.catalogue.named(class, name))?)
    }

    fn host(&self, name: &str) -> Option<HostId> {
        // `my_host ()` names a host by its id where it has no list of the hosts.
        let by_name = self.hosts.iter().find(|it| it.name == name);
        let host = by_name.or_else(|| self.hosts.iter().find(|it| it.id.to_string() == name));
        host.map(|it| it.id)
    }

    fn blob(&mut self, store: &str, name: &str) -> Result<BlobId, String> {
        let class = self.program.classes.iter().find(|it| it.coder().is_some());
        let found = class.and_then(|class| self.named(class.name, store));
        let id = found
            .ok_or_else(|| format!("the cluster has no blob store {store:?}"))?
            .id;
        let query = Query::Find(name.to_owned());
        let reply = self
            .connector
            .with_blobs(|client| client.blob_query(id, &query));
        let failed = |why| format!("blob store {store:?}: {why}");
        let number = reply.map_err(blob_error_text).map_err(failed)?.number();
        let number = number.ok_or_else(|| failed(format!("no blob is named {name:?}")))?;
        Ok(BlobId { store: id, number })
    }
}

/// The part of the command that changes the cluster.
struct Transfer<'a> {
    cluster: &'a Contact,
    client: &'a mut Client,
}

impl Transfer<'_> {
    /// Returns the id of each server, or of its first partition.
    fn run(
        &mut self,
        specs: &[ServerSpec],
        contents: &mut Contents,
    ) -> Result<Vec<ServerId>, CommandError> {
        let mut servers = Vec::new();
        if let Err(why) = self.fill(specs, contents, &mut servers) {
            return Err(self.give_up(&servers, why));
        }
        let first = Vec::from_iter(servers.iter().filter_map(|parts| parts.first().copied()));
        let names = first
            .iter()
            .zip(specs)
            .map(|(id, spec)| (*id, spec.name.clone()));
        match self
            .client
            .tell_directory(&DirectoryCall::Publish(names.collect()))
        {
            Ok(()) => self.client.disown(),
            Err(why @ CallError::Invalid(_)) => return Err(self.give_up(&servers, why.to_string())),
            Err(why) => {
                // Programs may be using the servers already. Otherwise the hosts delete them.
                self.client.disown();
                let report = format!(
                    "{why}\nEither all servers were loaded or none; check `kernel status`."
                );
                return Err(CommandError::Incomplete { report });
            }
        }
        let mut started = Ok(());
        for part in servers.concat() {
            started = started.and(self.call(part, LOAD, &LoadStep::Start.to_bytes()));
        }
        started.map(|()| first).map_err(|why| CommandError::Incomplete {
            report: format!(
                "{why}\nThe servers were loaded. The timers of that one start with the first call that changes it."
            ),
        })
    }

    fn give_up(&mut self, servers: &[Vec<ServerId>], why: String) -> CommandError {
        // If this fails, the hosts delete the servers after the command has ended.
        if !servers.is_empty() {
            let _ = self.client.delete(&servers.concat());
        }
        nothing_loaded(why)
    }

    /// Creates the servers, adding each with its partitions to `servers`, and installs their states.
    fn fill(
        &mut self,
        specs: &[ServerSpec],
        contents: &mut Contents,
        servers: &mut Vec<Vec<ServerId>>,
    ) -> Result<(), String> {
        for spec in specs {
            let unnamed = ServerSpec {
                name: None,
                ..spec.clone()
            };
            servers.push(self.client.create(&unnamed).map_err(|why| match why {
                CallError::Raised(reply) => dump::message_in(&reply),
                why => why.to_string(),
            })?);
        }
        contents.bind(
            servers
                .iter()
                .filter_map(|it| it.first().copied())
                .collect(),
        );
        let mut progress = Progress::labelled("sending", Some(contents.bytes() as u64));
        for (server, parts) in servers.iter().enumerate() {
            for (part, &id) in parts.iter().enumerate() {
                let delta = contents.delta(server, part);
                if delta.len() > PIECE_BYTES_MAX {
                    self.check_memory(id, contents.memory_bytes(server, part, delta.len()))?;
                }
                for (piece, index) in delta.chunks(PIECE_BYTES_MAX).zip(0..) {
                    self.call(
                        id,
                        LOAD,
                        &LoadStep::Append(index, piece.to_vec()).to_bytes(),
                    )?;
                    progress.add(piece.len());
                }
                drop(delta);
                self.call(id, INSTALL, &[])?;
            }
        }
        Ok(())
    }

    /// A host cannot refuse an installation that it has begun, or that its leader has executed.
    fn check_memory(&self, server: ServerId, needed: u64) -> Result<(), String> {
        let status =
            status_of(self.cluster, &self.cluster.access()).map_err(|why| why.to_string())?;
        let hosts = status.server(server).map(|it| &it.about.hosts);
        for (host, view) in &status.answered {
            if hosts.is_none_or(|hosts| hosts.contains(host))
                && let Some(space) = view.memory.as_ref().and_then(|it| it.space)
                && let spare = space.free_bytes.saturating_sub(space.reserve_bytes)
                && spare < needed
            {
                let name = status.hosts.iter().find(|it| it.id == *host);
                return Err(format!(
                    "the state needs about {} of memory, but host {} can spare only {}",
                    size_text(needed),
                    name.map_or("?", |it| &it.name),
                    size_text(spare)
                ));
            }
        }
        Ok(())
    }

    fn call(&mut self, server: ServerId, method: u64, arguments: &[u8]) -> Result<(), String> {
        let client = &mut *self.client;
        let ticket = client
            .invoke(server, method, arguments)
            .map_err(|why| why.to_string())?;
        let mut wait = ServerWait::begin(self.cluster, server, Some(PATIENCE));
        wait.until_complete(client, ticket)
            .map_err(|why| why.to_string())?;
        let reply = client.reply(ticket);
        client.forget(ticket);
        match reply.map_err(|why| why.to_string())? {
            reply if reply.raised => Err(format!("{server}: {}", dump::message_in(&reply.body))),
            _ => Ok(()),
        }
    }
}

//! `kernel blob`: stores, fetches, lists, removes and scrubs blobs from the shell.

mod syntax;
mod transfer;

pub(super) use syntax::{convert, subcommand};

use super::CommandError;
use crate::commands::polling::{named, status_of};
use cmsl_base::identity::ServerId;
use cmsl_client::blob::{Code, Coder, Command, Query, Reply, StripeKey, check_name};
use cmsl_client::contact::Contact;
use cmsl_client::{BlobError, CallError, Client, Connector, Model, Passed, Scrubbed, ServerSpec};
use cmsl_object::{BLOB_STORE, DEFAULT_CONSTRUCTOR, Program, blob_error_text};
use std::collections::BTreeSet;
use std::fmt::Write as _;
use std::path::PathBuf;

const CLASS: &str = BLOB_STORE.name;

/// The arguments of the command.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BlobCommand {
    /// The name or number of the store.
    pub store: String,
    pub action: BlobAction,
}

/// A subcommand. Where a file is `None`, standard input or output takes its place.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum BlobAction {
    Put {
        name: String,
        file: Option<PathBuf>,
        /// If set, a missing store is created with this tolerance.
        tolerance: Option<u32>,
    },
    Get {
        name: String,
        file: Option<PathBuf>,
    },
    List,
    Remove(String),
    Scrub,
}

/// A connection to a store.
struct Store {
    connector: Connector,
    id: ServerId,
    coder: &'static Coder,
}

/// Runs the command, and returns the text for standard output.
///
/// # Errors
/// Fails if the store or the blob does not exist, too few hosts are available, or a file cannot be read or written.
pub fn blob(
    program: &Program,
    cluster: &Contact,
    command: &BlobCommand,
) -> Result<String, CommandError> {
    let Some(coder) = program.coder() else {
        let name = program.name;
        return Err(CommandError::Refused(format!(
            "the program {name} does not use blobs; add `typedef blob_store store;` to it, and upgrade the hosts"
        )));
    };
    if let BlobAction::Put { name, file, .. } = &command.action {
        // A mistake must not leave a new, empty store behind.
        check_name(name).map_err(|why| CommandError::Refused(blob_error_text(why.into())))?;
        if let Some(file) = file {
            file.metadata()
                .map_err(|why| CommandError::File(file.clone(), why))?;
        }
    }
    let connector = cluster.connector();
    let id = find(&connector, cluster, command)?;
    let store = Store {
        connector,
        id,
        coder,
    };
    match &command.action {
        BlobAction::Put {
            name,
            file,
            tolerance,
        } => {
            let check = store.query(&Query::Census, Reply::census)?.layout.check;
            if let Some(wanted) = tolerance.filter(|wanted| *wanted as usize > check) {
                let why = format!(
                    "the store {} has tolerance {check}, not {wanted}; use another store",
                    command.store
                );
                return Err(CommandError::Refused(why));
            }
            store.put(name, file.as_deref()).map(|()| String::new())
        }
        BlobAction::Get { name, file } => store
            .get(cluster, name, file.as_deref())
            .map(|()| String::new()),
        BlobAction::List => store.list(),
        BlobAction::Remove(name) => store
            .command(&Command::Remove(name.clone()))
            .map(|_| String::new()),
        BlobAction::Scrub => store.scrub(),
    }
}

fn find(
    connector: &Connector,
    cluster: &Contact,
    command: &BlobCommand,
) -> Result<ServerId, CommandError> {
    let name = &command.store;
    let found = || {
        connector
            .with(|client| client.find(&[CLASS], name))
            .map_err(CommandError::Call)
    };
    if let Some((_, id)) = found()? {
        return Ok(id);
    }
    if let BlobAction::Put {
        tolerance: Some(tolerance),
        ..
    } = command.action
        && name.parse::<u64>().is_err()
    {
        let spec = ServerSpec {
            class: CLASS.to_owned(),
            args: DEFAULT_CONSTRUCTOR.to_le_bytes().to_vec(),
            count: 1,
            tolerance,
            model: Model::Crash,
            name: Some(name.clone()),
            durable: true,
            ..ServerSpec::default()
        };
        let created = connector.with(|client| client.create_shared(&spec, &Passed::default()));
        // Another command may have created it first.
        let why = created.err().unwrap_or(CallError::Stopped);
        return found()?.map(|(_, id)| id).ok_or(CommandError::Call(why));
    }
    let status = status_of(cluster, &cluster.access())?;
    let stores = status.servers.iter().filter(|it| it.about.class == CLASS);
    match named(&status, name) {
        Ok(view) if view.about.class == CLASS => Ok(view.about.server),
        Ok(_) | Err(_) => Err(CommandError::Refused(
            match Vec::from_iter(stores.map(|it| {
                it.about
                    .name
                    .clone()
                    .unwrap_or_else(|| it.about.server.0.to_string())
            })) {
                none if none.is_empty() => {
                    format!("there is no blob store {name}; `put --tolerance 1` creates it")
                }
                names => format!(
                    "there is no blob store {name}; the cluster has {}",
                    names.join(", ")
                ),
            },
        )),
    }
}

impl Store {
    fn with<T>(
        &self,
        operation: impl FnOnce(&mut Client) -> Result<T, BlobError>,
    ) -> Result<T, CommandError> {
        let done = self.connector.with_blobs(operation);
        done.map_err(|error| CommandError::Refused(blob_error_text(error)))
    }

    fn command(&self, command: &Command) -> Result<Reply, CommandError> {
        self.with(|client| client.blob_command(self.id, command))
    }

    /// Makes a query, and returns the part of the reply that `pick` selects.
    fn query<T>(
        &self,
        query: &Query,
        pick: impl FnOnce(Reply) -> Option<T>,
    ) -> Result<T, CommandError> {
        self.with(|client| {
            pick(client.blob_query(self.id, query)?).ok_or_else(BlobError::unexpected)
        })
    }

    fn list(&self) -> Result<String, CommandError> {
        let (mut text, mut after) = (String::new(), String::new());
        loop {
            let query = Query::List {
                after,
                count: u32::MAX as usize,
            };
            let mut blobs = self.query(&query, Reply::listing)?;
            for (name, size) in &blobs {
                let _ = writeln!(text, "{size}\t{name}");
            }
            match blobs.pop() {
                Some((last, _)) => after = last,
                None => return Ok(text),
            }
        }
    }

    fn scrub(&self) -> Result<String, CommandError> {
        let census = self.query(&Query::Census, Reply::census)?;
        let code = Code {
            layout: census.layout,
            coder: self.coder,
        };
        let mut progress = crate::admin::progress::Progress::new(Some(census.bytes));
        let (mut next, mut stripes) = (Some(StripeKey::default()), 0);
        let (mut damaged, mut incomplete, mut inconsistent, mut unreadable) = (0, 0, 0, 0);
        let mut broken = BTreeSet::new();
        while let Some(from) = next {
            let page = self.with(|client| client.blob_page(self.id, None, from))?;
            for stripe in &page.stripes {
                let found = self.with(|client| client.scrub_stripe(self.id, &code, stripe))?;
                if matches!(found, Scrubbed::Unreadable | Scrubbed::Inconsistent) {
                    broken.insert(stripe.key.blob);
                }
                match found {
                    Scrubbed::Unreadable => unreadable += 1,
                    Scrubbed::Intact => {}
                    Scrubbed::Incomplete => incomplete += 1,
                    Scrubbed::Damaged(_) => damaged += 1,
                    Scrubbed::Inconsistent => inconsistent += 1,
                }
                progress.add(stripe.length);
            }
            (next, stripes) = (page.next, stripes + page.stripes.len());
        }
        let findings = [
            (
                damaged,
                "had damaged fragments, which the hosts now rebuild if they can",
            ),
            (
                incomplete,
                "have fragments that are missing or on hosts that do not answer",
            ),
            (inconsistent, "have fragments that contradict each other"),
            (
                unreadable,
                "have too few intact fragments on the hosts that answer",
            ),
        ];
        let found = findings.iter().filter(|(count, _)| *count > 0);
        let found = Vec::from_iter(
            found.map(|(count, what)| format!("{count} of {stripes} stripes {what}")),
        );
        if found.is_empty() {
            return Ok(format!("all stripes are intact ({stripes} checked)\n"));
        }
        let mut text = found.join("; ") + "; see `kernel status`";
        for blobs in Vec::from_iter(broken).chunks(1000) {
            for (name, _) in self.query(&Query::Names(blobs.to_vec()), Reply::listing)? {
                let _ = write!(text, "\nnot intact: {name}");
            }
        }
        Err(CommandError::Refused(text))
    }
}

//! The errors of the operator commands. Each is displayed as the message for the operator.

use crate::admin::link::LinkError;
use cmsl_base::identity::NoRandomness;
use cmsl_client::CallError;
use cmsl_net::status::NoAnswer;
use cmsl_storage::StorageError;
use std::fmt;
use std::path::PathBuf;

/// The reason why a command failed. Servers are given by their titles in `status`.
#[derive(Debug)]
pub enum CommandError {
    /// The data folder cannot be read.
    Storage(StorageError),
    /// The folder does not belong to a host.
    NoHostData(PathBuf),
    NotBootstrapped,
    NoRandomness(NoRandomness),
    /// No host answered a request for its status.
    NoAnswer(NoAnswer),
    Link(LinkError),
    /// A call to the directory failed.
    Call(CallError),
    /// The key in use belongs to a client program.
    NotAllowed,
    /// The operator key has no cluster yet.
    NotConfigured,
    /// The command cannot be carried out, for this reason.
    Refused(String),
    /// A key file or an executable cannot be used.
    File(PathBuf, std::io::Error),
    /// A server has not switched to a configuration in time.
    NotSwitched {
        /// The first server that is late.
        server: String,
        /// The number of the configuration.
        epoch: u64,
    },
    /// `status --ready` found the host not ready, for this reason.
    NotReady(String),
    NoSuchServer(String),
    AmbiguousServer(String),
    NothingToAbandon {
        server: String,
    },
    MethodDidNotStop {
        method: String,
        server: String,
    },
    /// A rollback found a host that runs a program other than this one.
    OtherProgram {
        host: String,
    },
    /// A rollback could not determine whether this program can read a server.
    NoResponse {
        server: String,
    },
    /// The later program has stored data that a rollback cannot drop.
    CannotRollBack {
        obstacles: String,
        advice: String,
    },
    /// The command did only part of its work. The report says which part.
    Incomplete {
        report: String,
    },
}

impl fmt::Display for CommandError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Storage(why) => why.fmt(f),
            // The layout of `cmsl run --data`.
            Self::NoHostData(data) if data.join("host1").is_dir() => write!(
                f,
                "{} contains the folders of several hosts; use one of them, such as {}",
                data.display(),
                data.join("host1").display()
            ),
            Self::NoHostData(data) => write!(
                f,
                "{} contains no host data. Is its disk mounted? A new host that is running may still \
                 be waiting for its peers; see its log. If the data is lost, replace the \
                 host: run `invite NAME --replaces NAME` on another host, then `join` here. In a \
                 Byzantine cluster, run `init --byzantine` here, then `configure --replace`",
                data.display()
            ),
            Self::NotBootstrapped => f.write_str(
                "the cluster has not been bootstrapped yet: are all of its hosts running?",
            ),
            Self::NotConfigured => f.write_str(
                "there is no cluster yet; start one with `kernel configure --key FILE --hosts …`",
            ),
            Self::File(path, why) => write!(f, "{}: {why}", path.display()),
            Self::NotSwitched { server, epoch } => write!(
                f,
                "{server} has not switched to configuration {epoch}. `kernel status` shows whether \
                 hosts are down or a method is still running; then run this command again. If an \
                 upgrade keeps the clients waiting, configure the previous executable to cancel it"
            ),
            Self::NoRandomness(why) => why.fmt(f),
            Self::NoAnswer(why) => write!(f, "no host answers: {why}"),
            Self::Link(why) => why.fmt(f),
            Self::Call(CallError::Invalid(text) | CallError::ResourceExhausted(text))
            | Self::NotReady(text)
            | Self::Refused(text)
            | Self::Incomplete { report: text } => f.write_str(text),
            Self::Call(why) => why.fmt(f),
            Self::NotAllowed => {
                f.write_str("a program's key does not permit this command; run it on a host, or with --key in a Byzantine cluster")
            }
            Self::NoSuchServer(name) => {
                write!(f, "there is no server {name}; `status` lists all servers")
            }
            Self::AmbiguousServer(name) => write!(
                f,
                "several servers match {name}; use the server number that `status` shows"
            ),
            Self::NothingToAbandon { server } => write!(
                f,
                "{server} has no running or interrupted method to abandon; after a fail-over, wait until \
                 `kernel status` shows the method again"
            ),
            Self::MethodDidNotStop { method, server } => write!(
                f,
                "{method} of {server} did not stop. Abandoning a method needs a quorum of the \
                 server's replicas, and cannot interrupt Rust code behind `extern`"
            ),
            Self::OtherProgram { host } => write!(
                f,
                "host {host} runs another program. Start the previous program on all hosts, and \
                 run this command with its executable"
            ),
            Self::NoResponse { server } => write!(
                f,
                "{server} does not respond, so nothing was changed; check `kernel status`"
            ),
            Self::CannotRollBack { obstacles, advice } => write!(
                f,
                "this program cannot take over, and nothing was changed:\n{obstacles}{advice}"
            ),
        }
    }
}

impl std::error::Error for CommandError {}

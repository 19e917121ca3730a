//! A host that has a shared secret and an empty data folder, and must find out whether its cluster
//! exists.
//!
//! If a peer is a member of a cluster, the host invites itself and joins under a new id, in place of
//! any lost host of its name. It therefore never votes in place of a host whose votes it has forgotten.
//! It goes on to [bootstrap](crate::host::bootstrap) only if all peers answer and none is a member.
//! Until then it listens, so that other new hosts can ask it the same question.

use super::logger::Logger;
use super::start::{StartError, identity, node_identity, waiting_runtime};
use crate::admin::register;
use crate::fatal::Fatal;
use crate::monitoring::log::Level;
use crate::options::{Discovery, KernelOptions};
use cmsl_base::identity::{HostId, JoinState, Secret, VERSION_MAX};
use cmsl_base::wall::WallClock;
use cmsl_base::wire::Frame;
use cmsl_client::contact::Contact;
use cmsl_net::status::{self, ClusterStatus};
use cmsl_net::transport::tcp::Tcp;
use cmsl_net::transport::{
    Access, BlockingConnection, Closed, Connection, Endpoint, Handler, Identity, Introduction,
    Role, Seeds,
};
use cmsl_object::Program;
use cmsl_storage::Folder;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::{Duration, Instant};

const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// Minimum interval between two log lines, and the delay before the first.
const LOG_INTERVAL: Duration = Duration::from_secs(2);

/// Closes every connection after the handshake, which tells the peer that this host has no cluster.
struct HandshakeOnly;

impl Handler for HandshakeOnly {
    fn connected(&self, connection: &Connection) {
        connection.close();
    }

    fn received(&self, _connection: &Connection, _frames: &mut Vec<Frame>) {}

    fn closed(&self, _connection: &Connection, _why: &Closed) {}

    fn note(&self, _line: &str) {}
}

/// The answers of the peers.
#[derive(Default)]
struct Survey {
    /// The peers that belong to a cluster.
    members: Vec<Endpoint>,
    clusters: BTreeSet<u128>,
    /// The peers that did not answer, each with the reason.
    missing: Vec<String>,
}

/// Waits until the host can join or bootstrap its cluster, and returns the options with which the
/// kernel starts. Returns `None` if `is_cancelled` becomes true first. `listens` receives the host's
/// address if it has to wait.
pub(super) fn find_cluster(
    program: &'static Program,
    mut options: KernelOptions,
    logger: &Logger,
    listens: impl FnOnce(&str),
    is_cancelled: impl Fn() -> bool,
) -> Result<Option<KernelOptions>, StartError> {
    let is_new = |data| matches!(Folder::owner(data), Ok(None));
    let (true, Some(key), Some(data)) = (options.has_secret, &options.key, &options.data) else {
        return Ok(Some(options));
    };
    if options.must_start_over() {
        let aside = Folder::set_aside(data).map_err(|why| {
            StartError::Setting(format!(
                "{why}; with --discover, --data must not be a mount point"
            ))
        })?;
        let line = format_args!("moved the data of the removed host to {}", aside.display());
        logger.line(WallClock::new().now(), Level::Warning, line);
    }
    if !is_new(data) || (options.peers.len() == 1 && options.discovery.is_none()) {
        return Ok(Some(options));
    }
    // A folder that cannot be used must be reported before another host is replaced.
    let _locked =
        Folder::open(data, node_identity(program, &options)?).map_err(StartError::Storage)?;
    let contact = Contact::default().with_key(key.clone());
    let access = Arc::new(contact.access());
    let runtime = waiting_runtime()?;
    let identity = identity(program, &options, JoinState::New);
    let identity = Introduction::new(identity, Arc::default(), Arc::clone(&access));
    let listening = Tcp::new(runtime.handle().clone())
        .listen_on_network(&options.listen, identity, Arc::new(HandshakeOnly))
        .map_err(StartError::Listen)?;
    listens(listening.address());
    let mut logged = (Instant::now(), String::new());
    while !is_cancelled() {
        let survey = survey(program, &options, &access);
        let may_bootstrap = usize::from(options.me.0) < options.initial_hosts.len();
        let why = match (survey.clusters.len(), survey.missing.join(", ")) {
            (0, missing) if missing.is_empty() && may_bootstrap => return Ok(Some(options)),
            (0, missing) if missing.is_empty() => {
                "is waiting for the hosts in --peers to start their cluster".to_owned()
            }
            (0, missing) => format!(
                "is waiting for {missing}: it joins as soon as a member of the cluster answers, and a \
                 new cluster starts only when all of its hosts are up"
            ),
            (1, _) => match enrol(&options, key, &survey.members) {
                Ok(enrolled) => {
                    options = enrolled;
                    let line = "its data folder is empty and the cluster exists, so it joins as a new member";
                    logger.line(WallClock::new().now(), Level::Warning, line);
                    return Ok(Some(options));
                }
                Err(why) => format!("has an empty data folder, but cannot join yet: {why}"),
            },
            _ => "cannot join: the other hosts belong to different clusters".to_owned(),
        };
        if logged.0.elapsed() > LOG_INTERVAL && logged.1 != why {
            logger.line(WallClock::new().now(), Level::Warning, &why);
            logged = (Instant::now(), why);
        }
        std::thread::sleep(POLL_INTERVAL);
    }
    Ok(None)
}

/// Asks all peers, and all hosts that `--discover` finds, for the id of their cluster.
fn survey(program: &Program, options: &KernelOptions, access: &Access) -> Survey {
    let mut survey = Survey::default();
    let others = options
        .peers
        .values()
        .filter(|peer| peer.name != options.name);
    let mut hosts = Vec::from_iter(others.map(|peer| (Some(&peer.name), peer.endpoint())));
    if let Some(Discovery { address, .. }) = &options.discovery {
        let found = Endpoint::parse(address).resolve(CONNECT_TIMEOUT);
        if found.is_empty() {
            survey
                .missing
                .push(format!("{address} (cannot resolve the host name)"));
        }
        hosts.extend(found.into_iter().map(|address| (None, address.into())));
    }
    let own = Identity::outside(Role::Status, &options.name);
    let ask = |(name, endpoint): &(Option<&String>, Endpoint)| {
        let opened = BlockingConnection::open(endpoint, &own, access, CONNECT_TIMEOUT);
        let identity = opened.map_err(|why| why.to_string())?.peer.identity;
        match (
            name.is_none_or(|it| *it == identity.host),
            identity.program == program.name,
        ) {
            (false, _) => Err(format!("host {} answers at its address", identity.host)),
            (_, false) => Err(format!("it runs the program {}", identity.program)),
            (true, true) => Ok(identity.cluster),
        }
    };
    std::thread::scope(|scope| {
        let asking = Vec::from_iter(hosts.iter().map(|host| (host, scope.spawn(|| ask(host)))));
        for ((name, endpoint), thread) in asking {
            match thread
                .join()
                .unwrap_or_else(|_| Err("the query thread panicked".to_owned()))
            {
                Ok(0) => {}
                Ok(cluster) => {
                    survey.members.push(endpoint.clone());
                    survey.clusters.insert(cluster);
                }
                Err(why) => {
                    let name = name.cloned().unwrap_or_else(|| endpoint.to_string());
                    survey.missing.push(format!("{name} ({why})"));
                }
            }
        }
    });
    survey
}

/// Registers this host in the directory, and returns the options with which it joins.
fn enrol(
    options: &KernelOptions,
    key: &Secret,
    members: &[Endpoint],
) -> Result<KernelOptions, String> {
    let seeds = Seeds::new(members.to_vec());
    let contact = Contact::default().with_key(key.clone()).through(seeds);
    let status = status::ask_with(&contact.addresses, &contact.access());
    let status = status.map_err(|why| why.to_string())?;
    // A host on this machine answers without checking the key.
    if !status
        .hosts
        .iter()
        .any(|host| [host.key, host.next_key].contains(&Some(key.public())))
    {
        return Err("the other hosts have a different secret, or none".to_owned());
    }
    let finalized = status
        .answered
        .iter()
        .map(|(_, it)| it.versions.stored)
        .max();
    if let Some(version) = finalized.filter(|version| *version > VERSION_MAX) {
        return Err(Fatal::LaterVersion(version).to_string());
    }
    let former = status.hosts.iter().find(|host| host.name == options.name);
    if let Some(why) = former.and_then(|former| obstacle(&status, former.id)) {
        return Err(why);
    }
    let mut answers = status.answered.iter().map(|(_, answer)| answer);
    let member = answers
        .find(|it| it.cluster != 0)
        .ok_or("no member answers")?;
    let replaces = former.map(|_| options.name.as_str());
    let registered = contact
        .connector()
        .with(|client| register(client, &[], &options.name, replaces, None));
    let (me, known) = registered.map_err(|why| why.to_string())?;
    Ok(KernelOptions {
        joins: Some(member.cluster),
        ..options
            .clone()
            .into_member(me, member.initial_hosts.clone(), &known)
    })
}

/// Returns why the host `former` must not be replaced. Its data folder may only be unmounted, and is of
/// no use after a replacement, so no server may depend on it.
fn obstacle(status: &ClusterStatus, former: HostId) -> Option<String> {
    let mut servers = status
        .servers
        .iter()
        .filter(|it| it.about.durable && it.about.hosts.contains(&former));
    let server = servers.find(|it| !status.is_running(it))?;
    Some(format!(
        "{} is not available without the data that this host had; start the other hosts, bring back \
         the data folder, or give the server up with `kernel delete`",
        server.title()
    ))
}

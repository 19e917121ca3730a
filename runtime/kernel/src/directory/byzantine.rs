//! The directory of a Byzantine cluster.
//!
//! Every replica executes every call, so a decision may depend only on the call and the catalogue,
//! and never on which hosts are reachable. The catalogue holds the *roster*: all configurations of
//! the cluster, and the keys of its clients.

mod creation;

use super::invalid;
use cmsl_base::sorted::SortedMap;
use cmsl_base::wire_struct;
use std::sync::Arc;

use super::{Change, Directory};
use cmsl_base::identity::{Configuration, PublicKey, ServerId, SignedConfiguration};
use cmsl_base::wire::Wire;
use cmsl_client::call::directory::{DirectoryCall, DirectoryReply, Holder, ListedKey};
use cmsl_client::call::load::{INSTALL, LOAD};
use cmsl_client::call::queued::DROP_TIMERS;
use cmsl_client::call::{Call, REFUSE, RESET_CLOCK, ROLL_BACK, SET_REQUEST_IDS, SETTLE};
use cmsl_protocol::Privilege;

/// Maximum number of client keys, so that the roster fits in a command.
const CLIENTS_MAX: usize = 10_000;
/// Maximum length of a client's name, in bytes.
const NAME_BYTES_MAX: usize = 200;

/// The decisions of the operator of a Byzantine cluster.
#[derive(Clone, Debug, PartialEq, Eq, Default)]
pub struct Roster {
    /// All configurations, oldest first.
    pub configurations: Vec<SignedConfiguration>,
    /// The key of each client program, by name.
    pub clients: SortedMap<String, PublicKey>,
}

impl Roster {
    /// Returns the latest configuration.
    #[must_use]
    pub fn current(&self) -> Option<&Arc<Configuration>> {
        self.configurations.last().map(|it| &it.configuration)
    }

    fn keys(&self, operator: PublicKey) -> Vec<ListedKey> {
        let hosts = self.current().into_iter().flat_map(|it| &it.hosts);
        let hosts = hosts.map(|host| ListedKey::new(&host.name, Holder::Host, host.key));
        let clients = self.clients.iter();
        let clients = clients.map(|(name, key)| ListedKey::new(name, Holder::Client, *key));
        let operator = ListedKey::new("operator", Holder::Operator, operator);
        [operator].into_iter().chain(hosts).chain(clients).collect()
    }
}

/// Classifies an encoded call to a server.
pub(crate) fn privilege(server: ServerId, call: &[u8]) -> Privilege {
    let Ok(call) = Call::decode(call) else {
        return Privilege::Ordinary;
    };
    if [
        RESET_CLOCK,
        ROLL_BACK,
        REFUSE,
        SET_REQUEST_IDS,
        DROP_TIMERS,
        LOAD,
        INSTALL,
    ]
    .contains(&call.method())
    {
        return Privilege::Operator;
    }
    if server != ServerId::DIRECTORY || call.method() == SETTLE {
        return Privilege::Ordinary;
    }
    match DirectoryCall::from_bytes(call.body) {
        Ok(call) if !call.is_allowed_for_programs() => Privilege::Configuration,
        Ok(_) | Err(_) => Privilege::Ordinary,
    }
}

impl Directory {
    /// Decides a call that a Byzantine cluster treats differently. Returns `None` for other calls.
    pub(super) fn decide_byzantine(
        &self,
        call: &DirectoryCall,
        operator: PublicKey,
    ) -> Option<(DirectoryReply, Change)> {
        let roster = || Roster::clone(&self.live.roster);
        let changed = match call {
            DirectoryCall::Find { .. }
            | DirectoryCall::Delete(_)
            | DirectoryCall::Publish(_)
            | DirectoryCall::Finalize(_)
            | DirectoryCall::Activate(_) => return None,
            DirectoryCall::Keys => {
                let keys = self.live.roster.keys(operator);
                return Some((DirectoryReply::Keys(keys), Change::default()));
            }
            DirectoryCall::Token(_) => invalid(crate::gateway::NOT_BYZANTINE),
            DirectoryCall::AllowMoves(_) => invalid("in a Byzantine cluster, no server moves"),
            DirectoryCall::SetTolerance { .. } => invalid(
                "in a Byzantine cluster, every replicated server runs on all hosts and tolerates as many faults as the cluster",
            ),
            DirectoryCall::Create { spec, owner, .. } => {
                return Some(creation::decision(self.create_everywhere(spec, *owner)));
            }
            DirectoryCall::CreatePlain {
                spec,
                owner,
                creator,
                hosts,
            } => {
                return Some(creation::decision(
                    self.create_plain(spec, *owner, *creator, hosts),
                ));
            }
            DirectoryCall::Configure(next) => configure(roster(), next, operator),
            DirectoryCall::Admit { name, key } => admit(roster(), name, *key),
            DirectoryCall::Remove(name) => remove(roster(), name),
            _ => invalid("the hosts of a Byzantine cluster change only with `kernel configure`"),
        };
        Some(match changed {
            Ok(roster) => {
                // A plain server ends with its host.
                let end = roster.current().map(|it| self.plain_servers_outside(it));
                let roster = Some(Arc::new(roster));
                (
                    DirectoryReply::Done,
                    Change {
                        end: end.unwrap_or_default(),
                        roster,
                        ..Change::default()
                    },
                )
            }
            Err(reply) => (reply, Change::default()),
        })
    }
}

fn configure(
    mut roster: Roster,
    next: &SignedConfiguration,
    operator: PublicKey,
) -> Result<Roster, DirectoryReply> {
    if roster.configurations.contains(next) {
        return Ok(roster);
    }
    if !next.is_signed_by(operator) {
        return invalid("the configuration is not signed with this cluster's operator key");
    }
    let configuration = &next.configuration;
    let follows = match roster.current() {
        Some(current) => configuration.follows(current),
        None => configuration.epoch == 1,
    };
    if !follows {
        return invalid("another command has changed the configuration; run this one again");
    }
    // A key that has voted before must not return without its votes.
    let earlier = roster.configurations.iter().map(|it| &it.configuration);
    let is_reused = |host: &&cmsl_base::identity::ConfiguredHost| {
        let mut owners = earlier.clone().filter_map(|it| it.owner(host.key));
        owners.any(|owner| owner.id != host.id)
            || host.key == operator
            || roster.clients.values().any(|key| *key == host.key)
    };
    if let Some(host) = configuration.hosts.iter().find(is_reused) {
        return invalid(format!(
            "the key of host {} has been used before; run `kernel init` with an empty data folder",
            host.name
        ));
    }
    roster.configurations.push(next.clone());
    Ok(roster)
}

fn admit(mut roster: Roster, name: &str, key: PublicKey) -> Result<Roster, DirectoryReply> {
    if name.is_empty() || name.len() > NAME_BYTES_MAX {
        return invalid(format!(
            "the name of a client must have 1 to {NAME_BYTES_MAX} bytes"
        ));
    }
    if roster.clients.len() >= CLIENTS_MAX {
        return invalid(format!(
            "a cluster has at most {CLIENTS_MAX} clients; remove one first"
        ));
    }
    match roster.clients.insert(name.to_owned(), key) {
        Some(known) if known != key => invalid(format!(
            "there is already a client {name}; choose another name, or remove it first"
        )),
        Some(_) | None => Ok(roster),
    }
}

fn remove(mut roster: Roster, name: &str) -> Result<Roster, DirectoryReply> {
    let hosts = roster.current().into_iter().flat_map(|it| &it.hosts);
    let is_host = hosts.into_iter().any(|host| host.name == name);
    match roster.clients.remove(name) {
        Some(_) => Ok(roster),
        None if is_host => invalid(format!(
            "{name} is a host; a Byzantine cluster can only replace it, with `kernel configure \
             --replace`"
        )),
        None => invalid(format!("there is no client {name}")),
    }
}

wire_struct!(Roster, 2, { configurations, clients });

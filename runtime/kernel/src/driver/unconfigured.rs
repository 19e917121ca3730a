//! A new host of a Byzantine cluster, which waits for its first configuration.
//!
//! Until then it has no id and no peers. It accepts only the operator key, and only the message that
//! `kernel configure` sends. Once that is stored, the kernel starts as usual.

use std::sync::Arc;
use std::sync::mpsc::{RecvTimeoutError, SyncSender, sync_channel};
use std::time::Duration;

use super::start::{StartError, node_identity, waiting_runtime};
use crate::backup::{restore_configured, stored_backup};
use crate::options::KernelOptions;
use cmsl_base::identity::{
    ConfiguredHost, JoinState, PublicKey, Secret, SignedConfiguration, Trust,
};
use cmsl_base::wire::{Frame, Wire, frame_with};
use cmsl_client::message::{TO_CLIENT, ToClient, ToKernel};
use cmsl_net::transport::tcp::Tcp;
use cmsl_net::transport::{
    Access, Closed, Connection, Handler, Identity, Introduction, Listed, Role,
};
use cmsl_object::Program;
use cmsl_storage::Folder;

/// Interval at which the host checks whether it should stop waiting.
const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// The join state of a data folder that has no configuration yet.
pub(crate) const UNCONFIGURED: JoinState = JoinState::Bootstrap(0);

/// A configuration from the operator, and whether it is only to be checked.
type Offer = (Connection, SignedConfiguration, bool);

struct Offers(SyncSender<Offer>);

impl Handler for Offers {
    fn connected(&self, connection: &Connection) {
        if connection.peer().identity.role == Role::Kernel {
            connection.close();
        }
    }

    fn received(&self, connection: &Connection, frames: &mut Vec<Frame>) {
        match frames
            .first()
            .map(|frame| ToKernel::from_bytes(&frame.payload))
        {
            Some(Ok(ToKernel::Configure {
                configuration,
                is_trial,
            })) => {
                // If the queue is full, the command times out and can be repeated.
                let _ = self
                    .0
                    .try_send((connection.clone(), configuration, is_trial));
            }
            _ => connection.close(),
        }
    }

    fn closed(&self, _connection: &Connection, _why: &Closed) {}

    // Configured hosts keep dialling this one until it is ready, which is not worth a log line.
    fn refused(&self, _who: &str, _why: &str) {}
}

/// Returns the line with which `kernel configure` names this host: `NAME=ADDRESS/KEY`.
#[must_use]
pub fn introduction(options: &KernelOptions) -> String {
    let own = options.peers.get(&options.me).map(|own| own.at.as_str());
    let key = options.key.as_ref().map(|key| key.public().to_string());
    format!(
        "{}={}/{}",
        options.name,
        own.unwrap_or_default(),
        key.unwrap_or_default()
    )
}

/// Waits until the operator has sent a configuration, and returns the options with which the kernel
/// starts. Returns `None` if `is_cancelled` becomes true first. `listens` receives the host's
/// [`introduction`] once it accepts connections.
pub(crate) fn await_configuration(
    program: &'static Program,
    options: &KernelOptions,
    listens: impl FnOnce(&str),
    is_cancelled: impl Fn() -> bool,
) -> Result<Option<KernelOptions>, StartError> {
    let mut options = options.clone();
    let trust = options
        .byzantine
        .clone()
        .filter(|it| it.configuration.is_none());
    let (Some(trust), Some(key)) = (trust, options.key.clone()) else {
        return Ok(Some(options));
    };
    let runtime = waiting_runtime()?;
    let (offers, offered) = sync_channel(16);
    let listed = Listed::pinned(Default::default(), [trust.operator].into());
    let access = Arc::new(Access::new(Some(key.clone()), listed, None));
    let identity = Identity {
        program: program.name.to_owned(),
        ..Identity::outside(Role::Kernel, &options.name)
    };
    let identity = Introduction::new(identity, Arc::default(), access);
    let listening = Tcp::new(runtime.handle().clone())
        .listen(&options.listen, identity, Arc::new(Offers(offers)))
        .map_err(StartError::Listen)?;
    if let Some(own) = options
        .peers
        .get_mut(&options.me)
        .filter(|own| own.at.ends_with(":0"))
    {
        (own.at, options.listen) = (
            listening.address().to_owned(),
            listening.address().to_owned(),
        );
    }
    let folder = open_unconfigured(program, &options)?;
    let backup = stored_backup(&folder).map_err(|why| StartError::Setting(why.to_string()))?;
    listens(&introduction(&options));
    loop {
        let (connection, signed, is_trial) = match offered.recv_timeout(POLL_INTERVAL) {
            Ok(offer) => offer,
            Err(RecvTimeoutError::Timeout) if !is_cancelled() => continue,
            Err(_) => return Ok(None),
        };
        let own = check(&signed, &options.name, &key, &trust, backup);
        let accepted = own.as_ref().is_ok_and(|_| !is_trial);
        if let Some(own) = own.as_ref().ok().filter(|_| accepted) {
            options.configure(own.id, Trust::of(trust.operator, signed.clone()));
            restore_configured(program, &folder, &signed)
                .map_err(|why| StartError::Setting(why.to_string()))?;
            let (identity, member) = (
                node_identity(program, &options)?,
                JoinState::Member(signed.configuration.cluster),
            );
            folder
                .replace_identity(identity, member)
                .map_err(StartError::Storage)?;
        }
        if let Ok(frame) = frame_with(TO_CLIENT, |to| ToClient::Configured(own.err()).write(to)) {
            // If this is lost, the command asks again, and the running kernel answers.
            let _ = connection.send(&frame);
        }
        if accepted {
            return Ok(Some(options));
        }
    }
}

/// Opens the data folder, and stores the identity of a host without a configuration.
pub(crate) fn open_unconfigured(
    program: &Program,
    options: &KernelOptions,
) -> Result<Folder, StartError> {
    let data = options.data.clone().unwrap_or_default();
    let existed = Folder::owner(&data).map_err(StartError::Storage)?.is_some();
    let opened = Folder::open(&data, node_identity(program, options)?);
    let (folder, join_state) = opened.map_err(StartError::Storage)?;
    if existed && join_state != UNCONFIGURED {
        return Err(StartError::Setting(format!(
            "{} is a copy of another data folder, whose key may already be in use; run `kernel \
             init` with an empty folder",
            data.display()
        )));
    }
    folder.store(UNCONFIGURED).map_err(StartError::Storage)?;
    Ok(folder)
}

/// Returns this host's entry in a configuration, or the reason why it refuses the configuration.
fn check(
    signed: &SignedConfiguration,
    name: &str,
    key: &Secret,
    trust: &Trust,
    backup: Option<[u8; 32]>,
) -> Result<ConfiguredHost, String> {
    let (configuration, key): (_, PublicKey) = (&signed.configuration, key.public());
    if !signed.is_signed_by(trust.operator) {
        return Err("it was started with another --operator key".to_owned());
    }
    if configuration.tolerance != trust.tolerance {
        let (own, offered) = (trust.tolerance, configuration.tolerance);
        return Err(format!(
            "it was started with --byzantine {own}, not {offered}; pass --byzantine {own} to this command"
        ));
    }
    match (backup, configuration.backup) {
        (Some(_), None) => {
            return Err("it was restored from a backup, so --backup is needed".to_owned());
        }
        (None, Some(_)) => {
            return Err("it has no backup; prepare it with `kernel restore`".to_owned());
        }
        (own, named) if own != named => {
            return Err("it was restored from another backup".to_owned());
        }
        _ => {}
    }
    let own = configuration.owner(key).filter(|own| own.name == name);
    own.cloned().ok_or_else(|| format!("its name is {name}"))
}

//! Maintains a connection to one address, redialing when it is lost.

use cmsl_base::mutex::Mutex;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use tokio::net::TcpStream;

use super::limits::Limits;
use super::link;
use crate::transport::{Closed, Connection, Endpoint, Handler, Introduction, Origin};

const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);
const PAUSE_MIN: Duration = Duration::from_millis(5);
/// Upper bound of the exponential backoff between attempts. It is short, so that a restarted host
/// rejoins quickly.
const PAUSE_MAX: Duration = Duration::from_millis(200);

pub(super) struct Target {
    pub(super) address: String,
    /// If set, any other host at the address is rejected.
    pub(super) host: Option<String>,
}

/// A dialer's current connection, kept so that dropping the dialer can close it.
#[derive(Default)]
pub(super) struct Current(Mutex<State>);

#[derive(Default)]
enum State {
    #[default]
    Idle,
    Connected(Connection),
    Stopped,
}

impl Current {
    fn set(&self, connection: &Connection) {
        let mut state = self.0.lock();
        match *state {
            State::Stopped => connection.close(),
            State::Idle | State::Connected(_) => *state = State::Connected(connection.clone()),
        }
    }

    /// Closes the current connection, and any that is established later.
    pub(super) fn stop(&self) {
        let before = std::mem::replace(&mut *self.0.lock(), State::Stopped);
        if let State::Connected(connection) = before {
            connection.close();
        }
    }
}

/// Dials and redials until the task is aborted.
pub(super) async fn run(
    target: Target,
    identity: Introduction,
    handler: Arc<dyn Handler>,
    current: Arc<Current>,
) {
    let mut pause = PAUSE_MIN;
    let mut told = None;
    loop {
        let why = match introduced(&target, &identity).await {
            Ok(introduced) => {
                (pause, told) = (PAUSE_MIN, None);
                // A separate task, so that the handler is notified of the close even if this task
                // is aborted.
                let (handler, current) = (Arc::clone(&handler), Arc::clone(&current));
                let link = link::run(introduced, handler, Limits::new(), move |connection| {
                    current.set(connection)
                });
                tokio::spawn(link)
                    .await
                    .unwrap_or_else(|error| Closed::Network(error.to_string()))
            }
            Err(why) => {
                handler.unreachable(&target.address, &why);
                why
            }
        };
        if let Closed::Refused(text) = &why {
            handler.refused(&format!("to {}", target.address), text);
        }
        if let Closed::Garbage(text) = &why {
            // An error that repeats on every attempt is logged once.
            if told.as_ref() != Some(text) {
                handler.note(&format!(
                    "closed the connection to {}: {text}",
                    target.address
                ));
                told = Some(text.clone());
            }
        }
        tokio::time::sleep(pause).await;
        pause = (pause * 2).min(PAUSE_MAX);
    }
}

/// Tries each address that the target's name has now.
async fn introduced(target: &Target, identity: &Introduction) -> Result<link::Introduced, Closed> {
    let endpoint = Endpoint::parse(&target.address);
    let addresses = match endpoint.address() {
        Some(address) => vec![address],
        None => {
            let endpoint = endpoint.clone();
            let found = tokio::task::spawn_blocking(move || endpoint.resolve(CONNECT_TIMEOUT));
            found.await.unwrap_or_default()
        }
    };
    let mut why = Closed::unresolved();
    for address in addresses {
        match introduced_at(address, target, identity).await {
            Ok(introduced) => {
                endpoint.prefer(address.ip());
                return Ok(introduced);
            }
            Err(error) => why = why.or_later(error),
        }
    }
    Err(why)
}

async fn introduced_at(
    address: SocketAddr,
    target: &Target,
    identity: &Introduction,
) -> Result<link::Introduced, Closed> {
    let stream = connect(address).await?;
    let own = identity.now();
    let introduced = link::introduce(
        stream,
        Origin::Dialed,
        &own,
        identity.access.as_ref(),
        &target.address,
    )
    .await?;
    match &target.host {
        Some(expected) if *expected != introduced.identity().host => Err(Closed::Refused(format!(
            "found host {} at this address, expected {expected}",
            introduced.identity().host
        ))),
        Some(_) | None => Ok(introduced),
    }
}

async fn connect(address: SocketAddr) -> Result<TcpStream, Closed> {
    match tokio::time::timeout(CONNECT_TIMEOUT, TcpStream::connect(address)).await {
        Ok(Ok(stream)) => Ok(stream),
        Ok(Err(error)) => Err(Closed::Network(error.to_string())),
        Err(_) => Err(Closed::Network("connection timed out".to_owned())),
    }
}

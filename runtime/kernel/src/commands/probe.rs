//! `BIN kernel probe`: tests the network between machines before they have hosts, with the code that
//! hosts use to listen and to resolve names.

use cmsl_net::transport::Endpoint;
use cmsl_net::transport::tcp::bind;
use std::net::TcpStream;
use std::time::Duration;
use tokio::runtime::Builder;

const LOOKUP_TIMEOUT: Duration = Duration::from_secs(30);
const CONNECT_TIMEOUT: Duration = Duration::from_secs(3);
/// Time after which a listener gives up its port, in case nobody stops it.
const LISTEN_TIME: Duration = Duration::from_secs(120);

/// Holds a port open for two minutes. `listens` receives the address once it is bound.
///
/// # Errors
/// Fails if a host could not listen there.
pub fn listen(address: &str, listens: impl FnOnce(&str)) -> Result<(), String> {
    let runtime = Builder::new_current_thread().enable_io().build();
    let runtime = runtime.map_err(|why| why.to_string())?;
    let _context = runtime.enter();
    let (_listener, bound) =
        bind(address).map_err(|why| format!("cannot listen on {address}: {why}"))?;
    listens(&bound);
    // The operating system completes the connections.
    std::thread::sleep(LISTEN_TIME);
    Ok(())
}

/// Connects to all addresses at once.
///
/// # Errors
/// Lists the addresses that cannot be reached, each with the reason.
pub fn connect(addresses: &[String]) -> Result<(), String> {
    let failures: Vec<String> = std::thread::scope(|scope| {
        let threads: Vec<_> = addresses
            .iter()
            .map(|at| scope.spawn(|| failure(at)))
            .collect();
        threads
            .into_iter()
            .filter_map(|it| it.join().ok()?)
            .collect()
    });
    match failures.is_empty() {
        true => Ok(()),
        false => Err(format!("cannot reach {}", failures.join(", "))),
    }
}

fn failure(at: &str) -> Option<String> {
    let mut why = "the name does not resolve".to_owned();
    let mut addresses = Endpoint::parse(at).resolve(LOOKUP_TIMEOUT);
    // At a loopback address, this machine would answer in place of the other.
    if addresses.iter().any(|it| !it.ip().is_loopback()) {
        addresses.retain(|it| !it.ip().is_loopback());
    }
    for address in addresses {
        why = TcpStream::connect_timeout(&address, CONNECT_TIMEOUT)
            .err()?
            .to_string();
    }
    Some(format!("{at} ({why})"))
}

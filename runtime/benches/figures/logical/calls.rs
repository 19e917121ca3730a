//! A client that keeps many calls in flight.

use std::collections::VecDeque;
use std::net::SocketAddr;
use std::time::{Duration, Instant};

use cmsl_runtime::client::Client;
use cmsl_runtime::identity::ServerId;
use cmsl_runtime::wire::Wire;

use crate::cluster::text;
use crate::load::Load;
use crate::process::{Cpus, Running};
use crate::raw::PAYLOAD_BYTES;
use crate::service::SET;

const WARM_UP: Duration = Duration::from_millis(150);

/// A client's workload.
#[derive(Clone, Copy)]
pub struct Calls {
    /// The size of the value that each call stores.
    pub bytes: usize,
    /// Number of calls in flight.
    depth: usize,
}

/// One small call at a time.
pub const SINGLE: Calls = Calls {
    bytes: PAYLOAD_BYTES,
    depth: 1,
};
/// Many small calls.
pub const SMALL: Calls = Calls {
    depth: 256,
    ..SINGLE
};
/// Many calls of 1 KiB.
pub const LARGE: Calls = Calls {
    bytes: 1024,
    ..SMALL
};

impl Calls {
    /// Runs the workload in a child process that connects to this host.
    pub fn make(self, host: SocketAddr, server: ServerId, time: Duration) -> Result<Load, String> {
        let (millis, Self { bytes, depth }) = (time.as_millis(), self);
        let line = format!("logical calls {millis} {host} {} {bytes} {depth}", server.0);
        let words: Vec<&str> = line.split(' ').collect();
        Running::this(Cpus::Both, &words)?
            .numbers()
            .map(Load::from_numbers)
    }
}

/// Entry point of the child process.
pub fn main(time: Duration, words: &[&str]) -> Result<(), String> {
    let [host, server, bytes, depth] = words else {
        return Err("logical calls MILLISECONDS ADDRESS SERVER BYTES DEPTH".to_owned());
    };
    let mut client = Client::connect(&[host.parse().map_err(text)?]).map_err(text)?;
    let server = ServerId(server.parse().map_err(text)?);
    let arguments = (0_u64, vec![7_u8; bytes.parse().map_err(text)?]).to_bytes();
    let depth: usize = depth.parse().map_err(text)?;
    let begin = Instant::now() + WARM_UP;
    let (mut under_way, mut times) = (VecDeque::new(), Vec::new());
    loop {
        while under_way.len() < depth && Instant::now() < begin + time {
            let start = Instant::now();
            under_way.push_back((start, client.invoke(server, SET, &arguments).map_err(text)?));
        }
        let Some((start, ticket)) = under_way.pop_front() else {
            Load::new(times, time).print();
            return Ok(());
        };
        if client.reply(ticket).map_err(text)?.raised {
            return Err("the method raised an exception".to_owned());
        }
        client.forget(ticket);
        let now = Instant::now();
        if (begin..begin + time).contains(&now) {
            times.push((now - start).as_secs_f64() * 1e6);
        }
    }
}

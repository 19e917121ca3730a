//! One instance of the Rust service: an embedded host, and the tasks that call the servers. It takes
//! an order from each line of its standard input, and prints the result.

use crate::Fallible;
use crate::accounts::Accounts;
use crate::tally::{self, RelayClient, TallyClient};
use crate::workload::{ENTRIES, Measured, Operation, Workload};
use cmsl_runtime::embed::Node;
use cmsl_runtime::random::Random;
use std::sync::Arc;
use std::time::{Duration, Instant};

const SECRET: &str = "a secret that only this benchmark uses";
/// Time for which the load runs before it is measured.
const WARM_UP: Duration = Duration::from_millis(500);

/// A server with entries, and the server that calls it if the workload is nested.
type Pair = (TallyClient, Option<RelayClient>);

/// The servers of a workload.
#[derive(Clone)]
enum Servers {
    Maps(Arc<[Pair]>),
    Keyed(Accounts),
}

impl Servers {
    /// Returns the sum of the entries and, if they are keys, the number of their changes.
    async fn totals(&self) -> Fallible<[i64; 2]> {
        let servers = match self {
            Self::Maps(servers) => servers,
            Self::Keyed(accounts) => return accounts.totals().await,
        };
        let mut total = 0;
        for (server, _) in servers.iter() {
            total += server.total().await?;
        }
        Ok([total, 0])
    }

    /// Makes one call. Returns what it adds to the totals.
    async fn call(&self, operation: Operation, random: &mut Random) -> Fallible<[i64; 2]> {
        let servers = match self {
            Self::Maps(servers) => servers,
            Self::Keyed(accounts) => return accounts.call(operation, random).await,
        };
        let entry = random.bits() as usize % (ENTRIES - ENTRIES % servers.len());
        let (server, relay) = &servers[entry % servers.len()];
        let key = i32::try_from(entry / servers.len())?;
        match relay {
            Some(relay) => relay.add(server, key, 1).await?,
            None if operation == Operation::Read => server.get(key).await?,
            None => server.add(key, 1).await?,
        };
        Ok([i64::from(operation != Operation::Read), 0])
    }
}

pub fn main(name: &str, address: &str, peers: &str, data: &str) -> Fallible<()> {
    let runtime = tokio::runtime::Runtime::new()?;
    let host = tally::host(name).listen(address).peers(peers);
    let node = runtime.block_on(host.secret(SECRET).data(data).log("warnings").spawn())?;
    let mut known = None;
    for line in std::io::stdin().lines() {
        let (workload, duration): (Workload, Duration) = serde_json::from_str(&line?)?;
        // An instance runs only one workload.
        let servers = match known.take() {
            Some(servers) => servers,
            None => runtime.block_on(open(&node, workload))?,
        };
        let servers = known.insert(servers);
        let measured = runtime.block_on(measure(servers, workload, duration))?;
        println!("{}", serde_json::to_string(&measured)?);
    }
    Ok(())
}

/// Finds or creates the servers of a workload.
async fn open(node: &Node, workload: Workload) -> Fallible<Servers> {
    if matches!(workload.operation, Operation::Keyed | Operation::Transfer) {
        return Ok(Servers::Keyed(
            Accounts::open(node, workload.servers).await?,
        ));
    }
    let (mut servers, count) = (Vec::new(), workload.servers);
    for number in 0..count {
        let name = format!("{number} of {count}");
        let server = TallyClient::find_or_create(node, &name)
            .tolerance(1)
            .await?;
        if server.total().await? == 0 {
            server.fill(i32::try_from(ENTRIES / count)?).await?;
        }
        let relay = match workload.operation {
            Operation::Nested => {
                let relay = RelayClient::find_or_create(node, &format!("relay {name}"));
                Some(relay.tolerance(1).await?)
            }
            _ => None,
        };
        servers.push((server, relay));
    }
    Ok(Servers::Maps(servers.into()))
}

/// Runs the load, and checks that the entries have grown by the number of writes.
async fn measure(servers: &Servers, workload: Workload, duration: Duration) -> Fallible<Measured> {
    let mut expected = servers.totals().await?;
    let start = Instant::now() + WARM_UP;
    let task = |seed| repeat(servers.clone(), workload, seed, start, start + duration);
    let tasks = Vec::from_iter((0..workload.tasks).map(task).map(tokio::spawn));
    let mut latencies = Vec::new();
    for task in tasks {
        let (added, measured) = task.await??;
        expected = [expected[0] + added[0], expected[1] + added[1]];
        latencies.extend(measured);
    }
    let found = servers.totals().await?;
    if found != expected {
        return Err(format!("the entries add up to {found:?} instead of {expected:?}").into());
    }
    let rate = latencies.len() as f64 / duration.as_secs_f64();
    Ok(Measured::new(rate, latencies))
}

/// Calls until `end`. Returns what the calls have added to the totals, and the latency in microseconds of each call that
/// has ended between `start` and `end`.
async fn repeat(
    servers: Servers,
    workload: Workload,
    seed: usize,
    start: Instant,
    end: Instant,
) -> Fallible<([i64; 2], Vec<u32>)> {
    let mut random = Random::new(seed as u64);
    let (mut added, mut latencies, mut began) = ([0; 2], Vec::new(), Instant::now());
    while began < end {
        let [amount, changes] = servers.call(workload.operation, &mut random).await?;
        added = [added[0] + amount, added[1] + changes];
        let now = Instant::now();
        if (start..end).contains(&now) {
            latencies.push(u32::try_from((now - began).as_micros())?);
        }
        began = now;
    }
    Ok((added, latencies))
}

//! One instance of the Rust service: an embedded host, and the tasks that call the servers. It takes
//! an order from each line of its standard input, and prints the result.

use crate::Fallible;
use crate::tally::{self, RelayClient, TallyClient};
use crate::workload::{ENTRIES, Measured, Operation, Workload};
use cmsl_runtime::embed::Node;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

const SECRET: &str = "a secret that only this benchmark uses";
/// Time for which the load runs before it is measured.
const WARM_UP: Duration = Duration::from_millis(500);

/// A server with entries, and the server that calls it if the workload is nested.
type Pair = (TallyClient, Option<RelayClient>);

pub fn main(name: &str, address: &str, peers: &str, data: &str) -> Fallible<()> {
    let runtime = tokio::runtime::Runtime::new()?;
    let host = tally::host(name).listen(address).peers(peers);
    let node = runtime.block_on(host.secret(SECRET).data(data).log("warnings").spawn())?;
    let mut known = BTreeMap::new();
    for line in std::io::stdin().lines() {
        let (workload, duration): (Workload, Duration) = serde_json::from_str(&line?)?;
        let servers = match known.get(&workload.servers) {
            Some(servers) => Arc::clone(servers),
            None => runtime.block_on(open(&node, workload))?,
        };
        known.insert(workload.servers, Arc::clone(&servers));
        let measured = runtime.block_on(measure(&servers, workload, duration))?;
        println!("{}", serde_json::to_string(&measured)?);
    }
    Ok(())
}

/// Finds or creates the servers of a workload.
async fn open(node: &Node, workload: Workload) -> Fallible<Arc<[Pair]>> {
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
            Operation::Write | Operation::Read => None,
        };
        servers.push((server, relay));
    }
    Ok(servers.into())
}

async fn total(servers: &[Pair]) -> Fallible<i64> {
    let mut total = 0;
    for (server, _) in servers {
        total += server.total().await?;
    }
    Ok(total)
}

/// Runs the load, and checks that the entries have grown by the number of writes.
async fn measure(
    servers: &Arc<[Pair]>,
    workload: Workload,
    duration: Duration,
) -> Fallible<Measured> {
    let mut expected = total(servers).await?;
    let start = Instant::now() + WARM_UP;
    let task = |seed| repeat(Arc::clone(servers), workload, seed, start, start + duration);
    let tasks = Vec::from_iter((0..workload.tasks).map(task).map(tokio::spawn));
    let mut latencies = Vec::new();
    for task in tasks {
        let (writes, measured) = task.await??;
        expected += writes;
        latencies.extend(measured);
    }
    let found = total(servers).await?;
    if found != expected {
        return Err(format!("the entries add up to {found} instead of {expected}").into());
    }
    let rate = latencies.len() as f64 / duration.as_secs_f64();
    Ok(Measured::new(rate, latencies))
}

/// Calls until `end`. Returns the number of writes, and the latency in microseconds of each call that
/// has ended between `start` and `end`.
async fn repeat(
    servers: Arc<[Pair]>,
    workload: Workload,
    seed: usize,
    start: Instant,
    end: Instant,
) -> Fallible<(i64, Vec<u32>)> {
    let mut random = cmsl_runtime::random::Random::new(seed as u64);
    let (mut writes, mut latencies, mut began) = (0, Vec::new(), Instant::now());
    while began < end {
        let entry = random.bits() as usize % (ENTRIES - ENTRIES % servers.len());
        let (server, relay) = &servers[entry % servers.len()];
        let key = i32::try_from(entry / servers.len())?;
        match relay {
            Some(relay) => relay.add(server, key, 1).await?,
            None if workload.operation == Operation::Read => server.get(key).await?,
            None => server.add(key, 1).await?,
        };
        writes += i64::from(workload.operation != Operation::Read);
        let now = Instant::now();
        if (start..end).contains(&now) {
            latencies.push(u32::try_from((now - began).as_micros())?);
        }
        began = now;
    }
    Ok((writes, latencies))
}

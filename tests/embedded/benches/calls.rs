//! Compares a replicated call from a tokio task with the same call from CMSL, in alternating
//! rounds. Also measures how long calls wait when the leader's host stops.

use bank::AccountClient;
use cmsl_runtime::embed::Node;
use std::error::Error;
use std::net::TcpListener;
use std::time::{Duration, Instant};

cmsl_runtime::include!("bank");

const ROUNDS: usize = 61;
const CALLS: i32 = 300;
const RATIO_MAX: f64 = 1.1;

type Fallible<T> = Result<T, Box<dyn Error + Send + Sync>>;

#[tokio::main]
async fn main() -> Fallible<()> {
    let data = tempfile::tempdir()?;
    let ports = [(); 3].map(|()| TcpListener::bind("127.0.0.1:0"));
    let [a, b, c] = ports.map(|port| port?.local_addr());
    let at = [a?, b?, c?];
    let start = |number: usize| {
        let host = bank::host(format!("h{number}"))
            .listen(at[number])
            .log("warnings");
        let host = host.peers(format!("h0={},h1={},h2={}", at[0], at[1], at[2]));
        host.data(data.path().join(number.to_string())).spawn()
    };
    let mut nodes = [start(0).await?, start(1).await?, start(2).await?];
    compare(&nodes[0], "in memory", false)
        .await?
        .delete()
        .await?;
    let account = compare(&nodes[0], "durable", true).await?;

    let mut longest = Duration::ZERO;
    for number in (0..3).cycle().take(12) {
        let calls = tokio::spawn(longest_call(account.clone()));
        nodes[number].stop().await?;
        longest = longest.max(calls.await??);
        nodes[number] = start(number).await?;
        tokio::time::sleep(Duration::from_secs(1)).await;
    }
    println!(
        "longest call while each host stopped four times: {longest:.1?} (an election: 150 ms)"
    );
    Ok(())
}

async fn compare(node: &Node, name: &'static str, durable: bool) -> Fallible<AccountClient> {
    let account = AccountClient::find_or_create(node, name)
        .tolerance(1)
        .durable(durable)
        .await?;
    let mut rounds = Vec::new();
    for _ in 0..ROUNDS {
        let cmsl = node
            .run(move |cx| bank::program::repeat(name.into(), CALLS, &mut cx.with_store()))
            .await?;
        rounds.push((tokio::spawn(repeat(account.clone())).await??, cmsl));
    }
    rounds.sort_by(|one, other| (one.0 / one.1).total_cmp(&(other.0 / other.1)));
    let [task, cmsl] =
        <[f64; 2]>::from(rounds[ROUNDS / 2]).map(|seconds| seconds * 1e6 / f64::from(CALLS));
    let ratio = task / cmsl;
    println!(
        "{name}: from a task {task:.0} µs, from CMSL {cmsl:.0} µs: {ratio:.2} (limit {RATIO_MAX})"
    );
    Ok(account)
}

async fn repeat(account: AccountClient) -> Fallible<f64> {
    let start = Instant::now();
    for _ in 0..CALLS {
        account.add(1).await?;
    }
    Ok(start.elapsed().as_secs_f64())
}

async fn longest_call(account: AccountClient) -> Fallible<Duration> {
    let mut longest = Duration::ZERO;
    for _ in 0..CALLS {
        let start = Instant::now();
        account.add(1).await?;
        longest = longest.max(start.elapsed());
    }
    Ok(longest)
}

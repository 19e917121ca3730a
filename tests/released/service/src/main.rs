//! A Rust service as it was written against release 0.2.0. It must compile and work unchanged.
//!
//! | arguments | effect |
//! | --- | --- |
//! | `host NAME LISTEN PEERS DATA` | runs an embedded host until standard input ends |
//! | `write` | creates the servers under both protocols, and makes calls with request ids |
//! | `begin` | begins a slow transfer under each protocol, and reports when both have debited |
//! | `read` | prints all data, repeats the calls that had request ids, and makes new calls |
//!
//! The last three find their cluster in `CMSL_CLUSTER`.

use ledger::{AccountClient, Cluster, Replication, TellerClient};
use std::error::Error;
use std::io::Read as _;
use std::time::Duration;

cmsl_runtime::include!("ledger");

type Outcome<T> = Result<T, Box<dyn Error>>;

const PROTOCOLS: [(&str, Replication); 2] = [
    ("executive", Replication::Executive),
    ("logical", Replication::Logical),
];

/// The servers of one protocol.
struct Branch {
    name: &'static str,
    from: AccountClient,
    to: AccountClient,
    teller: TellerClient,
}

fn main() -> Outcome<()> {
    ledger::host_if_asked();
    serve()
}

#[tokio::main]
async fn serve() -> Outcome<()> {
    let words: Vec<String> = std::env::args().skip(1).collect();
    let words: Vec<&str> = words.iter().map(String::as_str).collect();
    if let ["host", name, listen, peers, data] = words[..] {
        let host = ledger::host(name).listen(listen).peers(peers).data(data);
        let node = host.spawn().await?;
        tokio::task::spawn_blocking(|| std::io::stdin().read_to_end(&mut Vec::new())).await??;
        return Ok(node.stop().await?);
    }
    let branches = branches(&ledger::cluster().await?).await?;
    match words[..] {
        ["write"] => write(&branches).await,
        ["begin"] => begin(&branches).await,
        ["read"] => read(&branches).await,
        _ => Err("unknown arguments".into()),
    }
}

async fn branches(cluster: &Cluster) -> Outcome<Vec<Branch>> {
    let mut branches = Vec::new();
    for (name, protocol) in PROTOCOLS {
        let account = |side: &str| {
            let account = AccountClient::find_or_create(cluster, &format!("{name} {side}"));
            account.tolerance(1).protocol(protocol)
        };
        let teller = TellerClient::find_or_create(cluster, &format!("{name} teller"));
        branches.push(Branch {
            name,
            from: account("from").await?,
            to: account("to").await?,
            teller: teller.tolerance(1).protocol(protocol).await?,
        });
    }
    Ok(branches)
}

/// The calls with request ids. They print the same results however often they are made.
async fn write(branches: &[Branch]) -> Outcome<()> {
    for branch in branches {
        let balance = branch.from.book(1000, 1).request_id("opening").await?;
        let transfer = branch.teller.transfer(&branch.from, &branch.to, 7, 0.0);
        let number = transfer.request_id("first transfer").await?;
        println!("{}: opened with {balance}, transfer {number}", branch.name);
    }
    Ok(())
}

async fn begin(branches: &[Branch]) -> Outcome<()> {
    let mut transfers = Vec::new();
    for branch in branches {
        let transfer = branch.teller.transfer(&branch.from, &branch.to, 100, 1.0);
        transfers.push(tokio::spawn(transfer.request_id("slow").into_future()));
    }
    for branch in branches {
        while branch.from.holds().await? != 893 {
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
    }
    println!("on their way");
    for transfer in transfers {
        println!("answered too early: {}", transfer.await??);
    }
    Ok(())
}

async fn read(branches: &[Branch]) -> Outcome<()> {
    write(branches).await?;
    for branch in branches {
        let Branch {
            name,
            from,
            to,
            teller,
        } = branch;
        println!("{name} teller {}", teller.report().await?);
        // `statement (n)` shows the times of only the first n entries. Omit the time at which an
        // interrupted transfer credits `to`, because it differs between runs.
        println!("{name} from {}", from.statement(3).await?);
        println!("{name} to {}", to.statement(1).await?);
        // If `begin` has already started the slow transfer, this call only fetches its result.
        let slow = teller.transfer(from, to, 100, 1.0).request_id("slow");
        slow.await?;
        teller.transfer(from, to, 1, 0.0).await?;
        println!("{name} {} {}", from.holds().await?, to.holds().await?);
    }
    Ok(())
}

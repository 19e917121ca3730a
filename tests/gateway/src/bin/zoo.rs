//! The test program as an executable. Apart from `kernel …` and the words of its `main`, it takes:
//!
//! - `openapi`, which prints the document.
//! - `load CLUSTER SECONDS`, which makes deposits with 64 Rust clients, and prints their rate.
//! - `mount HTTP LISTEN DATA [OPERATOR]`, which runs a host alone, and serves its gateway under `/api/TENANT`
//!   and `/TENANT/v2`.
//!   With the key of an operator, the host belongs to a Byzantine cluster.

use gateway_tests::zoo;

async fn mount(
    http: &str,
    listen: &str,
    data: &str,
    operator: Option<&String>,
) -> Result<(), Box<dyn std::error::Error>> {
    let host = zoo::host("alone").listen(listen).data(data);
    let node = match operator {
        Some(operator) => host.byzantine(1, operator).spawn().await?,
        None => host.peers(format!("alone={listen}")).spawn().await?,
    };
    if operator.is_none() {
        zoo::AccountClient::find_or_create(&node, "main").await?;
    }
    let gateway = zoo::gateway(&node);
    let router = axum::Router::new()
        .nest("/api/{tenant}", gateway.clone())
        .nest_service("/{tenant}/v2", gateway);
    let listener = tokio::net::TcpListener::bind(http).await?;
    println!("listening {http}");
    Ok(axum::serve(listener, router).await?)
}

async fn load(hosts: &str, seconds: u64) -> Result<(), Box<dyn std::error::Error>> {
    const CLIENTS: usize = 64;
    let cluster = zoo::cluster().at(hosts).sessions(CLIENTS).await?;
    let account = zoo::AccountClient::find_or_create(&cluster, "main").await?;
    let (start, process) = (std::time::Instant::now(), std::process::id());
    let mut clients = tokio::task::JoinSet::new();
    for client in 0..CLIENTS {
        let account = account.clone();
        clients.spawn(async move {
            let mut count = 0;
            while start.elapsed().as_secs() < seconds {
                account
                    .deposit(1)
                    .request_id(format!("{process} {client} {count}"))
                    .await?;
                count += 1;
            }
            Ok::<u32, zoo::AccountError>(count)
        });
    }
    let count: u32 = clients.join_all().await.into_iter().sum::<Result<_, _>>()?;
    println!("{}", f64::from(count) / start.elapsed().as_secs_f64());
    Ok(())
}

fn main() -> Result<(), Box<dyn std::error::Error>> {
    zoo::host_if_asked();
    match &Vec::from_iter(std::env::args().skip(1))[..] {
        [word] if word == "openapi" => print!("{}", zoo::openapi()),
        [word, hosts, seconds] if word == "load" => {
            tokio::runtime::Runtime::new()?.block_on(load(hosts, seconds.parse()?))?
        }
        [word, http, listen, data, rest @ ..] if word == "mount" => {
            tokio::runtime::Runtime::new()?.block_on(mount(http, listen, data, rest.first()))?;
        }
        _ => cmsl_runtime::program::run(zoo::program::client::PROGRAM),
    }
    Ok(())
}

//! One instance of the service: a web server and a host of the cluster, in one process.

use axum::http::StatusCode;
use axum::routing::get;
use job_queue::queue::{self, Node, QueueClient};
use std::error::Error;
use std::process::ExitCode;
use std::sync::Arc;
use tokio::net::TcpListener;
use tokio::signal::unix::{SignalKind, signal};

fn main() -> ExitCode {
    // Handles `job-queue kernel status …`, `job-queue kernel backup …` and similar commands.
    queue::host_if_asked();
    if let Err(why) = serve() {
        eprintln!("job-queue: {why}");
        return ExitCode::FAILURE;
    }
    ExitCode::SUCCESS
}

fn setting(name: &str) -> Result<String, String> {
    std::env::var(name).map_err(|_| {
        format!("{name} is not set: an instance needs NAME, LISTEN, PEERS, SECRET, DATA and HTTP")
    })
}

#[tokio::main]
async fn serve() -> Result<(), Box<dyn Error>> {
    let listener = TcpListener::bind(setting("HTTP")?).await?;
    let host = queue::host(setting("NAME")?)
        .listen(setting("LISTEN")?)
        .peers(setting("PEERS")?)
        .secret(setting("SECRET")?)
        .data(setting("DATA")?);
    let node = Arc::new(host.spawn().await?);
    let jobs = QueueClient::find_or_create(&node, "queue")
        .tolerance(1)
        .await?;

    let (probed, watched) = (Arc::clone(&node), Arc::clone(&node));
    let routes = job_queue::web::routes(jobs).route("/ready", get(|| ready(probed)));
    let mut terminate = signal(SignalKind::terminate())?;
    let end = async move {
        tokio::select! {
            _ = terminate.recv() => {}
            _ = tokio::signal::ctrl_c() => {}
            _ = watched.failed() => {}
        }
    };
    println!("serving on {}", listener.local_addr()?);
    axum::serve(listener, routes)
        .with_graceful_shutdown(end)
        .await?;
    Ok(node.stop().await?)
}

async fn ready(node: Arc<Node>) -> Result<(), (StatusCode, String)> {
    node.ready()
        .await
        .map_err(|why| (StatusCode::SERVICE_UNAVAILABLE, why.to_string()))
}

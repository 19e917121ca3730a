//! The gateway of a host that was started with `--gateway`.
//!
//! It has its own threads and a share of the file descriptors, so its load cannot starve replication.

mod connection;
mod tls;

use crate::api::Api;
use crate::gateway::Gateway;
use crate::routes::{Docs, routes};
use axum::Router;
use axum::response::Redirect;
use axum::routing::get;
use cmsl_runtime::kernel::gateway as kernel;
use cmsl_runtime::kernel::gateway::{GatewayOptions, LocalHost};
use cmsl_runtime::kernel::monitoring::log::Level;
use rustix::process::{Resource, getrlimit};
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};
use tls::Tls;
use tokio::net::{TcpListener, TcpSocket};
use tokio::runtime::{Builder, Runtime};
use tokio::sync::Semaphore;
use tokio::task::JoinHandle;
use tokio_rustls::TlsAcceptor;

const CONNECTIONS_MAX: u64 = 10_000;
const BACKLOG: u32 = 4096;
/// The gateway uses half of the processors, up to this number.
const WORKERS_MAX: usize = 4;
/// Delay after a failed accept, which usually means that file descriptors have run out.
const PAUSE: Duration = Duration::from_millis(100);
/// Time for which a stopping host lets its requests finish.
const STOP_TIMEOUT: Duration = Duration::from_secs(3);

/// Makes `kernel --gateway` available in this process.
pub fn offer(api: &'static Api) {
    kernel::offer(Box::new(move |options| {
        let bound = Bound::new(options)?;
        Ok(Box::new(move |host| Box::new(bound.start(api, host))))
    }));
}

/// A gateway that has its port and its certificate, and accepts no connections yet.
struct Bound {
    listener: TcpListener,
    address: SocketAddr,
    tls: Option<Tls>,
    runtime: Runtime,
}

/// Stops the gateway when it is dropped.
struct Running {
    gateway: Arc<Gateway>,
    accepting: JoinHandle<()>,
    runtime: Option<Runtime>,
}

impl Bound {
    fn new(options: &GatewayOptions) -> Result<Self, String> {
        let failed = |why: io::Error| format!("--gateway {}: {why}", options.address);
        let tls = options.tls.clone().map(Tls::load).transpose()?;
        let processors = std::thread::available_parallelism().map_or(1, usize::from);
        let runtime = Builder::new_multi_thread()
            .worker_threads((processors / 2).clamp(1, WORKERS_MAX))
            .thread_name("cmsl-gateway")
            .enable_all()
            .build()
            .map_err(failed)?;
        let _context = runtime.enter();
        let listener = listen(options.address).map_err(failed)?;
        Ok(Self {
            address: listener.local_addr().map_err(failed)?,
            listener,
            tls,
            runtime,
        })
    }

    fn start(self, api: &'static Api, host: LocalHost) -> Running {
        let _context = self.runtime.enter();
        let acceptor = self.tls.map(|tls| tls.acceptor(host.clone()));
        let scheme = if acceptor.is_some() { "https" } else { "http" };
        let url = format!("{scheme}://{}", self.address);
        host.log(Level::Info, &format!("gateway at {url}"));
        host.announce(&url);
        let gateway = Arc::new(Gateway::new(api, host));
        let (docs, first_page) = match api.docs || self.address.ip().is_loopback() {
            true => (Docs::Served, "docs"),
            false => (Docs::Hidden, "status"),
        };
        let router = routes(Arc::clone(&gateway), docs)
            .route("/", get(async move || Redirect::temporary(first_page)));
        let accepting = accept(self.listener, acceptor, router, Arc::clone(&gateway));
        Running {
            accepting: tokio::spawn(accepting),
            gateway,
            runtime: Some(self.runtime),
        }
    }
}

fn listen(address: SocketAddr) -> io::Result<TcpListener> {
    let socket = if address.is_ipv4() {
        TcpSocket::new_v4()
    } else {
        TcpSocket::new_v6()
    }?;
    socket.set_reuseaddr(true)?;
    socket.bind(address)?;
    socket.listen(BACKLOG)
}

/// Connections beyond the limit wait in the backlog.
async fn accept(
    listener: TcpListener,
    acceptor: Option<TlsAcceptor>,
    router: Router,
    gateway: Arc<Gateway>,
) {
    let share = getrlimit(Resource::Nofile)
        .current
        .map_or(u64::MAX, |files| files / 3);
    let places = Arc::new(Semaphore::new(CONNECTIONS_MAX.min(share) as usize));
    while let Ok(place) = Arc::clone(&places).acquire_owned().await {
        let Ok((stream, _)) = listener.accept().await else {
            tokio::time::sleep(PAUSE).await;
            continue;
        };
        let (acceptor, router, gateway) = (acceptor.clone(), router.clone(), Arc::clone(&gateway));
        gateway.metrics.connections.fetch_add(1, Ordering::Relaxed);
        tokio::spawn(async move {
            connection::serve(stream, acceptor, router, gateway.stopping.subscribe()).await;
            gateway.metrics.connections.fetch_sub(1, Ordering::Relaxed);
            drop(place);
        });
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        self.accepting.abort();
        self.gateway.stopping.send_replace(true);
        let deadline = Instant::now() + STOP_TIMEOUT;
        let is_busy = || {
            self.gateway.stopping.receiver_count() > 0 || self.gateway.upstream.has_waiting_calls()
        };
        while is_busy() && Instant::now() < deadline {
            std::thread::sleep(Duration::from_millis(5));
        }
        self.runtime
            .take()
            .into_iter()
            .for_each(Runtime::shutdown_background);
    }
}

//! The gateway of a host that was started with `--gateway`.
//!
//! It has its own threads and a share of the file descriptors, so its load cannot starve replication.

mod connection;
mod tls;

use crate::api::Api;
use crate::gateway::Gateway;
use crate::routes::{Docs, ready, routes};
use axum::extract::State;
use axum::http::HeaderMap;
use axum::http::header::USER_AGENT;
use axum::response::{IntoResponse as _, Redirect};
use axum::routing::get;
use cmsl_runtime::kernel::gateway as kernel;
use cmsl_runtime::kernel::gateway::{GatewayOptions, LocalHost, Offer, Prepared, Start};
use cmsl_runtime::kernel::monitoring::log::Level;
use cmsl_runtime::transport::tcp::bind;
use connection::Service;
use rustix::process::{Resource, getrlimit};
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};
use tls::Tls;
use tokio::net::TcpListener;
use tokio::runtime::{Builder, Handle, Runtime};
use tokio::sync::Semaphore;
use tokio::task::JoinHandle;

const CONNECTIONS_MAX: u64 = 10_000;
/// The gateway uses half of the processors, up to this number.
const WORKERS_MAX: usize = 4;
/// Delay after a failed accept, which usually means that file descriptors have run out.
const PAUSE: Duration = Duration::from_millis(100);
/// Time for which a stopping host lets its requests finish.
const STOP_TIMEOUT: Duration = Duration::from_secs(3);
/// Interval between attempts to bind the port and to load the certificate.
const RETRY_INTERVAL: Duration = Duration::from_secs(1);
/// The health checks of these load balancers ask for `/` by default, and take a redirect for a failure.
const HEALTH_CHECKERS: [&str; 2] = ["GoogleHC", "ELB-HealthChecker"];

/// Makes `kernel --gateway` available in this process.
pub fn offer(api: &'static Api) {
    kernel::offer(Box::new(Offered(api)));
}

struct Offered(&'static Api);

impl Offer for Offered {
    fn prepare(&self, options: &GatewayOptions, start: Start) -> Result<Prepared, String> {
        let processors = std::thread::available_parallelism().map_or(1, usize::from);
        let runtime = Builder::new_multi_thread()
            .worker_threads((processors / 2).clamp(1, WORKERS_MAX))
            .thread_name("cmsl-gateway")
            .enable_all()
            .build()
            .map_err(|why| format!("--gateway {}: {why}", options.address))?;
        // A lenient start binds the port after the kernel has bound its own, in case they are the same.
        let port = (start == Start::Strict)
            .then(|| Port::open(options, runtime.handle()))
            .transpose()?;
        let (api, options) = (self.0, options.clone());
        Ok(Box::new(move |host| {
            Box::new(Running::start(api, host, options, runtime, port))
        }))
    }

    fn mismatch(&self, pattern: &str, servers: &[(&str, &str)]) -> Option<String> {
        crate::patterns::mismatch(self.0, pattern, servers)
    }
}

/// A listening socket with its certificate.
struct Port {
    listener: TcpListener,
    address: SocketAddr,
    tls: Option<Tls>,
}

impl Port {
    /// Blocks while it reads the certificate and resolves the name.
    fn open(options: &GatewayOptions, runtime: &Handle) -> Result<Self, String> {
        let _context = runtime.enter();
        let failed = |why: String| format!("--gateway {}: {why}", options.address);
        let tls = options.tls.clone().map(Tls::load).transpose()?;
        let (listener, _) = bind(&options.resolve()?.to_string()).map_err(failed)?;
        let address = listener
            .local_addr()
            .map_err(|why| failed(why.to_string()))?;
        Ok(Self {
            listener,
            address,
            tls,
        })
    }

    async fn retry(options: GatewayOptions, host: LocalHost) -> Self {
        loop {
            tokio::time::sleep(RETRY_INTERVAL).await;
            let options = options.clone();
            match tokio::task::spawn_blocking(move || Self::open(&options, &Handle::current()))
                .await
            {
                Ok(Ok(port)) => return port.announced(&host),
                Ok(Err(why)) => report_failure(&host, why),
                Err(_) => {}
            }
        }
    }

    fn announced(self, host: &LocalHost) -> Self {
        let scheme = if self.tls.is_some() { "https" } else { "http" };
        let url = format!("{scheme}://{}", self.address);
        host.report_gateway(None);
        host.log(Level::Info, &format!("gateway at {url}"));
        host.announce(&url);
        self
    }

    /// Connections beyond the limit wait in the backlog.
    async fn serve(self, gateway: Arc<Gateway>, idle_timeout: Duration) {
        let (docs, first_page) = match gateway.api.docs || self.address.ip().is_loopback() {
            true => (Docs::Served, "docs"),
            false => (Docs::Hidden, "status"),
        };
        let root = async move |gateway: State<Arc<Gateway>>, headers: HeaderMap| {
            let agent = headers.get(USER_AGENT).map_or(&[][..], |it| it.as_bytes());
            match HEALTH_CHECKERS
                .iter()
                .any(|it| agent.starts_with(it.as_bytes()))
            {
                true => ready(gateway).await.into_response(),
                false => Redirect::temporary(first_page).into_response(),
            }
        };
        let service = Service {
            router: routes(Arc::clone(&gateway), docs)
                .route("/", get(root).with_state(Arc::clone(&gateway))),
            acceptor: self.tls.map(|tls| Arc::new(tls.acceptor(&gateway))),
            idle_timeout,
        };
        let share = getrlimit(Resource::Nofile)
            .current
            .map_or(u64::MAX, |files| files / 3);
        let places = Arc::new(Semaphore::new(CONNECTIONS_MAX.min(share) as usize));
        while let Ok(place) = Arc::clone(&places).acquire_owned().await {
            let Ok((stream, _)) = self.listener.accept().await else {
                tokio::time::sleep(PAUSE).await;
                continue;
            };
            let (service, gateway) = (service.clone(), Arc::clone(&gateway));
            gateway.metrics.connections.fetch_add(1, Ordering::Relaxed);
            tokio::spawn(async move {
                service.serve(stream, gateway.stopping.subscribe()).await;
                gateway.metrics.connections.fetch_sub(1, Ordering::Relaxed);
                drop(place);
            });
        }
    }
}

fn report_failure(host: &LocalHost, why: String) {
    let line = format!("the gateway is down, and keeps trying to start: {why}");
    if host.report_gateway(Some(why)) {
        host.log(Level::Error, &line);
    }
}

/// Stops the gateway when it is dropped.
struct Running {
    gateway: Arc<Gateway>,
    accepting: JoinHandle<()>,
    runtime: Option<Runtime>,
}

impl Running {
    fn start(
        api: &'static Api,
        host: LocalHost,
        options: GatewayOptions,
        runtime: Runtime,
        port: Option<Port>,
    ) -> Self {
        let _context = runtime.enter();
        let gateway = Arc::new(Gateway::new(api, host.clone()));
        let port = port.map_or_else(|| Port::open(&options, runtime.handle()), Ok);
        let port = port
            .map(|it| it.announced(&host))
            .map_err(|why| report_failure(&host, why));
        gateway
            .metrics
            .is_down
            .store(port.is_err(), Ordering::Relaxed);
        let (served, idle_timeout) = (Arc::clone(&gateway), options.idle_timeout);
        let accepting = tokio::spawn(async move {
            let port = match port {
                Ok(port) => port,
                Err(()) => Port::retry(options, host).await,
            };
            served.metrics.is_down.store(false, Ordering::Relaxed);
            port.serve(served, idle_timeout).await;
        });
        Self {
            gateway,
            accepting,
            runtime: Some(runtime),
        }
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

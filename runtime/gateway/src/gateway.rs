//! The state that all requests to one gateway share, and its view of the directory.
//!
//! The gateway looks up tokens and servers in its host's replica of the directory, which may lag. A
//! miss would be a final error for the caller, so it counts only after the replica has caught up.

use crate::api::Api;
use crate::capacity::{CALLS_MAX, Capacity};
use crate::history::{History, Past};
use crate::metrics::Metrics;
use crate::model::{Method, Model};
use crate::problem::{self, Problem};
use crate::revocations::Revocations;
use cmsl_runtime::embed::upstream::Upstream;
use cmsl_runtime::kernel::directory::{Catalogue, Entry};
use cmsl_runtime::kernel::gateway::LocalHost;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};
use tokio::sync::{Mutex, watch};

const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(2);
/// Time for which all status pages share one query of the hosts.
const STATUS_LIFETIME: Duration = Duration::from_millis(500);
/// The sessions beyond those of calls, for the directory and for waiting calls.
const OWN_SESSIONS: usize = 4;

/// The latest result of a query that concurrent requests share, with its time.
type Shared<T> = Mutex<Option<(Instant, Result<T, String>)>>;

pub struct Gateway {
    pub api: &'static Api,
    pub model: Model,
    pub upstream: Upstream,
    pub capacity: Capacity,
    pub metrics: Arc<Metrics>,
    pub revocations: Revocations,
    /// Set when the host stops.
    pub stopping: watch::Sender<bool>,
    history: OnceLock<History>,
    caught_up: Shared<()>,
    has_caught_up: AtomicBool,
    status: Shared<String>,
}

impl Gateway {
    pub fn new(api: &'static Api, host: LocalHost) -> Self {
        let gateway = Self {
            api,
            model: Model::new(api),
            upstream: Upstream::new(api.code, host, CALLS_MAX + OWN_SESSIONS),
            capacity: Capacity::new(),
            metrics: Arc::default(),
            revocations: Revocations::default(),
            stopping: watch::Sender::new(false),
            history: OnceLock::new(),
            caught_up: Mutex::default(),
            has_caught_up: AtomicBool::new(false),
            status: Mutex::default(),
        };
        let metrics = Arc::clone(&gateway.metrics);
        gateway
            .upstream
            .host
            .offer_metrics(move || metrics.render());
        // The methods are recorded even if only other hosts receive requests.
        gateway.history();
        gateway
    }

    fn history(&self) -> Option<&History> {
        let host = &self.upstream.host;
        let record = host.exposed_methods()?;
        Some(
            self.history
                .get_or_init(|| History::open(&self.model, host, record)),
        )
    }

    pub fn past_of(&self, method: &Method) -> Past {
        let is_version_3 = self.upstream.host.is_version_3();
        (self.history().unwrap_or(&History::default())).of(&self.model, method, is_version_3)
    }

    pub fn former_homes(&self, function: &crate::model::Function) -> Vec<&str> {
        self.history()
            .map_or(Vec::new(), |it| it.former_homes(&self.model, function))
    }

    /// Waits until the host knows every token and server that existed when this was called.
    pub async fn catch_up(&self) -> Result<(), Problem> {
        let asked = Instant::now();
        let mut latest = self.caught_up.lock().await;
        let (started, result) = match latest.clone().filter(|it| it.0 >= asked) {
            Some(shared) => shared,
            None => (
                Instant::now(),
                self.upstream.catch_up(CATCH_UP_TIMEOUT).await,
            ),
        };
        *latest = Some((started, result.clone()));
        self.has_caught_up
            .fetch_or(result.is_ok(), Ordering::Relaxed);
        result.map_err(|_| {
            Problem::new(
                problem::UNAVAILABLE,
                "this host cannot reach a majority of the hosts",
            )
        })
    }

    /// Looks something up in the directory.
    pub async fn look_up<T>(
        &self,
        find: impl Fn(&Catalogue) -> Option<T>,
    ) -> Result<Option<T>, Problem> {
        // A token may have been revoked while the host was down.
        if self.has_caught_up.load(Ordering::Relaxed)
            && let Some(found) = self.upstream.host.catalogue(&find)
        {
            return Ok(Some(found));
        }
        self.catch_up().await?;
        Ok(self.upstream.host.catalogue(find))
    }

    /// Returns the server with this name, and its class: the given one, or else a subclass.
    pub fn named(
        &self,
        catalogue: &Catalogue,
        class: usize,
        name: &str,
    ) -> Option<(Arc<Entry>, usize)> {
        self.model.classes[class].family.iter().find_map(|&class| {
            let info = self.model.classes[class].info;
            let mut names = info.was.iter().chain([&info.name]);
            let id = names.find_map(|class| catalogue.named(class, name))?;
            Some((Arc::clone(catalogue.entry(id)?), class))
        })
    }

    /// Returns the status of the cluster as JSON.
    pub async fn status(&self) -> Result<String, Problem> {
        let mut latest = self.status.lock().await;
        latest.take_if(|it| it.0.elapsed() > STATUS_LIFETIME);
        let (_, status) = match &mut *latest {
            Some(shared) => shared,
            None => {
                let status = self.upstream.status().await;
                latest.insert((Instant::now(), status.map(|it| it.to_json())))
            }
        };
        status
            .clone()
            .map_err(|why| Problem::new(problem::UNAVAILABLE, why))
    }
}

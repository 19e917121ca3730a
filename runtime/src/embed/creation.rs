//! `server C (…) properties`, in asynchronous Rust.

use super::cluster::Cluster;
use super::failure::Failure;
use super::remote::Arguments;
use super::served::Client;
use crate::call::directory::Replication;
use crate::client::{self, Model};
use crate::object::{
    Class, Context, Outcome, Predefined, Raised, Ref, ServerOptions, host, running_server,
    start_encoded,
};
use crate::value::{List, Text};
use crate::world::{self, Clock};
use std::pin::Pin;
use std::time::Duration;

/// How long `find_or_create` waits for the cluster, and how often it asks.
const PATIENCE: Duration = Duration::from_secs(60);
const ASK_AGAIN: Duration = Duration::from_millis(250);

type Start<C> = Box<dyn FnOnce(ServerOptions, &mut Context) -> Outcome<Ref<C>> + Send>;

/// A server that is being asked for, with its properties; `.await` creates it and gives its client.
#[must_use = "nothing is created before `.await`"]
pub struct Creation<C: Client> {
    cluster: Cluster,
    options: ServerOptions,
    hosts: Vec<String>,
    start: Start<C::Class>,
    /// Whether it is `model crash` because none was named: a service is to keep its state.
    implies_model: bool,
}

impl<C: Client> Creation<C> {
    /// With what creates the servers; printed code calls this.
    #[doc(hidden)]
    pub fn new(
        cluster: &Cluster,
        start: impl FnOnce(ServerOptions, &mut Context) -> Outcome<Ref<C::Class>> + Send + 'static,
    ) -> Self {
        Self {
            cluster: cluster.clone(),
            options: ServerOptions::default(),
            hosts: Vec::new(),
            start: Box::new(start),
            implies_model: false,
        }
    }

    /// With a constructor and what writes its arguments; generated code calls this. With a name
    /// `to_find`, the server that has it is taken if there is one.
    #[doc(hidden)]
    pub fn with(
        cluster: &Cluster,
        to_find: Option<&str>,
        constructor: u64,
        write: impl FnOnce(&mut Arguments<'_>) -> Outcome<()>,
    ) -> Self {
        let arguments = Arguments::encode(
            cluster,
            |_| Some(<C::Class as Class>::INFO),
            constructor,
            write,
        );
        let finds = to_find.is_some();
        let mut creation = Self::new(cluster, move |options, cx| {
            let call = (constructor, &*arguments?);
            match options.name.clone().filter(|_| finds) {
                Some(name) => {
                    find_or_create(&name, call, &options, cx).map_err(Raised::of_the_runtime)
                }
                None => start_encoded(call, options, client::Client::create, cx)
                    .map_err(Raised::of_the_runtime),
            }
        });
        creation.options.name = to_find.map(Text::from);
        creation.implies_model = true;
        creation
    }

    /// `replicas (count)`: raised to what the tolerance needs.
    pub fn replicas(mut self, count: u16) -> Self {
        self.options.replicas = count.into();
        self
    }

    /// `tolerance (failures)`: how many replicas may fail.
    pub fn tolerance(mut self, failures: u16) -> Self {
        self.options.tolerance = failures.into();
        self
    }

    /// `model correct`, `crash`, `byzantine`: how failed replicas behave. For the clients of
    /// [`include!`](crate::include) it is `crash` otherwise.
    pub fn model(mut self, model: Model) -> Self {
        self.options.model = model;
        self.implies_model = false;
        self
    }

    /// `protocol executive`, `logical`: how the replicas are kept in step. With `logical` every
    /// replica runs every method, so the creation fails if the class uses `extern` code.
    pub fn protocol(mut self, protocol: Replication) -> Self {
        self.options.protocol = protocol;
        self
    }

    /// `hosts (…)`: the hosts to prefer, by name or address, the first most.
    pub fn hosts<S: Into<String>>(mut self, hosts: impl IntoIterator<Item = S>) -> Self {
        self.hosts = hosts.into_iter().map(Into::into).collect();
        self
    }

    /// `disjoint`: the servers of an array on different hosts, if possible.
    pub fn disjoint(mut self) -> Self {
        self.options.disjoint = true;
        self
    }

    /// `priority (p)`: a higher one runs first on a host.
    pub fn priority(mut self, priority: i16) -> Self {
        self.options.priority = priority.into();
        self
    }

    /// `name ("…")`: the server can be found by it, and stays when its creator ends.
    pub fn name(mut self, name: impl AsRef<str>) -> Self {
        self.options.name = Some(Text::from(name.as_ref()));
        self
    }

    /// `durable`: the state survives the restart of every host. By default it does unless the model
    /// is correct.
    pub fn durable(mut self, durable: bool) -> Self {
        self.options.durable = Some(durable);
        self
    }

    /// `server C (…)[size]`: creates several servers with the same properties.
    ///
    /// # Errors
    /// As `.await`.
    pub async fn array(mut self, size: u16) -> Result<Vec<C>, Failure> {
        self.options.size = Some(size.into());
        self.create().await
    }

    async fn create(self) -> Result<Vec<C>, Failure> {
        let Self {
            cluster,
            mut options,
            hosts,
            start,
            implies_model,
        } = self;
        if implies_model {
            options.model = Model::Crash;
        }
        let servers = cluster.run(move |cx| {
            let mut preferred = List::new();
            for name in &hosts {
                preferred.append(host(&Text::from(name.as_str()), cx)?);
            }
            options.hosts = vec![preferred];
            start(options, cx)
        });
        let servers = servers.await?;
        let one = |item: &_| C::of(cluster.clone(), Ref::group(vec![Clone::clone(item)]));
        Ok(servers.items().iter().map(one).collect())
    }
}

/// All instances of a service may do this at the same time, and before the other hosts are there.
fn find_or_create<T: Class>(
    name: &Text,
    call: (u64, &[u8]),
    options: &ServerOptions,
    cx: &mut Context,
) -> Outcome<Ref<T>> {
    let clock = Clock::here();
    let deadline = clock.now() + PATIENCE;
    // The cluster does not answer, has too few hosts yet, or another instance was first.
    let passing = [
        Predefined::ServerFailed,
        Predefined::OutcomeUnknown,
        Predefined::ResourceExhausted,
    ];
    loop {
        let outcome = running_server(name, cx).and_then(|found| match found {
            Some(server) => Ok(server),
            None => start_encoded(call, options.clone(), client::Client::create_shared, cx),
        });
        let may_pass = outcome
            .as_ref()
            .is_err_and(|raised| passing.iter().any(|kind| raised.is_of(*kind)));
        if !may_pass || clock.now() > deadline {
            return outcome;
        }
        world::sleep(ASK_AGAIN);
    }
}

impl<C: Client> IntoFuture for Creation<C> {
    type Output = Result<C, Failure>;
    type IntoFuture = Pin<Box<dyn Future<Output = Self::Output> + Send>>;

    fn into_future(self) -> Self::IntoFuture {
        Box::pin(async {
            let mut created = self.create().await?;
            created
                .pop()
                .ok_or_else(|| Failure::unreachable("no server was created"))
        })
    }
}

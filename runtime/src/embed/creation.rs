//! Creates servers from async Rust, like the CMSL expression `server C (…) tolerance (1)`.

use super::cluster::Cluster;
use super::failure::Failure;
use super::keyed::KeyedCreation;
use super::remote::Arguments;
use super::served::{Client, is_in_program};
use cmsl_client::call::directory::{Reads, Replication};
use cmsl_client::world::{self, Clock};
use cmsl_client::{Model, Passed};
use cmsl_object::value::{List, Text};
use cmsl_object::{
    Class, Context, Keys, Outcome, Predefined, Raised, Ref, ServerOptions, host, running_server,
    start_encoded,
};
use std::pin::Pin;
use std::time::Duration;

/// Time for which `find_or_create` waits for the cluster.
const CREATE_TIMEOUT: Duration = Duration::from_secs(60);
/// Interval between the attempts of `find_or_create`.
const RETRY_INTERVAL: Duration = Duration::from_millis(250);

type Start<C> = Box<dyn FnOnce(ServerOptions, &mut Context) -> Outcome<Ref<C>> + Send>;

/// A builder for a new server. Set its properties, then `.await` it to create the server and get a
/// client.
#[must_use = "no server is created until this is awaited"]
pub struct Creation<C: Client> {
    cluster: Cluster,
    options: ServerOptions,
    hosts: Vec<String>,
    start: Start<C::Class>,
    /// Whether to use the failure model of the cluster, which makes the server durable by default.
    /// Cleared when the caller chooses a model with `model()`.
    has_default_model: bool,
}

impl<C: Client> Creation<C> {
    /// Creates a builder from a function that starts the servers. Called by generated code.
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
            has_default_model: false,
        }
    }

    /// Creates a builder from a constructor number and a function that encodes the arguments. If a
    /// server named `to_find` exists, the builder returns that one instead. Called by generated
    /// code.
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
            None,
            write,
        );
        let finds = to_find.is_some();
        let mut creation = Self::new(cluster, move |options, cx| {
            let (bytes, passed) = arguments?;
            let arguments = (&*bytes, &passed);
            match options.name.clone().filter(|_| finds) {
                Some(name) => find_or_create(&name, constructor, arguments, &options, cx)
                    .map_err(Raised::without_runtime_position),
                None => start_encoded(
                    constructor,
                    arguments,
                    options,
                    cmsl_client::Client::create_passing,
                    cx,
                )
                .map_err(Raised::without_runtime_position),
            }
        });
        creation.options.name = to_find.map(Text::from);
        creation.has_default_model = true;
        creation
    }

    /// Sets the number of replicas, like `replicas (count)`. It is raised to the minimum that the
    /// tolerance requires.
    pub fn replicas(mut self, count: u16) -> Self {
        self.options.replicas = count.into();
        self
    }

    /// Sets the number of replica failures that the server must survive, like `tolerance
    /// (failures)`.
    pub fn tolerance(mut self, failures: u16) -> Self {
        self.options.tolerance = failures.into();
        self
    }

    /// Sets the failure model, like `model correct`, `model crash` or `model byzantine`. For
    /// clients from [`include!`](crate::include), the default is `crash`, or `byzantine` in a
    /// Byzantine cluster.
    pub fn model(mut self, model: Model) -> Self {
        self.options.model = model;
        self.has_default_model = false;
        self
    }

    /// Sets the replication protocol, like `protocol executive` or `protocol logical`. With
    /// `logical` every replica runs every method, so creation fails if the class uses `extern`
    /// code.
    pub fn protocol(mut self, protocol: Replication) -> Self {
        self.options.protocol = protocol;
        self
    }

    /// Sets the replicas that answer read-only methods, like `reads latest` or `reads any`. It cannot
    /// be changed once the server exists, and `model byzantine` cannot have [`Reads::Any`].
    pub fn reads(mut self, reads: Reads) -> Self {
        self.options.reads = reads;
        self
    }

    /// Sets the preferred hosts by name or address, in order of preference, like `hosts (…)`.
    pub fn hosts<S: Into<String>>(mut self, hosts: impl IntoIterator<Item = S>) -> Self {
        self.hosts = hosts.into_iter().map(Into::into).collect();
        self
    }

    /// Places the servers of an array on different hosts where possible, like `disjoint`.
    pub fn disjoint(mut self) -> Self {
        self.options.disjoint = true;
        self
    }

    /// Sets the scheduling priority, like `priority (p)`. Higher priorities run first on a host.
    pub fn priority(mut self, priority: i16) -> Self {
        self.options.priority = priority.into();
        self
    }

    /// Names the server, like `name ("…")`. A named server can be looked up, and outlives its
    /// creator.
    pub fn name(mut self, name: impl AsRef<str>) -> Self {
        self.options.name = Some(Text::from(name.as_ref()));
        self
    }

    /// Sets whether the state survives a restart of all hosts, like `durable`. The default is true
    /// unless the model is `correct`.
    pub fn durable(mut self, durable: bool) -> Self {
        self.options.durable = Some(durable);
        self
    }

    /// Makes the server keyed, like `partitions (count)`. `count` is from 1 to 4,096, and cannot be changed
    /// later. Each key runs the constructor with the given arguments.
    pub fn partitions(mut self, count: u16) -> KeyedCreation<C> {
        self.options.partitions = Some(count.into());
        KeyedCreation(self)
    }

    /// Creates `size` servers with the same properties, like `server C (…)[size]`.
    ///
    /// # Errors
    /// `resource_exhausted` if there are too few hosts, `server_failed` if the cluster is
    /// unreachable, or the exception that a constructor raises.
    pub async fn array(mut self, size: u16) -> Result<Vec<C>, Failure> {
        self.options.size = Some(size.into());
        self.create().await
    }

    async fn create(self) -> Result<Vec<C>, Failure> {
        let (cluster, servers) = self.start().await?;
        let one = |item| C::of(cluster.clone(), Ref::to(item));
        Ok(servers.items().map(one).collect())
    }

    /// Returns a reference to all new servers or partitions.
    pub(super) async fn start(self) -> Result<(Cluster, Ref<C::Class>), Failure> {
        let Self {
            cluster,
            mut options,
            hosts,
            start,
            has_default_model,
        } = self;
        let servers = cluster.run(move |cx| {
            is_in_program::<C::Class>(cx)?;
            if has_default_model {
                let is_byzantine = cx.connector()?.is_byzantine();
                options.model = if is_byzantine {
                    Model::Byzantine
                } else {
                    Model::Crash
                };
            }
            let mut preferred = List::new();
            for name in &hosts {
                preferred.append(host(&Text::from(name.as_str()), cx)?);
            }
            options.hosts = vec![preferred];
            start(options, cx)
        });
        let servers = servers.await?;
        Ok((cluster, servers))
    }
}

/// Finds the named server or creates it. All processes of an application may run this concurrently,
/// even before the other hosts have started.
fn find_or_create<T: Class>(
    name: &Text,
    constructor: u64,
    arguments: (&[u8], &Passed),
    options: &ServerOptions,
    cx: &mut Context,
) -> Outcome<Ref<T>> {
    let keys = options.partitions.map_or(Keys::Without, |_| Keys::With);
    let clock = Clock::here();
    let deadline = clock.now() + CREATE_TIMEOUT;
    // Transient errors: the cluster is unavailable, it has too few hosts so far, or another process
    // created the server first.
    let transient = [
        Predefined::ServerFailed,
        Predefined::OutcomeUnknown,
        Predefined::ResourceExhausted,
    ];
    loop {
        let outcome = running_server(name, keys, cx).and_then(|found| match found {
            Some(server) => Ok(server),
            None => start_encoded(
                constructor,
                arguments,
                options.clone(),
                cmsl_client::Client::create_shared,
                cx,
            ),
        });
        let is_transient = outcome
            .as_ref()
            .is_err_and(|raised| transient.iter().any(|kind| raised.is_of(*kind)));
        if !is_transient || clock.now() > deadline {
            return outcome;
        }
        world::sleep(RETRY_INTERVAL);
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

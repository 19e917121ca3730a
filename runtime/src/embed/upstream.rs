//! The interface through which the crate `cmsl-gateway` reaches the cluster of its host: calls with
//! encoded arguments, blob operations, and the status.

pub use super::atomic::FunctionCall;
use super::cluster::Cluster;
use super::node::own_route;
pub use super::observe::MethodName;
pub use super::request::Interruption;
use super::request::Request;
pub use super::shares::KeyShares;
use cmsl_base::identity::ServerId;
use cmsl_base::wire::Wire as _;
use cmsl_client::call::REFUSE;
use cmsl_client::call::directory::STAMP;
use cmsl_client::call::queued::Standing;
use cmsl_client::{BlobError, CallError, Client, Reply, UnknownCall};
use cmsl_kernel::gateway::LocalHost;
use cmsl_net::status::{self, ClusterStatus};
pub use cmsl_object::Refused;
use cmsl_object::{Code, Context};
use std::sync::Arc;
use std::time::Duration;

/// Interval at which `catch_up` looks at the local replica of the directory.
const POLL_INTERVAL: Duration = Duration::from_millis(2);

/// A call whose arguments are encoded, and end with the names of the parameters.
pub struct EncodedCall {
    pub name: MethodName,
    pub server: ServerId,
    pub method: u64,
    pub arguments: Vec<u8>,
    pub request_id: Option<[u8; 16]>,
    /// Time limit for the first reply, which may say that the call is queued.
    pub timeout: Duration,
    /// Time after which a queued call is withdrawn.
    pub wait: Duration,
    /// A queued call is also withdrawn when this completes.
    pub interruption: Option<Interruption>,
    /// Dropped at the first reply, even if the caller has stopped waiting.
    pub permit: Box<dyn Send + Sync>,
}

/// Cheap to clone.
#[derive(Clone)]
pub struct Upstream {
    cluster: Cluster,
    pub host: LocalHost,
}

impl Upstream {
    /// Creates a handle with its own sessions.
    #[must_use]
    pub fn new(code: &'static Code, host: LocalHost, sessions: usize) -> Self {
        let cluster = Cluster::at(code, own_route(host.clone()), Some(sessions), None);
        Self { cluster, host }
    }

    /// Sends a call. A call that has been sent continues if the future is dropped.
    ///
    /// # Errors
    /// If the server does not reply in time.
    pub async fn call(&self, call: EncodedCall) -> Result<Reply, CallError> {
        let request = Request {
            id: call.request_id,
            timeout: Some(call.timeout),
            wait: Some(call.wait),
            interruption: call.interruption,
            permit: Some(call.permit),
            ..Request::new(call.server, call.method, call.arguments)
        };
        super::call::run(self.cluster.clone(), call.name, request).await
    }

    /// Runs an atomic function.
    ///
    /// # Errors
    /// If a server does not reply in time.
    pub async fn call_function(&self, call: FunctionCall) -> Result<Reply, CallError> {
        super::atomic::run(self.cluster.clone(), call).await
    }

    /// Waits until the host knows every server and token that the directory has now.
    ///
    /// # Errors
    /// If that takes longer than `timeout`.
    pub async fn catch_up(&self, timeout: Duration) -> Result<(), String> {
        let deadline = self.cluster.backend().now() + timeout;
        let request = Request {
            timeout: Some(timeout),
            ..Request::new(ServerId::DIRECTORY, STAMP, Vec::new())
        };
        let (class, method) = ("directory", "stamp");
        let name = MethodName { class, method };
        let reply = super::call::run(self.cluster.clone(), name, request).await;
        let reply = reply.map_err(|why| why.to_string())?;
        let latest = <(u64, u64)>::from_bytes(&reply.body).map_err(|why| why.to_string())?;
        loop {
            let own = self.host.catalogue(|it| it.stamp());
            if own.0 >= latest.0 && own.1 >= latest.1 {
                return Ok(());
            }
            if self.cluster.backend().now() >= deadline {
                return Err("this host is still catching up".to_owned());
            }
            self.cluster.sleep(POLL_INTERVAL).await;
        }
    }

    /// Runs a blocking operation on a background thread. It runs to completion even if the future is
    /// dropped.
    ///
    /// # Errors
    /// The error of the operation, or the reason why the cluster is unreachable.
    pub async fn with_client<T: Send + 'static>(
        &self,
        operation: impl FnOnce(&mut Client) -> Result<T, BlobError> + Send + 'static,
    ) -> Result<T, BlobError> {
        let cluster = self.cluster.clone();
        let job = |cx: &mut Context| Ok(cx.connector()?.with_blobs(operation));
        // In a task of its own, a panic does not end the HTTP connection. There is no call to settle.
        match tokio::spawn(async move { cluster.run(job).await }).await {
            Ok(Ok(result)) => result,
            Ok(Err(failure)) => Err(CallError::ServerFailed(failure.message).into()),
            Err(panic) => Err(BlobError::Call(CallError::OutcomeUnknown {
                call: UnknownCall::queued((ServerId::DIRECTORY, 0)),
                why: panic.to_string(),
            })),
        }
    }

    /// Queries all hosts.
    ///
    /// # Errors
    /// If none answers.
    pub async fn status(&self) -> Result<ClusterStatus, String> {
        let route = Arc::clone(&self.cluster.sessions().route);
        let status = self.cluster.backend().spawn(move || {
            let (addresses, access) = route()?;
            status::ask_with(&addresses, &access).map_err(|why| format!("no host answers: {why}"))
        });
        (status.await)
            .unwrap_or_else(|_| Err("cannot start a thread for the status query".to_owned()))
    }

    /// Whether a call is queued, or is still being withdrawn.
    #[must_use]
    pub fn has_waiting_calls(&self) -> bool {
        self.cluster.sessions().waits.is_running()
    }
}

/// Returns the method and the arguments of a call that only asks for the reply that is stored under its
/// request id.
#[must_use]
pub fn inquiry(fingerprint: u64) -> (u64, Vec<u8>) {
    (REFUSE, fingerprint.to_le_bytes().to_vec())
}

/// Whether a reply says that the call was withdrawn at the end of its wait.
#[must_use]
pub fn is_withdrawn(reply: &Reply) -> bool {
    Standing::of(&reply.body) == Some(Standing::Withdrawn)
}

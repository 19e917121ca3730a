//! Limits the time for which an operator's command waits for one server.
//!
//! Snapshots and administrative calls queue behind the server's running method, which may never return.
//! They can also be slow by themselves, if the state is large. The cluster's status tells the two apart.

use super::link::simulated_status;
use cmsl_base::clock::Time;
use cmsl_base::identity::{RequestId, ServerId};
use cmsl_client::contact::Contact;
use cmsl_client::world::{self, Clock};
use cmsl_client::{Client, Ticket};
use cmsl_net::status::{self, ClusterStatus, Running, ServerView};
use cmsl_object::output::log_line;
use std::fmt;
use std::time::Duration;

/// Interval between queries of the status.
const QUERY_EVERY: Duration = Duration::from_secs(5);
/// Default time limit behind a single method.
const METHOD_MAX: Duration = Duration::from_secs(60);
/// Default time limit of the whole wait.
const TOTAL_MAX: Duration = Duration::from_secs(15 * 60);
/// The name that the status gives to the command that runs timers, and to other reserved calls.
pub(crate) const UNNAMED: &str = "?";

/// A command's wait for a server.
pub(crate) struct ServerWait<'a> {
    cluster: &'a Contact,
    server: ServerId,
    /// The operator's time limit, which replaces both default limits.
    limit: Option<Duration>,
    clock: Clock,
    began: Time,
    queried: Time,
    /// The command's own request, which does not count as a blocking method.
    own: Option<RequestId>,
    title: String,
    /// The method that the latest status showed, and the time since which it has blocked the command.
    method: Option<(Running, Time)>,
    /// The last line that was printed.
    reported: String,
}

/// The error of a wait that has reached its time limit.
#[derive(Debug)]
pub(crate) struct Stalled {
    pub server: ServerId,
    subject: String,
    advice: String,
    waited: Duration,
}

impl fmt::Display for Stalled {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let seconds = self.waited.as_secs();
        write!(
            f,
            "waited {seconds} s for {}. {}",
            self.subject, self.advice
        )
    }
}

impl<'a> ServerWait<'a> {
    pub(crate) fn begin(cluster: &'a Contact, server: ServerId, limit: Option<Duration>) -> Self {
        let clock = Clock::here();
        let now = clock.now();
        Self {
            cluster,
            server,
            limit,
            clock,
            began: now,
            queried: now,
            own: None,
            title: server.to_string(),
            method: None,
            reported: String::new(),
        }
    }

    /// Fails if the wait has reached its limit. During a long wait, prints the cause to standard error.
    pub(crate) fn check(&mut self) -> Result<(), Stalled> {
        let now = self.clock.now();
        if now < self.next_query() {
            return Ok(());
        }
        let status = self.status();
        // Without a status, nothing shows that the method still runs.
        let view = status.server(self.server);
        let blocked = view.and_then(|view| self.follow(view, now));
        self.queried = self.clock.now();
        let (waited, subject) = (now.since(self.began), self.subject());
        let is_over = match self.limit {
            Some(limit) => waited >= limit,
            None => waited >= TOTAL_MAX || blocked >= Some(METHOD_MAX),
        };
        if is_over {
            return Err(Stalled {
                server: self.server,
                subject,
                advice: self.advice(&status),
                waited,
            });
        }
        if subject != self.reported && world::here().is_none() {
            log_line(format_args!("waiting for {subject}"));
            self.reported = subject;
        }
        Ok(())
    }

    /// Waits until the client's latest call to the server is answered or has failed.
    pub(crate) fn until_complete(
        &mut self,
        client: &mut Client,
        ticket: Ticket,
    ) -> Result<(), Stalled> {
        self.own = client.last_request(self.server);
        loop {
            self.check()?;
            let timeout = self.next_query().since(self.clock.now());
            // `Client::reply` returns any error again.
            if !matches!(client.wait_any(&[ticket], Some(timeout)), Ok(None)) {
                return Ok(());
            }
        }
    }

    /// Whether the latest status showed a blocking method.
    pub(crate) fn is_blocked(&self) -> bool {
        self.method.is_some()
    }

    fn next_query(&self) -> Time {
        (self.queried + QUERY_EVERY).min(self.began + self.limit.unwrap_or(TOTAL_MAX))
    }

    fn status(&self) -> ClusterStatus {
        let (addresses, access) = (&self.cluster.addresses, self.cluster.access());
        let status = match world::here() {
            Some(_) => simulated_status(addresses, &access).ok(),
            None => status::ask_with(addresses, &access).ok(),
        };
        status.unwrap_or_default()
    }

    /// Records the server's oldest method, and returns the time for which it has blocked the command.
    fn follow(&mut self, view: &ServerView, now: Time) -> Option<Duration> {
        if self.server != ServerId::DIRECTORY {
            self.title = format!("{} ({})", view.title(), self.server);
        }
        let before = self.method.take();
        let others = methods(view).filter(|it| Some(it.request) != self.own);
        let method = others.max_by_key(|it| it.age)?;
        let is_interrupted = view.replicas.iter().any(|(_, it)| it.interrupted.is_some());
        let since = match before {
            Some((same, since)) if same.request == method.request => since,
            // A busy server always runs some method.
            _ if is_interrupted || method.age >= now.since(self.queried) => self.queried,
            _ => return None,
        };
        self.method = Some((method.clone(), since));
        Some(now.since(since))
    }

    /// Names the method to abandon, which is the last of a chain of nested calls.
    fn advice(&self, status: &ClusterStatus) -> String {
        let blocked = |server: &ServerId| {
            let view = status.server(*server)?;
            Some((view, methods(view).max_by_key(|it| it.age)?))
        };
        let first = blocked(&self.server).filter(|_| self.is_blocked());
        let chain = std::iter::successors(first, |(_, method)| {
            let mut callees = method.calls.iter().filter_map(blocked);
            callees.find(|(_, it)| it.age >= QUERY_EVERY)
        });
        // The chain may be a cycle.
        let Some((view, _)) = chain.take(status.servers.len()).last() else {
            return "Check `kernel status`".to_owned();
        };
        let (server, title) = (view.about.server, view.title());
        let cause = match server == self.server {
            true => "If the method".to_owned(),
            false => format!("It may be waiting for {title} ({server}). If the method there"),
        };
        format!(
            "{cause} cannot finish, end it with `kernel abandon {}`",
            server.0
        )
    }

    fn subject(&self) -> String {
        let title = &self.title;
        match self.method.as_ref().map(|(it, _)| it.method.as_str()) {
            None => title.clone(),
            Some(name) => format!("{title}, which is blocked by {}", describe_method(name)),
        }
    }
}

/// Turns the name that a replica gives its method into a noun phrase. That of a timer already is one.
pub(crate) fn describe_method(name: &str) -> String {
    match name {
        UNNAMED => "a method that this program lacks, or an internal call".to_owned(),
        _ if name.starts_with("a ") => name.to_owned(),
        _ => format!("the method {name}"),
    }
}

/// Returns the methods that are running at the replicas of a server, and the interrupted methods
/// that wait for another version of the program.
pub(crate) fn methods(view: &ServerView) -> impl Iterator<Item = &Running> {
    let replicas = view.replicas.iter().map(|(_, replica)| replica);
    replicas.flat_map(|replica| replica.interrupted.iter().chain(&replica.running))
}

//! The operations of a client: calling methods, creating servers and using the directory.

use super::nested::is_nested;
use super::session::Kind;
use super::{CallError, Client, Passed, Reply, ServerSpec, Ticket};
use crate::call::atomic::TRIAL_AT_LEADER;
use crate::call::directory::{Admission, DirectoryCall, DirectoryReply};
use crate::call::keyed::Partitions;
use crate::call::{CONTEND, Call, REFRESH, is_read_only};
use cmsl_base::clock::Time;
use cmsl_base::identity::{HostId, PublicKey, ServerId};
use cmsl_base::wire::{FRAME_BYTES_MAX, Wire};
use std::time::Duration;

/// Bytes of a frame that are reserved for everything but the call itself.
const OVERHEAD_BYTES: usize = 4096;
/// Maximum number of requests sent before the client polls for incoming messages.
const SENT_SINCE_POLL_MAX: u32 = 64;
/// Time for which the creation of a server waits for unreachable hosts.
const TIMEOUT: Duration = Duration::from_millis(1500);
/// Interval between attempts to create a server while waiting for unreachable hosts.
const RETRY_INTERVAL: Duration = Duration::from_millis(20);
/// Time for which [`Client::end`] waits for the directory.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(2);

/// A server that has been looked up by name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Found {
    Server(ServerId),
    Keyed(Partitions),
}

impl Client {
    /// Creates the servers of one `server` expression, and waits until all of them accept commands.
    ///
    /// # Errors
    /// `ResourceExhausted`, `Invalid`, `ServerFailed`, or `Raised` if the constructor raises.
    pub fn create(&mut self, spec: &ServerSpec) -> Result<Vec<ServerId>, CallError> {
        self.create_passing(spec, &Passed::default())
    }

    /// Like [`Client::create`], for constructor arguments that contain servers.
    pub fn create_passing(
        &mut self,
        spec: &ServerSpec,
        passed: &Passed,
    ) -> Result<Vec<ServerId>, CallError> {
        let servers = self.place(spec)?;
        match self.construct(&servers, &spec.args, passed) {
            Ok(()) => {
                if spec.name.is_none() && self.chain.is_empty() {
                    self.owned.extend(&servers);
                }
                Ok(servers)
            }
            Err(error) => {
                // Delete the unusable servers. That also discards the state that their constructors
                // built, so the outcome is no longer unknown.
                let gone = self.delete(&servers).is_ok();
                Err(match error {
                    CallError::OutcomeUnknown { why, .. } if gone => CallError::ServerFailed(why),
                    error => error,
                })
            }
        }
    }

    /// Like [`Client::create`], for a server that other clients may find and use before this
    /// returns. The server is deleted only if its constructor raises, not if it fails to respond.
    pub fn create_shared(
        &mut self,
        spec: &ServerSpec,
        passed: &Passed,
    ) -> Result<Vec<ServerId>, CallError> {
        let servers = self.place(spec)?;
        let constructed = self.construct(&servers, &spec.args, passed);
        if let Err(CallError::Raised(_)) = constructed {
            // The constructor's exception is more useful than an error from the deletion.
            let _ = self.delete(&servers);
        }
        constructed.map(|()| servers)
    }

    /// Asks the directory to place the servers, which is the first step of their creation. Waits briefly for
    /// hosts that are still starting, and for the version of a new cluster.
    ///
    /// # Errors
    /// As for [`Client::create`].
    pub fn place(&mut self, spec: &ServerSpec) -> Result<Vec<ServerId>, CallError> {
        // A Byzantine cluster places replicas on all hosts, whether or not they are reachable.
        let may_wait = self.voting.is_none();
        let mut deadline = if may_wait {
            self.recorded_now()? + TIMEOUT
        } else {
            Time::ZERO
        };
        // A program (its call chain is empty) may start before its cluster, so its timeout restarts
        // at the directory's first reply. A method runs in a live cluster, and must use recorded
        // times to be replayable, so its timeout does not restart.
        let mut awaits_directory = self.chain.is_empty();
        let owner = (spec.name.is_none() && self.chain.is_empty()).then(|| self.session.id());
        loop {
            let patient = may_wait && self.recorded_now()? < deadline;
            let call = self
                .plain_creation(spec, owner)?
                .unwrap_or_else(|| DirectoryCall::Create {
                    spec: spec.clone(),
                    patient,
                    owner,
                });
            match self.ask_directory(&call)? {
                DirectoryReply::Created(servers) => return Ok(servers),
                DirectoryReply::Wait => {
                    if std::mem::take(&mut awaits_directory) {
                        deadline = self.clock.now() + TIMEOUT;
                    }
                    let pause = self.clock.now() + RETRY_INTERVAL;
                    self.drive_until(Some(pause), |_| Ok(None::<()>))?;
                }
                reply => return Err(unexpected(&reply)),
            }
        }
    }

    /// Sends the constructor call to each server and waits for the replies. Each new server also
    /// sends the same request to itself, at the latest when it is called, and executes it only once.
    fn construct(
        &mut self,
        servers: &[ServerId],
        args: &[u8],
        passed: &Passed,
    ) -> Result<(), CallError> {
        let mut tickets = Vec::with_capacity(servers.len());
        for server in servers {
            self.pass(*server, passed);
            let call = Call::encode(&self.chain, &[args]);
            tickets.push(self.submit(*server, Kind::Construction, call)?);
        }
        let mut outcome = Ok(());
        for ticket in tickets {
            let reply = self.reply(ticket);
            self.forget(ticket);
            outcome = outcome.and(match reply {
                Ok(reply) if reply.raised => Err(CallError::Raised(reply.body.to_vec())),
                Ok(_) => Ok(()),
                Err(error) => Err(error),
            });
        }
        outcome
    }

    /// Sends a call without waiting. Pass the returned ticket to [`Client::reply`].
    ///
    /// # Errors
    /// `Invalid` if `args` do not fit in a frame, or `Reentrant` if `server` is itself waiting for
    /// the calling method.
    pub fn invoke(
        &mut self,
        server: ServerId,
        method: u64,
        args: &[u8],
    ) -> Result<Ticket, CallError> {
        if self.chain.contains(&server) {
            return Err(CallError::Reentrant(server));
        }
        if method == CONTEND {
            return self.contend(server);
        }
        let call = Call::encode(&self.chain, &[&method.to_le_bytes(), args]);
        // A Byzantine cluster orders reads like writes.
        let kind = if !is_read_only(method) || self.voting.is_some() {
            Kind::Change
        } else if matches!(method, REFRESH | TRIAL_AT_LEADER) || !self.chain.is_empty() {
            Kind::LatestRead
        } else {
            Kind::Read
        };
        let ticket = self.submit(server, kind, call)?;
        if let Some(progress) = self.progress.as_ref().filter(|_| !is_read_only(method)) {
            progress.note_change(server, ticket);
        }
        Ok(ticket)
    }

    /// Starts to contend for a turn.
    fn contend(&mut self, server: ServerId) -> Result<Ticket, CallError> {
        if !self.chain.is_empty() {
            let why = "only programs can call `turns::contend`, not the methods of servers";
            return Err(CallError::Invalid(why.to_owned()));
        }
        let (now, mut out) = (self.clock.now(), Vec::new());
        self.session.resume(now);
        let ticket = self.session.contend(server, now, &mut out);
        self.send(&out);
        Ok(ticket)
    }

    /// Advances the bookmarks of servers with `reads any` to their latest committed state.
    ///
    /// # Errors
    /// `ServerFailed` if a server has no quorum.
    pub fn refresh(&mut self, servers: &[ServerId]) -> Result<(), CallError> {
        let tickets = servers.iter().map(|it| self.invoke(*it, REFRESH, &[]));
        let mut outcome = Ok(());
        for ticket in tickets.collect::<Result<Vec<Ticket>, CallError>>()? {
            outcome = outcome.and(self.reply(ticket).map(drop));
            self.forget(ticket);
        }
        outcome.map_err(|error| match error {
            // It changes nothing, so it does not matter whether it was executed.
            CallError::OutcomeUnknown { why, .. } => CallError::ServerFailed(why),
            error => error,
        })
    }

    /// Whether an earlier call or deletion by this client may have yet to reach a server. In a method, the
    /// answer is the same in every replay.
    #[must_use]
    pub fn may_be_ahead_of(&self, server: ServerId) -> bool {
        self.nested.is_some() || self.session.is_ahead_of(server)
    }

    pub(super) fn submit(
        &mut self,
        server: ServerId,
        kind: Kind,
        call: Vec<u8>,
    ) -> Result<Ticket, CallError> {
        if call.len() > FRAME_BYTES_MAX - OVERHEAD_BYTES {
            let mut why = format!(
                "{} bytes of arguments are more than a call may have",
                call.len()
            );
            // Under `protocol logical`, a replica may replay a call that an earlier release logged,
            // and must then produce the same error message. Earlier releases did not mention the
            // limit.
            if !self
                .nested
                .as_ref()
                .is_some_and(|nested| nested.must_not_fail())
            {
                why.push_str("; the limit of one call is 1 MiB");
            }
            return Err(CallError::Invalid(why));
        }
        if let Some(grants) = &self.session.common.grants {
            grants.check(server, &call)?;
        }
        self.choose_links(server, kind, &call);
        if self.nested.is_some() {
            return self.nested_call(server.0, kind, call);
        }
        if self.is_stopped() {
            return Err(CallError::Stopped);
        }
        let mut out = Vec::new();
        let now = self.clock.now();
        let ticket = self.session.invoke(server, kind, call, now, &mut out);
        self.send(&out);
        self.sent_since_poll += 1;
        if self.sent_since_poll >= SENT_SINCE_POLL_MAX {
            // A program that invokes without ever waiting must still process redirects.
            self.poll();
        }
        Ok(ticket)
    }

    /// Waits until one of `tickets` is answered or has failed, and returns its index, or `None` on
    /// timeout. If several are complete, the one that completed first is chosen. The reply remains
    /// available from [`Client::reply`].
    ///
    /// # Errors
    /// `UnknownTicket`.
    pub fn wait_any(
        &mut self,
        tickets: &[Ticket],
        timeout: Option<Duration>,
    ) -> Result<Option<usize>, CallError> {
        if tickets.is_empty() {
            return Err(CallError::UnknownTicket);
        }
        if self.nested.is_some() {
            return self.nested_wait(tickets, timeout);
        }
        self.session_wait(tickets, timeout)
    }

    /// Like [`Client::wait_any`], for tickets that `Session` returned. The result is not recorded
    /// in a journal.
    pub(super) fn session_wait(
        &mut self,
        tickets: &[Ticket],
        timeout: Option<Duration>,
    ) -> Result<Option<usize>, CallError> {
        let deadline = timeout.map(|timeout| self.clock.now() + timeout);
        self.drive_for(tickets, deadline, |client| {
            let mut first = None;
            for (index, ticket) in tickets.iter().enumerate() {
                if let Some((arrival, _)) = client.session.outcome(*ticket)? {
                    first = first.min(Some((arrival, index))).or(Some((arrival, index)));
                }
            }
            Ok(first.map(|(_, index)| index))
        })
    }

    /// Waits for the reply to a request. Returns the same reply each time, until [`Client::forget`]
    /// is called.
    ///
    /// # Errors
    /// `ServerFailed`, `Reentrant`, `UnknownTicket`, `Stopped`.
    pub fn reply(&mut self, ticket: Ticket) -> Result<Reply, CallError> {
        let reply = match is_nested(ticket) {
            true => self.nested_reply(ticket)?,
            false => self.session_reply(ticket)?,
        };
        if let Some(progress) = self.progress.as_ref().filter(|_| reply.raised) {
            progress.note_exception(ticket, &reply.body);
        }
        Ok(reply)
    }

    /// Like [`Client::reply`], for a ticket that `Session` returned. The reply is not recorded in a
    /// journal.
    pub(super) fn session_reply(&mut self, ticket: Ticket) -> Result<Reply, CallError> {
        let outcome = self.drive_for(&[ticket], None, |client| {
            Ok(client
                .session
                .outcome(ticket)?
                .map(|(_, outcome)| outcome.clone()))
        })?;
        outcome.unwrap_or(Err(CallError::UnknownTicket))
    }

    /// Releases a ticket and its reply. An unanswered request is still executed.
    pub fn forget(&mut self, ticket: Ticket) {
        if is_nested(ticket) {
            self.nested_forget(ticket);
        } else {
            self.session.forget(ticket);
        }
    }

    /// Looks up a running server by name, trying `classes` in order. Returns the index of the
    /// matching class and the server, or its first partition.
    ///
    /// # Errors
    /// `ServerFailed` if the directory is unavailable.
    pub fn find(
        &mut self,
        classes: &[&str],
        name: &str,
    ) -> Result<Option<(usize, ServerId)>, CallError> {
        Ok(self
            .look_up(classes, name)?
            .map(|(class, found)| match found {
                Found::Server(server) => (class, server),
                Found::Keyed(partitions) => (class, partitions.first()),
            }))
    }

    /// Like [`Client::find`], and tells whether the server is keyed.
    pub fn look_up(
        &mut self,
        classes: &[&str],
        name: &str,
    ) -> Result<Option<(usize, Found)>, CallError> {
        let call = DirectoryCall::Find {
            classes: classes.iter().map(|&class| class.to_owned()).collect(),
            name: name.to_owned(),
        };
        let reply = self.ask_directory(&call).map_err(|error| match error {
            // A lookup changes nothing, so it does not matter whether it was executed.
            CallError::OutcomeUnknown { why, .. } => CallError::ServerFailed(why),
            error => error,
        });
        match reply? {
            DirectoryReply::Found(found) => {
                Ok(found.map(|(class, server)| (class as usize, Found::Server(server))))
            }
            DirectoryReply::FoundKeyed(class, partitions) => {
                Ok(Some((class as usize, Found::Keyed(partitions))))
            }
            reply => Err(unexpected(&reply)),
        }
    }

    /// Deletes servers, so that later calls to them fail. Servers that no longer exist are ignored.
    ///
    /// # Errors
    /// `ServerFailed` if the directory is unavailable.
    pub fn delete(&mut self, servers: &[ServerId]) -> Result<(), CallError> {
        self.owned.retain(|owned| !servers.contains(owned));
        match self.ask_directory(&DirectoryCall::Delete(servers.to_vec()))? {
            DirectoryReply::Deleted => {
                self.session.deleted(servers);
                Ok(())
            }
            reply => Err(unexpected(&reply)),
        }
    }

    /// Keeps the servers that this client has created from being deleted when it ends.
    pub fn disown(&mut self) {
        self.owned.clear();
    }

    /// Registers a new host, optionally as the replacement for a lost one, and returns its id.
    ///
    /// # Errors
    /// `Invalid` if the directory rejects the host, or `ServerFailed` if the directory is
    /// unavailable.
    pub fn invite(
        &mut self,
        name: &str,
        replaces: Option<&str>,
        admission: Option<Admission>,
    ) -> Result<HostId, CallError> {
        let call = DirectoryCall::Invite {
            name: name.to_owned(),
            replaces: replaces.map(str::to_owned),
            admission,
        };
        match self.ask_directory(&call)? {
            DirectoryReply::Invited(host) => Ok(host),
            reply => Err(unexpected(&reply)),
        }
    }

    /// Authorizes the key of a client program on another machine.
    ///
    /// # Errors
    /// `Invalid` if the name is taken, or `ServerFailed` if the directory is unavailable.
    pub fn admit(&mut self, name: &str, key: PublicKey) -> Result<(), CallError> {
        let name = name.to_owned();
        self.tell_directory(&DirectoryCall::Admit { name, key })
    }

    /// Makes the cluster reject connections without a key.
    ///
    /// # Errors
    /// `Invalid` if a host has no key, or `ServerFailed` if the directory is unavailable.
    pub fn require_keys(&mut self) -> Result<(), CallError> {
        self.tell_directory(&DirectoryCall::RequireKeys)
    }

    /// Reports a host's data folder id, address and key to the directory.
    ///
    /// # Errors
    /// `Invalid` if the host does not belong to this cluster, or `ServerFailed` if the directory is
    /// unavailable.
    pub fn join(
        &mut self,
        host: HostId,
        folder: u64,
        address: &str,
        key: Option<PublicKey>,
    ) -> Result<(), CallError> {
        let address = address.to_owned();
        self.tell_directory(&DirectoryCall::Join {
            host,
            folder,
            address,
            key,
        })
    }

    /// Removes a host once its replicas have moved to other hosts. If `name` is a client program,
    /// revokes its key immediately.
    ///
    /// # Errors
    /// `ResourceExhausted` if no other host can take the replicas, `Invalid` if there is no such
    /// host, or `ServerFailed` if the directory is unavailable.
    pub fn remove_host(&mut self, name: &str) -> Result<(), CallError> {
        self.tell_directory(&DirectoryCall::Remove(name.to_owned()))
    }

    pub fn tell_directory(&mut self, call: &DirectoryCall) -> Result<(), CallError> {
        self.ask_directory_for(call, |reply| (*reply == DirectoryReply::Done).then_some(()))
    }

    /// Calls the directory. A reply that `pick` does not accept becomes an error.
    pub fn ask_directory_for<T>(
        &mut self,
        call: &DirectoryCall,
        pick: impl FnOnce(&DirectoryReply) -> Option<T>,
    ) -> Result<T, CallError> {
        let reply = self.ask_directory(call)?;
        pick(&reply).ok_or_else(|| unexpected(&reply))
    }

    /// Keeps an idle session connected if it owns servers, which would otherwise be deleted.
    pub(super) fn keep_alive(&mut self) {
        if !self.owned.is_empty() {
            self.poll();
            let hosts: Vec<HostId> = self.hosts.iter().map(|host| host.id).collect();
            hosts.into_iter().for_each(|host| self.dial(host));
        }
    }

    /// Drives the session until the calls that it coordinates itself have finished, at most for `limit`. Returns the
    /// time that it took.
    pub(super) fn complete_operations(&mut self, limit: Duration) -> Duration {
        if !self.session.has_operations() {
            return Duration::ZERO;
        }
        let start = self.clock.now();
        let is_done = |client: &mut Self| Ok((!client.session.has_operations()).then_some(()));
        let _ = self.drive_until(Some(start + limit), is_done);
        self.clock.now().since(start)
    }

    /// Ends the session and deletes the unnamed servers that it created.
    pub fn end(&mut self) {
        self.withdraw_all(SHUTDOWN_TIMEOUT);
        let owned = std::mem::take(&mut self.owned);
        if owned.is_empty() {
            return;
        }
        let call = Call::encode(&[], &[&DirectoryCall::Delete(owned).to_bytes()]);
        if let Ok(ticket) = self.submit(ServerId::DIRECTORY, Kind::Change, call) {
            // If this times out, the kernels delete the servers when they detect the disconnection.
            let _ = self.wait_any(&[ticket], Some(SHUTDOWN_TIMEOUT));
        }
    }

    fn ask_directory(&mut self, call: &DirectoryCall) -> Result<DirectoryReply, CallError> {
        let is_change = !matches!(call, DirectoryCall::Find { .. });
        let call = Call::encode(&[], &[&call.to_bytes()]);
        let ticket = self.submit(ServerId::DIRECTORY, Kind::Change, call)?;
        if let Some(progress) = self.progress.as_ref().filter(|_| is_change) {
            progress.note_change(ServerId::DIRECTORY, ticket);
        }
        let reply = self.reply(ticket);
        self.forget(ticket);
        DirectoryReply::from_bytes(&reply?.body)
            // Not `ServerFailed`, because the directory has executed the request.
            .map_err(|error| CallError::Invalid(format!("the directory's reply: {error}")))
    }
}

fn unexpected(reply: &DirectoryReply) -> CallError {
    match reply {
        DirectoryReply::Invalid(why) => CallError::Invalid(why.clone()),
        DirectoryReply::Exhausted(why) => CallError::ResourceExhausted(why.clone()),
        DirectoryReply::Created(_)
        | DirectoryReply::Found(_)
        | DirectoryReply::FoundKeyed(..)
        | DirectoryReply::Deleted
        | DirectoryReply::Invited(_)
        | DirectoryReply::Done
        | DirectoryReply::Movable(_)
        | DirectoryReply::Replicas(_)
        | DirectoryReply::Keys(_)
        | DirectoryReply::Tokens(_)
        | DirectoryReply::Wait => {
            CallError::Invalid("the directory answered another question".to_owned())
        }
    }
}

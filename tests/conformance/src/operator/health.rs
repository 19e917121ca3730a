//! The liveness checks: the cluster regains its tolerance, and every server answers again.

use super::servers::named;
use super::{Operator, SECOND, Step};
use crate::check::Violation;
use crate::clients::{RELAY, Request};
use crate::history::Outcome;
use cmsl_runtime::identity::HostId;
use cmsl_runtime::sim::Cluster;
use cmsl_runtime::status::{Availability, ClusterStatus, ServerView};
use std::collections::BTreeSet;
use std::time::Duration;

/// Time within which a server answers, unless it is blocked.
const ANSWER: Duration = Duration::from_secs(8);

/// Returns the call that shows whether a server works.
fn exercise(server: &str) -> Request {
    match server {
        RELAY => Request::Forward(server.to_owned()),
        _ => Request::Append(server.to_owned()),
    }
}

impl Operator {
    /// Returns the status of the cluster without the volatile servers, which may have lost their state.
    pub(crate) fn status(&self) -> ClusterStatus {
        let mut status = self.cluster.status();
        status.servers.retain(|view| view.about.durable);
        status
    }

    /// Does what `kernel status --ready` does.
    pub(crate) fn is_ready(&self, machine: HostId) -> Result<(), String> {
        let (status, id) = (self.status(), self.cluster.id(machine));
        let name = Cluster::name(machine);
        status
            .lacks(id)
            .map_or(Ok(()), |why| Err(format!("{name} is not ready: {why}")))
    }

    /// Checks that the cluster consists of its members, and that every server has its tolerance.
    pub(crate) fn is_healthy(&self) -> Result<(), String> {
        let status = self.status();
        let mut listed: BTreeSet<HostId> = status.hosts.iter().map(|host| host.id).collect();
        let members = self.members.iter().map(|machine| self.cluster.id(*machine));
        if listed != members.collect() {
            let names = status.names(&Vec::from_iter(listed));
            return Err(format!("the status lists the hosts {names}"));
        }
        if let [liar] = self.cluster.liars()[..] {
            listed.remove(&self.cluster.id(liar));
            return status
                .servers
                .iter()
                .try_for_each(|view| is_held_by(view, &listed));
        }
        self.members
            .iter()
            .try_for_each(|machine| self.is_ready(*machine))?;
        status.servers.iter().try_for_each(|view| {
            has_its_tolerance(view)?;
            match view.about.hosts.iter().find(|host| !listed.contains(host)) {
                Some(gone) => Err(format!("{} still has a replica on {gone}", view.title())),
                None => Ok(()),
            }
        })
    }

    /// Checks that the named server has its tolerance.
    pub(crate) fn has_its_tolerance(&self, server: &str) -> Result<(), String> {
        let status = self.status();
        has_its_tolerance(named(&status, server).ok_or_else(|| format!("{server} is gone"))?)
    }

    /// Whether a server answers a new client soon.
    pub fn answers(&self, server: &str) -> bool {
        let client = self.visit(vec![exercise(server)]);
        let is_done = || match self.clients.is_busy(client) {
            true => Err(String::new()),
            false => Ok(()),
        };
        self.within(ANSWER, is_done).is_ok() && !self.clients.board().given_up.contains_key(&client)
    }

    /// Waits until a client has completed its requests, each of which must be answered.
    pub(crate) fn await_client(&self, client: u64, who: &str) -> Step {
        let waited = self.insist(who, || match self.clients.is_busy(client) {
            true => Err("its call does not return".to_owned()),
            false => Ok(()),
        });
        let mut board = self.clients.board();
        if let Some(attempts) = board.given_up.remove(&client) {
            let what = format!("liveness: the calls of {who} keep failing");
            return Err(Violation::new(what, &attempts));
        }
        waited.map_err(|violation| {
            let mut calls = board.history.operations.iter().rev();
            let last = calls.find(|it| it.client == client);
            let pending = last.filter(|it| matches!(it.outcome, Outcome::Unknown(_)));
            Violation::new(violation.what, pending)
        })
    }

    /// Ends the faults, and checks that the cluster recovers and serves old and new clients.
    pub(crate) fn expect_recovery(&mut self) -> Step {
        self.calm()?;
        self.await_health()?;
        let mut servers = self.clients.board().durable.clone();
        if self.has_volatile_survived() {
            let (volatile, client) = (self.clients.board().volatile.clone(), self.volatile_client);
            let requests = [exercise(&volatile)].into();
            self.clients.board().requests.insert(client, requests);
            self.await_client(client, "the old client of the volatile server")?;
            servers.push(volatile);
        }
        let listing = servers.iter().cloned().map(Request::Contents);
        let requests: Vec<Request> = servers
            .iter()
            .map(|it| exercise(it))
            .chain(listing)
            .collect();
        let old = self.old_clients[self.random.below(self.old_clients.len() as u64) as usize];
        self.clients
            .board()
            .requests
            .insert(old, requests.clone().into());
        let new = self.visit(requests);
        self.await_client(old, "an old client")?;
        self.await_client(new, "a new client")?;
        let turns = || self.clients.board().history.turns.len();
        let before = turns();
        self.insist("waiting for a turn", || {
            let is_granted = !self.protocol.has_turns() || turns() > before;
            is_granted
                .then_some(())
                .ok_or_else(|| "nobody wins".to_owned())
        })?;
        self.renew_volatile()?;
        self.await_health()
    }

    /// Lets the clients exit, and checks that the replicas agree.
    pub fn finish(&self) -> Step {
        self.clients.board().is_over = true;
        self.insist("waiting for the clients to exit", || {
            let board = self.clients.board();
            let first = board.requests.keys().next();
            first.map_or(Ok(()), |client| {
                Err(format!("a call of client {client} does not return"))
            })
        })?;
        let servers = self.clients.board().durable.clone();
        let last = self.visit(servers.into_iter().map(Request::Contents).collect());
        self.await_client(last, "the last client")?;
        // A replica gets five seconds to catch up after a fault.
        cmsl_runtime::world::sleep(SECOND * 5);
        self.cluster.check_agreement();
        let failed_with = self.clients.board().failed_with;
        failed_with.map_or(Ok(()), |status| {
            Err(format!("a client exited with status {status}").into())
        })
    }

    /// Waits until the cluster has been healthy twice in a row. A single status may come from hosts
    /// that have not noticed a failure yet.
    pub(crate) fn await_health(&self) -> Step {
        self.insist("the cluster does not recover", || {
            self.is_healthy()?;
            cmsl_runtime::world::sleep(SECOND / 2);
            self.is_healthy()
        })
    }
}

fn has_its_tolerance(view: &ServerView) -> Result<(), String> {
    let is_stuck = view
        .replicas
        .iter()
        .any(|(_, it)| it.outdated || it.interrupted.is_some());
    let problem = if view.availability != Availability::Available {
        "is not available"
    } else if view.effective_tolerance < view.about.tolerance.max(1) {
        "has less than its tolerance"
    } else if !view.about.coming.is_empty() {
        "has a replica that is still moving"
    } else if is_stuck {
        "has a replica that waits for another version"
    } else {
        return Ok(());
    };
    Err(format!("{} {problem}", view.title()))
}

/// Checks that a server of a Byzantine cluster is available, and that the correct hosts take part.
fn is_held_by(view: &ServerView, correct: &BTreeSet<HostId>) -> Result<(), String> {
    let takes_part = |host: &HostId| {
        let audit = view.replica(*host).and_then(|it| it.audit.as_ref());
        audit.map(|it| it.epoch) == view.verdict.as_ref().map(|it| it.epoch)
    };
    match view.availability == Availability::Available && correct.iter().all(takes_part) {
        true => Ok(()),
        false => Err(format!(
            "{} is not available on the correct hosts",
            view.title()
        )),
    }
}

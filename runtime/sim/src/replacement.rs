//! Adds hosts to a simulated cluster as an operator does, with `kernel invite` and `kernel join`.

use super::Simulation;
use super::folder::{Identity, name};
use super::kernel::Command;
use super::shared::Shared;
use cmsl_base::identity::{HostId, HostInfo, JoinState};
use cmsl_client::contact::Contact;
use cmsl_client::world;
use cmsl_kernel::admin::register;
use cmsl_net::status::{ClusterStatus, ServerView};
use std::sync::Arc;
use std::time::Duration;

/// Interval at which the operator repeats a failed command, or checks whether a host has joined.
const AGAIN: Duration = Duration::from_millis(250);

/// Whether a new host takes the place of a lost one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Invitation {
    /// The host is an additional one.
    Add,
    /// The host replaces the lost host of the same name.
    Replace,
}

fn repeat_until(succeeds: impl Fn() -> bool) {
    while !succeeds() {
        world::sleep(AGAIN);
    }
}

impl Shared {
    /// Runs `kernel invite` on another host, and then `kernel join` on `machine`, with an empty data
    /// folder. The caller is a simulated thread.
    pub(crate) fn invite(&self, machine: HostId, invitation: Invitation) -> Result<(), String> {
        let inviter = self.order(move |simulation| Ok(simulation.member(Some(machine))));
        let (inviter, cluster) = inviter.ok_or("no other host is running")?;
        let name = name(machine);
        let replaces = (invitation == Invitation::Replace).then_some(name.as_str());
        let connector = Contact::of(inviter.me.0, &inviter.known, None).connector();
        let invited =
            connector.with(|client| register(client, &inviter.known, &name, replaces, None));
        let (me, known) = invited.map_err(|why| why.to_string())?;
        let identity = Identity {
            me,
            known,
            ..inviter
        };
        self.order(move |simulation| {
            let shared = Arc::clone(&simulation.shared);
            if let Some(host) = simulation.host(machine) {
                host.erase(&mut shared.inner());
                host.folder.identity = Some(identity);
                (host.command, host.is_gone) = (Command::Run, false);
                host.start(Some(cluster), &shared);
            }
            Ok(())
        });
        Ok(())
    }
}

impl Simulation {
    /// Returns the identity and the cluster of a random running member, on which the operator can
    /// run a command.
    pub(crate) fn member(&mut self, except: Option<HostId>) -> Option<(Identity, u128)> {
        let machines = self.hosts.iter().zip((0..).map(HostId));
        let running = machines.filter(|(host, at)| host.core.is_some() && Some(*at) != except);
        let members = running.filter_map(|(host, _)| match host.folder.join_state() {
            JoinState::Member(cluster) => Some((host.folder.identity.as_ref()?, cluster)),
            JoinState::New | JoinState::Bootstrap(_) => None,
        });
        let members: Vec<(&Identity, u128)> = members.collect();
        let chosen = self
            .shared
            .inner()
            .random
            .below((members.len() as u64).max(1));
        let (identity, cluster) = members.get(usize::try_from(chosen).ok()?)?;
        Some((Identity::clone(identity), *cluster))
    }

    /// Crashes a host, and destroys its data folder.
    pub(crate) fn lose_host(&mut self, machine: HostId) {
        self.end_kernel(machine, true);
        let shared = Arc::clone(&self.shared);
        if let Some(host) = self.host(machine) {
            host.erase(&mut shared.inner());
            host.stays_down = true;
        }
    }

    /// Starts an operator, who replaces the lost host and then ends the fault `number`.
    pub(crate) fn replace(&mut self, machine: HostId, number: usize) -> Result<(), String> {
        let (shared, next) = (Arc::clone(&self.shared), self.options.next);
        if let Some(host) = self.host(machine) {
            host.program = next.unwrap_or(host.program);
        }
        let is_byzantine = self.options.byzantine.is_some();
        let started = self.shared.start(None, move || {
            if is_byzantine {
                let new = shared.introduce(machine, None);
                repeat_until(|| shared.configure(Some(&new), None).is_ok());
            } else {
                repeat_until(|| shared.invite(machine, Invitation::Replace).is_ok());
                repeat_until(|| shared.order(move |simulation| Ok(simulation.is_ready(machine))));
            }
            shared.order(move |simulation| {
                simulation.end_fault(number);
                Ok(())
            });
        });
        started.map_err(|error| format!("cannot start a thread for the operator: {error}"))
    }

    /// Whether a new host has joined, and its replicas have arrived.
    fn is_ready(&mut self, machine: HostId) -> bool {
        let status = ClusterStatus::merge(&self.statuses());
        self.host(machine).is_some_and(|host| {
            let is_listed = |known: &HostInfo| known.id == host.id && known.alive;
            let is_moving = |view: &ServerView| view.about.coming.contains(&host.id);
            status.hosts.iter().any(is_listed) && !status.servers.iter().any(is_moving)
        })
    }
}

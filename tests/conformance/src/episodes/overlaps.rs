//! Episodes in which the operator does not wait for one change of the membership before the next. They
//! have servers of their own, with one to three replicas and no preferred hosts.

use super::hosts::{HOSTS_MIN, await_removal, finalize_version, free_machine, request_removal};
use crate::clients::Request;
use crate::operator::{Operator, SECOND, Step};
use cmsl_runtime::identity::{HostId, ServerId};
use cmsl_runtime::sim::{Cluster, Invitation, Kind};
use cmsl_runtime::status::{Availability, ServerView};
use cmsl_runtime::world;
use std::ops::RangeInclusive;

/// Hosts join and leave while servers gain and lose replicas.
pub(super) fn changes(operator: &mut Operator) -> Step {
    let mut scene = Scene::new(operator, &[1, 1, 2, 3])?;
    operator.maybe_start_noise();
    for _ in 0..12 {
        scene.change(operator, 1..=3)?;
    }
    scene.finish(operator)
}

/// A new host is removed while balancing moves the only replica of a server to it.
pub(super) fn target_removed(operator: &mut Operator) -> Step {
    let mut scene = Scene::new(operator, &[1; 6])?;
    let target = add_target(operator)?;
    operator.pause(SECOND / 6);
    scene.remove(operator, target)?;
    scene.finish(operator)
}

/// A new host fails for good while balancing moves a replica to it, and is removed.
pub(super) fn target_lost(operator: &mut Operator) -> Step {
    let mut scene = Scene::new(operator, &[3; 2])?;
    let target = add_target(operator)?;
    operator.pause(SECOND / 20);
    operator.kill(target);
    scene.remove(operator, target)?;
    scene.finish(operator)
}

/// The first host of a server restarts alone during changes, on a copy of its folder from the time when
/// it had the only replica.
pub(super) fn stale_copy(operator: &mut Operator) -> Step {
    let scene = Scene::new(operator, &[1])?;
    operator.pause(SECOND);
    let victim = scene.first_machine(operator)?;
    operator.note(format!("the folder of {} is copied", Cluster::name(victim)));
    let copy = operator.cluster.copy_folder(victim);
    scene.forget(operator, victim, |operator| {
        operator.note("its folder is replaced by the copy");
        operator.cluster.use_copy(victim, copy);
    })
}

/// Like `stale_copy`, but the host has lost the folder of that replica.
pub(super) fn lost_replica(operator: &mut Operator) -> Step {
    let scene = Scene::new(operator, &[1])?;
    let (victim, server) = (scene.first_machine(operator)?, scene.servers[0].id);
    scene.forget(operator, victim, |operator| {
        operator.note(format!("its replica of {server} is deleted"));
        operator.cluster.erase_replica(victim, server);
    })
}

/// Adds a host, and returns its machine as soon as a replica is moving to it.
fn add_target(operator: &mut Operator) -> Step<HostId> {
    let machine = free_machine(operator).ok_or_else(|| "no machine is free".to_owned())?;
    operator.invite(machine, Invitation::Add)?;
    let servers = Vec::from_iter(operator.status().servers.iter().map(|it| it.about.server));
    let deadline = operator.cluster.elapsed() + operator.settings.balance_after + SECOND * 30;
    let is_there =
        |it: &ServerId| *it != ServerId::DIRECTORY && operator.cluster.has_folder_of(machine, *it);
    while !servers.iter().any(is_there) {
        if operator.cluster.elapsed() > deadline {
            return Err("liveness: no replica moves to a new host".to_owned().into());
        }
        world::sleep(SECOND / 50);
    }
    Ok(machine)
}

struct Server {
    id: ServerId,
    name: String,
    tolerance: u32,
    /// The number of replicas that the operator has last asked for.
    replicas: u32,
}

/// The servers of an episode, and the removals that it has begun.
struct Scene {
    servers: Vec<Server>,
    leaving: Vec<HostId>,
    /// The servers that the clients call between episodes.
    usual: Vec<String>,
}

impl Scene {
    /// Creates a server with each of these numbers of replicas, and lets the clients call them.
    fn new(operator: &mut Operator, replicas: &[u32]) -> Step<Self> {
        finalize_version(operator)?;
        let usual = operator.clients.board().durable.clone();
        let mut servers = Vec::new();
        for &replicas in replicas {
            let (name, tolerance) = (operator.new_name("small"), (replicas - 1) / 2);
            let id = operator.create_with_replicas("journal", &name, tolerance, replicas)?;
            operator.clients.board().durable.push(name.clone());
            servers.push(Server {
                id,
                name,
                tolerance,
                replicas,
            });
        }
        Ok(Self {
            servers,
            leaving: Vec::new(),
            usual,
        })
    }

    fn first_machine(&self, operator: &Operator) -> Step<HostId> {
        operator.insist("finding a replica", || {
            let machine = operator.machines_of(&self.servers[0].name).pop();
            machine.ok_or_else(|| "the server has no host".to_owned())
        })
    }

    /// Begins a random change.
    fn change(&mut self, operator: &mut Operator, replicas: RangeInclusive<u32>) -> Step {
        let free = free_machine(operator).filter(|it| !self.leaving.contains(it));
        match (operator.random.below(5), free) {
            (0, Some(machine)) => operator.invite(machine, Invitation::Add)?,
            (1, _) if operator.members.len() > HOSTS_MIN => {
                let machine = operator.shuffled()[0];
                self.remove(operator, machine)?;
            }
            _ => {
                let server = operator.random.below(self.servers.len() as u64) as usize;
                self.servers[server].resize(operator, replicas)?;
            }
        }
        operator.pause(SECOND * 2 / 3);
        Ok(())
    }

    fn remove(&mut self, operator: &mut Operator, machine: HostId) -> Step {
        let id = operator.cluster.id(machine);
        operator.insist("waiting for a host to join", || {
            let is_listed = |it: &HostId| *it == machine || operator.cluster.lists(*it, id);
            let has_joined = operator.members.iter().all(is_listed);
            has_joined
                .then_some(())
                .ok_or_else(|| Cluster::name(machine))
        })?;
        self.leaving.push(machine);
        request_removal(operator, machine)
    }

    /// Gives the server further replicas and keeps changing them. Meanwhile `victim` restarts after
    /// `damage`, at first without the other hosts.
    fn forget(
        mut self,
        operator: &mut Operator,
        victim: HostId,
        damage: impl FnOnce(&Operator),
    ) -> Step {
        self.servers[0].resize(operator, 2..=3)?;
        self.await_replicas(operator)?;
        for _ in 0..3 {
            self.change(operator, 2..=3)?;
        }
        // The folder of a removed host must not be used again.
        if !self.leaving.contains(&victim) {
            operator.kill(victim);
            damage(operator);
            for other in operator.shuffled().into_iter().filter(|it| *it != victim) {
                operator.inject(other, Kind::Power, SECOND * 3);
            }
            operator.start(victim, operator.version);
            operator.calm()?;
        }
        self.change(operator, 1..=3)?;
        self.finish(operator)
    }

    fn await_replicas(&self, operator: &Operator) -> Step {
        operator.insist("the changes do not complete", || {
            let status = operator.status();
            self.servers.iter().try_for_each(|server| {
                let is_done = status.servers.iter().any(|it| server.is_complete(it));
                is_done.then_some(()).ok_or_else(|| server.name.clone())
            })
        })
    }

    /// Checks that all changes complete, that the servers answer, and that no folder is left behind.
    fn finish(self, operator: &mut Operator) -> Step {
        operator.calm()?;
        for machine in &self.leaving {
            await_removal(operator, *machine)?;
        }
        self.await_replicas(operator)?;
        let names = || self.servers.iter().map(|it| it.name.clone());
        let requests = names().flat_map(|it| [Request::Append(it.clone()), Request::Contents(it)]);
        operator.clients.board().durable = self.usual;
        operator.await_client(operator.visit(requests.collect()), "a new client")?;
        for Server { id, name, .. } in &self.servers {
            operator.insist("a moved replica keeps its folder", || {
                let machines = operator.machines_of(name);
                let mut others = operator.members.iter().filter(|it| !machines.contains(it));
                let left = others.find(|it| operator.cluster.has_folder_of(**it, *id));
                left.map_or(Ok(()), |it| {
                    Err(format!("{name} on {}", Cluster::name(*it)))
                })
            })?;
        }
        names().try_for_each(|name| operator.delete("journal", &name))
    }
}

impl Server {
    /// Asks for a random number of replicas.
    fn resize(&mut self, operator: &mut Operator, replicas: RangeInclusive<u32>) -> Step {
        let choices = Vec::from_iter(replicas);
        let replicas = choices[operator.random.below(choices.len() as u64) as usize];
        let tolerance = self.tolerance.min((replicas - 1) / 2);
        self.replicas = replicas;
        operator.note(format!(
            "kernel tolerance {} {tolerance} --replicas {replicas}",
            self.name
        ));
        operator.insist("kernel tolerance", || {
            operator.cluster.set_tolerance(self.id, tolerance, replicas)
        })
    }

    fn is_complete(&self, view: &ServerView) -> bool {
        let votes = |host: &HostId| view.replica(*host).is_some_and(|it| it.votes);
        view.about.server == self.id
            && view.availability == Availability::Available
            && view.about.coming.is_empty()
            && view.about.hosts.len() == self.replicas as usize
            && view.about.hosts.iter().all(votes)
    }
}

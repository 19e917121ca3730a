//! Episodes that change the set of hosts, or of the replicas of a server.

use crate::clients::{GATE, JOURNAL, Request};
use crate::operator::{MACHINES, Operator, SECOND, Step, Storage};
use cmsl_runtime::identity::{HostId, ServerId};
use cmsl_runtime::kernel::commands::{CommandError, Tolerance, finalize, set_tolerance};
use cmsl_runtime::sim::{Cluster, Invitation};
use cmsl_runtime::status::Availability;

/// The number of hosts that the servers need.
pub(super) const HOSTS_MIN: usize = 3;

/// Starts a cluster of three to five hosts from empty folders, in one of the manual's two ways.
pub(crate) fn bootstrap(operator: &mut Operator) -> Step {
    let hosts = (HOSTS_MIN as u64 + operator.random.below(3)) as u16;
    operator.members = (0..hosts).map(HostId).collect();
    operator.maybe_start_noise();
    if operator.random.one_in(2) {
        for machine in operator.shuffled() {
            operator.note(format!("{} starts with --peers", Cluster::name(machine)));
            operator.cluster.start_with_peers(machine, hosts);
            operator.pause(SECOND / 2);
        }
        operator.count("bootstrap with --peers");
    } else {
        operator.note("host1 starts with `kernel init`");
        operator.cluster.init();
        (1..hosts).try_for_each(|machine| operator.invite(HostId(machine), Invitation::Add))?;
        operator.count("bootstrap with invitations");
    }
    operator.calm()?;
    operator.await_health()
}

pub(super) fn free_machine(operator: &Operator) -> Option<HostId> {
    let mut machines = (0..MACHINES).map(HostId);
    machines.find(|machine| !operator.members.contains(machine))
}

pub(crate) fn add(operator: &mut Operator) -> Step {
    operator.maybe_start_noise();
    let free = free_machine(operator);
    free.map_or(Ok(()), |machine| operator.invite(machine, Invitation::Add))?;
    operator.pause(SECOND * 2);
    Ok(())
}

/// A host joins a cluster with several servers that have no preferred hosts. It must get its share of
/// their replicas and leaders, while the clients call them.
pub(super) fn balance(operator: &mut Operator) -> Step {
    let names: Vec<String> = (0..8).map(|_| operator.new_name("free")).collect();
    for name in &names {
        operator.create_on(Vec::new(), ("journal", name), Storage::Durable)?;
    }
    let usual = operator.clients.board().durable.clone();
    operator
        .clients
        .board()
        .durable
        .extend(names.iter().cloned());
    add(operator)?;
    // Faults now strike while replicas and leaders move.
    operator.calm()?;
    cmsl_runtime::world::sleep(operator.settings.balance_after);
    operator.maybe_start_noise();
    operator.pause(SECOND * 2);
    operator.calm()?;
    operator.insist("the hosts are not balanced", || {
        is_balanced(operator, &names)
    })?;
    let listing = names.iter().cloned().map(Request::Contents).collect();
    operator.clients.board().durable = usual;
    operator.await_client(operator.visit(listing), "a new client")?;
    names
        .iter()
        .try_for_each(|it| operator.delete("journal", it))
}

/// Checks that none of the named servers could reduce a difference between two hosts by moving a
/// replica or its leader.
fn is_balanced(operator: &Operator, names: &[String]) -> Result<(), String> {
    let status = operator.cluster.status();
    let servers = || {
        status
            .servers
            .iter()
            .filter(|it| it.about.server != ServerId::DIRECTORY)
    };
    let replicas = |host| {
        servers()
            .filter(|it| it.about.hosts.contains(&host))
            .count()
    };
    let leaders = |host| servers().filter(|it| it.leader == Some(host)).count();
    for view in servers().filter(|it| it.about.name.as_ref().is_some_and(|it| names.contains(it))) {
        let (title, hosts) = (view.title(), &view.about.hosts);
        let others = status
            .hosts
            .iter()
            .map(|it| it.id)
            .filter(|it| !hosts.contains(it));
        let fullest = hosts.iter().copied().map(replicas).max().unwrap_or(0);
        if others.map(replicas).any(|count| count + 1 < fullest) {
            return Err(format!("{title} could move a replica"));
        }
        if hosts
            .iter()
            .any(|it| leaders(*it) + 1 < view.leader.map_or(0, leaders))
        {
            return Err(format!("{title} could have another leader"));
        }
    }
    Ok(())
}

/// Runs `kernel finalize`. A cluster waits an hour for that if hosts joined or
/// restarted right after its bootstrap.
pub(crate) fn finalize_version(operator: &Operator) -> Step {
    operator.insist("kernel finalize", || {
        let finalized = finalize(&operator.cluster.contact()?);
        finalized.map(drop).map_err(|why| why.to_string())
    })
}

pub(crate) fn remove(operator: &mut Operator) -> Step {
    finalize_version(operator)?;
    let machine = operator.shuffled()[0];
    operator.maybe_start_noise();
    request_removal(operator, machine)?;
    operator.pause(SECOND * 3);
    operator.calm()?;
    await_removal(operator, machine)
}

pub(super) fn request_removal(operator: &mut Operator, machine: HostId) -> Step {
    let (name, id) = (Cluster::name(machine), operator.cluster.id(machine));
    let is_listed = |operator: &Operator| operator.status().hosts.iter().any(|host| host.id == id);
    operator.note(format!("kernel remove {name}"));
    // The command may have taken effect although it has failed.
    operator.insist("kernel remove", || match is_listed(operator) {
        true => operator.command(|client| client.remove_host(&name)),
        false => Ok(()),
    })?;
    operator.members.remove(&machine);
    Ok(())
}

/// Waits until a host has left, and then destroys its data.
pub(super) fn await_removal(operator: &mut Operator, machine: HostId) -> Step {
    let (name, id) = (Cluster::name(machine), operator.cluster.id(machine));
    // A host that is unreachable at the moment of its removal may never be notified.
    let is_notified = !operator.had_faults();
    // A server that has lost its state cannot move, and would keep the host in the cluster.
    if !operator.has_volatile_survived() {
        operator.renew_volatile()?;
    }
    operator.insist("removing a host", || {
        let cluster = &operator.cluster;
        if operator.members.iter().any(|it| cluster.lists(*it, id)) {
            Err(format!("{name} is still a member"))
        } else if is_notified && !cluster.has_left(machine) {
            Err(format!("{name} has not learnt that it was removed"))
        } else {
            Ok(())
        }
    })?;
    // The host has no data that is still needed.
    operator.kill(machine);
    operator.cluster.erase_folder(machine);
    operator.calm()?;
    let status = operator.status();
    match status
        .servers
        .iter()
        .find(|view| view.about.hosts.contains(&id))
    {
        Some(view) => {
            Err(format!("membership: {name} left with a replica of {}", view.title()).into())
        }
        None => Ok(()),
    }
}

/// A host loses its data folder, is perhaps restarted without it, and is replaced.
pub(super) fn replace(operator: &mut Operator) -> Step {
    let machine = operator.shuffled()[0];
    operator.kill(machine);
    operator.note("its data folder is lost");
    operator.cluster.erase_folder(machine);
    operator.maybe_start_noise();
    if operator.random.one_in(2) {
        operator.start(machine, operator.version);
        operator.pause(SECOND * 2);
        operator.kill(machine);
    }
    operator.pause(SECOND * 2);
    operator.invite(machine, Invitation::Replace)?;
    operator.pause(SECOND * 3);
    Ok(())
}

/// A host is down for so long that its replicas move to other hosts. Then it returns.
pub(super) fn abandon(operator: &mut Operator) -> Step {
    let machine = operator.shuffled()[0];
    let id = operator.cluster.id(machine);
    operator.kill(machine);
    operator.maybe_start_noise();
    cmsl_runtime::world::sleep(operator.settings.replace_after + SECOND);
    operator.calm()?;
    operator.insist("automatic replacement", || {
        let status = operator.status();
        // The directory may have no other host to turn to.
        let mut servers = status
            .servers
            .iter()
            .filter(|view| view.about.name.is_some());
        let lagging = servers.find(|view| {
            view.about.hosts.contains(&id) || view.availability != Availability::Available
        });
        lagging.map_or(Ok(()), |view| {
            Err(format!("{} has not moved", view.title()))
        })
    })?;
    operator.maybe_start_noise();
    operator.start(machine, operator.version);
    operator.pause(SECOND * 2);
    Ok(())
}

/// A server gets another tolerance, and then its own again.
pub(super) fn change_tolerance(operator: &mut Operator) -> Step {
    let is_raised = operator.members.len() >= 5 && operator.random.one_in(2);
    let server = match operator.protocol.has_turns() {
        true => GATE,
        false => JOURNAL,
    };
    operator.maybe_start_noise();
    for tolerance in [2 * u32::from(is_raised), 1] {
        let wanted = Tolerance {
            server: server.to_owned(),
            tolerance,
            replicas: None,
        };
        operator.note(format!("kernel tolerance {server} {tolerance}"));
        operator.insist("kernel tolerance", || {
            match set_tolerance(&operator.cluster.contact()?, &wanted) {
                Ok(_) | Err(CommandError::Incomplete { .. }) => Ok(()),
                Err(why) => Err(why.to_string()),
            }
        })?;
        operator.pause(SECOND * 2);
    }
    Ok(())
}

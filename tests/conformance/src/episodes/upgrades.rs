//! Episodes in which the hosts change to another version of the program.

use crate::clients::{JOURNAL, RELAY};
use crate::operator::{Operator, SECOND, Step};
use crate::protocols::Takeover;
use crate::versions::Version;
use cmsl_runtime::identity::{HostId, Reads};
use cmsl_runtime::kernel::commands::rollback::{Confirmation, rollback as roll_back};
use cmsl_runtime::kernel::commands::{AbandonMode, abandon};
use cmsl_runtime::sim::Kind;
use cmsl_runtime::world;

pub(crate) fn restart(operator: &mut Operator, machine: HostId, version: Version) {
    operator.stop(machine);
    operator.start(machine, version);
}

/// Upgrades one host at a time. Without other faults, this needs no remedy.
pub(super) fn rolling(operator: &mut Operator) -> Step {
    for machine in operator.shuffled() {
        restart(operator, machine, Version::Second);
        operator.pause(SECOND);
        operator.insist("rolling upgrade", || operator.is_ready(machine))?;
    }
    operator.version = Version::Second;
    Ok(())
}

/// Kills all hosts, and starts them with the second version.
pub(super) fn abrupt(operator: &mut Operator) -> Step {
    operator.pause(SECOND);
    let members = operator.shuffled();
    members.iter().for_each(|machine| operator.kill(*machine));
    for machine in members {
        operator.start(machine, Version::Second);
    }
    operator.version = Version::Second;
    // The hosts need a moment to read the directory.
    world::sleep(SECOND);
    if operator.random.one_in(3) {
        abandon_interrupted(operator);
    }
    unblock(operator);
    Ok(())
}

/// Runs `kernel abandon` if the status shows an interrupted method of the relay.
pub(super) fn abandon_interrupted(operator: &Operator) {
    let status = operator.status();
    let mut replicas = status.servers.iter().flat_map(|view| &view.replicas);
    if replicas.any(|(_, replica)| replica.interrupted.is_some()) {
        let contact = operator.cluster.contact();
        let said = contact
            .and_then(|it| abandon(&it, RELAY, AbandonMode::Force).map_err(|why| why.to_string()));
        operator.note(format!("kernel abandon: {said:?}"));
        said.iter()
            .for_each(|_| operator.count("interrupted method is abandoned"));
    }
}

/// Returns to the first version, after an upgrade that has stored the new attribute.
pub(super) fn rollback(operator: &mut Operator) -> Step {
    if operator.version == Version::First {
        rolling(operator)?;
        operator.expect_recovery()?;
    }
    match return_to_first(operator) {
        // A host cannot save a snapshot while its method waits for a server that is already down.
        Err(why) if why.what.contains("Start the later program again") => {
            operator.count("refused rollback is repeated");
            for machine in operator.shuffled() {
                restart(operator, machine, Version::Second);
            }
            operator.version = Version::Second;
            operator.expect_recovery()?;
            return_to_first(operator)
        }
        outcome => outcome,
    }
}

fn return_to_first(operator: &mut Operator) -> Step {
    for machine in operator.shuffled() {
        restart(operator, machine, Version::First);
        operator.pause(SECOND / 2);
    }
    operator.version = Version::First;
    let said = operator.insist("kernel rollback", || {
        let (program, contact) = (Version::First.program(), operator.cluster.contact()?);
        let said = roll_back(program, &contact, Confirmation::Given);
        said.map_err(|why| {
            abandon_interrupted(operator);
            why.to_string()
        })
    })?;
    operator.note(format!("kernel rollback: {said}"));
    abandon_interrupted(operator);
    Ok(())
}

/// Lets the first version finish what only it can finish, on one host at a time.
fn unblock(operator: &mut Operator) {
    let servers = operator.clients.board().durable.clone();
    for server in servers {
        for machine in operator.machines_of(&server) {
            if operator.answers(&server) {
                break;
            }
            restart(operator, machine, Version::First);
            if operator.answers(&server) {
                operator.count("previous version unblocks a server");
            }
            restart(operator, machine, Version::Second);
        }
    }
}

/// Upgrades one host while others restart, and then gives it the first version again.
pub(super) fn trial(operator: &mut Operator) -> Step {
    let members = operator.shuffled();
    let (first, others) = (members[0], &members[1..]);
    // Unless a majority has to agree, a restart of the others would complete the upgrade.
    let restarts = match operator.protocol.takeover {
        Takeover::Majority => others,
        Takeover::LastMember | Takeover::Configuration => &[],
    };
    // The upgraded host does not learn which version the absent hosts run.
    let (absent, present) = restarts.split_at(restarts.len() / 2);
    absent.iter().for_each(|machine| operator.kill(*machine));
    restart(operator, first, Version::Second);
    for machine in present.iter().cycle().take(3) {
        operator.pause(SECOND);
        operator.inject(*machine, Kind::Crash, SECOND / 4);
    }
    operator.pause(SECOND * 2);
    for machine in absent {
        operator.start(*machine, Version::First);
    }
    if operator.protocol.reads == Reads::Any && !restarts.is_empty() {
        expect_reads_of_first_version(operator)?;
    }
    restart(operator, first, Version::First);
    Ok(())
}

/// Checks that no replica answers reads with the second version.
fn expect_reads_of_first_version(operator: &Operator) -> Step {
    let class = Version::First.program().class("journal");
    let method = class.and_then(|it| it.calls.iter().find(|(name, _)| *name == "version"));
    let &(_, method) = method.ok_or_else(|| "the journal has no method `version`".to_owned())?;
    let replies = operator.insist("reading the version", || {
        operator.command(|client| {
            let journal = client
                .find(&["journal"], JOURNAL)?
                .map(|(_, server)| server);
            let read = |server| {
                world::sleep(SECOND / 20);
                let ticket = client.invoke(server, method, &[])?;
                client.reply(ticket)
            };
            journal
                .into_iter()
                .cycle()
                .take(12)
                .map(read)
                .collect::<Result<Vec<_>, _>>()
        })
    })?;
    match replies
        .iter()
        .all(|it| it.body.ends_with(&1_i64.to_le_bytes()))
    {
        true => Ok(()),
        false => Err("upgrade: a single upgraded host has answered a read"
            .to_owned()
            .into()),
    }
}

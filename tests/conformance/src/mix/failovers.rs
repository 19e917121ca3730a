//! A script in which leaders fail while the operator abandons a woken call. The call that woke it belongs
//! to the same command and has changed another server, so it must keep its effects.

use super::disturbances::abandon;
use super::ingredients::Ingredients;
use super::rounds::{close, open};
use super::route::{Hop, Way};
use super::scenes::running;
use super::teller::Teller;
use super::{Bank, Task};
use crate::episodes::upgrades::restart;
use crate::operator::{Operator, SECOND, Step};
use crate::versions::Version;
use cmsl_runtime::kernel::commands::AbandonMode;
use cmsl_runtime::sim::Kind;
use cmsl_runtime::world;

const WOKEN: &str = "pay_when_admitted";
/// Takes long enough for an order to arrive while a new leader replays it.
const WAKER: [Hop; 4] = [
    Hop(Way::Call, 0),
    Hop(Way::Admit, 0),
    Hop(Way::Linger, 2),
    Hop(Way::Call, 2),
];
const LOCAL: &[Hop] = &[Hop(Way::Wait, 0), Hop(Way::Sleep, 9)];
const CALLING: &[Hop] = &[Hop(Way::Wait, 0), Hop(Way::Linger, 9), Hop(Way::Call, 1)];
/// Has the same method name as the abandoned call.
const EARLIER: &[Hop] = &[Hop(Way::Wait, 0), Hop(Way::Linger, 2), Hop(Way::Call, 1)];

pub(super) fn play(operator: &mut Operator, mix: Ingredients) -> Step {
    let bank = &open(operator, mix)?;
    interrupt_by_upgrade(operator, bank)?;
    for earlier in [None, Some(EARLIER)] {
        for stuck in [CALLING, LOCAL] {
            operator.await_health()?;
            abandon_woken_call(operator, bank, earlier, stuck)?;
        }
    }
    close(operator, bank)
}

/// Leaves replicas that were once unable to replay a method. That must not affect later orders.
fn interrupt_by_upgrade(operator: &mut Operator, bank: &Bank) -> Step {
    let route = [Hop(Way::Call, 0), Hop(Way::Linger, 3), Hop(Way::Call, 2)];
    let (call, machines) = (send(bank, &route), operator.shuffled());
    machines.iter().for_each(|it| operator.kill(*it));
    operator.version = Version::Second;
    for machine in &machines {
        operator.start(*machine, Version::Second);
    }
    let host = operator.insist("interrupting the call", || {
        let status = operator.status();
        let replicas = status
            .server(bank.accounts[0].server)
            .map(|it| &it.replicas);
        let stuck = replicas.filter(|all| all.iter().all(|(_, it)| it.interrupted.is_some()));
        let host = stuck.and_then(|it| it.first()).map(|(host, _)| *host);
        host.ok_or_else(|| "a replica has not tried it".to_owned())
    })?;
    let machine = machines.iter().find(|it| operator.cluster.id(**it) == host);
    let machine = *machine.ok_or_else(|| "the host is unknown".to_owned())?;
    restart(operator, machine, Version::First);
    world::sleep(SECOND * 8);
    restart(operator, machine, Version::Second);
    // The caller may have given up.
    let _ = call.join(operator, "the interrupted call");
    Ok(())
}

fn abandon_woken_call(
    operator: &mut Operator,
    bank: &Bank,
    earlier: Option<&[Hop]>,
    stuck: &[Hop],
) -> Step {
    let earlier = earlier.map(|route| send(bank, route));
    let (stuck, waker) = (send(bank, stuck), send(bank, &WAKER));
    operator.insist("waking the call", || {
        let method = running(operator, bank, 0);
        let method = method.filter(|it| it.method == WOKEN && it.age > SECOND * 2);
        method.ok_or_else(|| "it is not running".to_owned())
    })?;
    let status = operator.status();
    let leader = status
        .server(bank.accounts[0].server)
        .and_then(|it| it.leader);
    let mut machines = operator.shuffled().into_iter();
    let leader = machines.find(|it| Some(operator.cluster.id(*it)) == leader);
    let leader = leader.ok_or_else(|| "the account has no leader".to_owned())?;
    let assistant = operator.assistant();
    let command =
        bank.spawn(move |bank| Ok(abandon(&assistant, bank, 0, AbandonMode::Force).map(drop)?));
    // A sleeping method takes up to 100 ms to notice the order.
    world::sleep(operator.random.between(SECOND / 50, SECOND / 25));
    operator.inject(leader, Kind::Crash, SECOND * 3);
    command.join(operator, "kernel abandon")?;
    for innocent in earlier.into_iter().chain([waker]) {
        innocent.join(operator, "a call before the abandoned one")?;
    }
    match stuck.join(operator, "the abandoned call") {
        Ok(()) => Err("abandon: the call has finished".to_owned().into()),
        Err(_) => operator.calm(),
    }
}

pub(super) fn send(bank: &Bank, route: &[Hop]) -> Task {
    let route = route.to_vec();
    let task = bank.spawn(move |bank| Ok(Teller::new(bank).pay(&route).map(drop)?));
    world::sleep(SECOND / 4);
    task
}

//! Runs the operator's commands while a method blocks its server.

use crate::clients::{RELAY, Request};
use crate::operator::{OFFICE, Operator, SECOND, Step};
use cmsl_runtime::kernel::backup::MemoryBackup;
use cmsl_runtime::kernel::commands::set_request_ids;
use cmsl_runtime::world;
use std::fmt::Display;
use std::sync::mpsc;
use std::time::Duration;

/// A script for [`run_with`](crate::run_with). A command must wait for a slow method, but give up on
/// one that blocks it for a minute, and name that method. A backup of one instant does not wait.
pub fn commands_behind_long_methods(operator: &mut Operator) -> Step {
    super::bootstrap(operator)?;
    operator.await_health()?;
    let contact = operator.cluster.contact()?;
    let back_up = || MemoryBackup::take(&contact).map_err(|why| why.to_string());
    during_method(operator, SECOND * 10, back_up)??;
    let ((sender, budget), other) = (mpsc::channel(), contact.clone());
    let set_budget = move || drop(sender.send(set_request_ids(&other, RELAY, 2)));
    let backup = during_method(operator, SECOND * 70, || {
        operator.cluster.spawn(OFFICE, set_budget);
        back_up()
    })?;
    match operator.protocol.is_byzantine() {
        true => expect_named(backup)?,
        false => expect_named(Err::<(), _>(backup?.remarks().concat()))?,
    }
    expect_named(budget.try_recv().unwrap_or(Ok(String::new())))?;
    back_up()?;
    operator.finish()
}

/// Runs a command while the relay runs a method of this length, and then waits for the method.
fn during_method<T>(operator: &Operator, length: Duration, command: impl FnOnce() -> T) -> Step<T> {
    operator.clients.board().relay_pause = Some(length);
    let client = operator.visit(vec![Request::Forward(RELAY.to_owned())]);
    let end = operator.cluster.elapsed() + length;
    world::sleep(SECOND * 2);
    let outcome = command();
    world::sleep(end.saturating_sub(operator.cluster.elapsed()));
    operator.await_client(client, "the caller of a long method")?;
    Ok(outcome)
}

fn expect_named<T>(outcome: Result<T, impl Display>) -> Step {
    match outcome.map_err(|why| why.to_string()) {
        Err(why) if why.contains("\"relay\"") && why.contains("the method forward") => Ok(()),
        Err(why) => Err(format!("a command does not name the blocking method: {why}").into()),
        Ok(_) => Err("a command waited for a method without a limit"
            .to_owned()
            .into()),
    }
}

//! Backups that are taken while methods are unfinished.

use super::{Bank, FIRST};
use crate::compiled::CompiledCluster;
use cmsl_harness::until;
use cmsl_tests::Outcome;
use std::path::PathBuf;
use std::process::Command;

impl Bank {
    fn file(&self) -> PathBuf {
        self.0.data(0).with_extension("backup")
    }

    fn back_up(&self) -> Outcome {
        let words = format!("backup {} --consistent", self.file().display());
        self.0.operate(&FIRST, &words)
    }
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn method_of_a_server_that_is_not_durable_is_reported() {
    let bank = Bank::open("executive");
    bank.says("teller");
    let _paying = bank.begin("pay teller a queue");
    bank.await_status("waiting calls: 1");
    let said = bank.back_up().expect_status(125).stderr;
    assert!(
        said.contains("is not durable and was in the method pay"),
        "{said}"
    );
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn method_that_has_changed_nothing_durable_is_no_flaw() {
    let bank = Bank::open("executive");
    bank.says("teller");
    let _lingering = bank.begin("linger");
    until("the call to be committed", || {
        let status = bank.0.status();
        let mut places = status.servers.iter();
        places
            .find(|it| it.about.class == "meeting" && !it.about.durable && it.issued > 1)
            .map(drop)
    });
    let _ = bank.back_up().expect_status(0);
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn answered_invocation_is_no_flaw_while_the_next_method_waits() {
    let bank = Bank::open("executive");
    let _spinning = bank.begin("spin b idly");
    bank.await_status("runs spin");
    bank.says("post");
    let _paying = bank.begin("pay a c queue");
    bank.await_status("waiting calls: 1");
    bank.abandon("b");
    bank.await_output("get b", "101");
    let _ = bank.back_up().expect_status(0);
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn resumed_method_creates_a_server_before_the_other_hosts_join() {
    let bank = Bank::open("executive");
    let _creating = bank.begin("create_later");
    bank.await_status("waiting calls: 1");
    let _ = bank.back_up().expect_status(0);
    let mut new = Bank(CompiledCluster::prepare(1));
    let (file, address) = (bank.file(), new.0.addresses[0]);
    new.kernel(&format!(
        "restore {} --name a --listen {address}",
        file.display()
    ));
    let mut run = Command::new(&*FIRST);
    run.args(["kernel", "run", "--data"]).arg(new.0.data(0));
    new.0.spawn(0, &mut run);
    new.0.wait_until_listening(0);
    assert_eq!(new.says("open"), "");
    // This call queues behind the resumed method.
    new.says("get b");
    until("the new server", || {
        (new.says("get new") == "100").then_some(())
    });
}

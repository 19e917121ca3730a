//! Atomic blocks in the program `atomic.cmsl`: faults under load, backups, and a home that is lost.

use crate::compiled::{CompiledCluster, built, output_of, released};
use crate::harness::within;
use crate::keyed::add_hosts;
use crate::network::Network;
use cmsl_harness::{Process, Signal, free_addresses, until, until_within};
use cmsl_runtime::client::Connector;
use cmsl_runtime::client::call::atomic::{
    BlockId, Knowledge, STEP, Step, StepResult, arguments_of,
};
use cmsl_runtime::client::call::directory::DirectoryCall;
use cmsl_runtime::contact::Contact;
use cmsl_runtime::identity::ServerId;
use cmsl_runtime::wire::Wire;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::sync::LazyLock;
use std::time::Duration;

static FIRST: LazyLock<PathBuf> = LazyLock::new(|| cmsl_tests::build("tests/cluster/atomic.cmsl"));
const SOURCE: &str = include_str!("atomic.cmsl");

/// Returns the program with another attribute.
fn second_source() -> String {
    let text = SOURCE.replace("// attributes", "attribute list<long> extra;");
    text.replace("moves++;", "moves++; extra = [n];")
}

const TOTAL: u64 = 200 * 100;

/// The hosts, and their network unless they use the loopback interface.
struct Bank(CompiledCluster, Option<Network>);

impl Bank {
    fn with_single_replicas() -> Self {
        Self::open(&FIRST, "pair", None)
    }

    fn open(program: &Path, how: &str, network: Option<Network>) -> Self {
        let addresses = network
            .as_ref()
            .map_or_else(|| free_addresses(3), |it| it.addresses(3));
        let mut bank = Self(CompiledCluster::at(addresses), network);
        bank.0.set_variable("CMSL_BALANCE_SECONDS", "1");
        (0..3).for_each(|host| bank.start(host, program));
        assert_eq!(bank.says(how), "");
        bank
    }

    fn start(&mut self, host: usize, program: &Path) {
        let mut command = self.0.command(host, program);
        if let Some(network) = &self.1 {
            command = within(&network.namespace(host), &command);
        }
        self.0.spawn(host, command.stdin(Stdio::piped()));
    }

    fn begin(&self, words: &str) -> Process {
        self.0.begin_patient(&FIRST, words)
    }

    fn says(&self, words: &str) -> String {
        output_of(self.begin(words))
    }

    fn id(&self, name: &str) -> ServerId {
        until(name, || {
            let mut servers = self.0.status().servers.into_iter();
            Some(
                servers
                    .find(|it| it.about.name.as_deref() == Some(name))?
                    .about
                    .server,
            )
        })
    }

    /// Waits until a server has an overdue lock, or none. Any other lock may be about to be released.
    fn keeps_a_lock(&self, server: ServerId) -> bool {
        until("an overdue lock, or none", || {
            let status = self.0.status();
            let view = status
                .server(server)
                .filter(|it| it.leader.is_some() && it.issued > 0)?;
            let health = status.block_health(view);
            (health.prepared_blocks == 0 || !health.overdue_homes.is_empty())
                .then_some(health.prepared_blocks > 0)
        })
    }

    /// Kills the home of a block that `other` has prepared, and `third` has not.
    fn interrupt_a_block(&mut self) {
        let other = self.id("other");
        until("a lock that stays", || {
            self.says("grant 1");
            // These reads wait until both participants have finished.
            assert_eq!(self.says("get other"), self.says("get third"));
            self.0.kill(2);
            let mut client = self.begin("grant 1");
            // The home gives up after two seconds.
            std::thread::sleep(Duration::from_millis(500));
            self.0.kill(1);
            let _ = (client.kill(), client.wait());
            self.start(2, &FIRST);
            let stays = self.keeps_a_lock(other);
            if !stays {
                self.start(1, &FIRST);
            }
            stays.then_some(())
        });
    }

    /// Kills the home of a block that its only participant, `other`, has prepared.
    fn interrupt_a_transfer(&mut self) {
        let other = self.id("other");
        // `transfer` has its home at its first parameter.
        let mut client = self.begin("shuttle");
        until("a lock that stays", || {
            let issued = || Some(self.0.status().server(other)?.issued);
            let before = until("the participant", issued);
            until("transfers", || issued().filter(|it| *it > before + 20));
            self.0.kill(1);
            let stays = self.keeps_a_lock(other);
            if !stays {
                self.0.start(1, &FIRST);
            }
            stays.then_some(())
        });
        let _ = (client.kill(), client.wait());
    }

    fn connector(&self, host: usize) -> Connector {
        let contact = Contact::named(&self.0.addresses[host].to_string());
        contact.unwrap().connector()
    }

    /// Executes a step as `kernel decide` does. Returns `None` if the server does not answer.
    fn try_step(&self, host: usize, server: ServerId, step: &Step) -> Option<StepResult> {
        let reply = self.connector(host).with(|client| {
            let ticket = client.invoke(server, STEP, &arguments_of(step))?;
            client.reply(ticket)
        });
        Some(StepResult::from_bytes(&reply.ok()?.body[1..]).unwrap())
    }

    fn step(&self, server: ServerId, step: &Step) -> StepResult {
        self.try_step(0, server, step).unwrap()
    }

    /// Reserves the overdue lock of a server, and returns its block.
    fn reserve_the_lock(&self, home: ServerId, holder: ServerId) -> BlockId {
        let StepResult::Overdue(blocks) = self.step(holder, &Step::ListOverdue(home)) else {
            panic!("no list of blocks");
        };
        let block = (home, blocks[0].0);
        assert_eq!(
            self.step(holder, &Step::Reserve(vec![block])),
            StepResult::Known(vec![Knowledge::Prepared])
        );
        block
    }

    fn restored(program: &Path, file: &Path) -> (Self, String) {
        let (hosts, warnings) = CompiledCluster::restored(program, file);
        (Self(hosts, None), warnings)
    }

    /// Returns the sum of the balances, and the number of transfers.
    fn audit(&self) -> (u64, u64) {
        let said = self.says("audit");
        let (total, count) = said.split_once(' ').unwrap();
        (total.parse().unwrap(), count.parse().unwrap())
    }

    fn await_transfers(&self, more: u64) {
        let goal = self.audit().1 + more;
        until_within(Duration::from_mins(10), "more transfers", || {
            std::thread::sleep(Duration::from_micros(100 * more));
            (self.audit().1 >= goal).then_some(())
        });
    }

    /// Takes a backup, and returns the sum of its balances.
    fn total_of_backup(&self, program: &Path, name: &str) -> u64 {
        let file = self.0.folder.path().join(name);
        until("a backup of one instant", || {
            let words = format!("backup {} --consistent", file.display());
            (self.0.operate(program, &words).status == Some(0)).then_some(())
        });
        let (new, warnings) = Self::restored(program, &file);
        assert_eq!(warnings, "");
        until("the restored blocks to finish", || {
            let status = new.0.status();
            let is_done = |it| status.block_health(it).open_blocks == 0;
            let is_ready =
                |it: &cmsl_runtime::status::ServerView| it.leader.is_some() && it.issued > 0;
            (status.servers.len() == 5
                && status.servers.iter().all(|it| is_ready(it) && is_done(it)))
            .then_some(())
        });
        new.audit().0
    }
}

/// Runs eight clients through phases with different faults, each of which has at least `step` transfers.
fn transfers_conserve_the_total([first, second]: [&Path; 2], step: u64, network: Option<Network>) {
    let mut bank = Bank::open(first, "create", network);
    let clients = [(); 8].map(|()| bank.begin("load"));
    bank.await_transfers(step);
    bank.0.kill(1);
    bank.await_transfers(step);
    assert_eq!(bank.total_of_backup(first, "first"), TOTAL);
    bank.0.kill_all();
    (0..3).for_each(|host| bank.start(host, first));
    bank.await_transfers(step);
    if let Some(network) = &bank.1 {
        // The clients still reach both sides.
        network.cut(&[(1, 0), (1, 2), (0, 1), (2, 1)]);
        bank.await_transfers(step);
        assert_eq!(bank.total_of_backup(first, "partitioned"), TOTAL);
        assert!(network.heal() > 0);
    }
    // A suspended host is cut off from the others, and returns with its old beliefs.
    bank.0.signal(2, Signal::STOP);
    bank.await_transfers(step);
    bank.0.signal(2, Signal::CONT);
    for host in 0..3 {
        bank.0.stop(&[host], Signal::TERM);
        bank.start(host, second);
        bank.await_transfers(step / 3);
    }
    assert_eq!(bank.total_of_backup(second, "second"), TOTAL);
    // The blocks that are open now can finish only after the rollback.
    bank.0.kill_all();
    (0..3).for_each(|host| bank.start(host, first));
    until("the rollback", || {
        (bank.0.operate(first, "rollback --yes").status == Some(0)).then_some(())
    });
    bank.await_transfers(step);
    let address = bank
        .1
        .as_ref()
        .map_or_else(|| free_addresses(1), |it| vec![it.outside()]);
    let _new_host = add_hosts(&bank.0, first, address);
    bank.0.wait_for_log("has moved to another host");
    bank.await_transfers(2 * step);
    assert_eq!(bank.total_of_backup(first, "third"), TOTAL);

    bank.says("stop");
    let done = clients.map(|it| output_of(it).parse::<u64>().unwrap());
    assert_eq!(bank.audit(), (TOTAL, done.iter().sum()));
    println!("{} transfers", done.iter().sum::<u64>());
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn transfers_survive_kills_a_pause_an_upgrade_and_a_new_host() {
    let second = built("edited-atomic/atomic.cmsl", &second_source());
    transfers_conserve_the_total([&FIRST, &second], 150, None);
}

#[test]
#[ignore = "needs root, iproute2 and nftables"]
fn hundred_thousand_transfers_survive_the_same_and_a_partition() {
    let network = Network::new(3).expect("network namespaces need root and `ip`");
    let first = released("released-atomic/atomic.cmsl", SOURCE);
    let second = released("released-edited-atomic/atomic.cmsl", &second_source());
    transfers_conserve_the_total([&first, &second], 12_000, Some(network));
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn operator_decides_the_blocks_of_a_lost_home() {
    let mut bank = Bank::with_single_replicas();
    let home = bank.id("home");
    bank.interrupt_a_transfer();
    let reader = bank.begin("get other");
    until("the advice", || {
        bank.0.status().to_text().find("see `kernel decide`")
    });
    let decide = |more| {
        bank.0
            .operate(&FIRST, &format!("decide {} abort{more}", home.0))
    };
    let refused = bank.0.operate(&FIRST, "delete home --yes");
    assert!(
        refused.stderr.contains("run `kernel decide` first"),
        "{refused:?}"
    );
    let file = bank.0.folder.path().join("partial");
    let refused = (bank.0).operate(
        &FIRST,
        &format!("backup {} --servers other", file.display()),
    );
    assert!(refused.stderr.contains("`kernel decide`"), "{refused:?}");
    assert!(!file.exists());
    assert!(decide("").stderr.contains("No data was changed"));
    let _ = decide(" --yes").expect_status(0);
    assert!(["100", "101"].contains(&&*output_of(reader)));
    assert!(
        decide(" --yes")
            .stderr
            .contains("no server has an overdue lock")
    );

    let _ = bank.0.operate(&FIRST, "delete home --yes").expect_status(0);
    until("the end of the home", || {
        bank.0.status().server(home).is_none().then_some(())
    });
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn home_that_returns_after_a_decision_serves_nobody_until_it_is_readmitted() {
    let mut bank = Bank::with_single_replicas();
    let home = bank.id("home");
    bank.says("tick");
    bank.interrupt_a_transfer();
    let words = format!("decide {} commit --yes", home.0);
    let report = bank.0.operate(&FIRST, &words).expect_status(0).stdout;
    assert!(
        report.contains(&format!("if they return: {home}")),
        "{report}"
    );
    let decided = bank.says("get other");

    let mut reader = bank.begin("get home");
    bank.start(1, &FIRST);
    until("the home's replica", || {
        let status = bank.0.status();
        let view = status.server(home).filter(|it| it.leader.is_some())?;
        status.is_fenced(view).then_some(())
    });
    assert!(bank.0.status().to_text().contains("see `kernel readmit`"));
    let issued = || bank.0.status().server(home).unwrap().issued;
    let before = issued();
    // The block fails only when its caller has given up, which the reader has had time for.
    let _ = cmsl_tests::run(bank.0.client_of(&FIRST, "grant 1")).expect_status(101);
    assert!(reader.try_wait().unwrap().is_none());
    assert!(issued() < before + 5, "its timer runs");
    assert_eq!(bank.says("get other"), decided);

    for command in ["rollback --yes", "reset-clock", "request-ids home 10"] {
        let _ = bank.0.operate(&FIRST, command).expect_status(0);
    }

    let refused = bank.0.operate(&FIRST, "readmit home");
    assert!(refused.stderr.contains("only in part"), "{refused:?}");
    let _ = bank
        .0
        .operate(&FIRST, "readmit home --yes")
        .expect_status(0);
    assert!(["99", "100"].contains(&&*output_of(reader)));
    bank.says("grant 1");
    assert_eq!(bank.says("get third"), "101");
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn home_that_returns_without_the_directory_serves_nobody() {
    let mut bank = Bank::with_single_replicas();
    let home = bank.id("home");
    bank.interrupt_a_transfer();
    let words = format!("decide {} commit --yes", home.0);
    let _ = bank.0.operate(&FIRST, &words).expect_status(0);
    bank.0.kill_all();
    bank.start(1, &FIRST);
    bank.0
        .wait_for_log("takes no calls until it reaches the directory");
    assert_eq!(bank.try_step(1, home, &Step::ListOverdue(home)), None);
    // As a leader, it would keep other replicas from serving.
    assert_eq!(bank.0.status().server(home).unwrap().leader, None);

    bank.start(0, &FIRST);
    until("a leader", || bank.0.status().server(home)?.leader);
    assert!(["100", "101"].contains(&&*bank.says("get other")));
    let refused = cmsl_tests::run(bank.0.client_of(&FIRST, "repay"));
    assert!(
        refused.stderr.contains(&format!("{home} is fenced")),
        "{refused:?}"
    );
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn fenced_server_leaves_a_removed_host_and_stays_fenced() {
    let mut bank = Bank::with_single_replicas();
    let home = bank.id("home");
    bank.interrupt_a_transfer();
    let words = format!("decide {} commit --yes", home.0);
    let _ = bank.0.operate(&FIRST, &words).expect_status(0);
    bank.start(1, &FIRST);

    let _new_host = add_hosts(&bank.0, &FIRST, free_addresses(1));
    until("the removal", || {
        (bank.0.operate(&FIRST, "remove host2").status == Some(0)).then_some(())
    });
    until("the end of the removal", || {
        bank.0.log(1).find("was removed")
    });
    bank.0.kill(1);
    let refused = cmsl_tests::run(bank.0.client_of(&FIRST, "repay"));
    assert!(
        refused.stderr.contains(&format!("{home} is fenced")),
        "{refused:?}"
    );
    let _ = (bank.0.operate(&FIRST, "readmit home --yes")).expect_status(0);
    assert!(["99", "100"].contains(&&*bank.says("get home")));
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn readmission_undoes_an_interrupted_decision() {
    let mut bank = Bank::with_single_replicas();
    let (home, other) = (bank.id("home"), bank.id("other"));
    bank.interrupt_a_transfer();
    let fence = DirectoryCall::Fence(vec![home]);
    (bank.connector(0).with(|it| it.tell_directory(&fence))).unwrap();
    bank.reserve_the_lock(home, other);

    bank.start(1, &FIRST);
    let _ = (bank.0.operate(&FIRST, "readmit home --yes")).expect_status(0);
    let balances = ["get other", "get home"].map(|it| bank.says(it).parse::<u64>().unwrap());
    assert_eq!(balances.iter().sum::<u64>(), 200);
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn lock_that_an_operator_has_reserved_ignores_its_home() {
    let mut bank = Bank::with_single_replicas();
    let (home, other) = (bank.id("home"), bank.id("other"));
    bank.interrupt_a_transfer();
    let block = bank.reserve_the_lock(home, other);

    let before = bank.0.status().server(other).unwrap().issued;
    bank.start(1, &FIRST);
    until("repeated decisions of the home", || {
        (bank.0.status().server(other)?.issued > before + 30).then_some(())
    });
    assert_eq!(
        bank.step(other, &Step::Inquire(vec![block])),
        StepResult::Known(vec![Knowledge::Prepared])
    );
    // The command gives the block back to a home that is available.
    let refused = bank.0.operate(&FIRST, &format!("decide {} abort", home.0));
    assert!(refused.stderr.contains("still finishing"), "{refused:?}");
    let balances = ["get other", "get home"].map(|it| bank.says(it).parse::<u64>().unwrap());
    assert_eq!(balances.iter().sum::<u64>(), 200);
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn block_that_a_participant_has_not_prepared_cannot_be_committed() {
    let mut bank = Bank::with_single_replicas();
    let (home, other) = (bank.id("home"), bank.id("other"));
    bank.interrupt_a_block();

    // The home is missing from a rescued backup too.
    bank.0.stop(&[0], Signal::TERM);
    let file = bank.0.folder.path().join("rescued");
    let _ = (bank.0)
        .operate(&FIRST, &format!("rescue {}", file.display()))
        .expect_status(0);
    bank.0.start(0, &FIRST);
    let (copy, warnings) = Bank::restored(&FIRST, &file);
    let decide = |bank: &Bank, verdict| {
        assert!(bank.keeps_a_lock(other));
        let words = format!("decide {} {verdict} --yes", home.0);
        bank.0.operate(&FIRST, &words).expect_status(0).stdout
    };
    decide(&copy, "abort");
    let report = decide(&bank, "commit");
    let balance = bank.says("get third");
    assert_eq!(bank.says("get other"), balance, "{report}");
    // The home could only have aborted the block, so it may return.
    bank.start(1, &FIRST);
    assert_eq!(bank.says("get home"), balance, "{report}");
    assert_eq!(copy.says("get other"), balance);
    assert!(
        warnings.contains(&format!("`kernel decide {}`", home.0)),
        "{warnings}"
    );
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn deletion_does_not_wait_for_a_lost_partition_to_hear_of_an_abort() {
    let mut bank = Bank::open(&FIRST, "fragile", None);
    assert_eq!(bank.audit(), (TOTAL, 0));
    bank.0.kill(2);
    let _clients = Vec::from_iter((0..12).map(|it| bank.begin(&format!("move {it} {}", it + 1))));
    until("a block that waits for the lost partition", || {
        let status = bank.0.status();
        let mut servers = status.servers.iter();
        servers
            .any(|it| status.block_health(it).open_blocks > 0)
            .then_some(())
    });
    let _ = (bank.0.operate(&FIRST, "delete accounts --yes")).expect_status(0);
    until("the end of all partitions", || {
        (bank.0.status().servers.len() == 1).then_some(())
    });
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn home_whose_class_begins_to_call_servers_aborts_its_blocks() {
    let (class, _) = SOURCE.split_once("atomic void").unwrap();
    let class = class.replace(
        "// methods",
        "long poke (account it) { it->add (0); return 1; }",
    );
    let main = r#"void main () { println ("{}", find<account> ("home")->poke (find<account> ("other"))); }"#;
    let edited = built("unfit-atomic/atomic.cmsl", &(class + main));
    let mut bank = Bank::with_single_replicas();
    bank.interrupt_a_block();
    // Without `third`, the block stays undecided for two seconds, in which the call arrives.
    bank.0.kill(2);
    let call = bank.0.begin_patient(&edited, "poke");
    bank.start(1, &edited);
    assert_eq!(output_of(call), "1");
    bank.start(2, &FIRST);
    assert_eq!(bank.says("get other"), bank.says("get third"));
    let refused = cmsl_tests::run(bank.0.client_of(&FIRST, "grant 1"));
    assert!(
        refused
            .stderr
            .contains("it has a method that uses other servers"),
        "{refused:?}"
    );
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn participant_without_disk_space_refuses_blocks() {
    let mut bank = Bank::with_single_replicas();
    bank.says("grant 1");
    assert_eq!(bank.says("get third"), "101");
    bank.0.stop(&[2], Signal::TERM);
    bank.0.variables[2].push(("CMSL_DISK_RESERVE_MIB", "1000000000".to_owned()));
    bank.start(2, &FIRST);
    until("the lack of space", || bank.0.log(2).find("nearly full"));
    assert_eq!(bank.says("get third"), "101");
    let refused = cmsl_tests::run(bank.0.client_of(&FIRST, "grant 1"));
    assert!(refused.stderr.contains("lack disk space"), "{refused:?}");
    assert_eq!([bank.says("get home"), bank.says("get other")], ["101"; 2]);
}

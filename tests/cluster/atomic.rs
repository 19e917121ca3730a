//! Atomic blocks in the program `atomic.cmsl`: faults under load, backups, and a home that is lost.

use crate::compiled::{CompiledCluster, built, output_of};
use crate::keyed::add_hosts;
use cmsl_harness::{Process, Signal, until, until_within};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::LazyLock;
use std::time::Duration;

static FIRST: LazyLock<PathBuf> = LazyLock::new(|| cmsl_tests::build("tests/cluster/atomic.cmsl"));
static SECOND: LazyLock<PathBuf> = LazyLock::new(|| {
    let text = include_str!("atomic.cmsl").replace("// attributes", "attribute list<long> extra;");
    built(
        "edited-atomic/atomic.cmsl",
        &text.replace("moves++;", "moves++; extra = [n];"),
    )
});

const TOTAL: u64 = 200 * 100;

struct Bank(CompiledCluster);

impl Bank {
    fn open(how: &str) -> Self {
        let mut hosts = CompiledCluster::prepare(3);
        hosts.set_variable("CMSL_BALANCE_SECONDS", "1");
        hosts.start_all(&FIRST);
        let bank = Self(hosts);
        assert_eq!(bank.says(how), "");
        bank
    }

    fn begin(&self, words: &str) -> Process {
        let mut client = self.0.client_of(&FIRST, words);
        client.env("CMSL_UNAVAILABLE_SECONDS", "60");
        Process::spawn(client.stdout(Stdio::piped()))
    }

    fn says(&self, words: &str) -> String {
        output_of(self.begin(words))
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
        let mut new = Self(CompiledCluster::prepare(1));
        let words = format!(
            "restore {} --name a --listen {}",
            file.display(),
            new.0.addresses[0]
        );
        let _ = new.0.operate(program, &words).expect_status(0);
        let mut run = Command::new(program);
        run.args(["kernel", "run", "--data"]).arg(new.0.data(0));
        new.0.spawn(0, &mut run);
        new.0.wait_until_listening(0);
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

/// Runs eight clients through seven phases, each of which has at least `step` transfers.
fn transfers_conserve_the_total(step: u64) {
    let second = &*SECOND;
    let mut bank = Bank::open("create");
    let clients = [(); 8].map(|()| bank.begin("load"));
    bank.await_transfers(step);
    bank.0.kill(1);
    bank.await_transfers(step);
    assert_eq!(bank.total_of_backup(&FIRST, "first"), TOTAL);
    bank.0.kill_all();
    bank.0.start_all(&FIRST);
    bank.await_transfers(step);
    // A suspended host is cut off from the others, and returns with its old beliefs.
    bank.0.signal(2, Signal::STOP);
    bank.await_transfers(step);
    bank.0.signal(2, Signal::CONT);
    for host in 0..3 {
        bank.0.stop(&[host], Signal::TERM);
        bank.0.start(host, second);
        bank.await_transfers(step / 3);
    }
    assert_eq!(bank.total_of_backup(second, "second"), TOTAL);
    let _new_host = add_hosts(&bank.0, second, 1);
    bank.0.wait_for_log("has moved to another host");
    bank.await_transfers(2 * step);
    assert_eq!(bank.total_of_backup(second, "third"), TOTAL);

    bank.says("stop");
    let done = clients.map(|it| output_of(it).parse::<u64>().unwrap());
    assert_eq!(bank.audit(), (TOTAL, done.iter().sum()));
    println!("{} transfers", done.iter().sum::<u64>());
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn transfers_survive_kills_a_pause_an_upgrade_and_a_new_host() {
    transfers_conserve_the_total(150);
}

#[test]
#[ignore = "takes long"]
fn hundred_thousand_transfers_survive_the_same() {
    transfers_conserve_the_total(15_000);
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn operator_decides_the_blocks_of_a_lost_home() {
    let mut bank = Bank::open("pair");
    let id = |name: &str| {
        let mut servers = bank.0.status().servers.into_iter();
        servers
            .find(|it| it.about.name.as_deref() == Some(name))
            .unwrap()
            .about
            .server
    };
    let (home, other) = (id("home"), id("other"));
    // `transfer` has its home at its first parameter.
    let mut client = bank.begin("shuttle");
    until("a lock that stays", || {
        let issued = || Some(bank.0.status().server(other)?.issued);
        let before = until("the participant", issued);
        until("transfers", || issued().filter(|it| *it > before + 20));
        bank.0.kill(1);
        let is_locked = || {
            let status = bank.0.status();
            let health = status.block_health(status.server(other).unwrap());
            // A lock that is not overdue may be about to be released.
            (health.prepared_blocks == 0 || !health.overdue_homes.is_empty())
                .then_some(health.prepared_blocks > 0)
        };
        let stays = until("an overdue lock, or none", is_locked);
        if !stays {
            bank.0.start(1, &FIRST);
        }
        stays.then_some(())
    });
    let _ = (client.kill(), client.wait());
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
    assert!(decide("").stderr.contains("Nothing was changed"));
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

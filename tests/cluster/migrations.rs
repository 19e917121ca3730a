//! Migrations, with the three versions of the program `migrations.cmsl`.

use crate::compiled::{CompiledCluster, built, output_of, released};
use cmsl_harness::{Signal, until, until_within};
use cmsl_tests::{Outcome, run};
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::LazyLock;
use std::time::{Duration, Instant};

static FIRST: LazyLock<PathBuf> = LazyLock::new(|| version('1', built));
static SECOND: LazyLock<PathBuf> = LazyLock::new(|| version('2', built));
static THIRD: LazyLock<PathBuf> = LazyLock::new(|| version('3', built));

/// The output of `show` for the state that `Shop::create` makes, in each version.
const SHOWN: [&str; 3] = [
    "Ada Lovelace 1.5 8",
    "Ada/Lovelace 1.5 8 {0.25: 2, 1.25: 2, 2.25: 2, 3.25: 2}",
    "Ada/Lovelace 150 8 {0.25: 2, 1.25: 2, 2.25: 2, 3.25: 2}",
];

fn version(digit: char, build: fn(&str, &str) -> PathBuf) -> PathBuf {
    let lines = include_str!("migrations.cmsl").lines().map(|line| {
        let versions = line.rsplit_once("// ").map(|(_, it)| it);
        let versions = versions.filter(|it| it.chars().all(|it| it.is_ascii_digit()));
        match versions.is_none_or(|it| it.contains(digit)) {
            true => format!("{line}\n"),
            false => "\n".to_owned(),
        }
    });
    let name = format!("migrations-{digit}/migrations.cmsl");
    build(&name, &String::from_iter(lines))
}

/// A cluster, with the version that its clients and commands run.
struct Shop(CompiledCluster, PathBuf);

impl Shop {
    fn start(program: &Path) -> Self {
        let mut cluster = CompiledCluster::prepare(3);
        cluster.start_all(program);
        Self(cluster, program.to_owned())
    }

    fn says(&self, words: &str) -> String {
        let mut client = self.0.client_of(&self.1, words);
        client.env("CMSL_UNAVAILABLE_SECONDS", "60");
        run(client).expect_status(0).stdout.trim_end().to_owned()
    }

    fn create(&self, how: &str, name: &str, owner: &str) {
        self.says(&format!("create {how} {name} {owner}"));
        self.says(&format!("stock {name} 8"));
        self.says(&format!("sell {name} 3"));
    }

    fn kernel(&self, program: &Path, words: &str) -> Outcome {
        self.0.operate(program, words)
    }

    fn restart(&mut self, host: usize, program: &Path) {
        self.0.stop(&[host], Signal::TERM);
        self.0.start(host, program);
        self.0.wait_until_listening(host);
    }

    /// Restarts the hosts one at a time.
    fn upgrade(&mut self, program: &Path) {
        for host in 0..3 {
            self.restart(host, program);
            until("a ready host", || {
                let mut ready = Command::new(program);
                ready.args(["kernel", "status", "--ready", "--data"]);
                ready.arg(self.0.data(host));
                run(ready).status.filter(|it| *it == 0)
            });
        }
        self.1 = program.to_owned();
    }

    fn file(&self, name: &str) -> String {
        self.0.folder.path().join(name).display().to_string()
    }
}

#[test]
fn every_protocol_migrates_once_under_load() {
    let (mut shop, kinds) = (
        Shop::start(&FIRST),
        ["executive", "reads", "logical", "timed"],
    );
    kinds
        .iter()
        .for_each(|it| shop.create(it, it, "Ada_Lovelace"));
    shop.says("open");
    let waiting = kinds.map(|it| shop.0.begin_patient(&FIRST, &format!("await {it}")));
    let transfers = [(); 2].map(|()| shop.0.begin_patient(&FIRST, "transfer"));
    assert_eq!(shop.says("show executive"), SHOWN[0]);
    let assert_refused = |shop: &Shop, client: &Path| {
        let copied = output_of(shop.0.begin_patient(client, "copy executive"));
        assert!(
            copied.ends_with("differ in the migration `exact_price` of class `item`"),
            "{copied}"
        );
    };
    assert_refused(&shop, &SECOND);
    for (program, shown) in [(&*SECOND, SHOWN[1]), (&*THIRD, SHOWN[2])] {
        shop.upgrade(program);
        for kind in kinds {
            assert_eq!(shop.says(&format!("show {kind}")), shown, "{kind}");
            let ticks = shop.says(&format!("ticks {kind}"));
            until("a timer", || {
                (shop.says(&format!("ticks {kind}")) != ticks).then_some(())
            });
        }
    }
    assert_eq!(waiting.map(output_of), ["8 2.5"; 4]);
    assert_refused(&shop, &FIRST);
    assert_eq!(shop.says("copy executive"), "2.5");
    // A new server has had all migrations.
    shop.create("executive", "stop", "Grace");
    assert_eq!(transfers.map(output_of), ["done"; 2]);
    shop.0.kill_all();
    shop.0.start_all(&THIRD);
    assert_eq!(
        shop.says("show stop"),
        SHOWN[2].replace("Ada/Lovelace", "Grace/")
    );
    for kind in kinds {
        assert_eq!(shop.says(&format!("show {kind}")), SHOWN[2], "{kind}");
    }
    assert_eq!(shop.says("total"), "1000");
    let logs = shop.0.logs();
    assert!(
        logs.contains("`drop scrap` in class `shop` discards 1 stored value"),
        "{logs}"
    );
    assert!(!logs.contains("diverged"), "{logs}");
}

#[test]
fn backup_of_the_first_version_is_rehearsed_dumped_and_restored_by_the_third() {
    let shop = Shop::start(&FIRST);
    shop.create("executive", "a", "Ada_Lovelace");
    shop.says("open");
    let (backup, dump) = (shop.file("backup"), shop.file("dump"));
    let _ = shop
        .kernel(&FIRST, &format!("backup {backup}"))
        .expect_status(0);
    let verified = shop.kernel(&THIRD, "verify").expect_status(0);
    assert!(
        verified.stdout.ends_with(
            "rehearsed the migrations account::in_cents, item::exact_price, shop::by_name, \
             shop::exact_balance, shop::in_cents, shop::index, shop::split_owner on a copy of 5 servers\n"
        ),
        "{}",
        verified.stdout
    );
    assert!(
        verified.stderr.contains("`drop scrap`"),
        "{}",
        verified.stderr
    );
    assert_eq!(shop.says("show a"), SHOWN[0]);

    let restored = Shop(
        CompiledCluster::restored(&THIRD, Path::new(&backup)).0,
        THIRD.clone(),
    );
    assert_eq!(restored.says("show a"), SHOWN[2]);
    assert_eq!(restored.says("total"), "1000");

    let load = |by: &Path, words: &str| {
        fs::write(&dump, shop.kernel(by, "dump a").expect_status(0).stdout).unwrap();
        restored.kernel(&THIRD, &format!("load {dump} --tolerance 0 {words}"))
    };
    let refused = load(&FIRST, "--name old").expect_status(125).stderr;
    assert!(
        refused.contains("the data predates the migration"),
        "{refused}"
    );
    let _ = load(&THIRD, "--name copy").expect_status(0);
    assert_eq!(restored.says("show copy"), SHOWN[2]);
}

#[test]
fn failed_migration_keeps_the_state_for_the_previous_or_a_corrected_program() {
    let mut shop = Shop::start(&FIRST);
    let kinds = ["executive", "logical"];
    kinds.iter().for_each(|it| shop.create(it, it, "Ada"));
    let why = "the migration `shop::split_owner` raised index_out_of_range at ";
    let rehearsed = shop.kernel(&SECOND, "verify").expect_status(125).stderr;
    assert!(rehearsed.contains(why), "{rehearsed}");
    shop.upgrade(&SECOND);
    for kind in kinds {
        let shown = shop.says(&format!("show {kind}"));
        assert!(shown.contains(why), "{shown}");
    }
    until("two failures in the status", || {
        (shop.kernel(&SECOND, "status").stdout.matches(why).count() == 2).then_some(())
    });
    let dumped = shop.kernel(&SECOND, "dump executive").expect_status(0);
    assert!(dumped.stderr.contains(why), "{}", dumped.stderr);
    for old in ["shop (before a migration)", "\"owner\":\"Ada\""] {
        assert!(dumped.stdout.contains(old), "{}", dumped.stdout);
    }
    // The snapshots must keep the old attributes.
    let _ = shop.kernel(&SECOND, "compact").expect_status(0);
    shop.upgrade(&THIRD);
    for kind in kinds {
        assert_eq!(
            shop.says(&format!("show {kind}")),
            SHOWN[2].replace("Lovelace", "?")
        );
    }
}

#[test]
fn previous_program_takes_over_after_an_endless_migration() {
    let mut shop = Shop::start(&FIRST);
    shop.create("executive", "a", "endless_loop");
    shop.upgrade(&SECOND);
    shop.0.abandon(&SECOND, "a");
    let shown = shop.says("show a");
    assert!(
        shown.ends_with("an operator has abandoned the migration"),
        "{shown}"
    );
    let _ = shop.kernel(&SECOND, "compact").expect_status(0);
    shop.upgrade(&FIRST);
    assert_eq!(shop.says("show a"), "endless loop 1.5 8");
    shop.says("sell a 1");
    shop.upgrade(&THIRD);
    assert_eq!(
        shop.says("show a"),
        SHOWN[2].replace("Ada/Lovelace 150", "endless/loop 200")
    );
}

#[test]
fn failed_migration_keeps_dropped_and_renamed_attributes() {
    let mut shop = Shop::start(&FIRST);
    for words in ["open", "attic", "churn 1 5"] {
        shop.says(words);
    }
    let _ = shop.kernel(&FIRST, "compact").expect_status(0);
    shop.says("churn 5 9");
    shop.upgrade(&SECOND);
    shop.says("churn 9 13");
    // The third version replays the deltas of both earlier ones.
    let search = |shop: &Shop| ["attic", "loft"].map(|it| shop.says(&format!("search {it}")));
    let expected = search(&shop);
    assert!(expected[0].ends_with("[9, 10, 11, 12]"), "{expected:?}");
    for _ in 0..2 {
        shop.upgrade(&THIRD);
        assert!(search(&shop).iter().all(|it| it.contains("attic::spoil")));
        let _ = shop.kernel(&THIRD, "compact").expect_status(0);
    }
    let backup = shop.file("backup");
    let _ = (shop.kernel(&THIRD, &format!("backup {backup}"))).expect_status(0);
    shop.upgrade(&SECOND);
    assert_eq!(search(&shop), expected);
    shop.says("churn 13 16");
    assert!(!shop.0.logs().contains("diverged"), "{}", shop.0.logs());

    let restored = CompiledCluster::restored(&SECOND, Path::new(&backup)).0;
    assert_eq!(search(&Shop(restored, SECOND.clone())), expected);
}

#[test]
fn upgraded_follower_holds_a_dropped_attribute_while_the_previous_program_leads() {
    let mut shop = Shop::start(&FIRST);
    assert_eq!(shop.says("count"), "1");
    for (program, count) in [(&*SECOND, "2"), (&*SECOND, "3"), (&*FIRST, "4")] {
        shop.restart(2, program);
        assert_eq!(shop.says("count"), count);
        until("a snapshot on each host", || {
            shop.kernel(&FIRST, "compact").status.filter(|it| *it == 0)
        });
    }
    shop.0.elect("shed", 2);
    assert_eq!(shop.says("count"), "5");
    let logs = shop.0.logs();
    assert!(
        !logs.contains("damaged") && !logs.contains("diverged"),
        "{logs}"
    );
}

#[test]
fn previous_program_refuses_a_snapshot_in_which_a_dropped_value_is_unknown() {
    let mut shop = Shop::start(&FIRST);
    assert_eq!(shop.says("cellar count"), "1");
    shop.upgrade(&SECOND);
    // This delta has the new name, but not the value.
    assert_eq!(shop.says("cellar visit"), "1");
    shop.upgrade(&THIRD);
    assert_eq!(shop.says("cellar count"), "0");
    let _ = shop.kernel(&THIRD, "compact").expect_status(0);
    (0..3).for_each(|host| shop.restart(host, &SECOND));
    let refused = shop.kernel(&SECOND, "rollback").expect_status(125).stderr;
    assert!(
        refused.contains("a `drop` had discarded `pots`"),
        "{refused}"
    );
    (0..3).for_each(|host| shop.restart(host, &THIRD));
    assert_eq!(shop.says("cellar visit"), "2");
}

/// Only the faulty program knows that its logged call has not finished, so that program must abandon it.
#[test]
fn logical_server_recovers_after_its_hosts_stopped_in_an_endless_migration() {
    let mut shop = Shop::start(&FIRST);
    shop.create("logical", "a", "endless_loop");
    let restart_all = |shop: &mut Shop, program: &Path| {
        shop.0.stop(&[0, 1, 2], Signal::TERM);
        shop.0.start_all(program);
        program.clone_into(&mut shop.1);
    };
    restart_all(&mut shop, &SECOND);
    shop.0.await_method("shop", "a migration");
    restart_all(&mut shop, &THIRD);
    until("the advice", || {
        let advice = "`kernel abandon` if a method or a migration is endless";
        shop.0.logs().contains(advice).then_some(())
    });
    restart_all(&mut shop, &SECOND);
    shop.0.await_method("shop", "a migration");
    shop.0.abandon(&SECOND, "a");
    restart_all(&mut shop, &THIRD);
    let expected = SHOWN[2].replace("Ada/Lovelace", "endless/loop");
    assert_eq!(shop.says("show a"), expected);
}

#[test]
fn abandoning_an_endless_timer_does_not_undo_the_migration() {
    let mut shop = Shop::start(&FIRST);
    shop.create("logical", "a", "restless_clock");
    shop.0.stop(&[0, 1, 2], Signal::TERM);
    shop.0.start_all(&SECOND);
    shop.1.clone_from(&SECOND);
    shop.0.await_method("shop", "timer tick");
    shop.0.abandon(&SECOND, "a");
    let expected = SHOWN[1].replace("Ada/Lovelace", "restless/clock");
    assert_eq!(shop.says("show a"), expected);
}

#[test]
fn migration_waits_for_disk_space_and_its_result_can_be_rescued() {
    let mut shop = Shop::start(&FIRST);
    let kinds = ["executive", "logical"];
    (kinds.iter()).for_each(|it| shop.create(it, it, "Ada_Lovelace"));
    let assert_rescued = |shop: &Shop, name: &str| {
        let (file, other) = (shop.file(name), shop.0.data(1));
        let words = format!("rescue {file} --data {}", other.display());
        let _ = shop.kernel(&THIRD, &words).expect_status(0);
        let restored = CompiledCluster::restored(&THIRD, Path::new(&file)).0;
        let restored = Shop(restored, THIRD.clone());
        for kind in kinds {
            assert_eq!(restored.says(&format!("show {kind}")), SHOWN[2], "{name}");
        }
    };
    shop.0.stop(&[0, 1, 2], Signal::TERM);
    assert_rescued(&shop, "before");

    shop.0.set_variable("CMSL_DISK_RESERVE_MIB", "1000000000");
    shop.0.start_all(&THIRD);
    shop.1.clone_from(&THIRD);
    // A call that came before the host had read the state would wait until there is space.
    until("the states of all five replicas", || {
        let status = shop.0.status();
        let reports = status.answered.iter().flat_map(|(_, host)| &host.health);
        (reports.filter(|(_, it)| it.needs_migration).count() >= 5).then_some(())
    });
    for kind in kinds {
        let shown = run(shop.0.client_of(&THIRD, &format!("show {kind}"))).stderr;
        assert!(shown.contains("of free disk space"), "{kind}: {shown}");
    }
    shop.0.kill_all();
    shop.0.set_variable("CMSL_DISK_RESERVE_MIB", "1");
    shop.0.start_all(&THIRD);
    for kind in kinds {
        assert_eq!(shop.says(&format!("show {kind}")), SHOWN[2]);
    }
    shop.0.kill_all();
    assert_rescued(&shop, "after");
}

#[test]
fn classes_migrate_in_the_order_of_their_writes() {
    let mut shop = Shop::start(&FIRST);
    shop.says("archive");
    let _ = shop.kernel(&THIRD, "verify").expect_status(0);
    shop.upgrade(&THIRD);
    assert_eq!(
        shop.says("review"),
        "1024 file { size = 1024 } [row { amount = 1, number = 7, label = \"#7\" }] 10000000 4.5"
    );
    // The stored argument of the constructor has not been migrated.
    let (dump, file) = (shop.kernel(&THIRD, "dump carts").stdout, shop.file("dump"));
    let load = |text: &str| {
        fs::write(&file, text).unwrap();
        shop.kernel(&THIRD, &format!("load {file} --name copy"))
    };
    let refused = load(&dump).expect_status(125).stderr;
    assert!(refused.contains("item (before a migration)"), "{refused}");
    let _ = load(
        &dump
            .replace(" (before a migration)", "")
            .replace(":4.5", ":\"4.5\""),
    )
    .expect_status(0);
}

#[test]
fn previous_program_cannot_undo_a_migration() {
    let mut shop = Shop::start(&FIRST);
    shop.says("open");
    shop.upgrade(&SECOND);
    assert_eq!(shop.says("total"), "1000");
    (0..3).for_each(|host| shop.restart(host, &FIRST));
    let refused = until("a refusal", || {
        let outcome = shop.kernel(&FIRST, "rollback --yes");
        assert_ne!(outcome.status, Some(0), "{}", outcome.stdout);
        outcome
            .stderr
            .contains("migration")
            .then_some(outcome.stderr)
    });
    assert!(
        refused.contains("`in_cents`, which this program lacks"),
        "{refused}"
    );
    (0..3).for_each(|host| shop.restart(host, &SECOND));
    assert_eq!(shop.says("total"), "1000");
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn byzantine_cluster_migrates() {
    let mut shop = Shop(CompiledCluster::byzantine(&FIRST), FIRST.clone());
    shop.create("executive", "a", "Ada_Lovelace");
    let verified = shop.kernel(&THIRD, "verify").expect_status(0).stdout;
    assert!(verified.contains("shop::index"), "{verified}");
    let configure = format!("configure --program {}", THIRD.display());
    let _ = shop.kernel(&FIRST, &configure).expect_status(0);
    shop.0.stop(&[0, 1, 2, 3], Signal::TERM);
    shop.0.restart_all(&THIRD);
    shop.1.clone_from(&THIRD);
    assert_eq!(shop.says("show a"), SHOWN[2]);
    // The hosts compare their states at a checkpoint.
    let _ = shop.kernel(&THIRD, "compact").expect_status(0);
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn compaction_waits_for_a_byzantine_host_that_missed_the_upgrade() {
    let mut shop = Shop(CompiledCluster::byzantine(&FIRST), FIRST.clone());
    shop.create("executive", "a", "Ada_Lovelace");
    shop.0.kill(3);
    let configure = format!("configure --program {}", THIRD.display());
    let _ = shop.kernel(&FIRST, &configure).expect_status(0);
    shop.0.stop(&[0, 1, 2], Signal::TERM);
    (0..3).for_each(|host| shop.0.run(host, &THIRD));
    shop.1.clone_from(&THIRD);
    assert_eq!(shop.says("show a"), SHOWN[2]);
    // The host's replica belongs to the previous build until it has fetched a checkpoint.
    shop.0.run(3, &THIRD);
    shop.0.wait_until_listening(3);
    let _ = shop.kernel(&THIRD, "compact").expect_status(0);
}

/// Returns whether the leader was killed before it had switched to the migrated state.
fn kill_the_leader_halfway(first: &Path, third: &Path, items: usize) -> bool {
    let mut shop = Shop::start(first);
    shop.says("create executive a Ada_Lovelace");
    shop.says(&format!("stock a {items}"));
    shop.says("sell a 3");
    shop.0.stop(&[0, 1, 2], Signal::TERM);
    shop.0.start_all(third);
    let started = Instant::now();
    let client = shop.0.begin_patient(third, "show a");
    let leader = until_within(Duration::from_secs(300), "half of the pieces", || {
        (0..3).find(|host| shop.0.log(*host).matches("pieces are done").count() > 1)
    });
    shop.0.kill(leader);
    let is_halfway = !shop.0.log(leader).contains("ran the migration");
    let each = items / 4;
    let expected = format!(
        "Ada/Lovelace 150 {items} {{0.25: {each}, 1.25: {each}, 2.25: {each}, 3.25: {each}}}"
    );
    assert_eq!(output_of(client), expected);
    println!(
        "{items} objects: {:.1?} from the start of the hosts\n{}",
        started.elapsed(),
        shop.0.logs()
    );
    shop.0.start(leader, third);
    shop.0.kill((leader + 1) % 3);
    shop.1 = third.to_owned();
    assert_eq!(shop.says("show a"), expected);
    is_halfway
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn migration_in_pieces_survives_the_leader() {
    kill_the_leader_halfway(&FIRST, &THIRD, 100_000);
}

#[test]
#[ignore = "takes long"]
fn million_objects_survive_the_leader() {
    let [first, third] =
        ['1', '3'].map(|it| version(it, |name, text| released(&format!("release-{name}"), text)));
    assert!(kill_the_leader_halfway(&first, &third, 1_000_000));
}

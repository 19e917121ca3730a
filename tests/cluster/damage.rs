//! A damaged state, a damaged file or a failed assertion stops one replica, which is then repaired.

use crate::harness::{APPEND, Cluster, all, append, ledger};
use crate::members::kernel;
use crate::rescue;
use crate::scale::has_open_file;
use cmsl_harness::{Process, Signal, free_addresses, until};
use cmsl_runtime::client::{Client, ServerSpec};
use cmsl_runtime::identity::{HostId, Replication, ServerId};
use cmsl_runtime::status;
use cmsl_tests::{Outcome, copy_folder, run};
use std::fs;
use std::path::{Path, PathBuf};

/// The number for which `cluster-program` injects faults.
const POISON: u64 = 666_666_666;

/// Three hosts with two ledgers, of which only `server` gets damaged.
struct Scene {
    client: Client,
    cluster: Cluster,
    server: ServerId,
    bystander: ServerId,
}

impl Scene {
    fn new(protocol: Replication, durable: bool) -> Self {
        let mut cluster = Cluster::prepare(free_addresses(3), Vec::new());
        for host in 0..3 {
            let file = cluster.data(host).with_extension("fault");
            cluster.variables[host].push(("LEDGER_FAULT", file.display().to_string()));
            cluster.restart(host);
        }
        cluster.wait_until_connected();
        let mut client = cluster.client();
        let named = |name: &str| ServerSpec {
            name: Some(name.to_owned()),
            ..ledger(3)
        };
        let spec = ServerSpec {
            protocol,
            durable,
            ..named("victim")
        };
        let server = client.create(&spec).unwrap()[0];
        let bystander = client.create(&named("bystander")).unwrap()[0];
        append(&mut client, server, 1);
        cluster.converged(server, 3);
        until("the latest cluster version", || {
            (0..3)
                .all(|host| cluster.log(host).contains("is finalized"))
                .then_some(())
        });
        Self {
            client,
            cluster,
            server,
            bystander,
        }
    }

    fn inject(&self, host: usize, faults: &str) {
        fs::write(self.cluster.data(host).with_extension("fault"), faults).unwrap();
    }

    fn operate(&self, words: &[&str]) -> Outcome {
        let mut command = kernel(words);
        command.arg("--data").arg(self.cluster.data(0));
        run(command)
    }

    /// Starts a command without waiting for it.
    fn begin(&self, words: &[&str]) -> Process {
        let log = self.cluster.folder.path().join("command.log");
        Process::spawn_logged(kernel(words).arg("--data").arg(self.cluster.data(0)), &log)
    }

    fn await_hosts(&self, most: usize) {
        until("fewer replicas", || {
            (self.cluster.view(self.server)?.about.hosts.len() <= most).then_some(())
        });
    }

    /// Waits until `status` and the log of a host both give this reason.
    fn await_reason(&mut self, host: usize, reason: &str) {
        until(reason, || {
            assert!(self.cluster.is_running(host));
            let view = self.cluster.view(self.server)?;
            let shown = &view
                .replica(HostId(host as u16))?
                .unreadable
                .as_ref()?
                .reason;
            (shown.contains(reason) && self.cluster.log(host).contains(reason)).then_some(())
        });
    }

    fn assert_bystander_works(&mut self) {
        append(&mut self.client, self.bystander, 7);
        self.cluster.converged(self.bystander, 3);
    }

    /// Checks that all replicas vote and have the same state, which includes a further call.
    fn assert_repaired(&mut self) {
        until("three voters", || {
            assert!((0..3).all(|host| self.cluster.is_running(host)));
            let replicas = self.cluster.view(self.server)?.replicas;
            let voters = replicas.iter().filter(|(_, it)| it.votes && !it.outdated);
            (voters.count() == 3).then_some(())
        });
        append(&mut self.client, self.server, 2);
        self.cluster.converged(self.server, 3);
        assert_eq!(all(&mut self.client, self.server), [1, POISON, 2]);
        self.assert_bystander_works();
    }

    /// Returns the contents of the files that a host has set aside.
    fn kept_files(&self, host: usize) -> Vec<Vec<u8>> {
        let folders = files(&self.cluster.data(host).join("damaged"));
        let files = folders.iter().flat_map(|folder| files(folder));
        files.filter_map(|file| fs::read(file).ok()).collect()
    }

    fn folder(&self, host: usize) -> PathBuf {
        self.cluster
            .data(host)
            .join(format!("server-{}", self.server.0))
    }

    fn snapshot(&self, host: usize) -> Option<PathBuf> {
        let is_snapshot = |file: &PathBuf| file.to_string_lossy().contains("/snapshot-");
        files(&self.folder(host))
            .into_iter()
            .filter(is_snapshot)
            .max()
    }

    /// Flips a bit in the snapshot of a stopped host. Returns the file and its new contents.
    fn corrupt_snapshot(&self, host: usize) -> (PathBuf, Vec<u8>) {
        let file = self.snapshot(host).unwrap();
        let mut bytes = fs::read(&file).unwrap();
        let middle = bytes.len() / 2;
        bytes[middle] ^= 1;
        fs::write(&file, &bytes).unwrap();
        (file, bytes)
    }

    fn compact_with_poison(&mut self) {
        append(&mut self.client, self.server, POISON);
        self.cluster.converged(self.server, 3);
        let _ = self.operate(&["compact"]).expect_status(0);
    }
}

fn files(folder: &Path) -> Vec<PathBuf> {
    fs::read_dir(folder)
        .unwrap()
        .map(|it| it.unwrap().path())
        .collect()
}

#[test]
fn followers_that_cannot_apply_a_change_copy_the_state_of_the_leader() {
    for (fault, durable) in [
        ("apply fails", true),
        ("apply panics", true),
        ("apply fails", false),
    ] {
        let mut scene = Scene::new(Replication::Executive, durable);
        let follower = (scene.cluster.leader(scene.server) + 1) % 3;
        (0..3).for_each(|host| scene.inject(host, fault));
        append(&mut scene.client, scene.server, POISON);
        scene.cluster.wait_for_log("poison in apply");
        scene.assert_repaired();
        scene.cluster.wait_for_log("has been repaired");
        if durable {
            let has_poison = |file: &Vec<u8>| file.windows(8).any(|it| it == POISON.to_le_bytes());
            assert!(scene.kept_files(follower).iter().any(has_poison));
        }
    }
}

#[test]
fn server_without_a_healthy_replica_leaves_its_hosts_running() {
    let mut scene = Scene::new(Replication::Executive, true);
    append(&mut scene.client, scene.server, POISON);
    scene.cluster.converged(scene.server, 3);
    scene.cluster.kill_all();
    for host in 0..3 {
        scene.inject(host, "apply fails");
        scene.cluster.restart(host);
    }
    (0..3).for_each(|host| scene.await_reason(host, "poison in apply"));
    scene.assert_bystander_works();
    until("ready hosts", || {
        let status = status::ask(&scene.cluster.addresses).ok()?;
        (0..3)
            .all(|host| status.lacks(HostId(host)).is_none())
            .then_some(())
    });
    let text = scene.operate(&["status"]).stdout;
    assert!(
        text.contains("poison in apply") && !text.contains("rollback"),
        "{text}"
    );
    let file = scene.cluster.folder.path().join("saved");
    let backup = ["backup", file.to_str().unwrap(), "--servers", "bystander"];
    let _ = scene.operate(&backup).expect_status(0);
    // The damaged replicas still vote, so one that can read the log is enough.
    scene.cluster.kill(1);
    scene.inject(1, "");
    scene.cluster.restart(1);
    scene.assert_repaired();
}

#[test]
fn unreadable_snapshot_is_replaced_once_a_readable_one_arrives() {
    for protocol in [Replication::Executive, Replication::Logical] {
        let mut scene = Scene::new(protocol, true);
        scene.compact_with_poison();
        scene.cluster.kill(2);
        scene.inject(2, "restore fails");
        scene.cluster.restart(2);
        scene.await_reason(2, "poison in restore");
        assert_eq!(all(&mut scene.client, scene.server), [1, POISON]);
        scene.inject(2, "");
        scene.assert_repaired();
    }
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn failed_assertion_restarts_only_its_replica() {
    for (protocol, durable, step) in [
        (Replication::Executive, true, "execute"),
        (Replication::Executive, true, "commit"),
        (Replication::Executive, true, "hash"),
        (Replication::Executive, true, "snapshot"),
        (Replication::Executive, false, "commit"),
        (Replication::Logical, true, "execute"),
        (Replication::Logical, false, "execute"),
    ] {
        let mut scene = Scene::new(protocol, durable);
        let host = until("the status", || scene.cluster.view(scene.server))
            .leader
            .map_or(0, |it| it.0.into());
        scene.inject(host, &format!("{step} panics"));
        let ticket = scene
            .client
            .invoke(scene.server, APPEND, &POISON.to_le_bytes());
        assert!(!scene.client.reply(ticket.unwrap()).unwrap().raised);
        if step == "snapshot" {
            scene.operate(&["compact"]);
        }
        until("a stopped replica", || {
            // The query makes the hosts hash their states.
            scene.cluster.view(scene.server);
            assert!(scene.cluster.is_running(host));
            let line = format!("internal error: poison in {step}");
            scene.cluster.log(host).contains(&line).then_some(())
        });
        scene.inject(host, "");
        scene.assert_repaired();
    }
}

#[test]
fn damaged_file_is_set_aside_and_its_data_copied_from_the_other_replicas() {
    for protocol in [Replication::Executive, Replication::Logical] {
        let mut scene = Scene::new(protocol, true);
        scene.compact_with_poison();
        scene.cluster.kill(2);
        let (_, damaged) = scene.corrupt_snapshot(2);
        scene.cluster.restart(2);
        scene.assert_repaired();
        assert!(scene.kept_files(2).contains(&damaged));
    }
}

#[test]
fn damaged_files_stay_in_place_while_no_replica_is_healthy() {
    let mut scene = Scene::new(Replication::Executive, true);
    scene.compact_with_poison();
    scene.cluster.stop(&[0, 1, 2], Signal::KILL);
    let damaged = [0, 1, 2].map(|host| scene.corrupt_snapshot(host));
    (0..3).for_each(|host| scene.cluster.restart(host));
    (0..3).for_each(|host| scene.await_reason(host, "is damaged at byte"));
    scene.assert_bystander_works();
    for (host, (file, bytes)) in damaged.iter().enumerate() {
        assert_eq!(fs::read(file).unwrap(), *bytes);
        // Flipping the bit again restores the file.
        scene.corrupt_snapshot(host);
    }
    scene.assert_repaired();
}

#[test]
fn server_keeps_a_healthy_replica_when_it_shrinks() {
    let mut scene = Scene::new(Replication::Executive, true);
    scene.compact_with_poison();
    // The replica on the first host is the one that remains.
    let first = until("the status", || scene.cluster.view(scene.server))
        .about
        .hosts[0];
    let host = usize::from(first.0);
    scene.cluster.kill(host);
    scene.inject(host, "restore fails");
    scene.cluster.restart(host);
    scene.await_reason(host, "poison in restore");
    let _change = scene.begin(&["tolerance", "victim", "0", "--replicas", "1"]);
    scene.await_hosts(2);
    // These calls overlap with the attempts to remove the last healthy replica.
    for number in 0..30 {
        append(&mut scene.client, scene.server, number);
        std::thread::sleep(std::time::Duration::from_millis(50));
    }
    scene.inject(host, "");
    scene.await_hosts(1);
    assert_eq!(all(&mut scene.client, scene.server).len(), 32);
}

#[test]
fn replica_moves_to_a_host_whose_earlier_folder_is_corrupt() {
    let mut scene = Scene::new(Replication::Executive, true);
    scene.compact_with_poison();
    scene.cluster.kill(2);
    scene.corrupt_snapshot(2);
    let _shrink = scene.begin(&["tolerance", "victim", "0", "--replicas", "2"]);
    scene.await_hosts(2);
    let _grow = scene.begin(&["tolerance", "victim", "1", "--replicas", "3"]);
    until("the new tolerance", || {
        (scene.cluster.view(scene.server)?.about.tolerance == 1).then_some(())
    });
    scene.cluster.restart(2);
    scene.assert_repaired();
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn assertion_that_fails_at_every_replay_is_repaired_from_a_peer() {
    for (protocol, fault) in [
        (Replication::Logical, "execute panics"),
        (Replication::Executive, "commit panics"),
    ] {
        let mut scene = Scene::new(protocol, true);
        let leader = until("the status", || scene.cluster.view(scene.server)).leader;
        let host = leader.map_or(0, |it| usize::from(it.0 + 1) % 3);
        scene.inject(host, fault);
        append(&mut scene.client, scene.server, POISON);
        scene.cluster.wait_for_log("has been repaired");
        scene.inject(host, "");
        scene.assert_repaired();
    }
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn diverged_state_is_neither_served_after_a_restart_nor_rescued() {
    let mut scene = Scene::new(Replication::Executive, true);
    scene.cluster.kill(2);
    scene.cluster.variables[2].push(("LEDGER_MISTAKES", "1".to_owned()));
    append(&mut scene.client, scene.server, 1_234_567);
    scene.cluster.restart(2);
    scene.assert_bystander_works();
    until("a wrong snapshot", || {
        let view = scene.cluster.view(scene.server)?;
        let is_level = view.replica(HostId(2))?.issued == view.issued;
        (is_level && scene.operate(&["compact"]).status == Some(0)).then_some(())
    });
    scene.cluster.kill_all();
    let report = rescue::operate(&scene.cluster, "rescue saved", &[2, 0, 1], 0);
    assert_eq!(
        rescue::restored(&scene.cluster, &[scene.server]),
        [[1, 1_234_567]]
    );
    assert!(report.contains("different states"), "{report}");

    // This file is in the way of the copy that precedes a repair.
    let obstacle = scene.cluster.data(2).join("damaged");
    fs::write(&obstacle, "").unwrap();
    (0..3).for_each(|host| scene.cluster.restart(host));
    until("the divergence", || {
        (0..50).for_each(|number| append(&mut scene.client, scene.server, number));
        scene.cluster.log(2).contains("set aside").then_some(())
    });
    scene.cluster.kill_all();
    fs::remove_file(obstacle).unwrap();
    rescue::operate(&scene.cluster, "rescue saved", &[2, 0], 0);
    assert_eq!(
        rescue::restored(&scene.cluster, &[scene.server])[0][1],
        1_234_567
    );
    (0..3).for_each(|host| scene.cluster.restart(host));
    scene.cluster.wait_for_log("has been repaired");
    scene.cluster.converged(scene.server, 3);
    until("no mark", || {
        (!scene.folder(2).join("diverged").exists()).then_some(())
    });
}

/// Changes the folder of a quiet replica, and checks that it is repaired.
fn disturb_folder(reason: &str, change: impl Fn(&Path)) {
    let mut scene = Scene::new(Replication::Executive, true);
    let _ = scene.operate(&["compact"]).expect_status(0);
    until("closed files", || {
        (!has_open_file(scene.cluster.pid(2), scene.server)).then_some(())
    });
    change(&scene.folder(2));
    append(&mut scene.client, scene.server, POISON);
    // A compaction makes the host write to the log, if it has only used the shared one so far.
    scene.operate(&["compact"]);
    scene.cluster.wait_for_log(reason);
    scene.assert_repaired();
    scene.cluster.kill(2);
    scene.cluster.restart(2);
    scene.cluster.converged(scene.server, 3);
}

#[test]
fn log_that_vanishes_under_a_running_host_stops_only_its_replica() {
    disturb_folder("No such file", |folder| {
        for file in files(folder) {
            if file.to_string_lossy().contains("/log-") {
                fs::remove_file(file).unwrap();
            }
        }
    });
}

#[test]
fn folder_that_vanishes_under_a_running_host_stops_only_its_replica() {
    disturb_folder("No such file", |folder| fs::remove_dir_all(folder).unwrap());
}

#[test]
fn files_that_are_replaced_under_a_running_host_stop_only_their_replica() {
    disturb_folder("was replaced", replace_files);
}

fn replace_files(folder: &Path) {
    for file in files(folder) {
        fs::copy(&file, folder.join("copy")).unwrap();
        fs::rename(folder.join("copy"), file).unwrap();
    }
}

#[test]
fn open_files_that_are_replaced_are_repaired_each_time() {
    let mut scene = Scene::new(Replication::Executive, true);
    for round in 1..=2 {
        append(&mut scene.client, scene.server, 7);
        scene.cluster.converged(scene.server, 3);
        replace_files(&scene.folder(2));
        until("a repair", || {
            append(&mut scene.client, scene.server, 7);
            let is_kept = scene.cluster.log(2).matches("are kept in").count() == round;
            (is_kept && !scene.folder(2).join("replacement").exists()).then_some(())
        });
    }
    scene.cluster.converged(scene.server, 3);
}

#[test]
fn folder_that_is_missing_at_a_restart_can_be_put_back() {
    put_back_after_a_restart(Replication::Executive);
    put_back_after_a_restart(Replication::Logical);
}

fn put_back_after_a_restart(protocol: Replication) {
    let mut scene = Scene::new(protocol, true);
    append(&mut scene.client, scene.server, POISON);
    let away = |scene: &Scene, host| scene.cluster.data(host).with_extension("away");
    scene.cluster.kill_all();
    for host in 0..3 {
        fs::rename(scene.folder(host), away(&scene, host)).unwrap();
        scene.cluster.restart(host);
    }
    until("three lost replicas", || {
        (0..3)
            .all(|host| scene.cluster.log(host).contains("is missing"))
            .then_some(())
    });
    scene.assert_bystander_works();
    scene.cluster.kill_all();
    for host in 0..3 {
        assert!(scene.folder(host).join("replacement").exists());
        fs::remove_dir_all(scene.folder(host)).unwrap();
        fs::rename(away(&scene, host), scene.folder(host)).unwrap();
        scene.cluster.restart(host);
    }
    scene.assert_repaired();
}

#[test]
fn stopped_replica_is_reported_by_compact_and_deleted_with_its_server() {
    let mut scene = Scene::new(Replication::Executive, true);
    scene.compact_with_poison();
    scene.cluster.kill_all();
    for host in 0..3 {
        scene.corrupt_snapshot(host);
        scene.cluster.restart(host);
    }
    (0..3).for_each(|host| scene.await_reason(host, "is damaged at byte"));
    let said = scene.operate(&["compact"]).stderr;
    assert!(said.contains(&format!("except {}", scene.server)), "{said}");
    scene.client.delete(&[scene.server]).unwrap();
    until("no folders", || {
        (0..3)
            .all(|host| !scene.folder(host).exists())
            .then_some(())
    });
}

#[test]
fn folder_that_is_moved_away_from_running_hosts_can_be_put_back() {
    let mut scene = Scene::new(Replication::Executive, true);
    append(&mut scene.client, scene.server, POISON);
    let away = |scene: &Scene, host| scene.cluster.data(host).with_extension("away");
    (0..3).for_each(|host| fs::rename(scene.folder(host), away(&scene, host)).unwrap());
    scene.operate(&["compact"]);
    until("three stopped replicas", || {
        (0..3)
            .all(|host| scene.cluster.log(host).contains("removed or replaced"))
            .then_some(())
    });
    scene.assert_bystander_works();
    scene.cluster.kill_all();
    (0..3).for_each(|host| scene.cluster.restart(host));
    scene.assert_bystander_works();
    scene.cluster.kill_all();
    for host in 0..3 {
        // The first host to notice begins a repair, because its peers are still running, and may complete it.
        if !scene
            .cluster
            .data(host)
            .join(format!("missing/server-{}", scene.server.0))
            .exists()
        {
            scene.cluster.restart(host);
            continue;
        }
        let _ = fs::remove_dir_all(scene.folder(host));
        fs::rename(away(&scene, host), scene.folder(host)).unwrap();
        scene.cluster.restart(host);
    }
    scene.assert_repaired();
}

#[test]
fn older_copies_of_a_replica_are_never_served() {
    for protocol in [Replication::Executive, Replication::Logical] {
        let mut scene = Scene::new(protocol, true);
        let beside = |scene: &Scene, host, name| scene.cluster.data(host).with_extension(name);
        scene.cluster.kill_all();
        for host in 0..3 {
            copy_folder(&scene.folder(host), &beside(&scene, host, "old"));
            scene.cluster.restart(host);
        }
        scene.compact_with_poison();
        scene.cluster.kill_all();
        for host in 0..3 {
            fs::rename(scene.folder(host), beside(&scene, host, "new")).unwrap();
            fs::rename(beside(&scene, host, "old"), scene.folder(host)).unwrap();
            scene.cluster.restart(host);
        }
        (0..3).for_each(|host| scene.await_reason(host, "an older copy"));
        scene.assert_bystander_works();
        // Two hosts get their files back, and repair the third.
        for host in 0..2 {
            scene.cluster.kill(host);
            fs::remove_dir_all(scene.folder(host)).unwrap();
            fs::rename(beside(&scene, host, "new"), scene.folder(host)).unwrap();
            scene.cluster.restart(host);
        }
        scene.assert_repaired();
    }
}

#[test]
fn deleted_snapshots_are_written_again() {
    for protocol in [Replication::Executive, Replication::Logical] {
        let mut scene = Scene::new(protocol, true);
        scene.compact_with_poison();
        (0..3).for_each(|host| fs::remove_file(scene.snapshot(host).unwrap()).unwrap());
        for host in 0..3 {
            until("a new snapshot", || scene.snapshot(host));
        }
        scene.cluster.kill_all();
        (0..3).for_each(|host| scene.cluster.restart(host));
        scene.assert_repaired();
    }
}

#[test]
fn replica_that_loses_its_folder_is_repaired_without_a_call() {
    let mut scene = Scene::new(Replication::Executive, true);
    scene.compact_with_poison();
    fs::rename(
        scene.folder(2),
        scene.cluster.data(2).with_extension("away"),
    )
    .unwrap();
    scene.cluster.wait_for_log("votes again");
    scene.assert_repaired();
}

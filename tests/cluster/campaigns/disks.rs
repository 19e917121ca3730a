//! F6, F7 and F8: failing syncs, full disks and slow disks.

use cmsl_harness::{free_addresses, until};
use std::fs::File;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use super::super::harness::Cluster;
use super::super::load::{LIGHT, LoadOptions};
use super::super::tracer::{self, Tracer};
use super::{CampaignResults, Scene, pick, work_for};

const HOSTS: usize = 3;
/// Keeps enough requests in flight that some data is always unsynced.
const BUSY: LoadOptions = LoadOptions { depth: 4, ..LIGHT };

/// F6: one sync fails, on the leader or on a follower. The kernel must exit with an error that
/// names the file. Before it restarts, the unsynced data is removed, as in a power failure.
#[must_use]
pub fn failing(rounds: u32, hosts: usize) -> Option<CampaignResults> {
    if !tracer::is_available() {
        return None;
    }
    let mut scene = Scene::on_loopback(hosts);
    let fault = if hosts == 1 {
        "F6 failing sync, one host"
    } else {
        "F6 failing sync, three hosts"
    };
    let mut reached = CampaignResults::new(fault, rounds, "failed syncs");
    scene.load(BUSY);
    for round in 0..rounds {
        let leader = scene.cluster.leader(scene.server);
        let host = (leader + pick(round, 4) / 2) % hosts;
        let when = 1 + pick(round, 12);
        let inject = format!("fdatasync:error=EIO:when={when}");
        let mut tracer = Tracer::attach(scene.cluster.pid(host), &inject);
        assert!(!scene.cluster.wait_for_exit(host).success());
        tracer.detach();
        let log = scene.cluster.log(host);
        let last = log.lines().last().unwrap();
        assert!(last.contains("cannot sync "), "{log}");
        // A kernel that stops only at its next write has acknowledged the failed one. The replies
        // seldom leave before it stops, so the history would rarely show that.
        assert!(!last.contains("after an earlier error"), "{log}");
        reached.effective.0 += tracer.injected();
        let (file, bytes) = tracer.lost().unwrap();
        assert!(last.contains(file.to_str().unwrap()), "{last}: {file:?}");
        let file = File::options().write(true).open(file).unwrap();
        let length = file.metadata().unwrap().len();
        file.set_len(length - bytes).unwrap();
        if hosts > 1 {
            reached.away.push(scene.time_to_answer());
        }
        scene.cluster.restart(host);
        scene.assert_recovered();
    }
    assert_eq!(reached.effective.0, u64::from(rounds));
    reached.answered = scene.end();
    Some(reached)
}

/// F8: each sync on the leader's disk, or on a follower's, is delayed by `sync`. Requests do not
/// wait for that disk.
#[must_use]
pub fn slow(rounds: u32, sync: Duration) -> Option<CampaignResults> {
    if !tracer::is_available() {
        return None;
    }
    let mut scene = Scene::on_loopback(HOSTS);
    let mut reached = CampaignResults::new("F8 slow syncs", rounds, "syncs delayed");
    scene.load(BUSY);
    for round in 0..rounds {
        let leader = scene.cluster.leader(scene.server);
        let host = (leader + round as usize % 2) % HOSTS;
        let inject = format!("fdatasync,fsync:delay_enter={}", sync.as_micros());
        let mut tracer = Tracer::attach(scene.cluster.pid(host), &inject);
        reached.away.push(scene.time_to_answer());
        // If requests waited for the slow disk, each of these appends would take a delayed sync.
        let (appends, before) = (10, tracer.injected());
        (0..appends).for_each(|_| scene.probe.append_and_count());
        let delayed = tracer.injected() - before;
        assert!(
            delayed < appends / 2,
            "{appends} appends took {delayed} delayed syncs"
        );
        work_for(sync);
        until("a delayed sync", || (tracer.injected() > 0).then_some(()));
        tracer.detach();
        reached.effective.0 += tracer.injected();
        scene.assert_recovered();
    }
    reached.answered = scene.end();
    Some(reached)
}

/// A small tmpfs file system, which is unmounted when dropped.
pub struct SmallDisk(PathBuf);

impl SmallDisk {
    /// Mounts the file system. Returns `None` if this machine does not permit it.
    #[must_use]
    pub fn at(folder: &Path) -> Option<Self> {
        std::fs::create_dir_all(folder).unwrap();
        let mounted = mount("size=256k", folder);
        mounted.then(|| Self(folder.to_owned()))
    }

    /// Changes its size, given as for `mount`.
    pub fn resize(&self, size: &str) {
        assert!(mount(&format!("remount,size={size}"), &self.0));
    }

    /// Limits its number of files and folders.
    pub fn limit_inodes(&self, count: u32) {
        assert!(mount(&format!("remount,nr_inodes={count}"), &self.0));
    }
}

impl Drop for SmallDisk {
    fn drop(&mut self) {
        // The host that uses the disk is killed later, so the unmount must be lazy.
        let _ = Command::new("umount").arg("-l").arg(&self.0).status();
    }
}

fn mount(options: &str, folder: &Path) -> bool {
    let mut command = Command::new("mount");
    command.args(["-t", "tmpfs", "-o", options, "tmpfs"]);
    let output = command.arg(folder).output();
    output.is_ok_and(|output| output.status.success())
}

/// F7: fills the disk of each host in turn, then all disks. A host with a full disk must log this
/// and wait, while the others continue if they form a quorum. Once there is space, the host must
/// recover without a restart, and its later writes must survive a restart.
#[must_use]
pub fn full(rounds: u32, hosts: usize) -> Option<CampaignResults> {
    let name = if hosts == 1 {
        "F7 full disk, one host"
    } else {
        "F7 full disks, three hosts"
    };
    let mut reached = CampaignResults::new(name, rounds, "hosts out of space");
    for round in 0..rounds {
        let which = round as usize % (hosts + 1);
        let small: Vec<usize> = (0..hosts)
            .filter(|host| which == hosts || which == *host)
            .collect();
        let mut cluster = Cluster::prepare(free_addresses(hosts), Vec::new());
        let disks = small.iter().map(|host| SmallDisk::at(&cluster.data(*host)));
        let disks = disks.collect::<Option<Vec<SmallDisk>>>()?;
        // Without a reserve, no call is refused before the disk is full.
        cluster.set_variable("CMSL_DISK_RESERVE_MIB", "0");
        (0..hosts).for_each(|host| cluster.restart(host));
        let mut scene = Scene::with(cluster, None, hosts);
        scene.load(LoadOptions { depth: 64, ..LIGHT });
        // Once a majority of the hosts wait for disk space, nothing is committed, so the remaining
        // host may never fill its disk.
        let expected = small.len().min(hosts - hosts / 2);
        until("hosts with a full disk", || {
            let waits = |host: &&usize| scene.cluster.log(**host).contains("the disk is full");
            (small.iter().filter(waits).count() >= expected).then_some(())
        });
        reached.effective.0 += expected as u64;
        if small.len() < hosts {
            reached.away.push(scene.time_to_answer());
        }
        disks.iter().for_each(|disk| disk.resize("64m"));
        assert!((0..hosts).all(|host| scene.cluster.is_running(host)));
        scene.assert_recovered();
        small.iter().for_each(|host| scene.cluster.kill(*host));
        small.iter().for_each(|host| scene.cluster.restart(*host));
        reached.answered += scene.end();
    }
    Some(reached)
}

//! The files that an operator handles: data folders, backups and invitations.

use crate::backup::{backup, client, restore, said};
use crate::harness::{Cluster, all, append, ledger};
use crate::members::{invite, start_host};
use crate::space::below;
use cmsl_harness::{free_addresses, until};
use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};

/// The paths at and below this one to which the group or others have any access.
fn open_to_others(path: &Path) -> Vec<PathBuf> {
    let all = below(path).into_iter().chain([path.to_owned()]);
    let is_open = |about: fs::Metadata| about.permissions().mode() & 0o077 != 0;
    all.filter(|path| path.metadata().is_ok_and(is_open))
        .collect()
}

#[test]
fn a_data_folder_is_private_even_if_an_earlier_release_left_it_open() {
    let mut cluster = Cluster::start(1);
    let (mut client, data) = (client(&cluster.addresses), cluster.data(0));
    let server = client.create(&ledger(1)).unwrap()[0];
    assert_eq!(open_to_others(&data), [] as [PathBuf; 0]);
    cluster.kill(0);
    for path in below(&data).iter().chain([&data]) {
        let mode = if path.is_dir() { 0o755 } else { 0o644 };
        fs::set_permissions(path, Permissions::from_mode(mode)).unwrap();
    }
    cluster.restart(0);
    append(&mut client, server, 1);
    assert_eq!(open_to_others(&data), [] as [PathBuf; 0]);
}

#[test]
fn the_backup_of_an_empty_cluster_is_private_and_can_be_restored() {
    let (folder, addresses) = (tempfile::tempdir().unwrap(), free_addresses(3));
    let at = |name: &str| folder.path().join(name);
    let _new = start_host(&["init"], &at("new"), addresses[0]);
    until("a data folder", || at("new/cluster").exists().then_some(()));
    let made = backup(&at("backup"), &["--data", at("new").to_str().unwrap()]);
    assert!(
        said(&made).starts_with("backed up 0 servers to "),
        "{}",
        said(&made)
    );
    let restored = restore(&at("backup"), &at("a"), addresses[1]);
    assert!(restored.status.success(), "{}", said(&restored));
    for name in ["backup", "a"] {
        assert_eq!(open_to_others(&at(name)), [] as [PathBuf; 0]);
    }
    let _first = start_host(&["run"], &at("a"), addresses[1]);
    let mut client = client(&addresses[1..2]);
    let server = client.create(&ledger(1)).unwrap()[0];
    append(&mut client, server, 7);
    assert_eq!(all(&mut client, server), [7]);

    // The invitation passes through an editor on Windows.
    let file = invite(&at("a"), &["b"], at("b.join"));
    let text = fs::read_to_string(&file).unwrap();
    let lines: Vec<&str> = text.lines().map(str::trim_end).collect();
    fs::write(&file, format!("\u{feff}{}", lines.join("\r\n"))).unwrap();
    let second = start_host(&["join", file.to_str().unwrap()], &at("b"), addresses[2]);
    until("a join", || {
        second.log().contains("has joined").then_some(())
    });
}

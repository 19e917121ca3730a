//! `kernel rescue` on the data folders of `depot/`, which have a server of every protocol.

use crate::depot::{DEPOT, Model, fixtures, restored};
use cmsl_harness::Hosts;
use cmsl_runtime::identity::JoinState;
use cmsl_runtime::protocol::bft::{Checkpoint, Record};
use cmsl_runtime::storage::disk::RealDisk;
use cmsl_runtime::storage::{Folder, Log, Owner, Store as _};
use cmsl_runtime::wire::{Reader, Wire};
use cmsl_tests::{copy_folder, run};
use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use tempfile::TempDir;

fn copy_of(fixture: &Path) -> TempDir {
    let folder = tempfile::tempdir().unwrap();
    copy_folder(fixture, folder.path());
    folder
}

/// Runs `kernel rescue` in a folder, and checks that its output has these parts.
#[track_caller]
fn rescue(folder: &TempDir, words: &str, status: i32, parts: &[&str]) {
    let mut command = Command::new(&*DEPOT);
    command
        .args(["kernel", "rescue"])
        .args(words.split(' '))
        .current_dir(folder);
    let outcome = run(command).expect_status(status);
    let text = outcome.stdout + &outcome.stderr;
    assert!(parts.iter().all(|part| text.contains(part)), "{text}");
}

fn contents(path: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
    let children = fs::read_dir(path).into_iter().flatten();
    let own = (path.to_owned(), fs::read(path).unwrap_or_default());
    children
        .flat_map(|it| contents(&it.unwrap().path()))
        .chain([own])
        .collect()
}

/// Leaves one signature in each certificate of the directory, as if the host had made the data up.
fn forge(data: &Path) {
    let Some((_, JoinState::Member(cluster))) = Folder::owner(data).unwrap() else {
        panic!("the host has no cluster");
    };
    let disk = Box::new(RealDisk::new(data.join("server-0")));
    let (mut log, stored) = Log::open(
        disk,
        Owner {
            cluster,
            replica: 0,
        },
    )
    .unwrap();
    let snapshot = stored.snapshot.unwrap();
    let mut from = Reader::new(&snapshot);
    let mut checkpoint = Checkpoint::read(&mut from).unwrap();
    checkpoint.signatures.truncate(1);
    log.save_snapshot(&[&checkpoint.to_bytes(), from.rest()].concat())
        .unwrap();
    for bytes in stored.records {
        let mut record = Record::from_bytes(&bytes).unwrap();
        if let Record::Voting(voting) = &mut record {
            voting.high.iter_mut().for_each(|it| it.votes.truncate(1));
        }
        log.append(&record.to_bytes()).unwrap();
    }
    log.sync().unwrap();
    fs::remove_dir_all(data.join("shared")).unwrap();
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn two_of_three_folders_give_every_server_and_stay_unchanged() {
    for fixture in fixtures() {
        let folder = copy_of(&fixture);
        let before = contents(&folder.path().join("crash"));
        for (one, other) in [(1, 2), (2, 3), (3, 1)] {
            let words = format!("{one} --data crash/host{one} --data crash/host{other}");
            rescue(
                &folder,
                &words,
                0,
                &["rescued 11 of 11 servers", "fetch had not finished"],
            );
            Model::Crash.assert_whole(
                &DEPOT,
                &restored(&DEPOT, &folder.path().join(one.to_string())),
                3,
            );
        }
        assert!(contents(&folder.path().join("crash")) == before);
    }
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn released_and_rescued_backups_are_dumped() {
    for fixture in fixtures() {
        let folder = copy_of(&fixture);
        for kind in ["crash", "byzantine"] {
            let words = format!("{kind}.rescued --data {kind}/host1 --data {kind}/host2");
            rescue(&folder, &words, 0, &[]);
        }
        for (file, other, shelves, value) in [
            ("crash.backup", "panel", 4, r#"{"0":"2","1":"1","2":"4","#),
            ("crash.rescued", "panel", 4, r#"{"0":"3","1":"1","2":"4","#),
            ("byzantine.backup", "tally", 1, r#"{"total":"7"}"#),
            ("byzantine.rescued", "tally", 1, r#"{"total":"8"}"#),
        ] {
            let mut dump = Command::new(&*DEPOT);
            dump.args(["kernel", "dump", "shelf", other, "--backup"]);
            dump.arg(folder.path().join(file));
            let outcome = run(dump).expect_status(0);
            let (dump, notes) = (outcome.stdout, outcome.stderr);
            for part in [r#""tea":"4.25""#, r#"{"who":"daily","steps":3}"#] {
                assert_eq!(dump.matches(part).count(), shelves, "{dump}");
            }
            assert!(dump.contains(value), "{dump}");
            assert!(notes.contains("waiting calls are left out"), "{notes}");
        }
    }
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn missing_servers_and_blobs_are_named_and_unsuitable_arguments_refused() {
    for fixture in fixtures() {
        let folder = copy_of(&fixture);
        fs::remove_dir_all(folder.path().join("crash/host1/fragments")).unwrap();
        let losses = [
            "blob \"note\" is missing",
            "is missing: these folders have no usable copy",
            "if only host2, host3 stored them",
        ];
        rescue(&folder, "saved --data crash/host1", 0, &losses);
        restored(&DEPOT, &folder.path().join("saved"));
        for (words, why) in [
            ("saved --data crash/host1", "already exists"),
            ("crash/host1/new --data crash/host1", "inside a data folder"),
            (
                "new --data crash/host1 --data byzantine/host1",
                "different clusters",
            ),
            ("new --data crash", "is not the data folder"),
            ("new --data crash/host1 --servers none", "no durable server"),
        ] {
            rescue(&folder, words, 125, &[why]);
        }
        assert!(!folder.path().join("new").exists());
    }
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn byzantine_folders_give_only_certified_data() {
    for fixture in fixtures() {
        let folder = copy_of(&fixture.join("byzantine"));
        forge(&folder.path().join("host1"));
        rescue(
            &folder,
            "saved --data host1 --data host1",
            125,
            &["is not certified"],
        );
        rescue(
            &folder,
            "saved --data host2",
            0,
            &["rescued 4 of 4 servers"],
        );

        // The calls of this cluster are in no checkpoint.
        let mut hosts = Hosts::restored_byzantine(7, &DEPOT, &folder.path().join("saved"));
        assert_eq!(Model::Byzantine.client(&DEPOT, &hosts, "work"), "4\n");
        hosts.kill_all();
        let data = |count| {
            String::from_iter(
                (0..count)
                    .flat_map(|it| [" --data ".to_owned(), hosts.data(it).display().to_string()]),
            )
        };
        rescue(
            &folder,
            &format!("later{}", data(4)),
            0,
            &["rescued 4 of 4 servers"],
        );
        (0..3).for_each(|host| forge(&hosts.data(host)));
        rescue(
            &folder,
            &format!("forged{}", data(3)),
            0,
            &["the directory: a folder calls command"],
        );
        let hosts = Hosts::restored_byzantine(7, &DEPOT, &folder.path().join("later"));
        Model::Byzantine.assert_whole(&DEPOT, &hosts, 4);
    }
}

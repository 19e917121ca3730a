//! Tests of data folders that are in use, copied, lost, or written by an earlier release.

use super::*;
use crate::shared::{Records, SharedLog};
use crate::{Kept, Log, Store, log_name};

const CLUSTER: u128 = 7;

fn node_identity(host: &str) -> NodeIdentity {
    NodeIdentity {
        version: VERSION_MIN,
        is_read_only: false,
        has_secret: false,
        byzantine: None,
        number: 0,
        listen: "127.0.0.1:4000".to_owned(),
        known: Vec::new(),
        key: None,
        invitation: None,
        program: "shop".to_owned(),
        host: host.to_owned(),
        hosts: vec!["a".to_owned(), "b".to_owned()],
        first_format: 0xabc,
        classes: vec!["exception\nmessage string".to_owned(), "shop".to_owned()],
        is_named: false,
    }
}

fn open(folder: &Path, host: &str) -> Result<(Folder, JoinState), StorageError> {
    Folder::open(folder, node_identity(host))
}

/// Opens the folder as host a, and makes that host a cluster member.
fn member(folder: &Path) -> Folder {
    let (host, join_state) = open(folder, "a").unwrap();
    if join_state == JoinState::New {
        host.store(JoinState::Member(CLUSTER)).unwrap();
    }
    host
}

fn copy(from: &Path, to: &Path) {
    fs::create_dir_all(to).unwrap();
    for entry in fs::read_dir(from).unwrap() {
        let path = entry.unwrap().path();
        let to = to.join(path.file_name().unwrap());
        if path.is_dir() {
            copy(&path, &to);
        } else {
            fs::copy(&path, &to).unwrap();
        }
    }
}

#[test]
fn two_kernels_never_use_one_folder() {
    let folder = tempfile::tempdir().unwrap();
    let first = open(folder.path(), "a").unwrap();
    let second = open(folder.path(), "a").unwrap_err();
    assert!(
        second.to_string().ends_with("is in use by another kernel"),
        "{second}"
    );
    drop(first);
    open(folder.path(), "a").unwrap();
}

#[test]
fn folder_stores_join_state_and_rejects_other_owners() {
    let folder = tempfile::tempdir().unwrap();
    let (host, join_state) = open(folder.path(), "a").unwrap();
    assert_eq!(join_state, JoinState::New);
    for join_state in [JoinState::Bootstrap(5), JoinState::Member(CLUSTER)] {
        host.store(join_state).unwrap();
    }
    drop(host);
    let (_host, join_state) = open(folder.path(), "a").unwrap();
    assert_eq!(join_state, JoinState::Member(CLUSTER));
    drop(_host);
    let others = [
        node_identity("b"),
        NodeIdentity {
            program: "bank".to_owned(),
            ..node_identity("a")
        },
        NodeIdentity {
            hosts: vec!["a".to_owned()],
            ..node_identity("a")
        },
    ];
    let expected = [
        "belongs to host a, not to host b",
        "belongs to program shop, not to program bank",
        "belongs to a cluster of the hosts a, b, not to a cluster of the hosts a",
    ];
    for (other, expected) in others.into_iter().zip(expected) {
        let error = Folder::open(folder.path(), other).unwrap_err();
        assert!(error.to_string().ends_with(expected), "{error}");
    }
}

#[test]
fn the_folder_of_the_first_release_is_converted() {
    let folder = tempfile::tempdir().unwrap();
    fs::create_dir(folder.path().join("server-3")).unwrap();
    let line = format!("cluster {:032x} host a\n", 0xabc);
    fs::write(folder.path().join(OWNER_FILE), line).unwrap();
    let other = open(folder.path(), "b").unwrap_err();
    assert!(matches!(other, StorageError::WrongOwner { .. }), "{other}");
    let mut named = false;
    let (host, join_state) = open(folder.path(), "a").unwrap();
    assert_eq!(join_state, JoinState::Member(0xabc));
    assert_eq!(host.first_classes().unwrap(), node_identity("a").classes);
    assert_eq!(host.open_log(0xabc, "server-3", 3).unwrap().2, Kept::All);
    drop(host);
    // The first program started is assumed to have written the folder, until another one is named
    // explicitly.
    for is_named in [false, true, false] {
        let mut other = node_identity("a");
        (other.classes, other.is_named) = (vec!["bank".to_owned()], is_named);
        let (host, _) = Folder::open(folder.path(), other).unwrap();
        named |= is_named;
        let expected = if named {
            vec!["bank".to_owned()]
        } else {
            node_identity("a").classes
        };
        assert_eq!(host.first_classes().unwrap(), expected);
    }
    fs::remove_dir_all(folder.path().join("server-3")).unwrap();
    let (host, join_state) = open(folder.path(), "a").unwrap();
    assert_eq!(join_state, JoinState::Member(0xabc));
    assert_eq!(host.open_log(0xabc, "server-3", 3).unwrap().2, Kept::Lost);
}

#[test]
fn newer_or_damaged_folder_is_rejected_and_not_modified() {
    let folder = tempfile::tempdir().unwrap();
    drop(member(folder.path()));
    let path = folder.path().join(OWNER_FILE);
    let text = fs::read_to_string(&path).unwrap();
    let newer = text.replace("format 3", "format 5");
    let changed = text.replace("host a", "host c");
    for (text, expected) in [
        (
            newer.as_str(),
            "has format 5, but this program supports formats up to 4",
        ),
        (changed.as_str(), "is damaged at byte 0"),
        ("", "belongs to , not to cluster"),
    ] {
        fs::write(&path, text).unwrap();
        let error = open(folder.path(), "a").unwrap_err();
        assert!(error.to_string().contains(expected), "{error}");
        assert_eq!(fs::read_to_string(&path).unwrap(), text);
    }
    fs::remove_file(&path).unwrap();
    fs::create_dir(folder.path().join("server-0")).unwrap();
    let error = open(folder.path(), "a").unwrap_err();
    assert!(error.to_string().contains("the file is missing"), "{error}");
}

/// The loss is remembered across restarts, even if a crash left a partial line in `replicas`.
#[test]
fn replica_without_its_folder_stays_lost() {
    let folder = tempfile::tempdir().unwrap();
    let host = member(folder.path());
    for server in 1..=2 {
        let name = format!("server-{server}");
        assert_eq!(host.open_log(CLUSTER, &name, server).unwrap().2, Kept::All);
    }
    drop(host);
    fs::remove_dir_all(folder.path().join("server-1")).unwrap();
    let lines = folder.path().join("replicas");
    let text = fs::read_to_string(&lines).unwrap();
    fs::write(&lines, format!("{text}server-2 lo")).unwrap();
    for _ in 0..2 {
        let host = member(folder.path());
        let kept = |server: u128| {
            let name = format!("server-{server}");
            host.open_log(CLUSTER, &name, server).unwrap().2
        };
        assert_eq!([1, 2, 3].map(kept), [Kept::Lost, Kept::All, Kept::All]);
    }
    let host = member(folder.path());
    host.remove_log("server-1").unwrap();
    assert_eq!(host.open_log(CLUSTER, "server-1", 1).unwrap().2, Kept::All);
}

#[test]
fn replica_that_a_copy_lacks_counts_as_a_copy_until_the_directory_has_caught_up() {
    let folder = tempfile::tempdir().unwrap();
    let host = member(&folder.path().join("data"));
    host.open_log(CLUSTER, "server-0", 0).unwrap();
    drop(host);
    let copied = folder.path().join("copy");
    copy(&folder.path().join("data"), &copied);
    let host = member(&copied);
    assert_eq!(host.open_log(CLUSTER, "server-1", 1).unwrap().2, Kept::Copy);
    host.votes("server-0", true).unwrap();
    drop(host);
    let host = member(&copied);
    assert_eq!(host.open_log(CLUSTER, "server-1", 1).unwrap().2, Kept::Copy);
    assert_eq!(host.open_log(CLUSTER, "server-2", 2).unwrap().2, Kept::All);
}

#[test]
fn copied_folder_is_detected_until_the_replica_votes() {
    let folder = tempfile::tempdir().unwrap();
    let host = member(&folder.path().join("data"));
    host.open_log(CLUSTER, "server-1", 1).unwrap();
    drop(host);
    let copied = folder.path().join("copy");
    copy(&folder.path().join("data"), &copied);
    for expected in [Kept::Copy, Kept::Copy, Kept::All] {
        let host = member(&copied);
        let kept = host.open_log(CLUSTER, "server-1", 1).unwrap().2;
        assert_eq!(kept, expected);
        if fs::exists(copied.join("again")).unwrap() {
            host.votes("server-1", true).unwrap();
        }
        fs::write(copied.join("again"), "").unwrap();
    }
    // A folder copied during bootstrap counts as new, because the original may have voted since.
    let bootstrap = folder.path().join("founding");
    let (host, _) = open(&bootstrap, "a").unwrap();
    host.store(JoinState::Bootstrap(5)).unwrap();
    drop(host);
    let copied = folder.path().join("copied");
    copy(&bootstrap, &copied);
    assert_eq!(open(&bootstrap, "a").unwrap().1, JoinState::Bootstrap(5));
    assert_eq!(open(&copied, "a").unwrap().1, JoinState::New);
}

/// An emptied folder counts as missing, and an interrupted removal is completed.
#[test]
fn leftovers_of_a_replica_folder_are_not_used_as_data() {
    let folder = tempfile::tempdir().unwrap();
    let host = member(folder.path());
    for server in 1..=2 {
        let name = log_name(server);
        let (mut log, _, _) = host.open_log(CLUSTER, &name, server).unwrap();
        log.save_snapshot(b"state").unwrap();
    }
    drop(host);
    for file in fs::read_dir(folder.path().join("server-1")).unwrap() {
        fs::remove_file(file.unwrap().path()).unwrap();
    }
    let lines = folder.path().join("replicas");
    let text = fs::read_to_string(&lines).unwrap();
    fs::write(&lines, format!("{text}server-2 lost\n")).unwrap();
    let segment = folder.path().join("server-2/log-0000000000000001");
    fs::write(segment, "half").unwrap();
    let host = member(folder.path());
    for server in 1..=2 {
        let (_, found, kept) = host.open_log(CLUSTER, &log_name(server), server).unwrap();
        assert_eq!((found.is_empty(), kept), (true, Kept::Lost));
    }
}

#[test]
fn path_through_a_file_is_a_clear_error() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("file");
    fs::write(&file, "x").unwrap();
    let error = open(&file.join("data"), "a").unwrap_err();
    assert!(error.to_string().starts_with("cannot create "), "{error}");
}

/// A folder whose `cluster` file is inaccessible must not be treated as new.
#[test]
fn an_identity_that_cannot_be_opened_is_a_clear_error() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("cluster");
    std::os::unix::fs::symlink("cluster", &path).unwrap();
    let error = open(folder.path(), "a").unwrap_err();
    assert!(error.to_string().starts_with("cannot open "), "{error}");
    assert!(path.is_symlink());
}

#[test]
fn logs_are_found_again_by_name() {
    let folder = tempfile::tempdir().unwrap();
    let host = member(folder.path());
    for name in ["server-1", "server-0"] {
        let (mut log, found, _) = host.open_log(CLUSTER, name, 7).unwrap();
        assert!(found.is_empty());
        log.append(name.as_bytes()).unwrap();
        log.sync().unwrap();
    }
    assert_eq!(host.logs().unwrap(), ["server-0", "server-1"]);
    let (_, found, _) = host.open_log(CLUSTER, "server-1", 7).unwrap();
    assert_eq!(found.records, [std::sync::Arc::from(&b"server-1"[..])]);
    assert!(matches!(
        host.open_log(CLUSTER, "server-1", 8),
        Err(StorageError::WrongOwner { .. })
    ));
    host.remove_log("server-1").unwrap();
    assert_eq!(host.logs().unwrap(), ["server-0"]);
}

#[test]
fn a_folder_that_cannot_be_synced_is_an_error() {
    sync(Path::new("/no/folder")).unwrap_err();
}

/// An unreadable file must not be treated as empty.
#[test]
fn a_log_that_cannot_be_read_is_a_clear_error() {
    for part in ["log-", "snapshot-", "durable"] {
        let folder = tempfile::tempdir().unwrap();
        let host = member(folder.path());
        let (mut log, _, _) = host.open_log(CLUSTER, "server-1", 7).unwrap();
        log.save_snapshot(b"state").unwrap();
        log.append(b"record").unwrap();
        log.sync().unwrap();
        let files = fs::read_dir(folder.path().join("server-1")).unwrap();
        let mut paths = files.map(|file| file.unwrap().path());
        let path = paths
            .find(|path| {
                path.file_name()
                    .unwrap()
                    .to_string_lossy()
                    .starts_with(part)
            })
            .unwrap();
        fs::remove_file(&path).unwrap();
        fs::create_dir(&path).unwrap();
        let error = host
            .open_log(CLUSTER, "server-1", 7)
            .map(|_| ())
            .unwrap_err();
        assert!(error.to_string().starts_with("cannot read "), "{error}");
    }
}

/// Returns a host whose `server-1` has been moved to `away`. Its last record is not in those files.
fn with_missing_log(path: &Path) -> Folder {
    let host = member(path);
    host.store_version(CLUSTER, cmsl_base::identity::CONTAINMENT_VERSION)
        .unwrap();
    host.open_shared_log(CLUSTER).unwrap();
    let (mut log, ..) = host.open_log(CLUSTER, "server-1", 1).unwrap();
    copy(&path.join("server-1"), &path.join("older"));
    log.append(b"one").unwrap();
    log.sync().unwrap();
    log.append(b"two").unwrap();
    fs::rename(path.join("server-1"), path.join("away")).unwrap();
    assert!(host.record_missing(&log.tail().unwrap()));
    host
}

fn records_of_server_1(host: &Folder) -> Option<(Vec<u8>, Kept)> {
    let (_, found, kept) = host.open_log(CLUSTER, "server-1", 1).ok()?;
    Some((found.records.concat(), kept))
}

#[test]
fn log_that_is_put_back_is_whole_after_a_restart() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path();
    assert_eq!(records_of_server_1(&with_missing_log(path)), None);
    let host = member(path);
    assert_eq!(records_of_server_1(&host), None);
    fs::rename(path.join("away"), path.join("server-1")).unwrap();
    assert_eq!(records_of_server_1(&host), None);
    drop(host);
    assert_eq!(
        records_of_server_1(&member(path)),
        Some((b"onetwo".to_vec(), Kept::All))
    );
    assert!(!path.join("missing/server-1").exists());
}

#[test]
fn log_can_be_put_back_until_its_replacement_votes() {
    for has_voted in [false, true] {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path();
        let host = with_missing_log(path);
        host.keep_files("server-1", SetAside::Move, 0).unwrap();
        let (mut log, ..) = host.open_log(CLUSTER, "server-1", 1).unwrap();
        log.append(b"new").unwrap();
        log.sync().unwrap();
        let expected = if has_voted {
            host.votes("server-1", true).unwrap();
            "new"
        } else {
            fs::remove_dir_all(path.join("server-1")).unwrap();
            fs::rename(path.join("away"), path.join("server-1")).unwrap();
            "onetwo"
        };
        drop(host);
        assert_eq!(
            records_of_server_1(&member(path)),
            Some((expected.into(), Kept::All))
        );
    }
}

#[test]
fn log_that_is_copied_into_its_replacement_is_not_deleted() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path();
    let host = with_missing_log(path);
    host.keep_files("server-1", SetAside::Move, 0).unwrap();
    assert_eq!(records_of_server_1(&host), Some((Vec::new(), Kept::Lost)));
    drop(host);
    copy(&path.join("away"), &path.join("server-1"));
    assert_eq!(
        records_of_server_1(&member(path)),
        Some((Vec::new(), Kept::Lost))
    );
    let stopped = StoppedFolder::open(path, CLUSTER).unwrap();
    assert!(
        stopped
            .copies(1)
            .any(|it| it.recovered.records.concat() == b"one")
    );
}

#[test]
fn saved_tail_is_removed_with_its_replica() {
    let folder = tempfile::tempdir().unwrap();
    let host = with_missing_log(folder.path());
    host.remove_log("server-1").unwrap();
    assert!(!host.has_files("server-1"));
}

#[test]
fn older_copy_that_is_put_back_is_refused() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path();
    drop(with_missing_log(path));
    fs::rename(path.join("older"), path.join("server-1")).unwrap();
    let error = member(path).open_log(CLUSTER, "server-1", 1).err().unwrap();
    assert!(error.to_string().contains("an older copy"), "{error}");
}

fn add(log: &mut Log, record: &str) {
    log.append(record.as_bytes()).unwrap();
    log.sync().unwrap();
}

fn swap(folder: &Path, one: &str, other: &str) {
    for (from, to) in [(one, "swapped"), (other, one), ("swapped", other)] {
        fs::rename(folder.join(from), folder.join(to)).unwrap();
    }
}

fn restart(path: &Path) -> Option<(Vec<u8>, Kept)> {
    let host = member(path);
    host.open_shared_log(CLUSTER).unwrap();
    records_of_server_1(&host)
}

/// Writes three records, of which the copy `older` has the first, and only the shared log has the last.
fn with_older_copy() -> tempfile::TempDir {
    let folder = tempfile::tempdir().unwrap();
    let host = member(folder.path());
    let mut shared = SharedLog::new(Box::new(host.open_shared_log(CLUSTER).unwrap()));
    let (mut log, ..) = host.open_log(CLUSTER, "server-1", 1).unwrap();
    add(&mut log, "one");
    copy(
        &folder.path().join("server-1"),
        &folder.path().join("older"),
    );
    add(&mut log, "two");
    shared
        .write(&[(1, &Records::from([(3, b"three"[..].into())]))])
        .unwrap();
    assert!(!folder.path().join(progress::PROGRESS).exists());
    host.store_version(CLUSTER, cmsl_base::identity::CONTAINMENT_VERSION)
        .unwrap();
    folder
}

#[test]
fn original_is_whole_after_a_start_on_an_older_copy() {
    let folder = with_older_copy();
    for expected in [None, Some((b"onetwothree".to_vec(), Kept::All)), None] {
        swap(folder.path(), "server-1", "older");
        assert_eq!(restart(folder.path()), expected);
    }
}

#[test]
fn longer_log_from_before_a_repair_is_an_older_copy() {
    let folder = tempfile::tempdir().unwrap();
    let host = with_missing_log(folder.path());
    host.keep_files("server-1", SetAside::Move, 0).unwrap();
    assert_eq!(records_of_server_1(&host), Some((Vec::new(), Kept::Lost)));
    host.votes("server-1", true).unwrap();
    drop(host);
    for expected in [None, Some((Vec::new(), Kept::All))] {
        swap(folder.path(), "server-1", "away");
        assert_eq!(restart(folder.path()), expected);
    }
}

#[test]
fn copied_data_folder_may_have_logs_that_are_older_than_its_other_files() {
    let (folder, copied) = (with_older_copy(), tempfile::tempdir().unwrap());
    restart(folder.path()).unwrap();
    swap(folder.path(), "server-1", "older");
    copy(folder.path(), copied.path());
    assert_eq!(restart(copied.path()), Some((b"one".to_vec(), Kept::Copy)));
}

#[test]
fn lagging_or_damaged_marks_do_not_make_a_log_an_older_copy() {
    let folder = with_older_copy();
    let whole = Some((b"onetwothree".to_vec(), Kept::All));
    swap(folder.path(), "server-1/durable", "older/durable");
    assert_eq!(restart(folder.path()), whole);
    fs::write(folder.path().join(progress::PROGRESS), [b'x'; 100]).unwrap();
    assert_eq!(restart(folder.path()), whole);
    swap(folder.path(), "server-1", "older");
    assert_eq!(restart(folder.path()), None);
}

#[test]
fn slots_of_removed_logs_are_used_again() {
    let folder = with_older_copy();
    let (host, file) = (
        member(folder.path()),
        folder.path().join(progress::PROGRESS),
    );
    let bytes = fs::read(&file).unwrap().len();
    for replica in 2..5 {
        host.remove_log(&log_name(replica - 1)).unwrap();
        host.open_log(CLUSTER, &log_name(replica), replica).unwrap();
    }
    assert_eq!(fs::read(file).unwrap().len(), bytes);
}

#[test]
fn log_lacks_a_removed_file_until_its_next_snapshot() {
    for (kind, number) in [("snapshot", 2), ("log", 2), ("log", 3)] {
        let folder = tempfile::tempdir().unwrap();
        let (mut log, ..) = member(folder.path())
            .open_log(CLUSTER, "server-1", 1)
            .unwrap();
        add(&mut log, "one");
        log.save_snapshot(b"state").unwrap();
        for record in ["two", "three"] {
            add(&mut log, record);
            log.reserve_snapshot().unwrap();
        }
        assert!(!log.lacks_files().unwrap());
        fs::remove_file(folder.path().join(format!("server-1/{kind}-{number:016x}"))).unwrap();
        assert!(log.lacks_files().unwrap());
        log.save_snapshot(b"state").unwrap();
        assert!(!log.lacks_files().unwrap());
    }
}

#[test]
fn loss_of_the_snapshot_that_began_a_log_is_noticed() {
    let folder = with_older_copy();
    let (mut log, ..) = member(folder.path())
        .open_log(CLUSTER, "server-2", 2)
        .unwrap();
    log.save_snapshot(b"restored").unwrap();
    fs::remove_file(folder.path().join("server-2/snapshot-0000000000000001")).unwrap();
    assert_eq!(log.lacks_files(), Ok(true));
    let error = member(folder.path())
        .open_log(CLUSTER, "server-2", 2)
        .err()
        .unwrap();
    assert!(error.to_string().contains("lost its snapshot"), "{error}");
}

#[test]
fn older_copy_is_refused_after_a_stay_in_a_replacement() {
    let folder = with_older_copy();
    let at = |name| folder.path().join(name);
    restart(folder.path()).unwrap();
    fs::remove_dir_all(at("server-1")).unwrap();
    assert_eq!(restart(folder.path()), Some((Vec::new(), Kept::Lost)));
    copy(&at("older"), &at("server-1"));
    fs::remove_file(at("server-1/replacement")).unwrap();
    assert_eq!(restart(folder.path()), None);
}

#[test]
fn older_copy_in_a_stopped_folder_is_not_whole() {
    let folder = with_older_copy();
    restart(folder.path()).unwrap();
    for is_whole in [false, true] {
        swap(folder.path(), "server-1", "older");
        let stopped = StoppedFolder::open(folder.path(), CLUSTER).unwrap();
        assert_eq!(stopped.copies(1).next().unwrap().is_whole, is_whole);
    }
}

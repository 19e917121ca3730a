//! Benchmarks streaming to and from a blob store with `kernel blob`, against plain files and bulk TCP.
//!
//! Network traffic is taken from the loopback interface, so it includes all headers and the calls to the map.

use std::fs::{self, File};
use std::io::{self, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::path::Path;
use std::time::Instant;

use cmsl_runtime::random::Random;
use cmsl_runtime::status::ask;

use crate::cluster::{text, wait};
use crate::hosts::Hosts;
use crate::options::Options;
use crate::process::output_of_this;
use crate::report::Target::{AtLeast, AtMost};
use crate::report::{Report, Target, median};

/// The size of the blob. Its stripes can be spread evenly over three or six hosts.
const BYTES: usize = 768 << 20;
/// The size of a plain file, each of which is synced once. It equals the size of one write to a blob.
const FILE_BYTES: usize = 16 << 20;
/// The ratio of all fragments to the data, at 2+1 and at 4+2.
const EXPANSION: f64 = 1.5;

/// The names of each result at 2+1 and at 4+2, and its target.
const FIGURES: [([&str; 2], Target); 7] = [
    (["blob_write_2_1", "blob_write_4_2"], AtLeast(0.4)),
    (["blob_read_2_1", "blob_read_4_2"], AtLeast(0.3)),
    (["blob_stored_2_1", "blob_stored_4_2"], AtMost(1.55)),
    (["blob_sent_2_1", "blob_sent_4_2"], AtMost(1.55)),
    (["blob_fetched_2_1", "blob_fetched_4_2"], AtMost(1.05)),
    (
        ["blob_busiest_host_2_1", "blob_busiest_host_4_2"],
        AtMost(1.1),
    ),
    (
        ["blob_leader_changes_2_1", "blob_leader_changes_4_2"],
        AtMost(0.0),
    ),
];

pub fn measure(options: &Options, folder: &Path, report: &mut Report) -> Result<(), String> {
    let mut random = Random::new(1);
    let piece = Vec::from_iter((0..FILE_BYTES / 8).flat_map(|_| random.bits().to_le_bytes()));
    let source = folder.join("blob");
    let mut file = File::create(&source).map_err(text)?;
    (0..BYTES / FILE_BYTES)
        .try_for_each(|_| file.write_all(&piece))
        .map_err(text)?;
    file.sync_all().map_err(text)?;
    for (layout, check) in [1, 2].into_iter().enumerate() {
        let mut rounds = Vec::new();
        for _ in 0..options.rounds {
            let (files, tcp) = (
                plain_files(folder, &piece).map_err(text)?,
                bulk_tcp(&piece).map_err(text)?,
            );
            let mut values = round(folder, &source, check)?;
            let [write, read, ..] = &mut values;
            report.line(&format!(
                "{}+{check}: writes {write:.0} MB/s, plain files {files:.0} MB/s; reads {read:.0} MB/s, TCP {tcp:.0} MB/s",
                2 * check
            ));
            (*write, *read) = (*write * EXPANSION / files, *read / tcp);
            rounds.push(values);
        }
        for (index, (names, target)) in FIGURES.into_iter().enumerate() {
            let values = Vec::from_iter(rounds.iter().map(|values| values[index]));
            let is_count = index + 1 == FIGURES.len();
            report.figure(
                names[layout],
                if is_count {
                    values.iter().sum()
                } else {
                    median(&values)
                },
                target,
            );
        }
    }
    Ok(())
}

/// Writes and reads one blob. Returns the values of [`FIGURES`], of which the first two are still rates.
fn round(folder: &Path, source: &Path, check: u32) -> Result<[f64; 7], String> {
    let mut hosts = Hosts::start_remote(folder, 3 * check)?;
    hosts.create_blob_store("blobs", 2 * check, check)?;
    let leader_changes = || {
        wait("the store has no leader", || {
            let servers = ask(hosts.addresses()).ok()?.servers;
            servers.iter().try_for_each(|it| it.leader.map(drop))?;
            let replicas = servers.iter().flat_map(|it| &it.replicas);
            Some(replicas.map(|(_, it)| it.leader_changes).sum::<u64>())
        })
    };
    let cluster = hosts.addresses()[0].to_string();
    let transfer = |action, file: &Path| {
        let (start, traffic) = (Instant::now(), loopback_bytes()?);
        output_of_this(&[
            "kernel",
            "blob",
            action,
            "blobs",
            "a",
            &file.to_string_lossy(),
            "--cluster",
            &cluster,
        ])?;
        Ok::<_, String>((
            rate(BYTES, start),
            (loopback_bytes()? - traffic) / BYTES as f64,
        ))
    };
    let before = leader_changes()?;
    let (write, sent) = transfer("put", source)?;
    let (read, fetched) = transfer("get", Path::new("/dev/null"))?;
    if fetched < 1.0 {
        return Err("the blob did not travel over TCP".to_owned());
    }
    let shares = hosts
        .data_folders()
        .map(|data| disk_bytes(&data.join("fragments")));
    let shares = shares.collect::<io::Result<Vec<_>>>().map_err(text)?;
    let stored = shares.iter().sum::<f64>();
    let busiest = shares.iter().copied().fold(0.0, f64::max) * shares.len() as f64 / stored;
    let changes = (leader_changes()? - before) as f64;
    Ok([
        write,
        read,
        stored / BYTES as f64,
        sent,
        fetched,
        busiest,
        changes,
    ])
}

/// Returns the rate in MB/s.
fn rate(bytes: usize, start: Instant) -> f64 {
    bytes as f64 / 1e6 / start.elapsed().as_secs_f64()
}

fn loopback_bytes() -> Result<f64, String> {
    let devices = fs::read_to_string("/proc/net/dev").map_err(text)?;
    let counts = devices
        .lines()
        .find_map(|line| line.trim().strip_prefix("lo:"));
    let received = counts.and_then(|it| it.split_whitespace().next()?.parse().ok());
    received.ok_or_else(|| "/proc/net/dev has no loopback interface".to_owned())
}

/// Returns the space that the files in a folder take.
fn disk_bytes(folder: &Path) -> io::Result<f64> {
    use std::os::unix::fs::MetadataExt;
    fs::read_dir(folder)?
        .map(|file| Ok(file?.metadata()?.blocks() as f64 * 512.0))
        .sum()
}

/// Writes as many bytes as the fragments have, and returns the rate.
fn plain_files(folder: &Path, piece: &[u8]) -> io::Result<f64> {
    let folder = tempfile::TempDir::new_in(folder)?;
    let (count, start) = (BYTES / FILE_BYTES * 3 / 2, Instant::now());
    for number in 0..count {
        let mut file = File::create(folder.path().join(number.to_string()))?;
        file.write_all(piece)?;
        file.sync_data()?;
    }
    Ok(rate(count * FILE_BYTES, start))
}

/// Sends as many bytes as the blob has from one thread to another, and returns the rate.
fn bulk_tcp(piece: &[u8]) -> io::Result<f64> {
    let listener = TcpListener::bind("127.0.0.1:0")?;
    let mut sender = TcpStream::connect(listener.local_addr()?)?;
    let (mut receiver, start) = (listener.accept()?.0, Instant::now());
    std::thread::scope(|scope| {
        scope.spawn(move || (0..BYTES / FILE_BYTES).try_for_each(|_| sender.write_all(piece)));
        let mut buffer = vec![0; 1 << 20];
        (0..BYTES >> 20).try_for_each(|_| receiver.read_exact(&mut buffer))
    })?;
    Ok(rate(BYTES, start))
}

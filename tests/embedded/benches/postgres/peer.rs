//! PostgreSQL with two standbys, of which one must flush each commit, and `pgbench` as its client.

use crate::Fallible;
use crate::workload::{ENTRIES, Measured, Operation};
use cmsl_harness::{Process, Signal, free_addresses, until};
use std::fs;
use std::os::unix::fs::{MetadataExt as _, chown};
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

/// PostgreSQL refuses to run as root, so it then runs as the user `nobody`.
const NOBODY: u32 = 65534;
/// Share of the transactions whose latency `pgbench` logs.
const SAMPLING_RATE: &str = "0.1";

pub struct Postgres {
    programs: PathBuf,
    folder: PathBuf,
    port: u16,
    user: Option<u32>,
    servers: Vec<Process>,
}

impl Postgres {
    /// Starts the three servers in a new folder, and fills the table.
    pub fn start(folder: &Path) -> Fallible<Self> {
        fs::create_dir(folder)?;
        let user = (fs::metadata(folder)?.uid() == 0).then_some(NOBODY);
        chown(folder, user, user)?;
        let ports = Vec::from_iter(free_addresses(3).iter().map(|it| it.port()));
        let mut this = Self {
            programs: programs()?,
            folder: folder.to_owned(),
            port: ports[0],
            user,
            servers: Vec::new(),
        };
        output(this.command("initdb").args(["--auth=trust", "primary"]))?;
        this.serve("primary", ports[0]);
        until("PostgreSQL starts", || this.query("SELECT 1").ok());
        this.query(&format!(
            "CREATE TABLE amounts (key int PRIMARY KEY, amount bigint NOT NULL);
             INSERT INTO amounts SELECT generate_series(0, {ENTRIES} - 1), 0"
        ))?;
        this.query("VACUUM ANALYZE")?;
        for (name, port) in ["first", "second"].into_iter().zip(&ports[1..]) {
            let options = ["-h", "127.0.0.1", "-R", "--checkpoint=fast", "-D", name];
            output(this.command("pg_basebackup").args(options))?;
            this.serve(name, *port);
        }
        this.query("ALTER SYSTEM SET synchronous_standby_names = 'ANY 1 (*)'")?;
        this.query("SELECT pg_reload_conf()")?;
        this.await_standbys("sync_state = 'quorum'");
        Ok(this)
    }

    pub fn version(&self) -> Fallible<String> {
        self.query("SHOW server_version")
    }

    /// Runs `pgbench`, and then waits until the servers are idle again.
    pub fn measure(
        &self,
        operation: Operation,
        connections: usize,
        duration: Duration,
    ) -> Fallible<Measured> {
        let statement = match operation {
            Operation::Write | Operation::Nested | Operation::Keyed => {
                "UPDATE amounts SET amount = amount + 1 WHERE key = :key RETURNING amount"
            }
            Operation::Read => "SELECT amount FROM amounts WHERE key = :key",
            // The rows are locked in the order of their keys, so that no deadlock can form.
            Operation::Transfer => {
                "\\set other random(0, :last)
                 \\set low least(:key, :other)
                 \\set high greatest(:key, :other)
                 BEGIN;
                 UPDATE amounts SET amount = amount - 1 WHERE key = :low;
                 UPDATE amounts SET amount = amount + 1 WHERE key = :high;
                 COMMIT"
            }
        };
        let script =
            format!("\\set last {ENTRIES} - 1\n\\set key random(0, :last)\n{statement};\n");
        fs::write(self.folder.join("script.sql"), script)?;
        let report = output(self.command("pgbench").args([
            "--no-vacuum",
            "--protocol=prepared",
            "--file=script.sql",
            "--log",
            &format!("--sampling-rate={SAMPLING_RATE}"),
            &format!("--client={connections}"),
            &format!("--jobs={}", std::thread::available_parallelism()?),
            &format!("--time={}", duration.as_secs()),
        ]))?;
        let rate = report.lines().find_map(|line| line.strip_prefix("tps = "));
        let rate = rate.and_then(|rest| rest.split(' ').next()?.parse().ok());
        let rate = rate.ok_or_else(|| format!("pgbench has reported no rate:\n{report}"))?;
        self.await_standbys("replay_lsn >= pg_current_wal_flush_lsn()");
        Ok(Measured::new(rate, self.take_latencies()?))
    }

    /// Reads and removes the logs of `pgbench`, whose third column is the latency in microseconds.
    fn take_latencies(&self) -> Fallible<Vec<u32>> {
        let mut latencies = Vec::new();
        for entry in fs::read_dir(&self.folder)? {
            let entry = entry?;
            if entry
                .file_name()
                .to_string_lossy()
                .starts_with("pgbench_log")
            {
                for line in fs::read_to_string(entry.path())?.lines() {
                    latencies.push(line.split(' ').nth(2).unwrap_or_default().parse()?);
                }
                fs::remove_file(entry.path())?;
            }
        }
        Ok(latencies)
    }

    fn await_standbys(&self, condition: &str) {
        let count = format!("SELECT count(*) FROM pg_stat_replication WHERE {condition}");
        until(&format!("both standbys have {condition}"), || {
            self.query(&count).ok().filter(|count| count == "2")
        });
    }

    fn serve(&mut self, name: &str, port: u16) {
        let mut command = self.command("postgres");
        command.args(["-D", name, "-h", "127.0.0.1", "-p", &port.to_string(), "-k"]);
        let log = self.folder.join(name).with_extension("log");
        let server = Process::spawn_logged(command.arg(&self.folder), &log);
        self.servers.push(server);
    }

    fn query(&self, sql: &str) -> Fallible<String> {
        let options = ["--no-psqlrc", "--tuples-only", "--command", sql];
        output(self.command("psql").args(options))
    }

    /// Returns a command that runs in the folder. Clients use the Unix socket of the primary.
    fn command(&self, program: &str) -> Command {
        let mut command = Command::new(self.programs.join(program));
        command.current_dir(&self.folder).env_clear();
        command.env("PGHOST", &self.folder);
        command.env("PGPORT", self.port.to_string());
        command.env("PGDATABASE", "postgres");
        if let Some(user) = self.user {
            command.uid(user).gid(user);
        }
        command
    }
}

impl Drop for Postgres {
    /// Stops the servers at once. Unlike a kill, this ends their child processes too.
    fn drop(&mut self) {
        for server in &mut self.servers {
            server.signal(Signal::QUIT);
            server.wait_for_exit();
        }
    }
}

/// Returns the folder with the programs of PostgreSQL, which Debian keeps off the search path.
fn programs() -> Fallible<PathBuf> {
    let path = std::env::var_os("PATH").unwrap_or_default();
    let debian = fs::read_dir("/usr/lib/postgresql").into_iter().flatten();
    let debian = debian.flatten().map(|it| it.path().join("bin")).max();
    let mut folders = std::env::split_paths(&path).chain(debian);
    let found = folders.find(|it| it.join("initdb").exists() && it.join("pgbench").exists());
    Ok(found
        .ok_or("cannot find initdb and pgbench; on Debian, run `apt-get install postgresql`")?)
}

fn output(command: &mut Command) -> Fallible<String> {
    let output = command.output()?;
    if !output.status.success() {
        let why = String::from_utf8_lossy(&output.stderr);
        return Err(format!("{} has failed: {why}", command.get_program().display()).into());
    }
    Ok(String::from_utf8(output.stdout)?.trim().to_owned())
}

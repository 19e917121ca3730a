//! A Redis server that holds the same data as `store.cmsl`.

use crate::Outcome;
use crate::hosts::resident_bytes;
use std::io::{BufRead, BufReader, BufWriter, Write};
use std::os::unix::net::UnixStream;
use std::process::{Child, Command, Stdio};
use std::time::Duration;
use tempfile::TempDir;

/// Number of commands that are sent before their replies are read.
const PIPELINED: u64 = 1000;

pub struct Redis {
    process: Child,
    folder: TempDir,
}

fn spawn(folder: &TempDir) -> Outcome<Child> {
    let mut server = Command::new("redis-server");
    server.args(["--port", "0", "--unixsocket", "socket", "--save", ""]);
    let started = server.current_dir(folder).stdout(Stdio::null()).spawn();
    started.map_err(|why| format!("cannot start redis-server: {why}").into())
}

impl Redis {
    pub fn new() -> Outcome<Self> {
        let folder = tempfile::tempdir()?;
        let mut redis = Self {
            process: spawn(&folder)?,
            folder,
        };
        redis.wait_for(0)?;
        Ok(redis)
    }

    fn connect(&self) -> Outcome<UnixStream> {
        Ok(UnixStream::connect(self.folder.path().join("socket"))?)
    }

    /// Runs a command, and returns the first line of its reply.
    pub fn ask(&self, command: &str) -> Outcome<String> {
        let (mut stream, mut reply) = (self.connect()?, String::new());
        stream.write_all(format!("{command}\r\n").as_bytes())?;
        BufReader::new(stream).read_line(&mut reply)?;
        Ok(reply.trim_end().to_owned())
    }

    /// Waits until the server answers that it has this many keys.
    pub fn wait_for(&mut self, keys: u64) -> Outcome<()> {
        loop {
            match self.ask("DBSIZE") {
                Ok(reply) if reply == format!(":{keys}") => return Ok(()),
                Ok(reply) if reply.starts_with(':') => return Err("Redis has lost keys".into()),
                _ if self.process.try_wait()?.is_some() => return Err("Redis has exited".into()),
                _ => std::thread::sleep(Duration::from_millis(2)),
            }
        }
    }

    /// Adds `count` entries of a kind.
    pub fn fill(&mut self, kind: &str, count: u64) -> Outcome<()> {
        let stream = self.connect()?;
        let (mut out, mut replies) = (BufWriter::new(&stream), BufReader::new(&stream).lines());
        for from in (0..count).step_by(PIPELINED as usize) {
            let numbers = from..count.min(from + PIPELINED);
            for i in numbers.clone() {
                let key = format!("key:{}", i * 7919 % 1_000_000_007);
                match kind {
                    "map" => write!(out, "SET {key} value:{i}\r\n")?,
                    "objects" => write!(out, "HSET {key} number {i} text value:{i}\r\n")?,
                    _ => write!(out, "RPUSH {key} {i} {} {}\r\n", i + 1, i + 2)?,
                }
            }
            out.flush()?;
            for (_, reply) in numbers.zip(&mut replies) {
                reply?;
            }
        }
        self.wait_for(count)
    }

    pub fn resident_bytes(&self) -> Outcome<f64> {
        resident_bytes(&self.process)
    }

    pub fn stop(&mut self) -> Outcome<()> {
        self.process.kill()?;
        self.process.wait()?;
        Ok(())
    }

    pub fn start(&mut self) -> Outcome<()> {
        self.process = spawn(&self.folder)?;
        Ok(())
    }
}

impl Drop for Redis {
    fn drop(&mut self) {
        let _ = self.stop();
    }
}

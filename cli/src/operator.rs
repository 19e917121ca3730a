//! The operator of a Byzantine cluster, as `cmsl run` and `cmsl deploy` play it: each action is a
//! `kernel` command of the program's executable, with the operator key.

use crate::failure::Failure;
use cmsl_runtime::identity::{Trust, read_keys};
use std::ffi::OsStr;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

/// The operator of a Byzantine cluster.
#[derive(Debug)]
pub struct Operator {
    /// Number of hosts that may be faulty.
    pub tolerance: u16,
    /// The operator's key file, which does not exist before `create_key`.
    pub key: PathBuf,
    /// The program, built for this machine.
    pub executable: PathBuf,
}

impl Operator {
    pub fn create_key(&self) -> Result<(), Failure> {
        self.run(&[&"keygen", &self.key]).map(drop)
    }

    /// Returns the contents of the key file, or `None` if there is no such file.
    pub fn trust(&self) -> Result<Option<Trust>, Failure> {
        if !self.key.exists() {
            return Ok(None);
        }
        match read_keys(&self.key, "kernel keygen").map_err(Failure::Usage)? {
            (Some(key), _, Some(trust)) if key.public() == trust.operator => Ok(Some(trust)),
            _ => Err(Failure::Usage(format!(
                "`{}` is not an operator key",
                self.key.display()
            ))),
        }
    }

    /// Returns the value of `kernel init --operator`.
    pub fn public_key(&self) -> Result<String, Failure> {
        let key = self.trust()?.map(|trust| trust.operator.to_string());
        Ok(key.unwrap_or_default())
    }

    /// Signs the first configuration. Each host is given as `NAME=ADDRESS/KEY`.
    pub fn bootstrap(&self, hosts: &[String]) -> Result<(), Failure> {
        let (hosts, tolerance) = (hosts.join(","), self.tolerance.to_string());
        self.configure(&[&"--hosts", &hosts, &"--byzantine", &tolerance])
    }

    /// Replaces the host with the same name as this `NAME=ADDRESS/KEY`.
    pub fn replace(&self, host: &str) -> Result<(), Failure> {
        self.configure(&[&"--replace", &host])
    }

    /// Switches the cluster to the build of the executable, or completes an interrupted switch.
    pub fn configure_build(&self) -> Result<(), Failure> {
        self.configure(&[&"--program", &self.executable])
    }

    /// Whether the executable is the build with this id.
    pub fn has_build(&self, build: u64) -> Result<bool, Failure> {
        let line = self.run(&[&"build-id"])?;
        Ok(line.starts_with(&format!("{build:016x} ")))
    }

    /// Admits a client to the cluster, and returns the contents of its key file.
    pub fn invite(&self, client: &str) -> Result<String, Failure> {
        self.run(&[&"invite", &"--client", &client, &"--key", &self.key])
    }

    /// Updates the hosts in a client's key file.
    pub fn renew_client(&self, file: &Path) -> Result<(), Failure> {
        self.run(&[&"renew", &file]).map(drop)
    }

    /// Checks that the executable can read and migrate the cluster's data. Returns the summary.
    pub fn verify(&self) -> Result<String, Failure> {
        self.run(&[&"verify", &"--key", &self.key])
    }

    pub fn back_up(&self, file: &Path) -> Result<(), Failure> {
        self.run(&[&"backup", &file, &"--key", &self.key]).map(drop)
    }

    /// Makes every server take a checkpoint, at which the hosts compare their states.
    pub fn checkpoint(&self) -> Result<(), Failure> {
        self.run(&[&"compact", &"--key", &self.key]).map(drop)
    }

    fn configure(&self, options: &[&dyn AsRef<OsStr>]) -> Result<(), Failure> {
        let command: [&dyn AsRef<OsStr>; 3] = [&"configure", &"--key", &self.key];
        self.run(&[&command, options].concat()).map(drop)
    }

    /// Runs a `kernel` command, and returns its output.
    fn run(&self, arguments: &[&dyn AsRef<OsStr>]) -> Result<String, Failure> {
        let output = Command::new(&self.executable)
            .arg("kernel")
            .args(arguments)
            .stdin(Stdio::null())
            .output()
            .map_err(|why| Failure::file("start", &self.executable, &why))?;
        let text = String::from_utf8_lossy;
        match output.status.success() {
            true => Ok(text(&output.stdout).into_owned()),
            false => Err(Failure::world(text(&output.stderr).trim_end())),
        }
    }
}

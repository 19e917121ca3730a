//! Inspects a target machine: its architecture, the installed version and the state of its host.

use super::Service;
use super::remote::Remote;
use crate::failure::Failure;
use std::path::PathBuf;

/// Number of hexadecimal digits in `Build::version`.
const VERSION_CHARACTERS: usize = 16;

/// The program, built for one architecture.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Build {
    pub executable: PathBuf,
    /// Hash of the executable and its command-line options.
    pub version: String,
}

/// A target machine and its state before the deployment.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Machine {
    pub remote: Remote,
    /// The address at which the other machines reach it.
    pub address: String,
    /// The name of its host in the cluster.
    pub host: String,
    /// The build to install.
    pub build: Build,
    /// The installed version, if any.
    pub version: Option<String>,
    /// Whether a host's data folder exists.
    pub has_data: bool,
    /// Whether the machine has ever had data, judging by whether its unit file uses `kernel run`.
    /// The unit file is switched to that command only after the host has bootstrapped or joined a
    /// cluster.
    pub had_data: bool,
    /// Whether the service is active and `had_data` is true.
    pub is_running: bool,
    /// Whether the data is that of a host of a Byzantine cluster.
    pub is_byzantine: bool,
    /// Whether that host has received a configuration.
    pub is_configured: bool,
}

impl Build {
    pub fn of(executable: PathBuf, service: &Service) -> Result<Self, Failure> {
        let bytes = std::fs::read(&executable);
        let bytes = bytes.map_err(|why| Failure::file("read", &executable, &why))?;
        let mut hasher = blake3::Hasher::new();
        hasher.update(&bytes);
        // The options are part of the version, so that changing them also restarts the host.
        hasher.update(service.options().as_bytes());
        let hash = hasher.finalize().to_hex();
        Ok(Self {
            executable,
            version: hash.chars().take(VERSION_CHARACTERS).collect(),
        })
    }
}

impl Machine {
    /// Whether the new version is already installed. The host may be running or stopped.
    pub fn is_current(&self) -> bool {
        self.version.as_ref() == Some(&self.build.version)
    }

    /// Queries a machine for its architecture and the state of the service.
    pub fn find(
        mut remote: Remote,
        service: &Service,
        build: impl FnOnce(&str) -> Result<Build, Failure>,
    ) -> Result<Self, Failure> {
        let address = remote.address()?;
        remote.become_root()?;
        let probe = format!(
            "uname -m
             command -v systemctl > /dev/null && echo systemd || echo
             basename \"$(readlink {}/current)\"
             test -e {data}/cluster && echo data || echo
             grep -qs '^operator ' {data}/cluster && echo byzantine || echo
             grep -qs '^configuration ' {data}/cluster && echo configured || echo
             grep -q ' kernel run ' {} 2> /dev/null && echo founded || echo
             systemctl is-active --quiet {} && echo running || echo",
            service.programs(),
            service.unit_file(),
            service.name(),
            data = service.data()
        );
        let found = remote.output(&probe)?;
        let mut found = found.lines();
        let mut next = || found.next().unwrap_or_default().trim();
        let architecture = next();
        let build = build(architecture)?;
        if next() != "systemd" {
            return Err(remote.failed("systemd is required to run the service, but was not found"));
        }
        let version = Some(next()).filter(|version| !version.is_empty());
        let version = version.map(str::to_owned);
        let has_data = next() == "data";
        let (is_byzantine, is_configured) = (next() == "byzantine", next() == "configured");
        let had_data = next() == "founded";
        let is_running = had_data && next() == "running";
        Ok(Self {
            host: host_name(&remote, &address),
            remote,
            build,
            address,
            version,
            has_data,
            had_data,
            is_running,
            is_byzantine,
            is_configured,
        })
    }
}

/// Derives the name of a host from the ssh destination of its machine.
fn host_name(remote: &Remote, address: &str) -> String {
    let name = remote.name();
    let name = name.rsplit_once('@').map_or(name, |(_, name)| name);
    let name = if name.contains("://") { address } else { name };
    let letters = name.chars().map(|letter| {
        let is_usual = letter.is_ascii_alphanumeric() || "-_.".contains(letter);
        if is_usual { letter } else { '-' }
    });
    letters.collect()
}

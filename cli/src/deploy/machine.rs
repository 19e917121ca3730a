//! Inspects a target machine: its architecture, the installed version and the state of its host.

use super::Service;
use super::remote::{self, Remote};
use crate::failure::Failure;
use std::path::PathBuf;

/// Number of hexadecimal digits in `Build::version`.
const VERSION_CHARACTERS: usize = 16;
/// The first release of systemd that understands the unit's system call filter.
const SYSTEMD_MIN: u32 = 239;

/// The program, built for one architecture.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Build {
    pub executable: PathBuf,
    /// Hash of the executable and its unit file.
    pub version: String,
    pub unit: String,
}

/// A target machine and its state before the deployment.
#[derive(Debug)]
pub(super) struct Machine {
    pub remote: Remote,
    /// The name of its host in the cluster.
    pub host: String,
    /// The IP address or DNS name at which the other machines reach it.
    pub address: String,
    /// Whether the user has given `address`. Otherwise it is the one that ssh uses.
    pub has_own_address: bool,
    pub port: u16,
    /// The architecture of its programs, spelt as by `uname -m`.
    pub architecture: String,
    /// The build to install.
    pub build: Build,
    /// The path there of the executable that answers questions about the cluster.
    pub tool: String,
    /// The version that runs, or else the installed one, if any.
    pub version: Option<String>,
    /// The versions whose executables are on the machine.
    pub copies: Vec<String>,
    /// The installed unit file, or an empty string.
    pub unit: String,
    /// Whether the service is active and [`Machine::had_data`].
    pub is_running: bool,
    /// Whether the data folder has files, if only the remains of an interrupted restore or move.
    pub has_files: bool,
    /// `None` unless a host's data folder exists.
    pub data: Option<Data>,
}

/// The facts in the `cluster` file of a data folder.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Data {
    pub format: u32,
    /// The id of the cluster, if the host is a member of one.
    pub cluster: Option<String>,
    pub host: String,
    /// The address and port that the other hosts use.
    pub at: Option<(String, u16)>,
    /// The names of all hosts, including this one.
    pub hosts: Vec<String>,
    pub is_byzantine: bool,
    /// Whether the host of a Byzantine cluster has received a configuration.
    pub is_configured: bool,
}

impl Build {
    pub fn of(executable: PathBuf, service: &Service) -> Result<Self, Failure> {
        let bytes = std::fs::read(&executable);
        let bytes = bytes.map_err(|why| Failure::file("read", &executable, &why))?;
        let mut hasher = blake3::Hasher::new();
        hasher.update(&bytes);
        // The unit is part of the version, so that changing an option also restarts the host.
        let unit = service.unit("run");
        hasher.update(unit.as_bytes());
        let hash = hasher.finalize().to_hex();
        Ok(Self {
            executable,
            unit,
            version: hash.chars().take(VERSION_CHARACTERS).collect(),
        })
    }
}

impl Machine {
    /// Connects to `[USER@]HOST[=ADDRESS]`, and queries the state of the service.
    pub fn find(target: &str, ssh: &str, port: u16, service: &Service) -> Result<Self, Failure> {
        let (destination, own_address) = split_target(target)?;
        let reached = remote::address(ssh, destination)?;
        let remote = Remote::connect(ssh, destination)?;
        let found = remote.output(&format!(
            "echo architecture $(uname -m) $(getconf LONG_BIT)
             systemctl --version | head -n 1
             readlink /proc/$(systemctl show --property MainPID --value {name})/exe |
                 sed -n 's|^{programs}/\\([^/]*\\)/[^ ]*$|version \\1|p'
             echo version $(readlink {programs}/current)
             ls -A {data} | grep -qvx -e lost+found -e lock && echo files yes
             for one in $(ls {programs}); do [ -x {copy} ] && echo copy $one; done
             systemctl is-active --quiet {name} && echo active yes
             sed 's/^/unit /' {unit}
             [ -e {data}/cluster ] && echo folder yes
             grep -E '^(format|cluster|standing|host|number|at|operator|configuration) ' {data}/cluster
             true",
            programs = service.programs(),
            copy = service.executable("$one"),
            name = service.name(),
            unit = service.unit_file(),
            data = service.data()
        ))?;
        let one = |name| values(&found, name).next();
        check_systemd(one("systemd")).map_err(|why| remote.failed(&why))?;
        let mut machine = Self {
            host: host_name(destination, &reached),
            address: own_address.map_or(reached, str::to_owned),
            has_own_address: own_address.is_some(),
            port,
            architecture: architecture(one("architecture").unwrap_or_default()).to_owned(),
            build: Build::default(),
            tool: service.executable("current"),
            version: one("version").map(str::to_owned),
            copies: values(&found, "copy").map(str::to_owned).collect(),
            unit: values(&found, "unit")
                .flat_map(|line| [line, "\n"])
                .collect(),
            is_running: one("active").is_some(),
            has_files: one("files").is_some(),
            data: one("folder").map(|_| Data::parse(&found)),
            remote,
        };
        machine.is_running &= machine.had_data();
        Ok(machine)
    }

    /// Returns the ssh destination, for messages.
    pub fn name(&self) -> &str {
        self.remote.name()
    }

    /// Returns the `HOST:PORT` at which the other machines reach its host.
    pub fn at(&self) -> String {
        match self.address.contains(':') {
            true => format!("[{}]:{}", self.address, self.port),
            false => format!("{}:{}", self.address, self.port),
        }
    }

    /// Returns the address on which a new host listens. A name may have addresses of both families.
    pub fn listen(&self) -> String {
        match self.address.parse::<std::net::Ipv4Addr>() {
            Ok(_) => format!("0.0.0.0:{}", self.port),
            Err(_) => format!("[::]:{}", self.port),
        }
    }

    /// Whether the new version is already installed. The host may be running or stopped.
    pub fn is_current(&self) -> bool {
        self.version.as_ref() == Some(&self.build.version) && self.unit == self.build.unit
    }

    /// Whether the machine has ever had data. The unit file is switched to `kernel run` only after the
    /// host has bootstrapped or joined a cluster.
    pub fn had_data(&self) -> bool {
        self.unit.contains(" kernel run ")
    }

    pub fn has_data(&self) -> bool {
        self.data.is_some()
    }

    pub fn is_configured(&self) -> bool {
        self.data.as_ref().is_some_and(|data| data.is_configured)
    }
}

impl Data {
    fn parse(text: &str) -> Self {
        let one = |name| values(text, name).next();
        let number = one("number");
        let own = values(text, "at").find(|host| host.split(' ').next() == number);
        let at = own.and_then(|own| own.split(' ').nth(1)?.rsplit_once(':'));
        let cluster = one("cluster").filter(|_| one("standing") == Some("member"));
        Self {
            format: one("format").and_then(|it| it.parse().ok()).unwrap_or(1),
            cluster: cluster.map(str::to_owned),
            host: one("host").unwrap_or_default().to_owned(),
            at: at.and_then(|(address, port)| {
                Some((unbracketed(address).to_owned(), port.parse().ok()?))
            }),
            hosts: values(text, "at")
                .filter_map(|host| Some(host.splitn(3, ' ').nth(2)?.to_owned()))
                .collect(),
            is_byzantine: one("operator").is_some(),
            is_configured: one("configuration").is_some(),
        }
    }
}

/// Returns the rest of each line that begins with this word.
fn values<'a>(text: &'a str, name: &'a str) -> impl Iterator<Item = &'a str> {
    text.lines()
        .filter_map(move |line| line.strip_prefix(name)?.strip_prefix(' '))
}

fn unbracketed(address: &str) -> &str {
    address.trim_matches(['[', ']'])
}

/// Splits `DESTINATION[=ADDRESS]`.
pub(super) fn split_target(target: &str) -> Result<(&str, Option<&str>), Failure> {
    let Some((destination, address)) = target.split_once('=') else {
        return Ok((target.trim(), None));
    };
    let address = unbracketed(address.trim());
    let is_name = !address.is_empty() && address.chars().all(is_usual);
    if !is_name && address.parse::<std::net::Ipv6Addr>().is_err() {
        return Err(Failure::Usage(format!(
            "`{target}`: `=` must be followed by an IP address or a host name; --port sets the port"
        )));
    }
    Ok((destination.trim(), Some(address)))
}

fn is_usual(letter: char) -> bool {
    letter.is_ascii_alphanumeric() || "-_.".contains(letter)
}

/// Derives the name of a host from the ssh destination of its machine.
fn host_name(destination: &str, address: &str) -> String {
    let name = destination.rsplit('@').next().unwrap_or(destination);
    let name = if name.contains("://") { address } else { name };
    name.replace(|letter| !is_usual(letter), "-")
}

/// Interprets `uname -m` and the width of a `long`. A 64-bit kernel may run a 32-bit system.
fn architecture(found: &str) -> &str {
    match found {
        "aarch64 32" | "armv8l 32" => "armv7l",
        "x86_64 32" => "i686",
        _ => found.split(' ').next().unwrap_or_default(),
    }
}

fn check_systemd(version: Option<&str>) -> Result<(), String> {
    let version = version.ok_or("systemd is required to run the service, but was not found")?;
    match version
        .split(' ')
        .next()
        .and_then(|it| it.parse::<u32>().ok())
    {
        Some(number) if number < SYSTEMD_MIN => Err(format!(
            "the service needs systemd {SYSTEMD_MIN} or later, but this is {number}; use a newer \
             distribution, or deploy by hand"
        )),
        Some(_) | None => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_target_may_have_a_cluster_address() {
        assert_eq!(split_target(" root@h1").unwrap(), ("root@h1", None));
        assert_eq!(
            split_target("h1=[fd00::1]").unwrap(),
            ("h1", Some("fd00::1"))
        );
        for wrong in ["h1=", "h1=10.0.0.1:4000", "h1=a b"] {
            assert!(split_target(wrong).is_err(), "{wrong}");
        }
    }

    #[test]
    fn the_own_address_is_read_from_the_data_folder() {
        let text = "format 3\ncluster 0a\nstanding member\nhost b\nnumber 1\n\
                    at 10 x:1 x\nat 1 [fd00::2]:4100 b\n";
        let data = Data::parse(text);
        assert_eq!(data.at, Some(("fd00::2".to_owned(), 4100)));
        assert_eq!((data.format, data.cluster.as_deref()), (3, Some("0a")));
    }

    #[test]
    fn old_and_32_bit_systems_are_recognised() {
        assert_eq!(architecture("aarch64 32"), "armv7l");
        assert_eq!(architecture("aarch64 64"), "aarch64");
        assert!(check_systemd(Some("219")).unwrap_err().contains("239"));
        assert_eq!(check_systemd(Some("252 (252.39-1)")), Ok(()));
    }
}

//! The HTTP gateway of `cmsl run`: a port for each host, and a token that permits everything.

use super::Cluster;
use crate::failure::Failure;
use crate::say;
use std::fs::{self, File};
use std::io::{Read as _, Write as _};
use std::net::{Ipv4Addr, TcpListener};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};

/// The default port of the first host.
pub const PORT: u16 = 8080;
/// The name of the token.
const TOKEN: &str = "cmsl-run";

#[derive(Debug)]
pub struct Gateway {
    /// The port of each host.
    pub(super) ports: Vec<u16>,
    /// The file with the token, which therefore stays the same from run to run.
    token: PathBuf,
}

impl Gateway {
    /// Checks that the ports from `first` on are free, or picks free ones if it is 0. `folder` keeps the token.
    pub fn prepare(first: u16, hosts: usize, folder: &Path) -> Result<Self, Failure> {
        let bind = |place: usize| {
            let port = if first == 0 {
                0
            } else {
                usize::from(first) + place
            };
            let port16 = u16::try_from(port).map_err(std::io::Error::other);
            let listener = port16.and_then(|port| TcpListener::bind((Ipv4Addr::LOCALHOST, port)));
            listener.and_then(|it| Ok((it.local_addr()?.port(), it))).map_err(|why| {
                Failure::world_with_help(
                    format!("the gateway of host{} cannot use port {port}: {why}", place + 1),
                    "choose the first port with `--gateway PORT`, or free ports with `--gateway 0`",
                )
            })
        };
        let listeners = (0..hosts).map(bind).collect::<Result<Vec<_>, _>>()?;
        let token = folder.join("token");
        create_token(&token).map_err(|why| Failure::file("write", &token, &why))?;
        let ports = listeners.iter().map(|it| it.0).collect();
        Ok(Self { ports, token })
    }
}

fn create_token(file: &Path) -> std::io::Result<()> {
    if fs::metadata(file).is_ok_and(|it| it.len() > 0) {
        return Ok(());
    }
    let mut bits = [0; 32];
    File::open("/dev/urandom")?.read_exact(&mut bits)?;
    file.parent().map(fs::create_dir_all).transpose()?;
    let mut file = File::options()
        .create(true)
        .truncate(true)
        .write(true)
        .mode(0o600)
        .open(file)?;
    file.write_all(format!("cmsl_{}", blake3::Hash::from(bits).to_hex()).as_bytes())
}

impl Cluster {
    /// Registers the token, and prints how to reach the gateway.
    pub(super) fn open_gateway(&self) -> Result<(), Failure> {
        let Some((gateway, (first, others))) = self
            .gateway
            .as_ref()
            .and_then(|it| Some((it, it.ports.split_first()?)))
        else {
            return Ok(());
        };
        let file = gateway.token.to_string_lossy();
        // A folder from `--data` may have other secrets under this name.
        self.token(&["--retire"])?;
        let added = self.token(&["--allow", "*", "--from-file", &file])?;
        if !added.status.success() {
            return Err(Failure::world(
                String::from_utf8_lossy(&added.stderr).trim(),
            ));
        }
        self.token(&["--retire"])?;
        let token = fs::read_to_string(&gateway.token)
            .map_err(|why| Failure::file("read", &gateway.token, &why))?;
        let url = format!("http://127.0.0.1:{first}");
        let others = Vec::from_iter(others.iter().map(u16::to_string)).join(", ");
        say::note(
            "gateway",
            if others.is_empty() {
                url.clone()
            } else {
                format!("{url} (other hosts: {others})")
            },
        );
        say::note("token", format_args!("export TOKEN={token}"));
        say::note("try calls", format_args!("{url}/docs#token={token}"));
        say::note("status", format_args!("{url}/status#token={token}"));
        Ok(())
    }

    fn token(&self, options: &[&str]) -> Result<Output, Failure> {
        let mut command = Command::new(&self.executable);
        command
            .args(["kernel", "token", TOKEN, "--cluster", &self.named()])
            .args(options);
        command
            .output()
            .map_err(|why| Failure::file("start", &self.executable, &why))
    }
}

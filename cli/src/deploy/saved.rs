//! The machines and options of a program's last deployment, which apply when `--to` is omitted.

use super::machine::split_target;
use crate::args::Deploy;
use crate::failure::Failure;
use crate::{cache, say};
use serde::{Deserialize, Serialize};
use std::path::{Path, PathBuf};

/// The options of `cmsl deploy` that describe the deployment, as opposed to one run.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Saved {
    pub to: Vec<String>,
    pub ssh: Option<String>,
    pub port: Option<u16>,
    pub metrics: Option<String>,
    #[serde(flatten)]
    pub http: super::GatewayOptions,
    #[serde(flatten)]
    pub process: super::ProcessOptions,
    pub service: bool,
    pub arguments: Vec<String>,
    pub writable: Vec<String>,
    pub client: Option<PathBuf>,
    pub byzantine: Option<u16>,
    pub key: Option<PathBuf>,
}

impl Saved {
    /// Returns the file for the program `name`, whose source or executable is in `folder`.
    pub fn file(folder: &Path, name: &str) -> PathBuf {
        folder.join(format!(".{name}.deploy.json"))
    }

    /// Returns the options on the command line. Without `--to`, the saved ones fill the gaps.
    pub fn resolve(given: &Deploy, file: &Path) -> Result<Self, Failure> {
        let last = match given.to.is_empty() {
            true => Self::read(file)?.ok_or_else(|| {
                Failure::Usage(
                    "--to is missing, and this program has not been deployed from here before"
                        .to_owned(),
                )
            })?,
            false => Self::default(),
        };
        if given.to.is_empty() {
            say::note(
                "reusing",
                format_args!(
                    "--to {} and the options in {}",
                    last.to.join(","),
                    file.display()
                ),
            );
        }
        let list = |given: &[String], last| {
            if given.is_empty() {
                last
            } else {
                given.to_vec()
            }
        };
        let mut to = list(&given.to, last.to);
        to.retain(|target| !target.trim().is_empty());
        if to.is_empty() {
            return Err(Failure::Usage("--to names no machine".to_owned()));
        }
        Ok(Self {
            to,
            ssh: given.ssh.clone().or(last.ssh),
            port: given.port.or(last.port),
            metrics: given.metrics.clone().or(last.metrics),
            http: if given.http.gateway.is_some() || given.http.gateway_plain {
                given.http.clone()
            } else {
                let gateway_idle = given.http.gateway_idle.or(last.http.gateway_idle);
                super::GatewayOptions {
                    gateway_idle,
                    ..last.http
                }
            },
            process: given.process.or(last.process),
            service: given.service || last.service,
            arguments: list(&given.arguments, last.arguments),
            writable: list(&given.writable, last.writable),
            client: given.client.clone().or(last.client),
            byzantine: given.byzantine.or(last.byzantine),
            key: given.key.clone().or(last.key),
        })
    }

    fn read(file: &Path) -> Result<Option<Self>, Failure> {
        match std::fs::read_to_string(file) {
            Ok(text) => serde_json::from_str(text.trim_start_matches('\u{feff}'))
                .map(Some)
                .map_err(|why| {
                    Failure::world_with_help(
                        format!("cannot read {}: {why}", file.display()),
                        "pass --to and the other options again",
                    )
                }),
            Err(why) if why.kind() == std::io::ErrorKind::NotFound => Ok(None),
            Err(why) => Err(Failure::file("read", file, &why)),
        }
    }

    /// Saves the options. A failure is only a warning, because the deployment has succeeded.
    pub fn write(mut self, file: &Path) {
        for path in self.client.iter_mut().chain(&mut self.key) {
            *path = std::path::absolute(&path).unwrap_or_else(|_| path.clone());
        }
        let text =
            serde_json::to_string_pretty(&self).map_err(|why| Failure::world(why.to_string()));
        if let Err(why) = text.and_then(|text| cache::write(file, &(text + "\n"))) {
            say::warning(format_args!("the next deployment needs --to again: {why}"));
        }
    }

    /// Takes the machines in `self.to` out of the saved list.
    pub fn forget(&self, file: &Path) {
        let Ok(Some(mut last)) = Self::read(file) else {
            return;
        };
        let destination = |target: &String| split_target(target).ok().map(|it| it.0.to_owned());
        last.to.retain(|one| {
            self.to
                .iter()
                .all(|gone| destination(gone) != destination(one))
        });
        match last.to.is_empty() {
            true => drop(std::fs::remove_file(file)),
            false => last.write(file),
        }
    }
}

//! The file `cluster` of a data folder: whose the folder is.
//!
//! Text, one fact a line, and a checksum at the end. The first release had one line,
//! `cluster NUMBER host NAME`, where the number was made of the names of the program and of all
//! hosts; it is converted when it is opened.

use super::StorageError;
use crate::identity::{Facts, JoinState, Known, Secret};
use std::fmt::Write as _;

pub use crate::identity::FORMAT;

/// The file is no longer.
pub(super) const BYTES_MAX: u64 = 1 << 20;

/// The host whose a data folder is, as it is started.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeIdentity {
    /// The name of the program.
    pub program: String,
    /// The name of the host.
    pub host: String,
    /// Its number.
    pub number: u16,
    /// Where it listens.
    pub listen: String,
    /// The names of the hosts that founded its cluster, in the order of their numbers.
    pub hosts: Vec<String>,
    /// The hosts that it knows.
    pub known: Vec<Known>,
    /// The private key of the host, or of a program that has such a file.
    pub key: Option<Secret>,
    /// What admits the host that joins with such a file.
    pub invitation: Option<Secret>,
    /// The number that the first release gave such a cluster.
    pub first_format: u128,
    /// The classes of the program that wrote what that release left, by their numbers.
    pub classes: Vec<String>,
    /// Whether somebody said which program that was: otherwise it is taken for the one that is
    /// started first.
    pub is_named: bool,
}

/// What the file says.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Stored {
    pub join_state: JoinState,
    /// Where the folder was when that was written; none in the first format.
    pub place: Option<u64>,
    /// Where it was at first: a copy says the same. None in an invitation.
    pub began: Option<u64>,
}

impl NodeIdentity {
    /// The text of the file.
    pub(super) fn text(&self, stored: Stored) -> String {
        let (cluster, join_state) = match stored.join_state {
            JoinState::New => (0, "new"),
            JoinState::Bootstrap(cluster) => (cluster, "founding"),
            JoinState::Member(cluster) => (cluster, "member"),
        };
        let place = stored.place.unwrap_or(0);
        let mut text = format!(
            "format {FORMAT}\ncluster {cluster:032x}\nstanding {join_state}\nplace {place:016x}\n\
             program {}\nhost {}\n",
            self.program, self.host
        );
        for host in &self.hosts {
            let _ = writeln!(text, "of {host}");
        }
        let _ = writeln!(text, "number {}\nlisten {}", self.number, self.listen);
        if let Some(began) = stored.began {
            let _ = writeln!(text, "began {began:016x}");
        }
        self.known.iter().for_each(|host| host.write(&mut text));
        for (name, secret) in [("secret", &self.key), ("invitation", &self.invitation)] {
            if let Some(secret) = secret {
                let _ = writeln!(text, "{name} {}", secret.reveal());
            }
        }
        Facts::text(text)
    }

    /// Reads the file, which is at `path`.
    ///
    /// # Errors
    /// If it is newer than this program, damaged, or of another host.
    pub(super) fn read(&self, text: &str, path: &str) -> Result<Stored, StorageError> {
        let Some(rest) = text.strip_prefix("format ") else {
            return self.read_first_format(text, path);
        };
        let format = rest.lines().next().and_then(|format| format.parse().ok());
        if let Some(format) = format.filter(|format| *format > FORMAT) {
            return Err(StorageError::Newer {
                path: path.to_owned(),
                found: format,
                known: FORMAT,
            });
        }
        let damaged = || StorageError::damaged(path.to_owned(), 0, "it does not say whose it is");
        let (owner, stored) = Self::parse(text).ok_or_else(damaged)?;
        self.compare(path, "program", &owner.program, &self.program)?;
        self.compare(path, "host", &owner.host, &self.host)?;
        let cluster = "a cluster of the hosts";
        self.compare(
            path,
            cluster,
            &owner.hosts.join(", "),
            &self.hosts.join(", "),
        )?;
        Ok(stored)
    }

    /// What such a text says; none if it is damaged. An invitation is one, too.
    pub(super) fn parse(text: &str) -> Option<(Self, Stored)> {
        let facts = Facts::of(text)?;
        let fact = |name: &'static str| facts.one(name);
        let text = |name: &'static str| fact(name).unwrap_or_default().to_owned();
        let cluster = u128::from_str_radix(fact("cluster")?, 16).ok()?;
        let number_of = |name| fact(name).and_then(|text| u64::from_str_radix(text, 16).ok());
        let (place, began) = (number_of("place"), number_of("began"));
        let join_state = match fact("standing")? {
            "founding" => JoinState::Bootstrap(cluster),
            "member" => JoinState::Member(cluster),
            _ => return None,
        };
        let hosts: Vec<String> = facts.all("of").map(str::to_owned).collect();
        let host = text("host");
        let place_of_host = hosts.iter().position(|name| *name == host).unwrap_or(0);
        let number = match fact("number") {
            Some(number) => number.parse().ok()?,
            None => u16::try_from(place_of_host).ok()?,
        };
        let owner = Self {
            program: text("program"),
            host,
            number,
            listen: text("listen"),
            hosts,
            known: facts.hosts()?,
            key: facts.secret("secret").ok()?,
            invitation: facts.secret("invitation").ok()?,
            first_format: 0,
            classes: Vec::new(),
            is_named: false,
        };
        let stored = Stored {
            join_state,
            place,
            began,
        };
        Some((owner, stored))
    }

    fn compare(
        &self,
        path: &str,
        what: &str,
        found: &str,
        expected: &str,
    ) -> Result<(), StorageError> {
        if found == expected {
            return Ok(());
        }
        Err(StorageError::WrongOwner {
            path: path.to_owned(),
            found: format!("{what} {found}"),
            expected: format!("{what} {expected}"),
        })
    }

    fn read_first_format(&self, text: &str, path: &str) -> Result<Stored, StorageError> {
        let cluster = self.first_format;
        let expected = format!("cluster {cluster:032x} host {}", self.host);
        if text.trim_end_matches('\n') != expected {
            return Err(StorageError::WrongOwner {
                path: path.to_owned(),
                found: text.trim_end().chars().take(200).collect(),
                expected,
            });
        }
        // What the first release had begun to write it voted on.
        Ok(Stored {
            join_state: JoinState::Member(cluster),
            place: None,
            began: None,
        })
    }
}

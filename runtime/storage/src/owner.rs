//! The `cluster` file of a data folder, which identifies the folder's owner.
//!
//! It is a text file with one field per line and a checksum at the end. The first release, 0.1.0,
//! wrote a single line, `cluster NUMBER host NAME`, where the number was derived from the names of
//! the program and of all hosts. Such a file is converted when the folder is opened.
//!
//! An *invitation*, which admits a new host to a cluster, has the same format. A folder's
//! *fingerprint* is a hash that differs between the folder and its copies.

use super::StorageError;
use cmsl_base::identity::{
    Facts, JoinState, Known, READ_ONLY, Secret, Trust, VERSION_MAX, VERSION_MIN,
};
use std::fmt::Write as _;

/// Maximum size of the file, in bytes.
pub(crate) const BYTES_MAX: u64 = 1 << 20;

/// The identity of the host that owns a data folder, as configured at startup.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeIdentity {
    /// The format of the file. For a data folder, it is the finalized cluster version.
    pub version: u16,
    /// The name of the program.
    pub program: String,
    /// The name of the host.
    pub host: String,
    /// The number of the host.
    pub number: u16,
    /// The host's listen address.
    pub listen: String,
    /// The names of the hosts that bootstrapped the cluster, ordered by host number.
    pub hosts: Vec<String>,
    /// The hosts known to this host.
    pub known: Vec<Known>,
    /// The private key of the host, or of a client program that uses a file of this format.
    pub key: Option<Secret>,
    /// Whether the host was last started with a shared secret, from which `key` is derived.
    pub has_secret: bool,
    /// The secret that admits a new host, if the file is an invitation.
    pub invitation: Option<Secret>,
    /// Whether the file is that of a client that may only read.
    pub is_read_only: bool,
    /// `None` unless the host belongs to a Byzantine cluster.
    pub byzantine: Option<Trust>,
    /// The cluster id that the first release would have derived for this configuration.
    pub first_format: u128,
    /// The classes of the program that wrote the folder under the first release, ordered by class
    /// number.
    pub classes: Vec<String>,
    /// Whether the operator specified the program that `classes` describes. Otherwise the first
    /// program started on the folder is assumed to have written it.
    pub is_named: bool,
}

/// The fields of the file other than the node identity.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Stored {
    pub join_state: JoinState,
    /// Fingerprint of the folder when the file was written. `None` in the first format.
    pub fingerprint: Option<u64>,
    /// The folder's original fingerprint, which copies keep. `None` in an invitation.
    pub began: Option<u64>,
}

impl Stored {
    /// Returns the join state of a host that finds these fields in a folder with this fingerprint.
    /// A copy made during bootstrap counts as new, because the host may have voted since the copy
    /// was made.
    pub fn join_state_in(self, fingerprint: u64) -> JoinState {
        match self.join_state {
            JoinState::Bootstrap(_) if self.fingerprint != Some(fingerprint) => JoinState::New,
            JoinState::New | JoinState::Bootstrap(_) | JoinState::Member(_) => self.join_state,
        }
    }
}

impl NodeIdentity {
    /// Returns the contents of the file.
    pub(crate) fn text(&self, stored: Stored) -> String {
        let (cluster, join_state) = match stored.join_state {
            JoinState::New => (0, "new"),
            JoinState::Bootstrap(cluster) => (cluster, "founding"),
            JoinState::Member(cluster) => (cluster, "member"),
        };
        let fingerprint = stored.fingerprint.unwrap_or(0);
        let mut text = format!(
            "format {}\ncluster {cluster:032x}\nstanding {join_state}\nplace {fingerprint:016x}\n\
             program {}\nhost {}\n",
            self.version, self.program, self.host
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
        if self.has_secret {
            text.push_str("derived yes\n");
        }
        if self.is_read_only {
            let _ = writeln!(text, "rights {READ_ONLY}");
        }
        self.byzantine
            .iter()
            .for_each(|trust| trust.write(&mut text));
        Facts::text(text)
    }

    /// Parses the contents of the file and checks that it belongs to this host. `path` is used in
    /// errors.
    ///
    /// # Errors
    /// Fails if the file has a newer format, is damaged, or belongs to another host.
    pub(crate) fn read(&self, text: &str, path: &str) -> Result<Stored, StorageError> {
        let Some(rest) = text.strip_prefix("format ") else {
            return self.read_first_format(text, path);
        };
        let format = rest.lines().next().and_then(|format| format.parse().ok());
        if let Some(format) = format.filter(|format| *format > VERSION_MAX.into()) {
            return Err(StorageError::Newer {
                path: path.to_owned(),
                found: format,
                known: VERSION_MAX.into(),
            });
        }
        let damaged = || {
            StorageError::damaged(
                path.to_owned(),
                0,
                "the file does not contain a valid node identity",
            )
        };
        let (owner, stored) = Self::parse(text).ok_or_else(damaged)?;
        self.compare(path, "program", &owner.program, &self.program)?;
        self.compare(path, "host", &owner.host, &self.host)?;
        let kind = |it: &Self| {
            if it.byzantine.is_some() {
                "Byzantine"
            } else {
                "ordinary"
            }
        };
        self.compare(path, "a cluster that is", kind(&owner), kind(self))?;
        let cluster = "a cluster of the hosts";
        self.compare(
            path,
            cluster,
            &owner.hosts.join(", "),
            &self.hosts.join(", "),
        )?;
        if self.byzantine.is_none() {
            let (found, expected) = (owner.number.to_string(), self.number.to_string());
            self.compare(path, "host number", &found, &expected)?;
        }
        Ok(stored)
    }

    /// Parses a `cluster` file or an invitation. Returns `None` if it is damaged.
    pub(crate) fn parse(text: &str) -> Option<(Self, Stored)> {
        let facts = Facts::of(text)?;
        let fact = |name: &'static str| facts.one(name);
        let text = |name: &'static str| fact(name).unwrap_or_default().to_owned();
        let cluster = u128::from_str_radix(fact("cluster")?, 16).ok()?;
        let number_of = |name| fact(name).and_then(|text| u64::from_str_radix(text, 16).ok());
        let (fingerprint, began) = (number_of("place"), number_of("began"));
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
            version: VERSION_MIN.max(fact("format")?.parse().ok()?),
            has_secret: fact("derived").is_some(),
            is_read_only: facts.is_read_only(),
            program: text("program"),
            host,
            number,
            listen: text("listen"),
            hosts,
            known: facts.hosts()?,
            key: facts.secret("secret").ok()?,
            invitation: facts.secret("invitation").ok()?,
            byzantine: Trust::read(facts)?,
            first_format: 0,
            classes: Vec::new(),
            is_named: false,
        };
        let stored = Stored {
            join_state,
            fingerprint,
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
        // A host of the first release could vote as soon as it had started writing the folder, so
        // treat it as a member of the cluster.
        Ok(Stored {
            join_state: JoinState::Member(cluster),
            fingerprint: None,
            began: None,
        })
    }
}

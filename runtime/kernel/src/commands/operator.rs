//! The commands that need the operator key of a Byzantine cluster, and the files that hold its keys.
//!
//! The operator's key file also holds the latest configuration, so it is all that these commands need
//! in order to find the cluster.

use std::fs;
use std::io::Write as _;
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::Path;

use super::CommandError;
use cmsl_base::identity::{Secret, SignedConfiguration, Trust, read_keys};
use cmsl_client::Client;
use cmsl_client::contact::Contact;

/// The contents of an operator's key file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Operator {
    /// The private operator key.
    pub key: Secret,
    /// The latest configuration of the key's cluster, or `None` if it has no cluster yet.
    pub configuration: Option<SignedConfiguration>,
}

impl Operator {
    /// Reads the file that `kernel keygen` wrote.
    ///
    /// # Errors
    /// Returns a one-line message if it is unreadable, or is another kind of file.
    pub fn read(path: &Path) -> Result<Self, String> {
        match read_keys(path, "kernel keygen FILE")? {
            (Some(key), _, Some(trust)) if key.public() == trust.operator => Ok(Self {
                key,
                configuration: trust.configuration,
            }),
            _ => Err(format!(
                "{} is not an operator key; pass the file that `kernel keygen` wrote. A client's \
                 key belongs in CMSL_CLUSTER, or after `cmsl status --cluster`",
                path.display()
            )),
        }
    }

    /// Returns the contact of the key's cluster.
    ///
    /// # Errors
    /// Fails if the key has no cluster yet.
    pub fn contact(&self) -> Result<Contact, CommandError> {
        let configuration = self
            .configuration
            .clone()
            .ok_or(CommandError::NotConfigured)?;
        Ok(Contact::byzantine(self.key.clone(), configuration))
    }

    /// Returns the contents of the key file.
    #[must_use]
    pub fn text(&self) -> String {
        let operator = self.key.public();
        let unused = Trust {
            operator,
            tolerance: 0,
            configuration: None,
        };
        let trust = self.configuration.clone().map(|it| Trust::of(operator, it));
        trust.unwrap_or(unused).key_file(&self.key)
    }

    /// Registers a key for a client, and returns the contents of its key file.
    ///
    /// # Errors
    /// Fails if the cluster is unreachable or rejects the request.
    pub fn admit(&self, name: &str, key: &Secret) -> Result<String, CommandError> {
        let latest = self.ask(|client| client.admit(name, key.public()))?;
        Ok(Trust::of(self.key.public(), latest).key_file(key))
    }

    /// Revokes the key of a client.
    ///
    /// # Errors
    /// Fails if the cluster is unreachable or rejects the request.
    pub fn remove(&self, name: &str) -> Result<(), CommandError> {
        self.ask(|client| client.remove_host(name)).map(drop)
    }

    /// Sends a request to the directory, and returns the latest configuration.
    pub(super) fn ask(
        &self,
        question: impl FnOnce(&mut Client) -> Result<(), cmsl_client::CallError>,
    ) -> Result<SignedConfiguration, CommandError> {
        latest(&self.contact()?, question)
    }
}

fn latest(
    contact: &Contact,
    question: impl FnOnce(&mut Client) -> Result<(), cmsl_client::CallError>,
) -> Result<SignedConfiguration, CommandError> {
    let connector = contact.connector();
    let latest = connector.with(|client| question(client).map(|()| client.configuration()));
    latest
        .map_err(CommandError::Call)?
        .ok_or(CommandError::NotConfigured)
}

/// Creates an operator key in a new file, and returns its public key.
///
/// # Errors
/// Fails if the file exists or cannot be written.
pub fn keygen(path: &Path) -> Result<String, CommandError> {
    let operator = Operator {
        key: Secret::generate().map_err(CommandError::NoRandomness)?,
        configuration: None,
    };
    write_new(path, &operator.text()).map_err(|why| CommandError::File(path.to_owned(), why))?;
    Ok(operator.key.public().to_string())
}

/// Updates the hosts, or the configuration, in the key file of a client or of the operator.
///
/// # Errors
/// Fails if too few of the hosts in the file answer, or the file cannot be replaced.
pub fn renew(path: &Path) -> Result<String, CommandError> {
    let keys = read_keys(path, "kernel invite --client NAME").map_err(CommandError::Refused)?;
    if keys.2.is_none() {
        return super::keys::renew_hosts(path);
    }
    let (
        Some(key),
        _,
        Some(Trust {
            operator,
            configuration: Some(known),
            ..
        }),
    ) = keys
    else {
        return Err(CommandError::NotConfigured);
    };
    let latest = latest(&Contact::byzantine(key.clone(), known), |_| Ok(()))?;
    let epoch = latest.configuration.epoch;
    replace(path, &Trust::of(operator, latest).key_file(&key))?;
    Ok(format!("{} has configuration {epoch}", path.display()))
}

/// Writes a file that only its owner can read. Fails if it exists.
fn write_new(path: &Path, text: &str) -> std::io::Result<()> {
    let mut file = fs::OpenOptions::new()
        .write(true)
        .create_new(true)
        .mode(0o600)
        .open(path)?;
    file.write_all(text.as_bytes())?;
    file.sync_all()
}

/// Replaces a key file atomically. A symbolic link keeps pointing to it.
pub(super) fn replace(path: &Path, text: &str) -> Result<(), CommandError> {
    let replaced = fs::canonicalize(path).and_then(|path| {
        let temporary = path.with_added_extension("new");
        let _ = fs::remove_file(&temporary);
        write_new(&temporary, text)?;
        fs::rename(&temporary, &path)
    });
    replaced.map_err(|why| CommandError::File(path.to_owned(), why))
}

//! The fields that the files of a Byzantine cluster have in addition to those of an ordinary one:
//! the data folder of a host, the operator's key file and the key files of clients.

use std::fmt::Write as _;
use std::path::Path;

use super::{
    Facts, Known, PublicKey, Secret, SignedConfiguration, VERSION_MAX, VERSION_MIN, read_key_file,
};

/// The root of trust in a Byzantine cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Trust {
    /// The public operator key.
    pub operator: PublicKey,
    /// Number of hosts that may be faulty. It is 0 in an operator's file that has no cluster yet.
    pub tolerance: u16,
    /// For a host, the configuration with which it joined. For a key file, the latest one that was
    /// known when it was written. `None` until `kernel configure` has run.
    pub configuration: Option<SignedConfiguration>,
}

impl Trust {
    /// Returns the fields for a file whose configuration is known.
    #[must_use]
    pub fn of(operator: PublicKey, signed: SignedConfiguration) -> Self {
        Self {
            operator,
            tolerance: signed.configuration.tolerance,
            configuration: Some(signed),
        }
    }

    /// Reads the fields. Returns `Some(None)` for a file of an ordinary cluster, and `None` if a
    /// field is malformed or the configuration is not signed by the operator.
    #[must_use]
    pub fn read(facts: Facts<'_>) -> Option<Option<Self>> {
        let Some(operator) = facts.one("operator") else {
            return Some(None);
        };
        let operator = operator.parse().ok()?;
        let configuration = facts
            .one("configuration")
            .map(str::parse::<SignedConfiguration>);
        let configuration = configuration.transpose().ok()?;
        let is_signed = configuration
            .as_ref()
            .is_none_or(|it| it.is_signed_by(operator));
        is_signed.then_some(Some(Self {
            operator,
            tolerance: facts.one("byzantine")?.parse().ok()?,
            configuration,
        }))
    }

    /// Appends the fields.
    pub fn write(&self, facts: &mut String) {
        let _ = writeln!(
            facts,
            "operator {}\nbyzantine {}",
            self.operator, self.tolerance
        );
        if let Some(configuration) = &self.configuration {
            let _ = writeln!(facts, "configuration {configuration}");
        }
    }

    /// Returns the contents of the key file of the operator or of a client.
    #[must_use]
    pub fn key_file(&self, key: &Secret) -> String {
        let mut facts = format!("format {VERSION_MIN}\nsecret {}\n", key.reveal());
        self.write(&mut facts);
        Facts::text(facts)
    }
}

/// The secret key in a key file, the hosts that it lists, and its root of trust.
pub type Keys = (Option<Secret>, Vec<Known>, Option<Trust>);

/// Reads the key file of a client or of an operator. `command` is the command that writes it.
///
/// # Errors
/// Returns a one-line description of the problem with the file.
pub fn read_keys(path: &Path, command: &str) -> Result<Keys, String> {
    let shown = path.display();
    let text = read_key_file(path, command)?;
    let none = || format!("{shown} was not written by `{command}`");
    let facts = Facts::of(&text).ok_or_else(none)?;
    if let Some(format) = facts.newer() {
        return Err(format!(
            "{shown} has format {format}, but this program supports formats up to {VERSION_MAX}; \
             rebuild it with a later release"
        ));
    }
    if facts.one("invitation").is_some() {
        return Err(format!(
            "{shown} is a host invitation for `kernel join`; create a key file for a program \
             with `kernel invite --client NAME`"
        ));
    }
    let key = facts.secret("secret").map_err(|_| none())?;
    let (hosts, trust) = facts.hosts().zip(Trust::read(facts)).ok_or_else(none)?;
    Ok((key, hosts, trust))
}

//! Reads and writes the files that hold a node identity: the `cluster` file of a data folder, and the
//! invitations that admit new hosts.

use super::OWNER_FILE;
use crate::StorageError;
use crate::owner::{self, NodeIdentity, Stored};
use cmsl_base::identity::{Facts, JoinState, VERSION_MAX, read_key_file};
use std::fs::{self, File};
use std::io::{self, Read as _};
use std::path::Path;

/// Reads an invitation. Returns the invited host and the id of its cluster.
///
/// # Errors
/// Returns a one-line description of the problem with the file.
pub fn read_invitation(path: &Path) -> Result<(NodeIdentity, u128), String> {
    let shown = path.display().to_string();
    let text = read_key_file(path, "kernel invite NAME")?;
    if let Some(found) = Facts::of(&text).and_then(Facts::newer) {
        let (path, known) = (shown, VERSION_MAX.into());
        return Err(StorageError::Newer { path, found, known }.to_string());
    }
    match NodeIdentity::parse(&text)
        .map(|(node_identity, stored)| (node_identity, stored.join_state))
    {
        Some((node_identity, JoinState::Member(cluster))) => Ok((node_identity, cluster)),
        Some(_) | None => Err(format!("{shown} is not an invitation")),
    }
}

/// Reads a host's identity and join state from a `cluster` file or an invitation. Returns `None` if
/// the file does not exist.
///
/// # Errors
/// Fails if the file cannot be read or parsed.
pub fn owner_file(path: &Path) -> Result<Option<(NodeIdentity, JoinState)>, StorageError> {
    let shown = path.display().to_string();
    let text = match fs::read_to_string(path) {
        Ok(text) => text,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        Err(error) => return Err(StorageError::io("read", shown, &error)),
    };
    if let Some(found) = Facts::of(&text).and_then(Facts::newer) {
        let (path, known) = (shown, VERSION_MAX.into());
        return Err(StorageError::Newer { path, found, known });
    }
    match NodeIdentity::parse(&text) {
        Some((node_identity, stored)) => Ok(Some((node_identity, stored.join_state))),
        None => Err(StorageError::damaged(
            shown,
            0,
            "the file does not contain a valid node identity",
        )),
    }
}

/// Returns the text of an invitation, which initialises the data folder of a new host of the
/// cluster.
#[must_use]
pub fn invitation(node_identity: &NodeIdentity, cluster: u128) -> String {
    let join_state = JoinState::Member(cluster);
    node_identity.text(Stored {
        join_state,
        fingerprint: None,
        began: None,
    })
}

/// Returns the format that the `cluster` file names, or 0 if there is none.
pub(super) fn stored_format(folder: &Path) -> u16 {
    let text = fs::read_to_string(folder.join(OWNER_FILE)).unwrap_or_default();
    let format = Facts::of(&text).and_then(|facts| facts.one("format")?.parse().ok());
    format.unwrap_or(0)
}

/// Reads the `cluster` file and checks it against `node_identity`. Returns `None` for a new folder.
pub(super) fn read_owner(
    folder: &Path,
    node_identity: &NodeIdentity,
    has_logs: bool,
) -> Result<Option<Stored>, StorageError> {
    let path = folder.join(OWNER_FILE);
    let shown = path.display().to_string();
    let file = match File::open(&path) {
        Ok(file) => file,
        Err(error) if error.kind() == io::ErrorKind::NotFound && !has_logs => return Ok(None),
        Err(error) if error.kind() == io::ErrorKind::NotFound => {
            return Err(StorageError::damaged(shown, 0, "the file is missing"));
        }
        Err(error) => return Err(StorageError::io("open", shown, &error)),
    };
    let mut text = String::new();
    match file.take(owner::BYTES_MAX).read_to_string(&mut text) {
        Ok(_) => node_identity.read(&text, &shown).map(Some),
        Err(error) if error.kind() == io::ErrorKind::InvalidData => Err(StorageError::damaged(
            shown,
            0,
            "the file is not valid UTF-8",
        )),
        Err(error) => Err(StorageError::io("read", shown, &error)),
    }
}

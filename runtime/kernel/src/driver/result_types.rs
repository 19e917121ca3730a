//! Notes in the gateway's record that a host has missed versions of the program.
//!
//! Under cluster version 3, servers store results without their types, and the gateway of each host records
//! the types instead. That record is incomplete if the host has joined the cluster later, or if its program
//! was edited in the upgrade from release 0.3.0, which kept no record.

use super::start::is_set;
use crate::gateway::ExposedMethods;
use crate::host::code_of;
use cmsl_base::identity::WAITING_VERSION;
use cmsl_object::Program;
use cmsl_storage::{Folder, StorageError};

/// Whether the operator has declared that all stored results have the types of this program.
pub(super) fn are_declared_same() -> bool {
    is_set("CMSL_SAME_RESULT_TYPES")
}

/// Must be called before the host records `program` in its folder.
pub(super) fn note_missed_versions(
    folder: &Folder,
    program: &Program,
    is_joining: bool,
) -> Result<(), StorageError> {
    let (record, programs) = (folder.exposed_methods()?, folder.programs()?);
    if are_declared_same() {
        return match record.strip_prefix(ExposedMethods::INCOMPLETE) {
            Some(rest) => folder.record_exposed_methods(rest),
            None => Ok(()),
        };
    }
    let is_edited =
        !programs.is_empty() && !programs.contains(&code_of(program.fingerprint, program.classes));
    if record.is_empty() && folder.version() < WAITING_VERSION && (is_edited || is_joining) {
        folder.record_exposed_methods(ExposedMethods::INCOMPLETE)?;
    }
    Ok(())
}

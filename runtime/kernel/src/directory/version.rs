//! The directory's record of the cluster version. `host::version` describes how it rises.

use super::{Change, Directory};
use cmsl_base::identity::{VERSION_MAX, VERSION_MIN};
use cmsl_base::wire_struct;
use cmsl_client::call::directory::DirectoryReply;

/// Both numbers are 0 until a version above `VERSION_MIN` is finalized.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ClusterVersion {
    /// The version that every host must support.
    pub finalized: u16,
    /// The version that every host has stored, and whose formats are in use.
    pub active: u16,
}

impl Directory {
    pub(super) fn finalize(&self, finalized: u16) -> (DirectoryReply, Change) {
        if finalized > VERSION_MAX {
            let why =
                format!("the directory's leader does not support cluster version {finalized}");
            return (DirectoryReply::Invalid(why), Change::default());
        }
        let version = self.live.version;
        let is_later = finalized > version.finalized.max(VERSION_MIN);
        change(is_later.then_some(ClusterVersion {
            finalized,
            ..version
        }))
    }

    pub(super) fn activate(&self, active: u16) -> (DirectoryReply, Change) {
        let version = self.live.version;
        let is_due = version.active < active && active <= version.finalized;
        change(is_due.then_some(ClusterVersion { active, ..version }))
    }
}

fn change(version: Option<ClusterVersion>) -> (DirectoryReply, Change) {
    let change = Change {
        version,
        ..Change::default()
    };
    (DirectoryReply::Done, change)
}

wire_struct!(ClusterVersion, 4, { finalized, active }, check "the cluster version": |it| it.active <= it.finalized);

//! The status of the data in blob stores.

use super::{Availability, ClusterStatus, HostStatus, ServerView, size_text};
use cmsl_base::identity::{HostId, ServerId};
use cmsl_base::json::Json;
use cmsl_base::{wire_enum, wire_struct};
use std::fmt::Write as _;

/// The content and the redundancy of a blob store.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StoreStatus {
    /// The number of data fragments in a stripe.
    pub data_fragments: u32,
    /// The number of check fragments in a stripe.
    pub check_fragments: u32,
    /// The number of blobs.
    pub blobs: u64,
    /// The sum of their sizes.
    pub bytes: u64,
    /// The number of further hosts whose loss all data survives.
    pub survives: u32,
    /// The number of stripes that have too few fragments on reachable hosts.
    pub unreadable_stripes: u64,
    /// The number of fragments that have yet to be rebuilt or moved.
    pub pending_fragments: u64,
    /// The number of fragments that the current rebuild has finished.
    pub rebuilt_fragments: u64,
    /// The hosts whose fragments count towards `survives`.
    pub holders: Vec<HostId>,
}

/// A host's report on one blob store.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StoreReport {
    /// The store.
    pub server: ServerId,
    /// `None` unless the host has a replica of the store's map.
    pub status: Option<StoreStatus>,
    /// The host's progress with its own fragments.
    pub care: Care,
}

/// A host's progress with the fragments of one store since the host started.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Care {
    /// It has not compared its files with the map yet, so some of them may be missing.
    #[default]
    Checking,
    /// It is due to receive fragments that stripes lack.
    Rebuilding,
    /// It has caught up.
    Done,
}

/// Adds the state of the data to the view of a blob store, and lowers its tolerance to that of the data.
pub(super) fn judge(view: &mut ServerView, reports: &[(HostId, &HostStatus)]) {
    let report = |host: HostId| {
        let (_, report) = reports.iter().find(|(id, _)| *id == host)?;
        Some(
            report
                .stores
                .iter()
                .find(|it| it.server == view.about.server),
        )
    };
    let newest = view
        .replicas
        .iter()
        .max_by_key(|(host, it)| (view.leader == Some(*host), it.issued));
    let Some(mut store) = newest.and_then(|(host, _)| report(*host)??.status.clone()) else {
        return;
    };
    let is_checked = |own: Option<&StoreReport>| own.is_none_or(|it| it.care != Care::Checking);
    for doubtful in store
        .holders
        .extract_if(.., |host| !report(*host).is_some_and(is_checked))
    {
        store.survives = store.survives.saturating_sub(1);
        if !view.missing.contains(&doubtful) {
            view.missing.push(doubtful);
        }
    }
    view.effective_tolerance = view.effective_tolerance.min(store.survives);
    view.store = Some(store);
}

impl ClusterStatus {
    /// Describes the fragments that a host must check or receive before another host may stop.
    pub(super) fn awaits_fragments(&self, host: HostId) -> Option<String> {
        self.answer(host)?.stores.iter().find_map(|(server, care)| {
            let view = self.server(*server)?;
            let title = (view.availability != Availability::Unavailable).then(|| view.title())?;
            match care {
                Care::Checking => Some(format!("it has not checked its fragments of {title} yet")),
                Care::Rebuilding => Some(format!("its fragments of {title} are being rebuilt")),
                Care::Done => None,
            }
        })
    }
}

impl StoreStatus {
    /// Returns the lines of `status` about the data.
    pub(super) fn to_text(&self) -> String {
        let plural =
            |count: u64, one, many| format!("{count} {}", if count == 1 { one } else { many });
        let (data, check) = (self.data_fragments, self.check_fragments);
        let (blobs, size) = (plural(self.blobs, "blob", "blobs"), size_text(self.bytes));
        let mut text = format!("    {blobs} with {size} at {data}+{check}; ");
        let _ = match self.unreadable_stripes {
            0 => writeln!(
                text,
                "the data survives {}",
                plural(self.survives.into(), "more lost host", "more lost hosts")
            ),
            count => writeln!(
                text,
                "{} cannot be read",
                plural(count, "stripe", "stripes")
            ),
        };
        if self.pending_fragments > 0 {
            let (done, all) = (
                self.rebuilt_fragments,
                self.rebuilt_fragments + self.pending_fragments,
            );
            let _ = writeln!(
                text,
                "    rebuilt {done} of {} ({}%)",
                plural(all, "fragment", "fragments"),
                done * 100 / all
            );
        }
        text
    }

    pub(super) fn to_json(&self) -> Json {
        Json::object([
            ("data_fragments", self.data_fragments.into()),
            ("check_fragments", self.check_fragments.into()),
            ("blobs", self.blobs.into()),
            ("bytes", self.bytes.into()),
            ("survives", self.survives.into()),
            ("unreadable_stripes", self.unreadable_stripes.into()),
            ("pending_fragments", self.pending_fragments.into()),
            ("rebuilt_fragments", self.rebuilt_fragments.into()),
        ])
    }
}

wire_struct!(StoreReport, 10, { server, status, care });
wire_struct!(StoreStatus, 53, {
    data_fragments, check_fragments, survives, blobs, bytes, unreadable_stripes, pending_fragments,
    rebuilt_fragments, holders,
});
wire_enum!(Care, 1, "care of a blob store" {
    0 => Checking,
    1 => Rebuilding,
    2 => Done,
});

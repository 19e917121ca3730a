//! The directory's rules for blob stores, which keep fragments on all hosts.

use super::{Catalogue, Directory, Entry, Members};
use cmsl_base::identity::{HostId, Reads, Replication};
use cmsl_client::blob::{DATA_MAX, Layout};
use cmsl_client::call::directory::{DirectoryReply, Model, ServerSpec};
use cmsl_object::layout_of;

impl Entry {
    /// Returns the layout if the server is a blob store.
    #[must_use]
    pub fn layout(&self) -> Option<Layout> {
        layout_of(&self.args, self.tolerance)
    }
}

/// Refuses a new blob store if a stripe would not fit on the hosts.
pub(super) fn check_width(spec: &ServerSpec, hosts: usize) -> Result<(), DirectoryReply> {
    let layout = layout_of(&spec.args, spec.tolerance).filter(|it| it.width() > hosts);
    layout.map_or(Ok(()), |it @ Layout { data, check, .. }| {
        Err(DirectoryReply::Exhausted(format!(
            "server blob_store: {data} data and {check} check fragments need {} hosts, {hosts} available",
            it.width()
        )))
    })
}

impl Directory {
    /// Refuses a new blob store with properties that its map cannot have.
    pub(super) fn check_store(&self, spec: &ServerSpec) -> Result<(), DirectoryReply> {
        let Some(layout) = layout_of(&spec.args, spec.tolerance) else {
            return Ok(());
        };
        let why = if self.shared().operator.is_some() || spec.model == Model::Byzantine {
            "a blob store cannot tolerate Byzantine faults; use an ordinary cluster and `model crash`".to_owned()
        } else if spec.protocol != Replication::default()
            || spec.reads != Reads::Latest
            || !spec.durable
        {
            "a blob store must be durable, and have the default protocol and `reads latest`"
                .to_owned()
        } else if !(1..=DATA_MAX).contains(&layout.data) {
            format!("a stripe must have 1 to {DATA_MAX} data fragments")
        } else if !layout.is_valid() {
            format!("a blob store cannot have tolerance {}", spec.tolerance)
        } else {
            return Ok(());
        };
        Err(DirectoryReply::Invalid(format!("server blob_store: {why}")))
    }
}

impl Catalogue {
    /// Refuses to remove a host if a stripe of some store would not fit on the others.
    pub(crate) fn check_stores_without(
        &self,
        host: HostId,
        name: &str,
        members: &Members,
    ) -> Result<(), DirectoryReply> {
        if !members.joined().any(|(id, _)| id == host) {
            return Ok(());
        }
        let others = members
            .joined()
            .filter(|(id, it)| *id != host && !it.leaves)
            .count();
        let widths = self
            .entries()
            .filter_map(|it| Some((it.id, it.layout()?.width())));
        match widths.max_by_key(|(_, width)| *width) {
            Some((server, width)) if width > others => Err(DirectoryReply::Exhausted(format!(
                "{server} (blob_store) needs {width} hosts, and only {others} would remain without {name}; add a host \
                 with `invite` first"
            ))),
            Some(_) | None => Ok(()),
        }
    }
}

//! The choice of the servers that a backup includes.

use super::Failed;
use crate::directory::{Catalogue, Entry};
use cmsl_base::identity::ServerId;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// Each word selects durable servers by name or, failing that, by class or number. The default is all of them.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Selection {
    /// The servers to include. Empty means all.
    pub only: Vec<String>,
    /// The servers to leave out of those.
    pub except: Vec<String>,
    /// Whether the words also select servers that are not durable, and a partition stands for all.
    pub is_for_dump: bool,
}

impl Selection {
    pub(super) fn among(&self, catalogue: &Catalogue) -> Result<Vec<Arc<Entry>>, Failed> {
        let all = catalogue
            .entries()
            .filter(|it| it.durable || self.is_for_dump);
        let mut all = Vec::from_iter(all.cloned());
        let (only, except) = (
            self.matching(catalogue, &all, &self.only)?,
            self.matching(catalogue, &all, &self.except)?,
        );
        all.retain(|it| (only.is_empty() || only.contains(&it.id)) && !except.contains(&it.id));
        if all.is_empty() && !except.is_empty() {
            return Err(Failed::new("--except leaves no server"));
        }
        Ok(all)
    }

    /// A name selects all partitions of a keyed server, and a number only one.
    fn matching(
        &self,
        catalogue: &Catalogue,
        all: &[Arc<Entry>],
        words: &[String],
    ) -> Result<BTreeSet<ServerId>, Failed> {
        let mut servers = BTreeSet::new();
        for word in words {
            let mut found = Vec::from_iter(all.iter().filter(|it| it.name.as_ref() == Some(word)));
            servers.extend(
                catalogue.with_all_partitions(&Vec::from_iter(found.iter().map(|it| it.id))),
            );
            if found.is_empty() {
                found.extend(
                    all.iter()
                        .filter(|it| it.class == *word || word.parse() == Ok(it.id.0)),
                );
            }
            if found.is_empty() {
                let kind = if self.is_for_dump { "" } else { "durable " };
                return Err(Failed::new(format_args!(
                    "there is no {kind}server with the name or class {word}"
                )));
            }
            servers.extend(found.iter().map(|it| it.id));
        }
        if self.is_for_dump {
            servers.extend(catalogue.with_all_partitions(&Vec::from_iter(servers.iter().copied())));
        }
        Ok(servers)
    }
}

/// Describes each keyed server of which `entries` have only some partitions.
pub(super) fn missing_partitions<'a>(entries: impl Iterator<Item = &'a Entry>) -> Vec<String> {
    let mut present = BTreeMap::new();
    for (entry, partitions) in entries.filter_map(|it| Some((it, it.partitions()?))) {
        present
            .entry(partitions.first())
            .or_insert((entry, partitions.count()))
            .1 -= 1;
    }
    let incomplete = present.into_values().filter(|(_, missing)| *missing > 0);
    Vec::from_iter(incomplete.map(|(entry, missing)| {
        format!(
            "the backup lacks {missing} of the partitions of {}. After a restore, calls to their keys \
             fail, and the other keys can be read and changed",
            title(entry)
        )
    }))
}

/// Names a server in a message.
pub(crate) fn title(entry: &Entry) -> String {
    match &entry.name {
        _ if entry.id == ServerId::DIRECTORY => "the directory".to_owned(),
        Some(name) => format!("{} \"{name}\" ({})", entry.class, entry.id),
        None => format!("{} ({})", entry.class, entry.id),
    }
}

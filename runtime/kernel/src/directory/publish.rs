//! The last step of `kernel load`, which makes its servers permanent and gives them their names.
//!
//! Until then they have no names, so no program can find them. They also belong to the command's session, so
//! they are deleted if the command dies.

use super::{Change, Directory, Entry, invalid};
use cmsl_base::identity::ServerId;
use cmsl_client::call::directory::{DirectoryReply, ServerSpec};
use std::collections::BTreeSet;
use std::sync::Arc;

impl Directory {
    /// Publishes all of the servers, each with all its partitions, or none.
    pub(super) fn publish(
        &self,
        servers: &[(ServerId, Option<String>)],
    ) -> Result<Change, DirectoryReply> {
        let (mut change, mut groups, mut names) =
            (Change::default(), BTreeSet::new(), BTreeSet::new());
        for (server, name) in servers {
            let entry = self.live.entry(*server).filter(|it| it.owner.is_some());
            let Some(entry) = entry.filter(|it| groups.insert(it.group())) else {
                return invalid(format!("{server} is not being loaded"));
            };
            let spec = ServerSpec {
                class: entry.class.clone(),
                name: name.clone(),
                ..ServerSpec::default()
            };
            self.check_name(&spec, self.class_of(&spec)?)?;
            if let Some(name) = name
                && !names.insert((&entry.class, name))
            {
                return invalid(format!("several servers cannot share the name \"{name}\""));
            }
            for id in self.live.with_all_partitions(&[*server]) {
                let Some(entry) = self.live.entry(id) else {
                    return invalid(format!("{id} is not being loaded"));
                };
                change.end.push(id);
                change.begin.push(Arc::new(Entry {
                    name: name.clone(),
                    owner: None,
                    ..Entry::clone(entry)
                }));
            }
        }
        Ok(change)
    }
}

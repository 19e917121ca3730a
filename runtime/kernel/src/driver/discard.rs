//! Deletes the folders of replicas that have moved to other hosts.

use super::effects::CLOSING;
use super::{Core, Driver};
use cmsl_base::identity::ServerId;
use cmsl_storage::log_name;
use std::sync::Arc;

impl Core {
    /// Whether a replica's store cannot be opened yet, because it is being closed or deleted.
    pub(super) fn is_folder_busy(&self, server: ServerId) -> bool {
        self.closing.contains(&server) || self.discarding.contains(&server)
    }
}

impl Driver {
    pub(super) fn discard(self: &Arc<Self>, core: &mut Core, servers: Vec<ServerId>) {
        core.discarding.extend(&servers);
        let driver = Arc::clone(self);
        self.in_background(move || {
            for server in servers {
                while driver.core.lock().closing.contains(&server) && !driver.ending.is_over() {
                    std::thread::sleep(CLOSING);
                }
                if let Some(folder) = driver.folder.as_ref().filter(|_| !driver.ending.is_over())
                    && let Err(error) = folder.discard_log(&log_name(server.0.into()))
                {
                    driver.note(error);
                }
                driver.core.lock().discarding.remove(&server);
            }
        });
    }
}

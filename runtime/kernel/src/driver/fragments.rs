//! Connects the keeper and the caretaker to the data folder, to connections and to threads.

use super::Driver;
use crate::blobs::fragment_server::Keeper;
use crate::blobs::repair::Caretaker;
use cmsl_base::identity::HostId;
use cmsl_base::thread;
use cmsl_base::wire::{Frame, Wire, frame_with};
use cmsl_client::blob::Request;
use cmsl_client::message::{FROM_CLIENT, TO_CLIENT, ToClient, ToKernel};
use cmsl_net::transport::{Connection, Rights};
use cmsl_storage::disk::{Disk, RealDisk, Simulated};
use cmsl_storage::{FRAGMENTS, private};
use std::io;
use std::path::Path;
use std::sync::Arc;

/// A keeper leaves this much of the disk free, so that the logs of the replicas do not run out of space.
const HEADROOM_BYTES: u64 = 1 << 30;
/// Each fragment is a file, so small blobs use up the inodes first.
const HEADROOM_INODES: u64 = 65_536;
/// On a small file system it leaves only this fraction.
const HEADROOM_SHARE: u64 = 4;

/// Returns the keeper for a data folder, or one that holds the fragments in memory. `reserve` is the configured
/// reserve of free space.
pub(super) fn keeper(me: HostId, data: Option<&Path>, reserve: Option<u64>) -> Keeper {
    let Some(data) = data.map(Path::to_owned) else {
        return Keeper::new(me, Box::new(Simulated::new()), Box::new(|| Ok(true)));
    };
    let disk = Box::new(RealDisk::new(data.join(FRAGMENTS)));
    let creating = std::sync::Mutex::new(false);
    let prepare = move || {
        // No other thread may use a new folder before its name is durable.
        let mut is_durable = creating
            .lock()
            .map_err(|_| io::Error::other("a thread has panicked"))?;
        if !*is_durable || !data.join(FRAGMENTS).is_dir() {
            *is_durable = false;
            // This fails if the data folder has been deleted, which must not be created again.
            data.metadata()?;
            private::create_folder(&data.join(FRAGMENTS))?;
            RealDisk::new(data.clone()).sync_folder()?;
            *is_durable = true;
        }
        let system = rustix::fs::statvfs(data.join(FRAGMENTS))?;
        let bytes = |blocks: u64| blocks.saturating_mul(system.f_frsize);
        let headroom = HEADROOM_BYTES.min(bytes(system.f_blocks) / HEADROOM_SHARE);
        // A file system without a fixed number of inodes reports 0 for both.
        let has_inodes = system.f_favail >= HEADROOM_INODES.min(system.f_files / HEADROOM_SHARE);
        Ok(has_inodes && bytes(system.f_bavail) >= headroom.saturating_add(reserve.unwrap_or(0)))
    };
    Keeper::new(me, disk, Box::new(prepare))
}

impl Driver {
    pub(super) fn start_caretaker(&self, caretaker: Caretaker) {
        let keeper = Arc::clone(&self.keeper);
        if let Err(error) = thread::spawn("caretaker", move || caretaker.run(&keeper)) {
            self.fail(&format!(
                "cannot start a thread to look after blobs: {error}"
            ));
        }
    }

    /// Handles the requests of a data connection on its own thread. Each answer is sent before the next request is
    /// handled, so a slow disk or a slow client only holds up this connection, and takes no memory.
    pub(super) fn serve_fragments(&self, connection: &Connection, frames: &mut Vec<Frame>) {
        for frame in frames.drain(..) {
            let message = ToKernel::from_bytes(&frame.payload).ok();
            let Some(ToKernel::Fragment { to, tag, request }) =
                message.filter(|_| frame.kind == FROM_CLIENT)
            else {
                return self.drop_connection(Some(connection));
            };
            drop(frame);
            let is_allowed = match connection.peer().rights {
                Rights::All | Rights::Calls => !self.access.is_byzantine(),
                Rights::Reads => matches!(request, Request::Get { .. }),
                Rights::Joins(_) => false,
            };
            if !is_allowed || self.ending.is_over() {
                return self.drop_connection(Some(connection));
            }
            let Some(answer) = self.keeper.handle(to, request, self.clock.now()) else {
                continue;
            };
            let message = ToClient::Fragment { tag, answer };
            if let Ok(bytes) = frame_with(TO_CLIENT, |to| message.write(to)) {
                connection.send_and_wait(&bytes);
            }
        }
    }
}

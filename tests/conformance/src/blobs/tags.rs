//! The clients that write conditionally.

use super::{Run, Step};
use crate::tagged_blob::TaggedBlob;
use cmsl_runtime::identity::HostId;
use cmsl_runtime::random::Random;
use cmsl_runtime::world;
use std::time::Duration;

/// Starts a client on each of the machines, which runs for as long as that machine's ordinary client.
pub(super) fn start(run: &Run, blob: &TaggedBlob, machines: impl Iterator<Item = HostId>) {
    for machine in machines {
        let (run, blob) = (run.clone(), blob.clone());
        let mut random = Random::new(world::random_bits());
        let number = run.board().clients[&machine];
        run.cluster.clone().spawn(machine, move || {
            let connector = run.connector();
            while run.board().clients.get(&machine) == Some(&number) {
                if let Ok(outcome) = connector.with_blobs(|it| blob.update(it, &mut random)) {
                    run.count(outcome);
                }
                world::sleep(random.between(Duration::ZERO, Duration::from_millis(200)));
            }
        });
    }
}

/// Reads the blob once more, and checks all reads.
pub(super) fn check(run: &Run, blob: &TaggedBlob) -> Step {
    run.ask("read by tag", |client| blob.read(client))?;
    blob.check(&(Duration::ZERO..Duration::ZERO))
}

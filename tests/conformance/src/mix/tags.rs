//! The customers that write a blob conditionally.

use super::teller::Teller;
use super::{Bank, Traffic};
use crate::operator::{Operator, SECOND, Step};
use crate::tagged_blob::TaggedBlob;
use cmsl_runtime::random::Random;
use cmsl_runtime::world;
use std::time::Duration;

pub(super) fn start(operator: &mut Operator, bank: &Bank) -> Step<TaggedBlob> {
    let store = operator.insist("finding the blob store", || {
        let servers = operator.status().servers;
        let store = servers.iter().find(|it| it.store.is_some());
        store
            .map(|it| it.about.server)
            .ok_or_else(|| "there is none".to_owned())
    })?;
    let blob = TaggedBlob::new(&bank.cluster, store);
    for _ in 0..2 {
        let (blob, mut assistant) = (blob.clone(), operator.assistant());
        bank.spawn(move |bank| {
            let mut random = Random::new(assistant.random.bits());
            while bank.traffic() != Traffic::Over {
                world::sleep(random.between(Duration::ZERO, SECOND));
                let update = || {
                    Teller::new(bank)
                        .connector()
                        .with_blobs(|it| blob.update(it, &mut random))
                };
                if let Some(Ok(outcome)) = (bank.traffic() == Traffic::Full).then(update) {
                    assistant.count(outcome);
                }
            }
            Ok(())
        });
    }
    Ok(blob)
}

pub(super) fn audit(operator: &Operator, bank: &Bank, blob: &TaggedBlob) -> Step {
    operator.insist("reading by tag", || {
        let read = Teller::new(bank).connector().with_blobs(|it| blob.read(it));
        read.map_err(|why| format!("{why:?}"))
    })?;
    let restored = operator.clients.board().history.restored.clone();
    Ok(blob.check(&restored.unwrap_or_default())?)
}

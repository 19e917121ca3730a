//! The content of blob stores in a backup.
//!
//! Besides its own part, which holds the map, a store has a *content part*. That is the concatenation of the written
//! stripes of all named blobs, in the order of their keys and without check data. While it is copied, the store is
//! *pinned*, so that the hosts keep the fragments that the snapshot of the map names.

use super::{Failed, SUPPLEMENT, Sink, Source};
use crate::replication::DirectoryBackup as MapBackup;
use cmsl_base::clock::Time;
use cmsl_base::identity::{HostId, ServerId};
use cmsl_base::wire::Part;
use cmsl_client::blob::{
    CALL_BYTES_MAX, Code, Coder, Command, Layout, Map, Name, Reply, Stripe, StripeKey,
};
use cmsl_client::world::Clock;
use cmsl_client::{BlobError, Client, Connector};
use cmsl_object::{blob_error_text, map_in, with_map};
use cmsl_storage::FragmentFiles;

pub(super) fn content_of(store: ServerId) -> ServerId {
    ServerId(store.0 | SUPPLEMENT)
}

pub(super) fn unreadable(store: ServerId, why: impl std::fmt::Display) -> Failed {
    Failed::new(format_args!("cannot read {store} (blob_store): {why}"))
}

/// Decodes the part of a store. The map is `None` if the store's constructor had not run.
pub(super) fn decode(store: ServerId, part: &Part) -> Result<(MapBackup, Option<Map>), Failed> {
    let backup = MapBackup::read(part).map_err(|why| unreadable(store, why))?;
    let map = map_in(backup.state()).map_err(|why| unreadable(store, why))?;
    Ok((backup, map))
}

pub(super) fn content_bytes(map: &Map) -> u64 {
    map.named_stripes().map(|it| it.length as u64).sum()
}

/// A pin on a store. Dropping it releases the store.
pub(super) struct Pin<'a> {
    connector: &'a Connector,
    store: ServerId,
    epoch: u64,
    renewed: Time,
}

impl<'a> Pin<'a> {
    pub(super) fn open(connector: &'a Connector, store: ServerId) -> Result<Self, Failed> {
        let epoch = ask(connector, store, |client| client.open_epoch(store, true))?;
        Ok(Self {
            connector,
            store,
            epoch,
            renewed: Clock::here().now(),
        })
    }

    /// Copies the content that the store's `part` refers to. The part must have been taken after the pin was opened.
    /// Calls `progress` after each batch of stripes.
    pub(super) fn copy(
        mut self,
        part: &Part,
        coder: Option<&'static Coder>,
        sink: &mut impl Sink,
        progress: &mut dyn FnMut(),
    ) -> Result<(), Failed> {
        let why = "the cluster has a blob store, but this program uses no blobs; run the executable of the hosts";
        let coder = coder.ok_or_else(|| Failed::new(why))?;
        let (store, map) = (self.store, decode(self.store, part)?.1);
        let map = map
            .filter(|map| map.is_open(self.epoch))
            .ok_or_else(|| self.expired())?;
        let code = Code {
            layout: map.layout(),
            coder,
        };
        sink.begin(content_of(store), content_bytes(&map))?;
        let mut stripes = map.named_stripes();
        let count = CALL_BYTES_MAX / code.layout.stripe_bytes();
        loop {
            let batch: Vec<Stripe> = stripes.by_ref().take(count).collect();
            if batch.is_empty() {
                return self.renew();
            }
            self.renew_if_due(code.layout)?;
            let read = ask(self.connector, store, |client| {
                client.read_pinned(store, &code, &batch)
            });
            let explained = |why| {
                Failed::new(format_args!(
                    "{why}; `kernel blob scrub {}` names the blob",
                    store.0
                ))
            };
            sink.append(&read.or_else(|why| self.renew().and(Err(explained(why))))?)?;
            progress();
        }
    }

    pub(super) fn renew_if_due(&mut self, layout: Layout) -> Result<(), Failed> {
        let now = Clock::here().now();
        if now.since(self.renewed) <= layout.epoch_timeout / 10 {
            return Ok(());
        }
        self.renewed = now;
        self.renew()
    }

    fn renew(&self) -> Result<(), Failed> {
        let renew =
            |client: &mut Client| client.blob_command(self.store, &Command::RenewEpoch(self.epoch));
        match ask(self.connector, self.store, renew)? {
            Reply::Done { .. } => Ok(()),
            _ => Err(self.expired()),
        }
    }

    fn expired(&self) -> Failed {
        let store = self.store;
        Failed::new(format_args!(
            "the backup was held up for too long, and {store} (blob_store) has moved on; try again"
        ))
    }
}

impl Drop for Pin<'_> {
    fn drop(&mut self) {
        let close = Command::CloseEpoch {
            epoch: self.epoch,
            is_pin: true,
        };
        // Otherwise the pin expires.
        let _ = ask(self.connector, self.store, |client| {
            client.blob_command(self.store, &close)
        });
    }
}

fn ask<T>(
    connector: &Connector,
    store: ServerId,
    operation: impl FnOnce(&mut Client) -> Result<T, BlobError>,
) -> Result<T, Failed> {
    connector
        .with_blobs(operation)
        .map_err(|error| unreadable(store, blob_error_text(error)))
}

/// Checks that a backup has the content of a store.
pub(super) fn check(whole: &impl Source, store: ServerId) -> Result<(), Failed> {
    let expected = decode(store, &whole.read(store)?)?
        .1
        .as_ref()
        .map(content_bytes);
    match whole.length(content_of(store)) == expected {
        true => Ok(()),
        false => Err(unreadable(
            store,
            "the backup lacks the content of its blobs",
        )),
    }
}

/// Writes the data fragments of a store to the folder of `host`, and returns the store's part with the matching map.
pub(super) fn restore(
    whole: &impl Source,
    store: ServerId,
    host: HostId,
    files: &mut FragmentFiles,
) -> Result<MapBackup, Failed> {
    let (backup, map) = decode(store, &whole.read(store)?)?;
    let Some(map) = map.map(|map| map.restored(host)) else {
        return Ok(backup);
    };
    let mut offset = 0;
    for stripe in map.stripes_from(StripeKey::default()) {
        let content = whole.read_range(content_of(store), offset..offset + stripe.length as u64)?;
        offset += stripe.length as u64;
        for (index, bytes) in content.chunks(map.layout().fragment_bytes).enumerate() {
            let file = stripe
                .locate(store, index)
                .map(|(_, name): (_, Name)| name.to_string());
            let written = file
                .as_ref()
                .map_or(Ok(()), |file| files.write(file, bytes));
            let path = || files.0.describe(&file.unwrap_or_default());
            written.map_err(|why| Failed::new(format_args!("cannot write {}: {why}", path())))?;
        }
    }
    let state = with_map(backup.state(), map).map_err(|why| unreadable(store, why))?;
    Ok(backup.with_state(state.into()))
}

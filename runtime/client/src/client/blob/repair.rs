//! Rebuilding and scrubbing one stripe.

use super::BlobError;
use super::keepers::Patience;
use super::read::Attempts;
use super::write::Staged;
use crate::blob::{
    Answer, Code, Command, Commit, Fragment, HostStates, Page, Query, Reply, Request, SizeChange,
    Staging, Stripe, StripeKey, StripeWrite,
};
use crate::client::Client;
use cmsl_base::identity::{HostId, ServerId};
use cmsl_base::sorted::SortedMap;
use cmsl_base::wire::Part;
use std::collections::BTreeSet;
use std::time::Duration;

/// A scrub leaves out a host that is silent for this long.
const SCRUB_PATIENCE: Duration = Duration::from_secs(2);

/// The findings of a scrub.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Scrubbed {
    Intact,
    /// Some fragments could not be checked, or are already known to be missing. The others are consistent.
    Incomplete,
    /// This many fragments are missing or wrong, and have been marked for rebuilding.
    Damaged(usize),
    /// Too few fragments could be read.
    Unreadable,
    /// The fragments contradict each other, although their checksums are right. There are too few to tell which is
    /// wrong.
    Inconsistent,
}

impl Client {
    /// Returns a page of a store's map.
    ///
    /// # Errors
    /// Fails if the store is unavailable.
    pub fn blob_page(
        &mut self,
        store: ServerId,
        host: Option<HostId>,
        from: StripeKey,
    ) -> Result<Page, BlobError> {
        let Reply::Page(page) = self.blob_query(store, &Query::Page { host, from })? else {
            return Err(BlobError::unexpected());
        };
        if page.epochs.binary_search(&self.own_epoch(store)).is_err() {
            self.epochs.remove(&store);
        }
        Ok(page)
    }

    /// Rebuilds or moves the fragments of a stripe that need it. Returns whether a new entry was committed.
    ///
    /// # Errors
    /// Fails if the store is unavailable, or the blob was removed.
    pub fn repair_stripe(
        &mut self,
        store: ServerId,
        code: &Code,
        stripe: &Stripe,
        hosts: &HostStates,
    ) -> Result<bool, BlobError> {
        let (layout, attempts) = (code.layout, Attempts::new(self));
        let mut indexes = hosts.repairs(&stripe.entry);
        let free = &(&hosts.usable() - &self.full_keepers()) - &stripe.entry.holders().collect();
        indexes.truncate(free.len());
        if indexes.is_empty() {
            return Ok(false);
        }
        let whole = |index: &usize| (*index, 0..layout.fragment_length(*index, stripe.length));
        let wanted = [(stripe.clone(), indexes.iter().map(whole).collect())];
        let Ok(fragments) = self.fetch(store, code, &wanted, &attempts)? else {
            return Ok(false);
        };
        let write =
            StripeWrite::repair(stripe.clone(), indexes.into_iter().zip(fragments).collect());
        let id = self.next_id(store, layout.epoch_timeout)?;
        let mut staging = Staging::new(store, id, vec![write]);
        let all = BTreeSet::from_iter(self.hosts.iter().map(|host| host.id));
        self.store_fragments(&mut staging, &(&all - &free), code, &attempts)?;
        let Ok(changes) = staging.finish(&layout) else {
            return Ok(false);
        };
        let (blob, size) = (stripe.key.blob, SizeChange::None);
        self.commit(
            store,
            Staged::new(
                Commit {
                    blob,
                    id,
                    changes,
                    size,
                },
                &staging,
            ),
        )
    }

    /// Reads all fragments of a stripe, which verifies their checksums, and checks that they fit together.
    ///
    /// # Errors
    /// Fails if the store is unavailable.
    pub fn scrub_stripe(
        &mut self,
        store: ServerId,
        code: &Code,
        stripe: &Stripe,
    ) -> Result<Scrubbed, BlobError> {
        let (layout, entry) = (code.layout, &stripe.entry);
        let is_intact = |index: usize| entry.fragment(index).holder().is_some();
        let stored = Vec::from_iter(stripe.stored(store).filter(|(_, it)| is_intact(it.index)));
        let (offset, length) = (0, layout.fragment_bytes);
        let requests = stored.iter().map(|&(host, name)| {
            (
                host,
                Request::Get {
                    name,
                    offset,
                    length,
                },
            )
        });
        let patience = Patience {
            time: SCRUB_PATIENCE,
            spare: layout.check,
        };
        let answers = self.exchange(requests.collect(), patience)?;
        let zeros = (0..layout.width()).filter(|index| entry.fragment(*index) == Fragment::Zero);
        let mut fragments = SortedMap::from_iter(zeros.map(|index| (index, Part::default())));
        let mut damaged = Vec::new();
        for (&(host, name), answer) in stored.iter().zip(answers) {
            match answer {
                Answer::Bytes(bytes) => drop(fragments.insert(name.index, bytes)),
                Answer::Gone => damaged.push((host, name)),
                Answer::Durable | Answer::Full | Answer::Failed => {}
            }
        }
        let wrong = code.wrong_fragments(&fragments);
        damaged.extend(
            wrong
                .iter()
                .flatten()
                .filter_map(|it| stripe.locate(store, *it)),
        );
        for &(host, name) in &damaged {
            self.blob_command(store, &Command::Damaged(host, vec![name]))?;
        }
        // Fragments also disappear because a write has replaced them.
        let is_current = |page: Page| {
            page.stripes
                .first()
                .is_some_and(|now| (now.key, now.entry.stamp) == (stripe.key, entry.stamp))
        };
        let is_consistent = wrong.as_ref().is_some_and(Vec::is_empty);
        if is_consistent
            && !damaged.is_empty()
            && !is_current(self.blob_page(store, None, stripe.key)?)
        {
            return Ok(Scrubbed::Intact);
        }
        Ok(match (damaged.len(), fragments.len()) {
            _ if wrong.is_none() => Scrubbed::Inconsistent,
            (_, read) if read < layout.data => Scrubbed::Unreadable,
            (0, read) if read < layout.width() => Scrubbed::Incomplete,
            (0, _) => Scrubbed::Intact,
            (count, _) => Scrubbed::Damaged(count),
        })
    }
}

//! Answers queries about the map.

use super::{Blob, Map, Owner};
use crate::blob::{CALL_BYTES_MAX, Failure, Id, Page, Query, Reply, Start, StripeKey, Tag, View};
use cmsl_base::clock::Time;
use cmsl_base::identity::HostId;
use cmsl_base::wire::Wire;
use std::ops::Bound;

/// Number of entries that one page covers.
const PAGE_STRIPES: usize = 1024;
/// Maximum number of blobs in one listing.
const LISTING_MAX: usize = 1000;

/// Hashes values that identify the content of a blob.
pub(super) fn tag_of(values: impl IntoIterator<Item = impl Wire>) -> Tag {
    let (mut hasher, mut tag) = (blake3::Hasher::new(), [0; 8]);
    for value in values {
        hasher.update(&value.to_bytes());
    }
    hasher.finalize_xof().fill(&mut tag);
    Tag::from_le_bytes(tag)
}

impl Map {
    #[must_use]
    pub fn answer(&self, query: &Query, now: Time) -> Reply {
        let reply = match query {
            Query::Find(name) => self.find(name).map(Reply::Number),
            Query::List { after, count } => {
                let blobs = self.list(after).take(LISTING_MAX.min(*count));
                Ok(Reply::Listing(
                    blobs.map(|(name, size)| (name.to_owned(), size)).collect(),
                ))
            }
            Query::Look {
                blob,
                start,
                length,
                epoch,
            } => self.look(*blob, *start, *length, *epoch),
            Query::Page { host, from } => Ok(Reply::Page(self.page(*host, *from))),
            Query::Removed(blobs) => {
                let is_removed = |blob: &u64| self.pins == 0 && !self.blobs.contains_key(blob);
                Ok(Reply::Numbers(
                    blobs.iter().copied().filter(is_removed).collect(),
                ))
            }
            Query::Names(blobs) => {
                let named = blobs.iter().take(LISTING_MAX).filter_map(|blob| {
                    match self.blobs.get(blob)? {
                        Blob {
                            owner: Owner::Name(name),
                            size,
                            ..
                        } => Some((name.clone(), *size)),
                        Blob {
                            owner: Owner::Epoch(_),
                            ..
                        } => None,
                    }
                });
                Ok(Reply::Listing(named.collect()))
            }
            Query::Tag(blob) => self.blob(*blob).and_then(|it| {
                Ok(Reply::Tagged {
                    size: it.size,
                    tag: self.tag(*blob)?,
                })
            }),
            Query::Census => Ok(Reply::Census(
                Box::new(self.census()),
                !self.expire(now).is_empty(),
            )),
        };
        reply.unwrap_or_else(|failure| failure)
    }

    /// Returns the names that follow `after` in the order of their bytes, each with the blob's size.
    pub fn list(&self, after: &str) -> impl Iterator<Item = (&str, u64)> {
        let names = (self.names).range::<_, str>((Bound::Excluded(after), Bound::Unbounded));
        names.filter_map(|(name, blob)| Some((name.as_str(), self.blobs.get(blob)?.size)))
    }

    pub(super) fn find(&self, name: &str) -> Result<u64, Reply> {
        let missing = || Reply::Failed(Failure::Missing(format!("no blob is named \"{name}\"")));
        self.names.get(name).copied().ok_or_else(missing)
    }

    pub(super) fn blob(&self, number: u64) -> Result<&Blob, Reply> {
        let missing = || Reply::Failed(Failure::Missing("the blob was removed".to_owned()));
        self.blobs.get(&number).ok_or_else(missing)
    }

    /// A blob without a recorded tag gets one from the stamps of its stripes, which a repair changes too.
    pub(super) fn tag(&self, number: u64) -> Result<Tag, Reply> {
        let blob = self.blob(number)?;
        let key = |stripe| StripeKey {
            blob: number,
            stripe,
        };
        Ok(blob.tag.unwrap_or_else(|| {
            let stamps = self
                .stripes
                .range(key(0)..=key(u64::MAX))
                .map(|(key, entry)| (key.stripe, entry.stamp));
            tag_of(stamps.chain([number, blob.size].map(|it| (it, Id::default()))))
        }))
    }

    fn look(&self, blob: u64, start: Start, length: usize, epoch: u64) -> Result<Reply, Reply> {
        let size = self.blob(blob)?.size;
        let range = start.range(length.min(CALL_BYTES_MAX), size);
        let stripe = |stripe| self.stripe(StripeKey { blob, stripe });
        Ok(Reply::View(View {
            layout: self.layout,
            size,
            stripes: self.layout.stripes(&range).map(stripe).collect(),
            is_epoch_open: self.epochs.contains_key(&epoch),
            draining: self.draining.clone(),
        }))
    }

    fn page(&self, host: Option<HostId>, from: StripeKey) -> Page {
        let mut entries = self.stripes.range(from..);
        let covered = entries.by_ref().take(PAGE_STRIPES);
        let selected = covered.filter(|(_, entry)| {
            let mut stored = entry.fragments.iter().filter_map(|it| it.location());
            host.is_none_or(|host| stored.any(|(at, _)| at == host))
        });
        Page {
            stripes: selected.map(|(key, _)| self.stripe(*key)).collect(),
            next: entries.next().map(|(key, _)| *key),
            epochs: (self.epochs.iter().filter(|(_, it)| !it.is_pin))
                .map(|(number, _)| *number)
                .collect(),
            is_pinned: self.pins > 0,
        }
    }
}

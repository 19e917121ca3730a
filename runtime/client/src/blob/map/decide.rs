//! Decides the effect of a command. Only the leader does this.

use super::query::tag_of;
use super::{Blob, Counters, Epoch, Map, Owner, Update};
use crate::blob::{
    Change, Command, Commit, Failure, Fragment, Id, Name, Reply, SizeChange, StripeKey,
};
use cmsl_base::clock::Time;
use cmsl_base::identity::{BLOB_TAG_VERSION, HostId};
use cmsl_base::sorted::SortedMap;

/// Maximum size of a map, by the estimate of `Map::size`. It keeps snapshots short.
const MAP_BYTES_MAX: usize = 48 << 20;
/// Maximum length of a blob's name.
const NAME_BYTES_MAX: usize = 1024;
/// Maximum number of open epochs. Every page lists them.
const EPOCHS_MAX: usize = 1 << 16;
/// Maximum number of pins. It keeps clients with read-only keys from using up the epochs.
const PINS_MAX: usize = 64;

/// The updates of an accepted command with its reply, or the reply of a rejected one.
type Decided = Result<(Vec<Update>, Reply), Reply>;

fn invalid(why: String) -> Reply {
    Reply::Failed(Failure::Precondition(why))
}

/// # Errors
/// Fails if a blob cannot have this name.
pub fn check_name(name: &str) -> Result<(), Failure> {
    if name.is_empty() || name.len() > NAME_BYTES_MAX {
        let length = name.len();
        return Err(Failure::Precondition(format!(
            "the name of a blob must have 1 to {NAME_BYTES_MAX} bytes, not {length}"
        )));
    }
    if name.contains(char::is_control) {
        return Err(Failure::Precondition(format!(
            "the name of a blob cannot contain control characters: {name:?}"
        )));
    }
    Ok(())
}

impl Map {
    /// Returns the updates and the reply. `random` provides the number of a new epoch. A counter would not do,
    /// because it would go back when the store is restored, and names of fragments would be used again. `version`
    /// is the cluster version whose formats the updates may have.
    #[must_use]
    pub fn decide(
        &self,
        command: &Command,
        now: Time,
        random: u64,
        version: u16,
    ) -> (Vec<Update>, Reply) {
        let decided = match command {
            Command::Create(name) if self.names.contains_key(name) => {
                Err(invalid(format!("a blob named \"{name}\" already exists")))
            }
            Command::Create(name) | Command::FindOrCreate(name) => match self.names.get(name) {
                Some(number) => Ok((Vec::new(), Reply::Number(*number))),
                None => check_name(name)
                    .map_err(Reply::Failed)
                    .and_then(|()| self.create(Owner::Name(name.clone()))),
            },
            Command::Remove(name) => self.remove(name),
            Command::Conditional {
                name,
                condition,
                draft,
            } => {
                let tag = self.names.get(name).and_then(|it| self.tag(*it).ok());
                match draft {
                    Some(_) if !condition.holds(tag) => Err(Reply::Conflict),
                    Some(draft) => self.rename(*draft, name),
                    None if tag.is_some() && !condition.holds(tag) => Err(Reply::Conflict),
                    None => self.remove(name),
                }
            }
            Command::Rename { from, to } => self.find(from).and_then(|it| self.rename(it, to)),
            Command::Publish { blob, name } => self.rename(*blob, name),
            Command::OpenEpoch { is_pin } => self.open_epoch(*is_pin, now, random),
            Command::RenewEpoch(epoch) => {
                self.renew(*epoch, now).and_then(|it| self.done(vec![it]))
            }
            Command::CloseEpoch { epoch, is_pin } => match self.epochs.get(epoch) {
                Some(open) if open.is_pin == *is_pin => {
                    self.done(self.close(*epoch).chain([self.sweep()]).collect())
                }
                Some(_) | None => Err(Reply::Conflict),
            },
            Command::Draft(epoch) => {
                (self.renew(*epoch, now)).and_then(|_| self.create(Owner::Epoch(*epoch)))
            }
            Command::Commit(commit) => self.commit(commit, now, version),
            Command::Expire => self.done(self.expire(now)),
            Command::Damaged(host, names) => self.done(self.mark_damaged(*host, names)),
            Command::Drain(host) if self.draining.contains(host) => self.done(Vec::new()),
            Command::Drain(host) => self.done(vec![Update::Drain(*host)]),
        };
        decided.unwrap_or_else(|rejection| (Vec::new(), rejection))
    }

    fn done(&self, updates: Vec<Update>) -> Decided {
        let is_pinned = self.pins > 0;
        Ok((updates, Reply::Done { is_pinned }))
    }

    /// Returns the update that makes the hosts look for fragments to delete.
    fn sweep(&self) -> Update {
        let sweeps = self.counters.sweeps + 1;
        Update::Counters(Counters {
            sweeps,
            ..self.counters
        })
    }

    /// Returns an upper bound on the encoded size.
    pub fn size(&self) -> usize {
        let entry_bytes = 12 + 14 * self.layout.width();
        self.stripes.len() * entry_bytes + self.blobs.len() * 32 + self.name_bytes
    }

    fn check_room(&self) -> Result<(), Reply> {
        if self.size() < MAP_BYTES_MAX {
            return Ok(());
        }
        let (blobs, stripes) = (self.blobs.len(), self.stripes.len());
        Err(Reply::Failed(Failure::Exhausted(format!(
            "the blob store is full, with {blobs} blobs and {stripes} stripes; remove some blobs, or use another \
             store"
        ))))
    }

    fn create(&self, owner: Owner) -> Decided {
        self.check_room()?;
        let last_blob = self.counters.last_blob + 1;
        let updates = vec![
            Update::Counters(Counters {
                last_blob,
                ..self.counters
            }),
            Update::Blob(
                last_blob,
                Some(Blob {
                    owner,
                    size: 0,
                    tag: None,
                }),
            ),
        ];
        Ok((updates, Reply::Number(last_blob)))
    }

    fn remove(&self, name: &str) -> Decided {
        self.done(vec![Update::Blob(self.find(name)?, None), self.sweep()])
    }

    fn rename(&self, number: u64, name: &str) -> Decided {
        check_name(name).map_err(Reply::Failed)?;
        let (owner, &Blob { size, tag, .. }) = (Owner::Name(name.to_owned()), self.blob(number)?);
        let mut updates = Vec::new();
        if let Some(other) = self.names.get(name).filter(|other| **other != number) {
            updates.extend([Update::Blob(*other, None), self.sweep()]);
        }
        updates.push(Update::Blob(number, Some(Blob { owner, size, tag })));
        self.done(updates)
    }

    fn open_epoch(&self, is_pin: bool, now: Time, random: u64) -> Decided {
        if self.epochs.len() >= EPOCHS_MAX {
            let why = format!("the blob store has had {EPOCHS_MAX} writers within a minute");
            return Err(Reply::Failed(Failure::Exhausted(why)));
        }
        if is_pin && self.pins >= PINS_MAX {
            let why = format!("{PINS_MAX} backups of the blob store are already running");
            return Err(Reply::Failed(Failure::Exhausted(why)));
        }
        // 0 is the epoch in the stamp of an unwritten stripe.
        let (number, until) = (random.max(1), (now + self.layout.epoch_timeout).nanos());
        let update = Update::Epoch(number, Some(Epoch { until, is_pin }));
        Ok((vec![update], Reply::Number(number)))
    }

    /// Returns the update that keeps an epoch open, or `Conflict` if it is closed.
    fn renew(&self, number: u64, now: Time) -> Result<Update, Reply> {
        let epoch = self.epochs.get(&number).ok_or(Reply::Conflict)?;
        let until = (now + self.layout.epoch_timeout).nanos();
        Ok(Update::Epoch(number, Some(Epoch { until, ..*epoch })))
    }

    fn close(&self, epoch: u64) -> impl Iterator<Item = Update> {
        let drafts = self.drafts.range((epoch, 0)..=(epoch, u64::MAX));
        let drafts = drafts.map(|(_, blob)| Update::Blob(*blob, None));
        drafts.chain([Update::Epoch(epoch, None)])
    }

    pub(super) fn expire(&self, now: Time) -> Vec<Update> {
        // An epoch that lasts much too long was opened before the clock was set back.
        let plausible = now.nanos()..(now + self.layout.epoch_timeout * 2).nanos();
        let expired = (self.epochs.iter()).filter(|(_, it)| !plausible.contains(&it.until));
        let mut updates = Vec::from_iter(expired.flat_map(|(number, _)| self.close(*number)));
        let mut counters = self.counters;
        counters.sweeps += u64::from(!updates.is_empty());
        if counters.rebuilding_until < now.nanos() {
            counters.rebuilt = 0;
        }
        updates.extend((counters != self.counters).then_some(Update::Counters(counters)));
        updates
    }

    fn commit(&self, commit: &Commit, now: Time, version: u16) -> Decided {
        let blob = self.blob(commit.blob)?;
        let mut updates = vec![self.renew(commit.id.epoch, now)?];
        let size = match commit.size {
            SizeChange::None => blob.size,
            SizeChange::AtLeast(size) => size.max(blob.size),
            SizeChange::Exactly { from, to } if from == blob.size => to,
            SizeChange::Exactly { .. } => return Err(Reply::Conflict),
        };
        // A new leader may not know yet that its predecessor had the later version.
        let has_tags = version >= BLOB_TAG_VERSION || blob.tag.is_some();
        let tag = match commit.size {
            SizeChange::None => blob.tag,
            SizeChange::AtLeast(_) | SizeChange::Exactly { .. } => {
                has_tags.then(|| tag_of([commit.id]))
            }
        };
        if (size, tag) != (blob.size, blob.tag) {
            let owner = blob.owner.clone();
            updates.push(Update::Blob(commit.blob, Some(Blob { owner, size, tag })));
        }
        for change in &commit.changes {
            updates.extend(self.change(commit, change, size)?);
        }
        if commit.size == SizeChange::None {
            let entries = commit.changes.iter().flat_map(|change| &change.entry);
            let fragments = entries.flat_map(|entry| &entry.fragments);
            let new = fragments.filter(|it| new_host(**it, commit.id).is_some());
            updates.push(Update::Counters(Counters {
                rebuilt: self.counters.rebuilt + new.count() as u64,
                rebuilding_until: (now + self.layout.epoch_timeout).nanos(),
                ..self.counters
            }));
        } else if size < blob.size {
            updates.push(self.sweep());
        }
        self.done(updates)
    }

    /// Checks the change to one stripe of a blob that will have this size.
    fn change(&self, commit: &Commit, change: &Change, size: u64) -> Result<Option<Update>, Reply> {
        let (blob, stripe) = (commit.blob, change.stripe);
        let key = StripeKey { blob, stripe };
        let old = self.stripe(key).entry;
        if old.stamp != change.expected {
            return Err(Reply::Conflict);
        }
        let Some(mut entry) = change.entry.clone() else {
            return Ok(None);
        };
        let lost = entry.fragments.iter().filter(|it| **it == Fragment::Lost);
        let is_valid =
            entry.fragments.len() == self.layout.width() && lost.count() <= self.layout.check;
        if !is_valid || self.layout.start_of(stripe) >= size {
            return Err(invalid("a commit has an invalid stripe".to_owned()));
        }
        if !self.stripes.contains_key(&key) {
            self.check_room()?;
        }
        for (new, old) in entry.fragments.iter_mut().zip(old.fragments) {
            if new_host(*new, commit.id).is_some_and(|host| self.draining.contains(&host)) {
                return Err(Reply::Conflict);
            }
            // A report of damage does not change the stamp, so the writer may not have seen it.
            if new.location().is_some() && new.location() == old.location() {
                *new = old;
            }
        }
        Ok(Some(Update::Stripe(key, entry)))
    }

    fn mark_damaged(&self, host: HostId, names: &[Name]) -> Vec<Update> {
        let mut changed = SortedMap::new();
        for name in names {
            let stripe = changed.get(&name.key).or(self.stripes.get(&name.key));
            let is_named = |entry: &&crate::blob::Entry| {
                entry.fragment(name.index) == Fragment::At(host, name.id)
            };
            if let Some(mut entry) = stripe.filter(is_named).cloned() {
                let fragment = entry.fragments.iter_mut().skip(name.index).take(1);
                fragment.for_each(|it| *it = Fragment::Damaged(host, name.id));
                changed.insert(name.key, entry);
            }
        }
        let updates = changed.into_iter();
        updates.map(|(key, it)| Update::Stripe(key, it)).collect()
    }
}

/// Returns the host of a fragment that the commit with this id has stored.
fn new_host(fragment: Fragment, commit: Id) -> Option<HostId> {
    let (host, id) = fragment.location()?;
    (id == commit).then_some(host)
}

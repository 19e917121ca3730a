//! Writing to a blob: the new fragments are stored first, and one command then commits them.

use super::read::{Attempts, check_length};
use super::{BlobError, BlobId};
use crate::blob::{
    Code, Coder, Command, Commit, Edit, Failure, Method, Name, Reply, SizeChange, Staging,
    StripeEdit, StripeWrite,
};
use crate::client::{CallError, Client};
use crate::world::random_bits;
use cmsl_base::identity::{HostId, ServerId};
use std::collections::BTreeSet;
use std::time::Duration;

/// A silent host is given up after this time.
const PATIENCE: Duration = Duration::from_secs(2);
/// A write fails after it has lost this many races. A replay must fail alike, so this is not a time limit.
const CONFLICTS_MAX: u32 = 200;
/// After a conflict, a writer pauses for a random time, whose bound doubles up to this value.
const BACKOFF_MAX: Duration = Duration::from_millis(256);

/// A write whose fragments are durable.
pub(super) struct Staged {
    commit: Commit,
    stored: Vec<(HostId, Name)>,
    replaced: Vec<(HostId, Name)>,
}

impl Staged {
    pub(super) fn new(commit: Commit, staging: &Staging) -> Self {
        let (stored, replaced) = (staging.stored(), staging.replaced());
        Self {
            commit,
            stored,
            replaced,
        }
    }
}

impl Client {
    /// Changes a blob atomically and durably. Returns its previous size after an append or a resize, and otherwise 0.
    ///
    /// # Errors
    /// `OutcomeUnknown` if the commit is not answered. After any other error, the blob is unchanged.
    pub fn edit_blob(
        &mut self,
        blob: BlobId,
        edit: &Edit,
        coder: &'static Coder,
    ) -> Result<u64, BlobError> {
        check_length(edit.extent().1)?;
        self.begin_operation()?;
        for conflicts in 0..CONFLICTS_MAX {
            // A replay frees nothing. If the cluster has been restored since, the old fragments are in use again.
            let (mut stored, mut replaced) = Default::default();
            let commit: Commit = self.recorded(|client| {
                if conflicts > 0 {
                    let bound = BACKOFF_MAX / (1 << 8_u32.saturating_sub(conflicts));
                    client.pause(bound * (random_bits() % 1000) as u32 / 1000)?;
                }
                let staged = client.stage(blob, edit, coder)?;
                (stored, replaced) = (staged.stored, staged.replaced);
                Ok(staged.commit)
            })?;
            let size = match commit.size {
                SizeChange::Exactly { from, .. } => from,
                SizeChange::None | SizeChange::AtLeast(_) => 0,
            };
            if self.commit(
                blob.store,
                Staged {
                    commit,
                    stored,
                    replaced,
                },
            )? {
                return Ok(size);
            }
        }
        let why = format!(
            "the write has collided with other writes {CONFLICTS_MAX} times, and was not applied"
        );
        Err(Failure::Unavailable(why).into())
    }

    /// Commits a write, and frees the fragments that are no longer needed. Returns false after a conflict.
    pub(super) fn commit(&mut self, store: ServerId, staged: Staged) -> Result<bool, BlobError> {
        let reply = self.blob_command(store, &Command::Commit(staged.commit));
        match &reply {
            Ok(Reply::Done { is_pinned: false }) => self.free(&staged.replaced),
            Ok(Reply::Conflict) | Err(BlobError::Failed(_)) => self.free(&staged.stored),
            // A backup needs the old fragments, or the commit may still be executed.
            Ok(_) | Err(BlobError::Call(_)) => {}
        }
        Ok(matches!(reply?, Reply::Done { .. }))
    }

    fn stage(
        &mut self,
        blob: BlobId,
        edit: &Edit,
        coder: &'static Coder,
    ) -> Result<Staged, BlobError> {
        // The stripes whose delta update has failed.
        let mut to_rewrite = BTreeSet::new();
        let mut attempts = Attempts::new(self);
        loop {
            let (start, length) = edit.extent();
            let view = self.look_at(blob, start, length)?;
            let (edits, size) = edit.plan(&view)?;
            let (layout, draining) = (view.layout, BTreeSet::from_iter(view.draining));
            let (code, usable) = (Code { layout, coder }, self.usable_keepers(&draining));
            let method = |edit: &StripeEdit| match to_rewrite.contains(&edit.stripe.key.stripe) {
                true => Method::Rewrite,
                false => edit.method(&layout, &usable),
            };
            let edits = Vec::from_iter(edits.iter().map(|edit| (edit, method(edit))));
            let needed = edits
                .iter()
                .map(|(it, method)| (it.stripe.clone(), it.needs(*method)));
            let writes = match self.read_stripes(blob.store, &code, needed, &attempts)? {
                Ok(old) => compute(&edits, &code, &old.concat()),
                Err(failed) => {
                    attempts.retry_read(self, &code, failed)?;
                    continue;
                }
            };
            let id = self.next_id(blob.store, layout.epoch_timeout)?;
            let mut staging = Staging::new(blob.store, id, writes);
            self.store_fragments(&mut staging, &draining, &code, &attempts)?;
            let incomplete = match staging.finish(&layout) {
                Ok(changes) => {
                    let commit = Commit {
                        blob: blob.number,
                        id,
                        changes,
                        size,
                    };
                    return Ok(Staged::new(commit, &staging));
                }
                Err(incomplete) => incomplete,
            };
            self.free(&staging.stored());
            let has_failed = |edit: &StripeEdit| incomplete.contains(&edit.stripe.key.stripe);
            if edits
                .iter()
                .any(|(it, method)| *method == Method::Rewrite && has_failed(it))
            {
                let why = self.too_few_keepers(&code, &draining)?;
                attempts.retry(self, why)?;
            }
            to_rewrite.extend(incomplete);
        }
    }

    /// Sends the fragments until each is stored or has no host left. `avoided` hosts get none.
    pub(super) fn store_fragments(
        &mut self,
        staging: &mut Staging,
        avoided: &BTreeSet<HostId>,
        code: &Code,
        attempts: &Attempts,
    ) -> Result<(), CallError> {
        loop {
            let usable = self.usable_keepers(avoided);
            let hosts = Vec::from_iter(self.hosts.iter().map(|host| host.id));
            let requests = staging.requests(&hosts, &usable);
            if requests.is_empty() {
                return Ok(());
            }
            staging.accept(self.exchange(requests, attempts.patience(code, PATIENCE))?);
        }
    }

    fn usable_keepers(&mut self, avoided: &BTreeSet<HostId>) -> BTreeSet<HostId> {
        &(&self.reachable_keepers() - avoided) - &self.full_keepers()
    }

    /// Explains why a stripe could not be stored. Fails at once if full disks are the cause.
    fn too_few_keepers(
        &mut self,
        code: &Code,
        draining: &BTreeSet<HostId>,
    ) -> Result<String, Failure> {
        let (needed, full) = (code.layout.data, self.full_keepers());
        if !full.is_empty() && self.usable_keepers(draining).len() < needed {
            let full = self.hosts.iter().filter(|host| full.contains(&host.id));
            let names = Vec::from_iter(full.map(|host| host.name.as_str())).join(", ");
            return Err(Failure::Exhausted(format!(
                "the blob was not written, because the disks of {names} are full"
            )));
        }
        Ok(format!(
            "the blob was not written, because fewer than {needed} hosts can store its fragments"
        ))
    }
}

/// Computes the new fragments. `old` is the concatenation of the ranges that the edits need.
fn compute(edits: &[(&StripeEdit, Method)], code: &Code, mut old: &[u8]) -> Vec<StripeWrite> {
    let write = |(edit, method): &(&StripeEdit, Method)| {
        let own = old.split_off(..edit.needs(*method).len());
        edit.write(code, *method, own.unwrap_or_default().to_vec())
    };
    edits.iter().map(write).collect()
}

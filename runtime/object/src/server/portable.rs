//! A server's state outside any host, which `kernel dump` reads and `kernel load` checks.

use super::Replica;
use crate::agenda::{Agenda, BlockChange, Change, Entry};
use crate::definition::Classes;
use crate::exception::{Cause, Predefined};
use crate::header::Header;
use crate::heap::Writes;
use crate::limits::{self, CallLimits};
use crate::refusal::stopped;
use crate::replies::Replies;
use crate::rules::{references, storable};
use crate::{ClassInfo, Damaged, Encoder, Environment, ServerClass, Service};
use cmsl_client::call::atomic::BlockId;
use std::collections::BTreeSet;
use std::sync::Arc;

/// A state as this program sees it, whichever protocol and version have stored it.
pub struct Portable {
    replica: Box<Replica>,
    warnings: Vec<String>,
}

/// Returns the agenda of a snapshot, without reading its objects.
///
/// # Errors
/// Fails if the snapshot is damaged.
pub fn agenda_in(snapshot: &[u8]) -> Result<Option<Agenda>, Damaged> {
    let (_, rest) = Replies::in_snapshot(Header::split(snapshot)?.1)?;
    Ok(Agenda::in_snapshot(rest)?.0)
}

fn has_no_objects(class: &ServerClass) -> String {
    match class.coder() {
        Some(_) => {
            "a blob store has no dump; use `kernel blob get` and `kernel blob put`".to_owned()
        }
        None => format!(
            "a server of class `{}` has no data to dump or load",
            class.name
        ),
    }
}

impl Portable {
    pub(super) fn of(replica: Box<Replica>) -> Self {
        let warnings = Vec::new();
        Self { replica, warnings }
    }

    /// Returns a state without objects.
    ///
    /// # Errors
    /// Fails for a predefined class, whose state consists of no objects.
    pub fn blank(class: &ServerClass) -> Result<Self, String> {
        let state = (class.blank)().into_portable().map_err(|why| why.what)?;
        let state = state.filter(|_| !class.is_turns());
        state.ok_or_else(|| has_no_objects(class))
    }

    /// Reads a snapshot.
    ///
    /// # Errors
    /// Fails if this program cannot read it, or the server has no objects yet.
    pub fn restore(class: &ServerClass, snapshot: &[u8]) -> Result<Self, String> {
        const UNBORN: &str =
            "it has no state yet, because its constructor or its load has not finished";
        if snapshot.is_empty() {
            return Err(UNBORN.to_owned());
        }
        let mut service = class.blank_for(snapshot);
        service.restore(snapshot).map_err(|why| why.what)?;
        let warnings = service.take_warnings();
        let state = service.into_portable().map_err(|why| why.what)?;
        let state = state.ok_or_else(|| has_no_objects(class))?;
        state.replica.heap().root().ok_or(UNBORN)?;
        // The inverses need not hold: a dump is a way to repair them.
        state.replica.review_partition().map_err(|why| why.what)?;
        Ok(Self { warnings, ..state })
    }

    /// Applies a delta and commits it.
    pub(crate) fn apply(&mut self, delta: &[u8]) -> Result<(), Damaged> {
        self.replica.apply(delta)?;
        self.replica.discard_undo();
        Ok(())
    }

    /// Applies deltas that were each made on the present state, and that change different parts of it.
    pub(crate) fn merge(&mut self, deltas: &mut dyn Iterator<Item = &[u8]>) -> Result<(), Damaged> {
        let base = self.replica.heap().base();
        for delta in deltas {
            self.replica.heap_mut().merge_onto(base);
            self.apply(delta)?;
        }
        Ok(())
    }

    #[must_use]
    pub fn agenda(&self) -> Option<Arc<Agenda>> {
        self.replica.agendas.committed()
    }

    /// Ends a prepared atomic block as its home has decided.
    pub fn finish_block(&mut self, block: BlockId, commits: bool) {
        let replica = &mut *self.replica;
        replica
            .agendas
            .change(Change::Block(BlockChange::Finish(block, commits)));
        replica.agendas.push();
        replica.heap_mut().release_images(block, !commits);
        replica.agendas.discard_undo();
        replica.heap_mut().discard_oldest_undo();
    }

    /// Runs the pending migrations, and returns their names. No block may be prepared.
    ///
    /// # Errors
    /// The reason why a migration has failed.
    pub fn migrate(&mut self) -> Result<BTreeSet<String>, String> {
        self.replica.migrate_copy()
    }

    /// Returns the warnings about stored data that this program ignores.
    #[must_use]
    pub fn warnings(&self) -> &[String] {
        &self.warnings
    }

    pub(crate) fn class(&self) -> &'static ClassInfo {
        self.replica.class
    }

    pub(crate) fn classes(&self) -> Arc<Classes> {
        Arc::clone(&self.replica.heap().classes)
    }

    /// Returns the migrations of all classes that the state can hold, each as `class::name` with the stored
    /// name of its class.
    pub(crate) fn migrations(&self) -> BTreeSet<String> {
        let classes = storable(self.replica.class, self.replica.code.classes);
        let all = classes.into_iter().flat_map(ClassInfo::declared_migrations);
        all.map(|it| format!("{}::{}", it.class, it.name)).collect()
    }

    /// Returns the `migrations` of all server classes of a program.
    pub(crate) fn migrations_of(program: &crate::Program) -> BTreeSet<String> {
        let states = program.classes.iter().filter_map(|it| Self::blank(it).ok());
        states.flat_map(|it| it.migrations()).collect()
    }

    pub(crate) fn rules(&self) -> &str {
        &self.replica.rules
    }

    pub(crate) fn timers(&self) -> Vec<Arc<Entry>> {
        (self.agenda()).map_or_else(Vec::new, |it| it.timers().cloned().collect())
    }

    pub(crate) fn constructor_of_keys(&self) -> Option<Vec<u8>> {
        Some(self.replica.heap().partition()?.constructor.to_vec())
    }

    /// Encodes the reachable objects with this program's definitions.
    pub(crate) fn into_objects(self) -> Vec<u8> {
        self.replica.heap().committed().objects()
    }

    /// Returns an encoder for `encoded_size`.
    pub(crate) fn measurer(&self) -> Encoder {
        Encoder::state(u64::MAX, self.replica.heap().definitions.clone())
    }

    /// Returns the size of an object's class and attributes in a delta.
    pub(crate) fn encoded_size(&self, id: u64, measurer: &mut Encoder) -> usize {
        let heap = self.replica.heap();
        measurer.out().truncate(0);
        if let Some(object) = heap.object_with_id(id).and_then(|it| heap.object(it))
            && let Some(class) = heap.class_number(object.class_name())
        {
            measurer.class(class);
            object.all(&mut |attribute| attribute.encode(measurer));
        }
        measurer.out().len()
    }

    /// Finds one of these objects whose relation has a member that does not refer back. Returns the ids of
    /// both, and the names of the relation and its inverse.
    pub(crate) fn one_sided(
        &self,
        ids: &mut dyn Iterator<Item = u64>,
    ) -> Option<(u64, u64, &'static str, &'static str)> {
        let heap = self.replica.heap();
        let mut links = BTreeSet::new();
        for id in ids {
            let Some(object) = heap.object_with_id(id).and_then(|it| heap.object(it)) else {
                continue;
            };
            for &(place, own, inverse) in object.info().inverses {
                let members = references(object, place).into_iter();
                links.extend(members.map(|member| (id, member.id, own, inverse)));
            }
        }
        let mut all = links.iter().copied();
        all.find(|&(id, member, own, inverse)| !links.contains(&(member, id, inverse, own)))
    }

    /// Evaluates the invariants of an object. Returns false if one of them needs another server.
    pub(crate) fn check_invariants(&mut self, id: u64) -> Result<bool, String> {
        let replica = &mut *self.replica;
        let handle = replica.heap().object_with_id(id);
        let class = handle.and_then(|it| Some(replica.heap().object(it)?.info()));
        let Some(((handle, class), check)) = handle.zip(class).zip(class.and_then(|it| it.check))
        else {
            return Ok(true);
        };
        let environment = Environment::isolated(cmsl_base::wall::system_time().nanos(), id);
        replica.dispatch.context_mut().enter(&environment, i64::MIN);
        replica.heap_mut().start(None, Writes::Compared);
        let outcome = limits::within(CallLimits::default(), || {
            replica.dispatch.check(handle, check)
        });
        let result = match outcome {
            Ok(Ok(())) => Ok(true),
            Ok(Err(raised))
                if matches!(
                    raised.cause(),
                    Cause::Predefined(Predefined::ServerFailed, _)
                ) =>
            {
                Ok(false)
            }
            Ok(Err(raised)) => Err(raised),
            Err(exceeded) => Err(stopped(class.name, exceeded, &[], &environment)),
        };
        let result = result.map_err(|raised| {
            let (class, message) = raised.describe(replica.dispatch.context());
            format!("{class}: {message}")
        });
        replica.heap_mut().abandon();
        replica.heap_mut().undo_newest();
        result
    }
}

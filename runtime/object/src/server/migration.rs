//! The commands that bring a server's state through its pending [migrations](crate::migration).
//!
//! If only the leader executes methods, ticks do the work while other calls wait. The first tick computes the
//! delta and takes it back. Each tick then *stages* one piece of it in the agenda, and the last one applies
//! all pieces. Until then, the objects and their definitions are those of the previous program.
//!
//! If all replicas execute, no delta is sent, and the first command of any kind migrates the state. After a
//! failure, only ticks try again. A tick that migrates runs nothing else, so it is endless only if a migration is.

mod run;

use super::Replica;
use crate::agenda::{Change, MigrationChange, MigrationFailure};
use crate::heap::DEFINED;
use crate::limits::{CallLimits, Shortage};
use crate::{Damaged, Environment, Execution, Executors, raised};
use cmsl_base::thread::with_full_stack;
use cmsl_client::call::atomic::STEP;
use cmsl_client::call::load::PIECE_BYTES_MAX;
use cmsl_client::call::queued::{AWAIT, DROP_TIMERS, ORPHAN, TICK, WITHDRAW};
use run::{Migrated, Stopped};
use std::collections::BTreeSet;

/// Ends the delta of the command that applies the staged pieces. Its last two bytes are an overlong varint,
/// which is never written otherwise.
pub const SWITCH: &[u8] = &[DEFINED, 0x8e, 0];

/// Stands for a lock while a call waits for the migration.
const MIGRATION: u64 = u64::MAX - 1;

/// Delays until the next attempt, in nanoseconds: after a lack of memory, and after `kernel abandon`.
const EXHAUSTED_DELAY: i64 = 60_000_000_000;
const ABANDONED_DELAY: i64 = 300_000_000_000;

/// The delta that a leader is staging.
pub(super) struct Prepared {
    migrated: Migrated,
    hash: u128,
    /// The revision of the heap to which the delta applies.
    revision: u64,
}

fn has_leader(environment: &Environment) -> bool {
    matches!(
        environment.timing.executors,
        Executors::One | Executors::Reader
    )
}

impl Replica {
    /// Whether the live state must be migrated before a method may run.
    pub(super) fn is_unmigrated(&self) -> bool {
        !self.heap().unmigrated().is_empty()
    }

    /// Whether the state has an object that needs a migration, and not just a definition.
    fn has_unmigrated_objects(&self) -> bool {
        let (heap, root) = (self.heap(), self.heap().root());
        root.is_some_and(|root| !heap.reachable_of(root, &heap.unmigrated()).is_empty())
    }

    /// Begins a command with the method `number`. Returns its execution if it cannot go on as usual.
    pub(super) fn migrate_first(
        &mut self,
        number: Option<u64>,
        environment: &Environment,
    ) -> Option<Execution> {
        if !self.is_unmigrated() {
            // The hosts have gone back to a program without the migration.
            if number.is_some_and(|it| !cmsl_client::call::is_read_only(it)) {
                self.end_migration();
            }
            return None;
        }
        // These calls run no method. The steps of atomic blocks must go on, because they release locks.
        if number.is_some_and(|it| [AWAIT, DROP_TIMERS, ORPHAN, STEP, WITHDRAW].contains(&it)) {
            return None;
        }
        let is_tick = number == Some(TICK);
        let failure = self
            .agendas
            .live()
            .and_then(|it| it.migration_failure(environment.code));
        let is_retry = |at| environment.now >= at && (is_tick || has_leader(environment));
        let failure = failure.filter(|it| !it.retry_at.is_some_and(is_retry));
        let execution = match failure.map(|it| it.message.clone()) {
            Some(message) => self.refuse_unmigrated(&message),
            None if !has_leader(environment) => match self.migrate_here(environment) {
                None if is_tick => self.nothing(Vec::new()),
                refusal => refusal?,
            },
            None if !self.is_current() => {
                self.has_unmigrated_objects().then_some(())?;
                self.refuse_unmigrated(
                    "a migration needs cluster version 4; upgrade all hosts, and run `kernel finalize`",
                )
            }
            None if is_tick => self.advance_migration(environment),
            None => {
                self.lock_events.awaited = Some(MIGRATION);
                self.refuse_unmigrated("a migration is running")
            }
        };
        if is_tick {
            self.agendas.change(Change::Tick);
        }
        Some(execution)
    }

    fn refuse_unmigrated(&mut self, why: &str) -> Execution {
        self.heap_mut().push_empty_record();
        self.has_refused = true;
        let class = self.class.name;
        Execution::raised(raised(&format!(
            "{class} keeps its old state and runs no methods: {why}"
        )))
    }

    /// Migrates the state as the first transaction of this command. Returns the refusal if that fails.
    fn migrate_here(&mut self, environment: &Environment) -> Option<Execution> {
        match self.migrate(environment) {
            Ok(Migrated { names, .. }) => {
                self.agendas.change(Change::Objects(Vec::new()));
                self.finish_migration(&names);
                None
            }
            Err(stopped) => Some(self.fail_migration(stopped, environment)),
        }
    }

    /// Executes a tick of a leader.
    fn advance_migration(&mut self, environment: &Environment) -> Execution {
        // An abort would bring back objects as they were before the migration.
        if self.agendas.live().is_some_and(|it| it.has_locks()) {
            return self.nothing(Vec::new());
        }
        let revision = self.heap().revision;
        let prepared = match self.prepared.take().filter(|it| it.revision == revision) {
            Some(prepared) => prepared,
            None => match self.migrate(environment) {
                Ok(migrated) if migrated.delta.len() <= PIECE_BYTES_MAX => {
                    self.finish_migration(&migrated.names);
                    return Execution::completed(migrated.delta, Vec::new());
                }
                Ok(migrated) => self.take_back(migrated),
                Err(stopped) => return self.fail_migration(stopped, environment),
            },
        };
        if let Some(Shortage { reason, .. }) = Shortage::current() {
            let why = format!("the migration is postponed, because host {reason}");
            return self.fail_migration(Stopped::Exhausted(why), environment);
        }
        self.stage(prepared)
    }

    fn take_back(&mut self, migrated: Migrated) -> Prepared {
        self.heap_mut().undo_newest();
        let hash = blake3::hash(&migrated.delta);
        let hash = hash
            .as_bytes()
            .first_chunk()
            .map_or(0, |it| u128::from_le_bytes(*it));
        Prepared {
            migrated,
            hash,
            revision: self.heap().revision,
        }
    }

    /// Stages the next piece of the delta, or applies it if all pieces are there. A new leader keeps the
    /// pieces of its predecessor if it has computed the same delta.
    fn stage(&mut self, prepared: Prepared) -> Execution {
        let staged = self.agendas.live().and_then(|it| it.staged_migration());
        let staged = staged.filter(|(hash, _)| *hash == prepared.hash);
        let (count, delta) = (staged.map(|(_, it)| it.len()), &prepared.migrated.delta);
        let Some(piece) = delta.chunks(PIECE_BYTES_MAX).nth(count.unwrap_or(0)) else {
            let applied = self.heap_mut().apply(delta);
            assert_eq!(
                applied,
                Ok(()),
                "the delta of a migration should fit its state"
            );
            self.finish_migration(&prepared.migrated.names);
            return Execution::completed(SWITCH.to_vec(), Vec::new());
        };
        if count.is_none() {
            self.change_migration(MigrationChange::Begin(prepared.hash));
        }
        let (done, all) = (count.unwrap_or(0), delta.len().div_ceil(PIECE_BYTES_MAX));
        if done == 0 || done == all / 2 {
            let note = format!("committing the migrated state: {done} of {all} pieces are done");
            self.migration_notes.push(note);
        }
        self.change_migration(MigrationChange::Append(piece.to_vec()));
        self.prepared = Some(prepared);
        self.nothing(Vec::new())
    }

    /// Returns the delta that a [`SWITCH`] stands for.
    pub(super) fn staged_delta(&self) -> Result<Vec<u8>, Damaged> {
        let staged = self.agendas.live().and_then(|it| it.staged_migration());
        let (_, pieces) = staged.ok_or_else(|| Damaged::new("no migration has been staged"))?;
        Ok(Vec::from_iter(pieces.iter().map(|piece| &**piece)).concat())
    }

    fn change_migration(&mut self, change: MigrationChange) {
        self.agendas.change(Change::Migration(change));
    }

    fn end_migration(&mut self) {
        if self.agendas.live().is_some_and(|it| it.has_migration()) {
            self.change_migration(MigrationChange::End);
        }
    }

    fn finish_migration(&mut self, names: &BTreeSet<String>) {
        self.end_migration();
        self.lock_events.released.push(MIGRATION);
        let notes = names.iter().map(|it| format!("ran the migration `{it}`"));
        self.migration_notes.extend(notes);
    }

    fn fail_migration(&mut self, stopped: Stopped, environment: &Environment) -> Execution {
        let delay = match stopped {
            Stopped::Raised(_) => None,
            Stopped::Exhausted(_) => Some(EXHAUSTED_DELAY),
            // The host discards this execution.
            Stopped::Interrupted => return self.refuse_unmigrated(&stopped.into_message()),
        };
        let message = stopped.into_message();
        self.record_migration_failure(&message, delay, environment);
        self.refuse_unmigrated(&message)
    }

    /// Keeps an endless migration from blocking the server again at once.
    pub(super) fn abandon_migration(&mut self, is_tick: bool, environment: &Environment) {
        let (message, delay) = match is_tick {
            _ if !self.is_unmigrated() => return,
            true => ("an operator has abandoned the migration", ABANDONED_DELAY),
            // A leader migrates only in ticks. This is an interrupted method of the previous program.
            false if has_leader(environment) => return,
            // The call's own method may have been the endless one, so a tick tries at once.
            false => (
                "an operator has abandoned the call that ran the migration",
                0,
            ),
        };
        self.record_migration_failure(message, Some(delay), environment);
    }

    fn record_migration_failure(
        &mut self,
        message: &str,
        delay: Option<i64>,
        environment: &Environment,
    ) {
        if self.is_current() {
            self.change_migration(MigrationChange::Fail(MigrationFailure {
                code: environment.code,
                message: message.to_owned(),
                retry_at: delay.map(|it| environment.now.saturating_add(it)),
            }));
        }
        self.lock_events.released.push(MIGRATION);
        self.warn(format!(
            "the server keeps its old state and runs no methods: {message}"
        ));
    }

    /// Migrates and commits a copy of a state. Returns the names of the migrations that have run.
    pub(super) fn migrate_copy(&mut self) -> Result<BTreeSet<String>, String> {
        if !self.is_unmigrated() {
            return Ok(BTreeSet::new());
        }
        let environment = Environment {
            limits: CallLimits {
                memory_bytes: u64::MAX,
                ..CallLimits::default()
            },
            ..Environment::isolated(cmsl_base::wall::system_time().nanos(), 0)
        };
        // The code of the program expects the stack of a runtime thread.
        let migrated = with_full_stack("migration", || self.migrate(&environment));
        let migrated = migrated.map_err(|why| format!("cannot start a thread: {why}"))?;
        let migrated = migrated.map_err(Stopped::into_message)?;
        self.heap_mut().discard_oldest_undo();
        Ok(migrated.names)
    }
}

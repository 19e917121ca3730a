//! Runs all pending migrations of a state as one transaction.

use crate::Environment;
use crate::exception::{Cause, Outcome, Predefined, Raised};
use crate::heap::{Heap, NoDelta, Outdated, Retention};
use crate::limits::{self, CallLimits, Exceeded};
use crate::reference::Handle;
use crate::served::Check;
use crate::server::Replica;
use crate::value::Text;
use std::collections::{BTreeMap, BTreeSet};

/// The result of a transaction that has migrated the state.
pub(in crate::server) struct Migrated {
    pub delta: Vec<u8>,
    /// The migrations that have run on at least one object, as `class::name`.
    pub names: BTreeSet<String>,
}

/// The reason why the state has not been migrated.
pub(in crate::server) enum Stopped {
    /// The same code would fail again.
    Raised(String),
    /// Another attempt may succeed.
    Exhausted(String),
    Interrupted,
}

impl Stopped {
    pub fn into_message(self) -> String {
        match self {
            Self::Raised(message) | Self::Exhausted(message) => message,
            Self::Interrupted => "the migration was interrupted".to_owned(),
        }
    }
}

/// A migration, and the classes whose objects need it.
struct Task {
    name: String,
    run: Check,
    classes: BTreeSet<u32>,
    has_run: bool,
}

/// The work in progress, for the message of a failure.
#[derive(Default)]
struct Position {
    /// The index of the running task. `None` while invariants are checked.
    task: Option<usize>,
    key: Option<Text>,
}

impl Replica {
    /// On success, the heap has a new undo record. Otherwise it is unchanged.
    pub(in crate::server) fn migrate(
        &mut self,
        environment: &Environment,
    ) -> Result<Migrated, Stopped> {
        let unmigrated = self.heap().unmigrated();
        let (mut tasks, mut position) = (self.tasks(&unmigrated), Position::default());
        let floor = self.headers.floor(environment.timing);
        let alone = Environment {
            connector: None,
            ..environment.clone()
        };
        let cx = self.dispatch.context_mut();
        cx.enter(&alone, floor);
        cx.is_legacy_call = false;
        cx.heap_mut().retention = Retention::Nothing;
        cx.heap_mut().start_migration(&self.rules, &unmigrated);
        let limits = CallLimits {
            time: None,
            // A counted call waits for its memory, and its limit is on the total of all its values.
            // The highest limit would mean that it is not counted.
            memory_bytes: match environment.limits.is_counted {
                true => u64::MAX - 1,
                false => environment.limits.memory_bytes,
            },
            ..environment.limits
        };
        let outcome = limits::within(limits, || {
            self.run_tasks(&unmigrated, &mut tasks, &mut position)
        });
        let subject = position.subject(&tasks);
        let result = match outcome {
            Ok(Ok(())) => self.heap_mut().complete().map_err(|why| {
                Stopped::Raised(match why {
                    NoDelta::Other(why) => format!("the migrated state cannot be stored: {why}"),
                    NoDelta::TooLarge => "the migrated state is too large".to_owned(),
                })
            }),
            Ok(Err(raised)) => Err(Stopped::Raised(format!(
                "{subject} {}",
                self.report(&raised)
            ))),
            Err(Exceeded::Interrupted) => Err(Stopped::Interrupted),
            Err(_) => Err(Stopped::Exhausted(format!(
                "{subject} needs more than the {} MiB of memory that the host can spare",
                limits.memory_bytes >> 20
            ))),
        };
        if result.is_err() {
            self.heap_mut().abandon();
            self.heap_mut().undo_newest();
        }
        self.dispatch.context_mut().enter(environment, floor);
        let delta = result?;
        self.check_transaction(&delta);
        let names = tasks.into_iter().filter(|it| it.has_run).map(|it| it.name);
        let names = names.collect();
        Ok(Migrated { delta, names })
    }

    /// Returns the pending migrations in the order in which they run.
    fn tasks(&self, unmigrated: &Outdated) -> Vec<Task> {
        let mut tasks = BTreeMap::new();
        for (&number, definition) in unmigrated {
            for (owner, migration) in self.heap().pending_migrations(definition) {
                let (rank, run) = migration.body();
                let task = tasks.entry(rank).or_insert_with(|| Task {
                    name: format!("{}::{}", owner.name, migration.name),
                    run,
                    classes: BTreeSet::new(),
                    has_run: false,
                });
                task.classes.insert(number);
            }
        }
        tasks.into_values().collect()
    }

    /// Migrates the server's own object or each key, together with the objects that it refers to.
    fn run_tasks(
        &mut self,
        unmigrated: &Outdated,
        tasks: &mut [Task],
        position: &mut Position,
    ) -> Outcome<()> {
        let heap = self.heap();
        let mut classes = unmigrated.keys().filter_map(|it| heap.class_at(*it));
        let has_invariants = classes.any(|it| it.check.is_some());
        let keys = match heap.partition() {
            Some(partition) => partition.keys().map(Some).collect(),
            None => vec![None],
        };
        for key in keys {
            self.heap_mut().select(key.as_deref());
            position.key = key;
            let reachable = |heap: &Heap| {
                heap.own()
                    .map_or_else(Vec::new, |it| heap.reachable_of(it, unmigrated))
            };
            let objects = reachable(self.heap());
            for (index, task) in tasks.iter_mut().enumerate() {
                position.task = Some(index);
                for (object, _) in objects.iter().filter(|it| task.classes.contains(&it.1)) {
                    limits::in_time();
                    task.has_run = true;
                    self.dispatch.check(*object, task.run)?;
                }
            }
            position.task = None;
            // A migration may have removed objects because they are invalid.
            if has_invariants {
                for (object, _) in reachable(self.heap()) {
                    self.check_migrated(object)?;
                }
            }
        }
        Ok(())
    }

    /// Evaluates the invariants of an object, as far as they need no other server.
    fn check_migrated(&mut self, object: Handle) -> Outcome<()> {
        let check = self.heap().object(object).and_then(|it| it.info().check);
        match check.map_or(Ok(()), |check| self.dispatch.check(object, check)) {
            Err(raised)
                if matches!(
                    raised.cause(),
                    Cause::Predefined(Predefined::ServerFailed, _)
                ) =>
            {
                Ok(())
            }
            outcome => outcome,
        }
    }

    fn report(&self, raised: &Raised) -> String {
        /// The report is stored, and is part of every reply.
        const CHARS_MAX: usize = 2000;
        let cx = self.dispatch.context();
        let (class, message) = raised.describe(cx);
        let position = Some(cx.position_text(raised)).filter(|it| !it.is_empty());
        let position = position.map_or_else(String::new, |it| format!(" at {it}"));
        let report = format!("raised {class}{position}: {message}");
        report.chars().take(CHARS_MAX).collect()
    }
}

impl Position {
    fn subject(&self, tasks: &[Task]) -> String {
        let what = match self.task.and_then(|index| tasks.get(index)) {
            Some(task) => format!("the migration `{}`", task.name),
            None => "the check after the migration".to_owned(),
        };
        match &self.key {
            Some(key) => format!("{what} of the key {:?}", &**key),
            None => what,
        }
    }
}

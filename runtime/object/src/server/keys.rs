//! The calls of a partition of a keyed server.
//!
//! Each call names a key, and runs on the object of that key. For an absent key, the constructor runs
//! first, in the same transaction. The key is then stored, unless the method is read-only or raises.

use super::{Caller, Replica};
use crate::agenda::{Change, Entry, Queue};
use crate::call::{Answer, Call, KEY_DELETED, answer, misread};
use crate::exception::{Outcome, Raised};
use crate::parameters::{self, Names};
use crate::reference::Handle;
use crate::remote::keyed::LISTED_MAX;
use crate::value::{Bytes, Text};
use crate::{Damaged, raised};
use cmsl_client::call::is_read_only;
use cmsl_client::call::keyed::{
    CREATE_KEY, DELETE_KEY, HAS_KEY, LIST_KEYS, check_key, split_partition_call,
};
use std::sync::Arc;

impl Replica {
    /// Runs the constructor of a partition, which only stores the constructor call for its keys.
    pub(super) fn found_partition(&mut self, call: &[u8]) -> Outcome<Answer> {
        let (_, constructor) = split_partition_call(call).unwrap_or_default();
        if let Some(why) = self.obstacle_to_keys(constructor) {
            return Err(Raised::server_failed(why).without_runtime_position());
        }
        self.heap_mut().become_partition(Bytes::from(constructor));
        answer(&(), self.dispatch.context())
    }

    /// Checks that this program can run a partition that another version may have created.
    pub(super) fn review_partition(&self) -> Result<(), Damaged> {
        let partition = self.heap().partition();
        let obstacle = partition.and_then(|it| self.obstacle_to_keys(&it.constructor));
        obstacle.map_or(Ok(()), |why| Err(Damaged::unfit(why)))
    }

    fn obstacle_to_keys(&self, constructor: &[u8]) -> Option<String> {
        let (class, (call, names)) = (self.class, parameters::split(constructor));
        let number = Call::parse(call).map_or(0, |call| call.number);
        let why = if !class.key_obstacle.is_empty() {
            class.key_obstacle.to_owned()
        } else if !class.calls.iter().any(|(_, known)| *known == number) {
            "it lacks the constructor with which the server was created: declare that again"
                .to_owned()
        } else {
            let moved = names?.moved(class, number)?;
            format!("parameter `{moved}` of its constructor has another position: move it back")
        };
        Some(format!(
            "class `{}` cannot have keys, because {why}",
            class.name
        ))
    }

    /// Runs a call in a partition.
    pub(super) fn run_for_key<'a>(
        &mut self,
        call: Call<'a>,
        names: Option<Names<'_>>,
        caller: Caller,
    ) -> (Outcome<Answer>, Call<'a>) {
        let key = names.and_then(Names::key);
        self.heap_mut().select(key);
        if call.number == LIST_KEYS {
            return (self.list_keys(&call), call);
        }
        let lacks_key = || "the server is keyed, so a call needs a key".to_owned();
        if let Err(why) = key.map_or_else(|| Err(lacks_key()), check_key) {
            self.refuse(&why);
            return (Err(misread(&why)), call);
        }
        let stored = self.heap().own();
        let (answer, call) = match call.number {
            HAS_KEY => (answer(&stored.is_some(), self.dispatch.context()), call),
            DELETE_KEY => {
                self.heap_mut().delete_selected();
                (answer(&(), self.dispatch.context()), call)
            }
            number => match stored.map_or_else(|| self.construct_key(), Ok) {
                Ok(_) if number == CREATE_KEY => (answer(&(), self.dispatch.context()), call),
                Ok(object) => self.serve(object, call, caller),
                Err(raised) => (Err(raised), call),
            },
        };
        let is_deleted = self.heap().deleted_key().is_some();
        if is_read_only(call.number) {
            // The constructor of an absent key may have set timers.
            self.dispatch.context_mut().timers.changes.clear();
        } else if answer.is_ok() && stored.is_some() == is_deleted {
            self.heap_mut().store_selected();
        }
        (answer, call)
    }

    fn construct_key(&mut self) -> Outcome<Handle> {
        let partition = self.heap().partition();
        let constructor = partition.map_or_else(Bytes::default, |it| it.constructor.clone());
        let call = Call::parse(parameters::split(&constructor).0);
        let call = call.ok_or_else(|| misread("the constructor of the keys is missing"))?;
        let object = self.construct(&call);
        if let Some(why) = call.refusal() {
            self.refuse(&format!(
                "the constructor of a key of `{}`: {why}",
                self.class.name
            ));
        }
        object
    }

    fn list_keys(&mut self, call: &Call<'_>) -> Outcome<Answer> {
        let (after, count): (Text, u32) = call.arguments(self.dispatch.context_mut())?;
        let count = LISTED_MAX.min(count as usize);
        let keys = self
            .heap()
            .partition()
            .map(|it| it.keys_after(&after, count));
        let keys = keys.unwrap_or_default();
        let is_listed = |key: &&str| keys.iter().any(|it| **it == **key);
        let tentative = self.heap().tentative_keys().find(is_listed);
        if let Some(key) = tentative.map(Queue::of_key) {
            self.lock_events.awaited = Some(key.token());
        }
        answer(&keys, self.dispatch.context())
    }

    /// Forgets the running method's attempts to cancel the timers of other keys.
    pub(super) fn spare_foreign_timers(&mut self) {
        let (Some(agenda), Some(key)) = (self.agendas.live(), self.heap().key().cloned()) else {
            return;
        };
        let is_foreign = |number| {
            agenda
                .timer(number)
                .is_some_and(|it| it.key() != Some(&key))
        };
        let changes = &mut self.dispatch.context_mut().timers.changes;
        changes.retain(|change| !matches!(change, Change::Cancel(number) if is_foreign(*number)));
    }

    /// If the completed method has deleted its key, cancels the key's timers and ends its waiting calls.
    /// `running` is the waiting call that has run the method, which gets its own outcome.
    pub(super) fn end_deleted_key(&mut self, running: Option<u64>) {
        let (Some(agenda), Some(key)) = (self.agendas.live(), self.heap().deleted_key()) else {
            return;
        };
        if agenda.has_entries_of(key) {
            self.agendas.change(Change::DeleteKey(Arc::new(Entry {
                number: running.unwrap_or(0),
                name: (**key).into(),
                bytes: [vec![1], raised(KEY_DELETED)].concat().into(),
                ..Entry::default()
            })));
        }
    }
}

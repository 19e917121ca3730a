//! Executes the [calls](cmsl_client::call::load) with which `kernel load` gives a new server its state.
//!
//! The staged bytes are an ordinary delta for a server without objects. Every replica already has them when
//! they are installed, so the delta of that command is only a mark.

use super::Replica;
use crate::agenda::{Change, LoadChange, prefix_changes, split_changes};
use crate::call::exhausted;
use crate::heap::DEFINED;
use crate::limits::Shortage;
use crate::replies::Reply;
use crate::{Damaged, Execution};
use cmsl_base::wire::Wire;
use cmsl_client::call::RESULT;
use cmsl_client::call::keyed::split_partition_call;
use cmsl_client::call::load::{LoadStep, begins_load};

/// The delta of `INSTALL`. Its last two bytes are an overlong varint, which is never written otherwise.
pub const INSTALLATION: &[u8] = &[DEFINED, 0x8f, 0];

pub(super) const NOT_LOADED: &str = "`kernel load` has not given the server its state yet";

impl Replica {
    pub(super) fn is_staging(&self) -> bool {
        self.agendas.live().is_some_and(|it| it.staged().is_some())
    }

    /// Executes a `LOAD` call, or the constructor of a partition that contains one.
    pub(super) fn load_step(&mut self, call: &[u8]) -> Execution {
        let step = match begins_load(call) {
            true => Ok(LoadStep::Begin),
            false => LoadStep::from_bytes(call.get(size_of::<u64>()..).unwrap_or_default()),
        };
        let agenda = self.agendas.live();
        let staged = agenda.and_then(|it| Some(it.staged()?.len() as u64));
        let change = match step {
            Ok(LoadStep::Begin) if self.heap().root().is_none() && staged.is_none() => {
                LoadChange::Begin
            }
            Ok(LoadStep::Append(index, piece)) if staged == Some(index) => {
                if let Some(refusal) = self.refuse_in_shortage() {
                    return refusal;
                }
                LoadChange::Append(piece.into())
            }
            Ok(LoadStep::Start) if staged.is_none() && agenda.is_some() => LoadChange::Start,
            Ok(_) | Err(_) => {
                return self.without_effect("the server does not expect this step of a load");
            }
        };
        self.agendas.change(Change::Load(change));
        let mut execution = self.nothing(vec![RESULT]);
        prefix_changes(self.agendas.changes(), &mut execution.delta);
        let partitions = split_partition_call(call).map(|(count, _)| count);
        let budget = partitions.map(|count| Reply::add_budget(&mut execution, count));
        self.replies.push(budget);
        execution
    }

    fn refuse_in_shortage(&mut self) -> Option<Execution> {
        let why = format!("host {}", Shortage::current()?.reason);
        self.heap_mut().push_empty_record();
        self.replies.push(None);
        Some(Execution::raised(exhausted(&why)))
    }

    /// Executes an `INSTALL` call.
    pub(super) fn execute_install(&mut self) -> Execution {
        if let Some(refusal) = self.refuse_in_shortage() {
            return refusal;
        }
        if let Err(why) = self.install() {
            return self.without_effect(&why.what);
        }
        // The command has checked the state against its own classes and rules.
        let heap = self.heap();
        if !heap.has_same_classes()
            || heap.skipped.has_any()
            || heap.definitions.rules() != Some(&self.rules)
        {
            self.heap_mut().undo_newest();
            self.agendas.abandon();
            return self.without_effect(
                "the hosts run another version of the program; load the dump with their executable",
            );
        }
        self.replies.push(None);
        Execution::completed(INSTALLATION.to_vec(), vec![RESULT])
    }

    /// Applies the staged delta as a part of the current command. On success, the heap has a new undo record.
    pub(super) fn install(&mut self) -> Result<(), Damaged> {
        let pieces = self.agendas.live().and_then(|it| it.staged());
        let pieces = pieces.ok_or_else(|| Damaged::new("no state has been staged"))?;
        let staged = Vec::from_iter(pieces.map(|piece| &**piece)).concat();
        let (timers, objects) = split_changes(&staged)?;
        let is_of_timer = |it: &Change| matches!(it, Change::Set(_) | Change::Cancel(_));
        if !timers.iter().all(is_of_timer) {
            return Err(Damaged::new("the staged agenda has more than timers"));
        }
        self.heap_mut().apply(objects)?;
        if self.heap().root().is_none() {
            self.heap_mut().undo_newest();
            return Err(Damaged::new("the staged state has no root"));
        }
        self.agendas.change(Change::Load(LoadChange::Hold));
        timers.into_iter().for_each(|it| self.agendas.change(it));
        self.is_reviewed = false;
        Ok(())
    }
}

//! The encoding of an agenda in a snapshot, and of its changes in a delta. Both follow the replies to
//! request ids, and precede the objects.

use super::{Agenda, Change, Entry, Notes, Queue, TimerState};
use crate::Damaged;
use crate::heap::DEFINED;
use cmsl_base::wire::{Reader, Wire, WireError, Writer};
use cmsl_base::{tagged, wire_enum};
use std::sync::Arc;

/// Marks a delta or snapshot that has an agenda. The marker is unambiguous, because its last two bytes
/// are an overlong varint, which is never written otherwise.
const WITH_AGENDA: [u8; 3] = [DEFINED, 0x81, 0];

impl Entry {
    const BYTES_MIN: usize = 2;

    fn write(&self, to: &mut Writer) {
        to.varint(self.number);
        to.bytes(&self.bytes);
    }

    fn read(from: &mut Reader<'_>) -> Result<Self, WireError> {
        Ok(Self {
            number: from.varint()?,
            bytes: from.bytes()?.into(),
            ..Self::default()
        })
    }
}

wire_enum!(TimerState, 1, "state of a timer" { 0 => Set, 1 => Failing, 2 => Suspended, });

/// Tags from 8 on need cluster version 4.
impl Wire for Change {
    const BYTES_MIN: usize = 1;

    fn write(&self, to: &mut Writer) {
        match self {
            Self::Set(timer) => {
                let is_extended = timer.delay != 0 || timer.state != TimerState::Set;
                to.u8(if is_extended { 8 } else { 0 });
                timer.write(to);
                to.i64(timer.due);
                to.i64(timer.period);
                to.str(&timer.name);
                if is_extended {
                    to.i64(timer.delay);
                    timer.state.write(to);
                }
            }
            Self::Cancel(number) => {
                to.u8(1);
                to.varint(*number);
            }
            Self::Queue(call) => {
                let is_extended = !call.name.is_empty() || !call.chain.is_empty();
                to.u8(if is_extended { 9 } else { 2 });
                call.write(to);
                if is_extended {
                    to.str(&call.name);
                    call.chain.to_vec().write(to);
                }
            }
            Self::Finish(outcome) => {
                to.u8(3);
                outcome.write(to);
            }
            Self::Backlog(Queue(None), has_backlog) => to.u8(4 + u8::from(*has_backlog)),
            Self::Tick => to.u8(6),
            Self::Objects(delta) => {
                to.u8(7);
                to.bytes(delta);
            }
            Self::Notes(notes) => tagged!(to, 10, &**notes),
            Self::Mark(number, state) => tagged!(to, 11, number, state),
            Self::ResumeSuspended => to.u8(12),
            Self::DropSuspended => to.u8(13),
            Self::Rewind(now) => tagged!(to, 14, now),
            Self::Backlog(Queue(Some(hash)), has_backlog) => tagged!(to, 15, hash, has_backlog),
            Self::DeleteKey(deletion) => {
                to.u8(16);
                deletion.write(to);
                to.str(&deletion.name);
            }
            Self::Block(change) => tagged!(to, 17, change),
            Self::Load(change) => tagged!(to, 18, change),
            Self::Migration(change) => tagged!(to, 19, change),
        }
    }

    fn read(from: &mut Reader<'_>) -> Result<Self, WireError> {
        Ok(match from.u8()? {
            tag @ (0 | 8) => {
                let mut timer = Entry::read(from)?;
                (timer.due, timer.period, timer.name) =
                    (from.i64()?, from.i64()?, from.str()?.into());
                if tag == 8 {
                    (timer.delay, timer.state) = (from.i64()?, from.value()?);
                }
                Self::Set(Arc::new(timer))
            }
            1 => Self::Cancel(from.varint()?),
            2 => Self::Queue(Arc::new(Entry::read(from)?)),
            3 => Self::Finish(Arc::new(Entry::read(from)?)),
            tag @ (4 | 5) => Self::Backlog(Queue::ORDINARY, tag == 5),
            6 => Self::Tick,
            7 => Self::Objects(from.bytes()?.to_vec()),
            9 => {
                let mut call = Entry::read(from)?;
                (call.name, call.chain) = (from.str()?.into(), Vec::read(from)?.into());
                Self::Queue(Arc::new(call))
            }
            10 => Self::Notes(Arc::new(from.value()?)),
            11 => Self::Mark(from.value()?, from.value()?),
            12 => Self::ResumeSuspended,
            13 => Self::DropSuspended,
            14 => Self::Rewind(from.value()?),
            15 => Self::Backlog(Queue(Some(from.value()?)), from.value()?),
            16 => {
                let mut deletion = Entry::read(from)?;
                deletion.name = from.str()?.into();
                Self::DeleteKey(Arc::new(deletion))
            }
            17 => Self::Block(from.value()?),
            18 => Self::Load(from.value()?),
            19 => Self::Migration(from.value()?),
            _ => return Err(WireError::BadValue("an unknown change of an agenda")),
        })
    }
}

/// Prefixes the changes of a command, if there are any, to the delta of its last transaction.
pub(crate) fn prefix_changes(changes: &[Change], delta: &mut Vec<u8>) {
    if !changes.is_empty() {
        let mut out = Writer::new();
        out.raw(&WITH_AGENDA);
        out.sequence(changes, |to, change| change.write(to));
        delta.splice(..0, out.into_bytes());
    }
}

/// The inverse of [`prefix_changes`].
pub(crate) fn split_changes(delta: &[u8]) -> Result<(Vec<Change>, &[u8]), Damaged> {
    let Some(rest) = delta.strip_prefix(&WITH_AGENDA) else {
        return Ok((Vec::new(), delta));
    };
    let mut reader = Reader::new(rest);
    Ok((
        reader.sequence(Change::BYTES_MIN, Change::read)?,
        reader.rest(),
    ))
}

impl Agenda {
    /// Writes the counters, and then the changes that build the rest.
    pub(super) fn write(&self, to: &mut Writer) {
        to.raw(&WITH_AGENDA);
        to.varint(self.timers_set);
        to.varint(self.calls_queued);
        to.i64(self.calls_finished - self.outcomes_by_age.len() as i64);
        to.varint(self.ticks);
        to.bool(self.has_backlog);
        let notes =
            (*self.notes != Notes::default()).then(|| Change::Notes(Arc::clone(&self.notes)));
        let entries = self.timers.len() + self.waiting.len() + self.outcomes_by_age.len();
        let others = [
            self.block_changes(),
            self.load_changes(),
            self.migration_changes(),
        ]
        .concat();
        to.length(others.len() + entries + self.key_backlogs.len() + usize::from(notes.is_some()));
        let backlogs = self.key_backlogs.keys();
        let backlogs = backlogs.map(|(hash, _)| Change::Backlog(Queue(Some(*hash)), true));
        let timers = self.timers.values().cloned().map(Change::Set);
        let waiting = self.waiting.values().cloned().map(Change::Queue);
        let outcomes = self.outcomes_by_age.values().cloned().map(Change::Finish);
        (others.into_iter())
            .chain(timers)
            .chain(waiting)
            .chain(outcomes)
            .chain(notes)
            .chain(backlogs)
            .for_each(|change| change.write(to));
    }

    /// Splits a snapshot into its agenda, if it has one, and the encoded objects.
    pub(crate) fn in_snapshot(snapshot: &[u8]) -> Result<(Option<Self>, &[u8]), Damaged> {
        let Some(rest) = snapshot.strip_prefix(&WITH_AGENDA) else {
            return Ok((None, snapshot));
        };
        let mut from = Reader::new(rest);
        let mut agenda = Self {
            timers_set: from.varint()?,
            calls_queued: from.varint()?,
            calls_finished: from.i64()?.max(0),
            ticks: from.varint()?,
            has_backlog: from.bool()?,
            ..Self::default()
        };
        for _ in 0..from.count(Entry::BYTES_MIN)? {
            agenda.apply(&Change::read(&mut from)?);
        }
        Ok((Some(agenda), from.rest()))
    }
}

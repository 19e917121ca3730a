//! What a body does by itself: the raw material of effects.

use cmsl_parser::Span;

use crate::ir::{CallTarget, ClassId, Effects, GlobalId, LocalId};

/// Whose state is meant.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Receiver {
    /// That of `this`.
    This,
    /// That of an object that a local names; while the body is lowered only.
    Local(LocalId),
    /// That of an object that the body made itself.
    Fresh,
    /// That of any other object.
    Other,
    /// There is none: a function.
    Nobody,
}

/// A change of state.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Write {
    pub receiver: Receiver,
    pub span: Span,
}

/// A call.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Call {
    pub target: CallTarget,
    pub receiver: Receiver,
    /// It may be a command to a server. That of a constructor then surely is one.
    pub may_be_remote: bool,
    /// It is an `invoke`: nobody waits for it here.
    pub is_invoke: bool,
    pub span: Span,
}

/// What does not come out the same by itself when several replicas run one method.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Varying {
    Now,
    Random,
    MyHost,
    /// Which of several replies comes first.
    ReplyOrder,
    /// Whether a reply comes in time.
    Timeout,
    Output,
}

/// A `server` expression with several replicas, or with `protocol logical`.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Replicated {
    pub class: ClassId,
    pub span: Span,
    /// Where it says `protocol logical`.
    pub logical: Option<Span>,
}

/// Code of a class that stands in no body.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum ClassPart {
    InitialValues,
    Invariants,
}

/// What a body does by itself.
#[derive(Clone, Debug, Default)]
pub(crate) struct Facts {
    /// All effects but changes of state and those of calls.
    pub effects: Effects,
    pub writes: Vec<Write>,
    pub calls: Vec<Call>,
    /// Variables outside classes that are touched.
    pub globals: Vec<(GlobalId, Span)>,
    pub varying: Vec<(Varying, Span)>,
}

impl Facts {
    /// Decides for locals whether they name objects that the body made.
    pub fn settle(&mut self, fresh: &[bool]) {
        let settle = |receiver: &mut Receiver| {
            if let Receiver::Local(id) = *receiver {
                *receiver = match fresh.get(id.index()) {
                    Some(true) => Receiver::Fresh,
                    _ => Receiver::Other,
                };
            }
        };
        self.writes
            .iter_mut()
            .for_each(|write| settle(&mut write.receiver));
        self.calls
            .iter_mut()
            .for_each(|call| settle(&mut call.receiver));
    }
}

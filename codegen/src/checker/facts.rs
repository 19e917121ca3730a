//! The *facts* of a function, method or constructor body: the writes, calls and other actions that
//! it performs directly. They are recorded during type checking. Later passes combine the facts of
//! callers and callees, for example to find out whether a method may change state.

use cmsl_parser::{Diagnostic, Span};

use crate::ir::{
    CallTarget, ClassId, Created, Effects, FieldId, GlobalId, LocalId, MethodId, Protocol,
};

/// The object that a write or call applies to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Receiver {
    This,
    /// The object that a local refers to. Occurs only while the body is being lowered.
    Local(LocalId),
    /// An object that the body itself created.
    Fresh,
    /// Any other object.
    Other,
    /// No object: a function call, or a write to a global variable.
    Nobody,
}

/// A write to an attribute or a global variable.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Write {
    pub receiver: Receiver,
    pub span: Span,
}

/// A use of an attribute. A write is recorded in addition to the use of its name.
#[derive(Clone, Copy, Debug)]
pub(crate) struct FieldUse {
    pub field: FieldId,
    /// Whether the object is `this`.
    pub is_own: bool,
    pub is_write: bool,
    pub span: Span,
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct Call {
    pub target: CallTarget,
    pub receiver: Receiver,
    /// Whether the call may go to a server. For a constructor, `true` means that it certainly does.
    pub may_be_remote: bool,
    /// Whether the call is an `invoke`, which does not wait for the reply.
    pub is_invoke: bool,
    pub span: Span,
}

/// An operation whose outcome can differ between replicas that run the same method.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Nondeterminism {
    Now,
    Random,
    MyHost,
    /// The order in which replies arrive.
    ReplyOrder,
    /// Whether a reply arrives before the timeout.
    Timeout,
    Output,
}

/// A `server` expression with several replicas, a protocol other than the default, or `model byzantine`.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Replicated {
    pub class: ClassId,
    pub span: Span,
    /// `None` for `protocol executive`.
    pub protocol: Option<Protocol>,
    /// The span of `protocol logical` or `protocol timed`, if present.
    pub logical: Option<Span>,
    /// The span of `model byzantine`, if present.
    pub byzantine: Option<Span>,
    /// The span of `reads any`, if present.
    pub reads_any: Option<Span>,
    /// The span of `protocol register`, if present.
    pub register: Option<Span>,
    /// The span of `protocol backoff`, if present.
    pub backoff: Option<Span>,
}

/// Code that belongs to a class but is outside any body.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum ClassPart {
    InitialValues,
    Invariants,
}

/// The direct actions of a body, excluding those of its callees.
#[derive(Clone, Debug, Default)]
pub(crate) struct Facts {
    /// All direct effects except writes, which are listed in `writes`.
    pub effects: Effects,
    pub writes: Vec<Write>,
    pub calls: Vec<Call>,
    pub fields: Vec<FieldUse>,
    /// The values that are converted to text together with the objects that they refer to.
    pub printed: Vec<(crate::ir::Type, Span)>,
    /// Uses of global variables. Constants are excluded.
    pub globals: Vec<(GlobalId, Span)>,
    pub varying: Vec<(Nondeterminism, Span)>,
    /// The calls of functions that ask for hosts or arguments, each with the function's name.
    pub surroundings: Vec<(&'static str, Span)>,
    /// The calls of methods of `blob`.
    pub blobs: Vec<Span>,
    /// The operations that call a partition without a method: `contains`, `keys`, and a `delete` that may
    /// remove another key. Each has the class of the server.
    pub key_operations: Vec<(ClassId, Span)>,
    /// The timers that the body sets, each with the method that it calls.
    pub timers: Vec<(MethodId, Span)>,
    pub creations: Vec<Created>,
    /// The bodies that every run of this one calls, unless an exception comes first.
    pub certain_calls: Vec<CallTarget>,
    /// The word `atomic` of an atomic function.
    pub atomic: Option<Span>,
    pub blocks: Vec<BlockFacts>,
    /// The warnings about copies, each of which holds only if its copy is made.
    pub copies: Vec<(Copier, Diagnostic)>,
}

/// The operation that may copy a value.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Copier {
    /// An assignment, which always does.
    Assignment,
    /// The reply to a call, if the object is a server of this class.
    ReplyOf(ClassId),
    /// The call of this body, if it comes from another process.
    Caller,
}

/// The writes and calls within one `atomic` statement.
#[derive(Clone, Debug)]
pub(crate) struct BlockFacts {
    pub span: Span,
    /// The index of the first local that is declared in the block.
    pub first_local: usize,
    pub writes: Vec<Write>,
    pub calls: Vec<Call>,
}

impl Facts {
    /// Adds the effects, the calls, the creations and the uses of global variables of `other`.
    pub fn include(&mut self, other: &Facts) {
        self.effects = self.effects.union(other.effects);
        self.calls.extend(&other.calls);
        self.globals.extend(&other.globals);
        self.blobs.extend(&other.blobs);
        self.key_operations.extend(&other.key_operations);
        self.creations.extend(&other.creations);
    }

    /// Replaces every `Receiver::Local` with `Fresh` if the local only ever refers to objects
    /// created by the body, and with `Other` otherwise.
    pub fn settle(&mut self, fresh: &[bool]) {
        let settle = |writes: &mut [Write], calls: &mut [Call], first_local: usize| {
            let written = writes.iter_mut().map(|write| &mut write.receiver);
            for receiver in written.chain(calls.iter_mut().map(|call| &mut call.receiver)) {
                if let Receiver::Local(id) = *receiver {
                    *receiver = match fresh.get(id.index()) {
                        Some(true) if id.index() >= first_local => Receiver::Fresh,
                        _ => Receiver::Other,
                    };
                }
            }
        };
        settle(&mut self.writes, &mut self.calls, 0);
        for block in &mut self.blocks {
            settle(&mut block.writes, &mut block.calls, block.first_local);
        }
    }
}

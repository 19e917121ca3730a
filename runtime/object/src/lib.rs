//! The state of a server, and the interface through which the kernel executes, undoes and
//! replicates calls without depending on the server's class.
//!
//! A [`Service`] is one object graph together with its methods. Executing a call yields a reply and
//! a *delta*, the state change that the other replicas apply. The driver (kernel or simulator)
//! calls `execute`, `apply`, `undo` and `discard_undo` in exactly the order that the protocol
//! requests. Each execution or applied delta leaves an undo record, which is discarded on commit.
//!
//! Invariant: the *committed* state is the same on every replica. `snapshot` and `hash` therefore
//! use only that state, never the *live* state, which includes uncommitted changes.
//!
//! Methods get the time, random numbers and access to other servers through [`Environment`].
//!
//! The [`value`] types are part of this crate because values and objects are defined in terms of
//! each other: a collection holds references to objects, whose attributes are values, and an
//! operation on a value raises an exception, which is an object.
//!
//! Terms used below:
//! - An *attribute* is a field of a CMSL class. The state consists of the attributes of all
//!   objects.
//! - *This program* is the version of the user's CMSL program that this process runs. During an
//!   upgrade, states and calls may come from other versions.
//! - A class *definition* lists a class's attribute names and types, and is stored with its
//!   objects.
//! - A *request id* is an idempotency key that a caller may attach to a call.
//! - Release numbers such as 0.1.0 are those of CMSL itself, whose stored data must stay readable.

#![expect(
    missing_docs,
    reason = "internal items have no comments that only repeat their names"
)]

mod access;
mod agenda;
pub mod atomic;
mod blob_store;
mod call;
mod cells;
mod check;
mod class;
mod context;
mod control;
mod definition;
mod describe;
pub mod disposal;
mod dropped;
pub mod dump;
mod exception;
mod external;
mod graph;
mod header;
mod heap;
mod host;
pub mod limits;
mod loan;
pub mod log;
mod migration;
mod observe;
pub mod output;
#[warn(missing_docs)]
pub mod outside;
mod parameters;
mod positions;
mod program;
mod reference;
mod refresh;
mod refusal;
mod relation;
mod remote;
pub mod replies;
mod rules;
mod served;
mod server;
mod service;
mod stack;
mod store;
mod surplus;
mod table;
mod token;
mod tracer;
mod unknown;
mod unknown_class;
mod unstarted;
pub mod value;
mod warnings;

pub use agenda::{Activity, Agenda, CallTarget, after, cancel, every};
pub use agenda::{Lock, MigrationFailure, Progress, Record, WAITING_MAX};
pub use blob_store::{BLOB_STORE, DEFAULT_CONSTRUCTOR, blob_error_text, layout_of};
pub use blob_store::{map_in, with_map};
pub use call::bad_cast;
pub use call::{Answer, Arguments, Call, Many, Parameters, ReplyHead, answer};
pub use call::{decode_reply, decode_reply_with, exhausted, is_refusal, raised, reentrant};
pub use cells::{Arrival, Cells};
pub use cells::{CellAccess, CellAttributes};
pub use check::{Check, assertion, invariant, postcondition, precondition};
pub use class::{Attribute, Class, ClassInfo, Field, Object};
pub use context::{Code, Context, host, print, println, sleep};
pub use control::{Flow, STATUS_UNCAUGHT, attempt, run_main, several};
pub use definition::described_class;
pub use definition::texts_of;
pub use dropped::Dropped;
pub use exception::{
    ArithmeticError, AssertionFailed, BadCast, Exception, IndexOutOfRange, InvariantFailed,
    NoSuchElement, NullReference, Outcome, PREDEFINED, PostconditionFailed, PreconditionFailed,
    Predefined, Raised, ReentrantCall, ResourceExhausted, ServerFailed, TimeoutExpired, Traced,
    caught, throw,
};
pub use external::is_inside_embedded;
pub use external::{Extern, ExternResult, drawn, embedded, enumerator, within_depth};
pub use graph::{Decoder, EncodeError, Encoder, tag as reference_tag};
pub use header::FROZEN_BEYOND;
pub use header::{Executors, Timing};
pub use heap::{Collector, Garbage, Marking, collect_eagerly};
pub use host::Host;
pub use loan::{Loan, Sequence};
pub use migration::Migration;
pub use parameters::{append_names, append_trailer};
pub use positions::Positions;
pub use program::{Program, ServerClass, Start};
pub use reference::{Callee, Handle, Identity, Item, Ref};
pub use refresh::refresh;
pub use refusal::{
    arguments_too_large, checked_arguments, effects_too_large, encode_refusal, method_name,
    refused, too_large,
};
pub use relation::{Related, Relating, Replace};
pub use remote::{
    Future, Futures, ServerOptions, accept, accept_within, call, call_at, delete, find_server,
    invoke, or_timeout, result, start_server,
};
pub use remote::{Keyed, Keys, find_keyed, start_keyed};
pub use remote::{raise_call_error, running_server, start_encoded};
pub use replies::ReplyUsage;
pub use served::{Served, ServerObject};
pub use server::blocks::LockEvents;
pub use server::keep_second_copies;
pub use server::migration::SWITCH;
pub use server::waiting::ticks::timers_per_tick;
use service::summary_of;
pub use service::{
    ARGUMENT_BYTES_MAX, Damaged, EFFECT_BYTES_MAX, Environment, Execution, Frozen, Service,
    Summary, Verdict, inspect,
};
pub use store::{AnyStore, Holds, Store};
pub use surplus::Surplus;
pub use table::{AnyTable, Row, Table};
pub use token::new_token;
pub use tracer::Tracer;
pub use unknown::OutcomeUnknown;
pub use unknown::settle;
pub use unknown_class::UnknownClassService;
pub use unstarted::Refused;

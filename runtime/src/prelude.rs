//! Everything that generated code imports from the runtime.

pub use cmsl_client::Model;
pub use cmsl_client::call::{method, read_only};
pub use cmsl_object::Traced as _;
pub use cmsl_object::limits::in_time;
pub use cmsl_object::outside::Outside;
pub use cmsl_object::value::{
    Array, Bag, BagEdit, Date, Enumeration, Error, Interval, List, ListEdit, Map, MapEdit, Set,
    SetEdit, Text, Time, Timestamp, Value, cast, each, int, math, show,
};
pub use cmsl_object::{
    Answer, ArithmeticError, AssertionFailed, Attribute, BadCast, Call, Class, ClassInfo, Code,
    Context, Exception, Extern, ExternResult, Field, Flow, Future, Host, IndexOutOfRange,
    InvariantFailed, Many, NoSuchElement, NullReference, Object, Outcome, OutcomeUnknown,
    PostconditionFailed, PreconditionFailed, Raised, ReentrantCall, Ref, ResourceExhausted, Served,
    ServerFailed, ServerObject, ServerOptions, TimeoutExpired, accept, accept_within, answer,
    assertion, attempt, call, caught, delete, drawn, embedded, enumerator, find_server, host,
    invariant, invoke, or_timeout, postcondition, precondition, print, println, result, run_main,
    several, sleep, start_server, throw, within_depth,
};
pub use cmsl_object::{Program, ServerClass, Start};

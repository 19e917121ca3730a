//! Exceptions: the predefined classes, and thrown objects of classes derived from them.
//!
//! Generated code propagates a [`Raised`] with `?`, as the error of an [`Outcome`]. An exception
//! raised by the runtime is only a kind and a message. It becomes a heap object when it is caught.

mod details;

pub use details::Traced;
pub(crate) use details::without_details;

use super::class::{Attribute, Class, ClassInfo, Field, Object};
use super::context::Context;
use super::reference::Ref;
use super::unknown::OutcomeUnknown;
use super::value::Text;
use details::Details;
use std::any::TypeId;
use std::fmt;
use std::panic::Location;

/// The result type of generated functions.
pub type Outcome<T> = Result<T, Raised>;

/// An exception that is being propagated.
#[derive(Clone)]
pub struct Raised(Box<Inner>);

#[derive(Clone)]
struct Inner {
    cause: Cause,
    position: Position,
    details: Details,
}

/// The content of an exception.
#[derive(Clone)]
pub(crate) enum Cause {
    Predefined(Predefined, String),
    Object(Ref<Exception>),
    /// The execution was aborted because its result is no longer needed. This cannot be caught.
    Stopped,
}

/// The location at which an exception was raised.
#[derive(Clone)]
pub(crate) enum Position {
    /// A location in the generated code of this process.
    Code(&'static Location<'static>),
    /// A location in the CMSL source, already formatted, usually by another process. May be empty.
    Source(String),
}

/// Defines a predefined exception class, given its base class and its CMSL name.
macro_rules! predefined_class {
    ($(#[$doc:meta])* $kind:ident: $base:ident = $name:literal) => {
        $(#[$doc])*
        #[derive(Clone, Default)]
        pub struct $kind {
            pub base: $base,
        }

        impl Class for $kind {
            const INFO: ClassInfo = ClassInfo::of::<$kind>($name).with(&[("message", "string")]);

            fn base(&self) -> Option<&dyn Object> {
                Some(&self.base)
            }

            fn base_mut(&mut self) -> Option<&mut dyn Object> {
                Some(&mut self.base)
            }

            fn attributes<'a>(&'a self, each: &mut dyn FnMut(&'a dyn Attribute)) {
                self.base.attributes(each);
            }

            fn attributes_mut<'a>(&'a mut self, each: &mut dyn FnMut(&'a mut dyn Attribute)) {
                self.base.attributes_mut(each);
            }
        }

        impl $kind {
            pub(crate) fn with_message(message: &Text) -> $kind {
                let base = $base::with_message(message);
                $kind { base }
            }

            /// The constructor without a message.
            ///
            /// # Errors
            /// Never fails.
            pub fn new(cx: &mut Context) -> Outcome<Ref<$kind>> {
                Ok(cx.create($kind::default()))
            }

            /// The constructor with a message.
            ///
            /// # Errors
            /// Never fails.
            pub fn new_with_message(message: &Text, cx: &mut Context) -> Outcome<Ref<$kind>> {
                Ok(cx.create($kind::with_message(message)))
            }

            /// Runs the constructor without a message for an object of a derived class.
            ///
            /// # Errors
            /// Never fails.
            pub fn construct(_: &Ref<$kind>, _: &mut Context) -> Outcome<()> {
                Ok(())
            }

            /// Runs the constructor with a message for an object of a derived class.
            ///
            /// # Errors
            /// Never fails.
            pub fn construct_with_message(
                this: &Ref<$kind>,
                message: &Text,
                cx: &mut Context,
            ) -> Outcome<()> {
                this.set(Exception::MESSAGE, message.clone(), cx)
            }
        }
    };
}
pub(crate) use predefined_class;

macro_rules! predefined {
    ($($(#[$doc:meta])* $kind:ident = $name:literal;)*) => {
        /// The predefined exceptions that the runtime itself raises.
        #[derive(Debug, Clone, Copy, PartialEq, Eq)]
        pub enum Predefined {
            /// The root class `exception`, used for errors from Rust code behind `extern`.
            Exception,
            $($(#[$doc])* $kind,)*
            /// `outcome_unknown`: a call may or may not have been executed.
            OutcomeUnknown,
        }

        impl Predefined {
            pub(crate) const ALL: &'static [Predefined] = &[
                Predefined::Exception,
                $(Predefined::$kind,)*
                Predefined::OutcomeUnknown,
            ];

            /// Returns the name of the class in CMSL.
            #[must_use]
            pub fn name(self) -> &'static str {
                match self {
                    Predefined::Exception => "exception",
                    $(Predefined::$kind => $name,)*
                    Predefined::OutcomeUnknown => OutcomeUnknown::INFO.name,
                }
            }
        }

        /// The predefined classes. They come first in every program's class table.
        pub const PREDEFINED: &[ClassInfo] = &[Exception::INFO, $($kind::INFO),*];

        $(predefined_class! { $(#[$doc])* $kind: Exception = $name })*
    };
}

predefined! {
    /// `arithmetic_error`: overflow, division by zero, a cast that does not fit.
    ArithmeticError = "arithmetic_error";
    AssertionFailed = "assertion_failed";
    /// `bad_cast`: an object is not of the class it was cast to.
    BadCast = "bad_cast";
    IndexOutOfRange = "index_out_of_range";
    InvariantFailed = "invariant_failed";
    NoSuchElement = "no_such_element";
    NullReference = "null_reference";
    PostconditionFailed = "postcondition_failed";
    PreconditionFailed = "precondition_failed";
    /// `reentrant_call`: a chain of calls would re-enter a server that is waiting for it.
    ReentrantCall = "reentrant_call";
    ResourceExhausted = "resource_exhausted";
    ServerFailed = "server_failed";
    TimeoutExpired = "timeout_expired";
}

/// `exception`: the base class of all exceptions.
#[derive(Clone, Default)]
pub struct Exception {
    pub message: Text,
}

impl Exception {
    pub const MESSAGE: Field<Exception, Text> =
        Field::new(0, |this| &this.message, |this| &mut this.message);

    fn with_message(message: &Text) -> Exception {
        let message = message.clone();
        Exception { message }
    }

    /// The constructor without a message.
    ///
    /// # Errors
    /// Never fails.
    pub fn new(cx: &mut Context) -> Outcome<Ref<Exception>> {
        Ok(cx.create(Exception::default()))
    }

    /// The constructor with a message.
    ///
    /// # Errors
    /// Never fails.
    pub fn new_with_message(message: &Text, cx: &mut Context) -> Outcome<Ref<Exception>> {
        Ok(cx.create(Exception::with_message(message)))
    }

    /// Runs the constructor without a message for an object of a derived class.
    ///
    /// # Errors
    /// Never fails.
    pub fn construct(_: &Ref<Exception>, _: &mut Context) -> Outcome<()> {
        Ok(())
    }

    /// Runs the constructor with a message for an object of a derived class.
    ///
    /// # Errors
    /// Never fails.
    pub fn construct_with_message(
        this: &Ref<Exception>,
        message: &Text,
        cx: &mut Context,
    ) -> Outcome<()> {
        this.set(Exception::MESSAGE, message.clone(), cx)
    }
}

impl Class for Exception {
    const INFO: ClassInfo = ClassInfo::of::<Exception>("exception").with(&[("message", "string")]);

    fn attributes<'a>(&'a self, each: &mut dyn FnMut(&'a dyn Attribute)) {
        each(&self.message);
    }

    fn attributes_mut<'a>(&'a mut self, each: &mut dyn FnMut(&'a mut dyn Attribute)) {
        each(&mut self.message);
    }
}

impl Raised {
    /// Creates a predefined exception at the caller's location.
    #[must_use]
    #[track_caller]
    pub fn predefined(kind: Predefined, message: impl Into<String>) -> Raised {
        Raised::at(
            Cause::Predefined(kind, message.into()),
            Position::Code(Location::caller()),
        )
    }

    pub(crate) fn at(cause: Cause, position: Position) -> Raised {
        Raised(Box::new(Inner {
            cause,
            position,
            details: Details::default(),
        }))
    }

    /// Turns the exception into another one that was raised at the same place.
    pub(crate) fn with_cause(mut self, cause: Cause) -> Raised {
        self.0.cause = cause;
        self
    }

    pub(crate) fn with_position(mut self, position: Position) -> Raised {
        self.0.position = position;
        self
    }

    /// `throw object`. Throwing `null` raises `null_reference`.
    #[must_use]
    #[track_caller]
    pub fn object<T: Class>(object: &Ref<T>) -> Raised {
        if object.is_null() {
            return Raised::null();
        }
        // Allocating first avoids a copy, which would stall the processor.
        let place = Box::new_uninit();
        let inner = Inner {
            cause: Cause::Object(object.retyped()),
            position: Position::Code(Location::caller()),
            details: Details::default(),
        };
        Raised(Box::write(place, inner))
    }

    /// Creates the uncatchable exception that aborts a method whose result is no longer needed.
    #[must_use]
    #[track_caller]
    pub(crate) fn stopped() -> Raised {
        Raised::at(Cause::Stopped, Position::Code(Location::caller()))
    }

    /// `arithmetic_error`
    #[must_use]
    #[track_caller]
    pub fn arithmetic(message: impl Into<String>) -> Raised {
        Raised::predefined(Predefined::ArithmeticError, message)
    }

    /// `index_out_of_range`
    #[cold]
    #[must_use]
    #[track_caller]
    pub fn index(index: i64, length: i64) -> Raised {
        Raised::predefined(
            Predefined::IndexOutOfRange,
            format!("index {index}, length {length}"),
        )
    }

    /// The `index_out_of_range` for `new C [size]` or `server C [size]` with a size below 1.
    #[must_use]
    #[track_caller]
    pub fn no_objects(size: i64) -> Raised {
        Raised::predefined(
            Predefined::IndexOutOfRange,
            format!("{size} objects cannot be made: the number is at least 1"),
        )
    }

    #[must_use]
    #[track_caller]
    pub fn no_such_element(message: impl Into<String>) -> Raised {
        Raised::predefined(Predefined::NoSuchElement, message)
    }

    /// `null_reference`
    #[cold]
    #[must_use]
    #[track_caller]
    pub fn null() -> Raised {
        Raised::predefined(Predefined::NullReference, "null where an object is needed")
    }

    /// Creates the exception for code that the compiler has proved unreachable.
    #[must_use]
    #[track_caller]
    pub fn unreachable() -> Raised {
        Raised::predefined(
            Predefined::AssertionFailed,
            "control came to the end of a function with a result",
        )
    }

    #[must_use]
    #[track_caller]
    pub fn resource_exhausted(message: impl Into<String>) -> Raised {
        Raised::predefined(Predefined::ResourceExhausted, message)
    }

    #[must_use]
    #[track_caller]
    pub fn server_failed(message: impl Into<String>) -> Raised {
        Raised::predefined(Predefined::ServerFailed, message)
    }

    /// Whether the runtime raised this exception, and it is of the given kind.
    pub fn is_of(&self, kind: Predefined) -> bool {
        matches!(&self.0.cause, Cause::Predefined(known, _) if *known == kind)
    }

    /// Whether a call has failed because `server` no longer exists.
    pub(crate) fn reports_deletion_of(&self, server: cmsl_base::identity::ServerId) -> bool {
        matches!(&self.0.cause, Cause::Predefined(Predefined::ServerFailed, why)
            if why.starts_with(&format!("{server} was deleted")))
    }

    /// Removes the position, unless a server sent it. A line number in the runtime cannot be mapped
    /// to the program's source.
    pub fn without_runtime_position(mut self) -> Raised {
        if let Position::Code(_) = self.0.position {
            self.0.position = Position::Source(String::new());
        }
        self
    }

    pub(crate) fn cause(&self) -> &Cause {
        &self.0.cause
    }

    pub(crate) fn position(&self) -> &Position {
        &self.0.position
    }

    /// Implements `catch`: returns the exception as an object if its class is `T` or derives from
    /// `T`.
    #[must_use]
    pub fn caught<T: Class>(&self, cx: &mut Context) -> Option<Ref<T>> {
        self.caught_as(TypeId::of::<T>(), cx)
            .map(|object| Ref::of(object.target))
    }

    fn caught_as(&self, class: TypeId, cx: &mut Context) -> Option<Ref<Exception>> {
        match &self.0.cause {
            Cause::Object(object) => {
                let part = object.first_object(cx)?.part(class);
                part.is_some().then(|| object.clone())
            }
            Cause::Predefined(kind, message) => {
                let info = cx.heap().predefined(*kind)?;
                let mut object = (info.blank)();
                object.part(class)?;
                if let Some(part) = object.part_mut(TypeId::of::<Exception>())
                    && let Some(exception) = part.downcast_mut::<Exception>()
                {
                    exception.message = Text::from(message.as_str());
                }
                Some(Ref::local(cx.heap_mut().create(object)))
            }
            Cause::Stopped => None,
        }
    }

    /// Returns the name of the dynamic class, and the message.
    #[must_use]
    pub fn describe(&self, cx: &Context) -> (String, String) {
        match &self.0.cause {
            Cause::Predefined(kind, message) => (kind.name().to_owned(), message.clone()),
            Cause::Object(object) => {
                let Some(found) = object.first_object(cx) else {
                    return ("exception".to_owned(), String::new());
                };
                let message = found
                    .part(TypeId::of::<Exception>())
                    .and_then(|part| part.downcast_ref::<Exception>())
                    .map(|exception| exception.message.to_string());
                (found.class_name().to_owned(), message.unwrap_or_default())
            }
            Cause::Stopped => {
                let message = cmsl_client::CallError::Stopped.to_string();
                (Predefined::ServerFailed.name().to_owned(), message)
            }
        }
    }
}

/// `throw object`. Throwing `null` raises `null_reference`.
#[must_use]
#[track_caller]
pub fn throw<T: Class>(object: &Ref<T>, _: &mut Context) -> Raised {
    Raised::object(object)
}

/// Returns the exception as an object if its class is `T` or derives from `T`.
#[must_use]
pub fn caught<T: Class>(raised: &Raised, cx: &mut Context) -> Option<Ref<T>> {
    let caught = raised.caught(cx)?;
    if raised.is_of(Predefined::ServerFailed) || raised.is_of(Predefined::OutcomeUnknown) {
        cmsl_client::world::observe(|| cmsl_client::world::Observation::CaughtUnavailable);
    }
    Some(caught)
}

impl fmt::Debug for Raised {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.0.cause {
            Cause::Predefined(kind, message) => write!(f, "{}: {message}", kind.name()),
            Cause::Object(object) => write!(f, "{object:?}"),
            Cause::Stopped => f.write_str("stopped"),
        }
    }
}

impl fmt::Display for Raised {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(self, f)
    }
}

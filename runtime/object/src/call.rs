//! The encoding of calls and replies. Arguments, results and exceptions are all passed by value.
//!
//! A call is the method number followed by the arguments. A reply starts with a tag that marks it
//! as a result or an exception. An exception keeps its dynamic class, the position at which it was
//! raised, and the calls that led there.

use super::Damaged;
use super::class::Attribute;
use super::context::Context;
use super::exception::{Cause, Outcome, Predefined, Raised, without_details};
use super::graph::{Decoder, Encoder};
use super::migration::migrate_copies;
use super::store::{AnyStore as _, Store};
use super::value::Value;
use cmsl_base::schema::Type;
use cmsl_base::wire::{Reader, WireError};
use cmsl_client::call::queued::Standing;
use cmsl_client::call::{RESULT, read_only, with_names};
use std::cell::Cell;

/// The arguments of a call: a tuple of values, or [`Many`].
pub trait Arguments {
    /// Encodes the arguments in order.
    fn write_all(&self, out: &mut Encoder);

    /// Visits the arguments in order.
    fn each(&self, visit: &mut dyn FnMut(&dyn Attribute));
}

/// The parameters of a method, as the server decodes them: a tuple of values, or [`Many`].
pub trait Parameters: Sized {
    /// Decodes the parameters in order.
    ///
    /// # Errors
    /// [`Damaged`] if the bytes do not match the parameter types.
    fn read_all(from: &mut Decoder<'_>, conversions: &mut Conversions<'_>)
    -> Result<Self, Damaged>;
}

/// For each remaining argument, its stored and its declared type if they differ.
type Conversions<'a> = std::slice::Iter<'a, Option<(Type, Type)>>;

macro_rules! tuples {
    ($(($($name:ident . $position:tt),*);)*) => {$(
        impl<$($name: Value),*> Arguments for ($($name,)*) {
            fn write_all(&self, out: &mut Encoder) {
                let _ = &out;
                $(self.$position.write(out);)*
            }

            fn each(&self, visit: &mut dyn FnMut(&dyn Attribute)) {
                let _ = &visit;
                $(visit(&self.$position);)*
            }
        }

        impl<$($name: Value),*> Parameters for ($($name,)*) {
            fn read_all(
                from: &mut Decoder<'_>,
                conversions: &mut Conversions<'_>,
            ) -> Result<Self, Damaged> {
                let _ = (&from, &conversions);
                Ok(($(from.argument::<$name>(conversions.next().and_then(Option::as_ref))?,)*))
            }
        }
    )*};
}

tuples! {
    ();
    (A.0);
    (A.0, B.1);
    (A.0, B.1, C.2);
    (A.0, B.1, C.2, D.3);
    (A.0, B.1, C.2, D.3, E.4);
    (A.0, B.1, C.2, D.3, E.4, F.5);
    (A.0, B.1, C.2, D.3, E.4, F.5, G.6);
    (A.0, B.1, C.2, D.3, E.4, F.5, G.6, H.7);
    (A.0, B.1, C.2, D.3, E.4, F.5, G.6, H.7, I.8);
    (A.0, B.1, C.2, D.3, E.4, F.5, G.6, H.7, I.8, J.9);
    (A.0, B.1, C.2, D.3, E.4, F.5, G.6, H.7, I.8, J.9, K.10);
    (A.0, B.1, C.2, D.3, E.4, F.5, G.6, H.7, I.8, J.9, K.10, L.11);
}

/// Concatenates two lists of arguments or parameters, for calls that have more than twelve.
pub struct Many<First, Others>(pub First, pub Others);

impl<First: Arguments, Others: Arguments> Arguments for Many<First, Others> {
    fn write_all(&self, out: &mut Encoder) {
        self.0.write_all(out);
        self.1.write_all(out);
    }

    fn each(&self, visit: &mut dyn FnMut(&dyn Attribute)) {
        self.0.each(visit);
        self.1.each(visit);
    }
}

impl<First: Parameters, Others: Parameters> Parameters for Many<First, Others> {
    fn read_all(
        from: &mut Decoder<'_>,
        conversions: &mut Conversions<'_>,
    ) -> Result<Self, Damaged> {
        Ok(Many(
            First::read_all(from, conversions)?,
            Others::read_all(from, conversions)?,
        ))
    }
}

/// A call that a server is to execute.
pub struct Call<'a> {
    /// The number of the method or constructor.
    pub number: u64,
    arguments: &'a [u8],
    has_names: bool,
    is_unknown: Cell<bool>,
    is_unreadable: Cell<bool>,
    /// Whether a call of a waiting method must wait even if its condition holds.
    pub(crate) is_behind: bool,
    pub(crate) conversions: &'a [Option<(Type, Type)>],
}

impl<'a> Call<'a> {
    pub(crate) fn parse(bytes: &'a [u8]) -> Option<Call<'a>> {
        let (number, arguments) = bytes.split_first_chunk()?;
        let (number, has_names) = with_names(u64::from_le_bytes(*number));
        Some(Call {
            number,
            arguments,
            has_names,
            is_unknown: Cell::new(false),
            is_unreadable: Cell::new(false),
            is_behind: false,
            conversions: &[],
        })
    }

    /// Returns the answer that puts the call into the queue, unless it may run now.
    #[must_use]
    pub fn wait_unless(&self, may_run: bool) -> Option<Answer> {
        (self.is_behind || !may_run).then(|| Answer(Vec::new()))
    }

    /// If no method matched the call's number, returns the call with the read-only bit of that
    /// number flipped, for a second attempt. The caller's version of the program may disagree with
    /// this version on whether the method is read-only.
    pub(crate) fn with_read_only_flipped(&self) -> Option<Call<'a>> {
        let number = self.number ^ read_only(0);
        self.is_unknown.get().then_some(Call {
            number,
            is_unknown: Cell::new(false),
            is_unreadable: Cell::new(false),
            ..*self
        })
    }

    /// Decodes the arguments into the heap of `cx`.
    ///
    /// # Errors
    /// `server_failed` if the bytes do not match the parameter types.
    pub fn arguments<P: Parameters>(&self, cx: &mut Context) -> Outcome<P> {
        let mut decoder = Decoder::copy(self.arguments, self.has_names, cx.heap_mut());
        let arguments = P::read_all(&mut decoder, &mut self.conversions.iter())
            .and_then(|arguments| decoder.finish().map(|()| arguments));
        self.is_unreadable.set(arguments.is_err());
        match arguments {
            Ok(arguments) => Ok(arguments),
            Err(why) => {
                Err(Raised::server_failed(format!("{UNREADABLE}: {why}"))
                    .without_runtime_position())
            }
        }
    }

    /// Like `arguments`, in a program with migrations. They run on the objects that predate them, which an
    /// earlier program may have sent, or stored for a waiting call or the constructor of keys.
    ///
    /// # Errors
    /// `server_failed` if the bytes do not match the parameter types, or a migration raises an exception.
    pub fn migrated_arguments<P: Parameters, S: Store>(&self, cx: &mut Context<S>) -> Outcome<P> {
        let mut decoder =
            Decoder::copy(self.arguments, self.has_names, S::erased_mut(cx).heap_mut());
        let read = P::read_all(&mut decoder, &mut self.conversions.iter())
            .and_then(|arguments| Ok((arguments, decoder.finish_unmigrated()?)));
        let migrated = read
            .map_err(|why| why.what)
            .and_then(|(arguments, objects)| {
                let outcome = migrate_copies(&objects, cx).map_err(|raised| {
                    let (class, message) = raised.describe(cx);
                    format!("the migration of an argument raised {class}: {message}")
                });
                outcome.map(|()| arguments)
            });
        self.is_unreadable.set(migrated.is_err());
        migrated.map_err(|why| misread(&why))
    }

    /// Returns the reason why the method was not started, if any, for the host's log.
    pub(crate) fn refusal(&self) -> Option<&'static str> {
        let unreadable = self
            .is_unreadable
            .get()
            .then_some("its arguments cannot be read");
        unreadable.or(self.is_unknown.get().then_some(UNKNOWN))
    }

    /// Marks the method number as unknown, and returns the exception for that.
    #[must_use]
    pub fn unknown(&self) -> Raised {
        self.is_unknown.set(true);
        Raised::server_failed(UNKNOWN).without_runtime_position()
    }
}

const UNREADABLE: &str = "a call cannot be read";
/// The message for a waiting call whose key is deleted.
pub(crate) const KEY_DELETED: &str = "the key was deleted while the call was waiting";
const UNKNOWN: &str = "the program that the hosts run has no such method, or one with other types";

/// Returns the exception for a call that is refused because its arguments would be misinterpreted.
pub(crate) fn misread(why: &str) -> Raised {
    Raised::server_failed(format!("{UNREADABLE}: {why}")).without_runtime_position()
}

/// Whether this exception message means that the server did not start the method.
pub fn is_refusal(message: &str) -> bool {
    message == UNKNOWN || message == KEY_DELETED || message.starts_with(UNREADABLE)
}

/// An encoded result. It is empty if the call must wait.
pub struct Answer(pub(crate) Vec<u8>);

/// The result and exception tags of release 0.1.0, whose replies carry no class definitions or
/// enumerator names.
const LEGACY_TAGS: [u8; 2] = [0, 1];
const EXCEPTION: u8 = 3;

/// Encodes the result of a method.
///
/// # Errors
/// `resource_exhausted` if the value cannot be copied to another process.
#[track_caller]
pub fn answer<T: Value>(value: &T, cx: &Context) -> Outcome<Answer> {
    super::observe::returned(value, cx);
    let mut encoder = Encoder::copy(cx.heap());
    encoder.out().u8(RESULT);
    value.write(&mut encoder);
    match cx.heap().encode(encoder) {
        Ok(bytes) => Ok(Answer(bytes)),
        Err(why) => Err(Raised::resource_exhausted(why)),
    }
}

/// Encodes an exception as a reply. An exception object that cannot be copied is sent as a
/// `server_failed` that quotes its class name and message.
pub(crate) fn encode_raised(raised: &Raised, cx: &Context) -> Vec<u8> {
    encode_at(raised, &cx.position_text(raised), cx)
}

/// Like [`encode_raised`], with the chain of calls. Needs cluster version 4.
pub(crate) fn encode_with_details(raised: &Raised, cx: &Context) -> Vec<u8> {
    encode_at(raised, &raised.position_with_details(cx), cx)
}

fn encode_at(raised: &Raised, position: &str, cx: &Context) -> Vec<u8> {
    let begin = |tag: u8| {
        let mut encoder = Encoder::copy(cx.heap());
        encoder.out().u8(EXCEPTION);
        encoder.out().str(position);
        encoder.out().u8(tag);
        encoder
    };
    let described = |kind: Predefined, message: &str| {
        let mut encoder = begin(0);
        encoder.out().u8(kind as u8);
        encoder.out().str(message);
        cx.heap().encode(encoder).unwrap_or_default()
    };
    match raised.cause() {
        Cause::Predefined(kind, message) => described(*kind, message),
        Cause::Stopped => described(Predefined::ServerFailed, "this server was stopped"),
        Cause::Object(object) => {
            let mut encoder = begin(1);
            encoder.reference(object);
            cx.heap().encode(encoder).unwrap_or_else(|why| {
                let (class, message) = raised.describe(cx);
                described(
                    Predefined::ServerFailed,
                    &format!("{class}: {message} ({})", String::from(why)),
                )
            })
        }
    }
}

/// Encodes a reply that raises `server_failed`, for a method that could not run.
pub fn raised(why: &str) -> Vec<u8> {
    described(Predefined::ServerFailed, why)
}

/// Encodes a reply that raises `resource_exhausted`.
pub fn exhausted(why: &str) -> Vec<u8> {
    described(Predefined::ResourceExhausted, why)
}

/// Encodes a reply that raises `bad_cast`.
pub fn bad_cast(why: &str) -> Vec<u8> {
    described(Predefined::BadCast, why)
}

/// Encodes a reply that raises `reentrant_call`.
pub fn reentrant(why: &str) -> Vec<u8> {
    described(Predefined::ReentrantCall, why)
}

/// Encodes a reply that raises a predefined exception.
pub(crate) fn described(kind: Predefined, why: &str) -> Vec<u8> {
    let mut out = cmsl_base::wire::Writer::new();
    out.u8(EXCEPTION);
    out.str("");
    out.u8(0);
    out.u8(kind as u8);
    out.str(why);
    out.into_bytes()
}

/// Decodes a reply into its result or exception.
#[track_caller]
pub fn decode_reply<T: Value>(reply: &[u8], cx: &mut Context) -> Outcome<T> {
    decode_reply_with(reply, T::read, cx)
}

/// Like `decode_reply`, but decodes the result with `read`.
#[track_caller]
pub fn decode_reply_with<T>(reply: &[u8], read: Read<T>, cx: &mut Context) -> Outcome<T> {
    if Standing::of(reply) == Some(Standing::Withdrawn) {
        let why = "the waiting call was withdrawn at its timeout, and has not run";
        return Err(Raised::predefined(Predefined::TimeoutExpired, why));
    }
    let has_names = !reply.first().is_some_and(|tag| LEGACY_TAGS.contains(tag));
    let mut decoder = Decoder::copy(reply, has_names, cx.heap_mut());
    let parsed =
        parse_reply(&mut decoder, read).and_then(|parsed| decoder.finish().map(|()| parsed));
    match parsed {
        Ok(outcome) => outcome,
        Err(damaged) if reply.first() == Some(&EXCEPTION) => Err(Raised::predefined(
            Predefined::BadCast,
            format!("the method raised an exception that cannot be read here: {damaged}"),
        )),
        // Not `server_failed`, which would imply that the method was not executed.
        Err(damaged) => Err(Raised::predefined(
            Predefined::BadCast,
            format!("the method was executed, and its result cannot be read here: {damaged}"),
        )),
    }
}

/// The start of a reply, for a reader that has no heap.
pub enum ReplyHead<'a> {
    /// The encoded result, followed by its objects.
    Result(&'a [u8]),
    /// The encoded reference to an exception, followed by its objects.
    Thrown(&'a [u8]),
    /// An exception that the runtime has raised.
    Predefined {
        kind: Predefined,
        message: &'a str,
        position: &'a str,
    },
}

impl<'a> ReplyHead<'a> {
    /// # Errors
    /// If the reply is malformed, or in the format of release 0.1.0.
    pub fn read(reply: &'a [u8]) -> Result<Self, WireError> {
        let mut from = Reader::new(reply);
        let position = match from.u8()? {
            RESULT => return Ok(Self::Result(from.rest())),
            EXCEPTION => without_details(from.str()?),
            _ => return Err(WireError::BadTag("reply")),
        };
        if from.bool()? {
            return Ok(Self::Thrown(from.rest()));
        }
        let kind = Predefined::ALL.get(usize::from(from.u8()?));
        Ok(Self::Predefined {
            kind: *kind.ok_or(WireError::BadTag("exception"))?,
            message: from.str()?,
            position,
        })
    }
}

type Read<T> = fn(&mut Decoder<'_>) -> Result<T, Damaged>;

fn parse_reply<T>(decoder: &mut Decoder<'_>, read: Read<T>) -> Result<Outcome<T>, Damaged> {
    let [first_result, first_exception] = LEGACY_TAGS;
    match decoder.reader().u8()? {
        tag if tag == RESULT || tag == first_result => Ok(Ok(read(decoder)?)),
        tag if tag == EXCEPTION || tag == first_exception => {
            let position = decoder.reader().str()?.to_owned();
            let cause = match decoder.reader().u8()? {
                0 => {
                    let kind = usize::from(decoder.reader().u8()?);
                    let kind = Predefined::ALL
                        .get(kind)
                        .ok_or_else(|| Damaged::new("an unknown exception"))?;
                    Cause::Predefined(*kind, decoder.reader().str()?.to_owned())
                }
                1 => Cause::Object(decoder.reference_to()?),
                _ => return Err(Damaged::new("an exception of an unknown kind")),
            };
            Ok(Err(Raised::received(cause, &position)))
        }
        _ => Err(Damaged::new("neither a result nor an exception")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Code;

    #[test]
    fn unreadable_exception_is_not_reported_as_a_result() {
        static CODE: Code = Code {
            classes: &[],
            positions: &[],
        };
        let cx = &mut *Context::of_replica(&CODE);
        for (tag, said) in [(EXCEPTION, "raised an exception"), (RESULT, "was executed")] {
            let why = decode_reply::<i64>(&[tag], cx).unwrap_err().to_string();
            assert!(why.contains(said), "{why}");
        }
    }
}

//! The parameter names and the key that a caller appends to its arguments.
//!
//! Caller and server may run different versions of the program. A call identifies its method by a
//! number, a hash that covers the types of the parameters but not their names, so that parameters
//! can be renamed. To detect that two parameters have been swapped, a call ends with a trailer:
//!
//! | bytes | content |
//! | --- | --- |
//! | any | the key, if the server is keyed |
//! | 2 or none | the length of the key |
//! | 8 or none | the caller's *fingerprint* of the call |
//! | 4 each | the checksums of the names in the caller's program; none for a single parameter |
//! | 2 | the number of checksums, plus [`HAS_FINGERPRINT`] and [`HAS_KEY`] |
//! | 8 | [`MARK`] |
//!
//! A call with a request id is a repetition if it has the same fingerprint as the first one. By
//! default that is a hash of the encoded call. The gateway supplies a hash of the JSON instead, because
//! the encoding depends on its host's version of the program and on what names currently refer to.
//!
//! Calls stored by releases 0.1.0 and 0.2.0 have no trailer. Replaying such a call must produce the
//! same delta and outgoing calls as in those releases. The replay therefore omits two later
//! additions: it appends no trailer to outgoing calls, and it does not record the program's
//! [rules](super::rules) (invariants and inverse relations) in the state.

use super::class::ClassInfo;
use super::replies::identify;
use cmsl_base::schema::moved_parameter;
use cmsl_base::wire::checksum;
use cmsl_client::call::read_only;

/// The last bytes of the trailer. They are random, so that the arguments of an older stored call
/// are unlikely to end with them.
const MARK: [u8; 8] = [0xe7, 0x4a, 0x91, 0xd3, 0x0c, 0xb8, 0x5f, 0xa6];

const HAS_FINGERPRINT: u16 = 1 << 15;
const HAS_KEY: u16 = 1 << 14;

/// The contents of a trailer.
#[derive(Clone, Copy)]
pub(crate) struct Names<'a> {
    checksums: &'a [u8],
    fingerprint: Option<u64>,
    key: Option<&'a str>,
}

/// Returns the parameter names of method `number`, or an empty slice if `class` does not list it.
/// Only methods with two or more parameters are listed.
fn declared(class: &ClassInfo, number: u64) -> &'static [&'static str] {
    // Ignore the read-only flag in the method number: the caller's version of the program may set
    // it differently.
    let mut calls = class.parameters.iter();
    let call = calls.find(|(known, _)| read_only(*known) == read_only(number));
    call.map_or(&[], |(_, names)| names)
}

fn hashed(name: &str) -> [u8; 4] {
    checksum(&[name.as_bytes()]).to_le_bytes()
}

/// Appends the trailer to the arguments of a call to an ordinary server of this class.
pub fn append_names(arguments: &mut Vec<u8>, class: Option<&ClassInfo>, number: u64) {
    append_trailer(arguments, class, number, None, None);
}

/// Like [`append_names`], with the caller's own fingerprint of the call, and a valid key.
pub fn append_trailer(
    arguments: &mut Vec<u8>,
    class: Option<&ClassInfo>,
    number: u64,
    fingerprint: Option<u64>,
    key: Option<&str>,
) {
    let names = class.map_or(&[][..], |class| declared(class, number));
    write_trailer(arguments, names, fingerprint, key);
}

/// Gives a call a trailer with these names and this key.
pub(crate) fn replace_trailer(call: &mut Vec<u8>, names: &[&str], key: Option<&str>) {
    call.truncate(split(call).0.len());
    write_trailer(call, names, None, key);
}

/// Appends a trailer with these names and this key to a call that has none.
pub(crate) fn append_own_trailer(call: &mut Vec<u8>, names: &[&str], key: Option<&str>) {
    write_trailer(call, names, None, key);
}

fn write_trailer(to: &mut Vec<u8>, names: &[&str], fingerprint: Option<u64>, key: Option<&str>) {
    let count = names.len().min((HAS_KEY - 1).into()) as u16;
    let names = names.iter().take(count.into());
    if let Some(key) = key {
        let length = u16::try_from(key.len()).expect("the key should have been checked");
        to.extend(key.as_bytes());
        to.extend(length.to_le_bytes());
    }
    to.extend(fingerprint.into_iter().flat_map(u64::to_le_bytes));
    to.extend(names.flat_map(|name| hashed(name)));
    let flags = fingerprint.map_or(0, |_| HAS_FINGERPRINT) | key.map_or(0, |_| HAS_KEY);
    to.extend((count | flags).to_le_bytes());
    to.extend(MARK);
}

/// Splits a call into the bytes that release 0.2.0 would have sent and the trailer, if it has one.
pub(crate) fn split(call: &[u8]) -> (&[u8], Option<Names<'_>>) {
    let parts = call.strip_suffix(&MARK).and_then(|rest| {
        let (rest, count) = rest.split_last_chunk()?;
        let count = u16::from_le_bytes(*count);
        let bytes = 4 * usize::from(count & (HAS_KEY - 1));
        let (mut rest, checksums) = rest.split_at_checked(rest.len().checked_sub(bytes)?)?;
        let (mut fingerprint, mut key) = (None, None);
        if count & HAS_FINGERPRINT != 0 {
            let (before, bytes) = rest.split_last_chunk()?;
            (rest, fingerprint) = (before, Some(u64::from_le_bytes(*bytes)));
        }
        if count & HAS_KEY != 0 {
            let (before, length) = rest.split_last_chunk()?;
            let start = before
                .len()
                .checked_sub(u16::from_le_bytes(*length).into())?;
            let (before, bytes) = before.split_at_checked(start)?;
            (rest, key) = (before, Some(str::from_utf8(bytes).ok()?));
        }
        let names = Names {
            checksums,
            fingerprint,
            key,
        };
        Some((rest, names))
    });
    parts.map_or((call, None), |(call, names)| (call, Some(names)))
}

/// Returns the fingerprint of a call, which may end with a trailer.
pub(crate) fn fingerprint(call: &[u8]) -> u64 {
    let (call, names) = split(call);
    let own = names.and_then(|it| it.fingerprint);
    own.unwrap_or_else(|| identify(call))
}

/// Returns the key of a call to a keyed server.
pub(crate) fn key_of(call: &[u8]) -> Option<&str> {
    split(call).1?.key
}

impl<'a> Names<'a> {
    pub(crate) fn key(self) -> Option<&'a str> {
        self.key
    }

    pub(crate) fn has_fingerprint(self) -> bool {
        self.fingerprint.is_some()
    }

    /// Returns a parameter whose position in this program differs from that in the caller's
    /// program.
    pub(crate) fn moved(self, class: &ClassInfo, number: u64) -> Option<&'static str> {
        self.moved_among(declared(class, number))
    }

    pub(crate) fn moved_among(self, names: &[&'static str]) -> Option<&'static str> {
        let own: Vec<[u8; 4]> = names.iter().map(|name| hashed(name)).collect();
        let (sent, _) = self.checksums.as_chunks();
        names.get(moved_parameter(sent, &own)?).copied()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        Answer, Call, Class, Code, Context, Environment, Outcome, Ref, Served, ServerObject,
        Service, Verdict, answer,
    };

    /// A server with one method, which returns its two arguments as the digits of one number.
    #[derive(Clone, Default)]
    struct Bank;

    const TRANSFER: u64 = cmsl_client::call::method("int transfer(octet, octet)");

    impl Class for Bank {
        const INFO: ClassInfo =
            ClassInfo::of::<Bank>("bank").with_parameters(&[(TRANSFER, &["from", "to"])]);
    }

    impl Served for Bank {
        type Store = ();

        fn construct_served(_: &Call<'_>, cx: &mut Context<()>) -> Outcome<Ref<Self>> {
            Ok(cx.create(Bank))
        }

        fn serve(_: &Ref<Self>, call: &Call<'_>, cx: &mut Context<()>) -> Outcome<Answer> {
            let (from, to): (u8, u8) = call.arguments(cx)?;
            answer(&(10 * from + to), cx)
        }
    }

    fn bank() -> Box<dyn Service> {
        static CODE: Code = Code {
            classes: &[Bank::INFO],
            positions: &[],
        };
        ServerObject::<Bank>::boxed(&CODE)
    }

    /// Encodes a call from a program that declares the class as `caller`, or from release 0.2.0 if
    /// that is `None`.
    fn call(caller: Option<&ClassInfo>) -> Vec<u8> {
        let mut call = [&TRANSFER.to_le_bytes()[..], &[1, 2]].concat();
        if caller.is_some() {
            append_names(&mut call, caller, TRANSFER);
        }
        call
    }

    #[test]
    fn call_of_release_0_2_0_produces_its_original_delta() {
        let delta = |caller| {
            bank()
                .execute(&call(caller), &Environment::isolated(0, 0))
                .delta
        };
        let released = b"\x00\x01\x02\x01\x01\x02\xff\x01\x00\x04bank";
        assert_eq!(delta(None), released);
        assert_ne!(delta(Some(&Bank::INFO)), released);
    }

    #[test]
    fn request_id_ignores_the_trailer_and_is_not_used_up_by_a_refusal() {
        let mut bank = bank();
        let mut environment = Environment::isolated(0, 0);
        bank.execute(&call(None), &environment);
        environment.request_id = Some(7);
        let swapped = Bank::INFO.with_parameters(&[(TRANSFER, &["to", "from"])]);
        let refused = bank.execute(&call(Some(&swapped)), &environment);
        assert_eq!((refused.verdict, refused.delta), (Verdict::Raised, vec![]));
        let first = bank.execute(&call(None), &environment);
        assert!(first.verdict == Verdict::Completed && !first.delta.is_empty());
        let repeated = bank.execute(&call(Some(&Bank::INFO)), &environment);
        assert_eq!((repeated.reply, repeated.delta), (first.reply, vec![]));
    }

    #[test]
    fn call_without_a_complete_trailer_is_unchanged() {
        let too_many = [&[1, 2, 3, 9, 0][..], &MARK].concat();
        for call in [&[][..], &MARK, &too_many, &[7; 30]] {
            assert!(matches!(split(call), (rest, None) if rest == call));
        }
        let mut call = vec![7; 30];
        append_names(&mut call, None, 0);
        assert!(matches!(split(&call), (rest, Some(_)) if rest == [7; 30]));
    }
}

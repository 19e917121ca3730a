//! Checks that messages and stored records keep their encodings.
//!
//! Each line of `encodings.txt` has a type, a sample in hexadecimal, and a checksum of the decoded
//! values. The checksum reveals fields that have changed places. With `CMSL_ADD_SAMPLES=1`, the test adds
//! samples of new types and variants. It never changes an existing line.

use cmsl_base::random::Random;
use cmsl_base::wire::{Reader, Wire, checksum, hex};
use cmsl_client::{blob, call, message, world};
use cmsl_kernel::{capture, directory};
use cmsl_net::status;
use cmsl_protocol::{backoff, bft, executive, logical, register, turns};
use std::collections::BTreeSet;
use std::fmt::Debug;
use std::io::Write as _;

const FILE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/encodings.txt");
const SAMPLE_BYTES_MAX: usize = 400;

/// A decoded value.
struct Decoded {
    bytes: Vec<u8>,
    text: String,
}

/// Decodes a prefix of the bytes, or returns the offset at which that failed.
type Decode = fn(&[u8]) -> Result<Decoded, usize>;

fn decode<T: Wire + Debug>(bytes: &[u8]) -> Result<Decoded, usize> {
    let mut from = Reader::new(bytes);
    let value = T::read(&mut from).map_err(|_| bytes.len() - from.remaining())?;
    Ok(Decoded {
        bytes: value.to_bytes(),
        text: format!("{value:?}"),
    })
}

impl Decoded {
    /// Ignores the names of fields, so that they can be renamed, and fields that older samples lack.
    fn line(&self, name: &str) -> String {
        let text = self.text.replace(", declines: []", "");
        let text = text.replace(", coordination: None", "");
        let text = text.replace(", has_current_results: false", "");
        let text = text.replace(", needs_migration: false, migration_failure: None", "");
        let text = text
            .replace(", tag: None", "")
            .replace(", process: None", "");
        let text = text.replace(", calls: 0, call_time: 0ns", "");
        let words = text.split(' ').filter(|word| !word.ends_with(':'));
        let words: Vec<&[u8]> = words.map(str::as_bytes).collect();
        format!("{name} {} {:08x}", hex(&self.bytes), checksum(&words))
    }

    /// The names that occur in the value, such as those of its variants.
    fn names(&self) -> impl Iterator<Item = String> {
        let words = self.text.split(|c: char| !c.is_alphabetic());
        let names = words.filter(|it| it.len() > 2 && it.starts_with(char::is_uppercase));
        names.map(str::to_owned)
    }
}

/// Changes random bytes near the place where decoding fails, until it succeeds.
fn search(decode: Decode, tag: u8, random: &mut Random) -> Option<Decoded> {
    let byte = |random: &mut Random| {
        let bound = [2, 3, 10][random.below(3) as usize];
        random.below(bound) as u8
    };
    let length = 1 + random.below(SAMPLE_BYTES_MAX as u64);
    let mut bytes = vec![tag];
    bytes.extend((0..length).map(|_| byte(random)));
    for _ in 0..300 {
        match decode(&bytes) {
            Ok(decoded) => return decode(&decoded.bytes).ok(),
            Err(..=1) => break,
            Err(end) => {
                let count = 1 << random.below(4);
                bytes[end.saturating_sub(count).max(1)..end].fill_with(|| byte(random));
            }
        }
    }
    None
}

fn add_samples(name: &str, decode: Decode, known: &mut BTreeSet<String>) {
    let mut file = std::fs::File::options()
        .append(true)
        .open(FILE)
        .expect("the file is writable");
    let mut random = Random::new(0);
    for tag in (0..20).flat_map(|_| 0..=u8::MAX) {
        if let Some(decoded) = search(decode, tag, &mut random)
            && decoded.names().any(|it| !known.contains(&it))
        {
            known.extend(decoded.names());
            writeln!(file, "{}", decoded.line(name)).expect("the disk has room");
        }
    }
}

macro_rules! types {
    ($($name:ty,)*) => { [$((stringify!($name), decode::<$name> as Decode)),*] };
}

#[test]
fn recorded_samples_have_the_same_values_and_bytes() {
    let types = types! {
        executive::Message, executive::Record, executive::Entry, executive::Timing,
        logical::Message, logical::Record, logical::Batch, logical::Traffic, logical::Epoch,
        bft::Payload, bft::Record, bft::Content,
        backoff::Question, backoff::Answer,
        register::Message, register::Answer, register::Cell,
        turns::Timing,
        message::ToKernel, message::ToClient, world::ExecutionId,
        capture::Step, capture::Answer, capture::Report,
        call::directory::DirectoryCall, call::directory::DirectoryReply,
        call::atomic::Begin, call::atomic::Step, call::atomic::Message, call::load::LoadStep,
        call::directory::Token, call::directory::ListedKey,
        blob::Request, blob::Answer, blob::Command, blob::Query, blob::Reply, blob::Update,
        directory::Entry, directory::Affinity, directory::Member, directory::Moves,
        status::HostStatus, status::ReplicaStatus, status::ServerStatus, status::MemorySpace,
    };
    let recorded = std::fs::read_to_string(FILE).unwrap();
    for (name, decode) in types {
        let mut known = BTreeSet::new();
        for line in recorded.lines() {
            let Some((sample, _)) = line
                .strip_prefix(&format!("{name} "))
                .and_then(|rest| rest.split_once(' '))
            else {
                continue;
            };
            let byte = |at| u8::from_str_radix(&sample[at..at + 2], 16).unwrap();
            let bytes: Vec<u8> = (0..sample.len()).step_by(2).map(byte).collect();
            let decoded = decode(&bytes).unwrap_or_else(|at| panic!("byte {at} of {line}"));
            assert_eq!(decoded.line(name), line, "{}", decoded.text);
            known.extend(decoded.names());
        }
        if std::env::var_os("CMSL_ADD_SAMPLES").is_some() {
            add_samples(name, decode, &mut known);
        }
        assert!(!known.is_empty(), "{name} has no sample");
    }
}

//! The fuzz targets that need no compiled CMSL program.

use std::fmt::Debug;
use std::path::Path;

use cmsl_parser::{Diagnostic, Sources};
use cmsl_runtime::blob::{self, HostStates, Map};
use cmsl_runtime::call::Call;
use cmsl_runtime::call::directory::{DirectoryCall, DirectoryReply};
use cmsl_runtime::clock::Time;
use cmsl_runtime::identity::{HostId, Secret};
use cmsl_runtime::kernel::directory::{Catalogue, Change, Entry};
use cmsl_runtime::kernel::options::KernelOptions;
use cmsl_runtime::message::{ToClient, ToKernel, ToPeer};
use cmsl_runtime::protocol::executive::{
    Config, Configuration, Executive, Message, Record, Recovered,
};
use cmsl_runtime::protocol::{Bytes, ReplicaId, backoff, logical, register, turns};
use cmsl_runtime::storage::disk::{Disk, Simulated};
use cmsl_runtime::storage::{Log, Owner, Store};
use cmsl_runtime::transport::udp::{Notice, Sources as Senders};
use cmsl_runtime::wire::{FRAME_BYTES_MAX, FrameDecoder, Reader, Wire, Writer, frame};

/// Owner of the log that the `log` target reads.
pub(super) const OWNER: Owner = Owner {
    cluster: 7,
    replica: 1,
};

/// Checks that a value decoded from `bytes` survives a round trip through encoding and decoding.
fn assert_round_trip<T: Wire + PartialEq + Debug>(bytes: &[u8]) {
    if let Ok(value) = T::from_bytes(bytes) {
        let again = value.to_bytes();
        assert_eq!(T::from_bytes(&again).as_ref(), Ok(&value));
    }
}

/// Feeds a stream to the frame decoder in chunks. The first byte is the chunk size.
pub(super) fn frames(bytes: &[u8]) {
    let Some((&size, stream)) = bytes.split_first() else {
        return;
    };
    let mut decoder = FrameDecoder::new(FRAME_BYTES_MAX);
    let mut written = Vec::new();
    for piece in stream.chunks(usize::from(size).max(1)) {
        decoder.feed(piece);
        loop {
            match decoder.next() {
                Ok(Some(found)) => {
                    written.extend(frame(found.kind, &found.payload).unwrap());
                }
                Ok(None) => break,
                Err(_) => {
                    assert!(
                        stream.starts_with(&written),
                        "frames decoded before the error must be a prefix of the stream"
                    );
                    return;
                }
            }
        }
    }
    assert!(
        stream.starts_with(&written),
        "decoded frames must be a prefix of the stream"
    );
}

/// Decodes messages between kernels.
pub(super) fn peers(bytes: &[u8]) {
    if let Ok(message) = ToPeer::from_bytes(bytes) {
        let mut writer = Writer::new();
        message.clone().write(&mut writer);
        assert_eq!(
            ToPeer::from_bytes(&writer.into_bytes()),
            Ok(message.clone())
        );
        if let ToPeer::Group { message, .. } = message {
            assert_round_trip::<Message>(message);
        }
    }
    assert_round_trip::<Message>(bytes);
}

/// Decodes the notices that set up datagram transport, and checks that a datagram not sealed with
/// the sender's key is rejected.
pub(super) fn carriers(bytes: &[u8]) {
    assert_round_trip::<Notice>(bytes);
    let mut senders = Senders::default();
    senders.told(HostId(1), Secret::of([9; 32]), 0);
    assert_eq!(senders.open(&mut bytes.to_vec()), None);
}

/// Decodes the messages and stored records of `protocol logical`.
pub(super) fn logical(bytes: &[u8]) {
    if let Ok(messages) = logical::Message::all(bytes) {
        let again: Vec<u8> = messages.iter().flat_map(Wire::to_bytes).collect();
        assert_eq!(logical::Message::all(&again), Ok(messages));
    }
    assert_round_trip::<logical::Record>(bytes);
    assert_round_trip::<logical::Group>(bytes);
}

/// Decodes the messages and stored data of `protocol backoff` and `turns`.
pub(super) fn backoff(bytes: &[u8]) {
    assert_round_trip::<backoff::Question>(bytes);
    assert_round_trip::<backoff::Answer>(bytes);
    assert_round_trip::<backoff::Acceptor>(bytes);
    assert_round_trip::<turns::Verdict>(bytes);
}

/// Decodes the messages and stored data of `protocol register`.
pub(super) fn register(bytes: &[u8]) {
    assert_round_trip::<register::Message>(bytes);
    assert_round_trip::<register::Group>(bytes);
    assert_round_trip::<register::Proposal>(bytes);
    assert_round_trip::<register::Response>(bytes);
    assert_round_trip::<register::Store>(bytes);
    if let Ok(state) = register::State::decode(bytes) {
        let again = register::State::encode(&state.base, state.cells.iter());
        assert_eq!(register::State::decode(&again), Ok(state));
    }
}

/// Decodes messages to and from clients.
pub(super) fn clients(bytes: &[u8]) {
    assert_round_trip::<ToKernel>(bytes);
    assert_round_trip::<ToClient>(bytes);
    if let Ok(ToKernel::Request { call, .. }) = ToKernel::from_bytes(bytes) {
        calls(&call);
    }
    calls(bytes);
}

fn calls(bytes: &[u8]) {
    if let Ok(call) = Call::decode(bytes) {
        let again = Call::encode(&call.chain, &[call.body]);
        assert_eq!(Call::decode(&again), Ok(call));
    }
}

/// Decodes the directory's calls, replies and state.
pub(super) fn directory(bytes: &[u8]) {
    assert_round_trip::<DirectoryCall>(bytes);
    assert_round_trip::<DirectoryReply>(bytes);
    assert_round_trip::<Entry>(bytes);
    assert_round_trip::<Change>(bytes);
    assert_round_trip::<Catalogue>(bytes);
}

/// Decodes the calls, replies and state of a blob store, and the messages of its keepers. A call is also run.
pub(super) fn blobs(bytes: &[u8]) {
    assert_round_trip::<blob::Reply>(bytes);
    assert_round_trip::<Map>(bytes);
    clients(bytes);
    let mut map = super::samples::blobs::map();
    if let Ok(command) = blob::Command::from_bytes(bytes) {
        let (updates, _) = map.decide(&command, Time::ZERO, 9, cmsl_runtime::identity::VERSION_MAX);
        updates.into_iter().for_each(|update| map.apply(update));
        let _ = map.census().health(&HostStates::default());
        assert_eq!(Map::from_bytes(&map.to_bytes()).as_ref(), Ok(&map));
    }
    if let Ok(query) = blob::Query::from_bytes(bytes) {
        let reply = map.answer(&query, Time::ZERO);
        assert_eq!(blob::Reply::from_body(&reply.to_body()), Ok(reply));
    }
}

/// Opens the bytes as a log segment after a crash. If the log opens, it must accept a new record
/// and return all records when it is reopened.
pub(super) fn log(bytes: &[u8]) {
    let disk = Simulated::default();
    write(disk.clone(), "log-0000000000000001", bytes);
    let Ok((mut log, before)) = Log::open(Box::new(disk.clone()), OWNER) else {
        return;
    };
    log.append(b"one more").unwrap();
    log.sync().unwrap();
    drop(log);
    let (_, after) = Log::open(Box::new(disk), OWNER).unwrap();
    let (last, others) = after.records.split_last().unwrap();
    assert_eq!(others, before.records);
    assert_eq!(last.as_ref(), b"one more");
}

fn write(mut disk: Simulated, name: &str, bytes: &[u8]) {
    let mut file = disk.create(name).unwrap();
    file.write(bytes).unwrap();
    file.sync().unwrap();
    disk.sync_folder().unwrap();
}

/// Recovers a replica from arbitrary stored data.
///
/// After the first byte, the input is a sequence of records, each with a two-byte length prefix. If
/// the first byte is odd, the first of them is the snapshot.
pub(super) fn recovery(bytes: &[u8]) {
    let Some((&first, rest)) = bytes.split_first() else {
        return;
    };
    let mut pieces = pieces(rest).into_iter();
    let recovered = Recovered {
        snapshot: (first % 2 == 1)
            .then(|| pieces.next())
            .flatten()
            .map(|snapshot| snapshot.to_vec().into()),
        records: pieces.collect(),
    };
    for record in &recovered.records {
        assert_round_trip::<Record>(record);
    }
    let configuration = Configuration::new((0..3).map(ReplicaId).collect()).unwrap();
    let config = Config::new(ReplicaId(1), configuration);
    let _ = Executive::recover(config, 1, Time::ZERO, &recovered, &mut Vec::new());
}

fn pieces(bytes: &[u8]) -> Vec<Bytes> {
    let mut reader = Reader::new(bytes);
    let mut pieces = Vec::new();
    while let Ok(length) = reader.u16() {
        let Ok(piece) = reader.raw(usize::from(length)) else {
            break;
        };
        pieces.push(Bytes::from(piece));
    }
    pieces
}

/// Parses a kernel's command line, with one argument per line. Inputs with non-numeric addresses
/// are skipped, because they would cause DNS lookups.
pub(super) fn options(bytes: &[u8]) {
    let text = String::from_utf8_lossy(bytes);
    let arguments: Vec<String> = text.split('\n').map(str::to_owned).collect();
    let is_number = |text: &str| {
        text.chars()
            .all(|c| c.is_ascii_digit() || ".:[]".contains(c))
    };
    let addresses = arguments
        .iter()
        .flat_map(|argument| argument.split(','))
        .filter(|argument| argument.contains(':'))
        .map(|argument| argument.split_once('=').map_or(argument, |(_, at)| at));
    if !addresses.into_iter().all(is_number) {
        return;
    }
    match KernelOptions::parse(&arguments) {
        Ok(options) => assert!(options.peers.contains_key(&options.me)),
        Err(why) => assert!(!why.is_empty()),
    }
}

/// Compiles the bytes as a program.
///
/// Every diagnostic must have valid spans and a help text, code generation must succeed for a valid
/// program, and formatting must be idempotent.
pub(super) fn source(bytes: &[u8]) {
    let mut read = |_: &Path| Err(std::io::ErrorKind::NotFound.into());
    let loaded = cmsl_codegen::load(Path::new("fuzzed.cmsl"), bytes.to_vec(), &mut read);
    let is_form_right = !loaded.diagnostics.iter().any(Diagnostic::is_error);
    let (program, meaning) =
        cmsl_codegen::check(&loaded.sources, &loaded.files, &loaded.diagnostics);
    for wrong in loaded.diagnostics.iter().chain(&meaning) {
        let labels = wrong.labels.iter().map(|label| label.span);
        for span in labels.chain([wrong.span]) {
            let text = loaded.sources.source(span.file).text();
            assert!(text.get(span.range()).is_some(), "{wrong}");
        }
        assert!(wrong.help.is_some(), "{wrong} has no help");
    }
    if let Some(program) = program {
        cmsl_codegen::package(&program, &loaded.sources, "fuzzed", &|_| false).unwrap();
    }
    if let (true, Ok(text)) = (is_form_right, std::str::from_utf8(bytes)) {
        formatted(text);
    }
}

fn formatted(text: &str) {
    let format = |text: &str| {
        let mut sources = Sources::new();
        let file = sources.add("fuzzed.cmsl", text);
        cmsl_parser::format(&sources, file, &[])
    };
    if let Ok(once) = format(text) {
        assert!(format(&once).is_ok_and(|twice| twice == once));
    }
}

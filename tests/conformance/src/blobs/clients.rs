//! The client programs, which choose operations at random and record them in the history.

use super::history::{Call, Outcome};
use super::{Run, Step};
use crate::recorders::program::client::CODE;
use crate::recorders::program::{Objects, Recorder, blob_named, start_recorder, the_recorder};
use cmsl_runtime::client::{Connector, Settled, UnknownCall};
use cmsl_runtime::identity::HostId;
use cmsl_runtime::object::{Context, Outcome as Raises};
use cmsl_runtime::random::Random;
use cmsl_runtime::value::{Blob, Bytes, Text};
use cmsl_runtime::world;
use std::time::Duration;

/// Number of blobs that the clients share. The blob with the next number is written only by episodes.
pub(super) const BLOBS: usize = 3;
/// Maximum number of concurrent changes to one blob.
const CHANGES_MAX: usize = 4;
/// The blobs stay at about this many stripes.
const STRIPES: usize = 3;

/// A client's connection.
pub(super) struct Session {
    run: Run,
    connector: Connector,
    cx: Context<Objects>,
    blobs: [Blob; BLOBS + 1],
}

pub(super) fn create_servers(run: &Run) -> Step {
    let mut session = Session::new(run);
    start_recorder(run.layout.check as i32, &mut session.cx).map_err(|why| why.to_string())?;
    (0..=BLOBS).try_for_each(|blob| session.blob(blob).map(drop).map_err(|why| why.to_string()))
}

/// Starts a new client on each of the machines. The previous one exits if it is still alive.
pub(super) fn start(run: &Run, machines: impl Iterator<Item = HostId>) {
    for machine in machines {
        let (run, mut random) = (run.clone(), Random::new(world::random_bits()));
        let number = random.bits();
        run.board().clients.insert(machine, number);
        run.cluster.clone().spawn(machine, move || {
            let mut session = Session::new(&run);
            while run.board().clients.get(&machine) == Some(&number) {
                let blob = random.below(BLOBS as u64) as usize;
                session.perform(blob, choose(&run, blob, &mut random), random.one_in(5));
                world::sleep(random.between(Duration::ZERO, Duration::from_millis(120)));
            }
        });
    }
}

fn choose(run: &Run, blob: usize, random: &mut Random) -> Call {
    let (fragment, stripe) = (run.layout.fragment_bytes, run.layout.stripe_bytes());
    let mut number = |most: usize| match random.below(4) {
        0 => random.below((most / stripe + 1) as u64) as usize * stripe,
        1 => random.below((most / fragment + 1) as u64) as usize * fragment,
        2 => random.below(20) as usize,
        _ => random.below(most as u64) as usize,
    };
    let (offset, count) = (number(STRIPES * stripe), number(2 * stripe));
    let (start, step) = (random.bits(), random.bits() | 1);
    let bytes = (0..count as u64)
        .map(|at| (start.wrapping_add(at).wrapping_mul(step) >> 24) as u8)
        .collect();
    let may_change = run.board().history.open_changes(blob) < CHANGES_MAX;
    match random.below(if may_change { 16 } else { 6 }) {
        0 => Call::Size,
        1 => Call::Read(offset, count),
        2..6 => Call::Read(0, 100 * stripe),
        6..10 => Call::Write(offset, bytes),
        10 => Call::Flip(offset, bytes),
        11..13 => Call::Append(bytes),
        13 => Call::AppendAt(offset, bytes),
        _ => Call::Resize(offset),
    }
}

impl Session {
    pub(super) fn new(run: &Run) -> Self {
        let connector = run.connector();
        Self {
            run: run.clone(),
            cx: Context::of_main(CODE, &[], connector.clone(), 0).with_store(),
            connector,
            blobs: Default::default(),
        }
    }

    fn blob(&mut self, index: usize) -> Raises<Blob> {
        if self.blobs[index].is_null() {
            self.blobs[index] = blob_named(Text::from(index.to_string()), &mut self.cx)?;
        }
        Ok(self.blobs[index])
    }

    /// Reads a whole blob without recording that.
    pub(super) fn content(&mut self, index: usize) -> Step<Vec<u8>> {
        let read = self
            .blob(index)
            .and_then(|blob| blob.read(0, 1 << 20, &mut self.cx));
        read.map(|bytes| bytes.to_vec())
            .map_err(|why| why.to_string())
    }

    /// Performs an operation, in a method of the recorder if it `is_relayed` and the recorder has one.
    pub(super) fn perform(&mut self, index: usize, call: Call, is_relayed: bool) -> Outcome {
        let Ok(blob) = self.blob(index) else {
            return Outcome::Failed;
        };
        let is_relayed =
            is_relayed && matches!(call, Call::Read(..) | Call::Write(..) | Call::Append(_));
        let now = self.run.cluster.elapsed();
        let operation = self.run.board().history.begin(index, call.clone(), now);
        let outcome = match is_relayed {
            true => relay(blob, &call, &mut self.cx),
            false => direct(blob, &call, &mut self.cx),
        };
        let outcome = outcome.unwrap_or_else(|raised| {
            let (class, message) = raised.describe(&self.cx);
            match class.as_str() {
                _ if message.contains("lost or corrupt") => self.run.fail(message),
                "precondition_failed" if matches!(call, Call::AppendAt(..)) => {
                    return Outcome::OtherSize;
                }
                // The method's own write may have had an unknown outcome.
                "server_failed" | "outcome_unknown" if is_relayed => return Outcome::Unknown,
                "outcome_unknown" => return self.settle(&message),
                "server_failed" | "resource_exhausted" => {}
                _ => self.run.fail(format!("{class}: {message}")),
            }
            Outcome::Failed
        });
        self.run.count(match (&outcome, call.is_read()) {
            (Outcome::Failed | Outcome::Unknown, _) => "failed operations",
            (_, true) => "reads",
            (_, false) if is_relayed => "writes in methods",
            (_, false) => "writes",
        });
        self.run.board().history.end(operation, outcome.clone());
        outcome
    }

    fn settle(&self, message: &str) -> Outcome {
        self.run.count("settled writes");
        let call = UnknownCall::named_in(message).expect("the message names the call");
        loop {
            match self.connector.with(|client| client.settle(call)) {
                Ok(Settled::Executed(_)) => return Outcome::Executed,
                Ok(Settled::Never) => return Outcome::Failed,
                Ok(Settled::Forgotten) => return Outcome::Unknown,
                Ok(Settled::UnderWay) | Err(_) => world::sleep(Duration::from_millis(100)),
            }
        }
    }
}

fn direct(blob: Blob, call: &Call, cx: &mut Context<Objects>) -> Raises<Outcome> {
    let (bytes, done) = (|bytes: &[u8]| Bytes::from(bytes), |()| Outcome::Done);
    match call {
        Call::Read(offset, count) => blob
            .read(*offset as i64, *count as i64, cx)
            .map(|it| Outcome::Bytes(it.to_vec())),
        Call::Size => blob.size(cx).map(|it| Outcome::Number(it as usize)),
        Call::Write(offset, data) => blob.write(*offset as i64, bytes(data), cx).map(done),
        Call::Flip(offset, mask) => blob.flip(*offset as i64, bytes(mask), cx).map(done),
        Call::Append(data) => blob
            .append(bytes(data), cx)
            .map(|it| Outcome::Number(it as usize)),
        Call::AppendAt(size, data) => blob.append_at(*size as i64, bytes(data), cx).map(done),
        Call::Resize(size) => blob.resize(*size as i64, cx).map(done),
    }
}

fn relay(blob: Blob, call: &Call, cx: &mut Context<Objects>) -> Raises<Outcome> {
    let Ok(recorder) = &the_recorder(cx) else {
        return Ok(Outcome::Failed);
    };
    match call {
        Call::Read(offset, count) => {
            Recorder::read(recorder, blob, *offset as i64, *count as i64, cx)
                .map(|it| Outcome::Bytes(it.to_vec()))
        }
        Call::Write(offset, data) => {
            Recorder::write(recorder, blob, *offset as i64, data.clone().into(), cx)
                .map(|()| Outcome::Done)
        }
        Call::Append(data) => Recorder::append(recorder, blob, data.clone().into(), cx)
            .map(|it| Outcome::Number(it as usize)),
        _ => direct(blob, call, cx),
    }
}

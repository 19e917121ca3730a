//! The byte source of a *feed* (a stream of aircraft messages): a file, a radio receiver's TCP
//! port, a *spool*, which is a growing file into which `main` copies a pipe, or blobs, which the
//! CMSL code reads.
//!
//! A file is read on demand. A TCP feed is read by a dedicated thread, which reconnects whenever
//! the connection is lost and passes on each chunk with its arrival time.

use super::spool::{SPOOL, end_of};
use super::unpack::{Bytes, unpacked};
use cmsl_runtime::Outside;
use cmsl_runtime::outside::{Receiver, Sender};
use std::collections::VecDeque;
use std::io::{self, Read};
use std::sync::mpsc::RecvTimeoutError;
use std::time::Duration;

/// Size of one read.
const PIECE_BYTES: usize = 16 * 1024;

/// Timeout for connecting to a receiver.
const TIMEOUT: Duration = Duration::from_secs(2);

/// Capacity of the chunk queue. The connection is not read while the queue is full.
const PIECES_WAITING_MAX: usize = 256;

/// Initial delay before reconnecting. It doubles after each failure.
const RECONNECT_MIN: Duration = Duration::from_millis(50);

/// Maximum delay before reconnecting.
const RECONNECT_MAX: Duration = Duration::from_secs(2);

/// Interval at which a spool file is polled for new data.
const SPOOL_PAUSE: Duration = Duration::from_millis(10);

/// A connection that is idle for this long is reopened. Receivers send a heartbeat every minute.
const SILENCE_MAX: Duration = Duration::from_secs(150);

/// A feed from blobs asks for more while it has fewer bytes than this. One read of a feed needs less.
const SUPPLY_BYTES: usize = 1 << 20;

/// The result of reading from a source.
pub enum Piece {
    /// Bytes and their arrival time, in microseconds since 1970.
    Bytes(Vec<u8>, i64),
    /// A new connection was opened. Any partial frame from the previous one is lost.
    Connected,
    /// An attempt to connect to the receiver failed.
    Unreachable,
    /// No data is available yet.
    Nothing,
    /// The feed has ended.
    End,
}

/// The feed name that selects the built-in sample recording.
pub const SAMPLE: &str = "the sample";
static SAMPLE_BYTES: &[u8] = include_bytes!("../../data/los-angeles-120s.avr.gz");

/// Prefix that marks a feed name as that of a recording in blobs.
pub const BLOB: &str = "blob:";

/// An open feed.
pub enum Source {
    File(Bytes),
    /// A file that is still growing, and the path of the marker file that signals its end.
    Spool(Bytes, String),
    /// A receiver.
    Tcp(Receiver<Piece>),
    /// The bytes that have been read from blobs, and whether they are the last ones.
    Supplied(VecDeque<u8>, bool),
}

impl Source {
    /// Opens `FILE` or `tcp://HOST:PORT`. A receiver need not be reachable yet. With `once`, the
    /// feed ends when its connection closes.
    pub fn open(outside: &Outside, place: &str, once: bool) -> Result<Self, String> {
        if let Some(address) = place.strip_prefix("tcp://") {
            let address = address.to_owned();
            if !address.contains(':') {
                return Err(format!("`{place}` has no port; write tcp://HOST:PORT"));
            }
            let (sender, receiver) = outside.channel(PIECES_WAITING_MAX);
            outside
                .spawn("feed", move |outside| {
                    listen(outside, &address, once, &sender);
                })
                .map_err(|why| format!("cannot start the feed's thread: {why}"))?;
            return Ok(Self::Tcp(receiver));
        }
        if place.starts_with(BLOB) {
            return Ok(Self::Supplied(VecDeque::new(), false));
        }
        let failed = |why: io::Error| format!("cannot read the feed `{place}`: {why}");
        if let Some(path) = place.strip_prefix(SPOOL) {
            return Ok(Self::Spool(
                Box::new(outside.open(path).map_err(failed)?),
                end_of(path),
            ));
        }
        let file: Bytes = match place {
            SAMPLE => Box::new(SAMPLE_BYTES),
            _ => Box::new(outside.open(place).map_err(failed)?),
        };
        unpacked(file).map(Self::File).map_err(failed)
    }

    /// Whether frames arrive at their own pace instead of being read on demand.
    pub fn is_live(&self) -> bool {
        matches!(self, Self::Tcp(_))
    }

    /// Whether the source needs to be supplied with more bytes.
    pub fn is_hungry(&self) -> bool {
        matches!(self, Self::Supplied(bytes, false) if bytes.len() < SUPPLY_BYTES)
    }

    /// Adds bytes from blobs. An empty chunk marks the end. Other sources ignore this.
    pub fn supply(&mut self, chunk: &[u8]) {
        if let Self::Supplied(bytes, is_complete) = self {
            bytes.extend(chunk);
            *is_complete = chunk.is_empty();
        }
    }

    /// Returns the next chunk. Waits for a receiver until `deadline` on the monotonic clock.
    pub fn next(&mut self, outside: &Outside, deadline: Duration) -> Result<Piece, String> {
        match self {
            Self::File(file) => piece_of(file),
            Self::Supplied(bytes, false) if bytes.is_empty() => {
                outside.sleep(SPOOL_PAUSE);
                Ok(Piece::Nothing)
            }
            Self::Supplied(bytes, _) => piece_of(bytes),
            Self::Spool(file, end) => {
                // Check the end marker before reading the file, or its last bytes could be missed.
                let end = outside.read_text(end).ok();
                match (piece_of(file)?, end) {
                    (Piece::End, None) => {
                        outside.sleep(SPOOL_PAUSE);
                        Ok(Piece::Nothing)
                    }
                    (Piece::End, Some(why)) if !why.is_empty() => Err(why),
                    (piece, _) => Ok(piece),
                }
            }
            Self::Tcp(pieces) => {
                let wait = deadline.saturating_sub(outside.monotonic());
                Ok(match pieces.recv_timeout(wait) {
                    Ok(piece) => piece,
                    Err(RecvTimeoutError::Timeout) => Piece::Nothing,
                    Err(RecvTimeoutError::Disconnected) => Piece::End,
                })
            }
        }
    }
}

fn piece_of(file: &mut impl Read) -> Result<Piece, String> {
    let mut piece = vec![0; PIECE_BYTES];
    let read = file.read(&mut piece).map_err(|why| why.to_string())?;
    piece.truncate(read);
    Ok(if read == 0 {
        Piece::End
    } else {
        Piece::Bytes(piece, 0)
    })
}

/// Returns this host's time in microseconds since 1970.
pub fn now_microseconds(outside: &Outside) -> i64 {
    outside.now() / 1000
}

/// Reads from the receiver, reconnecting as needed, until the channel is closed.
fn listen(outside: &Outside, address: &str, once: bool, pieces: &Sender<Piece>) {
    let mut pause = RECONNECT_MIN;
    loop {
        if let Ok(mut stream) = outside.connect(address, TIMEOUT) {
            pause = RECONNECT_MIN;
            // Ignore errors. Without the timeout, reading still works, but a receiver that loses
            // power is not detected.
            let _ = stream.set_timeout((!once).then_some(SILENCE_MAX));
            if pieces.send(Piece::Connected).is_err() {
                return;
            }
            let mut piece = vec![0; PIECE_BYTES];
            while let Ok(read @ 1..) = stream.read(&mut piece) {
                let bytes = piece.get(..read).unwrap_or_default().to_vec();
                if pieces
                    .send(Piece::Bytes(bytes, now_microseconds(outside)))
                    .is_err()
                {
                    return;
                }
            }
            if once {
                return;
            }
        } else if pieces.send(Piece::Unreachable).is_err() {
            return;
        }
        outside.sleep(pause);
        pause = (pause * 2).min(RECONNECT_MAX);
    }
}

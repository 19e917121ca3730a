//! Where a feed's bytes come from: a file, the copy of a pipe, or a receiver's TCP port.
//!
//! A file is read as fast as it is asked for. A TCP feed is read by a thread of its own, which
//! connects again whenever the receiver goes away, and hands on whole pieces with the time of their
//! arrival.

use super::spool::{SPOOL, end_of};
use super::unpack::{Bytes, unpacked};
use cmsl_runtime::Outside;
use cmsl_runtime::outside::{Receiver, Sender};
use std::io::{self, Read};
use std::sync::mpsc::RecvTimeoutError;
use std::time::Duration;

/// How much is read at once.
const PIECE_BYTES: usize = 16 * 1024;

/// How long a receiver may take to answer.
const TIMEOUT: Duration = Duration::from_secs(2);

/// How many pieces may wait before the receiver is made to wait.
const PIECES_WAITING_MAX: usize = 256;

/// The pause before connecting again grows from here …
const RECONNECT_MIN: Duration = Duration::from_millis(50);

/// … to here.
const RECONNECT_MAX: Duration = Duration::from_secs(2);

/// Between two looks whether the copy of a pipe has grown.
const SPOOL_PAUSE: Duration = Duration::from_millis(10);

/// A connection without a byte for so long is made anew: receivers send a heartbeat each minute.
const SILENCE_MAX: Duration = Duration::from_secs(150);

/// What the source has next.
pub enum Piece {
    /// Bytes, and when they arrived (microseconds since 1970).
    Bytes(Vec<u8>, i64),
    /// A connection begins: what was unfinished in the one before is lost.
    Connected,
    /// The receiver does not answer.
    Unreachable,
    /// Nothing yet.
    Nothing,
    /// Nothing more.
    End,
}

/// Stands for the recording that is a part of this program.
pub const SAMPLE: &str = "the sample";
static SAMPLE_BYTES: &[u8] = include_bytes!("../../data/los-angeles-120s.avr.gz");

/// An open feed.
pub enum Source {
    /// A file.
    File(Bytes),
    /// One that still grows, until the file with this path is there.
    Spool(Bytes, String),
    /// A receiver.
    Tcp(Receiver<Piece>),
}

impl Source {
    /// Opens `FILE` or `tcp://HOST:PORT`. A receiver need not be there yet;
    /// with `once` the end of its connection is the end of the feed.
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

    /// Whether frames come at their own time, and not as fast as they are asked for.
    pub fn is_live(&self) -> bool {
        matches!(self, Self::Tcp(_))
    }

    /// The next piece; a receiver is waited for until the monotonic clock shows `deadline`.
    pub fn next(&mut self, outside: &Outside, deadline: Duration) -> Result<Piece, String> {
        match self {
            Self::File(file) => piece_of(file),
            Self::Spool(file, end) => {
                // Before the file is read, or its last bytes could be missed.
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

fn piece_of(file: &mut Bytes) -> Result<Piece, String> {
    let mut piece = vec![0; PIECE_BYTES];
    let read = file.read(&mut piece).map_err(|why| why.to_string())?;
    piece.truncate(read);
    Ok(if read == 0 {
        Piece::End
    } else {
        Piece::Bytes(piece, 0)
    })
}

/// Microseconds since 1970 by this host's clock.
pub fn now_microseconds(outside: &Outside) -> i64 {
    outside.now() / 1000
}

/// Keeps a connection to the receiver until nobody wants its bytes any more.
fn listen(outside: &Outside, address: &str, once: bool, pieces: &Sender<Piece>) {
    let mut pause = RECONNECT_MIN;
    loop {
        if let Ok(mut stream) = outside.connect(address, TIMEOUT) {
            pause = RECONNECT_MIN;
            // Without it, only a receiver that loses its power goes unnoticed.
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

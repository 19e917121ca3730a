//! Reads and writes the Beast binary format of ADS-B receivers. A record consists of an escape
//! byte, a record type, and a body in which escape bytes are doubled. Most records hold one
//! aircraft message (a *frame*).

use super::frame::{Frame, Message, Stamp};

const ESCAPE: u8 = 0x1a;
/// Length of the header before a frame: six bytes of timestamp and one of signal level.
const HEAD_BYTES: usize = 7;
/// The timestamp that marks a position computed by multilateration (MLAT): 0xFF, 0, "MLAT". The
/// same value with a different last byte marks synthetic frames of other origins.
const MLAT: i64 = 0xff00_4d4c_4154;
/// Type of the record with which the receiver program readsb identifies the receiver of the
/// following frames.
const RECEIVER_ID: u8 = 0xe3;

/// The result of parsing the start of a buffer.
pub enum Found {
    /// A complete record: its length, and its frame if it has one.
    Frame(usize, Option<Frame>),
    Unfinished,
    Nothing,
}

/// Parses the first record in `bytes`.
pub fn read(bytes: &[u8]) -> Found {
    let (kind, length) = match bytes {
        [ESCAPE] => return Found::Unfinished,
        [ESCAPE, kind @ b'1', ..] => (*kind, HEAD_BYTES + 2),
        [ESCAPE, kind @ b'2', ..] => (*kind, HEAD_BYTES + 7),
        [ESCAPE, kind @ b'3'..=b'5', ..] => (*kind, HEAD_BYTES + 14),
        [ESCAPE, RECEIVER_ID, ..] => (RECEIVER_ID, 8),
        _ => return Found::Nothing,
    };
    let (mut body, mut at) = (Vec::with_capacity(length), 2);
    while body.len() < length {
        let (byte, size) = match bytes.get(at..).unwrap_or_default() {
            [] | [ESCAPE] => return Found::Unfinished,
            [ESCAPE, ESCAPE, ..] => (ESCAPE, 2),
            // The next record starts inside this one, so some bytes were lost in transit.
            [ESCAPE, ..] => return Found::Nothing,
            [byte, ..] => (*byte, 1),
        };
        body.push(byte);
        at += size;
    }
    let frame = match kind {
        b'2' | b'3' => timed(&body, HEAD_BYTES),
        RECEIVER_ID => None,
        _ => Some(Frame::OTHER),
    };
    Found::Frame(at, frame)
}

/// Parses a frame that follows a header of `head` bytes. A non-empty header starts with the
/// timestamp.
pub fn timed(bytes: &[u8], head: usize) -> Option<Frame> {
    let (head, payload) = bytes.split_at_checked(head)?;
    let ticks = head
        .iter()
        .take(6)
        .fold(0, |sum, byte| (sum << 8) | i64::from(*byte));
    let message = match payload.len() {
        2 => return Some(Frame::OTHER),
        7 | 14 if payload.iter().all(|byte| *byte == 0) => return Some(Frame::OTHER),
        7 | 14 if ticks == MLAT => Message::Mlat(payload.to_vec()),
        7 | 14 => Message::ModeS(payload.to_vec()),
        _ => return None,
    };
    let stamp = (ticks != 0 && ticks >> 8 != MLAT >> 8).then_some(Stamp::Ticks(ticks));
    Some(Frame { stamp, message })
}

/// Encodes a message as a record; `time` is in microseconds. Returns `None` if Beast cannot
/// represent the message.
pub fn write(time: i64, message: &Message) -> Option<Vec<u8>> {
    let (ticks, payload) = match message {
        // Use at least 1 tick, because the format uses 0 for a missing timestamp.
        Message::ModeS(payload) => (time.saturating_mul(12).max(1), payload),
        Message::Mlat(payload) => (MLAT, payload),
        Message::Sbs(_) | Message::Other => return None,
    };
    let mut bytes = vec![ESCAPE, if payload.len() == 7 { b'2' } else { b'3' }];
    // The low 48 bits of the time, a medium signal level, and the frame.
    for byte in ticks
        .to_be_bytes()
        .iter()
        .skip(2)
        .chain(&[0x60])
        .chain(payload)
    {
        bytes.push(*byte);
        if *byte == ESCAPE {
            bytes.push(ESCAPE);
        }
    }
    Some(bytes)
}

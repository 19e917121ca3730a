//! Framing of messages on a byte stream.
//!
//! | field | bytes |
//! | --- | --- |
//! | magic | 2 |
//! | format version | 1 |
//! | kind, whose meaning is up to the caller | 1 |
//! | payload length | 4 |
//! | CRC-32C of the four preceding fields and the payload | 4 |
//! | payload | variable |
//!
//! A stream that violates this format cannot be resynchronised and must be closed.

use super::{WireError, checksum};

/// Maximum size of a payload, in bytes.
pub const FRAME_BYTES_MAX: usize = 16 << 20;
/// The format version. Frames with any other version are rejected.
pub const VERSION: u8 = 1;
/// Size of the header that precedes the payload.
pub const HEADER_BYTES: usize = 12;

const MAGIC: [u8; 2] = [0xc3, 0x51];
const CHECKED_BYTES: usize = 8;

/// Maximum buffer capacity that an empty decoder retains. It is enough for a fragment of a blob.
const KEPT_BYTES_MAX: usize = 5 << 18;

/// Maximum number of consumed bytes left at the front of the buffer. Below this, moving the
/// unconsumed bytes would cost more than the space is worth.
const CONSUMED_BYTES_MAX: usize = 65_536;

/// One message from a stream.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Frame {
    /// The message type, whose meaning is up to the caller.
    pub kind: u8,
    pub payload: Vec<u8>,
}

/// Returns the frame for a payload, including the header.
///
/// # Errors
/// [`WireError::TooLong`] if the payload exceeds [`FRAME_BYTES_MAX`].
pub fn frame(kind: u8, payload: &[u8]) -> Result<Vec<u8>, WireError> {
    frame_with(kind, |to| to.raw(payload))
}

/// Returns the frame for the payload that `write` produces, without copying the payload.
///
/// # Errors
/// [`WireError::TooLong`] if the payload exceeds [`FRAME_BYTES_MAX`].
pub fn frame_with(kind: u8, write: impl FnOnce(&mut super::Writer)) -> Result<Vec<u8>, WireError> {
    let mut bytes = Vec::with_capacity(256);
    append_frame(&mut bytes, kind, write).map(|()| bytes)
}

/// Like [`frame_with`], but appends the frame to `frames`.
///
/// # Errors
/// [`WireError::TooLong`] if the payload exceeds [`FRAME_BYTES_MAX`]. Nothing is appended then.
pub fn append_frame(
    frames: &mut Vec<u8>,
    kind: u8,
    write: impl FnOnce(&mut super::Writer),
) -> Result<(), WireError> {
    let start = frames.len();
    let mut writer = super::Writer::append_to(std::mem::take(frames));
    writer.raw(&[0; HEADER_BYTES]);
    write(&mut writer);
    *frames = writer.into_bytes();
    let frame = frames.get_mut(start..).unwrap_or_default();
    fill_header(frame, kind).inspect_err(|_| frames.truncate(start))
}

fn fill_header(bytes: &mut [u8], kind: u8) -> Result<(), WireError> {
    let (header, payload) = bytes
        .split_first_chunk_mut::<HEADER_BYTES>()
        .ok_or(WireError::Truncated)?;
    if payload.len() > FRAME_BYTES_MAX {
        return Err(WireError::TooLong);
    }
    let length = u32::try_from(payload.len()).map_err(|_| WireError::TooLong)?;
    let [l0, l1, l2, l3] = length.to_le_bytes();
    let checked: [u8; CHECKED_BYTES] = [MAGIC[0], MAGIC[1], VERSION, kind, l0, l1, l2, l3];
    let sum = checksum(&[&checked, payload]).to_le_bytes();
    header[..CHECKED_BYTES].copy_from_slice(&checked);
    header[CHECKED_BYTES..].copy_from_slice(&sum);
    Ok(())
}

/// Extracts frames from a stream that arrives in arbitrary chunks.
#[derive(Debug)]
pub struct FrameDecoder {
    buffer: Vec<u8>,
    /// Offset in `buffer` of the first byte that has not been returned in a frame.
    start: usize,
    payload_bytes_max: usize,
    /// Number of frames returned so far.
    taken: u64,
}

impl FrameDecoder {
    /// Returns a decoder that rejects payloads larger than `payload_bytes_max`. The limit is capped
    /// at [`FRAME_BYTES_MAX`].
    #[must_use]
    pub fn new(payload_bytes_max: usize) -> Self {
        let mut decoder = Self {
            buffer: Vec::new(),
            start: 0,
            payload_bytes_max: 0,
            taken: 0,
        };
        decoder.limit(payload_bytes_max);
        decoder
    }

    /// Changes the payload limit for subsequent frames.
    pub fn limit(&mut self, payload_bytes_max: usize) {
        self.payload_bytes_max = payload_bytes_max.min(FRAME_BYTES_MAX);
    }

    /// Appends the next bytes of the stream.
    pub fn feed(&mut self, bytes: &[u8]) {
        if self.start == self.buffer.len() {
            self.buffer.clear();
            // Release the memory that a large frame needed.
            self.buffer.shrink_to(KEPT_BYTES_MAX);
            self.start = 0;
        } else if self.start > CONSUMED_BYTES_MAX {
            self.buffer.drain(..self.start);
            self.start = 0;
        }
        let needed = self.expected().max(bytes.len());
        if needed > KEPT_BYTES_MAX && needed <= self.payload_bytes_max {
            // Allocate for a large frame in one step, and no more than it needs.
            let there = self.buffer.len() - self.start;
            let missing = (HEADER_BYTES + needed).saturating_sub(there);
            self.buffer.reserve_exact(missing.max(bytes.len()));
        }
        self.buffer.extend_from_slice(bytes);
    }

    /// If more than `least` bytes of a frame are missing, returns the buffer with spare capacity for them. Appending
    /// to it has the effect of [`feed`](Self::feed), and saves a copy.
    pub fn buffer_for_rest(&mut self, least: usize) -> Option<&mut Vec<u8>> {
        let length = HEADER_BYTES + self.expected().min(self.payload_bytes_max);
        let missing = length.saturating_sub(self.buffer.len() - self.start);
        (missing > least).then(|| {
            self.buffer.drain(..std::mem::take(&mut self.start));
            self.buffer.reserve_exact(missing);
            &mut self.buffer
        })
    }

    /// Returns the next complete frame, or `None` if more bytes are needed.
    ///
    /// # Errors
    /// Fails if the stream violates the frame format. It cannot be read any further.
    #[expect(
        clippy::should_implement_trait,
        reason = "with an iterator, `None` would suggest the end of the stream"
    )]
    pub fn next(&mut self) -> Result<Option<Frame>, WireError> {
        Ok(self.next_borrowed()?.map(|(kind, payload)| Frame {
            kind,
            payload: payload.to_vec(),
        }))
    }

    /// Like [`next`](Self::next), but returns the kind and the payload without copying it.
    ///
    /// # Errors
    /// See [`next`](Self::next).
    pub fn next_borrowed(&mut self) -> Result<Option<(u8, &[u8])>, WireError> {
        let bytes = self.buffer.get(self.start..).unwrap_or_default();
        let Some((header, rest)) = bytes.split_first_chunk::<HEADER_BYTES>() else {
            // Detect a peer that uses another protocol without waiting for a whole header.
            let begins = bytes.iter().zip(&MAGIC).all(|(is, should)| is == should);
            return if begins {
                Ok(None)
            } else {
                Err(WireError::BadMagic)
            };
        };
        let &[m0, m1, version, kind, l0, l1, l2, l3, c0, c1, c2, c3] = header;
        if [m0, m1] != MAGIC {
            return Err(WireError::BadMagic);
        }
        if version != VERSION {
            return Err(WireError::BadVersion(version));
        }
        let length = u32::from_le_bytes([l0, l1, l2, l3]) as usize;
        if length > self.payload_bytes_max {
            return Err(WireError::TooLong);
        }
        let Some(payload) = rest.get(..length) else {
            return Ok(None);
        };
        let sum = checksum(&[&[m0, m1, version, kind, l0, l1, l2, l3], payload]);
        if sum != u32::from_le_bytes([c0, c1, c2, c3]) {
            return Err(WireError::BadChecksum);
        }
        self.start += HEADER_BYTES + length;
        self.taken += 1;
        Ok(Some((kind, payload)))
    }

    /// Returns the number of frames decoded so far.
    #[must_use]
    pub fn taken(&self) -> u64 {
        self.taken
    }

    /// Returns the payload length of the incomplete frame, or 0 if its header has not arrived yet.
    #[must_use]
    pub fn expected(&self) -> usize {
        let bytes = self.buffer.get(self.start..).unwrap_or_default();
        match bytes.first_chunk::<HEADER_BYTES>() {
            Some(&[_, _, _, _, l0, l1, l2, l3, ..]) => {
                u32::from_le_bytes([l0, l1, l2, l3]) as usize
            }
            None => 0,
        }
    }

    /// Whether the buffer holds part of an incomplete frame.
    #[must_use]
    pub fn is_mid_frame(&self) -> bool {
        self.start < self.buffer.len()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn frames_are_decoded_for_any_chunk_size() {
        let mut stream = frame(1, b"one").unwrap();
        stream.extend(frame(2, b"").unwrap());
        stream.extend(frame(3, &[7; 1000]).unwrap());
        for piece in [1, 2, 5, 12, 13, 100, 5000] {
            let mut decoder = FrameDecoder::new(1000);
            let mut kinds = Vec::new();
            for bytes in stream.chunks(piece) {
                decoder.feed(bytes);
                while let Some(frame) = decoder.next().unwrap() {
                    kinds.push((frame.kind, frame.payload.len()));
                }
            }
            assert_eq!(kinds, [(1, 3), (2, 0), (3, 1000)]);
            assert!(!decoder.is_mid_frame());
            decoder.feed(&stream[..1]);
            assert!(decoder.is_mid_frame());
        }
    }

    /// Consumed bytes are released, whether a chunk ends at a frame boundary or inside a frame.
    #[test]
    fn a_long_stream_takes_little_memory() {
        let stream: Vec<u8> = (0..100)
            .flat_map(|_| frame(1, &[7; 1 << 15]).unwrap())
            .collect();
        for piece in [5_000, 200_000] {
            let mut decoder = FrameDecoder::new(1 << 16);
            let (mut frames, mut longest) = (0, 0);
            for bytes in stream.chunks(piece) {
                decoder.feed(bytes);
                longest = longest.max(decoder.buffer.len());
                while decoder.next().unwrap().is_some() {
                    frames += 1;
                }
            }
            assert_eq!(frames, 100);
            assert!(!decoder.is_mid_frame());
            let most = piece + (1 << 17);
            assert!(longest > 1 << 15 && longest < most, "{longest} bytes");
        }
    }

    #[test]
    fn every_flipped_bit_is_detected() {
        let good = frame(9, b"payload").unwrap();
        for bit in 0..good.len() * 8 {
            let mut bad = good.clone();
            bad[bit / 8] ^= 1 << (bit % 8);
            let mut decoder = FrameDecoder::new(1 << 10);
            decoder.feed(&bad);
            // If the flip increases the length, the decoder waits for more bytes. It never returns
            // a frame.
            assert!(!matches!(decoder.next(), Ok(Some(_))), "bit {bit}");
        }
    }

    #[test]
    fn oversized_frame_is_rejected_by_its_header() {
        let long = frame(1, &[0; 5000]).unwrap();
        let mut decoder = FrameDecoder::new(4096);
        decoder.feed(&long[..HEADER_BYTES]);
        assert_eq!(decoder.next(), Err(WireError::TooLong));
        assert!(frame(1, &vec![0; FRAME_BYTES_MAX]).is_ok());
        assert_eq!(
            frame(1, &vec![0; FRAME_BYTES_MAX + 1]),
            Err(WireError::TooLong)
        );
    }

    #[test]
    fn another_protocol_is_refused_at_its_first_byte() {
        let mut decoder = FrameDecoder::new(4096);
        decoder.feed(b"G");
        assert_eq!(decoder.next(), Err(WireError::BadMagic));
    }
}

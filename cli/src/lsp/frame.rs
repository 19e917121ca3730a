//! LSP message framing: headers, an empty line, then JSON.
//!
//! All lengths are checked before memory is allocated. A message that is too large or is not valid
//! JSON is skipped and gets an error response. Malformed headers end the session, because the start
//! of the next message cannot be found.

use lsp_server::Message;
use std::io::{self, BufRead, Read};

/// Maximum size of a message. Fits the largest source file with every byte escaped.
const BYTES_MAX: u64 = 128 << 20;
/// Maximum length of a header line.
const HEADER_BYTES_MAX: u64 = 4096;
/// Maximum number of header lines in a message.
const HEADERS_MAX: usize = 64;

/// The result of reading one frame.
#[derive(Debug)]
pub enum Frame {
    Message(Message),
    /// A correctly framed but invalid message, with the reason.
    Garbage(String),
    /// The end of the input.
    End,
}

/// Reads one message.
///
/// # Errors
/// Fails if reading fails or the headers are malformed.
pub fn read(input: &mut dyn BufRead) -> io::Result<Frame> {
    let Some(length) = length(input)? else {
        return Ok(Frame::End);
    };
    if length > BYTES_MAX {
        let passed = io::copy(&mut input.take(length), &mut io::sink())?;
        let why = format!("a message of {length} bytes exceeds the limit of {BYTES_MAX} bytes");
        return Ok(if passed < length {
            Frame::End
        } else {
            Frame::Garbage(why)
        });
    }
    let mut bytes = Vec::new();
    input.take(length).read_to_end(&mut bytes)?;
    if (bytes.len() as u64) < length {
        return Ok(Frame::End);
    }
    Ok(match serde_json::from_slice(&bytes) {
        Ok(message) => Frame::Message(message),
        Err(why) => Frame::Garbage(format!("invalid message: {why}")),
    })
}

/// Reads the headers and returns the content length, or `None` at the end of the input.
fn length(input: &mut dyn BufRead) -> io::Result<Option<u64>> {
    let mut length = None;
    for _ in 0..HEADERS_MAX {
        let mut line = Vec::new();
        input.take(HEADER_BYTES_MAX).read_until(b'\n', &mut line)?;
        if line.is_empty() {
            return Ok(None);
        }
        if !line.ends_with(b"\n") {
            return Err(wrong("a header line is too long or truncated"));
        }
        let line = String::from_utf8_lossy(&line);
        let line = line.trim_end();
        if line.is_empty() {
            return length
                .map(Some)
                .ok_or_else(|| wrong("the Content-Length header is missing"));
        }
        let Some((name, value)) = line.split_once(':') else {
            return Err(wrong("a header has no colon"));
        };
        if name.eq_ignore_ascii_case("Content-Length") {
            let stated: u64 = value
                .trim()
                .parse()
                .map_err(|_| wrong("the Content-Length is not a number"))?;
            length = Some(stated);
        }
    }
    Err(wrong("there are too many headers"))
}

fn wrong(why: &str) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, why)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn one(bytes: &[u8]) -> io::Result<Frame> {
        read(&mut &*bytes)
    }

    #[test]
    fn other_headers_are_ignored() {
        let text = b"content-length: 17\r\nContent-Type: x\r\n\r\n{\"method\":\"exit\"}";
        assert!(matches!(one(text), Ok(Frame::Message(_))));
    }

    #[test]
    fn invalid_json_is_skipped() {
        let mut input: &[u8] =
            b"Content-Length: 2\r\n\r\n{]Content-Length: 17\r\n\r\n{\"method\":\"exit\"}";
        assert!(matches!(read(&mut input), Ok(Frame::Garbage(_))));
        assert!(matches!(read(&mut input), Ok(Frame::Message(_))));
        assert!(matches!(read(&mut input), Ok(Frame::End)));
    }

    #[test]
    fn oversized_message_is_skipped_without_allocating() {
        let length = BYTES_MAX + 1;
        let head = format!("Content-Length: {length}\r\n\r\n");
        let tail: &[u8] = b"Content-Length: 17\r\n\r\n{\"method\":\"exit\"}";
        let blanks = io::BufReader::new(io::repeat(b' ').take(length));
        let mut input = head.as_bytes().chain(blanks).chain(tail);
        assert!(matches!(read(&mut input), Ok(Frame::Garbage(_))));
        assert!(matches!(read(&mut input), Ok(Frame::Message(_))));
        let head = b"Content-Length: 99999999999\r\n\r\n";
        assert!(matches!(one(head), Ok(Frame::End)));
    }

    #[test]
    fn malformed_headers_are_rejected() {
        for text in [
            &b"hello\r\n\r\n"[..],
            b"Content-Length: x\r\n\r\n",
            b"Content-Length: 99999999999999999999\r\n\r\n",
            b"\r\n",
            &[b'a'; 10_000],
        ] {
            assert!(one(text).is_err(), "{:?}", String::from_utf8_lossy(text));
        }
        assert!(matches!(one(b"Content-Length: 9\r\n\r\n{"), Ok(Frame::End)));
    }
}

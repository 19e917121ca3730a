//! Splits the bytes from an ADS-B receiver or a recording (a *feed*) into *frames*, each of which
//! is one aircraft message with an optional timestamp. All supported receiver formats are handled
//! here.
//!
//! A `Splitter` accepts chunks of any size, from a file or a socket, and yields one item per frame.
//! Corrupt input also yields an item, so that it can be counted and displayed; the splitter then
//! continues with the next frame. The items do not depend on the chunk boundaries.

use super::avr;
use super::beast::{self, Found};
use super::sbs::{self, SbsMessage};

/// Maximum line length. No format has longer frames.
const LINE_BYTES_MAX: usize = 1024;
/// Maximum length of the excerpt shown for corrupt input.
const SHOWN_BYTES: usize = 40;
/// Prefixes of the human-readable lines that the receiver program dump1090 prints below a frame.
const DESCRIPTIONS: [&str; 6] = ["CRC:", "RSSI:", "Score:", "Time:", "DF", "hex:"];

/// The encoding of the frames in a feed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Format {
    /// Detected from the first frame.
    Any,
    /// Frames as hexadecimal text, which receivers usually serve on TCP port 30002.
    Avr,
    /// Binary frames with the receiver's timestamp, usually on TCP port 30005.
    Beast,
    /// Decoded messages as comma-separated values, usually on TCP port 30003.
    Sbs,
}

impl Format {
    /// Parses the name of a format.
    pub fn named(name: &str) -> Result<Self, String> {
        match name.to_ascii_lowercase().as_str() {
            "auto" => Ok(Self::Any),
            "avr" | "raw" => Ok(Self::Avr),
            "beast" => Ok(Self::Beast),
            "sbs" | "basestation" => Ok(Self::Sbs),
            _ => Err(format!(
                "unknown feed format `{name}`; use avr, beast or sbs"
            )),
        }
    }
}

/// A message from a receiver.
#[derive(Debug, Clone, PartialEq)]
pub enum Message {
    /// A Mode S frame of 7 or 14 bytes.
    ModeS(Vec<u8>),
    /// A synthetic frame with a position that several receivers measured by multilateration.
    Mlat(Vec<u8>),
    /// A message that the receiver has decoded already.
    Sbs(SbsMessage),
    /// A frame that the sensor does not use: a reply in the older Mode A/C format, a heartbeat, or
    /// a receiver status.
    Other,
}

/// The timestamp of a frame, as it appears in the feed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Stamp {
    /// A receiver's 48-bit timestamp: a 12 MHz counter or a GPS time of day.
    Ticks(i64),
    /// Microseconds since 1970, or since an arbitrary origin.
    Micros(i64),
    /// Microseconds since midnight, on a date whose day and month are ambiguous.
    Ambiguous(i64),
}

#[derive(Debug, Clone, PartialEq)]
pub struct Frame {
    pub stamp: Option<Stamp>,
    pub message: Message,
}

impl Frame {
    /// A frame without aircraft data. Its timestamp is ignored too.
    pub const OTHER: Self = Self {
        stamp: None,
        message: Message::Other,
    };
}

/// One unit of the splitter's output.
#[derive(Debug, Clone, PartialEq)]
pub enum Item {
    Frame(Frame),
    /// The timestamp of the preceding frame.
    Stamp(Stamp),
    /// Input that is not a frame, as a printable excerpt.
    Corrupt(String),
}

/// Finds the frames in a stream of bytes.
#[derive(Debug)]
pub struct Splitter {
    format: Format,
    buffer: Vec<u8>,
    position: usize,
    /// The current partial line or, in Beast, the start of a run of corrupt bytes.
    line: String,
    /// Whether a line has parsed as a frame, which shows that the feed is text.
    has_lines: bool,
    /// Whether a frame or a corrupt line has been seen. A line of column names is skipped only
    /// before that.
    has_begun: bool,
    in_description: bool,
    /// Number of fields in the longest SBS line so far.
    fields_max: usize,
    is_finished: bool,
}

impl Splitter {
    pub fn new(format: Format) -> Self {
        Self {
            format,
            buffer: Vec::new(),
            position: 0,
            line: String::new(),
            has_lines: false,
            has_begun: false,
            in_description: false,
            fields_max: 0,
            is_finished: false,
        }
    }

    /// Appends the next bytes of the feed.
    pub fn push(&mut self, bytes: &[u8]) {
        self.buffer.drain(..self.position);
        self.position = 0;
        self.buffer.extend_from_slice(bytes);
    }

    /// Marks the end of the input. An unterminated last line then counts as a line.
    pub fn finish(&mut self) {
        self.is_finished = true;
    }

    /// Returns the next item if it is complete.
    pub fn next(&mut self) -> Option<Item> {
        while let Some(rest @ &[byte, ..]) = self.buffer.get(self.position..) {
            let may_be_beast =
                self.format == Format::Beast || (self.format == Format::Any && !self.has_lines);
            match if may_be_beast {
                beast::read(rest)
            } else {
                Found::Nothing
            } {
                Found::Unfinished if !self.is_finished => return None,
                Found::Frame(..) if !self.line.is_empty() => return Some(self.corrupt()),
                Found::Frame(length, frame) => {
                    self.format = Format::Beast;
                    self.position += length;
                    if let Some(frame) = frame {
                        return Some(Item::Frame(frame));
                    }
                }
                Found::Unfinished | Found::Nothing => {
                    self.position += 1;
                    if let Some(item) = self.take(byte) {
                        return Some(item);
                    }
                }
            }
        }
        if !self.is_finished || self.line.is_empty() {
            return None;
        }
        // Reject a truncated SBS line, because a truncated number would still parse.
        let is_cut = self.fields_max >= sbs::FIELDS
            && self.line.starts_with("MSG")
            && fields(&self.line).len() < sbs::FIELDS;
        if self.format == Format::Beast || is_cut {
            Some(self.corrupt())
        } else {
            self.end_line()
        }
    }

    /// Consumes a byte that is not part of a Beast frame. All meaningful text is ASCII, so dropping
    /// zeros, byte order marks and no-break spaces handles both UTF-8 and UTF-16.
    fn take(&mut self, byte: u8) -> Option<Item> {
        match byte {
            b'\n' | b'\r' if self.format != Format::Beast => return self.end_line(),
            _ if self.line.len() > LINE_BYTES_MAX => {}
            b'\t' | b' '..=b'~' => self.line.push(char::from(byte)),
            _ if self.format == Format::Beast => self.line.push('.'),
            0 | 0xa0 | 0xbb | 0xbf | 0xc2 | 0xef | 0xfe | 0xff => {}
            _ => self.line.push('?'),
        }
        None
    }

    fn end_line(&mut self) -> Option<Item> {
        let line = self.line.trim();
        let is_comment = ["#", "//", "sep="]
            .iter()
            .any(|mark| line.starts_with(mark));
        let item = if line.is_empty() || is_comment {
            None
        } else if let Some((frame, fields)) = self.frame(line) {
            (self.has_lines, self.has_begun, self.in_description) = (true, true, false);
            self.fields_max = self.fields_max.max(fields);
            Some(Item::Frame(frame))
        } else if (self.in_description && !line.starts_with(avr::MARKS))
            || (self.has_lines && DESCRIPTIONS.iter().any(|word| line.starts_with(word)))
        {
            self.in_description = true;
            avr::described_time(line).map(Item::Stamp)
        } else if !std::mem::replace(&mut self.has_begun, true) && is_header(line) {
            None
        } else {
            Some(self.corrupt())
        };
        self.line.clear();
        item
    }

    /// Parses a line, and returns its frame and its number of fields.
    fn frame(&self, line: &str) -> Option<(Frame, usize)> {
        let fields = (line.len() <= LINE_BYTES_MAX).then(|| fields(line))?;
        let frame = match self.format {
            Format::Avr => avr::parse(&fields),
            Format::Sbs => sbs::parse(&fields),
            Format::Any | Format::Beast => sbs::parse(&fields).or_else(|| avr::parse(&fields)),
        };
        Some((frame?, fields.len()))
    }

    fn corrupt(&mut self) -> Item {
        self.line.truncate(SHOWN_BYTES);
        Item::Corrupt(std::mem::take(&mut self.line))
    }
}

/// Whether the line consists of column names.
fn is_header(line: &str) -> bool {
    let names = fields(line);
    let is_name = |name: &&str| name.starts_with(|first: char| first.is_ascii_alphabetic());
    names.len() > 1 && names.iter().all(is_name)
}

/// Splits a line into unquoted fields. If the separator is a semicolon or a tab, a comma is a
/// decimal mark.
fn fields(line: &str) -> Vec<&str> {
    let inner = line.trim_end_matches([';', '"', ' ', ',']);
    let separator = ['\t', ';']
        .into_iter()
        .find(|mark| inner.contains(*mark))
        .unwrap_or(',');
    let mut is_quoted = false;
    let parts = line.split(|char| {
        is_quoted ^= char == '"';
        char == separator && !is_quoted
    });
    parts.map(|field| field.trim_matches(['"', ' '])).collect()
}

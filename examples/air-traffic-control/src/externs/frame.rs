//! Bytes of a feed to frames, in whichever of the formats that receivers speak.
//!
//! A `Splitter` takes bytes in pieces of any size, from a file or from a socket, and gives one item
//! for each frame. Whatever cannot be a frame is an item too, so that it is counted and shown; the
//! splitter then goes on with the next one. The items do not depend on where the pieces end.

use super::avr;
use super::beast::{self, Found};
use super::sbs::{self, SbsMessage};

/// A line longer than this is no frame of any format.
const LINE_BYTES_MAX: usize = 1024;
/// So much is shown of what is no frame.
const SHOWN_BYTES: usize = 40;
/// What dump1090 prints below a frame begins with one of these.
const DESCRIPTIONS: [&str; 6] = ["CRC:", "RSSI:", "Score:", "Time:", "DF", "hex:"];

/// How the frames are written down.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Format {
    /// The first frame tells.
    Any,
    /// Frames as hexadecimal text; port 30002.
    Avr,
    /// Binary with the receiver's time; port 30005.
    Beast,
    /// Decoded messages as comma-separated values; port 30003.
    Sbs,
}

impl Format {
    /// The format with this name.
    pub fn named(name: &str) -> Result<Self, String> {
        match name.to_ascii_lowercase().as_str() {
            "auto" => Ok(Self::Any),
            "avr" | "raw" => Ok(Self::Avr),
            "beast" => Ok(Self::Beast),
            "sbs" | "basestation" => Ok(Self::Sbs),
            _ => Err(format!(
                "`{name}` is no feed format; avr, beast and sbs are"
            )),
        }
    }
}

/// What a receiver heard.
#[derive(Debug, Clone, PartialEq)]
pub enum Message {
    /// A Mode S frame of 7 or 14 bytes.
    ModeS(Vec<u8>),
    /// One that was made up for a position which several receivers have measured.
    Mlat(Vec<u8>),
    /// A message that the receiver has decoded already.
    Sbs(SbsMessage),
    /// A frame of another kind (Mode A/C, heartbeat, receiver status).
    Other,
}

/// The time of a frame, as the feed has it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Stamp {
    /// 48 bits of a receiver: a count at 12 MHz, or a GPS time of day.
    Ticks(i64),
    /// Microseconds: since 1970, or since any other beginning.
    Micros(i64),
    /// Microseconds since midnight, on a date of which day and month cannot be told apart.
    Ambiguous(i64),
}

/// One frame.
#[derive(Debug, Clone, PartialEq)]
pub struct Frame {
    pub stamp: Option<Stamp>,
    pub message: Message,
}

impl Frame {
    /// One that says nothing about aircraft, and so nothing about the time either.
    pub const OTHER: Self = Self {
        stamp: None,
        message: Message::Other,
    };
}

/// A piece of a feed.
#[derive(Debug, Clone, PartialEq)]
pub enum Item {
    Frame(Frame),
    /// The time of the frame before.
    Stamp(Stamp),
    /// What is no frame, as text to show.
    Corrupt(String),
}

/// Finds the frames in a stream of bytes.
#[derive(Debug)]
pub struct Splitter {
    format: Format,
    buffer: Vec<u8>,
    position: usize,
    /// The line so far; in Beast, the beginning of what is no frame.
    line: String,
    /// A line was a frame: this is text.
    has_lines: bool,
    /// A line was a frame or corrupt: no header follows.
    has_begun: bool,
    in_description: bool,
    /// The fields of the longest SBS line.
    fields_max: usize,
    is_finished: bool,
}

impl Splitter {
    /// A splitter that has seen nothing.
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

    /// Takes the next bytes of the feed.
    pub fn push(&mut self, bytes: &[u8]) {
        self.buffer.drain(..self.position);
        self.position = 0;
        self.buffer.extend_from_slice(bytes);
    }

    /// Says that no bytes follow: an unfinished line is a line.
    pub fn finish(&mut self) {
        self.is_finished = true;
    }

    /// The next item, if it is there as a whole.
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
        // A number that is cut is a number still.
        let is_cut = self.fields_max >= sbs::FIELDS
            && self.line.starts_with("MSG")
            && fields(&self.line).len() < sbs::FIELDS;
        if self.format == Format::Beast || is_cut {
            Some(self.corrupt())
        } else {
            self.end_line()
        }
    }

    /// Takes a byte that is no part of a Beast frame. All text that counts is ASCII: without zeros,
    /// byte order marks and no-break spaces, UTF-8 and UTF-16 are alike.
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

    /// The frame in a line, and how many fields that has.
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

/// The names of columns.
fn is_header(line: &str) -> bool {
    let names = fields(line);
    let is_name = |name: &&str| name.starts_with(|first: char| first.is_ascii_alphabetic());
    names.len() > 1 && names.iter().all(is_name)
}

/// The fields of a line, without quotes. Between semicolons and tabs a comma is a decimal mark.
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

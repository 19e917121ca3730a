//! Reads the files that `kernel invite` writes: a client's key file, or the invitation with which a
//! new host joins.
//!
//! Users copy these files through a clipboard, a mail or an editor, which may change the encoding,
//! the line ends and the white space around lines. The checksum covers the text as it was written,
//! so that form is restored first. Any other change fails the checksum.

use super::Facts;
use std::fs::File;
use std::io::Read as _;
use std::path::Path;

/// Maximum size of such a file.
const BYTES_MAX: u64 = 2 << 20;
/// Number of hexadecimal digits in the checksum.
const CHECKSUM_DIGITS: usize = 8;

/// The reason why a file cannot be used.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Flaw {
    Empty,
    NoBeginning,
    NoEnd,
    Changed,
    /// It is another kind of file.
    Foreign,
}

/// Reads a file that `command` has written. Returns its original text, which [`Facts::of`] accepts.
///
/// # Errors
/// One line that says whether the file is unreadable, incomplete, changed, or something else.
pub fn read_key_file(path: &Path, command: &str) -> Result<String, String> {
    let shown = path.display();
    let mut bytes = Vec::new();
    File::open(path)
        .and_then(|file| file.take(BYTES_MAX).read_to_end(&mut bytes))
        .map_err(|error| format!("cannot read {shown}: {error}"))?;
    original(&bytes).map_err(|flaw| {
        let what = match flaw {
            Flaw::Foreign => return format!("{shown} was not written by `{command}`"),
            Flaw::Empty => "is empty",
            Flaw::NoBeginning => "is truncated: it does not begin with the line `format …`",
            Flaw::NoEnd => "is truncated: it does not end with a complete line `checksum …`",
            Flaw::Changed => "was changed: its checksum does not match its contents",
        };
        format!("{shown} {what}; copy the whole output of `{command}` again")
    })
}

fn original(bytes: &[u8]) -> Result<String, Flaw> {
    let text = decode(bytes);
    if Facts::of(&text).is_some() {
        return Ok(text);
    }
    let lines = text.split(['\n', '\r']);
    let lines = lines.map(|line| line.trim_matches(|c: char| c.is_whitespace() || c == '\u{feff}'));
    let lines: Vec<&str> = lines.filter(|line| !line.is_empty()).collect();
    // Each line is `name value`. The space is written even if the value is empty, so restore it if
    // trimming removed it.
    let end = |line: &str| if line.contains(' ') { "\n" } else { " \n" };
    let restored: String = lines.iter().flat_map(|line| [*line, end(line)]).collect();
    if Facts::of(&restored).is_some() {
        return Ok(restored);
    }
    let begins = lines.iter().any(|line| line.starts_with("format "));
    let ends = lines.iter().any(|line| {
        let checksum = line.strip_prefix("checksum ");
        checksum.is_some_and(|digits| digits.len() >= CHECKSUM_DIGITS)
    });
    Err(match (begins, ends) {
        _ if lines.is_empty() => Flaw::Empty,
        (true, true) => Flaw::Changed,
        // The file is complete, but its lines were joined into one.
        (true, false) if lines.len() == 1 && restored.contains(" checksum ") => Flaw::Changed,
        (true, false) => Flaw::NoEnd,
        (false, true) => Flaw::NoBeginning,
        (false, false) => Flaw::Foreign,
    })
}

/// Decodes UTF-8, or UTF-16 as Windows PowerShell writes it. The file begins with an ASCII
/// character, so without a byte order mark, a zero in its first two bytes reveals UTF-16.
pub(super) fn decode(bytes: &[u8]) -> String {
    let unit: fn([u8; 2]) -> u16 = match bytes {
        [0xff, 0xfe, ..] | [_, 0, ..] => u16::from_le_bytes,
        [0xfe, 0xff, ..] | [0, _, ..] => u16::from_be_bytes,
        _ => return String::from_utf8_lossy(bytes).into_owned(),
    };
    let units: Vec<u16> = bytes.as_chunks().0.iter().copied().map(unit).collect();
    String::from_utf16_lossy(&units)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn written() -> String {
        Facts::text("format 2\nhost a b\nlisten \nsecret 0123\n".to_owned())
    }

    #[test]
    fn changes_of_encoding_and_white_space_are_undone() {
        let text = written();
        let windows = format!("\u{feff}{}", text.replace('\n', "\r\n"));
        let utf16 = |text: &str, unit: fn(u16) -> [u8; 2]| -> Vec<u8> {
            text.encode_utf16().flat_map(unit).collect()
        };
        let forms = [
            text.replace(" \n", "\n").into_bytes(),
            text.replace('\n', "\r").into_bytes(),
            text.replace('\n', " \t\n\n    ").into_bytes(),
            format!("\n{text}").into_bytes(),
            utf16(&windows, u16::to_le_bytes),
            utf16(&windows, u16::to_be_bytes),
            utf16(&text, u16::to_le_bytes),
            windows.into_bytes(),
        ];
        for form in forms {
            assert_eq!(original(&form), Ok(text.clone()), "{form:?}");
        }
    }

    #[test]
    fn truncated_or_changed_file_is_diagnosed() {
        let text = written();
        for (damaged, flaw) in [
            (" \r\n", Flaw::Empty),
            (&text[..20], Flaw::NoEnd),
            (&text[..text.len() - 3], Flaw::NoEnd),
            (&text[9..], Flaw::NoBeginning),
            (&text.replace("0123", "0124"), Flaw::Changed),
            (&text.replace("host a b\n", ""), Flaw::Changed),
            (&text.replace('\n', " "), Flaw::Changed),
            ("[package]\n", Flaw::Foreign),
        ] {
            assert_eq!(original(damaged.as_bytes()), Err(flaw), "{damaged}");
        }
    }
}

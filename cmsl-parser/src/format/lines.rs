//! Builds the formatter's output lines: wraps long lines and aligns trailing comments.
//!
//! A line consists of *pieces*, each a token or a comment. Every possible line break has a cost,
//! which grows with the bracket depth, and a long line is wrapped at the cheapest one.

use super::LINE_COLUMNS;
use super::marks::Mark;
use super::spacing::{Piece, space};

/// Extra indentation of a continuation line.
pub(super) const CONTINUATION_INDENT: usize = 8;

/// Cost of a last-resort line break. A break that costs this much or more is only used if the next
/// token then fits on the continuation line.
const LAST_RESORT_COST: usize = 45;

/// One output line.
struct Line {
    text: String,
    /// The trailing comment, if any.
    trailing: Option<String>,
}

/// The output lines of a file.
#[derive(Default)]
pub(super) struct Lines {
    lines: Vec<Line>,
}

impl Lines {
    /// Adds a blank line, except at the start of the file, after `{` or after another blank line.
    pub fn blank(&mut self) {
        let last = self.lines.last();
        if last.is_some_and(|line| !line.text.is_empty() && !line.text.ends_with('{')) {
            self.lines.push(Line {
                text: String::new(),
                trailing: None,
            });
        }
    }

    /// Removes the last line if it is blank.
    pub fn no_blank(&mut self) {
        if self.lines.last().is_some_and(|line| line.text.is_empty()) {
            self.lines.pop();
        }
    }

    /// Adds a comment on its own line.
    pub fn comment(&mut self, indent: usize, text: &str) {
        let text = format!("{}{}", " ".repeat(indent), text.trim_end());
        self.lines.push(Line {
            text,
            trailing: None,
        });
    }

    /// Appends a trailing comment to the last line.
    pub fn trailing(&mut self, text: &str) {
        let text = text.trim_end();
        match self.lines.last_mut() {
            Some(line) => match &mut line.trailing {
                Some(trailing) => {
                    trailing.push(' ');
                    trailing.push_str(text);
                }
                None => line.trailing = Some(text.to_owned()),
            },
            None => self.comment(0, text),
        }
    }

    /// Adds a line of code, wrapping it if it is too long.
    pub fn code(&mut self, indent: usize, pieces: &[Piece<'_>], continued: bool) {
        let mut rest = pieces;
        let mut indent = if continued {
            indent + CONTINUATION_INDENT
        } else {
            indent
        };
        let mut continued = continued;
        while !rest.is_empty() {
            let count = fitting(rest, indent);
            let (line, next) = rest.split_at(count.clamp(1, rest.len()));
            let text = format!("{}{}", " ".repeat(indent), text_of(line));
            self.lines.push(Line {
                text,
                trailing: None,
            });
            rest = next;
            if !continued {
                indent += CONTINUATION_INDENT;
                continued = true;
            }
        }
    }

    /// Joins the lines into the formatted file.
    pub fn finish(mut self) -> String {
        self.no_blank();
        let mut text = String::new();
        let mut rest = self.lines.as_slice();
        while !rest.is_empty() {
            // Align the trailing comments of consecutive lines.
            let group = rest
                .iter()
                .take_while(|line| line.trailing.is_some())
                .count();
            let (lines, next) = rest.split_at(group.max(1));
            let width = |line: &Line| {
                line.text
                    .rsplit('\n')
                    .next()
                    .map_or(0, |last| last.chars().count())
            };
            let column = lines.iter().map(width).max().unwrap_or_default();
            for line in lines {
                text.push_str(&line.text);
                if let Some(trailing) = &line.trailing {
                    text.push_str(&" ".repeat(column - width(line) + 1));
                    text.push_str(trailing);
                }
                text.push('\n');
            }
            rest = next;
        }
        // Any remaining CR LF line endings are inside block comments.
        if text.contains('\r') {
            return text.replace("\r\n", "\n");
        }
        text
    }
}

/// Joins pieces into a single line, with spaces where needed.
pub(super) fn text_of(pieces: &[Piece<'_>]) -> String {
    let mut text = String::new();
    let mut before: Option<&Piece<'_>> = None;
    for piece in pieces {
        if before.is_some_and(|before| space(before, piece)) {
            text.push(' ');
        }
        text.push_str(piece.text);
        before = Some(piece);
    }
    text
}

/// Returns the number of pieces to put on the current line: all of them if they fit, otherwise
/// those before the cheapest break.
fn fitting(pieces: &[Piece<'_>], indent: usize) -> usize {
    let mut width = indent;
    let mut depth = 0_usize;
    let mut best: Option<(usize, usize)> = None;
    let mut before: Option<&Piece<'_>> = None;
    for (count, piece) in pieces.iter().enumerate() {
        if let Some(before) = before {
            width += usize::from(space(before, piece));
            if let Some(cost) = cost(before, piece, depth)
                && (cost < LAST_RESORT_COST
                    || indent + CONTINUATION_INDENT + piece.text.chars().count() <= LINE_COLUMNS)
                && best.is_none_or(|(least, _)| cost <= least || width > LINE_COLUMNS)
            {
                // Once the line is too long, use the best break found so far, or else the first one
                // available.
                if width > LINE_COLUMNS && best.is_some() {
                    break;
                }
                best = Some((cost, count));
            }
        }
        width += piece.text.chars().count();
        if width > LINE_COLUMNS && best.is_some() {
            break;
        }
        match piece.text {
            "{" if piece.mark == Some(Mark::Literal) => depth += 1,
            "}" if piece.mark == Some(Mark::LiteralEnd) => depth = depth.saturating_sub(1),
            "(" | "[" if !piece.is_comment => depth += 1,
            ")" | "]" if !piece.is_comment => depth = depth.saturating_sub(1),
            _ => {}
        }
        before = Some(piece);
    }
    match best {
        Some((_, count)) if width > LINE_COLUMNS => count,
        _ => pieces.len(),
    }
}

/// Returns the cost of a line break between two pieces, or `None` if no break is allowed there.
/// `depth` is the number of open brackets, each of which adds 10 to the cost.
fn cost(before: &Piece<'_>, piece: &Piece<'_>, depth: usize) -> Option<usize> {
    let class = match (before.text, before.mark, piece.text, piece.mark) {
        // Breaking after an inline comment would turn it into a trailing comment.
        _ if before.is_comment => return None,
        _ if piece.is_comment => 6,
        (",", _, _, _) => 1,
        (_, _, _, Some(Mark::Property)) => 0,
        (_, _, _, Some(Mark::Binary(tightness))) => 1 + usize::from(tightness),
        (_, _, "?" | ":", None) => 1,
        (_, Some(Mark::Assign), _, _) | ("=", _, _, _) => LAST_RESORT_COST,
        (")", None, word, None) if depth == 0 && word.bytes().all(|b| b.is_ascii_lowercase()) => 0,
        ("(", _, next, _) if next != ")" => LAST_RESORT_COST + 15,
        _ => return None,
    };
    Some(depth * 10 + class)
}

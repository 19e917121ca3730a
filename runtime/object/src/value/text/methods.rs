//! The methods of `string` that search it, convert it, or build another string from it.

use super::{Text, bounded};
use crate::value::{Decimal, List, Show, show};
use crate::{Outcome, Raised, limits};
use std::fmt::Write as _;

impl Text {
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.0.bytes() == 0
    }

    #[must_use]
    pub fn contains_char(&self, char: char) -> bool {
        str::contains(self, char)
    }

    /// Returns the chars from index `from` on.
    ///
    /// # Errors
    /// `index_out_of_range`
    #[track_caller]
    pub fn substring_from(&self, from: i64) -> Outcome<Text> {
        self.substring(from, i64::from(self.length()).saturating_sub(from))
    }

    /// Replaces every occurrence of `old`, unless it is empty.
    ///
    /// # Errors
    /// `resource_exhausted` if the result exceeds 64 MiB.
    #[track_caller]
    pub fn replaced(&self, old: &Text, new: &Text) -> Outcome<Text> {
        if old.is_empty() {
            return Ok(self.clone());
        }
        let count = self.matches(&**old).count();
        bounded((self.len() - count * old.len()).saturating_add(count.saturating_mul(new.len())))?;
        Ok(Text::from(self.replace(&**old, new)))
    }

    /// # Errors
    /// `index_out_of_range` if `count` is negative, or `resource_exhausted` if the result exceeds 64 MiB.
    #[track_caller]
    pub fn repeated(&self, count: i64) -> Outcome<Text> {
        let Ok(times) = usize::try_from(count) else {
            return Err(Raised::index(count, 0));
        };
        bounded(self.len().saturating_mul(times))?;
        Ok(Text::from(self.repeat(times)))
    }

    #[must_use]
    pub fn reversed(&self) -> Text {
        Text::from(self.chars().rev().collect::<String>())
    }

    #[track_caller]
    pub(in crate::value) fn joined<'a, T: Show + 'a>(
        items: impl Iterator<Item = &'a T>,
        separator: &Text,
    ) -> Outcome<Text> {
        let (mut text, mut before) = (String::new(), "");
        for item in items {
            limits::in_time();
            let _ = write!(text, "{before}{}", show(item));
            bounded(text.len())?;
            before = separator;
        }
        Ok(Text::from(text))
    }

    /// Returns the char index of the first occurrence of `part`, or -1 if there is none.
    #[must_use]
    pub fn find(&self, part: &Text) -> i32 {
        self.index_at(str::find(self, &**part))
    }

    /// Like `find`, for a char.
    #[must_use]
    pub fn find_char(&self, char: char) -> i32 {
        self.index_at(str::find(self, char))
    }

    /// Like `find`, for the last occurrence.
    #[must_use]
    pub fn find_last(&self, part: &Text) -> i32 {
        self.index_at(self.rfind(&**part))
    }

    /// Converts a byte offset to a char index, and `None` to -1.
    fn index_at(&self, offset: Option<usize>) -> i32 {
        match offset {
            Some(bytes) if self.0.is_ascii() => i32::try_from(bytes).unwrap_or(i32::MAX),
            Some(bytes) => {
                let before = self.get(..bytes).unwrap_or_default().chars().count();
                i32::try_from(before).unwrap_or(i32::MAX)
            }
            None => -1,
        }
    }

    /// Whether the string contains `part`.
    #[must_use]
    pub fn contains(&self, part: &Text) -> bool {
        str::contains(self, &**part)
    }

    /// Whether the string starts with `part`.
    #[must_use]
    pub fn begins_with(&self, part: &Text) -> bool {
        self.0.starts_with(&part.0)
    }

    /// Whether the string ends with `part`.
    #[must_use]
    pub fn finishes_with(&self, part: &Text) -> bool {
        self.0.ends_with(&part.0)
    }

    /// Splits the string at each `separator`. An empty separator splits it into chars.
    #[must_use]
    pub fn split(&self, separator: &Text) -> List<Text> {
        if separator.is_empty() {
            return self
                .chars()
                .map(|char| Text::from(&*char.encode_utf8(&mut [0; 4])))
                .collect();
        }
        // Searching for a char needs no preparation.
        if let [byte] = separator.as_bytes() {
            return str::split(self, char::from(*byte))
                .map(Text::from)
                .collect();
        }
        str::split(self, &**separator).map(Text::from).collect()
    }

    /// Returns the string without leading and trailing white space.
    #[must_use]
    pub fn trimmed(&self) -> Text {
        Text::from(self.trim())
    }

    /// Returns the string in upper case.
    #[must_use]
    pub fn upper(&self) -> Text {
        Text::from(self.to_uppercase())
    }

    /// Returns the string in lower case.
    #[must_use]
    pub fn lower(&self) -> Text {
        Text::from(self.to_lowercase())
    }

    /// Parses the string as a `long`, ignoring surrounding white space.
    ///
    /// # Errors
    /// `arithmetic_error` if it is not an integer or is out of range.
    #[track_caller]
    pub fn to_integer(&self) -> Outcome<i64> {
        match self.trim().parse() {
            Ok(value) => Ok(value),
            Err(_) => Err(Raised::arithmetic(format!("\"{self}\" is not an integer"))),
        }
    }

    /// Parses the string as a `double`, ignoring surrounding white space.
    ///
    /// # Errors
    /// `arithmetic_error` if it is not a number.
    #[track_caller]
    pub fn to_double(&self) -> Outcome<f64> {
        match self.trim().parse() {
            Ok(value) => Ok(value),
            Err(_) => Err(Raised::arithmetic(format!("\"{self}\" is not a number"))),
        }
    }

    /// Parses the string as a `decimal`, ignoring surrounding white space.
    ///
    /// # Errors
    /// `arithmetic_error` if it is not a number, or has too many digits.
    #[track_caller]
    pub fn to_decimal(&self) -> Outcome<Decimal> {
        match self.trim().parse() {
            Ok(number) => Ok(number),
            Err(error) => Err(Raised::arithmetic(format!("{error}"))),
        }
    }
}

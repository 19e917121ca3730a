//! The arguments of a command, taken apart.

use super::{Confirmation, MAIN, PLAIN, Shown, YES};
use crate::contact::{address, is_address};
use crate::kernel::options::REPLACE_AFTER;
use std::collections::BTreeMap;
use std::time::Duration;

/// The arguments of a command: words, flags with values, and flags without.
pub(super) struct Arguments<'a> {
    pub(super) words: Vec<&'a str>,
    pub(super) values: BTreeMap<&'a str, &'a str>,
    pub(super) with_parent: bool,
    pub(super) main: Option<Vec<String>>,
    pub(super) plain: bool,
    pub(super) confirmation: Confirmation,
    pub(super) shown: Shown,
}

impl<'a> Arguments<'a> {
    pub(super) fn parse(arguments: &'a [String], flags: &[&str]) -> Result<Self, String> {
        let mut parsed = Self {
            words: Vec::new(),
            values: BTreeMap::new(),
            with_parent: false,
            main: None,
            plain: false,
            confirmation: Confirmation::Missing,
            shown: Shown::Text,
        };
        let mut rest = arguments.iter().map(String::as_str);
        while let Some(argument) = rest.next() {
            if argument == "--with-parent" {
                parsed.with_parent = true;
            } else if argument == MAIN && flags.contains(&MAIN) {
                parsed.main.get_or_insert_default();
            } else if argument == "--" && parsed.main.is_some() {
                parsed.main = Some(rest.by_ref().map(str::to_owned).collect());
            } else if argument == PLAIN && flags.contains(&PLAIN) {
                parsed.plain = true;
            } else if argument == YES && flags.contains(&YES) {
                parsed.confirmation = Confirmation::Given;
            } else if flags.contains(&argument) && ["--json", "--ready"].contains(&argument) {
                parsed.shown = match argument {
                    "--json" => Shown::Json,
                    _ => Shown::Ready,
                };
            } else if flags.contains(&argument) {
                let value = rest
                    .next()
                    .ok_or_else(|| format!("{argument} needs a value"))?;
                if parsed.values.insert(argument, value).is_some() {
                    return Err(format!("{argument} is given twice"));
                }
            } else if argument.starts_with('-') {
                return Err(format!("unknown argument {argument}"));
            } else {
                parsed.words.push(argument);
            }
        }
        Ok(parsed)
    }

    pub(super) fn needed(&self, flag: &str) -> Result<&'a str, String> {
        let value = self.values.get(flag).copied();
        value.ok_or_else(|| format!("{flag} is missing"))
    }

    pub(super) fn text(&self, flag: &str) -> Option<String> {
        self.values.get(flag).map(|value| (*value).to_owned())
    }

    pub(super) fn word(&self, what: &str) -> Result<&'a str, String> {
        match self.words.as_slice() {
            [word] => Ok(word),
            [] => Err(format!("{what} is missing")),
            [_, more, ..] => Err(format!("unknown argument {more}")),
        }
    }

    pub(super) fn no_words(&self) -> Result<(), String> {
        let word = self.words.first();
        word.map_or(Ok(()), |word| Err(format!("unknown argument {word}")))
    }

    /// Where the host listens, and where others reach it.
    pub(super) fn addresses(&self, before: Option<&str>) -> Result<(String, String), String> {
        let listen = match (self.values.get("--listen"), before) {
            (Some(listen), _) => *listen,
            (None, Some(before)) => before,
            (None, None) => return Err("--listen is missing".to_owned()),
        };
        let found = address(listen).map_err(|why| format!("--listen {listen}: {why}"))?;
        let reached = self.values.get("--address").copied();
        if reached.is_none() && found.ip().is_unspecified() {
            return Err(format!(
                "--listen {listen} is any address of this machine: say with --address where the other \
                 hosts reach it"
            ));
        }
        let reached = reached.unwrap_or(listen);
        if !is_address(reached) {
            return Err(format!("--address {reached}: not an address (HOST:PORT)"));
        }
        Ok((listen.to_owned(), reached.to_owned()))
    }

    pub(super) fn replace_after(&self) -> Result<Duration, String> {
        let Some(text) = self.values.get("--replace-after") else {
            return Ok(REPLACE_AFTER);
        };
        let seconds = text.parse().ok();
        let duration = seconds.and_then(|seconds| Duration::try_from_secs_f64(seconds).ok());
        duration.ok_or_else(|| format!("--replace-after {text}: not a number of seconds"))
    }
}

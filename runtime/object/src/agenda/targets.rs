//! Finds the method for a timer or a waiting call that another version of the program may have stored.

use super::{Agenda, Entry};
use crate::{ClassInfo, parameters};
use cmsl_base::schema::{Signature, Type};
use cmsl_base::sorted::SortedMap;
use cmsl_client::call::{method, read_only};

/// A method of a server class that a stored call can run. A method with default values has one target
/// for each possible number of arguments.
#[derive(Clone, Copy, Debug)]
pub struct CallTarget {
    pub(crate) signature: &'static str,
    pub(crate) number: u64,
    pub(crate) parameters: &'static [&'static str],
    is_public: bool,
}

impl CallTarget {
    #[must_use]
    pub const fn public(signature: &'static str, parameters: &'static [&'static str]) -> Self {
        Self {
            signature,
            number: method(signature),
            parameters,
            is_public: true,
        }
    }

    #[must_use]
    pub const fn private(signature: &'static str, parameters: &'static [&'static str]) -> Self {
        Self {
            is_public: false,
            ..Self::public(signature, parameters)
        }
    }
}

/// The method that runs a stored call.
pub(crate) struct Resolved {
    pub number: u64,
    /// The old and the new type of each parameter that has changed. May be empty.
    pub conversions: Vec<Option<(Type, Type)>>,
    /// A parameter that had another position when the call was stored.
    pub moved: Option<&'static str>,
}

pub(crate) fn with_number(class: &ClassInfo, number: u64) -> Option<&'static CallTarget> {
    class
        .targets
        .iter()
        .find(|it| read_only(it.number) == read_only(number))
}

/// Returns the signature to store with a call.
pub(crate) fn signature_of(class: &ClassInfo, number: u64) -> &'static str {
    with_number(class, number).map_or("", |it| it.signature)
}

impl Entry {
    pub fn method(&self) -> u64 {
        self.bytes
            .first_chunk()
            .map_or(0, |bytes| u64::from_le_bytes(*bytes))
    }

    pub fn method_name(&self) -> &str {
        Signature::parse(&self.name).map_or("", |it| it.name)
    }

    /// A waiting call needs a public method with the result type that its caller expects.
    pub fn resolve(&self, class: &ClassInfo, is_timer: bool) -> Option<Resolved> {
        let is_visible = |target: &&CallTarget| is_timer || target.is_public;
        let (target, conversions) = match with_number(class, self.method()).filter(is_visible) {
            Some(target) => (target, Vec::new()),
            None => {
                let stored = Signature::parse(&self.name)?;
                let visible = class.targets.iter().filter(is_visible);
                let (targets, signatures): (Vec<_>, Vec<_>) = visible
                    .filter_map(|target| Some((target, Signature::parse(target.signature)?)))
                    .filter(|(_, signature)| is_timer || signature.result == stored.result)
                    .unzip();
                let index = stored.successor(&signatures)?;
                (
                    *targets.get(index)?,
                    stored.conversions(signatures.get(index)?)?,
                )
            }
        };
        let (_, names) = parameters::split(&self.bytes);
        Some(Resolved {
            number: target.number,
            conversions,
            moved: names.and_then(|names| names.moved_among(target.parameters)),
        })
    }
}

impl Agenda {
    /// Returns a warning for each signature whose timers this program cannot run.
    pub(crate) fn misfits(&self, class: &ClassInfo) -> Vec<String> {
        let mut methods = SortedMap::new();
        for timer in self.timers.values() {
            methods.entry(timer.method()).or_insert((timer, 0_usize)).1 += 1;
        }
        let is_unfit = |timer: &Entry| {
            timer
                .resolve(class, true)
                .is_none_or(|it| it.moved.is_some())
        };
        let unfit = methods.values().filter(|(timer, _)| is_unfit(timer));
        let warn = |(timer, count): &(&std::sync::Arc<Entry>, usize)| {
            format!(
                "this program has no method that fits the stored timers for `{}` ({count} in all); \
                 declare the method again",
                timer.name
            )
        };
        unfit.map(warn).collect()
    }
}

//! A program's class table, which maps between class numbers, names and definitions.
//!
//! A class's *definition* is a string with its name and the names and types of its attributes. It
//! accompanies the class's objects in states and messages, so that another version of the program
//! can decode them. Definitions are built on first use and cached, because every message that
//! contains an object needs one.

use super::{Definition, text_of};
use crate::class::{Class as _, ClassInfo};
use crate::exception::PREDEFINED;
use crate::heap::{PARTITION_NUMBER, Partition};
use crate::unknown::{self, OutcomeUnknown};
use cmsl_base::schema::with_class_names;
use std::any::TypeId;
use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};

/// The classes by number, starting with the predefined exception classes.
pub(crate) struct Classes {
    own: &'static [ClassInfo],
    numbers: BTreeMap<&'static str, u32>,
    definitions: Vec<OnceLock<Arc<Definition>>>,
    unknown: OnceLock<Arc<Definition>>,
    partition: OnceLock<Arc<Definition>>,
    with_migrations: OnceLock<Vec<u32>>,
}

impl Classes {
    /// Builds the table from the predefined classes and `own`.
    pub fn of(own: &'static [ClassInfo]) -> Arc<Self> {
        let all = PREDEFINED.iter().chain(own);
        let definitions = all.clone().map(|_| OnceLock::new()).collect();
        // A program's own class comes later, so it overrides a predefined class of the same name.
        let numbers = [
            (OutcomeUnknown::INFO.name, unknown::NUMBER),
            (Partition::INFO.name, PARTITION_NUMBER),
        ]
        .into_iter();
        let names = |(info, number): (&ClassInfo, u32)| info.names().map(move |it| (it, number));
        let numbers = numbers.chain(all.zip(0..).flat_map(names));
        Arc::new(Self {
            own,
            numbers: numbers.collect(),
            definitions,
            unknown: OnceLock::new(),
            partition: OnceLock::new(),
            with_migrations: OnceLock::new(),
        })
    }

    pub fn at(&self, number: u32) -> Option<&'static ClassInfo> {
        match number {
            unknown::NUMBER => return Some(&OutcomeUnknown::INFO),
            PARTITION_NUMBER => return Some(&Partition::INFO),
            _ => {}
        }
        let number = usize::try_from(number).ok()?;
        let own = || self.own.get(number - PREDEFINED.len());
        PREDEFINED.get(number).or_else(own)
    }

    /// Returns the numbers of the classes that declare or inherit migrations.
    pub fn with_migrations(&self) -> &[u32] {
        self.with_migrations.get_or_init(|| {
            if self.own.iter().all(|it| it.migrations.is_empty()) {
                return Vec::new();
            }
            let all = self.own.iter().zip(PREDEFINED.len() as u32..);
            let migrating = all.filter(|(class, _)| !class.all_migrations().is_empty());
            migrating.map(|(_, number)| number).collect()
        })
    }

    /// Returns the CMSL name of the class with this Rust type, for error messages.
    pub fn name_of(&self, class: TypeId) -> &'static str {
        let all = PREDEFINED
            .iter()
            .chain([&OutcomeUnknown::INFO])
            .chain(self.own);
        let derived = all.filter(|info| (info.blank)().part(class).is_some());
        let topmost = derived.min_by_key(|info| (info.blank)().line().len());
        topmost.map_or("", |info| info.name)
    }

    /// Rewrites a definition so that every class has the name under which this program stores it.
    pub fn translated(&self, text: &str) -> String {
        let rename = |name: &str| Some(self.at(self.number(name)?)?.stored_name());
        let lines = text.split('\n').map(|line| match line.split_once(' ') {
            Some((name, ty)) => format!("{name} {}", with_class_names(ty, rename)),
            None => rename(line).unwrap_or(line).to_owned(),
        });
        lines.collect::<Vec<_>>().join("\n")
    }

    /// Returns the number of the class with this current or former name.
    pub fn number(&self, name: &str) -> Option<u32> {
        self.numbers.get(name).copied()
    }

    /// Returns this program's definition of a class.
    pub fn definition(&self, number: u32) -> Option<Arc<Definition>> {
        let place = match number {
            unknown::NUMBER => &self.unknown,
            PARTITION_NUMBER => &self.partition,
            _ => self.definitions.get(usize::try_from(number).ok()?)?,
        };
        let class = self.at(number)?;
        let definition = place.get_or_init(|| {
            Arc::new(Definition {
                text: text_of(class),
                translated: None,
                number: Ok(number),
                reading: Ok(None),
                foreign: None,
                lacks_migration: false,
            })
        });
        Some(Arc::clone(definition))
    }

    /// Returns this program's definition of a class if it equals `text`.
    pub fn with_text(&self, text: &str) -> Option<Arc<Definition>> {
        let name = text.split('\n').next()?;
        let own = self.definition(self.number(name)?)?;
        (own.text == text).then_some(own)
    }

    /// Returns the definition strings of all classes, by class number.
    pub fn texts(&self) -> Vec<String> {
        PREDEFINED.iter().chain(self.own).map(text_of).collect()
    }
}

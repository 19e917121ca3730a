//! What the methods of a class do, as a number: it changes with their code and all that they use.
//!
//! It is computed from the printed items. An item uses another if it mentions its name; of two with
//! one name in different modules both are taken to be used, which does no harm.

mod components;

use std::collections::BTreeMap;

use super::Emitter;
use crate::format::{Name, Printer, Tokens};
use crate::ir::{ClassId, ClassKind};
use components::components;

/// The printed items.
#[derive(Default)]
pub(super) struct Pieces {
    /// The number of each word that was met: of items, and of all else.
    words: BTreeMap<String, usize>,
    /// By the number of its name: the hash of an item, and the words in it.
    items: Vec<(usize, u64, Vec<usize>)>,
    is_wanted: bool,
}

impl Pieces {
    /// None yet. They are kept only if something asks for them.
    pub(super) fn of(emitter: &Emitter<'_>) -> Self {
        let mut classes = emitter.program.classes.iter();
        let is_wanted = classes.any(|class| class.kind == ClassKind::Server);
        Self {
            is_wanted,
            ..Self::default()
        }
    }

    /// Prints an item of this name.
    pub(super) fn print(&mut self, name: &Name, item: &Tokens, printer: &mut Printer) {
        let before = printer.text().len();
        printer.items(item);
        if !self.is_wanted {
            return;
        }
        let text = printer.text().get(before..).unwrap_or_default();
        let lines = text.lines().map(str::trim);
        let (mut hash, mut words) = (BASIS, Vec::new());
        for line in lines.filter(|line| !line.starts_with("//")) {
            hash = add(add(hash, line.as_bytes()), b"\n");
            let found = line.split(|char: char| !char.is_alphanumeric() && char != '_');
            words.extend(found.map(|word| self.word(word)));
        }
        words.sort_unstable();
        words.dedup();
        let name = self.word(name.as_str());
        self.items.push((name, hash, words));
    }

    /// Notes that code mentions a function where it uses a constant.
    pub(super) fn computed_by(&mut self, constant: &Name, function: &Name) {
        let (constant, function) = (self.word(constant.as_str()), self.word(function.as_str()));
        self.items.push((function, BASIS, vec![constant]));
    }

    fn word(&mut self, word: &str) -> usize {
        if let Some(known) = self.words.get(word) {
            return *known;
        }
        let next = self.words.len();
        self.words.insert(word.to_owned(), next);
        next
    }

    /// Stands, for each name of an item, for its code and that of all that it uses.
    pub(super) fn codes(self) -> Codes {
        let mut hashes: Vec<Vec<u64>> = vec![Vec::new(); self.words.len()];
        let mut uses: Vec<Vec<usize>> = vec![Vec::new(); self.words.len()];
        for (name, hash, words) in self.items {
            if let (Some(hashes), Some(uses)) = (hashes.get_mut(name), uses.get_mut(name)) {
                hashes.push(hash);
                uses.extend(words);
            }
        }
        let is_item: Vec<bool> = hashes.iter().map(|hashes| !hashes.is_empty()).collect();
        for uses in &mut uses {
            uses.retain(|word| is_item.get(*word) == Some(&true));
        }
        let mut codes = vec![0; self.words.len()];
        // What a group uses comes before it.
        for group in components(&uses) {
            let of = |word: &usize| hashes.get(*word).into_iter().flatten().copied();
            let used = group.iter().filter_map(|word| uses.get(*word)).flatten();
            let used = used.filter_map(|word| codes.get(*word).copied());
            let mut parts: Vec<u64> = group.iter().flat_map(of).chain(used).collect();
            parts.sort_unstable();
            parts.dedup();
            let parts = parts.iter().map(|part| part.to_le_bytes());
            let code = parts.fold(BASIS, |code, part| add(code, &part));
            for word in group {
                if let Some(place) = codes.get_mut(word) {
                    *place = code;
                }
            }
        }
        let words = self.words.into_iter();
        Codes(
            words
                .filter_map(|(word, number)| Some((word, *codes.get(number)?)))
                .collect(),
        )
    }
}

/// The codes of items, by their names.
pub(super) struct Codes(BTreeMap<String, u64>);

impl Emitter<'_> {
    /// Stands for what the methods of a class do.
    pub(super) fn code(&self, class: ClassId, codes: &Codes) -> u64 {
        let code = codes.0.get(self.names.class(class).as_str());
        code.copied().unwrap_or_default()
    }
}

const BASIS: u64 = 0xcbf2_9ce4_8422_2325;

/// FNV-1a, 64 bits.
fn add(hash: u64, bytes: &[u8]) -> u64 {
    bytes.iter().fold(hash, |hash, byte| {
        (hash ^ u64::from(*byte)).wrapping_mul(0x0100_0000_01b3)
    })
}

/// The hash of some texts in order.
pub(super) fn hash(parts: &[String]) -> String {
    let hash = parts
        .iter()
        .fold(BASIS, |hash, part| add(add(hash, part.as_bytes()), &[0]));
    format!("{hash:016x}")
}

//! Minimises a failing case by removing attributes, changes and edits as long as it still differs
//! from the model.

use super::compare::{Difference, TestCase, differences, is_valid};
use super::generator::Family;
use super::program::{Program, Ty};

/// Number of candidates built in one round.
const AT_ONCE: usize = 8;

/// Maximum number of build rounds.
const ROUNDS_MAX: usize = 25;

/// A part of a test case that can be removed.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Part {
    /// An attribute, in all versions.
    Attribute(u32),
    /// The edit of an attribute in one version. Removing it restores the declaration of the
    /// previous version.
    Edit(usize, u32),
    /// One change made by `fill` or `edit` in one version.
    Change(usize, usize),
    /// The second of three versions.
    Middle,
    /// The reversed order of declarations, and the unused methods.
    Text,
}

/// Returns the source code of the smallest failing versions found, followed by the failure report.
pub fn shrink(family: &Family, found: &Difference) -> String {
    let versions = found.story.versions.iter();
    let mut family = Family {
        seed: family.seed,
        versions: versions
            .map(|version| family.versions[*version].clone())
            .collect(),
        parents: Vec::new(),
    };
    let mut report = found.report.clone();
    let mut next = |family: &mut Family, candidates: Vec<Family>| {
        let mut candidates: Vec<Family> = candidates.into_iter().filter(is_valid).collect();
        let story = |(place, candidate): (usize, &Family)| TestCase {
            family: place,
            way: found.story.way,
            versions: (0..candidate.versions.len()).collect(),
        };
        let test_cases: Vec<TestCase> = candidates.iter().enumerate().map(story).collect();
        let still = differences("editing-less", &candidates, &test_cases);
        let Some(still) = still.into_iter().next() else {
            return false;
        };
        *family = candidates.swap_remove(still.story.family);
        report = still.report;
        true
    };
    // One attribute is usually enough to reproduce a failure, so first try to keep only a few.
    let attributes = parts(&family).into_iter().filter(|part| match part {
        Part::Attribute(id) => !refers_to_object(&family, *id),
        _ => false,
    });
    let attributes: Vec<Part> = attributes.collect();
    let size = attributes.len().div_ceil(AT_ONCE).max(1);
    let few = attributes.chunks(size).map(|kept| {
        let others = attributes.iter().filter(|part| !kept.contains(part));
        let others: Vec<Part> = others.copied().collect();
        without(&family, &others)
    });
    let few = few.collect();
    next(&mut family, few);
    let (mut size, mut from) = (parts(&family).len().div_ceil(AT_ONCE), 0);
    for _ in 0..ROUNDS_MAX {
        let parts = parts(&family);
        let chunks = parts.chunks(size.max(1)).skip(from).take(AT_ONCE);
        let candidates: Vec<Family> = chunks.map(|some| without(&family, some)).collect();
        if candidates.is_empty() {
            if size <= 1 {
                break;
            }
            (size, from) = (size.div_ceil(4), 0);
        } else if next(&mut family, candidates) {
            from = 0;
        } else {
            from += AT_ONCE;
        }
    }
    let texts = family.versions.iter().map(Program::text);
    let texts: Vec<String> = texts.collect();
    format!("{}\n{report}", texts.join("\n--- edited ---\n"))
}

/// Returns whether `id` is an attribute of the server that refers to an ordinary object.
fn refers_to_object(family: &Family, id: u32) -> bool {
    let found = family.versions.iter().find_map(|program| program.find(id));
    found.is_some_and(|(class, attribute)| class == 0 && matches!(attribute.ty, Ty::Object(1..)))
}

fn parts(family: &Family) -> Vec<Part> {
    let mut parts = Vec::new();
    if family.versions.len() > 2 {
        parts.push(Part::Middle);
    }
    let mut ids = Vec::new();
    for (version, program) in family.versions.iter().enumerate() {
        for attribute in program.classes.iter().flat_map(|class| &class.attributes) {
            if !ids.contains(&attribute.id) {
                ids.push(attribute.id);
            }
            let before = version
                .checked_sub(1)
                .and_then(|before| family.versions[before].find(attribute.id));
            if before.is_some_and(|(_, before)| before != attribute) {
                parts.push(Part::Edit(version, attribute.id));
            }
        }
        let changes = program.fill.len() + program.edit.len();
        parts.extend((0..changes).map(|place| Part::Change(version, place)));
        if program.backwards || program.classes.iter().any(|class| class.methods > 0) {
            parts.push(Part::Text);
        }
    }
    let attributes = ids.into_iter().map(Part::Attribute);
    attributes.chain(parts).collect()
}

fn without(family: &Family, parts: &[Part]) -> Family {
    let mut family = family.clone();
    // Remove in reverse order, so that the remaining indices stay valid.
    for part in parts.iter().rev() {
        match *part {
            Part::Attribute(id) => {
                for class in family
                    .versions
                    .iter_mut()
                    .flat_map(|program| &mut program.classes)
                {
                    class.attributes.retain(|attribute| attribute.id != id);
                }
            }
            Part::Edit(version, id) => {
                let before = family.versions[version - 1]
                    .find(id)
                    .map(|(_, before)| before.clone());
                let classes = &mut family.versions[version].classes;
                let mut all = classes.iter_mut().flat_map(|class| &mut class.attributes);
                if let (Some(before), Some(now)) = (before, all.find(|now| now.id == id)) {
                    *now = before;
                }
            }
            Part::Change(version, place) => {
                let program = &mut family.versions[version];
                match place.checked_sub(program.fill.len()) {
                    None => drop(program.fill.remove(place)),
                    Some(place) => drop(program.edit.remove(place)),
                }
            }
            Part::Text => {
                for program in &mut family.versions {
                    program.backwards = false;
                    program
                        .classes
                        .iter_mut()
                        .for_each(|class| class.methods = 0);
                }
            }
            Part::Middle => {}
        }
    }
    if parts.iter().any(|part| matches!(part, Part::Middle)) {
        family.versions.remove(1);
    }
    family
}

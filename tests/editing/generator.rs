//! Generates families: a random program that stores data, and its edited versions.
//!
//! A family starts with a chain of versions. Each is a compatible edit of the previous one and must
//! find all stored data. Incompatible edits, which must be refused, branch off from this chain.

mod content;
mod edit;

use super::program::{Attribute, Class, Program, Ty};
use crate::Dice;

/// Number of versions in the chain of compatible edits.
pub const CHAIN_LENGTH: usize = 15;
/// Number of versions with an incompatible edit.
const INCOMPATIBLE_COUNT: usize = 7;

const NUMBERS: [&str; 7] = [
    "octet",
    "short",
    "int",
    "long",
    "unsigned short",
    "unsigned int",
    "unsigned long",
];
const OTHERS: [&str; 9] = [
    "float",
    "double",
    "string",
    "boolean",
    "char",
    "date",
    "timestamp",
    "interval",
    "error",
];

/// A program and its edited versions.
#[derive(Clone, Debug)]
pub struct Family {
    pub seed: u64,
    /// The chain of compatible versions, followed by the incompatible ones.
    pub versions: Vec<Program>,
    /// For each incompatible version, the index of the version it was derived from.
    pub parents: Vec<usize>,
}

/// State of the program generator.
struct Generator {
    dice: Dice,
    ids: u32,
    names: usize,
    /// Whether enumerations and objects may be used as keys.
    has_own_keys: bool,
}

impl Family {
    /// Generates the family for `seed`.
    pub fn new(seed: u64) -> Family {
        let mut maker = Generator {
            dice: Dice::new(seed + 1),
            ids: 0,
            names: 0,
            has_own_keys: seed.is_multiple_of(3),
        };
        let mut program = maker.program();
        let mut versions = vec![program.clone()];
        // Only the first version creates the initial data; the others read it.
        program.made.clear();
        program.fill.clear();
        while versions.len() < CHAIN_LENGTH {
            let known = maker.ids;
            for _ in 0..=maker.dice.below(4) {
                maker.edit(&mut program);
            }
            maker.changes(&mut program, known);
            versions.push(program.clone());
        }
        let mut parents = Vec::new();
        while parents.len() < INCOMPATIBLE_COUNT {
            let parent = 1 + maker.dice.below(CHAIN_LENGTH - 1);
            let mut program = versions[parent].clone();
            let known = maker.ids;
            if maker.incompatible_edit(&mut program) {
                maker.changes(&mut program, known);
                versions.push(program);
                parents.push(parent);
            }
        }
        Family {
            seed,
            versions,
            parents,
        }
    }
}

impl Generator {
    fn fresh(&mut self, prefix: &str) -> String {
        self.names += 1;
        format!("{prefix}{}", self.names)
    }

    fn percent(&mut self, of_hundred: usize) -> bool {
        self.dice.below(100) < of_hundred
    }

    fn program(&mut self) -> Program {
        let mut program = Program::default();
        for _ in 0..=self.dice.below(2) {
            let values = (0..=1 + self.dice.below(3)).map(|_| self.fresh("v"));
            program.enums.push(values.collect());
        }
        program.classes = vec![Class::default(); 4];
        program.classes[2].base = Some(1);
        if self.percent(50) {
            program.classes[3].base = Some(1 + self.dice.below(2));
        }
        for class in 0..program.classes.len() {
            let count = if class == 0 { 5 } else { 1 };
            for _ in 0..count + self.dice.below(3) {
                self.add(&mut program, class);
            }
        }
        // Make every class reachable from the server.
        for class in 1..program.classes.len() {
            let attribute = self.attribute(Ty::Object(class));
            program.classes[0].attributes.push(attribute);
        }
        self.contents(&mut program);
        self.changes(&mut program, 0);
        program
    }

    fn attribute(&mut self, ty: Ty) -> Attribute {
        self.ids += 1;
        Attribute {
            id: self.ids,
            name: self.fresh("a"),
            ty,
            was: Vec::new(),
            initial: None,
        }
    }

    /// Adds an attribute to a class. It sometimes has the same name as an attribute of a base or
    /// derived class.
    fn add(&mut self, program: &mut Program, class: usize) {
        let ty = self.declared(program);
        let mut attribute = self.attribute(ty);
        if matches!(attribute.ty, Ty::Plain("int" | "long")) && self.percent(30) {
            attribute.initial = Some(7);
        }
        let others = (1..program.classes.len()).filter(|other| {
            *other != class
                && (program.line(class).contains(other) || program.line(*other).contains(&class))
        });
        let others = others.flat_map(|other| &program.classes[other].attributes);
        let names: Vec<String> = others.map(|other| other.name.clone()).collect();
        if class > 0 && !names.is_empty() && self.percent(25) {
            let name = self.dice.pick(&names);
            let is_own = program.classes[class]
                .attributes
                .iter()
                .any(|own| own.name == name);
            if !is_own && !was_used(program, &name) {
                attribute.name = name;
            }
        }
        let place = self.dice.below(program.classes[class].attributes.len() + 1);
        program.classes[class].attributes.insert(place, attribute);
    }

    /// Picks a type for an attribute, which may be an array.
    fn declared(&mut self, program: &Program) -> Ty {
        let ty = self.any_type(program);
        if self.percent(15) && !matches!(ty, Ty::Map(..)) {
            return Ty::Array(Box::new(ty), 1 + self.dice.below(3));
        }
        ty
    }

    /// Picks a type other than an array.
    ///
    /// Collections use few element types to limit build time: rustc instantiates each collection
    /// type separately, and collections of references once per program.
    fn any_type(&mut self, program: &Program) -> Ty {
        let all = program.classes.len();
        match self.dice.below(14) {
            0..=2 => Ty::Plain(self.dice.pick(&NUMBERS)),
            3 | 4 => Ty::Plain(self.dice.pick(&OTHERS)),
            5 => Ty::Enum(self.dice.below(program.enums.len())),
            6 => Ty::Object(self.dice.below(all)),
            7 | 8 => Ty::List(Box::new(self.element_type(program))),
            9 => Ty::List(Box::new(Ty::List(Box::new(Ty::Plain(
                self.dice.pick(&["int", "long"]),
            ))))),
            10 => Ty::Set(Box::new(self.key_type(program))),
            11 => Ty::Bag(Box::new(Ty::Plain(
                self.dice.pick(&["int", "float", "string"]),
            ))),
            _ => Ty::Map(
                Box::new(self.key_type(program)),
                Box::new(self.element_type(program)),
            ),
        }
    }

    fn element_type(&mut self, program: &Program) -> Ty {
        match self.dice.below(15) {
            0..=11 => Ty::Plain(self.dice.pick(&["short", "int", "float", "string"])),
            12 => Ty::Enum(self.dice.below(program.enums.len())),
            13 => Ty::Object(0),
            _ => Ty::Object(1),
        }
    }

    fn key_type(&mut self, program: &Program) -> Ty {
        match self.dice.below(if self.has_own_keys { 12 } else { 10 }) {
            0..=9 => Ty::Plain(self.dice.pick(&["short", "int", "string"])),
            10 => Ty::Enum(self.dice.below(program.enums.len())),
            _ => Ty::Object(1),
        }
    }
}

/// Returns whether `name` is the former name of a dropped or renamed attribute, which stored
/// objects may still have.
fn was_used(program: &Program, name: &String) -> bool {
    program.classes.iter().any(|class| {
        class.dropped.contains(name) || class.attributes.iter().any(|one| one.was.contains(name))
    })
}

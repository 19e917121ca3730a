//! Generates random edits: compatible ones, which preserve the stored data, and incompatible ones,
//! which must be refused.

use super::{Generator, was_used};
use crate::editing::program::{Class, Program, Ty};
use crate::editing::state::WIDER;

impl Generator {
    /// Applies one compatible edit.
    pub fn edit(&mut self, program: &mut Program) {
        let class = self.dice.below(program.classes.len());
        match self.dice.below(12) {
            0 => program.backwards = !program.backwards,
            1 => program.classes[class].methods += 1,
            2 | 3 => self.shuffle(&mut program.classes[class].attributes),
            4 | 5 => self.add(program, class),
            6 => {
                let mut new = Class::default();
                if self.percent(50) {
                    new.base = Some(class).filter(|class| *class > 0);
                }
                program.classes.push(new);
                let new = program.classes.len() - 1;
                self.add(program, new);
                // The new class may become the base of a class that has none.
                if class > 0 && program.classes[new].base.is_none() {
                    program.classes[class].base.get_or_insert(new);
                }
                let attribute = self.attribute(Ty::Object(new));
                program.classes[0].attributes.push(attribute);
            }
            7 | 8 => {
                if let Some(place) = self.one_of(program, class) {
                    let ty = &mut program.classes[class].attributes[place].ty;
                    *ty = self.wider(ty);
                }
            }
            9 => {
                if let Some(place) = self.movable(program, class) {
                    let name = self.fresh("a");
                    let attribute = &mut program.classes[class].attributes[place];
                    // The grammar does not allow both `was` and an initial value.
                    attribute.initial = None;
                    attribute
                        .was
                        .push(std::mem::replace(&mut attribute.name, name));
                }
            }
            10 => {
                if let Some(place) = self.movable(program, class) {
                    let mut gone = program.classes[class].attributes.remove(place);
                    program.classes[class].dropped.push(gone.name);
                    program.classes[class].dropped.append(&mut gone.was);
                }
            }
            _ => {
                let level = self.dice.below(program.enums.len());
                let value = self.fresh("v");
                program.enums[level].push(value);
                // Keep the first value in place, because it is the default of new attributes that
                // were never written.
                self.shuffle(&mut program.enums[level][1..]);
            }
        }
    }

    fn shuffle<T>(&mut self, all: &mut [T]) {
        for place in 1..all.len() {
            all.swap(place, self.dice.below(place + 1));
        }
    }

    fn one_of(&mut self, program: &Program, class: usize) -> Option<usize> {
        let count = program.classes[class].attributes.len();
        (count > 0).then(|| self.dice.below(count))
    }

    /// Picks an attribute that may be dropped or renamed. `was` and `drop` must not name an
    /// attribute that the class inherits.
    fn movable(&mut self, program: &Program, class: usize) -> Option<usize> {
        let place = self.one_of(program, class)?;
        let name = &program.classes[class].attributes[place].name;
        let same = program
            .attributes(class)
            .filter(|other| other.name == *name);
        (same.count() == 1 && !was_used(program, name)).then_some(place)
    }

    /// Returns a type that can hold every value of `ty`, by widening a number type in it or
    /// lengthening an array.
    fn wider(&mut self, ty: &Ty) -> Ty {
        let mut inner = |ty: &Ty| {
            Box::new(match ty {
                Ty::Plain("short") => Ty::Plain("int"),
                Ty::Plain("int") => Ty::Plain("long"),
                Ty::Plain("float") => Ty::Plain("double"),
                Ty::Plain(_) => ty.clone(),
                ty => self.wider(ty),
            })
        };
        match ty {
            Ty::Plain(name) => {
                let found = WIDER.iter().find(|(narrow, _)| narrow == name);
                let wide = found.map_or(&[] as &[&str], |(_, wide)| wide);
                Ty::Plain(if wide.is_empty() {
                    name
                } else {
                    self.dice.pick(wide)
                })
            }
            Ty::List(of) => Ty::List(inner(of)),
            Ty::Set(of) => Ty::Set(inner(of)),
            Ty::Bag(of) => Ty::Bag(inner(of)),
            Ty::Map(key, of) => Ty::Map(inner(key), inner(of)),
            Ty::Array(of, length) => Ty::Array(inner(of), length + self.dice.below(3)),
            ty => ty.clone(),
        }
    }

    /// Applies one edit that could lose data. Returns false if the chosen edit is not applicable.
    pub fn incompatible_edit(&mut self, program: &mut Program) -> bool {
        let class = self.dice.below(program.classes.len());
        let Some(place) = self.one_of(program, class) else {
            return false;
        };
        // If a related class has an attribute of the same name, removing this one would count as
        // moving it there, which is compatible.
        let name = &program.classes[class].attributes[place].name;
        let all = program.classes.iter().flat_map(|class| &class.attributes);
        let is_alone = all.filter(|other| other.name == *name).count() == 1;
        match self.dice.below(5) {
            0 | 1 if !is_alone => return false,
            0 => drop(program.classes[class].attributes.remove(place)),
            1 => {
                let name = self.fresh("a");
                program.classes[class].attributes[place].name = name;
            }
            2 | 3 => {
                let other = self.declared(program);
                let attribute = &mut program.classes[class].attributes[place];
                // Skip this edit, because the values of one enumeration may be valid in the other.
                if matches!((&attribute.ty, &other), (Ty::Enum(_), Ty::Enum(_))) {
                    return false;
                }
                (attribute.ty, attribute.initial) = (other, None);
            }
            _ => {
                let level = self.dice.below(program.enums.len());
                let values = &mut program.enums[level];
                if values.len() < 2 {
                    return false;
                }
                values.remove(1 + self.dice.below(values.len() - 1));
            }
        }
        true
    }
}

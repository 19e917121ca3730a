//! Generates the values that random programs write to their attributes.

use super::{Generator, NUMBERS};
use crate::editing::program::{Program, Ty};
use crate::editing::value::{Change, Holder, Op, Value, fixed};

const TEXTS: [&str; 5] = ["", "ann", "x y", "ümlaut", "a \\ \"b\""];
const FRACTIONS: [f64; 5] = [0.1, -2.5, 3.25, 1.1, 100.0];

impl Generator {
    /// Generates the method `fill`, which creates the initial data.
    pub fn contents(&mut self, program: &mut Program) {
        let count = program.classes.len() - 1;
        program.made = (0..count + 2).map(|number| 1 + number % count).collect();
        program.fill = Vec::new();
        let made = (0..).zip(program.made.clone());
        let made = made.map(|(number, class)| (Holder::Made(number), class));
        for (holder, class) in std::iter::once((Holder::Server, 0)).chain(made) {
            let attributes: Vec<_> = program.attributes(class).cloned().collect();
            for attribute in attributes {
                if self.percent(85) {
                    let value = self.value(program, &attribute.ty, true);
                    let change = Change::Set(value);
                    let holder = holder.clone();
                    program.fill.push(Op {
                        holder,
                        attribute: attribute.id,
                        change,
                    });
                }
            }
        }
    }

    /// Generates the method `edit`. It changes the server's new attributes, whose ids are greater
    /// than `known`, and some other attributes.
    pub fn changes(&mut self, program: &mut Program, known: u32) {
        program.edit = Vec::new();
        for attribute in program.classes[0].attributes.clone() {
            if known > 0 && attribute.id > known || self.percent(15) {
                let change = self.change(program, &attribute.ty);
                program.edit.push(Op {
                    holder: Holder::Server,
                    attribute: attribute.id,
                    change,
                });
            } else if let Ty::Object(class @ 1..) = attribute.ty
                && self.percent(50)
            {
                let all: Vec<_> = program.attributes(class).cloned().collect();
                if all.is_empty() {
                    continue;
                }
                let behind = self.dice.pick(&all);
                let change = self.change(program, &behind.ty);
                let holder = Holder::ReferencedBy(attribute.id);
                program.edit.push(Op {
                    holder,
                    attribute: behind.id,
                    change,
                });
            }
        }
    }

    fn change(&mut self, program: &Program, ty: &Ty) -> Change {
        if self.percent(30) {
            return Change::Set(self.value(program, ty, false));
        }
        match ty {
            Ty::List(of) => match self.dice.below(3) {
                0 => Change::Shorten,
                1 => Change::Put(0, self.value(program, of, false)),
                _ => Change::Add(self.value(program, of, false)),
            },
            Ty::Set(of) | Ty::Bag(of) => Change::Add(self.element(program, of, false)),
            Ty::Map(keys, of) => {
                let key = self.element(program, keys, false);
                Change::Entry(key, self.value(program, of, false))
            }
            Ty::Array(of, length) => {
                Change::Put(self.dice.below(*length), self.value(program, of, false))
            }
            ty => Change::Set(self.value(program, ty, false)),
        }
    }

    /// Picks a value of type `ty`. If `fills` is set, the value may refer to the objects that
    /// `fill` creates.
    fn value(&mut self, program: &Program, ty: &Ty, fills: bool) -> Value {
        match ty {
            Ty::Plain("string") => Value::Text(self.dice.pick(&TEXTS).to_owned()),
            // Round to `f32`, so that the value is unchanged if the attribute is widened to
            // `double`.
            Ty::Plain("float") => Value::Fraction((self.dice.pick(&FRACTIONS) as f32).into()),
            Ty::Plain("double") => Value::Fraction(self.dice.pick(&FRACTIONS)),
            Ty::Plain(name) if NUMBERS.contains(name) => Value::Number(self.number(name)),
            Ty::Plain(name) => {
                let (source, shown) = self.dice.pick(fixed(name).unwrap_or_default());
                Value::Fixed(source, shown)
            }
            Ty::Enum(place) => Value::Enum(self.dice.pick(&program.enums[*place])),
            Ty::Object(0) => self
                .dice
                .pick(&[Value::Null, Value::Myself, Value::OtherServer]),
            Ty::Object(_) if self.percent(15) => Value::Null,
            Ty::Object(class) => self.object(program, *class, fills),
            Ty::List(of) => {
                let values = (0..self.dice.below(4)).map(|_| self.value(program, of, fills));
                Value::Many(values.collect())
            }
            Ty::Set(of) | Ty::Bag(of) => {
                let values = (0..self.dice.below(4)).map(|_| self.element(program, of, fills));
                Value::Many(values.collect())
            }
            Ty::Map(keys, of) => {
                let entries = (0..self.dice.below(4)).map(|_| {
                    let key = self.element(program, keys, fills);
                    (key, self.value(program, of, fills))
                });
                Value::Entries(entries.collect())
            }
            Ty::Array(of, length) => {
                let values = (0..*length).map(|_| self.value(program, of, fills));
                Value::Many(values.collect())
            }
        }
    }

    /// Picks a value for use as a key or set element. References are never null.
    fn element(&mut self, program: &Program, ty: &Ty, fills: bool) -> Value {
        match ty {
            Ty::Object(class) => self.object(program, *class, fills),
            ty => self.value(program, ty, fills),
        }
    }

    fn object(&mut self, program: &Program, class: usize, fills: bool) -> Value {
        let made = program.made.iter().enumerate();
        let fitting = made.filter(|(_, made)| program.line(**made).contains(&class));
        let fitting: Vec<usize> = fitting.map(|(number, _)| number).collect();
        if fills && !fitting.is_empty() {
            return Value::Object(self.dice.pick(&fitting));
        }
        Value::New(class)
    }

    fn number(&mut self, ty: &str) -> i128 {
        let greatest: i128 = match ty {
            "octet" => 0xff,
            "short" => 0x7fff,
            "unsigned short" => 0xffff,
            "int" => 0x7fff_ffff,
            "unsigned int" => 0xffff_ffff,
            _ => i64::MAX.into(),
        };
        let number = match self.dice.below(4) {
            0 => greatest,
            1 => 1 + self.dice.below(99) as i128,
            2 => greatest / 3,
            _ => self.dice.below(9) as i128,
        };
        let is_signed = matches!(ty, "short" | "int" | "long");
        if is_signed && self.percent(40) {
            -number
        } else {
            number
        }
    }
}

//! Generates optionals and tuples: their types and literals, and the statements that take them apart.

use super::Generator;
use super::ty::Ty;
use std::rc::Rc;

impl Generator {
    /// Picks an optional or a tuple.
    pub fn composite(&mut self) -> Ty {
        match self.random.below(5) {
            0 | 1 => Ty::Optional(Rc::new(self.simple())),
            2 => Ty::Optional(Rc::new(Ty::Tuple(vec![self.simple(), self.simple()]))),
            _ => Ty::Tuple((0..2 + self.random.below(2)).map(|_| self.part()).collect()),
        }
    }

    fn part(&mut self) -> Ty {
        match self.random.below(8) {
            0 => Ty::List(Rc::new(Ty::Int)),
            1 => Ty::Optional(Rc::new(self.simple())),
            _ => self.simple(),
        }
    }

    /// Returns a literal with a cast, so that it has exactly this type.
    pub fn composite_literal(&mut self, ty: &Ty) -> String {
        let value = match ty {
            Ty::Tuple(of) => Vec::from_iter(of.iter().map(|it| self.leaf(it))).join(", "),
            Ty::Optional(of) if self.random.percent(70) => self.leaf(of),
            _ => "null".to_owned(),
        };
        format!("({}) ({value})", self.name_of(ty))
    }

    /// Writes a statement that uses an optional or a tuple, or else declares one.
    pub fn composite_statement(&mut self) {
        let Some(found) = self.changeable(|ty| matches!(ty, Ty::Optional(_) | Ty::Tuple(_))) else {
            let ty = self.composite();
            return self.declaration_of(ty);
        };
        let (name, ty) = (found.name, found.ty);
        match (&ty, self.random.below(4)) {
            (_, 0) => {
                let has_order = !self.name_of(&ty).contains("list");
                let op = *self.random.of(if has_order {
                    &["<", ">=", "=="]
                } else {
                    &["==", "!="][..]
                });
                let other = self.leaf(&ty);
                self.say("println", &format!("\"{{}}\", {name} {op} {other}"));
            }
            (Ty::Optional(of), 1) => {
                let value = self.leaf(of);
                self.line(&format!("{name} = {value};"));
            }
            (Ty::Optional(of), _) => {
                let otherwise = format!("value_or ({})", self.leaf(of));
                let call = *self
                    .random
                    .of(&["value ()", "has_value ()", &otherwise, &otherwise]);
                self.say("println", &format!("\"{{}}\", {name}.{call}"));
            }
            (Ty::Tuple(of), 1) => self.unpacking(of),
            (Ty::Tuple(of), _) => {
                let place = self.random.below(of.len());
                let (op, value) = match &of[place] {
                    number if number.is_number() => {
                        (*self.random.of(&["=", "+="]), self.expr(number, 1))
                    }
                    other => ("=", self.leaf(other)),
                };
                self.line(&format!("{name}[{place}] {op} {value};"));
            }
            _ => {}
        }
    }

    fn unpacking(&mut self, types: &[Ty]) {
        let value = self.expr(&Ty::Tuple(types.to_vec()), 1);
        let mut variables = Vec::new();
        for ty in types {
            let name = self.fresh("u");
            variables.push(self.declared(ty, &name));
            self.declare(&name, ty);
        }
        self.line(&format!("({}) = {value};", variables.join(", ")));
    }
}

//! Generates collection literals, decimals, records, and calls of the less common predefined methods.

use super::Generator;
use super::ty::Ty;
use std::rc::Rc;

impl Generator {
    /// Returns a literal of a collection type.
    pub fn collection_literal(&mut self, ty: &Ty) -> String {
        let elements: Vec<String> = (0..self.random.below(4))
            .map(|_| match ty {
                Ty::Map(key, of) => {
                    format!("{}: {}", self.leaf_of_key(key), self.element_literal(of))
                }
                Ty::List(of) | Ty::Set(of) | Ty::Bag(of) => self.element_literal(of),
                _ => String::new(),
            })
            .collect();
        match ty {
            Ty::List(_) => format!("[{}]", elements.join(", ")),
            _ => format!("{{{}}}", elements.join(", ")),
        }
    }

    fn element_literal(&mut self, ty: &Ty) -> String {
        match ty {
            // A constructor may take a collection of objects, so creating one here might not end.
            Ty::Class(_) => self.variable(ty).unwrap_or_else(|| "null".to_owned()),
            _ => self.leaf(ty),
        }
    }

    pub fn decimal_leaf(&mut self) -> String {
        match self.random.below(3) {
            0 => format!("(decimal) {}", self.random.between(0, 20)),
            _ => format!(
                "parse_decimal (\"{}\")",
                self.random.of(&["0.00", "2.5", "-2.50", "19.99", "0.125"])
            ),
        }
    }

    /// Returns an expression of type `ty` that uses a predefined method or a mixed operation.
    pub fn library_call(&mut self, ty: &Ty, depth: usize) -> Option<String> {
        if self.random.percent(60)
            && let Some(call) = self.collection_call(ty, depth)
        {
            return Some(call);
        }
        let (text, word, index) = (
            self.expr(&Ty::Text, depth),
            self.leaf(&Ty::Text),
            self.index(),
        );
        let char = self.leaf(&Ty::Char);
        let choices = match ty {
            Ty::Int => vec![
                format!("({text}).index_of ({word})"),
                format!("({text}).index_of ({char})"),
                format!("({text}).last_index_of ({word})"),
            ],
            Ty::Boolean => vec![
                format!("({text}).is_empty ()"),
                format!("({char}).is_letter ()"),
                format!("({char}).is_digit ()"),
                self.mixed(&["<", "==", ">="]),
            ],
            Ty::UnsignedLong => vec![self.mixed(&["+", "-", "*", "/"])],
            Ty::Text => vec![
                format!("({text}).replace ({word}, \"-\")"),
                format!("({text}).reverse ()"),
                format!("({text}).substring ({index})"),
                format!("({word}).repeat ({index} % 3)"),
                format!("({text} + {char})"),
                self.padded(depth),
                self.padded(depth),
            ],
            Ty::Decimal => {
                let (a, b) = (self.expr(ty, depth), self.leaf(ty));
                let method = *self.random.of(&["round", "round_even", "trunc"]);
                vec![
                    format!("({a} + {b})"),
                    format!("({a} - {index})"),
                    format!("({a} * {b}).{method} (2)"),
                    format!("(-({a})).{method} (0)"),
                ]
            }
            _ => return None,
        };
        Some(self.random.of(&choices).clone())
    }

    /// Returns an operation on an `unsigned long` and a signed integer.
    fn mixed(&mut self, operators: &[&str]) -> String {
        let (a, b) = (self.leaf(&Ty::UnsignedLong), self.leaf(&Ty::Long));
        let op = self.random.of(operators);
        // `abs` keeps the operands from being constants, which would adapt their types.
        format!("(abs ((unsigned long) {a}) {op} (5 - abs ((long) {b})))")
    }

    fn padded(&mut self, depth: usize) -> String {
        let ty = self.simple();
        let options: &[&str] = match ty {
            Ty::Double | Ty::Float | Ty::Decimal => &[".2", "9.1", "<7.0", "8"],
            _ if ty.is_integer() => &["05", "+", "+06", "<4", "^7", "3"],
            _ => &["6", ">6", "^5"],
        };
        let options = *self.random.of(options);
        let value = format!("({}) ({})", self.name_of(&ty), self.expr(&ty, depth));
        format!("format (\"{{:{options}}}|\", {value})")
    }

    /// Returns a call with the result type `ty` on a collection that is in scope.
    fn collection_call(&mut self, ty: &Ty, depth: usize) -> Option<String> {
        let found =
            self.pick(|one| matches!(one.ty, Ty::List(_) | Ty::Set(_) | Ty::Bag(_) | Ty::Map(..)))?;
        let index = self.index();
        let mut calls = vec![(Ty::Boolean, "is_empty ()".to_owned())];
        let mut add = |ty: &Ty, call: &str| calls.push((ty.clone(), call.to_owned()));
        match &found.ty {
            Ty::List(of) => {
                add(&Ty::Int, &format!("index_of ({})", self.expr(of, depth)));
                add(&found.ty, &format!("slice ({index})"));
                add(&found.ty, &format!("slice ({index}, {})", self.index()));
                add(&found.ty, &format!("take ({index})"));
                if of.is_simple() {
                    add(&Ty::Text, "join (\"+\")");
                }
            }
            Ty::Set(of) => {
                add(of, "first ()");
                add(of, "last ()");
                add(&Ty::List(of.clone()), "elements ()");
                let other = self.variable(&found.ty).unwrap_or(found.name.clone());
                add(&Ty::Boolean, &format!("is_subset_of ({other})"));
                for name in ["union", "intersection", "difference"] {
                    add(&found.ty, &format!("{name} ({other})"));
                }
            }
            Ty::Bag(of) => add(&Ty::Int, &format!("count ({})", self.expr(of, depth))),
            Ty::Map(key, of) => {
                let (a, b) = (self.leaf_of_key(key), self.leaf_of_key(key));
                add(of, &format!("get ({a}, {})", self.expr(of, depth)));
                add(key, "first_key ()");
                add(key, "last_key ()");
                add(&found.ty, &format!("range ({a}, {b})"));
                add(&found.ty, &format!("range_from ({a})"));
                add(&found.ty, &format!("range_before ({a})"));
            }
            _ => {}
        }
        calls.retain(|(result, _)| result == ty);
        (!calls.is_empty()).then(|| format!("{}.{}", found.name, self.random.of(&calls).1))
    }

    /// Writes a statement that changes a whole list, or that mixes types in an assignment.
    pub fn library_statement(&mut self) {
        let found = self
            .changeable(|ty| matches!(ty, Ty::List(_) | Ty::Text | Ty::UnsignedLong | Ty::Decimal));
        let Some(found) = found else {
            return self.records();
        };
        let name = found.name;
        let choices = match &found.ty {
            Ty::List(of) if of.is_simple() => vec![
                format!("{name}.sort ();"),
                format!("if (length ({name}) > 0) {name}.append ({name}.pop_first ());"),
                format!("if (length ({name}) > 1) {name}[length ({name}) - 2] = {name}.pop ();"),
                format!(
                    "if (length ({name}) > 1) {name} = {name} + {name}.take ({name}.pop () == {name}.pop () ? 0 : 1);"
                ),
                format!("if (length ({name}) < 4) {name} += {name};"),
                format!("{name}.sort_by (x => length (to_string (x)), x => x);"),
                format!("{name}.remove_value ({});", self.expr(of, 1)),
            ],
            Ty::List(_) => vec![
                format!("{name}.reverse ();"),
                format!(
                    "if (length ({name}) < 5) {name}.append_all ({});",
                    self.leaf(&found.ty)
                ),
            ],
            Ty::Text => vec![format!(
                "if (length ({name}) < 30) {name} += {};",
                self.expr(&Ty::Char, 1)
            )],
            Ty::Decimal => vec![
                format!("{name} = 1_0.250;"),
                format!("{name} += {};", self.expr(&Ty::Decimal, 1)),
            ],
            _ => vec![format!(
                "{name} += -abs ((long) ({}));",
                self.expr(&Ty::Long, 1)
            )],
        };
        let line = self.random.of(&choices).clone();
        self.line(&line);
    }

    /// Writes statements that create, sort and print records.
    pub fn records(&mut self) {
        let [first, second] = &self.entry.clone()[..] else {
            return self.line(";");
        };
        let name = self.fresh("r");
        let entries: Vec<String> = (0..1 + self.random.below(3))
            .map(|_| {
                let (a, b) = (self.leaf(first), self.leaf(second));
                match self.random.below(4) {
                    0 => "new entry ()".to_owned(),
                    1 => format!(
                        "new entry ({a}, {b}, {})",
                        self.leaf(&Ty::List(Rc::new(Ty::Long)))
                    ),
                    _ => format!("new entry ({a}, {b})"),
                }
            })
            .collect();
        self.line(&format!("list<entry> {name} = [{}];", entries.join(", ")));
        self.line(&format!("{name}.sort_by (x => x->first, x => x->second);"));
        self.say("println", &format!("\"{{}}\", {name}"));
    }
}

//! Lowers expressions outside bodies: enumeration values, array lengths, and the initial values of
//! globals and attributes.

use std::collections::BTreeMap;

use cmsl_parser::{Diagnostic, Span, ast};

use super::Lower;
use super::constant::evaluation_error;
use crate::checker::{Checker, ClassPart, Facts, GlobalState, Scope};
use crate::codes::{names, types};
use crate::ir::{Body, ClassId, EnumId, Expr, FieldId, GlobalId, Literal, Type};

impl<'a> Checker<'a> {
    /// Lowers an expression outside a body, and converts it to `ty`.
    pub(super) fn lower_initialiser(
        &mut self,
        value: &'a ast::Expr,
        ty: Type,
        scope: Scope,
        note: &str,
    ) -> (Expr, Body, Facts) {
        self.value_of_member(value, ty, scope, note, None)
    }

    /// Like `lower_initialiser`. `class` is set if the expression is the initial value of an attribute.
    fn value_of_member(
        &mut self,
        value: &'a ast::Expr,
        ty: Type,
        scope: Scope,
        note: &str,
        class: Option<ClassId>,
    ) -> (Expr, Body, Facts) {
        let mut lower = Lower::new(self, scope, None);
        lower.initialised = class;
        let value = lower.expect(value, ty, note);
        let mut facts = std::mem::take(&mut lower.facts);
        facts.settle(&lower.fresh);
        super::record_creations(&value, &lower.checker.program, &mut facts);
        let body = Body {
            locals: std::mem::take(&mut lower.locals),
            ..Body::default()
        };
        (value, body, facts)
    }

    /// Computes the numeric value of every variant. A variant without an explicit value gets the
    /// previous value plus one.
    pub fn lower_enums(&mut self) {
        for index in 0..self.enum_sources.len() {
            let Some(&(item, scope)) = self.enum_sources.get(index) else {
                continue;
            };
            let mut next = 0i64;
            let mut seen: BTreeMap<i64, Span> = BTreeMap::new();
            for (position, value) in item.values.iter().enumerate() {
                if let Some(expr) = &value.value {
                    let note = "the number of an enumeration value";
                    let (number, ..) = self.lower_initialiser(expr, Type::Long, scope, note);
                    if let Some(Literal::Integer(number)) = self.constant(&number, note) {
                        next = i64::try_from(number).unwrap_or(next);
                    }
                }
                if let Some(&first) = seen.get(&next) {
                    let message = format!("the number {next} is used twice in this enumeration");
                    self.report(
                        Diagnostic::new(names::DUPLICATE_NAME, value.name.span, message)
                            .label(first, "first used here"),
                    );
                }
                seen.entry(next).or_insert(value.name.span);
                let item = self.program.enums.get_mut(EnumId::at(index).index());
                if let Some(variant) = item.and_then(|item| item.variants.get_mut(position)) {
                    variant.value = next;
                }
                next = next.saturating_add(1);
            }
        }
    }

    /// Lowers a global constant or variable, unless it is already lowered. Reports cyclic
    /// dependencies.
    pub fn ensure_global(&mut self, id: GlobalId) {
        let Some(source) = self.global_sources.get_mut(id.index()) else {
            return;
        };
        match source.state {
            GlobalState::Done => return,
            GlobalState::Lowering => {
                let name = &source.declarator.name;
                let message = format!("the value of `{name}` depends on itself");
                let diagnostic = Diagnostic::new(types::NOT_CONSTANT, name.span, message);
                source.state = GlobalState::Done;
                self.report(diagnostic);
                return;
            }
            GlobalState::Waiting if self.global_depth >= ast::NESTING_MAX => {
                let name = &source.declarator.name;
                let message = "the chain of dependencies between constants is too long";
                let diagnostic = Diagnostic::new(types::NOT_CONSTANT, name.span, message)
                    .help("write the value of one of them as a literal");
                source.state = GlobalState::Done;
                self.report(diagnostic);
                return;
            }
            GlobalState::Waiting => source.state = GlobalState::Lowering,
        }
        let source = *source;
        self.global_depth += 1;
        self.lower_global(id, source.declarator, source.scope);
        self.global_depth -= 1;
        if let Some(source) = self.global_sources.get_mut(id.index()) {
            source.state = GlobalState::Done;
        }
    }

    fn lower_global(&mut self, id: GlobalId, declarator: &'a ast::Declarator, scope: Scope) {
        let global = self.program.global(id);
        let (ty, is_const) = (global.ty, global.is_const);
        let length = self.fixed_length(declarator.size.as_ref(), scope);
        let lowered = declarator.value.as_ref().map(|value| {
            let note = format!("the value of `{}`", declarator.name);
            self.lower_initialiser(value, ty, scope, &note)
        });
        let mut known = None;
        if let Some((init, ..)) = &lowered {
            match self.evaluate(init) {
                Ok(value) => known = value,
                Err(fault) => {
                    self.report(evaluation_error(init.span, fault));
                }
            }
        }
        if is_const {
            match &lowered {
                None => {
                    let message = format!("the constant `{}` has no value", declarator.name);
                    self.report(Diagnostic::new(
                        types::NOT_CONSTANT,
                        declarator.span,
                        message,
                    ));
                }
                Some((init, _, facts)) => {
                    let pure = facts.globals.is_empty()
                        && facts.effects == crate::ir::Effects::default()
                        && facts.writes.is_empty()
                        && facts.calls.is_empty();
                    if known.is_none() && !pure && init.ty != Type::Poison {
                        let message = "a constant can only use literals, constants and operators";
                        let span = init.span;
                        self.report(Diagnostic::new(types::NOT_CONSTANT, span, message));
                    }
                }
            }
        }
        let Some(global) = self.program.globals.get_mut(id.index()) else {
            return;
        };
        global.length = length;
        if is_const {
            global.value = known;
        }
        if let Some((init, body, _)) = lowered {
            global.init = Some(init);
            global.body = body;
        }
    }

    fn fixed_length(&mut self, size: Option<&'a ast::Expr>, scope: Scope) -> Option<u64> {
        let (size, ..) = self.lower_initialiser(size?, Type::Long, scope, "the length of an array");
        let value = self.constant(&size, "the length of an array outside functions")?;
        let Literal::Integer(number) = value else {
            return None;
        };
        let length = u64::try_from(number).ok();
        if length.is_none() {
            let message = "the length of an array cannot be negative";
            self.report(Diagnostic::new(types::BAD_LENGTH, size.span, message));
        }
        length
    }

    /// Lowers lengths and initial values of attributes.
    pub fn lower_fields(&mut self) {
        for (id, size, scope) in std::mem::take(&mut self.old_lengths) {
            self.program.fields[id.index()].length = self.fixed_length(Some(size), scope);
        }
        for index in 0..self.field_sources.len() {
            let Some(&Some((_, declarator, scope))) = self.field_sources.get(index) else {
                continue;
            };
            let id = FieldId::at(index);
            let (ty, class) = (self.program.field(id).ty, self.program.field(id).class);
            let length = self.fixed_length(declarator.size.as_ref(), scope);
            let init = declarator.value.as_ref().map(|value| {
                let note = format!("the value of `{}`", declarator.name);
                let (init, _, facts) = self.value_of_member(value, ty, scope, &note, Some(class));
                self.add_class_facts(class, ClassPart::InitialValues, facts);
                init
            });
            let mut folded = init.clone();
            folded.iter_mut().for_each(|value| self.fold_default(value));
            if let Some(field) = self.program.fields.get_mut(index) {
                field.folded_init = folded;
                field.length = length;
                field.init = init;
            }
        }
    }

    /// Records the calls and effects (`facts`) of a class's initial values or invariants.
    pub fn add_class_facts(&mut self, class: crate::ir::ClassId, part: ClassPart, facts: Facts) {
        let of_part = self.class_facts.entry((class, part)).or_default();
        of_part.include(&facts);
        of_part.writes.extend(facts.writes);
        of_part.varying.extend(facts.varying);
        of_part.surroundings.extend(facts.surroundings);
    }
}

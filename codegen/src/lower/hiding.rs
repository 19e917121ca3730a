//! Warns of a loop variable that hides a variable which is used after the loop.
//!
//! Such code expects the loop to have changed the outer variable. The check follows the order of
//! the source, and an assignment to the outer variable ends it.

use cmsl_parser::{Diagnostic, Span, ast};

use super::Lower;
use crate::codes::types;
use crate::ir::{Expr, ExprKind, LocalId};

/// A variable that a finished loop has hidden, and that has not been assigned since.
#[derive(Clone, Copy)]
pub(super) struct Hidden {
    /// `None` for an attribute or a global variable.
    local: Option<LocalId>,
    loop_variable: Span,
}

impl<'a> Lower<'_, 'a> {
    /// Records the variables that `stmt` has hidden, if it is a loop. Call it after the statement.
    pub fn note_hiding(&mut self, stmt: &'a ast::Stmt) {
        let mut names = Vec::new();
        match &stmt.kind {
            ast::StmtKind::ForEvery(item) => names.push(&item.name),
            ast::StmtKind::ForIn(item) => {
                names.push(&item.name);
                names.extend(item.value.as_ref().map(|(_, name)| name));
            }
            ast::StmtKind::ForUnpack(item) => {
                names.extend(item.bindings.variables.iter().map(|(_, name)| name));
            }
            ast::StmtKind::For(item) => {
                if let Some(ast::StmtKind::Variables(it)) = item.initial.first().map(|it| &it.kind)
                {
                    names.extend(it.declarators.iter().map(|it| &it.name));
                }
            }
            _ => {}
        }
        // A variable with a type is evidently new, and often has the name of an attribute.
        let has_type = !matches!(stmt.kind, ast::StmtKind::ForEvery(_));
        for name in names {
            let (local, loop_variable) = (self.local(name.as_str()), name.span);
            if local.is_some() || !has_type {
                let hidden = Hidden {
                    local,
                    loop_variable,
                };
                self.hidden.insert(name.as_str(), hidden);
            }
        }
    }

    /// Warns if `value`, which `name` refers to, is a variable that a loop has hidden.
    pub fn check_hidden(&mut self, name: &ast::Name, value: &Expr) {
        let Some(&hidden) = self.hidden.get(name.as_str()) else {
            return;
        };
        let program = &self.checker.program;
        let declared = match (&value.kind, hidden.local) {
            (ExprKind::Local(id), Some(local)) if *id == local && !self.constants.contains(id) => {
                self.locals.get(id.index()).map(|local| local.span)
            }
            (ExprKind::Field(_, id), None) => Some(program.field(*id).span),
            (ExprKind::Global(id), None) if !program.global(*id).is_const => {
                Some(program.global(*id).span)
            }
            _ => None,
        };
        let Some(declared) = declared else {
            return;
        };
        self.hidden.remove(name.as_str());
        let message = format!("the loop before this has not changed this `{name}`");
        let label = format!("the loop declares another `{name}`");
        let mut warning = Diagnostic::new(types::HIDDEN_BY_LOOP, name.span, message)
            .label(hidden.loop_variable, label)
            .help(format!(
                "rename the loop's variable, or count with the outer one: `for ({name} = …; …; {name}++)`"
            ));
        if declared != Span::default() {
            warning = warning.label(declared, format!("this `{name}` is declared here"));
        }
        self.report(warning);
    }

    /// Lowers the target and then the value of `target = value;`, which does not read the target.
    pub fn overwriting<T>(
        &mut self,
        target: &'a ast::Expr,
        rest: impl FnOnce(&mut Self, Expr) -> T,
    ) -> T {
        let name = match &target.kind {
            ast::ExprKind::Path(path) => path.single().map(ast::Name::as_str),
            _ => None,
        };
        let is_hidden = |name: &&str| {
            let hidden = self.hidden.get(name);
            hidden.is_some_and(|hidden| hidden.local == self.local(name))
        };
        let name = name.filter(is_hidden);
        let hidden = name.and_then(|name| self.hidden.remove_entry(name));
        let target = self.value(target);
        self.hidden.extend(hidden);
        let outcome = rest(self, target);
        if let Some(name) = name {
            self.hidden.remove(name);
        }
        outcome
    }
}

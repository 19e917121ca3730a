//! Former names of classes and modules, declared with `was`.
//!
//! A renamed class keeps its oldest name in stored data and in messages, so that programs built
//! before the rename still understand it. That name is the last one of each list computed here.

use std::collections::{BTreeMap, BTreeSet};

use cmsl_parser::{Diagnostic, ast};

use crate::checker::Checker;
use crate::codes::classes::BAD_FORMER_NAME;
use crate::ir::{ClassId, ClassKind, ModuleId};
use crate::predefined::PREDEFINED_TYPES;

/// Maximum number of former names of a class or module, including those that result from renamed
/// enclosing modules.
const FORMER_NAMES_MAX: usize = 64;

impl<'a> Checker<'a> {
    /// Records the `was` clause of one declaration of a module. A module can be declared several
    /// times, and all declarations that have the clause must agree.
    pub(super) fn declare_former_module(&mut self, id: ModuleId, was: &'a [ast::FormerName]) {
        let Some(first) = was.first() else { return };
        let known = *self.former_modules.entry(id).or_insert(was);
        let text = |name: &ast::FormerName| (name.is_absolute, name.path.to_string());
        if !known.iter().map(text).eq(was.iter().map(text)) {
            let message = "another part of this module has different former names";
            let diagnostic = Diagnostic::new(BAD_FORMER_NAME, first.path.span, message);
            self.report(diagnostic.help("write `was` in one part only"));
        }
    }

    /// Computes the full former names of all modules and classes.
    pub fn resolve_former_names(&mut self) {
        // A module has a lower id than the modules inside it, so its former names are computed
        // before theirs.
        for id in (0..self.program.modules.len()).map(ModuleId::at) {
            let module = self.program.module(id);
            let (name, Some(parent)) = (module.name.clone(), module.parent) else {
                continue;
            };
            let was = self.former_modules.get(&id).copied().unwrap_or_default();
            let was = self.full_names(&name, parent, was);
            if let Some(module) = self.program.modules.get_mut(id.index()) {
                module.was = was;
            }
        }
        for id in self.program.own_classes().collect::<Vec<_>>() {
            let class = self.program.class(id);
            let (name, module) = (class.name.clone(), class.module);
            let source = self.class_sources.get(id.index());
            let was = source.and_then(|source| source.class);
            let was = self.full_names(&name, module, was.map_or(&[], |class| &class.was));
            if let Some(class) = self.class_mut(id) {
                class.was = was;
            }
        }
        self.check_former_names_are_free();
    }

    /// Returns all fully qualified names that an item in `module` may have had, with the oldest
    /// last.
    fn full_names(&mut self, name: &str, module: ModuleId, was: &[ast::FormerName]) -> Vec<String> {
        let parent = &self.program.module(module).was;
        let moved = |name: &str| -> Vec<String> {
            let names = parent.iter().map(|parent| format!("{parent}::{name}"));
            names.collect()
        };
        let mut names = moved(name);
        for former in was.iter().take(FORMER_NAMES_MAX + 1) {
            let path = former.path.to_string();
            if former.is_absolute {
                names.push(path);
            } else {
                names.push(self.program.qualified(&path, module));
                names.extend(moved(&path));
            }
        }
        // Remove duplicates, keeping the last occurrence of each name.
        let mut seen = BTreeSet::new();
        names.reverse();
        names.retain(|name| seen.insert(name.clone()));
        names.reverse();
        if let Some(first) = was.first().filter(|_| names.len() > FORMER_NAMES_MAX) {
            let message = format!("`{name}` has more than {FORMER_NAMES_MAX} former names");
            let diagnostic = Diagnostic::new(BAD_FORMER_NAME, first.path.span, message);
            self.report(diagnostic.help("keep only the names that occur in stored data"));
            names.clear();
        }
        names
    }

    /// Checks that each name in stored data identifies exactly one class.
    fn check_former_names_are_free(&mut self) {
        let program = &self.program;
        if program.classes.iter().all(|class| class.was.is_empty()) {
            return;
        }
        let all = (0..program.classes.len()).map(ClassId::at);
        let all = all.filter(|&id| program.class(id).kind != ClassKind::External);
        let mut owners: BTreeMap<String, ClassId> =
            all.map(|id| (program.class_name(id), id)).collect();
        let mut found = Vec::new();
        for id in program.own_classes() {
            let class = program.class(id);
            for name in &class.was {
                let owner = *owners.entry(name.clone()).or_insert(id);
                let is_stored_alike = |ty| program.stored_type(ty, None) == *name;
                let user = if PREDEFINED_TYPES.iter().any(|(_, ty)| is_stored_alike(*ty)) {
                    "a predefined type".to_owned()
                } else if owner != id {
                    format!("class `{}`", program.class_name(owner))
                } else {
                    continue;
                };
                let message = format!("the former name `{name}` also belongs to {user}");
                let help = "a stored name identifies one class: give the other one a new name";
                found.push(Diagnostic::new(BAD_FORMER_NAME, class.span, message).help(help));
            }
        }
        found.into_iter().for_each(|found| self.report(found));
    }

    /// Reports a `was` clause on a forward declaration or an `extern` class, where it is not
    /// allowed.
    pub(super) fn refuse_former_names(&mut self, class: &ast::Class) {
        if let Some(first) = class.was.first() {
            let message = "forward declarations and extern classes cannot have former names";
            let diagnostic = Diagnostic::new(BAD_FORMER_NAME, first.path.span, message);
            self.report(diagnostic.help("write `was` only where a CMSL class is defined"));
        }
    }
}

//! The methods that the stored timers and waiting calls of a server can run. An earlier version of the
//! program may have stored them, so any method counts whose arguments they could hold.

use std::collections::BTreeSet;

use super::{ClassId, Expr, MethodId, Program};

/// A method, called with a certain number of arguments.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct StoredTarget {
    pub method: MethodId,
    /// The remaining parameters get their default values.
    pub arguments: usize,
    pub is_public: bool,
    /// The signature without the remaining parameters.
    pub signature: String,
}

impl Program {
    /// Returns the default values of the last parameters. An override without any inherits them.
    #[must_use]
    pub fn default_values(&self, id: MethodId) -> &[Expr] {
        let declarations = std::iter::successors(Some(id), |&id| self.method(id).overrides);
        let mut defaults = declarations.map(|id| self.method(id).defaults.as_slice());
        defaults.find(|it| !it.is_empty()).unwrap_or_default()
    }

    /// Returns the signature of a method as calls name it, with only its first `count` parameters.
    #[must_use]
    pub fn called_signature(&self, id: MethodId, count: usize) -> String {
        let declarations = std::iter::successors(Some(id), |&id| self.method(id).overrides);
        let first = declarations.last().unwrap_or(id);
        let types = Vec::from_iter(
            self.parameters(first)
                .take(count)
                .map(|(_, ty)| self.called_type(ty)),
        );
        let method = self.method(first);
        format!(
            "{} {}({})",
            self.called_type(method.result),
            method.name,
            types.join(", ")
        )
    }

    /// Returns the targets of a server class. Those that need no default values come first.
    #[must_use]
    pub fn stored_targets(&self, class: ClassId) -> Vec<StoredTarget> {
        let public = self.public_methods(class).into_iter();
        let public = public.map(|id| (self.implementation(id, class), true));
        let all = self.ancestry(class).flat_map(|id| &self.class(id).methods);
        let mut targets = Vec::new();
        for (method, is_public) in public.chain(all.map(|&id| (id, false))) {
            let count = self.method(method).body.parameters;
            for arguments in count.saturating_sub(self.default_values(method).len())..=count {
                let mut passed = self.parameters(method).take(arguments);
                if is_public || passed.all(|(_, ty)| self.is_timer_argument(ty)) {
                    let signature = self.called_signature(method, arguments);
                    targets.push(StoredTarget {
                        method,
                        arguments,
                        is_public,
                        signature,
                    });
                }
            }
        }
        targets.sort_by_key(|it| it.arguments < self.method(it.method).body.parameters);
        let mut seen = BTreeSet::new();
        targets.retain(|it| seen.insert(it.signature.clone()));
        targets
    }
}

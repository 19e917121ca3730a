//! Compares the methods, constructors and parameters of the edited program with those of the
//! deployed version. A change can break "running programs": clients that were built from the
//! deployed version and still call the servers.

use super::deployed::{Compared, Deployed};
use super::{Call, constructors, methods};
use cmsl_codegen::check::stored::{MESSAGE_CHANGED, METHOD_CHANGED, PARAMETERS_MOVED};
use cmsl_codegen::ir::{ClassId, ClassKind};
use cmsl_parser::Diagnostic;
use cmsl_runtime::schema::{Method, moved_parameter};

impl Compared<'_> {
    /// Returns the diagnostics for the methods and constructors of the deployed class `old`, which
    /// corresponds to class `id` of the edited program.
    pub(super) fn calls(&self, old: &Deployed<'_>, id: ClassId) -> Vec<Diagnostic> {
        let mut found = self.compare(id, &old.class.methods, methods(self.program, id), signature);
        if self.program.class(id).kind == ClassKind::Server {
            let present = constructors(self.program, id);
            let show = |made: &Method| format!("{} ({})", made.name, made.parameters.join(", "));
            found.extend(self.compare(id, &old.class.constructors, present, show));
        }
        found
    }

    fn compare(
        &self,
        id: ClassId,
        deployed: &[Method],
        mut present: Vec<Call>,
        show: fn(&Method) -> String,
    ) -> Vec<Diagnostic> {
        let (mut found, mut lost) = (Vec::new(), Vec::new());
        for was in deployed {
            match present.iter().position(|is| is_same_call(&is.method, was)) {
                Some(place) => found.extend(self.moved(id, was, &present.remove(place))),
                None => lost.push(was),
            }
        }
        for was in lost {
            let place = present.iter().position(|is| is.method.name == was.name);
            let origin = self.origin(id, was);
            let class = self.program.class_name(origin);
            let had = format!("class `{class}` had `{}`", show(was));
            let (span, what) = match place.map(|place| present.remove(place)) {
                Some(is) => (
                    is.span,
                    format!("{had}, and now has `{}`", show(&is.method)),
                ),
                None => {
                    let what = format!("{had}, which has been removed");
                    (self.program.class(origin).span, what)
                }
            };
            let help = "keep it while programs that may call it are running";
            found.push(Diagnostic::new(METHOD_CHANGED, span, what).help(help));
        }
        found
    }

    /// Returns the topmost base class of `id` from which the method `was` has also been removed, or
    /// else `id` itself. The removal is reported for that class only, instead of for each derived
    /// class.
    fn origin(&self, id: ClassId, was: &Method) -> ClassId {
        let has_lost = |base: &ClassId| {
            let old = self.deployed.get(base).and_then(|at| self.classes.get(*at));
            let had =
                old.is_some_and(|old| old.class.methods.iter().any(|it| is_same_call(it, was)));
            let present = methods(self.program, *base);
            had && !present.iter().any(|is| is_same_call(&is.method, was))
        };
        let bases = self.program.ancestry(id).filter(has_lost);
        bases.last().unwrap_or(id)
    }

    /// Returns a warning if the parameters of a server's method or constructor were reordered.
    fn moved(&self, id: ClassId, was: &Method, is: &Call) -> Option<Diagnostic> {
        if self.program.class(id).kind != ClassKind::Server {
            return None;
        }
        let Method { name, names, .. } = &is.method;
        let moved = names.get(moved_parameter(&was.names, names)?)?;
        let what = format!(
            "parameter `{moved}` has moved: class `{}` had `{name} ({})`, and now has `{name} ({})`",
            self.program.class_name(is.class),
            was.names.join(", "),
            names.join(", "),
        );
        let help = "servers reject this call from programs built before the change; keep the order \
                    while such programs are running";
        Some(Diagnostic::new(PARAMETERS_MOVED, is.span, what).help(help))
    }

    /// Returns warnings for values removed from enumerations that are used in parameters.
    pub(super) fn enumerations(&self) -> Vec<Diagnostic> {
        let enums = self.program.enums.iter();
        let lost = enums.filter_map(|is| {
            let name = self.program.stored_enum_name(is);
            self.passed_as.get(&name)?;
            let was = self.schema.enums.iter().find(|was| was.name == name)?;
            let is_gone = |value: &&String| is.variants.iter().all(|one| one.name != **value);
            let value = was.values.iter().find(is_gone)?;
            let what = format!(
                "running programs may pass the value `{value}`, which has been removed from `{}`",
                is.name
            );
            let help = format!("keep `{value}` while such programs are running");
            Some(Diagnostic::new(MESSAGE_CHANGED, is.span, what).help(help))
        });
        lost.collect()
    }
}

/// Whether two declarations have the same name, result type and parameter types, so that a call
/// compiled for one reaches the other. Parameter names do not matter.
pub(super) fn is_same_call(one: &Method, other: &Method) -> bool {
    one.name == other.name && one.result == other.result && one.parameters == other.parameters
}

fn signature(method: &Method) -> String {
    let (result, name) = (&method.result, &method.name);
    format!("{result} {name} ({})", method.parameters.join(", "))
}

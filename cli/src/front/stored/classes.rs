//! Compares a class of the edited program, as a whole, with the deployed version: its name, whether
//! it is a server class, its protocols, its base classes and its invariants.

use super::deployed::{Compared, Deployed};
use cmsl_codegen::check::stored::{
    BASE_GONE, CLASS_GONE, INVARIANT_NEW, MESSAGE_CHANGED, PROTOCOL_UNFIT, SERVER_GONE,
};
use cmsl_codegen::ir::{Cells, ClassId, ClassKind};
use cmsl_parser::Diagnostic;

impl Compared<'_> {
    /// Returns the diagnostics for the deployed class `old`, which corresponds to class `id` of the
    /// edited program.
    pub(super) fn class(&self, old: &Deployed<'_>, id: ClassId) -> Vec<Diagnostic> {
        let mut found = self.lost_bases(old, id);
        found.extend(self.new_invariants(old, id));
        let mut protocols = old.class.protocols.iter();
        found.extend(protocols.find_map(|protocol| self.broken_rule(protocol, id)));
        let (class, name) = (self.program.class(id), self.program.class_name(id));
        if class.kind != ClassKind::Server && self.was_server(old) {
            let what = format!("`{name}` was a server class, and servers of it may exist");
            let help = format!("write `server class {}` again", class.name);
            found.push(Diagnostic::new(SERVER_GONE, class.span, what).help(help));
        }
        let sent_as = self.program.stored_class_name(id);
        let is_known = sent_as == old.class.name || old.class.was.contains(&sent_as);
        if !is_known && (old.is_result || self.was_server(old)) {
            let before = old.class.stored_name();
            let what = format!(
                "running programs expect class `{name}` under the name `{before}`, but it is now \
                 sent as `{sent_as}`"
            );
            let help = format!("put `::{before}` last in the `was` clause of the class");
            found.push(Diagnostic::new(MESSAGE_CHANGED, class.span, what).help(help));
        }
        found
    }

    /// Returns an error if existing servers with this protocol cannot run the edited class.
    fn broken_rule(&self, protocol: &str, id: ClassId) -> Option<Diagnostic> {
        let (class, name) = (self.program.class(id), self.program.class_name(id));
        let is_byzantine = matches!(protocol, "bft" | "backoff");
        let all_execute = is_byzantine || matches!(protocol, "logical" | "timed");
        let (span, reason) = match class.cells.as_ref()? {
            Cells::Impossible(it) if protocol == "register" => (it.span, it.message.clone()),
            _ if protocol == "backoff" && class.calls_servers => {
                (class.span, "it uses other servers".to_owned())
            }
            _ if protocol == "backoff"
                && let Some(it) = self.program.migration_in_state(id) =>
            {
                (
                    it.span,
                    format!("its state has the migration `{}`", it.name),
                )
            }
            _ if all_execute && (class.calls_rust || class.holds_rust) => {
                (class.span, "it uses `extern` code or objects".to_owned())
            }
            _ if is_byzantine => (class.span, format!("it calls `{}`", class.host_function?)),
            _ => return None,
        };
        let what =
            format!("servers of `{name}` may exist with `protocol {protocol}`, but {reason}");
        let help = "a server keeps its protocol: undo this change, or make it in a new class";
        Some(Diagnostic::new(PROTOCOL_UNFIT, span, what).help(help))
    }

    fn lost_bases(&self, old: &Deployed<'_>, id: ClassId) -> Vec<Diagnostic> {
        let lost = old.bases.iter().filter_map(|&stored| {
            let base = *self.present.get(stored)?;
            if self.program.derives_from(id, base) {
                return None;
            }
            let (code, how) = if old.class.is_stored && self.stored_as.contains(stored) {
                (BASE_GONE, "its objects may be stored")
            } else if old.is_argument && self.passed_as.contains(stored) {
                (MESSAGE_CHANGED, "running programs may send its objects")
            } else {
                return None;
            };
            let (name, base) = (self.program.class_name(id), self.program.class_name(base));
            let what =
                format!("class `{name}` no longer derives from `{base}`, and {how} as `{base}`");
            let said = Diagnostic::new(code, self.program.class(id).span, what);
            Some(said.help(format!("derive it from `{base}` again")))
        });
        lost.collect()
    }

    fn new_invariants(&self, old: &Deployed<'_>, id: ClassId) -> Vec<Diagnostic> {
        if !self.schema.is_complete || !old.has_objects() {
            return Vec::new();
        }
        let known = &old.class.invariants;
        let all = self.program.invariants(id);
        let new = all.filter(|(.., hash)| known.iter().all(|known| known.hash != *hash));
        let new = new.map(|(owner, condition, _)| {
            let what = format!(
                "the invariant `{}` of class `{}` is new or changed, and existing objects may violate it",
                condition.text,
                self.program.class_name(owner),
            );
            let help = "make sure that they satisfy it, or methods that change them will raise \
                        `invariant_failed`";
            Diagnostic::new(INVARIANT_NEW, condition.span, what).help(help)
        });
        new.collect()
    }

    /// Returns the diagnostic for a removed class, unless the removal is harmless. The diagnostic
    /// points to a new class that may be the same one renamed, or else to the start of the program.
    pub(super) fn class_gone(&self, old: &Deployed<'_>) -> Option<Diagnostic> {
        let name = old.class.stored_name();
        let successor = self.successor(old);
        let is_raised = old.bases.contains("exception")
            && successor.is_some_and(|id| self.raised.contains(&id));
        let (code, how) = if old.class.is_stored {
            (CLASS_GONE, "was stored")
        } else if successor.is_some() && (old.is_argument || old.is_result || is_raised) {
            (MESSAGE_CHANGED, "is exchanged with running programs")
        } else if old.is_argument && old.bases.iter().any(|it| self.passed_as.contains(*it)) {
            (MESSAGE_CHANGED, "may be sent by running programs")
        } else {
            return None;
        };
        let what = format!("class `{name}` {how}, but this program has no class of that name");
        let Some(id) = successor else {
            let help = format!("declare it again, or write `was {name}` after its new name");
            return Some(Diagnostic::new(code, self.start_of_program()?, what).help(help));
        };
        let class = self.program.class(id);
        let short = name.rsplit("::").next().unwrap_or(name);
        let former = match self.program.qualified(short, class.module) == name {
            true => short.to_owned(),
            false => format!("::{name}"),
        };
        let mut help = format!("write `class {} was {former}`", class.name);
        if short == class.name && short != name {
            help.push_str(", or `was` after the name of its module");
        }
        Some(Diagnostic::new(code, class.span, what).help(help))
    }

    /// Returns a new class with the same unqualified name or the same attributes as `old`.
    fn successor(&self, old: &Deployed<'_>) -> Option<ClassId> {
        let new = || {
            let own = self.program.own_classes();
            own.filter(|id| !self.deployed.contains_key(id))
        };
        let short = old.class.name.rsplit("::").next();
        let has_attributes = |id: &ClassId| {
            let fields = self.fields_of(*id).into_iter();
            let names = fields.map(|id| &self.program.field(id).name);
            names.eq(old.class.attributes.iter().map(|one| &one.name))
        };
        let namesake = new().find(|id| Some(self.program.class(*id).name.as_str()) == short);
        namesake.or_else(|| new().find(has_attributes))
    }
}

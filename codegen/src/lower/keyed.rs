//! Lowers the creation of keyed servers, and the operations on `keyed<T>`.

use cmsl_parser::{Diagnostic, Span, ast};

use super::{Lower, typed};
use crate::codes::servers;
use crate::ir::{
    Builtin, ClassId, Expr, ExprKind, FaultModel, Literal, Protocol, Rust, ServerCreation, Type,
};

/// These limits equal those of the runtime.
const PARTITIONS_MAX: i128 = 4096;
const KEY_BYTES_MAX: usize = 1024;

impl<'a> Lower<'_, 'a> {
    /// `server[key]`
    pub fn key_of(&mut self, server: Expr, class: ClassId, key: &'a ast::Expr, span: Span) -> Expr {
        let key = self.value(key);
        let reported = self.checker.diagnostics.len();
        let has_text = key.ty.is_integer() || matches!(key.ty, Type::Tuple(_));
        let key = self.convert(key, Type::String, "a key");
        if let Some(mismatch) = self
            .checker
            .diagnostics
            .get_mut(reported)
            .filter(|_| has_text)
        {
            mismatch.help = Some("a key is a string: write `to_string (…)`".to_owned());
        }
        if let Ok(Some(Literal::String(text))) = self.checker.evaluate(&key)
            && !(1..=KEY_BYTES_MAX).contains(&text.len())
        {
            let message = format!("a key cannot have {} bytes", text.len());
            self.report(
                Diagnostic::new(servers::BAD_KEYED, key.span, message)
                    .help(format!("use a string of 1 to {KEY_BYTES_MAX} bytes")),
            );
        }
        let kind = ExprKind::Builtin(Builtin::KeyOf, vec![server, key]);
        typed(kind, Type::Class(class), span)
    }

    /// Checks the properties of a `server` expression that has `partitions`.
    pub fn check_keyed_creation(
        &mut self,
        creation: &ServerCreation,
        properties: &[ast::Property],
    ) {
        let Some(partitions) = &creation.partitions else {
            return;
        };
        self.checker.note_keyed(creation.class, partitions.span);
        if let Some(class) = self.checker.class_mut(creation.class) {
            class.key_constructors.insert(creation.constructor);
        }
        let count = self.property_constant(Some(partitions));
        if let Some(count) = count.filter(|it| !(1..=PARTITIONS_MAX).contains(it)) {
            let message = format!("a keyed server cannot have {count} partitions");
            let help = format!(
                "choose from 1 to {PARTITIONS_MAX}: about one for each core of the largest cluster that you plan"
            );
            self.report(
                Diagnostic::new(servers::PROPERTY_RANGE, partitions.span, message).help(help),
            );
        }
        let array = creation.size.as_ref().map(|size| {
            let help = "remove the size, and use a key for each element";
            (size.span, "be an array".to_owned(), help)
        });
        let conflicts = properties.iter().filter_map(|property| {
            let (what, help) = match (&property.kind, creation.protocol) {
                (ast::PropertyKind::Disjoint, _) => (
                    "be `disjoint`".to_owned(),
                    "remove it: the partitions are always spread over the hosts",
                ),
                (ast::PropertyKind::Model(_), _) if creation.model == FaultModel::Byzantine => {
                    ("have `model byzantine`".to_owned(), "write `model crash`")
                }
                (ast::PropertyKind::Protocol(_), Some(it)) if it != Protocol::Executive => (
                    format!("have `protocol {}`", it.name()),
                    "remove `protocol`",
                ),
                _ => return None,
            };
            Some((property.span, what, help))
        });
        for (span, what, help) in array.into_iter().chain(conflicts) {
            let message = format!("a keyed server cannot {what}");
            self.report(
                Diagnostic::new(servers::BAD_KEYED, span, message)
                    .label(partitions.span, "this makes the server keyed")
                    .help(help),
            );
        }
    }
}

/// Converts a `keyed<T>` to a reference to all its partitions. Returns any other value unchanged.
pub(super) fn as_servers(value: Expr) -> Expr {
    let (Type::Keyed(class), span) = (value.ty, value.span) else {
        return value;
    };
    let kind = ExprKind::Builtin(Builtin::Method(Rust("partitions()")), vec![value]);
    typed(kind, Type::Class(class), span)
}

//! Fingerprints of invariants, used to detect the invariants that an edit has added or changed.
//!
//! A fingerprint covers the condition and the functions, methods and constants that it uses. A
//! method includes its overrides, since a call may run any of them. Attributes and classes are
//! hashed under their oldest names, so that renaming them with `was` does not change the
//! fingerprint.

use cmsl_parser::{Span, ast};

use super::Hash;
use super::graph::{Node, transitive_hashes};
use super::tokens::{Text, spans_of};
use crate::checker::Checker;
use crate::index::Entity;
use crate::ir::{ClassId, MethodId, Program};

/// Returns, for each class, the fingerprints of [`Program::invariants`] in order.
pub(super) fn of_classes(checker: &Checker<'_>, text: &Text<'_>) -> Vec<Vec<u64>> {
    let program = &checker.program;
    let graph = Graph { program, text };
    let methods = checker.method_sources.iter();
    let code = methods.chain(&checker.function_sources);
    let mut nodes: Vec<Node> = code.map(|source| graph.node(spans_of(source))).collect();
    for (index, method) in program.methods.iter().enumerate() {
        if let Some(base) = method.overrides.and_then(|id| nodes.get_mut(id.index())) {
            base.uses.push(index);
        }
    }
    let globals = checker.global_sources.iter();
    nodes.extend(globals.map(|source| graph.node([source.declarator.span])));
    let hashes = transitive_hashes(nodes);
    let conditions = checker.class_sources.iter().map(|source| {
        let members = source.class.and_then(|class| class.members.as_ref());
        let members = members.into_iter().flatten();
        let members = members.filter(|member| matches!(member.kind, ast::MemberKind::Invariant(_)));
        members.map(|member| graph.node([member.span])).collect()
    });
    let conditions: Vec<Vec<Node>> = conditions.collect();
    let of_class = |class: ClassId| {
        let declared = program.ancestry(class);
        let declared = declared.filter_map(|id| conditions.get(id.index()));
        let fingerprints = declared.flatten().map(|condition| {
            let used = condition.uses.iter();
            // The condition may call a method on another object or on `this`. To cover a call on
            // `this`, also hash the override that runs for objects of `class`.
            let used = used.flat_map(|&node| [node, graph.overridden(node, class)]);
            let used = used.filter_map(|node| hashes.get(node));
            let mut hash = condition.hash;
            hash.set(used.copied().collect());
            hash.finish()
        });
        fingerprints.collect()
    };
    let classes = (0..program.classes.len()).map(ClassId::at);
    classes.map(of_class).collect()
}

/// Builds the nodes, which are numbered in the order methods, functions, constants.
struct Graph<'a> {
    program: &'a Program,
    text: &'a Text<'a>,
}

impl Graph<'_> {
    fn node(&self, spans: impl IntoIterator<Item = Span>) -> Node {
        let functions = self.program.methods.len();
        let globals = functions + self.program.functions.len();
        let (mut hash, mut uses) = (Hash::default(), Vec::new());
        for token in spans.into_iter().flat_map(|span| self.text.tokens(span)) {
            match token.entity {
                // Qualifiers are left out, because modules can be renamed.
                Some(Entity::Module(_)) => continue,
                None if token.text == ":" => continue,
                Some(Entity::Class(id)) => hash.text(&self.program.stored_class_name(id)),
                Some(Entity::Field(id)) => hash.text(self.program.oldest_field_name(id)),
                _ => hash.text(token.text),
            }
            uses.extend(match token.entity {
                Some(Entity::Method(id)) => Some(id.index()),
                Some(Entity::Function(id)) => Some(functions + id.index()),
                Some(Entity::Global(id)) => Some(globals + id.index()),
                _ => None,
            });
        }
        Node { hash, uses }
    }

    /// If `node` is a method, returns the node of the override that runs for objects of `class`.
    /// Returns any other node unchanged.
    fn overridden(&self, node: usize, class: ClassId) -> usize {
        if node >= self.program.methods.len() {
            return node;
        }
        (self.program.implementation(MethodId::at(node), class)).index()
    }
}

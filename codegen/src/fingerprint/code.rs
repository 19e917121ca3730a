//! Computes the fingerprint of a class's code, a hash of its declaration and of all declarations
//! that it uses, directly or indirectly.
//!
//! The hash is computed over a graph with a node for each declaration and an edge for each use. A
//! class has two nodes. One represents the class itself with its bases. The other, its *family*,
//! adds all derived classes, since a reference may point to an object of any of them.

use cmsl_parser::{Span, ast};

use super::Hash;
use super::graph::{Node, transitive_hashes};
use super::tokens::{Text, Token, span_of, spans_of};
use crate::checker::{Checker, Source};
use crate::index::Entity;
use crate::ir::{ClassId, ClassKind, ModuleId, Program};

/// Returns the fingerprints of all classes, in the order of their ids.
pub(super) fn of_classes(checker: &Checker<'_>, text: &Text<'_>) -> Vec<u64> {
    let program = &checker.program;
    let graph = Graph::new(checker, text);
    let classes = || (0..program.classes.len()).map(ClassId::at);
    let mut nodes: Vec<Node> = classes().map(|id| graph.class(id)).collect();
    nodes.extend(classes().map(|id| graph.family(id)));
    let functions = program.functions.iter().zip(&checker.function_sources);
    nodes.extend(
        functions.map(|(item, source)| graph.item(&item.name, item.module, spans_of(source))),
    );
    let globals = program.globals.iter().zip(&checker.global_sources);
    nodes.extend(globals.map(|(item, source)| {
        let spans = [source.variables.ty.span, source.declarator.span];
        let spans = source.variables.constant.into_iter().chain(spans);
        graph.item(&item.name, item.module, spans)
    }));
    nodes.extend(program.enums.iter().map(|item| {
        let mut node = graph.item(&item.name, item.module, []);
        for variant in &item.variants {
            node.hash.text(&variant.name);
            node.hash.number(variant.value.cast_unsigned());
        }
        if was_misordered(&Vec::from_iter(item.variants.iter().map(|it| it.value))) {
            node.hash.text("ordered by number");
        }
        node
    }));
    let typedefs = program.typedefs.iter().zip(&checker.typedef_sources);
    nodes.extend(
        typedefs.map(|(item, (source, ..))| graph.item(&item.name, item.module, [source.ty.span])),
    );
    let mut hashes = transitive_hashes(nodes);
    hashes.truncate(program.classes.len());
    hashes
}

/// Whether release 0.3.0 gave an enum with these numbers another order. It took a number that equals its position
/// for the previous one plus 1. Such code behaves differently now, so it must not replay that release's calls.
fn was_misordered(numbers: &[i64]) -> bool {
    let mut ranks: Vec<(i128, i64)> = Vec::new();
    for (&number, position) in numbers.iter().zip(0..) {
        let next = ranks.last().map_or(0, |(rank, _)| rank + 1);
        ranks.push((
            if number == position {
                next
            } else {
                number.into()
            },
            number,
        ));
    }
    ranks.sort_unstable();
    !ranks.is_sorted_by_key(|(_, number)| number)
}

/// Builds the nodes. Classes come first; each `usize` field is the index of the first node of that
/// kind.
struct Graph<'a> {
    checker: &'a Checker<'a>,
    program: &'a Program,
    text: &'a Text<'a>,
    families: usize,
    functions: usize,
    globals: usize,
    enums: usize,
    typedefs: usize,
}

impl<'a> Graph<'a> {
    fn new(checker: &'a Checker<'a>, text: &'a Text<'a>) -> Self {
        let program = &checker.program;
        let families = program.classes.len();
        let functions = 2 * families;
        let globals = functions + program.functions.len();
        let enums = globals + program.globals.len();
        Self {
            checker,
            program,
            text,
            families,
            functions,
            globals,
            enums,
            typedefs: enums + program.enums.len(),
        }
    }

    fn item(&self, name: &str, module: ModuleId, spans: impl IntoIterator<Item = Span>) -> Node {
        let mut node = Node::default();
        node.hash.text(&self.program.qualified(name, module));
        for span in spans {
            self.add(span, &mut node.hash, &mut node.uses);
        }
        node
    }

    fn class(&self, id: ClassId) -> Node {
        let class = self.program.class(id);
        let mut node = self.item(&class.name, class.module, []);
        node.hash.text(match class.kind {
            ClassKind::Ordinary => "class",
            ClassKind::Server => "server",
            ClassKind::External => "extern",
            // A release may add or rearrange predefined classes, so only the name counts.
            ClassKind::Predefined(_) => return node,
        });
        class.was.iter().for_each(|name| node.hash.text(name));
        if let Some(base) = class.base {
            node.uses.push(base.index());
            let base = self.program.class(base);
            (node.hash).text(&self.program.qualified(&base.name, base.module));
        }
        let source = self.checker.class_sources.get(id.index());
        let members = source.and_then(|source| source.class?.members.as_ref());
        // The order of attributes and invariants matters; that of methods does not.
        let mut functions = Vec::new();
        for member in members.into_iter().flatten() {
            let mut hash = Hash::default();
            hash.number(u64::from(member.access == ast::Access::Public));
            self.add(member.span, &mut hash, &mut node.uses);
            match member.kind.function() {
                Some(_) => functions.push(hash.finish()),
                None => node.hash.number(hash.finish()),
            }
        }
        for definition in self.sources_of(id).filter_map(|source| source.definition) {
            let mut hash = Hash::default();
            self.add(span_of(definition), &mut hash, &mut node.uses);
            functions.push(hash.finish());
        }
        node.hash.set(functions);
        class
            .migrations
            .iter()
            .for_each(|it| node.hash.text(&it.name));
        node
    }

    /// Returns the syntax of the methods and constructors of a class.
    fn sources_of(&self, id: ClassId) -> impl Iterator<Item = Source<'a>> {
        let (class, checker) = (self.program.class(id), self.checker);
        let methods = class.methods.iter();
        let methods = methods.filter_map(|id| checker.method_sources.get(id.index()).copied());
        let constructors = class.constructors.iter();
        methods.chain(constructors.map(|&id| checker.constructor_source(id)))
    }

    fn family(&self, id: ClassId) -> Node {
        let mut node = Node::default();
        node.uses.push(id.index());
        let mut derived = self.program.class(id).derived.clone();
        while let Some(id) = derived.pop() {
            let class = self.program.class(id);
            match class.kind {
                ClassKind::Predefined(_) => derived.extend(&class.derived),
                ClassKind::Ordinary | ClassKind::Server | ClassKind::External => {
                    node.uses.push(self.families + id.index());
                }
            }
        }
        node
    }

    /// Adds the tokens of a span to a hash, and the nodes that they name to a list. The full name
    /// of each such node is hashed as well, because `using` can change the meaning of a token.
    fn add(&self, span: Span, hash: &mut Hash, uses: &mut Vec<usize>) {
        let tokens = self.text.tokens(span);
        for (position, token) in tokens.iter().enumerate() {
            hash.text(token.text);
            let Some((mut node, name, module)) = token.entity.and_then(|it| self.target(it)) else {
                continue;
            };
            if node < self.families && !names_one_class(&tokens, position) {
                node += self.families;
            }
            hash.text(&self.program.qualified(name, module));
            uses.push(node);
        }
    }

    /// Returns the node, name and module of a declaration. Attributes and methods have no nodes.
    /// Code can use them only through a value whose class is named somewhere, and the node of that
    /// class covers them.
    fn target(&self, entity: Entity) -> Option<(usize, &'a str, ModuleId)> {
        let program = self.program;
        Some(match entity {
            Entity::Class(id) => {
                let item = program.class(id);
                (id.index(), &item.name, item.module)
            }
            Entity::Function(id) => {
                let item = program.function(id);
                (self.functions + id.index(), &item.name, item.module)
            }
            Entity::Global(id) => {
                let item = program.global(id);
                (self.globals + id.index(), &item.name, item.module)
            }
            Entity::Enum(id) | Entity::Variant(id, _) => {
                let item = program.enumeration(id);
                (self.enums + id.index(), &item.name, item.module)
            }
            Entity::Typedef(index) => {
                let item = program.typedefs.get(index)?;
                (self.typedefs + index, &item.name, item.module)
            }
            Entity::Module(_)
            | Entity::Field(_)
            | Entity::Method(_)
            | Entity::Local(_)
            | Entity::Predefined(_) => return None,
        })
    }
}

/// Whether the class name at this position means exactly that class, so that its derived classes
/// need not be hashed. This holds for `new c`, `server c`, `c (…)` and `c::member`. It also holds
/// for `catch (c e)`, because the code that creates the exception names its class.
fn names_one_class(tokens: &[Token<'_>], position: usize) -> bool {
    let text = |position: Option<usize>| Some(tokens.get(position?)?.text);
    let before = |start: usize, distance: usize| text(start.checked_sub(distance));
    let mut start = position;
    while start >= 3 && [before(start, 1), before(start, 2)] == [Some(":"); 2] {
        start -= 3;
    }
    matches!(
        (text(Some(position + 1)), text(Some(position + 2))),
        (Some("("), _) | (Some(":"), Some(":"))
    ) || matches!(
        (before(start, 2), before(start, 1)),
        (_, Some("new" | "server")) | (Some("catch"), Some("("))
    )
}

#[cfg(test)]
mod tests {
    #[test]
    fn only_enums_whose_order_was_wrong_get_a_new_fingerprint() {
        let numbers: [&[i64]; 5] = [&[0, 1, 2], &[5, 6, 3], &[-7, 1, 9], &[5, 1], &[-7, 1, -3]];
        let expected = [false, false, false, true, true];
        assert_eq!(numbers.map(super::was_misordered), expected);
    }
}

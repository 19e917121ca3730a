//! Marks tokens with their grammatical role, such as the `<` that opens type arguments or the `:`
//! that ends a label. The formatter needs these marks where the text of a token does not determine
//! its layout.

use std::collections::BTreeMap;

use super::bodies::{BareBody, bare_bodies};
use super::field;
use crate::ast::File;
use crate::parse::{Node, Rule};

/// A role of a token that affects the layout.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Mark {
    /// A binary operator and its precedence class. Higher values bind more tightly.
    Binary(u8),
    Assign,
    Prefix,
    Postfix,
    /// `<`, `>` or `>>` around a type's arguments.
    Generic,
    /// The `)` of a cast.
    CastEnd,
    /// The `(` of an expression in parentheses, of a tuple, or of the variables that unpack one.
    Group,
    /// `case` or `default`.
    Label,
    /// The `:` that ends a `case` or `default` label.
    LabelEnd,
    /// `public` or `private`.
    Access,
    /// The `:` after `public` or `private`.
    AccessEnd,
    /// The opening bracket of a collection literal.
    Literal,
    /// Its closing bracket.
    LiteralEnd,
    /// The `:` between a key and its value.
    KeyEnd,
    /// `pre`, `post` or `when`.
    Contract,
    /// The name of a property in a `server` expression, such as `tolerance`.
    Property,
    /// The `{` of a statement block.
    Block,
    /// The `{` of an enum.
    Values,
    /// The `{` of a `switch`.
    Sections,
    /// The `while` after the body of a `do`.
    DoWhile,
}

/// The marks of a file, keyed by token offset.
pub(super) struct Marks {
    marks: BTreeMap<usize, Mark>,
    /// Replacements for `attribute` and `relation` keywords.
    words: BTreeMap<usize, &'static str>,
    bodies: BTreeMap<usize, BareBody>,
}

impl Marks {
    pub fn new(text: &str, nodes: &[Node], tree: &File, imported: &[File]) -> Self {
        let mut marks = BTreeMap::new();
        for (index, node) in nodes.iter().enumerate() {
            let (start, end) = (node.start(), node.end());
            let piece = text.get(start..end).unwrap_or_default();
            match node.rule() {
                Rule::binary_op => {
                    marks.insert(start, Mark::Binary(precedence(piece)));
                }
                Rule::assign_op => {
                    marks.insert(start, Mark::Assign);
                }
                Rule::prefix_op | Rule::root_mark => {
                    marks.insert(start, Mark::Prefix);
                }
                Rule::postfix_op => {
                    marks.insert(start, Mark::Postfix);
                }
                Rule::cast => {
                    marks.insert(end - 1, Mark::CastEnd);
                }
                Rule::collection => {
                    marks.insert(start, Mark::Literal);
                    marks.insert(end - 1, Mark::LiteralEnd);
                }
                Rule::group | Rule::bindings => {
                    marks.insert(start, Mark::Group);
                }
                Rule::entry => {
                    marks.insert(start, Mark::KeyEnd);
                }
                Rule::label => {
                    marks.insert(start, Mark::Label);
                    marks.insert(end - 1, Mark::LabelEnd);
                }
                Rule::access => {
                    marks.insert(start, Mark::Access);
                    marks.insert(end - 1, Mark::AccessEnd);
                }
                Rule::contract => {
                    marks.insert(start, Mark::Contract);
                }
                Rule::property => {
                    marks.insert(start, Mark::Property);
                }
                Rule::block => {
                    marks.insert(start, Mark::Block);
                }
                Rule::generic | Rule::find => generics(&mut marks, nodes, index, text),
                Rule::enum_item | Rule::switch_statement => {
                    let (from, mark) = if node.rule() == Rule::enum_item {
                        (child_end(nodes, index, 1), Mark::Values)
                    } else {
                        (child_end(nodes, index, 0), Mark::Sections)
                    };
                    mark_next(&mut marks, text, from, '{', mark);
                }
                Rule::do_statement => {
                    let from = child_end(nodes, index, 1);
                    mark_next(&mut marks, text, from, 'w', Mark::DoWhile);
                }
                _ => {}
            }
        }
        let words = field::words(tree, imported);
        let bodies = bare_bodies(nodes);
        Self {
            marks,
            words,
            bodies,
        }
    }

    /// Returns the body without braces that begins with this token, if any.
    pub fn body(&self, start: usize) -> Option<BareBody> {
        self.bodies.get(&start).copied()
    }

    pub fn get(&self, start: usize) -> Option<Mark> {
        self.marks.get(&start).copied()
    }

    pub fn word(&self, start: usize) -> Option<&'static str> {
        self.words.get(&start).copied()
    }
}

fn precedence(operator: &str) -> u8 {
    match operator.trim_end() {
        "||" | "&&" => 1,
        "==" | "!=" | "<" | "<=" | ">" | ">=" => 2,
        "*" | "/" | "%" => 4,
        _ => 3,
    }
}

/// Returns the end offset of child `number` (zero-based) of the node at index `parent`.
fn child_end(nodes: &[Node], parent: usize, number: usize) -> usize {
    let mut at = parent + 1;
    for _ in 0..number {
        at = nodes.get(at).map_or(at, Node::after);
    }
    nodes.get(at).map_or(0, Node::end)
}

/// Marks the next token after offset `from` if it starts with `first`. Skips whitespace, comments
/// and closing parentheses.
fn mark_next(marks: &mut BTreeMap<usize, Mark>, text: &str, from: usize, first: char, mark: Mark) {
    let mut at = crate::parse::skip_blank(text, from);
    // Skip the `)` of a condition.
    while text.get(at..).is_some_and(|rest| rest.starts_with(')')) {
        at = crate::parse::skip_blank(text, at + 1);
    }
    if text.get(at..).is_some_and(|rest| rest.starts_with(first)) {
        marks.insert(at, mark);
    }
}

/// Marks the angle brackets of a generic type or of `find<…>`.
fn generics(marks: &mut BTreeMap<usize, Mark>, nodes: &[Node], index: usize, text: &str) {
    let Some(node) = nodes.get(index) else {
        return;
    };
    let is_find = node.rule() == Rule::find;
    let open = if is_find {
        node.start() + "find".len()
    } else {
        child_end(nodes, index, 0)
    };
    let open = crate::parse::skip_blank(text, open);
    let close = if is_find {
        crate::parse::skip_blank(text, child_end(nodes, index, 0))
    } else {
        node.end() - 1
    };
    marks.insert(open, Mark::Generic);
    marks.insert(close, Mark::Generic);
}

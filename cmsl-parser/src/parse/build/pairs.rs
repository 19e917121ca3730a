//! A flat copy of pest's parse tree. A *pair* is pest's term for one match of a grammar rule.
//!
//! pest's own pairs are reference-counted and count their children on every access, whereas these
//! are cheap `Copy` handles. The nodes are stored in pre-order, and each records where its
//! descendants end.
//!
//! The grammar parses the *squeezed* text, which is the source without comments and unneeded
//! whitespace. Each node therefore has offsets in both texts.

use std::ops::Range;

use pest::Token;
use pest::iterators::Pairs;

use crate::parse::grammar::Rule;
use crate::parse::squeeze::Squeezed;

/// All pairs of a parse, in pre-order.
pub struct Nodes<'a> {
    text: &'a str,
    nodes: Vec<Node>,
}

/// The stored data of one pair.
pub struct Node {
    rule: Rule,
    /// Start and end offsets in the squeezed text, excluding a trailing space.
    squeezed: (u32, u32),
    /// Start and end offsets in the source.
    original: (u32, u32),
    /// Index of the first node after this node's descendants.
    after: u32,
}

impl Node {
    /// Returns the grammar rule that matched.
    pub fn rule(&self) -> Rule {
        self.rule
    }

    /// Returns the start offset in the source.
    pub fn start(&self) -> usize {
        self.original.0 as usize
    }

    /// Returns the end offset in the source.
    pub fn end(&self) -> usize {
        self.original.1 as usize
    }

    /// Returns the index of the first node after this node's descendants.
    pub fn after(&self) -> usize {
        self.after as usize
    }
}

impl<'a> Nodes<'a> {
    /// Flattens pest's pairs and maps their offsets back to the source.
    pub fn new(squeezed: &'a Squeezed, pairs: Pairs<'_, Rule>) -> Self {
        let text = squeezed.text.as_bytes();
        let is_blank = |at: usize| text.get(at) == Some(&b' ');
        let tokens = pairs.tokens();
        let mut nodes: Vec<Node> = Vec::with_capacity(tokens.len() / 2);
        let mut open: Vec<usize> = Vec::with_capacity(32);
        let mut starts = squeezed.walk();
        let mut ends = squeezed.walk();
        for token in tokens {
            match token {
                Token::Start { rule, pos } => {
                    let start = pos.pos();
                    let original = number(starts.original(start));
                    open.push(nodes.len());
                    nodes.push(Node {
                        rule,
                        squeezed: (number(start), number(start)),
                        original: (original, original),
                        after: 0,
                    });
                }
                Token::End { pos, .. } => {
                    let after = number(nodes.len());
                    let Some(node) = open.pop().and_then(|at| nodes.get_mut(at)) else {
                        continue;
                    };
                    node.after = after;
                    let last = pos.pos().saturating_sub(1);
                    let last = last - usize::from(is_blank(last));
                    if last >= node.squeezed.0 as usize {
                        node.squeezed.1 = number(last + 1);
                        node.original.1 = number(ends.after(last));
                    }
                }
            }
        }
        Self {
            text: &squeezed.text,
            nodes,
        }
    }

    /// Returns all nodes in pre-order.
    pub fn into_list(self) -> Vec<Node> {
        self.nodes
    }

    /// Returns the top-level pairs.
    pub fn outermost(&self) -> Parts<'_> {
        Parts {
            text: self.text,
            nodes: &self.nodes,
            at: 0,
            end: number(self.nodes.len()),
        }
    }
}

/// Converts an offset or count to `u32`. It always fits, because the size of a source file is
/// limited.
fn number(value: usize) -> u32 {
    u32::try_from(value).unwrap_or(u32::MAX)
}

/// A handle to one match of a grammar rule.
#[derive(Clone, Copy)]
pub struct Pair<'a> {
    text: &'a str,
    nodes: &'a [Node],
    at: u32,
}

impl<'a> Pair<'a> {
    fn node(self) -> &'a Node {
        self.nodes
            .get(self.at as usize)
            .expect("a pair holds a valid node index")
    }

    pub fn rule(self) -> Rule {
        self.node().rule
    }

    /// Returns the start offset in the source.
    pub fn start(self) -> usize {
        self.node().original.0 as usize
    }

    /// Returns the end offset in the source.
    pub fn end(self) -> usize {
        self.node().original.1 as usize
    }

    /// Returns the byte range in the squeezed text.
    pub fn squeezed(self) -> Range<usize> {
        let (start, end) = self.node().squeezed;
        start as usize..end as usize
    }

    /// Returns the matched part of the squeezed text.
    pub fn text(self) -> &'a str {
        self.text.get(self.squeezed()).unwrap_or_default()
    }

    /// Returns the direct children.
    pub fn parts(self) -> Parts<'a> {
        Parts {
            text: self.text,
            nodes: self.nodes,
            at: self.at + 1,
            end: self.node().after,
        }
    }
}

/// An iterator over the direct children of a pair.
pub struct Parts<'a> {
    text: &'a str,
    nodes: &'a [Node],
    at: u32,
    end: u32,
}

impl<'a> Parts<'a> {
    /// Returns the next pair, which the grammar guarantees to exist.
    pub fn required(&mut self) -> Pair<'a> {
        self.next()
            .expect("the grammar guarantees another pair here")
    }

    fn first(&self) -> Option<Pair<'a>> {
        let (text, nodes, at) = (self.text, self.nodes, self.at);
        (at < self.end).then_some(Pair { text, nodes, at })
    }

    /// Returns the rule of the next pair without consuming it.
    pub fn peek(&self) -> Option<Rule> {
        self.first().map(Pair::rule)
    }

    /// Consumes and returns the next pair if it matched `rule`.
    pub fn optional(&mut self, rule: Rule) -> Option<Pair<'a>> {
        if self.peek() == Some(rule) {
            self.next()
        } else {
            None
        }
    }
}

impl<'a> Iterator for Parts<'a> {
    type Item = Pair<'a>;

    fn next(&mut self) -> Option<Pair<'a>> {
        let pair = self.first()?;
        self.at = pair.node().after;
        Some(pair)
    }
}

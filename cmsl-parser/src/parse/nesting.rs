//! Computes an upper bound on the nesting depth, token by token, so that code that would overflow
//! the stack is rejected before the recursive parser runs.
//!
//! Every recursive rule of the grammar has a counter here that grows at least as fast as the
//! recursion. The counted constructs are brackets, keywords that can be followed directly by a
//! statement (`if`, `while`, `for`, `do`), a `?` without its `:`, and a `<` after the name of a
//! generic type. A temporary overestimate is harmless, but an underestimate would let malicious
//! input overflow the stack. Prefix operators are not recursive in the grammar, so they are counted
//! later, when the syntax tree is built.

use crate::ast::NESTING_MAX;

/// The counters for the contents of one pair of brackets.
#[derive(Clone, Copy, Default)]
struct Level {
    /// Number of `if`, `while`, `for` and `do` keywords since the last complete statement.
    statements: usize,
    /// Number of `?` without a matching `:`.
    questions: usize,
    /// Number of unclosed `<` of generic types.
    generics: usize,
}

impl Level {
    fn sum(self) -> usize {
        self.statements + self.questions + self.generics
    }
}

/// The nesting state at the current token.
#[derive(Default)]
pub(super) struct Nesting {
    outer: Vec<Level>,
    /// Total depth of the levels in `outer`, including their brackets.
    outer_sum: usize,
    level: Level,
    after_else: bool,
    after_generic: bool,
    deepest: usize,
}

impl Nesting {
    /// Creates the state for code that is nested in `modules` modules.
    pub(super) fn inside(modules: usize) -> Self {
        Self {
            outer_sum: modules,
            deepest: modules,
            ..Self::default()
        }
    }

    /// Classifies a word. Returns the word itself if it matters to nesting or to the scanner,
    /// `"list"` for any word that takes type arguments, and `"x"` for all others.
    pub(super) fn known(word: &str) -> &'static str {
        match word {
            "if" => "if",
            "else" => "else",
            "while" => "while",
            "for" => "for",
            "every" => "every",
            "do" => "do",
            "list" | "set" | "bag" | "map" | "future" | "keyed" | "optional" | "tuple" | "find" => {
                "list"
            }
            _ => "x",
        }
    }

    pub(super) fn word(&mut self, word: &str) {
        let after_else = std::mem::take(&mut self.after_else);
        self.after_generic = word == "list";
        match word {
            // `else if` continues a chain and adds no depth. After any other `else`, the statement
            // is nested in the `if`, which is still counted.
            "if" if after_else => {}
            "if" | "while" | "for" | "do" => self.level.statements += 1,
            "else" => self.after_else = true,
            _ => {}
        }
        self.note();
    }

    pub(super) fn operand(&mut self) {
        self.after_else = false;
        self.after_generic = false;
    }

    pub(super) fn symbol(&mut self, symbol: u8) {
        let after_generic = std::mem::take(&mut self.after_generic);
        self.after_else = false;
        match symbol {
            b'<' if after_generic => self.level.generics += 1,
            b'>' => self.level.generics = self.level.generics.saturating_sub(1),
            b'?' => self.level.questions += 1,
            b':' => self.level.questions = self.level.questions.saturating_sub(1),
            b',' => self.level.questions = 0,
            _ => {}
        }
        self.note();
    }

    pub(super) fn open(&mut self, bracket: u8) {
        self.after_else = false;
        self.after_generic = false;
        if bracket == b'{' {
            // `if (x) {` is one level, not two.
            let merged = self.level.statements.min(1);
            self.outer_sum = (self.outer_sum + self.level.sum() + 1).saturating_sub(merged);
        } else {
            self.outer_sum += self.level.sum() + 1;
        }
        self.outer.push(std::mem::take(&mut self.level));
        self.note();
    }

    /// Handles a closing bracket. `block` is true for `}`.
    pub(super) fn close(&mut self, block: bool, else_follows: bool) {
        self.operand();
        let Some(level) = self.outer.pop() else {
            return;
        };
        self.level = level;
        let merged = if block { level.statements.min(1) } else { 0 };
        self.outer_sum = (self.outer_sum + merged).saturating_sub(level.sum() + 1);
        if block {
            self.end_statement(else_follows);
        }
    }

    pub(super) fn semicolon(&mut self, else_follows: bool) {
        self.operand();
        self.level.questions = 0;
        self.level.generics = 0;
        self.end_statement(else_follows);
    }

    fn end_statement(&mut self, else_follows: bool) {
        if !else_follows {
            self.level.statements = 0;
        }
    }

    fn note(&mut self) {
        let depth = self.outer_sum + self.level.sum();
        self.deepest = self.deepest.max(depth);
    }

    pub(super) fn deepest(&self) -> usize {
        self.deepest
    }

    pub(super) fn is_too_deep(&self) -> bool {
        self.deepest > NESTING_MAX
    }
}

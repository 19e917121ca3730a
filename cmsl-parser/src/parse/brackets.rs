//! Bracket matching, for the passes that split and scan a file before the grammar parses it.
//!
//! In balanced code, a closing bracket matches the innermost open one. If a brace is missing, that
//! rule only detects the problem at the end of the file. A reader finds it sooner by looking at the
//! indentation, and the `by_column` mode does the same: a `}` at the start of a line closes the `{`
//! of a statement that starts in the same column.

/// An open bracket.
pub(super) struct Bracket {
    /// `(`, `[` or `{`.
    pub byte: u8,
    /// Byte offset in the source.
    pub at: usize,
    /// Whether this is the `(` of a `for` header, inside which `;` does not end the statement.
    pub of_for: bool,
    /// Indentation of the statement or item that the bracket belongs to.
    column: usize,
}

/// Tracks the indentation of the current line and statement during a scan.
#[derive(Clone, Copy, Default)]
pub(super) struct Lines {
    /// Column of the first token on the current line.
    column: usize,
    /// Whether the next token is the first on its line.
    pub is_first: bool,
    /// Whether the next token starts a statement or item.
    begins: bool,
    /// Indentation of the line on which the current statement or item started.
    statement: usize,
    /// First byte of the previous token.
    last: u8,
    /// The same for the token before that.
    second_last: u8,
}

impl Lines {
    /// Returns the state at the start of the input.
    pub fn new() -> Self {
        Self {
            is_first: true,
            begins: true,
            ..Self::default()
        }
    }

    /// Skips whitespace from `start` and returns the offset after it.
    pub fn blanks(&mut self, text: &str, start: usize) -> usize {
        let mut at = start;
        let mut line = None;
        for byte in text.as_bytes().get(start..).unwrap_or_default() {
            match byte {
                b' ' | b'\t' | b'\r' => {}
                b'\n' => line = Some(at + 1),
                _ => break,
            }
            at += 1;
        }
        if let Some(line) = line {
            self.column = at - line;
            self.is_first = true;
        }
        at
    }

    /// Records a token that starts with `byte`.
    pub fn token(&mut self, byte: u8) {
        if std::mem::take(&mut self.begins) {
            self.statement = self.column;
        }
        self.is_first = false;
        self.second_last = std::mem::replace(&mut self.last, byte);
        self.begins = matches!(byte, b';' | b'{' | b'}');
    }

    /// Returns the column of the next token if it is the first on its line.
    pub fn column(&self) -> Option<usize> {
        self.is_first.then_some(self.column)
    }
}

/// The stack of open brackets.
#[derive(Default)]
pub(super) struct Brackets {
    open: Vec<Bracket>,
    by_column: bool,
}

impl Brackets {
    /// Creates an empty stack. With `by_column`, braces are matched by indentation.
    pub fn new(by_column: bool) -> Self {
        Self {
            open: Vec::new(),
            by_column,
        }
    }

    pub fn is_empty(&self) -> bool {
        self.open.is_empty()
    }

    /// Whether any `{` is open.
    pub fn has_brace(&self) -> bool {
        self.open.iter().any(|open| open.byte == b'{')
    }

    pub fn clear(&mut self) {
        self.open.clear();
    }

    /// Removes and returns the innermost open bracket.
    pub fn pop(&mut self) -> Option<Bracket> {
        self.open.pop()
    }

    /// Pushes an opening bracket. Call this after `Lines::token` has recorded it.
    pub fn open(&mut self, byte: u8, at: usize, of_for: bool, lines: &Lines) {
        self.open.push(Bracket {
            byte,
            at,
            of_for,
            column: lines.statement,
        });
    }

    /// Handles a closing bracket. Call this before `Lines::token` records it.
    ///
    /// Returns the brackets left unclosed inside the pair, innermost first, and whether a matching
    /// opening bracket was found.
    pub fn close(&mut self, byte: u8, lines: &Lines) -> (Vec<Bracket>, bool) {
        let Some(partner) = self.partner(byte, lines) else {
            return (Vec::new(), false);
        };
        let mut unclosed = self.open.split_off(partner + 1);
        unclosed.reverse();
        self.open.pop();
        (unclosed, true)
    }

    fn partner(&self, byte: u8, lines: &Lines) -> Option<usize> {
        // A `}` also closes any brackets that are still open inside it. A `)` or `]` only matches
        // its own kind, and only within the innermost braces.
        let last = |wanted: u8| {
            let stops = |open: &Bracket| open.byte == wanted || open.byte == b'{';
            let found = self.open.iter().rposition(stops)?;
            let is_wanted = self.open.get(found).map(|open| open.byte) == Some(wanted);
            is_wanted.then_some(found)
        };
        match byte {
            b')' => last(b'('),
            b']' => last(b'['),
            _ => match lines.column().filter(|_| self.by_column) {
                Some(column) => self
                    .open
                    .iter()
                    .rposition(|open| open.byte == b'{' && open.column <= column)
                    .filter(|&found| {
                        self.open
                            .get(found)
                            .is_some_and(|open| open.column == column)
                    }),
                None => last(b'{'),
            },
        }
    }

    /// Handles a `{`. Inside parentheses or square brackets, a block is only valid directly after a
    /// `)`, and a literal where an operand can start. After any other token, those brackets must be
    /// unclosed, so they are popped and returned. Call this before `Lines::token` records the brace.
    pub fn block(&mut self, lines: &Lines) -> Vec<Bracket> {
        // In `for (…; i++ {`, the `)` is missing.
        let is_operator = b"+-|&".contains(&lines.last) && lines.last != lines.second_last;
        if is_operator || b")([,=?:".contains(&lines.last) {
            return Vec::new();
        }
        let kept = self.open.iter().rposition(|open| open.byte == b'{');
        let mut unclosed = self.open.split_off(kept.map_or(0, |at| at + 1));
        unclosed.reverse();
        unclosed
    }

    /// Handles a `;`. Pops and returns the brackets that should have been closed before it: those
    /// opened since the innermost `{` or `for (`.
    pub fn semicolon(&mut self) -> Vec<Bracket> {
        let continues = |open: &Bracket| open.byte == b'{' || open.of_for;
        let kept = self.open.iter().rposition(continues).map_or(0, |at| at + 1);
        let mut unclosed = self.open.split_off(kept);
        unclosed.reverse();
        unclosed
    }
}

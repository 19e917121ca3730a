//! Generates random valid programs, deterministically from a seed.
//!
//! A program has a server class (the "store"), classes of objects that the store keeps and passes,
//! and a `main`. Depending on its argument, `main` creates the store as a local object or as a
//! replicated server. It makes the same calls in both cases and prints the whole state after each
//! call.
//!
//! Loops and call depth are bounded. Most kinds of exception are raised somewhere, and some are
//! never caught. Each statement is on its own line, so that a line number identifies it.

mod agenda;
mod class;
mod composite;
mod expr;
mod function;
mod ledger;
mod library;
mod object;
mod program;
mod random;
mod scope;
mod server;
mod stmt;
mod ty;
mod vault;

use random::Random;
use scope::Variable;
use ty::Ty;

/// A function, method or constructor.
#[derive(Clone, Debug)]
struct Signature {
    name: String,
    parameters: Vec<Ty>,
    result: Ty,
    /// Whether it modifies nothing but its local variables.
    pure: bool,
}

impl Signature {
    /// Whether the last parameter has a default value. Overloads and virtual methods have none.
    fn has_default(&self) -> bool {
        !self.name.starts_with(['o', 'm'])
            && matches!(
                self.parameters.last(),
                Some(Ty::Int | Ty::Long | Ty::Double)
            )
    }
}

/// The generator's description of a class.
#[derive(Clone, Debug)]
struct Shape {
    name: String,
    base: Option<usize>,
    /// All attributes, including inherited ones.
    fields: Vec<(String, Ty)>,
    constructors: Vec<Vec<Ty>>,
    methods: Vec<Signature>,
}

/// The source code generated so far, and the context of the code that comes next.
struct Generator {
    random: Random,
    seed: u64,
    text: String,
    indent: usize,
    enums: Vec<(String, Vec<String>)>,
    classes: Vec<Shape>,
    /// The types of the first attributes of the record `entry`, once it has been written.
    entry: Vec<Ty>,
    functions: Vec<Signature>,
    /// Types that need a helper function that formats a value.
    shown: Vec<Ty>,
    scope: Vec<Variable>,
    names: usize,
    /// The methods of `this` that may be called.
    own: Vec<Signature>,
    /// Only methods with an index below this limit may be called, which rules out recursion.
    limit: usize,
    /// Whether the current code may modify only local variables.
    pure: bool,
    /// Number of enclosing loops. `may_break` is true where `break` and `continue` are allowed.
    loops: usize,
    may_break: bool,
    catches: usize,
    result: Ty,
    /// Whether the program has ledgers, which are servers other than the store. `may_call_ledger` is true
    /// where the current code may call a ledger.
    has_ledgers: bool,
    may_call_ledger: bool,
    /// Whether an atomic block may run the current code, which therefore must not print.
    is_quiet: bool,
}

/// Returns the source code of the program for `seed`.
#[must_use]
pub fn program(seed: u64) -> String {
    let mut generator = Generator {
        random: Random::new(seed),
        seed,
        text: String::new(),
        indent: 0,
        enums: Vec::new(),
        classes: Vec::new(),
        entry: Vec::new(),
        functions: Vec::new(),
        shown: Vec::new(),
        scope: Vec::new(),
        names: 0,
        own: Vec::new(),
        limit: 0,
        pure: false,
        loops: 0,
        may_break: false,
        catches: 0,
        result: Ty::Void,
        has_ledgers: false,
        may_call_ledger: false,
        is_quiet: false,
    };
    generator.program();
    generator.text
}

impl Generator {
    fn line(&mut self, text: &str) {
        for _ in 0..self.indent {
            self.text.push_str("    ");
        }
        self.text.push_str(text);
        self.text.push('\n');
    }

    /// Writes a call of `print` or `println`, or of `format` where nothing may be printed.
    fn say(&mut self, function: &str, arguments: &str) {
        let function = match self.is_quiet {
            true => format!("string {} = format", self.fresh("said")),
            false => function.to_owned(),
        };
        self.line(&format!("{function} ({arguments});"));
    }

    /// Writes a line that opens a block.
    fn open(&mut self, text: &str) {
        self.line(&format!("{text} {{"));
        self.indent += 1;
    }

    fn close(&mut self) {
        self.indent -= 1;
        self.line("}");
    }

    fn fresh(&mut self, prefix: &str) -> String {
        self.names += 1;
        format!("{prefix}{}", self.names)
    }
}

//! A reference interpreter: a direct implementation of the language specification on the syntax
//! tree.
//!
//! It resolves names at run time and shares only the parser with the compiler, so a bug stays
//! hidden only if both contain it. It assumes that the compiler has accepted the program. It
//! abandons programs that use unsupported features: dates, hosts, named servers and embedded Rust.
//! Replies always arrive in the order of the `invoke`s, and time passes only while `main` waits.

mod agenda;
mod atomic;
mod builtin;
mod call;
mod collection;
mod composite;
mod decimal;
mod expr;
mod heap;
mod keyed;
mod methods;
mod number;
mod place;
mod server;
mod show;
mod stmt;
mod typing;
mod value;
mod world;

use std::rc::Rc;

use cmsl_parser::ast::File;
use cmsl_parser::{Sources, Span};

use heap::Object;
use value::{Ty, Value};
use world::SymbolTable;

/// The way in which a program terminated.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum End {
    /// The program exited with this status.
    Status(i32),
    /// The program was terminated by an uncaught exception.
    Uncaught {
        /// Class of the exception.
        class: String,
        /// Source line that raised the exception.
        line: u32,
    },
    /// The interpreter gave up for the given reason: the program uses an unsupported feature or
    /// exceeds a limit.
    Abandoned(String),
}

/// The result of interpreting a program.
#[derive(Clone, Debug)]
pub struct Run {
    /// Standard output of `main`.
    pub output: String,
    /// The way in which the program terminated.
    pub end: End,
}

/// An exception that is propagating.
#[derive(Clone, Debug)]
pub(crate) struct Raised {
    object: usize,
    span: Span,
}

/// The reason why an evaluation produced no value.
enum Stop {
    Raised(Raised),
    Abandoned(String),
}

type Step<T> = Result<T, Stop>;

/// Maximum number of evaluation steps before a program is abandoned as non-terminating.
const STEPS_MAX: u64 = 20_000_000;

/// Maximum call depth.
const DEPTH_MAX: u32 = 2000;

/// Stack size of the interpreter's thread, sufficient for `DEPTH_MAX` nested calls.
const STACK_BYTES: usize = 1 << 30;

struct Interpreter<'a> {
    world: SymbolTable<'a>,
    sources: &'a Sources,
    args: &'a [String],
    heap: Vec<Object>,
    globals: Vec<Value>,
    output: String,
    /// One undo log for each server call in progress. An entry holds an object, an attribute and
    /// its previous value.
    undo: Vec<Vec<(usize, usize, Value)>>,
    /// Stack of servers with a call in progress. The last is running; the others wait for nested
    /// calls.
    busy: Vec<usize>,
    /// Whether the next object to be allocated is a server.
    expects_server: bool,
    agenda: agenda::Agenda<'a>,
    keyed: Vec<keyed::KeyedServer<'a>>,
    /// The key of each object that stands for one.
    keys: std::collections::BTreeMap<usize, keyed::Key>,
    is_in_block: bool,
    steps: u64,
    depth: u32,
}

/// The local variables and context of a running function or method.
struct Frame<'a> {
    locals: Vec<(&'a str, Ty, Value)>,
    this: Option<usize>,
    class: Option<usize>,
    module: Rc<str>,
    result: Ty,
    /// Exceptions handled by the enclosing `catch` blocks, innermost last.
    caught: Vec<Raised>,
}

impl<'a> Frame<'a> {
    fn new(module: Rc<str>) -> Frame<'a> {
        Frame {
            locals: Vec::new(),
            this: None,
            class: None,
            module,
            result: Ty::Void,
            caught: Vec::new(),
        }
    }

    fn local(&self, name: &str) -> Option<usize> {
        self.locals.iter().rposition(|(known, ..)| *known == name)
    }
}

/// Interprets a program, which must be free of compile errors.
#[must_use]
pub fn run(sources: &Sources, files: &[File], args: &[String]) -> Run {
    std::thread::scope(|scope| {
        std::thread::Builder::new()
            .stack_size(STACK_BYTES)
            .spawn_scoped(scope, || run_here(sources, files, args))
            .unwrap()
            .join()
            .unwrap()
    })
}

fn run_here(sources: &Sources, files: &[File], args: &[String]) -> Run {
    let mut interpreter = Interpreter {
        world: SymbolTable::of(files),
        sources,
        args,
        heap: Vec::new(),
        globals: Vec::new(),
        output: String::new(),
        undo: Vec::new(),
        busy: Vec::new(),
        expects_server: false,
        agenda: agenda::Agenda::default(),
        keyed: Vec::new(),
        keys: std::collections::BTreeMap::new(),
        is_in_block: false,
        steps: 0,
        depth: 0,
    };
    let end = match interpreter.main() {
        Ok(status) => End::Status(status),
        Err(Stop::Raised(raised)) => End::Uncaught {
            class: interpreter.class_name(raised.object).to_owned(),
            line: sources
                .source(raised.span.file)
                .position(raised.span.start)
                .line,
        },
        Err(Stop::Abandoned(why)) => End::Abandoned(why),
    };
    Run {
        output: interpreter.output,
        end,
    }
}

impl<'a> Interpreter<'a> {
    fn main(&mut self) -> Step<i32> {
        for index in 0..self.world.globals.len() {
            let global = &self.world.globals[index];
            let (ty, declared) = (global.ty.clone(), global.declared);
            let mut frame = Frame::new(global.module.clone());
            let value = self.initial(&ty, declared, &mut frame)?;
            self.globals.push(value);
        }
        let Some(main) = self.world.functions.get("main").and_then(|all| all.first()) else {
            return Ok(0);
        };
        let main = main.clone();
        let words = self.args.iter().map(|word| Value::text(word)).collect();
        let arguments = match main.parameters.len() {
            0 => vec![],
            _ => vec![Value::List(Rc::new(words))],
        };
        match self.run_routine(&main, None, arguments)? {
            Value::Integer(_, status) => Ok(status as i32),
            _ => Ok(0),
        }
    }

    /// Creates an exception of a predefined class.
    fn raise(&mut self, class: &str, message: &str, span: Span) -> Stop {
        let Some(class) = self.world.class_named(class, "") else {
            return Stop::Abandoned(format!("unknown class {class}"));
        };
        let object = self.allocate(class);
        self.heap[object].fields[0] = Value::text(message);
        Stop::Raised(Raised { object, span })
    }

    fn class_name(&self, object: usize) -> &'a str {
        self.world.classes[self.heap[object].class].name
    }

    /// Records the output of `main`. Output of servers is dropped, because they print on their own
    /// hosts.
    fn print(&mut self, text: &str) {
        if self.undo.is_empty() {
            self.output += text;
        }
    }

    /// Counts one evaluation step, and abandons the program after `STEPS_MAX` steps.
    fn tick(&mut self) -> Step<()> {
        self.steps += 1;
        if self.steps > STEPS_MAX {
            return Err(Stop::Abandoned("step limit exceeded".to_owned()));
        }
        Ok(())
    }

    /// Returns the source code of a span.
    fn text(&self, span: Span) -> &'a str {
        let text = self.sources.source(span.file).text();
        text.get(span.start as usize..span.end as usize)
            .unwrap_or("")
    }
}

fn abandon<T>(why: &str) -> Step<T> {
    Err(Stop::Abandoned(why.to_owned()))
}

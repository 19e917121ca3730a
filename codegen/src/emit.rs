//! Translates the intermediate representation (IR) to Rust. Each submodule handles one kind of
//! construct.
//!
//! The code is built with `quote!`, and the `print` module turns it into text. This phase,
//! *emission*, makes no semantic decisions: it writes the IR as the Rust that an engineer would
//! have written. Generated code uses the runtime through its prelude, and follows these
//! conventions:
//!
//! - The *context* `cx`, which holds the heap of objects, is always the **last** argument
//!   (`Track::add_point(&this, point, cx)`), so that the other arguments can use it before the call
//!   borrows it.
//! - State is read through `this.read(cx)?.field`.
//! - State is modified through `this.set(Track::CALLSIGN, value, cx)?` and
//!   `this.edit(Track::POINTS, ListEdit::Append(point), cx)?`, which save the object so that the
//!   change can be replicated or rolled back.
//!
//! Each source file becomes a Rust module (`layout`, `mirror`), and the code that has no counterpart in
//! the source goes into modules of its own (`tables`). `tree` and `root` assemble them.

mod agenda;
mod arguments;
mod atomic;
mod attempt;
mod body;
mod builtin;
mod call;
mod calls;
mod cells;
mod chain;
mod class;
mod client;
mod code;
mod collector;
mod communication;
mod composite;
mod contract;
mod description;
mod embed;
mod ending;
mod expr;
mod external;
pub(crate) mod external_names;
mod gateway;
mod imports;
mod in_place;
mod info;
mod interface;
mod item;
mod layout;
mod literal;
mod loops;
mod migration;
mod mirror;
mod moves;
mod name;
mod narrowing;
mod operands;
mod parts;
mod place;
mod pop;
mod positions;
mod print;
mod reserved;
mod root;
mod served;
mod service;
mod stmt;
mod store;
mod tables;
mod tree;
mod ty;
mod views;

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};

use cmsl_parser::Sources;
use proc_macro2::TokenStream;

use crate::ir::{MethodId, Program};
use layout::Layout;
use mirror::Contents;
use name::Names;
use store::Tables;

pub use embed::embed;
pub(crate) use external::{collection, composite};
pub use gateway::{HttpItem, HttpValue, generator_warnings, http_interface, openapi};
pub use layout::IsTaken;
pub use print::{Emitted, InvalidRust, MapEntry, SourceMap};
pub use service::{Derives, raised_by_servers, service};

/// Stack size of the thread that emits. Only the pages that are touched use memory.
const STACK_BYTES: usize = 256 << 20;

struct Emitter<'a> {
    program: &'a Program,
    sources: &'a Sources,
    /// Identifies the program in logs.
    name: &'a str,
    names: Names,
    layout: Layout,
    tables: Tables,
    contents: Contents,
    has_migrations: bool,
    /// The methods that the code generated so far calls with `invoke`.
    invoked: RefCell<BTreeSet<MethodId>>,
    /// Path of the Rust module that holds the program, or `None` if the program is a whole crate.
    module: Option<TokenStream>,
    /// Traits that the program's enumerations derive.
    derives: Derives,
}

impl<'a> Emitter<'a> {
    /// Creates an emitter for a program that is a whole crate.
    fn new(
        program: &'a Program,
        sources: &'a Sources,
        name: &'a str,
        is_taken: IsTaken<'_>,
    ) -> Self {
        let names = Names::of(program);
        let modules = program.modules.iter().zip(&names.modules);
        let top = modules.filter(|(module, _)| module.parent.is_some_and(|it| it.index() == 0));
        let top: Vec<String> = top.map(|(_, name)| name.to_string()).collect();
        Emitter {
            program,
            sources,
            name,
            layout: Layout::of(sources, &top, is_taken),
            names,
            tables: Tables::of(program),
            has_migrations: program.classes.iter().any(|it| !it.migrations.is_empty()),
            contents: Contents::of(program),
            invoked: RefCell::default(),
            module: None,
            derives: Derives::Standard,
        }
    }
}

/// Generates the Rust files of a crate, by their paths in `src`. `name` identifies the program in
/// logs. If the program has `extern` declarations, the crate also needs `externs.rs`.
///
/// # Errors
/// Fails only if the compiler has a bug.
pub fn files(
    program: &Program,
    sources: &Sources,
    name: &str,
    is_taken: IsTaken<'_>,
) -> Result<BTreeMap<String, Emitted>, InvalidRust> {
    on_large_stack(|| Emitter::new(program, sources, name, is_taken).files())
}

/// Like [`files`], but generates only `main.rs`, with all modules except `externs` inline.
///
/// # Errors
/// Fails only if the compiler has a bug.
pub fn single_file(
    program: &Program,
    sources: &Sources,
    name: &str,
) -> Result<Emitted, InvalidRust> {
    on_large_stack(|| Emitter::new(program, sources, name, &|_| false).single_file())
}

/// Runs the code generator `emission` on a thread of its own and waits for it.
///
/// The emitter, syn and prettyplease all recurse into nested code, and the caller's stack may be
/// too small for that. The thread also bounds memory use: proc-macro2 records every literal that it
/// parses in a thread-local table, which is freed only when the thread exits.
fn on_large_stack<T: Send>(emission: impl Fn() -> T + Sync) -> T {
    std::thread::scope(|scope| {
        let builder = std::thread::Builder::new().stack_size(STACK_BYTES);
        match builder.spawn_scoped(scope, &emission) {
            Ok(thread) => thread
                .join()
                .unwrap_or_else(|panic| std::panic::resume_unwind(panic)),
            // No thread could be started. The caller's stack is enough for all but very deeply
            // nested programs.
            Err(_) => emission(),
        }
    })
}

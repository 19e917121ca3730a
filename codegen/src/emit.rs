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

mod agenda;
mod arguments;
mod attempt;
mod body;
mod builtin;
mod call;
mod cells;
mod chain;
mod class;
mod client;
mod code;
mod collector;
mod communication;
mod contract;
mod embed;
mod ending;
mod expr;
mod external;
pub(crate) mod external_names;
mod gateway;
mod in_place;
mod info;
mod interface;
mod item;
mod literal;
mod loops;
mod name;
mod operands;
mod parts;
mod place;
mod print;
mod reserved;
mod served;
mod service;
mod stmt;
mod store;
mod ty;
mod views;

use std::fmt::Write as _;

use cmsl_parser::Sources;
use proc_macro2::TokenStream;
use quote::quote;

use crate::ir::{ClassId, ClassKind, ModuleId, Program, Type};
use code::cx_of;
use item::Contents;
use literal::string;
use name::Names;
use print::Printer;
use store::Tables;

pub use embed::embed;
pub(crate) use external::collection;
pub use gateway::openapi;
pub use print::{InvalidRust, MapEntry, SourceMap};
pub use service::{Derives, raised_by_servers, service};

/// Deepest nesting of types for which rustc's default recursion limit suffices.
const RUST_TYPES_MAX: usize = 6;
/// Longest chain of base classes for which rustc's default recursion limit suffices.
const RUST_BASES_MAX: usize = 60;

/// Stack size of the thread that emits. Only the pages that are touched use memory.
const STACK_BYTES: usize = 256 << 20;

struct Emitter<'a> {
    program: &'a Program,
    sources: &'a Sources,
    names: Names,
    tables: Tables,
    /// The items of each module, indexed by `ModuleId`.
    contents: Vec<Contents>,
    /// Path of the Rust module that holds the program, or `None` if the program is a whole crate.
    module: Option<TokenStream>,
    /// Traits that the program's enumerations derive.
    derives: Derives,
}

/// The generated Rust files of a program. Each field is named after its file in `src/`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Emitted {
    /// The program itself.
    pub main: String,
    /// The structs through which the Rust code behind `extern` declarations receives and returns
    /// copies of objects. `None` if the program has no such declarations; otherwise the crate also
    /// needs `externs.rs`.
    pub data: Option<String>,
    /// The map from lines of `main.rs` to positions in the CMSL source, as a Rust table for the
    /// runtime.
    pub positions: String,
    /// The source map of `main`, for tools.
    pub map: SourceMap,
}

/// Generates the Rust files of a program. `name` identifies the program in logs.
///
/// # Errors
/// Fails only if the compiler has a bug.
pub fn emit(program: &Program, sources: &Sources, name: &str) -> Result<Emitted, InvalidRust> {
    on_large_stack(|| {
        let emitter = Emitter {
            program,
            sources,
            names: Names::of(program),
            tables: Tables::of(program),
            contents: Contents::of(program),
            module: None,
            derives: Derives::Standard,
        };
        let (main, map) = emitter.file(name)?;
        let data = program.has_externals().then(|| emitter.data_file());
        Ok(Emitted {
            main,
            data: data.transpose()?,
            positions: positions(&map, sources),
            map,
        })
    })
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

/// Returns the text of `positions.rs`. The table has an entry for every statement, so it is
/// formatted directly, one entry per line.
fn positions(map: &SourceMap, sources: &Sources) -> String {
    let mut text = String::from(
        "//! Maps lines of `main.rs` to positions in the CMSL source.\n\n\
         /// Sorted by line. Each entry applies up to the line of the next entry.\n\
         pub const POSITIONS: &[(u32, &str)] = &[\n",
    );
    for entry in &map.entries {
        let location = string(&entry.location(sources));
        let _ = writeln!(text, "    ({}, {location}),", entry.line);
    }
    text.push_str("];\n");
    text
}

impl Emitter<'_> {
    fn file(&self, name: &str) -> Result<(String, SourceMap), InvalidRust> {
        let mut printer = Printer::new(&format!("Generated from the CMSL program `{name}`."));
        printer.items(self.head());
        let root = ModuleId::at(0);
        self.module(root, &mut printer);
        printer.items(self.globals());
        printer.text(&self.store());
        printer.items(self.statics(name));
        let api = self.gateway(&quote!(include_str!("openapi.json")));
        let offer = api.is_some().then(|| quote!(cmsl_gateway::offer(&API);));
        printer.items(quote! {
            #api
            fn main() {
                #offer
                cmsl_runtime::program::run(&PROGRAM)
            }
        });
        printer.items(self.main());
        printer.finish()
    }

    /// Returns the crate attributes, module declarations and imports that precede the program's
    /// items.
    fn head(&self) -> TokenStream {
        let externals = self.program.has_externals();
        let externals = externals.then(|| {
            quote!(
                mod data;
                mod externs;
            )
        });
        // rustc proves a trait bound by recursing into every nested type, and the struct of a class
        // contains the struct of its base.
        let mut classes = (0..self.program.classes.len()).map(ClassId::at);
        let deep = self.program.types.depth_max() > RUST_TYPES_MAX
            || classes.any(|id| self.program.ancestry(id).nth(RUST_BASES_MAX).is_some());
        let limit = deep.then(|| quote!(#![recursion_limit = "4096"]));
        let context = self.context_alias();
        quote! {
            #limit
            #externals
            mod positions;

            use cmsl_runtime::prelude::*;

            #context
        }
    }

    /// Returns the statics that describe the program to the runtime.
    fn statics(&self, name: &str) -> TokenStream {
        let root = ModuleId::at(0);
        let all = (0..self.program.classes.len()).map(ClassId::at);
        let classes = self.program.own_classes().map(|id| {
            let path = self.class_path(id, root);
            quote!(#path::INFO)
        });
        let servers = all.filter(|&id| self.program.class(id).kind == ClassKind::Server);
        let servers = servers.map(|id| self.registration(id));
        let (name, fingerprint) = (string(name), string(&self.interface()));
        quote! {
            /// The classes and source positions of the program, for the runtime.
            static CODE: Code = Code {
                classes: &[#(#classes),*],
                positions: positions::POSITIONS,
            };

            /// The server classes and entry point of the program, for the runtime.
            static PROGRAM: Program = Program {
                name: #name,
                fingerprint: #fingerprint,
                classes: &[#(#servers),*],
                main: start_main,
            };
        }
    }

    fn main(&self) -> TokenStream {
        let initialise = self
            .has_globals()
            .then(|| quote!(Globals::initialise(cx)?;));
        let Some(id) = self.program.main else {
            let code = quote!(#initialise Ok(0));
            let cx = cx_of(&code);
            return quote! {
                fn start_main(start: Start) -> i32 {
                    run_main(&CODE, start, |#cx: &mut Context| { #code })
                }
            };
        };
        let function = self.program.function(id);
        let prefix = self.prefix(function.module, ModuleId::at(0));
        let name = self.names.function(id);
        let arguments = (function.body.parameters > 0).then(|| quote!(cx.args(),));
        let call = if function.result == Type::Void {
            quote!(#prefix #name(#arguments cx)?; Ok(0))
        } else {
            quote!(#prefix #name(#arguments cx))
        };
        quote! {
            fn start_main(start: Start) -> i32 {
                run_main(&CODE, start, |cx: &mut Context| { #initialise #call })
            }
        }
    }
}

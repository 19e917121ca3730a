//! A program as one file that a Rust project includes: a module with the program, plain structs,
//! and clients.

use cmsl_parser::Sources;

use std::collections::BTreeSet;

use super::item::Contents;
use super::name::{Names, ident};
use super::{Derives, Emitter};
use crate::format::{Printer, SourceMap, Tokens, documentation, rust, string};
use crate::ir::{ClassId, ModuleId, Program};

/// Prints a program that becomes the module `name` at the root of a crate.
#[must_use]
pub fn embed(program: &Program, sources: &Sources, name: &str) -> String {
    let module = ident(name);
    let emitter = Emitter {
        program,
        names: Names::of(program),
        contents: Contents::of(program),
        module: Some(rust!(#module)),
        derives: Derives::Standard,
    };
    let about = format!("The program `{name}`; its asynchronous clients are in `{name}::client`.");
    let about = documentation([about.as_str()]);
    let mut printer = begin(name, about);
    let positions = emitter.included(name, sources, &mut printer);
    let mut wanted = emitter.external_data();
    emitter.want_of_clients(&mut wanted);
    emitter.data_module(wanted, &mut printer);
    emitter.client_module(&mut printer);
    printer.items(&positions);
    printer.end_module();
    printer.finish().0
}

/// A file that has begun the module `name`.
pub(super) fn begin(name: &str, about: Tokens) -> Printer {
    let module = ident(name);
    let mut printer = Printer::included(&format!("The program `{name}`, as Rust."));
    printer.begin_module(&rust! {
        #about
        #[allow(
            warnings,
            missing_copy_implementations,
            missing_debug_implementations,
            missing_docs,
            nonstandard_style,
            unreachable_pub,
            unused,
            unused_qualifications,
            unused_results,
            clippy::all,
            clippy::nursery,
            clippy::pedantic,
            clippy::restriction,
            reason = "printed code, in the style of the program's author"
        )]
        pub mod #module
    });
    printer
}

/// The source map up to a line; what stands behind comes from nowhere.
fn positions(map: &SourceMap, end: u32, sources: &Sources) -> Tokens {
    let entries = map.entries.iter().map(|entry| {
        let source = sources.source(entry.span.file);
        let position = source.position(entry.span.start);
        let text = format!("{}:{}:{}", source.name(), position.line, position.column);
        (entry.line, text)
    });
    let end = (end + 1, String::new());
    let entries: Vec<Tokens> = entries
        .chain([end])
        .map(|(line, text)| {
            let text = string(&text);
            rust!((#line, #text))
        })
        .collect();
    rust! {
        mod positions {
            /// Which line of this file comes from which position of the source, in ascending order
            /// of the lines.
            pub const POSITIONS: &[(u32, &str)] = &[#(#entries,)*];
        }
    }
}

impl Emitter<'_> {
    /// Prints the program itself, and gives the module of its positions.
    pub(super) fn included(&self, name: &str, sources: &Sources, printer: &mut Printer) -> Tokens {
        printer.items(&rust!(
            use cmsl_runtime::prelude::*;
        ));
        self.module(ModuleId::at(0), printer);
        printer.items(&self.globals());
        printer.items(&self.tables(name));
        printer.items(&self.main());
        positions(printer.map(), printer.line(), sources)
    }

    /// The plain structs of what clients and embedding code pass.
    pub(super) fn data_module(&self, wanted: BTreeSet<ClassId>, printer: &mut Printer) {
        printer.begin_module(&rust! {
            /// Plain copies of objects: what clients take and give.
            pub mod data
        });
        printer.items(&rust!(
            use cmsl_runtime::prelude::*;
        ));
        for id in wanted {
            printer.items(&self.plain_struct(id));
        }
        printer.end_module();
    }
}

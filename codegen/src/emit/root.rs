//! Generates the root of a program, which declares its modules, re-exports their items and starts
//! `main`.

use std::collections::BTreeMap;

use proc_macro2::TokenStream;
use quote::quote;

use super::Emitter;
use super::code::cx_of;
use super::literal::string;
use super::positions::Places;
use super::print::{Emitted, InvalidRust, Printer};
use super::tree::Tree;
use crate::ir::{ClassId, ModuleId, Type};

/// Deepest nesting of types for which rustc's default recursion limit suffices.
const RUST_TYPES_MAX: usize = 6;
/// Longest chain of base classes for which rustc's default recursion limit suffices.
const RUST_BASES_MAX: usize = 60;

impl Emitter<'_> {
    /// Generates an executable crate with a file for each module.
    pub(super) fn files(&self) -> Result<BTreeMap<String, Emitted>, InvalidRust> {
        let mut printer = self.crate_head();
        let tree = self.crate_tree(self.gateway(&quote!(include_str!("../openapi.json"))));
        let mut files = tree.into_files(&Places::of(self.program, self.sources), &mut printer)?;
        self.crate_items(&mut printer);
        files.insert("main.rs".to_owned(), printer.finish()?);
        Ok(files)
    }

    /// Generates an executable crate in one file.
    pub(super) fn single_file(&self) -> Result<Emitted, InvalidRust> {
        let mut printer = self.crate_head();
        let tree = self.crate_tree(self.inline_gateway());
        tree.inline(&Places::of(self.program, self.sources), &mut printer);
        self.crate_items(&mut printer);
        printer.finish()
    }

    /// Prints the program into the open module of a file for `include!`.
    pub(super) fn included(&self, printer: &mut Printer) {
        let tree = self.tree(self.inline_gateway());
        tree.inline(&Places::of(self.program, self.sources), printer);
        self.root_items(printer);
    }

    fn inline_gateway(&self) -> Option<TokenStream> {
        self.gateway(&string(&super::openapi(self.program, self.name)?))
    }

    fn tree(&self, gateway: Option<TokenStream>) -> Tree {
        let mut tree = Tree::default();
        self.mirror(&mut tree);
        self.add_tables(gateway, &mut tree);
        tree
    }

    fn crate_tree(&self, gateway: Option<TokenStream>) -> Tree {
        let mut tree = self.tree(gateway);
        if self.program.has_externals() {
            tree.add(vec!["data".to_owned()], self.data_file());
        }
        tree
    }

    /// Starts the root of a crate with its attributes and the declaration of the user's Rust code.
    fn crate_head(&self) -> Printer {
        let mut printer =
            Printer::new(&format!("Generated from the CMSL program `{}`.", self.name));
        // rustc proves a trait bound by recursing into every nested type, and the struct of a class
        // contains the struct of its base.
        let mut classes = (0..self.program.classes.len()).map(ClassId::at);
        let deep = self.program.types.depth_max() > RUST_TYPES_MAX
            || classes.any(|id| self.program.ancestry(id).nth(RUST_BASES_MAX).is_some());
        let limit = deep.then(|| quote!(#![recursion_limit = "4096"]));
        let externs = self.program.has_externals().then(|| {
            quote!(
                mod externs;
            )
        });
        printer.items(quote!(#limit #externs));
        printer
    }

    fn crate_items(&self, printer: &mut Printer) {
        self.root_items(printer);
        let gateway = self.program.gateway.as_ref();
        let offer = gateway.map(|_| quote!(cmsl_gateway::offer(&API);));
        printer.items(quote! {
            fn main() {
                #offer
                cmsl_runtime::program::run(&PROGRAM)
            }
        });
    }

    fn root_items(&self, printer: &mut Printer) {
        printer.items(quote!(
            use cmsl_runtime::prelude::*;
        ));
        printer.items(self.table_exports());
        self.exports(ModuleId::at(0), printer);
        printer.items(self.context_alias());
        printer.items(self.start_main());
    }

    /// Generates the function that runs the test whose name is the program's argument.
    fn start_test(&self, initialise: Option<TokenStream>) -> TokenStream {
        let arms = self.program.tests().map(|(id, name)| {
            let prefix = self.module_path(self.program.function(id).module);
            let (name, function) = (string(&name), self.names.function(id));
            quote!(#name => #prefix #function(cx)?,)
        });
        quote! {
            fn start_main(mut start: Start) -> i32 {
                let test = std::mem::take(&mut start.arguments).concat();
                run_main(&CODE, start, |cx: &mut Context| {
                    #initialise
                    match test.as_str() {
                        #(#arms)*
                        _ => return Err(Raised::no_such_element("there is no such test")),
                    }
                    Ok(0)
                })
            }
        }
    }

    fn start_main(&self) -> TokenStream {
        let initialise = self
            .has_globals()
            .then(|| quote!(Globals::initialise(cx)?;));
        if self.program.tests().next().is_some() {
            return self.start_test(initialise);
        }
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
        let (prefix, name) = (self.module_path(function.module), self.names.function(id));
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

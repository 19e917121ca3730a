//! Assembles the generated modules, either as the files of a crate or inline in one text. Both forms
//! have the same modules with the same paths.

use std::collections::BTreeMap;

use proc_macro2::TokenStream;
use quote::quote;

use super::layout::ModulePath;
use super::name::ident;
use super::positions::{self, Places};
use super::print::{Emitted, InvalidRust, Printer};

/// The modules below the root of a program.
#[derive(Default)]
pub(super) struct Tree {
    modules: Vec<(ModulePath, Printer)>,
}

impl Tree {
    pub(super) fn add(&mut self, path: ModulePath, printer: Printer) {
        self.modules.push((path, printer));
    }

    /// Prints a `mod` declaration for each module. Returns the files of the modules and
    /// `positions.rs`, by their paths.
    pub(super) fn into_files(
        self,
        places: &Places<'_>,
        root: &mut Printer,
    ) -> Result<BTreeMap<String, Emitted>, InvalidRust> {
        let paths = self.modules.iter().map(|(path, _)| (path.clone(), ()));
        let paths = paths.chain([(vec!["positions".to_owned()], ())]);
        nest(paths.collect(), root, |head, (), root| {
            root.items(quote!(#head;))
        });
        let mut files = Vec::new();
        for (path, printer) in self.modules {
            files.push((path.join("/") + ".rs", printer.finish()?));
        }
        let maps = files.iter().map(|(path, it)| (Some(&**path), &it.map));
        let positions = positions::module(maps, places).finish()?;
        files.push(("positions.rs".to_owned(), positions));
        Ok(files.into_iter().collect())
    }

    /// Prints the modules and `positions` inline.
    pub(super) fn inline(self, places: &Places<'_>, root: &mut Printer) {
        let inline = |head, module, root: &mut Printer| {
            root.begin_module(head);
            root.splice(module);
            root.end_map();
            root.end_module();
        };
        nest(self.modules, root, inline);
        let positions = positions::module([(None, root.map())], places);
        inline(quote!(mod positions), positions, root);
    }
}

/// Calls `print` with the declaration of each module, inside inline modules for its folders.
fn nest<T>(
    mut modules: Vec<(ModulePath, T)>,
    root: &mut Printer,
    print: impl Fn(TokenStream, T, &mut Printer),
) {
    // In each folder, the files precede the subfolders.
    modules.sort_by_cached_key(|(path, _)| (path[..path.len() - 1].to_vec(), path.clone()));
    // Private modules at the top add nothing to the API of an included program.
    let head = |depth: usize, name: &str| {
        let (visibility, name) = ((depth > 0).then(|| quote!(pub)), ident(name));
        quote!(#visibility mod #name)
    };
    let mut open: Vec<String> = Vec::new();
    for (mut folders, module) in modules {
        let name = folders.pop().expect("a module should have a name");
        while !folders.starts_with(&open) {
            open.pop();
            root.end_module();
        }
        for folder in folders.drain(open.len()..) {
            root.begin_module(head(open.len(), &folder));
            open.push(folder);
        }
        print(head(open.len(), &name), module, root);
    }
    open.iter().for_each(|_| root.end_module());
}

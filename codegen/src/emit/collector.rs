//! Generates the *sites* at which a function collects its garbage.
//!
//! A `Collector` of the runtime frees only objects that were created after it, and each site passes it
//! the variables in scope. Code that holds a reference in anything but a variable, such as the iterator
//! of a `for` loop, therefore runs with a new collector.
//!
//! There is a site at the start of each iteration of a loop that creates objects, before a statement
//! that can create many objects after an earlier one did, and at the end of a recursive function.

use proc_macro2::TokenStream;
use quote::quote;

use super::body::BodyEmitter;
use super::literal::number;
use crate::ir::{Allocation, LocalId, Stmt};

/// A collector whose code is being generated.
#[derive(Default)]
pub(super) struct Collector {
    sites: usize,
    /// Whether there can be much garbage that no site has seen.
    is_behind: bool,
}

impl BodyEmitter<'_> {
    /// Generates code with a collector of its own, which is declared first if the code has sites.
    pub(super) fn with_collector(
        &mut self,
        code: impl FnOnce(&mut Self) -> TokenStream,
    ) -> (TokenStream, TokenStream) {
        self.collectors.push(Collector::default());
        let code = code(self);
        let sites = self.collectors.pop().map_or(0, |collector| collector.sites);
        let count = number(sites);
        let declaration =
            (sites > 0).then(|| quote!(let mut collector = cx.collector::<#count>();));
        (quote!(#declaration), code)
    }

    /// Generates code after which the variables that it has declared go out of scope.
    pub(super) fn in_scope(&mut self, code: impl FnOnce(&mut Self) -> TokenStream) -> TokenStream {
        let outer = self.roots.len();
        let code = code(self);
        self.roots.truncate(outer);
        code
    }

    /// Notes that a variable has come into scope.
    pub(super) fn declared(&mut self, id: LocalId) {
        let local = &self.body.locals[id.index()];
        if local.is_used && self.program().holds_references(local.ty) {
            self.roots.push(id);
        }
    }

    /// Generates the site at the start of an iteration, if the loop creates objects.
    pub(super) fn site_of_loop(&mut self, stmt: &Stmt) -> TokenStream {
        if !self.collects() || self.program().allocation_in([stmt]) == Allocation::None {
            return TokenStream::new();
        }
        self.site_with_variables()
    }

    /// Generates the site before a statement, if it needs one.
    pub(super) fn site_before(&mut self, stmt: &Stmt) -> TokenStream {
        if !self.collects() {
            return TokenStream::new();
        }
        let mut own = Allocation::None;
        stmt.expressions(&mut |expr| own = own.max(self.program().allocation_of(expr)));
        let is_behind = self.collectors.last().is_some_and(|it| it.is_behind);
        if own < Allocation::Unbounded || stmt.is_loop() || !is_behind {
            self.fall_behind(own == Allocation::Unbounded || self.is_in_loop());
            return TokenStream::new();
        }
        let site = self.site_with_variables();
        self.fall_behind(true);
        site
    }

    pub(super) fn fall_behind(&mut self, is_behind: bool) {
        if let Some(collector) = self.collectors.last_mut() {
            collector.is_behind |= is_behind;
        }
    }

    /// Whether the body must collect when it returns. Otherwise a recursion without loops never would.
    pub(super) fn collects_at_the_end(&self) -> bool {
        self.body.recurses && self.collects()
    }

    /// Generates the site at the end of the body, where only the variable `result` matters.
    pub(super) fn site_at_the_end(&mut self) -> TokenStream {
        let is_root = self.program().holds_references(self.result);
        self.site(is_root.then(|| quote!(result)).into_iter().collect())
    }

    fn collects(&self) -> bool {
        self.body.allocation == Allocation::Unbounded
    }

    fn site_with_variables(&mut self) -> TokenStream {
        let names = self.roots.iter().map(|id| &self.locals[id.index()]);
        self.site(names.map(|name| quote!(#name)).collect())
    }

    fn site(&mut self, roots: Vec<TokenStream>) -> TokenStream {
        let Some(collector) = self.collectors.last_mut() else {
            return TokenStream::new();
        };
        let site = number(collector.sites);
        (collector.sites, collector.is_behind) = (collector.sites + 1, false);
        let run = match self.body.recurses {
            true => quote!(run_in_recursion),
            false => quote!(run),
        };
        quote!(collector.#run(#site, &[#(&#roots),*], cx);)
    }
}

//! Caches the results of checking function, method and constructor bodies, so that the language
//! server need not check an unchanged body again after an edit. The results include the body's
//! *facts*: the calls, writes and other effects that it performs directly.
//!
//! An entry is valid as long as the program's declarations are unchanged, so that every id keeps
//! its meaning, and the body has the same span. In an incremental analysis, code that was not
//! parsed again keeps its spans, even if it moves within the file.

use std::collections::BTreeMap;

use cmsl_parser::{Diagnostic, Span, ast};

use super::{Checker, Facts, Replicated, Source};
use crate::index::{Area, Use};
use crate::ir::{Body, CallTarget, ClassId};

/// Cached results, keyed by function, method or constructor. `known` holds those of the previous
/// version, and `next` collects those of the current one.
#[derive(Debug, Default)]
pub(crate) struct Bodies {
    known: BTreeMap<CallTarget, CachedBody>,
    next: BTreeMap<CallTarget, CachedBody>,
    checked: usize,
}

#[derive(Debug)]
struct CachedBody {
    places: Places,
    /// The body's local variables, without its statements.
    body: Body,
    facts: Facts,
    diagnostics: Vec<Diagnostic>,
    uses: Vec<Use>,
    creations: Vec<Area<ClassId>>,
    replicated: Vec<Replicated>,
    /// Spans outside the body that this entry refers to. The entry is dropped if an edit changes or
    /// removes the code at any of them.
    elsewhere: Vec<Span>,
}

/// The spans of a function's declaration and of its definition.
type Places = [Option<Span>; 2];

/// The lengths of the checker's result lists before a body was checked.
pub(crate) struct Mark {
    diagnostics: usize,
    uses: usize,
    creations: usize,
    replicated: usize,
}

impl Bodies {
    /// Returns the cache for the next version, without the entries that refer to a span for which
    /// `lives` returns false.
    pub fn kept(self, lives: impl Fn(Span) -> bool) -> Self {
        let mut known = self.next;
        known.retain(|_, body| body.elsewhere.iter().all(|&span| lives(span)));
        Self {
            known,
            ..Self::default()
        }
    }

    /// Discards the results of the previous version.
    pub fn forget(&mut self) {
        self.known.clear();
    }

    /// Returns the number of bodies that were checked, not restored, for this version.
    pub fn checked(&self) -> usize {
        self.checked
    }
}

fn all(function: &ast::Function) -> Span {
    let block = function.body.as_ref();
    block.map_or(function.head, |block| function.head.to(block.span))
}

fn places(source: &Source<'_>) -> Places {
    [source.declaration.map(all), source.definition.map(all)]
}

impl Checker<'_> {
    /// Restores the cached results for a body and returns `None`. On a cache miss, returns the mark
    /// to pass to `remember` after the body has been checked.
    pub fn restore_cached(&mut self, target: CallTarget, source: &Source<'_>) -> Option<Mark> {
        let mark = self.mark();
        let Some(bodies) = &mut self.bodies else {
            return Some(mark);
        };
        let known = bodies.known.remove(&target);
        let Some(known) = known.filter(|known| known.places == places(source)) else {
            return Some(mark);
        };
        self.diagnostics.extend(known.diagnostics.iter().cloned());
        self.replicated.extend(&known.replicated);
        if let Some(index) = &mut self.index {
            index.restore_cached(&known.uses, &known.creations);
        }
        if let Some(body) = self.program.body_of_mut(target) {
            *body = known.body.clone();
        }
        if let Some(facts) = self.facts_mut(target) {
            *facts = known.facts.clone();
        }
        if let Some(bodies) = &mut self.bodies {
            bodies.next.insert(target, known);
        }
        None
    }

    /// Discards the diagnostics and facts recorded for a body since `mark`, but keeps its resolved
    /// names. Used when the body has a syntax error, which makes those results unreliable.
    pub fn discard_results(&mut self, target: CallTarget, mark: &Mark) {
        self.diagnostics.truncate(mark.diagnostics);
        self.replicated.truncate(mark.replicated);
        if let Some(facts) = self.facts_mut(target) {
            *facts = Facts::default();
        }
    }

    /// Rolls back everything recorded for a body since `mark`, and restores its facts to `facts`.
    pub fn retract(&mut self, target: CallTarget, mark: &Mark, facts: Facts) {
        self.discard_results(target, mark);
        if let Some(slot) = self.facts_mut(target) {
            *slot = facts;
        }
        if let Some(index) = &mut self.index {
            index.truncate(mark.uses, mark.creations);
        }
        if let Some(body) = self.program.body_of_mut(target) {
            body.locals.truncate(body.parameters);
        }
    }

    /// Caches the results recorded for a body since `mark`.
    pub fn remember(&mut self, target: CallTarget, source: &Source<'_>, mark: &Mark) {
        if self.bodies.is_none() {
            return;
        }
        let places = places(source);
        let body = self.program.body_of(target);
        let body = Body {
            locals: body.locals.clone(),
            parameters: body.parameters,
            ..Body::default()
        };
        let facts = self.facts_mut(target).cloned().unwrap_or_default();
        let since = |from: usize, diagnostics: &[Diagnostic]| {
            diagnostics.get(from..).unwrap_or_default().to_vec()
        };
        let diagnostics = since(mark.diagnostics, &self.diagnostics);
        let replicated = self.replicated.get(mark.replicated..).unwrap_or_default();
        let index = self.index.as_ref();
        let (uses, creations) = index
            .map(|index| index.since(mark.uses, mark.creations))
            .unwrap_or_default();
        let mut known = CachedBody {
            places,
            body,
            facts,
            diagnostics,
            uses,
            creations,
            replicated: replicated.to_vec(),
            elsewhere: Vec::new(),
        };
        known.elsewhere = known.elsewhere();
        if let Some(bodies) = &mut self.bodies {
            bodies.checked += 1;
            bodies.next.insert(target, known);
        }
    }

    fn mark(&self) -> Mark {
        let (uses, creations) = self
            .index
            .as_ref()
            .map(|index| index.len())
            .unwrap_or((0, 0));
        Mark {
            diagnostics: self.diagnostics.len(),
            uses,
            creations,
            replicated: self.replicated.len(),
        }
    }

    pub fn facts_mut(&mut self, target: CallTarget) -> Option<&mut Facts> {
        match target {
            CallTarget::Function(id) => self.function_facts.get_mut(id.index()),
            CallTarget::Method(id) => self.method_facts.get_mut(id.index()),
            CallTarget::Constructor(id) => self.constructor_facts.get_mut(id.index()),
        }
    }
}

impl CachedBody {
    fn elsewhere(&self) -> Vec<Span> {
        let said = self.diagnostics.iter().flat_map(|wrong| {
            let labels = wrong.labels.iter().map(|label| label.span);
            std::iter::once(wrong.span).chain(labels)
        });
        let facts = &self.facts;
        let writes = facts.writes.iter().map(|write| write.span);
        let calls = facts.calls.iter().map(|call| call.span);
        let globals = facts.globals.iter().map(|global| global.1);
        let locals = self.body.locals.iter().map(|local| local.span);
        let mut spans: Vec<Span> = said
            .chain(writes)
            .chain(calls)
            .chain(globals)
            .chain(locals)
            .chain(self.uses.iter().map(|known| known.span))
            .filter(|&span| span != Span::default() && !self.is_here(span))
            .collect();
        spans.sort_unstable();
        spans.dedup();
        spans
    }

    fn is_here(&self, span: Span) -> bool {
        self.places.iter().flatten().any(|place| {
            place.file == span.file && place.start <= span.start && span.end <= place.end
        })
    }
}

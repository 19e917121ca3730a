//! Proves that a server class can have `protocol register`, or finds the expression that prevents it.
//!
//! A *cell* is an attribute, or one key of a map attribute. Each public method must use at most one
//! cell, and either read it or overwrite it without reading any state. Cells are then independent, so
//! the server is linearizable if each cell is.
//!
//! The server's object may be used only to reach its attributes and methods. No other object can then
//! refer to it, and only its own methods need to be examined.
//!
//! Every server class is analysed, because a Rust service chooses the protocol at run time.

mod invokes;
mod paths;
mod uses;

use std::collections::BTreeMap;

use cmsl_parser::{Diagnostic, Span};

use crate::checker::Checker;
use crate::codes::servers;
use crate::ir::{
    CallTarget, CellUse, Cells, ClassId, ClassKind, Effects, MethodId, Obstacle, Program,
};
use uses::Uses;

/// The help for a method that updates a cell. A caller that reads and then writes is not atomic.
const PASS_THE_VALUE: &str = "remove `protocol register`; if concurrent updates may overwrite each \
                              other, you can instead pass the complete new value as an argument";

const KEEP_DEFAULT: &str = "remove `protocol register`: the default protocol runs any method";

/// A reason why a class cannot be a register.
struct Problem {
    /// A clause without its subject, such as "uses two cells".
    what: String,
    span: Span,
    /// The text for `span`.
    note: &'static str,
    /// Another expression that is part of the problem.
    other: Option<(Span, &'static str)>,
    help: &'static str,
}

impl Problem {
    fn new(what: impl Into<String>, span: Span, note: &'static str) -> Self {
        Self {
            what: what.into(),
            span,
            note,
            other: None,
            help: KEEP_DEFAULT,
        }
    }

    fn with(self, span: Span, note: &'static str) -> Self {
        let other = Some((span, note));
        Self { other, ..self }
    }

    fn help(self, help: &'static str) -> Self {
        Self { help, ..self }
    }

    /// Returns the problem of code with these effects, if they reach outside the server.
    fn of_effects(effects: Effects, span: Span) -> Option<Self> {
        let what = if effects.calls_servers || effects.manages_servers || effects.waits {
            "uses another server"
        } else if effects.embedded || effects.embedded_objects {
            "uses `extern` code"
        } else if effects.secrets {
            "calls `new_token`"
        } else if effects.output {
            "prints"
        } else {
            return None;
        };
        let note = "this would happen on every replica, possibly several times";
        Some(
            Self::new(what, span, note)
                .help("do this in the caller, or remove `protocol register`"),
        )
    }
}

/// The analysis of one class.
struct Analysis<'a> {
    program: &'a Program,
    class: ClassId,
    methods: Vec<(MethodId, Option<CellUse>)>,
    /// Each problem with its subject, such as the name of a method.
    problems: Vec<(String, Problem)>,
    /// The first use of `now ()` in a method.
    clock: Option<Span>,
}

/// Sets `cells` on every server class, and reports the classes that are wrongly created as registers.
pub(super) fn check(checker: &mut Checker<'_>) {
    let invoked = invokes::in_servers(checker);
    for class in (0..checker.program.classes.len()).map(ClassId::at) {
        if checker.program.class(class).kind != ClassKind::Server {
            continue;
        }
        let mut analysis = Analysis::of(&checker.program, class);
        analysis.check_invokes(&invoked);
        let mut created = checker.replicated.iter().filter(|it| it.class == class);
        let protocol = created.find_map(|it| it.register);
        let diagnostics = protocol.map(|span| analysis.diagnostics(span));
        let cells = match analysis.problems.into_iter().next() {
            None if let Some(migration) = checker.program.migration_in_state(class) => {
                Cells::Impossible(Obstacle {
                    span: migration.span,
                    message: format!("its state has the migration `{}`", migration.name),
                })
            }
            None => Cells::Proved(analysis.methods),
            Some((subject, Problem { what, span, .. })) => {
                let message = format!("{subject} {what}");
                Cells::Impossible(Obstacle { message, span })
            }
        };
        checker
            .diagnostics
            .extend(diagnostics.into_iter().flatten());
        if let Some(class) = checker.class_mut(class) {
            class.cells = Some(cells);
        }
    }
}

impl<'a> Analysis<'a> {
    fn of(program: &'a Program, class: ClassId) -> Self {
        let mut analysis = Self {
            program,
            class,
            methods: Vec::new(),
            problems: Vec::new(),
            clock: None,
        };
        let note = "a register only stores cells, and runs nothing later";
        let later = super::waiting::first_use(program, class);
        analysis.add(
            "the class".to_owned(),
            later.map(|(what, span)| Problem::new(what, span, note)),
        );
        for method in program.public_methods(class) {
            let own = program.implementation(method, class);
            match analysis.cell_of(own) {
                Ok(cell) => analysis.methods.push((method, cell)),
                Err(problem) => {
                    analysis.add(format!("`{}`", program.method(own).name), Some(problem))
                }
            }
        }
        for &id in &program.class(class).constructors {
            let uses = Uses::of_constructor(program, class, id);
            analysis.add("the constructor".to_owned(), uses.problem);
        }
        for owner in program.ancestry(class) {
            analysis.check_declarations(owner);
        }
        analysis.check_names();
        analysis
    }

    fn add(&mut self, subject: String, problem: Option<Problem>) {
        self.problems
            .extend(problem.map(|problem| (subject, problem)));
    }

    /// Checks the invariants, relations and private methods of the class or of one of its bases.
    fn check_declarations(&mut self, owner: ClassId) {
        let (program, owner) = (self.program, self.program.class(owner));
        for invariant in &owner.invariants {
            let uses = Uses::of_invariant(program, self.class, &invariant.expr);
            self.add("an invariant".to_owned(), uses.single_cell().err());
        }
        for field in owner.fields.iter().map(|id| program.field(*id)) {
            let note = "setting it also changes the object on the other side";
            let problem = field
                .inverse
                .map(|_| Problem::new("has an inverse", field.span, note));
            self.add(format!("`{}`", field.name), problem);
        }
        // The runtime treats the whole class differently if any of its methods calls servers.
        for method in owner.methods.iter().map(|id| program.method(*id)) {
            let calls = method.effects.calls_servers || method.effects.manages_servers;
            if calls && self.problems.is_empty() {
                let problem = Problem::of_effects(method.effects, method.span);
                self.add(format!("`{}`", method.name), problem);
            }
        }
    }

    /// A cell is stored under the name of its attribute, so a base class must not use that name too.
    fn check_names(&mut self) {
        let (program, mut names) = (self.program, BTreeMap::new());
        for id in program.stored_fields(program.class(self.class)) {
            let (name, span) = (program.oldest_field_name(id), program.field(id).span);
            let problem = names.insert(name, span).map(|first| {
                let problem =
                    Problem::new("names two attributes", span, "both would be the same cell");
                problem
                    .with(first, "the first one")
                    .help("rename one of them")
            });
            self.add(format!("`{name}`"), problem);
        }
    }

    fn check_invokes(&mut self, invoked: &[(MethodId, Span)]) {
        let (program, class) = (self.program, self.class);
        for &(id, span) in invoked {
            let writes = |(method, cell): &(MethodId, Option<CellUse>)| {
                let is_same = program.overrides(program.implementation(*method, class), id);
                is_same && cell.is_some_and(|cell| cell.is_write)
            };
            let problem = self.methods.iter().any(writes).then(|| {
                let what = format!("uses `invoke` for the write `{}`", program.method(id).name);
                let problem = Problem::new(
                    what,
                    span,
                    "this write would be lost if the caller's host failed",
                );
                problem.help("call the method without `invoke`")
            });
            self.add("a server".to_owned(), problem);
        }
    }

    /// Returns the cell that a public method uses.
    fn cell_of(&mut self, id: MethodId) -> Result<Option<CellUse>, Problem> {
        let (program, method) = (self.program, self.program.method(id));
        let uses = Uses::of_method(program, self.class, id);
        self.clock = self.clock.or(uses.clock);
        let (changed, found) = (uses.changed_object, uses.found.clone());
        let Some(cell) = uses.single_cell()? else {
            return Ok(None);
        };
        let name = &program.field(cell.field).name;
        let first = |is_write| {
            found
                .iter()
                .find(|(it, _)| it.is_write == is_write)
                .map(|it| it.1)
        };
        match (first(false), first(true)) {
            (Some(read), Some(write)) => {
                let what = format!("both reads and writes `{name}`");
                let note = "a register can only overwrite a cell without looking at it";
                Err(Problem::new(what, write, note).with(read, "read here"))
            }
            (Some(read), None) if program.effects_of(CallTarget::Method(id)).writes_state() => {
                let what = format!("changes an object that may belong to `{name}`");
                let note = "a register can only replace a cell as a whole";
                let problem = Problem::new(what, changed.unwrap_or(method.span), note);
                Err(problem.with(read, "read here").help(PASS_THE_VALUE))
            }
            (None, Some(write)) => match paths::exit_without_write(program, self.class, id) {
                None => Ok(Some(cell)),
                Some(exit) => {
                    let what = format!("may return without writing `{name}`");
                    let help = "write on every path, or reject the call with `pre` or `throw`";
                    let problem = Problem::new(what, exit, "this can be reached without a write");
                    Err(problem.with(write, "written here").help(help))
                }
            },
            _ => Ok(Some(cell)),
        }
    }

    /// Returns the diagnostics for a class that is created with `protocol register` at this place.
    fn diagnostics(&self, protocol: Span) -> Vec<Diagnostic> {
        let class = &self.program.class(self.class).name;
        let errors = self.problems.iter().map(|(subject, problem)| {
            let message = format!(
                "`{class}` cannot be a register, because {subject} {}",
                problem.what
            );
            let error = Diagnostic::new(servers::NOT_A_REGISTER, problem.span, message);
            let error = error.note(problem.note).help(problem.help);
            let labels = problem
                .other
                .into_iter()
                .filter(|(span, _)| *span != problem.span);
            labels.fold(error, |error, (span, text)| error.label(span, text))
        });
        let warning = self.clock.filter(|_| self.problems.is_empty()).map(|span| {
            let message = "`now ()` can move backwards in a register";
            Diagnostic::new(servers::REGISTER_CLOCK, span, message)
                .note("each call may use the clock of a different replica")
                .help("if the order of the times matters, pass the time as an argument")
        });
        let all = errors.chain(warning);
        all.map(|it| it.label(protocol, "required by this"))
            .collect()
    }
}

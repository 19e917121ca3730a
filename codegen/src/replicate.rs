//! The source rewrite behind `cmsl replicate`: replaces `new C` with `server C …`, preserving
//! layout and comments.
//!
//! The input program must be free of errors. The result may not be, so the caller has to check it
//! again.

use std::collections::{BTreeMap, BTreeSet};

use cmsl_parser::ast::{Item, ItemKind};
use cmsl_parser::{FileId, Span};

use crate::ir::{Block, ClassId, ClassKind, Expr, ExprKind, Program};
use crate::load::Loaded;

/// A request to turn objects of a class into servers.
#[derive(Clone, Debug)]
pub struct Replication {
    /// The class name, qualified with its modules if it would otherwise be ambiguous.
    pub class: String,
    /// The server properties, such as `tolerance (1)`, as source code to append to each rewritten
    /// expression.
    pub properties: String,
    /// Restricts the rewrite to this line of the root file. `None` rewrites all `new` expressions
    /// of the class.
    pub line: Option<u32>,
}

/// The reason why a request changed nothing.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Refusal {
    /// The program declares no class with the name. Holds the most similar name, if any.
    UnknownClass(Option<String>),
    /// Several classes have the name.
    Ambiguous(Vec<String>),
    /// The class is `extern`, so it cannot become a server class.
    CannotBeServer,
    /// No `new` expression creates the class, or none does on the requested line.
    NoCreation,
}

/// A rewritten file.
#[derive(Clone, Debug)]
pub struct Edited {
    /// The id of the file.
    pub file: FileId,
    /// The new source code.
    pub text: String,
    /// The spans of the rewritten `new` expressions in the original source code.
    pub creations: Vec<Span>,
}

/// Applies a request and returns the files that change.
///
/// # Errors
/// Returns a [`Refusal`] if the class is unknown, ambiguous or unsuitable, or if no creation
/// matches.
pub fn replicate(
    loaded: &Loaded,
    program: &Program,
    request: &Replication,
) -> Result<Vec<Edited>, Refusal> {
    let class = class_named(program, &request.class)?;
    let kind = program.class(class).kind;
    if !matches!(kind, ClassKind::Ordinary | ClassKind::Server) {
        return Err(Refusal::CannotBeServer);
    }
    let root = loaded.files.last().map(|file| file.file);
    let wanted = |span: &Span| {
        request.line.is_none_or(|line| {
            Some(span.file) == root && loaded.sources.position(*span).line == line
        })
    };
    let creations: BTreeSet<Span> = creations(program, class)
        .into_iter()
        .filter(wanted)
        .collect();
    if creations.is_empty() {
        return Err(Refusal::NoCreation);
    }
    // Edits of each file as (start, end, replacement). They are applied back to front, so that the
    // offsets stay valid.
    let mut edits: BTreeMap<FileId, Vec<(usize, usize, String)>> = BTreeMap::new();
    for span in &creations {
        let of_file = edits.entry(span.file).or_default();
        let range = span.range();
        of_file.push((range.start, range.start + "new".len(), "server".to_owned()));
        of_file.push((range.end, range.end, format!(" {}", request.properties)));
    }
    if kind == ClassKind::Ordinary {
        for file in &loaded.files {
            let mut places = Vec::new();
            declarations(&file.items, program.class(class).span, &mut places);
            for span in places {
                let at = span.range().start;
                let of_file = edits.entry(span.file).or_default();
                of_file.push((at, at, "server ".to_owned()));
            }
        }
    }
    let edited = edits.into_iter().map(|(file, mut edits)| {
        edits.sort();
        let mut text = loaded.sources.source(file).text().to_owned();
        for (start, end, new) in edits.into_iter().rev() {
            text.replace_range(start..end, &new);
        }
        let creations = creations
            .iter()
            .copied()
            .filter(|span| span.file == file)
            .collect();
        Edited {
            file,
            text,
            creations,
        }
    });
    Ok(edited.collect())
}

fn class_named(program: &Program, name: &str) -> Result<ClassId, Refusal> {
    let names: Vec<(ClassId, String)> = (0..program.classes.len())
        .map(ClassId::at)
        .filter(|&id| !matches!(program.class(id).kind, ClassKind::Predefined(_)))
        .map(|id| {
            let class = program.class(id);
            (id, program.qualified(&class.name, class.module))
        })
        .collect();
    let fits = |full: &str| full == name || full.ends_with(&format!("::{name}"));
    let exact = names.iter().find(|(_, full)| full == name);
    let found: Vec<&(ClassId, String)> = match exact {
        Some(exact) => vec![exact],
        None => names.iter().filter(|(_, full)| fits(full)).collect(),
    };
    match found.as_slice() {
        [(id, _)] => Ok(*id),
        [] => {
            let all = names.iter().map(|(_, full)| full.as_str());
            let nearest = cmsl_parser::diagnostic::nearest(name, all);
            Err(Refusal::UnknownClass(nearest.map(str::to_owned)))
        }
        several => Err(Refusal::Ambiguous(
            several.iter().map(|(_, full)| full.clone()).collect(),
        )),
    }
}

/// Returns the spans of the `new` expressions that create objects of `class`.
fn creations(program: &Program, class: ClassId) -> Vec<Span> {
    let mut found = Vec::new();
    let mut note = |expr: &Expr| {
        if let ExprKind::New { constructor, .. } = expr.kind
            && program.constructor(constructor).class == class
        {
            found.push(expr.span);
        }
    };
    for target in program.targets() {
        in_block(&program.body_of(target).block, &mut note);
        program
            .conditions_of(target)
            .for_each(|expr| expr.each(&mut note));
    }
    for global in &program.globals {
        if let Some(init) = &global.init {
            init.each(&mut note);
        }
    }
    found
}

fn in_block(block: &Block, note: &mut dyn FnMut(&Expr)) {
    block.each_stmt(&mut |stmt| stmt.expressions(&mut |expr| expr.each(note)));
}

/// Collects the spans of the class's definition and of its forward declarations in the same scope.
/// `name` is the span of the name in the definition.
fn declarations(items: &[std::sync::Arc<Item>], name: Span, found: &mut Vec<Span>) {
    let is_defined_here = items
        .iter()
        .any(|item| matches!(&item.kind, ItemKind::Class(class) if class.name.span == name));
    for item in items {
        match &item.kind {
            ItemKind::Module(module) => declarations(&module.items, name, found),
            ItemKind::Class(class) if class.server.is_none() => {
                let is_forward_declaration = is_defined_here
                    && class.members.is_none()
                    && items.iter().any(|other| {
                        matches!(&other.kind, ItemKind::Class(defined)
                            if defined.name.span == name
                                && defined.name.as_str() == class.name.as_str())
                    });
                if class.name.span == name || is_forward_declaration {
                    found.push(item.span);
                }
            }
            _ => {}
        }
    }
}

//! Generates the module `positions`, through which the runtime finds the place in the CMSL source
//! where an exception was raised, and the functions that it has left.

use std::collections::BTreeMap;
use std::fmt::Write as _;

use cmsl_parser::{FileId, Sources, Span};

use super::literal::string;
use super::print::{Printer, SourceMap};
use crate::ir::{Body, ClassId, Condition, Program};

/// The source code of a program, and the function that each part of it belongs to.
pub(super) struct Places<'a> {
    sources: &'a Sources,
    /// The end and the function of each range, by its start. Ranges do not overlap.
    functions: BTreeMap<(FileId, u32), (u32, String)>,
}

impl<'a> Places<'a> {
    pub(super) fn of(program: &Program, sources: &'a Sources) -> Self {
        let functions = BTreeMap::new();
        let mut places = Self { sources, functions };
        for it in &program.functions {
            let name = match program.qualified(&it.name, it.module) {
                name if it.is_test => format!("test {name:?}"),
                name => name,
            };
            places.add_function(&name, it.span, &it.body, [&it.pre, &it.post]);
        }
        for it in &program.methods {
            let name = format!("{}::{}", program.class_name(it.class), it.name);
            places.add_function(&name, it.span, &it.body, [&it.pre, &it.post]);
        }
        for it in &program.constructors {
            let name = format!("the constructor of {}", program.class_name(it.class));
            places.add_function(&name, it.span, &it.body, [&it.pre, &it.post]);
            let arguments = it.base_call.iter().flat_map(|(_, arguments)| arguments);
            arguments.for_each(|argument| places.add(argument.span, &name));
        }
        for (index, class) in program.classes.iter().enumerate() {
            for invariant in &class.invariants {
                let class = program.class_name(ClassId::at(index));
                places.add(invariant.span, &format!("an invariant of {class}"));
            }
        }
        places
    }

    fn add_function(&mut self, name: &str, head: Span, body: &Body, contract: [&[Condition]; 2]) {
        // The initial values of attributes are statements of a constructor, outside its braces.
        let statements = body.block.statements.iter().map(|stmt| stmt.span);
        let conditions = contract.into_iter().flatten().map(|it| it.span);
        for span in [body.block.span, head]
            .into_iter()
            .chain(conditions)
            .chain(statements)
        {
            self.add(span, name);
        }
    }

    fn add(&mut self, span: Span, name: &str) {
        if span.start < span.end && self.function_at(span).is_empty() {
            let range = (span.end, name.to_owned());
            self.functions.insert((span.file, span.start), range);
        }
    }

    fn function_at(&self, span: Span) -> &str {
        let mut before = self
            .functions
            .range((span.file, 0)..=(span.file, span.start));
        let range = before.next_back().filter(|(_, (end, _))| span.start < *end);
        range.map_or("", |(_, (_, name))| name)
    }

    fn position(&self, span: Span) -> String {
        let source = self.sources.source(span.file);
        let position = source.position(span.start);
        format!("{}:{}:{}", source.name(), position.line, position.column)
    }
}

/// Generates the module from the source map of each file. A file is given by its path relative to the
/// module's own file, or as `None` if it contains the module.
///
/// There is an entry for every statement, so the text is formatted directly, one entry per line.
pub(super) fn module<'a>(
    maps: impl IntoIterator<Item = (Option<&'a str>, &'a SourceMap)>,
    places: &Places<'_>,
) -> Printer {
    let mut text = String::from("pub const POSITIONS: &[cmsl_runtime::object::Positions] = &[\n");
    for (file, map) in maps.into_iter().filter(|it| !it.1.entries.is_empty()) {
        let file = file.map_or("None".to_owned(), |path| format!("Some({})", string(path)));
        text.push_str("    cmsl_runtime::object::Positions {\n        origin: file!(),\n");
        let _ = writeln!(text, "        file: {file},\n        lines: &[");
        for entry in &map.entries {
            let position = entry
                .span
                .map_or_else(String::new, |it| places.position(it));
            let _ = writeln!(text, "            ({}, {}),", entry.line, string(&position));
        }
        text.push_str("        ],\n        functions: &[\n");
        let mut previous = "";
        for entry in &map.entries {
            let function = entry.span.map_or("", |it| places.function_at(it));
            if std::mem::replace(&mut previous, function) != function {
                let _ = writeln!(text, "            ({}, {}),", entry.line, string(function));
            }
        }
        text.push_str("        ],\n    },\n");
    }
    text.push_str("];\n");
    let mut printer = Printer::new("Maps lines of generated Rust to positions in the CMSL source.");
    printer.text(&text);
    printer
}

//! Formats collections and objects for `print`, `println`, `format` and `to_string`.
//!
//! Programs can store the result, so it depends on nothing that differs between replicas or
//! releases: not on the ids of objects, and not on Rust's escaping of strings.

use super::text::STRING_BYTES_MAX;
use super::{Text, Value};
use crate::reference::Target;
use crate::{Context, Handle, Item, Outcome, limits};
use std::fmt::{self, Write as _};

/// Maximum number of objects that are printed inside each other.
const DEPTH_MAX: usize = 32;

#[doc(hidden)]
pub struct Printer<'a> {
    cx: &'a Context,
    text: String,
    /// The ids of the objects that are being printed, outermost first.
    open: Vec<u64>,
}

/// Formats a value with all its parts.
///
/// # Errors
/// `resource_exhausted` if the result exceeds 64 MiB.
#[track_caller]
pub fn printed(value: &impl Value, cx: &Context) -> Outcome<Text> {
    let mut printer = Printer {
        cx,
        text: String::new(),
        open: Vec::new(),
    };
    value.print(&mut printer);
    Text::new(printer.text)
}

impl Printer<'_> {
    fn is_full(&self) -> bool {
        limits::in_time();
        self.text.len() > STRING_BYTES_MAX
    }

    pub(super) fn write(&mut self, value: impl fmt::Display) {
        let _ = write!(self.text, "{value}");
    }

    /// Writes a string or char as a literal.
    pub(super) fn quoted(&mut self, quote: char, text: &str) {
        self.text.push(quote);
        for char in text.chars() {
            match char {
                '\n' => self.text.push_str("\\n"),
                '\r' => self.text.push_str("\\r"),
                '\t' => self.text.push_str("\\t"),
                _ if char == quote || char == '\\' => self.text.extend(['\\', char]),
                _ if char.is_ascii_control() => self.write(char.escape_unicode()),
                _ => self.text.push(char),
            }
        }
        self.text.push(quote);
    }

    pub(super) fn sequence<T>(
        &mut self,
        [open, close]: [char; 2],
        elements: impl Iterator<Item = T>,
        print: impl Fn(T, &mut Self),
    ) {
        self.text.push(open);
        for (index, element) in elements.enumerate() {
            if self.is_full() {
                return;
            }
            self.text.push_str(if index == 0 { "" } else { ", " });
            print(element, self);
        }
        self.text.push(close);
    }

    pub(super) fn reference(&mut self, target: &Target) {
        let print = |element: &Target, out: &mut Self| match element.first() {
            Item::Null => out.write("null"),
            Item::Local(handle) => out.object(handle),
            Item::Server(server) | Item::Key(server) => {
                out.server("server", server.class);
                if let Some(key) = element.key() {
                    out.write("[");
                    out.quoted('"', key);
                    out.write("]");
                }
            }
        };
        match target.elements() {
            [only] => print(only, self),
            all => self.sequence(['[', ']'], all.iter(), print),
        }
    }

    /// Writes a `keyed<T>`, given the class of its server.
    pub(crate) fn keyed(&mut self, class: Option<u32>) {
        match class {
            Some(class) => self.server("keyed server", class),
            None => self.write("null"),
        }
    }

    fn server(&mut self, kind: &str, class: u32) {
        let class = self.cx.heap().class_at(class);
        self.write(format_args!("{kind} {}", class.map_or("?", |it| it.name)));
    }

    fn object(&mut self, handle: Handle) {
        let heap = self.cx.heap();
        let Some(object) = heap.object(handle) else {
            return self.write("null");
        };
        self.write(object.class_name());
        if self.open.contains(&handle.id) || self.open.len() >= DEPTH_MAX || self.is_full() {
            return self.write(" {…}");
        }
        self.open.push(handle.id);
        let (mut names, mut before) = (heap.attribute_names(object), " { ");
        object.all(&mut |attribute| {
            // Only the predefined exceptions have no table of attributes.
            self.write(format_args!(
                "{before}{} = ",
                names.next().unwrap_or("message")
            ));
            attribute.print(self);
            before = ", ";
        });
        self.write(if before == ", " { " }" } else { " {}" });
        self.open.pop();
    }
}

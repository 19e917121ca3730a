//! Lowers `after` and `every`.

use cmsl_parser::{Diagnostic, Span, ast};

use super::{Lower, poison, typed};
use crate::checker::{Receiver, Write};
use crate::codes::{names, servers};
use crate::ir::{Builtin, ClassKind, Expr, ExprKind, Rust, Timer, Type};

impl<'a> Lower<'_, 'a> {
    pub fn timer(&mut self, timer: &'a ast::Timer, span: Span) -> Expr {
        let wrong = typed(poison(span).kind, Type::Timer, span);
        let delay = self.delay(&timer.delay);
        let values = self.arguments(&timer.arguments);
        let word = if timer.repeats { "every" } else { "after" };
        let Some(this) = self.note_timer_change(word, span) else {
            return wrong;
        };
        let (Some(class), name) = (self.class, &timer.method) else {
            return wrong;
        };
        let methods = self.checker.find_methods(class, name.as_str());
        if methods.is_empty() {
            let (owner, members) = (
                self.checker.class_name(class).to_owned(),
                self.checker.member_names(class),
            );
            let mut unknown = names::unknown_member(&owner, name.as_str(), name.span, members);
            unknown.help.get_or_insert_with(|| {
                format!("declare it in `{owner}`: a timer calls a method of its own server")
            });
            self.report(unknown);
            return wrong;
        }
        let Some((method, arguments)) = self.choose_method(&this, &methods, name, values, span)
        else {
            return wrong;
        };
        for argument in &arguments {
            if !self.checker.program.is_timer_argument(argument.ty) {
                let message = format!(
                    "a timer cannot keep a value of type `{}`",
                    self.show(argument.ty)
                );
                let help = "keep the object in a map, and pass its key";
                self.report(Diagnostic::new(servers::BAD_TIMER, argument.span, message).help(help));
            }
        }
        self.facts.effects.time = true;
        self.facts.timers.push((method, span));
        let timer = Timer {
            repeats: timer.repeats,
            delay,
            method,
            arguments,
        };
        typed(ExprKind::Timer(Box::new(timer)), Type::Timer, span)
    }

    /// Lowers an interval, or a number of seconds.
    fn delay(&mut self, delay: &'a ast::Expr) -> Expr {
        let value = self.value(delay);
        if value.ty == Type::Interval {
            return value;
        }
        let seconds = match value.ty.is_number() {
            true => self.cast(value, Type::Double, delay.span),
            false => self.convert(value, Type::Double, "a delay in seconds"),
        };
        let interval = Builtin::Function(Rust("Interval::new()?"));
        typed(
            ExprKind::Builtin(interval, vec![seconds]),
            Type::Interval,
            delay.span,
        )
    }

    /// Records that the body sets or cancels a timer. Returns `this`, or reports that there is no server.
    pub fn note_timer_change(&mut self, word: &str, span: Span) -> Option<Expr> {
        let is_server = |class: &_| self.checker.program.class(*class).kind == ClassKind::Server;
        if !self.has_this || self.class.filter(is_server).is_none() {
            let message =
                format!("`{word}` is only allowed in a method or constructor of a server class");
            let help = "timers belong to a server; elsewhere, wait with `sleep (seconds)`";
            self.report(Diagnostic::new(servers::BAD_TIMER, span, message).help(help));
            return None;
        }
        self.facts.effects.timers = true;
        self.facts.writes.push(Write {
            receiver: Receiver::This,
            span,
        });
        Some(self.this(span))
    }
}

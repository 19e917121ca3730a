//! Servers and futures. A call to a server copies its arguments, result and exception, and either
//! completes or has no effect on the server.

use cmsl_parser::Span;
use cmsl_parser::ast::{Accept, Expr, ExprKind, FailureModel, PropertyKind, Server};

use super::agenda::completed;
use super::value::{Item, Ty, Value};
use super::world::Routine;
use super::{Frame, Interpreter, Raised, Step, Stop, abandon};

impl<'a> Interpreter<'a> {
    /// Runs `run` as a call on a server, and rolls back its changes if it raises.
    pub(super) fn at_server<T>(
        &mut self,
        server: Option<usize>,
        run: impl FnOnce(&mut Self) -> Step<T>,
    ) -> Step<T> {
        self.undo.push(Vec::new());
        self.busy.extend(server);
        let (depth, timers) = (self.depth, self.agenda.timers.clone());
        let outcome = run(self);
        self.depth = depth;
        if server.is_some() {
            self.busy.pop();
        }
        match outcome {
            Ok(value) => {
                self.undo.pop();
                Ok(value)
            }
            Err(Stop::Raised(raised)) => {
                let to = self.busy.last().copied();
                let object = self.copy_of_object(raised.object, to)?;
                self.roll_back();
                self.agenda
                    .timers
                    .retain(|timer| Some(timer.server) != server);
                self.agenda.timers.extend(
                    timers
                        .into_iter()
                        .filter(|timer| Some(timer.server) == server),
                );
                let span = raised.span;
                Err(Stop::Raised(Raised { object, span }))
            }
            Err(other) => Err(other),
        }
    }

    /// Sends a call to a server, and returns its future.
    pub(super) fn send(
        &mut self,
        server: usize,
        method: &Routine<'a>,
        arguments: &[Value],
        span: Span,
    ) -> Step<Value> {
        let reply = if self.heap[server].deleted {
            Err(self.raise("server_failed", "", span))
        } else if self.busy.last() == Some(&server) {
            // A server's call to itself is a local call, so nothing is copied.
            self.dispatch(server, method, arguments.to_vec())
        } else if self.busy.contains(&server) {
            Err(self.raise("reentrant_call", "", span))
        } else {
            let arguments = self.copies(arguments, Some(server))?;
            return self.enqueue(server, method, arguments);
        };
        completed(reply)
    }

    /// Evaluates `server C (a) [n] …`.
    pub(super) fn new_servers(
        &mut self,
        server: &'a Server,
        frame: &mut Frame<'a>,
        span: Span,
    ) -> Step<Value> {
        let Some(Ty::Class(class)) = self.world.ty_named(&server.class, &frame.module) else {
            return abandon("classes of embedded Rust code are not supported");
        };
        let constructor = self.constructor(class, &server.arguments, frame)?;
        let mut values = self.values(&server.arguments, frame)?;
        if let Some(constructor) = &constructor {
            values = self.fit_all(values, constructor)?;
        }
        let length = match &server.size {
            Some(size) => self.length_of(size, frame, span)?,
            None => 1,
        };
        let mut is_keyed = false;
        for property in &server.properties {
            match &property.kind {
                PropertyKind::Replicas(value)
                | PropertyKind::Tolerance(value)
                | PropertyKind::Priority(value) => drop(self.eval(value, frame)?),
                PropertyKind::Partitions(count) => {
                    let Value::Integer(_, 1..=4096) = self.eval(count, frame)? else {
                        return abandon("invalid number of partitions");
                    };
                    is_keyed = true;
                }
                PropertyKind::Model(FailureModel::Byzantine) => {
                    return abandon("the Byzantine failure model is not supported");
                }
                PropertyKind::Model(_) | PropertyKind::Disjoint | PropertyKind::Durable(None) => {}
                _ => return abandon("unsupported server property"),
            }
        }
        if is_keyed {
            return self.new_keyed(class, constructor, &values);
        }
        let mut items = Vec::new();
        for _ in 0..length {
            let arguments = self.copies(&values, None)?;
            self.expects_server = true;
            let object = self.at_server(None, |interpreter| {
                interpreter.create(class, constructor.as_ref(), arguments)
            })?;
            items.push(Item::Server(object));
        }
        Ok(Value::Reference(items.into()))
    }

    /// Executes `delete s;`.
    pub(super) fn delete(&mut self, reference: &Value, span: Span) -> Step<()> {
        let Value::Reference(items) = reference else {
            return abandon("operand of `delete` is not a server");
        };
        for item in items.iter() {
            match item {
                Item::Server(id) if self.keys.contains_key(id) && !self.agenda.has_calls() => {
                    self.reset_key(*id)?;
                }
                Item::Server(id) | Item::Object(id) if self.keys.contains_key(id) => {
                    return abandon("deleting a key that is in use is not supported");
                }
                Item::Server(id) if self.heap[*id].deleted => {
                    return Err(self.raise("server_failed", "", span));
                }
                Item::Server(id) => self.heap[*id].deleted = true,
                Item::Object(id) => self.heap[*id].deleted = self.heap[*id].is_server,
                Item::Null => return Err(self.raise("null_reference", "", span)),
            }
        }
        Ok(())
    }

    /// Evaluates `invoke s->m (a)`. The call runs immediately unless it has to wait.
    pub(super) fn invoke(&mut self, call: &'a Expr, frame: &mut Frame<'a>) -> Step<Value> {
        let ExprKind::MethodCall {
            object,
            method,
            arguments,
            ..
        } = &call.kind
        else {
            return abandon("operand of `invoke` is not a method call");
        };
        let Ty::Class(class) = self.ty_of(object, frame) else {
            return abandon("receiver of `invoke` is not a server");
        };
        let item = self.used(object, frame, call.span)?;
        let methods = self.world.methods(class, method.as_str());
        let Some(routine) = self.choose(&methods, arguments, frame) else {
            return abandon("no matching method");
        };
        let values = self.values(arguments, frame)?;
        let values = self.fit_all(values, &routine)?;
        match item {
            Item::Server(id) => self.send(id, &routine, &values, call.span),
            Item::Object(id) => completed(self.dispatch(id, &routine, values)),
            Item::Null => abandon("method call on null"),
        }
    }

    /// Evaluates `f->result`.
    pub(super) fn result(&mut self, future: &Value, span: Span) -> Step<Value> {
        let Value::Future(Some(ticket)) = future else {
            return Err(self.raise("null_reference", "", span));
        };
        loop {
            if let Some(reply) = ticket.borrow().reply.clone() {
                return reply.map_err(Stop::Raised);
            }
            self.run_next_timer()?;
        }
    }

    /// Evaluates `accept (futures, n)`. All futures are complete, so they are accepted in index
    /// order.
    pub(super) fn accept(
        &mut self,
        accept: &'a Accept,
        frame: &mut Frame<'a>,
        span: Span,
    ) -> Step<Value> {
        let futures = self.eval(&accept.futures, frame)?;
        let futures: Vec<Value> = match &futures {
            Value::Array(all) | Value::List(all) => (**all).clone(),
            one => vec![one.clone()],
        };
        let Value::Integer(_, count) = self.eval(&accept.count, frame)? else {
            return abandon("count of `accept` is not an integer");
        };
        if let Some(timeout) = &accept.timeout {
            let _ = self.eval(&timeout.seconds, frame)?;
        }
        let Some(first) = usize::try_from(count)
            .ok()
            .and_then(|count| futures.get(..count))
        else {
            return Err(self.raise("index_out_of_range", "", span));
        };
        for (index, future) in first.iter().enumerate() {
            if let Value::Future(Some(ticket)) = future
                && !ticket.borrow().accepted
            {
                if ticket.borrow().reply.is_none() {
                    return abandon("`accept` of a waiting call is not supported");
                }
                ticket.borrow_mut().accepted = true;
                return Ok(Value::int(index as i128));
            }
        }
        Err(self.raise("no_such_element", "", span))
    }
}

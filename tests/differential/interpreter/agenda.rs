//! Waiting calls and timers.

use std::cell::RefCell;
use std::rc::Rc;

use cmsl_parser::{Span, ast};

use super::value::{Ticket, Value};
use super::world::Routine;
use super::{Frame, Interpreter, Raised, Step, Stop, abandon};

#[derive(Default)]
pub struct Agenda<'a> {
    /// In the order of arrival.
    calls: Vec<Call<'a>>,
    pub timers: Vec<Timer<'a>>,
    timers_set: u64,
    /// In seconds.
    time: f64,
}

impl Agenda<'_> {
    pub fn has_calls(&self) -> bool {
        !self.calls.is_empty()
    }
}

#[derive(Clone)]
struct Call<'a> {
    server: usize,
    method: Routine<'a>,
    arguments: Vec<Value>,
    /// The server that receives the reply, or `None` for `main`.
    caller: Option<usize>,
    ticket: Rc<RefCell<Ticket>>,
}

#[derive(Clone)]
pub struct Timer<'a> {
    pub server: usize,
    number: u64,
    due: f64,
    period: Option<f64>,
    method: Routine<'a>,
    arguments: Vec<Value>,
}

/// Separates exceptions, which a future stores, from the interpreter's giving up.
fn caught<T>(outcome: Step<T>) -> Step<Result<T, Raised>> {
    match outcome {
        Ok(value) => Ok(Ok(value)),
        Err(Stop::Raised(raised)) => Ok(Err(raised)),
        Err(other) => Err(other),
    }
}

fn ticket(reply: Option<Result<Value, Raised>>) -> Rc<RefCell<Ticket>> {
    Rc::new(RefCell::new(Ticket {
        reply,
        accepted: false,
    }))
}

/// Returns the future of a call that has ended.
pub(super) fn completed(outcome: Step<Value>) -> Step<Value> {
    Ok(Value::Future(Some(ticket(Some(caught(outcome)?)))))
}

impl<'a> Interpreter<'a> {
    /// Adds a call to those of an idle server, runs what can run, and returns the call's future.
    pub(super) fn enqueue(
        &mut self,
        server: usize,
        method: &Routine<'a>,
        arguments: Vec<Value>,
    ) -> Step<Value> {
        let ticket = ticket(None);
        self.agenda.calls.push(Call {
            server,
            method: method.clone(),
            arguments,
            caller: self.busy.last().copied(),
            ticket: ticket.clone(),
        });
        self.wake(server)?;
        Ok(Value::Future(Some(ticket)))
    }

    /// Runs the oldest call that need not wait, until there is none.
    fn wake(&mut self, server: usize) -> Step<()> {
        let mut passed = 0;
        loop {
            let mut own = self
                .agenda
                .calls
                .iter()
                .filter(|call| call.server == server);
            let Some(call) = own.nth(passed).cloned() else {
                return Ok(());
            };
            let outcome = self.at_server(Some(server), |interpreter| {
                if interpreter.must_wait(&call.method, server, &call.arguments)? {
                    return Ok(None);
                }
                interpreter
                    .dispatch(server, &call.method, call.arguments)
                    .map(Some)
            });
            let reply = match caught(outcome)? {
                Ok(None) => {
                    passed += 1;
                    continue;
                }
                Ok(Some(value)) => {
                    if let Some(key) = self.keys.get_mut(&server) {
                        key.exists |= call.method.declared.constant.is_none();
                    }
                    Ok(self.copies(&[value], call.caller)?.remove(0))
                }
                Err(raised) => Err(raised),
            };
            call.ticket.borrow_mut().reply = Some(reply);
            self.agenda
                .calls
                .retain(|other| !Rc::ptr_eq(&other.ticket, &call.ticket));
            passed = 0;
        }
    }

    /// Evaluates `after (delay) m (a)` or `every (delay) m (a)`.
    pub(super) fn set_timer(
        &mut self,
        timer: &'a ast::Timer,
        frame: &mut Frame<'a>,
        span: Span,
    ) -> Step<Value> {
        let (Value::Double(delay), Some(server)) = (self.eval(&timer.delay, frame)?, frame.this)
        else {
            return abandon("delay is not a double");
        };
        let methods = self
            .world
            .methods(self.heap[server].class, timer.method.as_str());
        let Some(method) = self.choose(&methods, &timer.arguments, frame) else {
            return abandon("no matching method");
        };
        let arguments = self.values(&timer.arguments, frame)?;
        let arguments = self.fit_all(arguments, &method)?;
        if !self.heap[server].is_server {
            return Err(self.raise("precondition_failed", "", span));
        }
        self.agenda.timers_set += 1;
        let number = self.agenda.timers_set;
        let (due, period) = (self.agenda.time + delay, timer.repeats.then_some(delay));
        self.agenda.timers.push(Timer {
            server,
            number,
            due,
            period,
            method,
            arguments,
        });
        Ok(Value::Timer(number))
    }

    pub(super) fn cancel(&mut self, number: u64) {
        self.agenda.timers.retain(|timer| timer.number != number);
    }

    /// Lets time pass until the next timer has run.
    pub(super) fn run_next_timer(&mut self) -> Step<()> {
        self.tick()?;
        let timers = &mut self.agenda.timers;
        timers.sort_by(|a, b| a.due.total_cmp(&b.due).then(a.number.cmp(&b.number)));
        if timers.is_empty() || !self.busy.is_empty() {
            return abandon("a call waits for something other than a timer");
        }
        let timer = timers.remove(0);
        timers.extend(timer.period.map(|period| Timer {
            due: timer.due + period,
            ..timer.clone()
        }));
        self.agenda.time = timer.due;
        let outcome = self.at_server(Some(timer.server), |interpreter| {
            interpreter.dispatch(timer.server, &timer.method, timer.arguments)
        });
        drop(caught(outcome)?);
        self.wake(timer.server)
    }
}

//! Generates a server with a waiting method and timers, and the function `agenda` that uses it.
//!
//! The output must not depend on speed. One method sets all the timers, so their order is fixed,
//! and `main` waits for the last one before it does anything else.

use super::Generator;
use super::ty::Ty;

impl Generator {
    pub fn has_agenda(&self) -> bool {
        self.seed.is_multiple_of(2)
    }

    pub fn agenda(&mut self) {
        if !self.has_agenda() {
            return;
        }
        let name = format!("depot_{}", self.seed);
        self.open(&format!("server class {name}"));
        self.line("public:");
        // Random statements cannot see the other attributes, so every call runs in the end.
        let outer = self.scope.len();
        self.enter(&[("total".to_owned(), Ty::Int), ("text".to_owned(), Ty::Text)]);
        self.line("void put (int count) { stock += count; }");
        self.open("int take (int need) pre (total != 7) when (stock >= need)");
        self.line("stock -= need;");
        self.noted("need");
        self.open("int note (int number)");
        self.noted("number");
        self.timers();
        self.line("string wait () const when (is_done && beats == 3) { return show (); }");
        self.line(
            "string show () const { return format (\"{} {} {} {}\", stock, total, text, order); }",
        );
        self.line("private:");
        self.line("void finish () { is_done = true; }");
        self.line("void beat () { if (++beats == 3) cancel (pulse); }");
        self.line("attribute int stock, total, beats;");
        self.line("attribute boolean is_done;");
        self.line("attribute string text;");
        self.line("attribute list<int> order;");
        self.line("attribute timer pulse;");
        self.scope.truncate(outer);
        self.close();
        self.agenda_calls(&name);
    }

    /// Writes the rest of a method that records its parameter and may raise an exception.
    fn noted(&mut self, parameter: &str) {
        self.line(&format!("order.append ({parameter});"));
        self.own_statements(parameter, &Ty::Int);
        self.line("return total;");
        self.close();
    }

    fn timers(&mut self) {
        self.open("void start (boolean fails)");
        for number in 10..12 + self.random.below(4) {
            let delay = self.random.below(4);
            self.line(&format!(
                "timer t{number} = after (0.00{delay}) note ({number});"
            ));
            if self.random.percent(25) {
                self.line(&format!("cancel (t{number});"));
            }
        }
        self.line("pulse = every (0.001) beat ();");
        self.line("after (0.004) finish ();");
        self.line("if (fails) throw new failure (0);");
        self.close();
    }

    fn agenda_calls(&mut self, name: &str) {
        self.open("void agenda ()");
        self.line(&format!(
            "{name} d = server {name} () replicas (3) tolerance (1) model crash;"
        ));
        self.line("list<future<int>> takers;");
        for _ in 0..4 + self.random.below(5) {
            let count = self.random.below(5);
            if self.random.percent(33) {
                self.line(&format!("d->put ({count});"));
            } else {
                self.line(&format!("takers.append (invoke d->take ({count}));"));
            }
        }
        self.line("println (\"{}\", d->show ());");
        self.line("d->put (100);");
        self.open("for (future<int> taker : takers)");
        self.line("try { println (\"{}\", taker->result); }");
        self.line("catch (exception x) { println (\"{}\", kind_of (x)); }");
        self.close();
        self.line("try { d->start (true); } catch (failure x) { d->start (false); }");
        self.line("println (\"{}\", d->wait ());");
        self.close();
    }
}

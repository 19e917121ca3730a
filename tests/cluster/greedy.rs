//! A server class that consumes unlimited memory and time, written as the compiler would emit it.

use cmsl_runtime::call::method;
use cmsl_runtime::prelude::*;

const NEW: u64 = method("greedy()");
/// Appends strings to a list forever.
const EAT: u64 = method("void eat()");
/// Stores 64 GiB of copies of one string.
const CHANGE: u64 = method("void change()");
/// Loops forever.
const SPIN: u64 = method("void spin()");
/// Counts its calls.
const ADD: u64 = method("long add()");
/// Replaces the note.
const PUT: u64 = method("void put(string)");
/// Returns its argument six times.
const ECHO: u64 = method("string echo(string)");
/// Prints its argument.
const SAY: u64 = method("void say(string)");

pub const CLASS: ServerClass = ServerClass {
    name: "greedy",
    was: &[],
    calls_servers: false,
    calls_rust: false,
    code: 0,
    unreplicable: false,
    blank: || ServerObject::<Greedy>::boxed(&CODE),
    queries: &[],
    calls: &[
        ("greedy", NEW),
        ("eat", EAT),
        ("change", CHANGE),
        ("spin", SPIN),
        ("add", ADD),
        ("put", PUT),
        ("echo", ECHO),
        ("say", SAY),
    ],
    first_calls: &[],
};

/// The classes of the server's objects.
pub static CODE: Code = Code {
    classes: &[Greedy::INFO],
    positions: &[],
};

#[derive(Clone, Default)]
struct Greedy {
    total: i64,
    note: Text,
    copies: List<Text>,
}

impl Greedy {
    const TOTAL: Field<Greedy, i64> = Field::new(0, |this| &this.total, |this| &mut this.total);
    const NOTE: Field<Greedy, Text> = Field::new(1, |this| &this.note, |this| &mut this.note);
    const COPIES: Field<Greedy, List<Text>> =
        Field::new(2, |this| &this.copies, |this| &mut this.copies);
}

impl Class for Greedy {
    const INFO: ClassInfo = ClassInfo::of::<Greedy>("greedy").with(&[
        ("total", "long"),
        ("note", "string"),
        ("copies", "list<string>"),
    ]);

    fn attributes<'a>(&'a self, each: &mut dyn FnMut(&'a dyn Attribute)) {
        each(&self.total);
        each(&self.note);
        each(&self.copies);
    }

    fn attributes_mut<'a>(&'a mut self, each: &mut dyn FnMut(&'a mut dyn Attribute)) {
        each(&mut self.total);
        each(&mut self.note);
        each(&mut self.copies);
    }
}

impl Served for Greedy {
    type Store = ();

    fn construct_served(_: &Call<'_>, cx: &mut Context<()>) -> Outcome<Ref<Self>> {
        Ok(cx.create(Greedy::default()))
    }

    fn serve(this: &Ref<Self>, call: &Call<'_>, cx: &mut Context<()>) -> Outcome<Answer> {
        match call.number {
            EAT => {
                let mut all = List::new();
                loop {
                    in_time();
                    // The length is far from a power of two. Otherwise glibc stores the text in the
                    // buffer that `format!` has freed, which may belong to another thread's arena.
                    all.append(Text::new(format!("{:600}", all.length()))?);
                }
            }
            CHANGE => {
                let note = Text::new("a".repeat(1 << 22))?;
                for _ in 0..1 << 14 {
                    this.edit(Greedy::COPIES, ListEdit::Append(note.clone()), cx)?;
                }
                answer(&(), cx)
            }
            SPIN => loop {
                in_time();
            },
            ADD => {
                let total = int::add(this.read(cx)?.total, 1)?;
                this.set(Greedy::TOTAL, total, cx)?;
                answer(&total, cx)
            }
            PUT => {
                let (note,) = call.arguments(cx)?;
                this.set(Greedy::NOTE, note, cx)?;
                answer(&(), cx)
            }
            ECHO => {
                let (text,): (Text,) = call.arguments(cx)?;
                answer(&Text::new(text.repeat(6))?, cx)
            }
            SAY => {
                let (text,): (Text,) = call.arguments(cx)?;
                println(text, cx);
                answer(&(), cx)
            }
            _ => Err(call.unknown()),
        }
    }
}

//! Generated from the CMSL program `service`.

mod service {
    //! Generated from `service.cmsl`.

    use cmsl_runtime::prelude::*;
    use crate::fuzz::service::printed::Context;

    #[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
    pub enum Kind {
        #[default]
        Small,
        Large = 7,
        Huge,
    }

    #[derive(Clone, Default)]
    pub struct Part {
        pub name: Text,
        pub sizes: List<i64>,
        pub next: Ref<Part>,
        pub around: Array<Ref<Part>>,
    }

    impl Part {
        /// Returns the object as it is before its constructor runs.
        pub(crate) fn initial(_cx: &mut Context) -> Outcome<Self> {
            Ok(Self {
                name: Text::default(),
                sizes: List::new(),
                next: Ref::null(),
                around: Array::new(3)?,
            })
        }

        pub fn new(name: Text, cx: &mut Context) -> Outcome<Ref<Part>> {
            let object = Part::initial(cx)?;
            let this = cx.create(object);
            Part::construct(&this, name, cx)?;
            Ok(this)
        }

        /// Runs the constructor on an object of this class or of a derived class.
        pub fn construct(this: &Ref<Part>, name: Text, cx: &mut Context) -> Outcome<()> {
            this.set(Part::NAME, name, cx)?;
            Ok(())
        }
    }

    #[derive(Clone, Default)]
    pub struct Wheel {
        /// The state of the base class.
        pub base: Part,
        pub radius: f64,
    }

    impl Wheel {
        /// Returns the object as it is before its constructor runs.
        pub(crate) fn initial(cx: &mut Context) -> Outcome<Self> {
            Ok(Self {
                base: Part::initial(cx)?,
                radius: 0.0,
            })
        }

        pub fn new(name: Text, radius: f64, cx: &mut Context) -> Outcome<Ref<Wheel>> {
            let object = Wheel::initial(cx)?;
            let this = cx.create(object);
            Wheel::construct(&this, name, radius, cx)?;
            Ok(this)
        }

        /// Runs the constructor on an object of this class or of a derived class.
        pub fn construct(
            this: &Ref<Wheel>,
            name: Text,
            radius: f64,
            cx: &mut Context,
        ) -> Outcome<()> {
            Part::construct(&this.upcast::<Part>(), name.clone(), cx).traced()?;
            this.set(Wheel::RADIUS, radius, cx)?;
            Ok(())
        }
    }

    #[derive(Clone, Default)]
    pub struct Full {
        /// The state of the base class.
        pub base: Exception,
        pub limit: i32,
    }

    impl Full {
        pub fn new(limit: i32, cx: &mut Context) -> Outcome<Ref<Full>> {
            let this = cx.create(Full::default());
            Full::construct(&this, limit, cx)?;
            Ok(this)
        }

        /// Runs the constructor on an object of this class or of a derived class.
        pub fn construct(this: &Ref<Full>, limit: i32, cx: &mut Context) -> Outcome<()> {
            this.set(Full::LIMIT, limit, cx)?;
            Ok(())
        }
    }

    #[derive(Clone, Default)]
    pub struct Store {
        pub title: Text,
        pub limit: i32,
        pub parts: List<Ref<Part>>,
        pub names: Set<Text>,
        pub last: Ref<Part>,
        pub k: Kind,
        pub counts: Map<Text, i32>,
        pub letters: Set<char>,
        pub numbers: Bag<i16>,
        pub day: Date,
        pub hour: Time,
        pub moment: Timestamp,
        pub pause: Interval,
        pub truth: bool,
        pub bits: u8,
        pub positive: u32,
        pub most: u64,
        pub real: f32,
        pub reason: Error,
        pub grid: Array<i32>,
        pub other: Ref<Store>,
    }

    impl Store {
        /// Returns the object as it is before its constructor runs.
        pub(crate) fn initial(_cx: &mut Context) -> Outcome<Self> {
            Ok(Self {
                title: Text::default(),
                limit: 0,
                parts: List::new(),
                names: Set::new(),
                last: Ref::null(),
                k: Default::default(),
                counts: Map::new(),
                letters: Set::new(),
                numbers: Bag::new(),
                day: Default::default(),
                hour: Default::default(),
                moment: Default::default(),
                pause: Default::default(),
                truth: false,
                bits: 0,
                positive: 0,
                most: 0,
                real: 0.0,
                reason: Error::ok(),
                grid: Array::new(4)?,
                other: Ref::null(),
            })
        }

        pub fn new(title: Text, limit: i32, cx: &mut Context) -> Outcome<Ref<Store>> {
            let object = Store::initial(cx)?;
            let this = cx.create(object);
            Store::construct(&this, title, limit, cx)?;
            Ok(this)
        }

        /// Runs the constructor on an object of this class or of a derived class.
        pub fn construct(
            this: &Ref<Store>,
            title: Text,
            limit: i32,
            cx: &mut Context,
        ) -> Outcome<()> {
            this.set(Store::TITLE, title, cx)?;
            this.set(Store::LIMIT, limit, cx)?;
            Ok(())
        }

        pub fn add_exact(
            this: &Ref<Store>,
            name: Text,
            radius: f64,
            cx: &mut Context,
        ) -> Outcome<()> {
            if this.read(cx)?.parts.length() >= this.read(cx)?.limit {
                return Err(throw(&Full::new(this.read(cx)?.limit, cx).traced()?, cx));
            }
            let p = Wheel::new(name.clone(), radius, cx).traced()?.upcast::<Part>();
            if this.read(cx)?.parts.length() > 0 {
                p.set(Part::NEXT, this.read(cx)?.parts.at(0_i64)?, cx)?;
                {
                    let object = this.read(cx)?.parts.at(0_i64)?;
                    object.edit(Part::AROUND, ListEdit::Put(1_i64, p.clone()), cx)?;
                }
            }
            this.edit(Store::PARTS, ListEdit::Append(p.clone()), cx)?;
            this.edit(Store::NAMES, SetEdit::Insert(name), cx)?;
            Ok(())
        }

        pub fn take_exact(
            this: &Ref<Store>,
            p: Ref<Part>,
            cx: &mut Context,
        ) -> Outcome<Ref<Part>> {
            this.edit(Store::PARTS, ListEdit::Append(p.clone()), cx)?;
            this.set(Store::LAST, p.clone(), cx)?;
            Ok(p.read(cx)?.next.clone())
        }

        pub fn note_exact(
            this: &Ref<Store>,
            k: Kind,
            counts: Map<Text, i32>,
            letters: Set<char>,
            numbers: Bag<i16>,
            cx: &mut Context,
        ) -> Outcome<()> {
            this.set(Store::K, k, cx)?;
            this.set(Store::COUNTS, counts, cx)?;
            this.set(Store::LETTERS, letters, cx)?;
            this.set(Store::NUMBERS, numbers, cx)?;
            Ok(())
        }

        pub fn times_exact(
            this: &Ref<Store>,
            d: Date,
            t: Time,
            at: Timestamp,
            length: Interval,
            cx: &mut Context,
        ) -> Outcome<()> {
            this.set(Store::DAY, d, cx)?;
            this.set(Store::HOUR, t, cx)?;
            this.set(Store::MOMENT, at, cx)?;
            this.set(Store::PAUSE, length, cx)?;
            Ok(())
        }

        pub fn values_exact(
            this: &Ref<Store>,
            b: bool,
            o: u8,
            u: u16,
            v: u32,
            w: u64,
            f: f32,
            e: Error,
            cx: &mut Context,
        ) -> Outcome<()> {
            this.set(Store::TRUTH, b, cx)?;
            this.set(Store::BITS, o, cx)?;
            this.set(Store::POSITIVE, int::add(u32::from(u), v)?, cx)?;
            this.set(Store::MOST, w, cx)?;
            this.set(Store::REAL, f, cx)?;
            this.set(Store::REASON, e.clone(), cx)?;
            Ok(())
        }

        pub fn all_exact(this: &Ref<Store>, cx: &mut Context) -> Outcome<List<Text>> {
            let mut found: List<Text> = List::new();
            for p in each(this.read(cx)?.parts.clone()) {
                in_time();
                found.append(p.read(cx)?.name.clone());
            }
            Ok(found)
        }

        pub fn self_exact(this: &Ref<Store>, _cx: &mut Context) -> Outcome<Ref<Store>> {
            Ok(this.clone())
        }
    }

    pub fn program_main(cx: &mut Context) -> Outcome<()> {
        let s = start_server::<Store, _>(Store::CALL_NEW, (Text::literal("a"), 3), ServerOptions::default(), cx)
            .traced()?;
        Store::add(&s.one()?, Text::literal("b"), 1.5, cx).traced()?;
        println(format!("{}", show(&Store::all(&s.one()?, cx).traced()?.length())), cx);
        Ok(())
    }
}

mod tables {
    pub mod calls {
        //! Generated from `service`: call numbers, and the functions that pass a call to a server or an override.

        use cmsl_runtime::prelude::*;
        use crate::fuzz::service::printed::Context;
        use crate::fuzz::service::printed::service::{Kind, Part, Store};

        impl Store {
            pub const CALL_NEW: u64 = method("store(string, int)");
            pub const CALL_ADD: u64 = method("void add(string, double)");
            pub const CALL_TAKE: u64 = method("part take(part)");
            pub const CALL_NOTE: u64 = method(
                "void note(kind, map<string, int>, set<char>, bag<short>)",
            );
            pub const CALL_TIMES: u64 = method("void times(date, time, timestamp, interval)");
            pub const CALL_VALUES: u64 = method(
                "void values(boolean, octet, unsigned short, unsigned int, unsigned long, float, error)",
            );
            pub const CALL_ALL: u64 = read_only(method("list<string> all()"));
            pub const CALL_SELF_: u64 = read_only(method("store self()"));

            pub fn add(
                this: &Ref<Self>,
                name: Text,
                radius: f64,
                cx: &mut Context,
            ) -> Outcome<()> {
                if let Some(server) = this.server()? {
                    return call(server, Self::CALL_ADD, (name, radius), cx);
                }
                Self::add_exact(this, name, radius, cx)
            }

            pub fn take(this: &Ref<Self>, p: Ref<Part>, cx: &mut Context) -> Outcome<Ref<Part>> {
                if let Some(server) = this.server()? {
                    return call(server, Self::CALL_TAKE, (p,), cx);
                }
                Self::take_exact(this, p, cx)
            }

            pub fn note(
                this: &Ref<Self>,
                k: Kind,
                counts: Map<Text, i32>,
                letters: Set<char>,
                numbers: Bag<i16>,
                cx: &mut Context,
            ) -> Outcome<()> {
                if let Some(server) = this.server()? {
                    return call(server, Self::CALL_NOTE, (k, counts, letters, numbers), cx);
                }
                Self::note_exact(this, k, counts, letters, numbers, cx)
            }

            pub fn times(
                this: &Ref<Self>,
                d: Date,
                t: Time,
                at: Timestamp,
                length: Interval,
                cx: &mut Context,
            ) -> Outcome<()> {
                if let Some(server) = this.server()? {
                    return call(server, Self::CALL_TIMES, (d, t, at, length), cx);
                }
                Self::times_exact(this, d, t, at, length, cx)
            }

            pub fn values(
                this: &Ref<Self>,
                b: bool,
                o: u8,
                u: u16,
                v: u32,
                w: u64,
                f: f32,
                e: Error,
                cx: &mut Context,
            ) -> Outcome<()> {
                if let Some(server) = this.server()? {
                    return call(server, Self::CALL_VALUES, (b, o, u, v, w, f, e), cx);
                }
                Self::values_exact(this, b, o, u, v, w, f, e, cx)
            }

            pub fn all(this: &Ref<Self>, cx: &mut Context) -> Outcome<List<Text>> {
                if let Some(server) = this.server()? {
                    return call(server, Self::CALL_ALL, (), cx);
                }
                Self::all_exact(this, cx)
            }

            pub fn self_(this: &Ref<Self>, cx: &mut Context) -> Outcome<Ref<Store>> {
                if let Some(server) = this.server()? {
                    return call(server, Self::CALL_SELF_, (), cx);
                }
                Self::self_exact(this, cx)
            }
        }
    }

    pub mod classes {
        //! Generated from `service`: the attributes of each class, for encoding and garbage collection.

        use cmsl_runtime::prelude::*;
        use crate::fuzz::service::printed::service::{Full, Kind, Part, Store, Wheel};

        impl Class for Part {
            const INFO: ClassInfo = ClassInfo::of::<Self>("part")
                .in_table(1)
                .with(
                    &[
                        ("name", "string"),
                        ("sizes", "list<long>"),
                        ("next", "part"),
                        ("around", "part[3]"),
                    ],
                );

            fn attributes<'a>(&'a self, each: &mut dyn FnMut(&'a dyn Attribute)) {
                each(&self.name);
                each(&self.sizes);
                each(&self.next);
                each(&self.around);
            }

            fn attributes_mut<'a>(&'a mut self, each: &mut dyn FnMut(&'a mut dyn Attribute)) {
                each(&mut self.name);
                each(&mut self.sizes);
                each(&mut self.next);
                each(&mut self.around);
            }
        }

        impl Part {
            pub const NAME: Field<Self, Text> = Field::new(
                0,
                |this| &this.name,
                |this| &mut this.name,
            );
            pub const SIZES: Field<Self, List<i64>> = Field::new(
                1,
                |this| &this.sizes,
                |this| &mut this.sizes,
            );
            pub const NEXT: Field<Self, Ref<Part>> = Field::new(
                2,
                |this| &this.next,
                |this| &mut this.next,
            );
            pub const AROUND: Field<Self, Array<Ref<Part>>> = Field::new(
                3,
                |this| &this.around,
                |this| &mut this.around,
            );
        }

        impl Class for Wheel {
            const INFO: ClassInfo = ClassInfo::of::<Self>("wheel")
                .in_table(1)
                .with(
                    &[
                        ("name", "string"),
                        ("sizes", "list<long>"),
                        ("next", "part"),
                        ("around", "part[3]"),
                        ("radius", "double"),
                    ],
                );

            fn base(&self) -> Option<&dyn Object> {
                Some(&self.base)
            }

            fn base_mut(&mut self) -> Option<&mut dyn Object> {
                Some(&mut self.base)
            }

            fn attributes<'a>(&'a self, each: &mut dyn FnMut(&'a dyn Attribute)) {
                self.base.attributes(each);
                each(&self.radius);
            }

            fn attributes_mut<'a>(&'a mut self, each: &mut dyn FnMut(&'a mut dyn Attribute)) {
                self.base.attributes_mut(each);
                each(&mut self.radius);
            }
        }

        impl Wheel {
            pub const RADIUS: Field<Self, f64> = Field::new(
                4,
                |this| &this.radius,
                |this| &mut this.radius,
            );
        }

        impl Class for Full {
            const INFO: ClassInfo = ClassInfo::of::<Self>("full")
                .with(&[("message", "string"), ("limit", "int")]);

            fn base(&self) -> Option<&dyn Object> {
                Some(&self.base)
            }

            fn base_mut(&mut self) -> Option<&mut dyn Object> {
                Some(&mut self.base)
            }

            fn attributes<'a>(&'a self, each: &mut dyn FnMut(&'a dyn Attribute)) {
                self.base.attributes(each);
                each(&self.limit);
            }

            fn attributes_mut<'a>(&'a mut self, each: &mut dyn FnMut(&'a mut dyn Attribute)) {
                self.base.attributes_mut(each);
                each(&mut self.limit);
            }
        }

        impl Full {
            pub const LIMIT: Field<Self, i32> = Field::new(
                1,
                |this| &this.limit,
                |this| &mut this.limit,
            );
        }

        impl Class for Store {
            const INFO: ClassInfo = ClassInfo::of::<Self>("store")
                .in_table(2)
                .with(
                    &[
                        ("title", "string"),
                        ("limit", "int"),
                        ("parts", "list<part>"),
                        ("names", "set<string>"),
                        ("last", "part"),
                        ("k", "kind {small, large, huge}"),
                        ("counts", "map<string, int>"),
                        ("letters", "set<char>"),
                        ("numbers", "bag<short>"),
                        ("day", "date"),
                        ("hour", "time"),
                        ("moment", "timestamp"),
                        ("pause", "interval"),
                        ("truth", "boolean"),
                        ("bits", "octet"),
                        ("positive", "unsigned int"),
                        ("most", "unsigned long"),
                        ("real", "float"),
                        ("reason", "error"),
                        ("grid", "int[4]"),
                        ("other", "store"),
                    ],
                )
                .with_parameters(
                    &[
                        (Store::CALL_NEW, &["title", "limit"]),
                        (Store::CALL_ADD, &["name", "radius"]),
                        (Store::CALL_NOTE, &["k", "counts", "letters", "numbers"]),
                        (Store::CALL_TIMES, &["d", "t", "at", "length"]),
                        (Store::CALL_VALUES, &["b", "o", "u", "v", "w", "f", "e"]),
                    ],
                )
                .with_calls(
                    &[
                        ("store", Store::CALL_NEW),
                        ("add", Store::CALL_ADD),
                        ("take", Store::CALL_TAKE),
                        ("note", Store::CALL_NOTE),
                        ("times", Store::CALL_TIMES),
                        ("values", Store::CALL_VALUES),
                        ("all", Store::CALL_ALL),
                        ("self", Store::CALL_SELF_),
                    ],
                )
                .with_targets(
                    &[
                        cmsl_runtime::object::CallTarget::public(
                            "void add(string, double)",
                            &["name", "radius"],
                        ),
                        cmsl_runtime::object::CallTarget::public("part take(part)", &["p"]),
                        cmsl_runtime::object::CallTarget::public(
                            "void note(kind, map<string, int>, set<char>, bag<short>)",
                            &["k", "counts", "letters", "numbers"],
                        ),
                        cmsl_runtime::object::CallTarget::public(
                            "void times(date, time, timestamp, interval)",
                            &["d", "t", "at", "length"],
                        ),
                        cmsl_runtime::object::CallTarget::public(
                            "void values(boolean, octet, unsigned short, unsigned int, unsigned long, float, error)",
                            &["b", "o", "u", "v", "w", "f", "e"],
                        ),
                        cmsl_runtime::object::CallTarget::public("list<string> all()", &[]),
                        cmsl_runtime::object::CallTarget::public("store self()", &[]),
                    ],
                )
                .with_constructors(
                    &[
                        cmsl_runtime::object::CallTarget::public(
                            "store(string, int)",
                            &["title", "limit"],
                        ),
                    ],
                )
                .with_enumerations(&[("kind", "kind {small, large, huge}")]);

            fn attributes<'a>(&'a self, each: &mut dyn FnMut(&'a dyn Attribute)) {
                each(&self.title);
                each(&self.limit);
                each(&self.parts);
                each(&self.names);
                each(&self.last);
                each(&self.k);
                each(&self.counts);
                each(&self.letters);
                each(&self.numbers);
                each(&self.day);
                each(&self.hour);
                each(&self.moment);
                each(&self.pause);
                each(&self.truth);
                each(&self.bits);
                each(&self.positive);
                each(&self.most);
                each(&self.real);
                each(&self.reason);
                each(&self.grid);
                each(&self.other);
            }

            fn attributes_mut<'a>(&'a mut self, each: &mut dyn FnMut(&'a mut dyn Attribute)) {
                each(&mut self.title);
                each(&mut self.limit);
                each(&mut self.parts);
                each(&mut self.names);
                each(&mut self.last);
                each(&mut self.k);
                each(&mut self.counts);
                each(&mut self.letters);
                each(&mut self.numbers);
                each(&mut self.day);
                each(&mut self.hour);
                each(&mut self.moment);
                each(&mut self.pause);
                each(&mut self.truth);
                each(&mut self.bits);
                each(&mut self.positive);
                each(&mut self.most);
                each(&mut self.real);
                each(&mut self.reason);
                each(&mut self.grid);
                each(&mut self.other);
            }
        }

        impl Store {
            pub const TITLE: Field<Self, Text> = Field::new(
                0,
                |this| &this.title,
                |this| &mut this.title,
            );
            pub const LIMIT: Field<Self, i32> = Field::new(
                1,
                |this| &this.limit,
                |this| &mut this.limit,
            );
            pub const PARTS: Field<Self, List<Ref<Part>>> = Field::new(
                2,
                |this| &this.parts,
                |this| &mut this.parts,
            );
            pub const NAMES: Field<Self, Set<Text>> = Field::new(
                3,
                |this| &this.names,
                |this| &mut this.names,
            );
            pub const LAST: Field<Self, Ref<Part>> = Field::new(
                4,
                |this| &this.last,
                |this| &mut this.last,
            );
            pub const K: Field<Self, Kind> = Field::new(5, |this| &this.k, |this| &mut this.k);
            pub const COUNTS: Field<Self, Map<Text, i32>> = Field::new(
                6,
                |this| &this.counts,
                |this| &mut this.counts,
            );
            pub const LETTERS: Field<Self, Set<char>> = Field::new(
                7,
                |this| &this.letters,
                |this| &mut this.letters,
            );
            pub const NUMBERS: Field<Self, Bag<i16>> = Field::new(
                8,
                |this| &this.numbers,
                |this| &mut this.numbers,
            );
            pub const DAY: Field<Self, Date> = Field::new(
                9,
                |this| &this.day,
                |this| &mut this.day,
            );
            pub const HOUR: Field<Self, Time> = Field::new(
                10,
                |this| &this.hour,
                |this| &mut this.hour,
            );
            pub const MOMENT: Field<Self, Timestamp> = Field::new(
                11,
                |this| &this.moment,
                |this| &mut this.moment,
            );
            pub const PAUSE: Field<Self, Interval> = Field::new(
                12,
                |this| &this.pause,
                |this| &mut this.pause,
            );
            pub const TRUTH: Field<Self, bool> = Field::new(
                13,
                |this| &this.truth,
                |this| &mut this.truth,
            );
            pub const BITS: Field<Self, u8> = Field::new(
                14,
                |this| &this.bits,
                |this| &mut this.bits,
            );
            pub const POSITIVE: Field<Self, u32> = Field::new(
                15,
                |this| &this.positive,
                |this| &mut this.positive,
            );
            pub const MOST: Field<Self, u64> = Field::new(
                16,
                |this| &this.most,
                |this| &mut this.most,
            );
            pub const REAL: Field<Self, f32> = Field::new(
                17,
                |this| &this.real,
                |this| &mut this.real,
            );
            pub const REASON: Field<Self, Error> = Field::new(
                18,
                |this| &this.reason,
                |this| &mut this.reason,
            );
            pub const GRID: Field<Self, Array<i32>> = Field::new(
                19,
                |this| &this.grid,
                |this| &mut this.grid,
            );
            pub const OTHER: Field<Self, Ref<Store>> = Field::new(
                20,
                |this| &this.other,
                |this| &mut this.other,
            );
        }
    }

    pub mod dispatch {
        //! Generated from `service`: the decoding of the calls that a server receives.

        use cmsl_runtime::prelude::*;
        use crate::fuzz::service::printed::Context;
        use crate::fuzz::service::printed::service::{Kind, Part, Store};

        impl Served for Store {
            type Store = crate::fuzz::service::printed::Objects;

            fn construct_served(call: &Call<'_>, cx: &mut Context) -> Outcome<Ref<Self>> {
                match call.number {
                    Store::CALL_NEW => {
                        let (argument_1, argument_2): (Text, i32) = call.arguments(cx)?;
                        Store::new(argument_1, argument_2, cx)
                    }
                    _ => Err(call.unknown()),
                }
            }

            fn serve(this: &Ref<Self>, call: &Call<'_>, cx: &mut Context) -> Outcome<Answer> {
                match call.number {
                    Store::CALL_ADD => {
                        let (argument_1, argument_2): (Text, f64) = call.arguments(cx)?;
                        Store::add_exact(this, argument_1, argument_2, cx)?;
                        answer(&(), cx)
                    }
                    Store::CALL_TAKE => {
                        let (argument_1,): (Ref<Part>,) = call.arguments(cx)?;
                        let result = Store::take_exact(this, argument_1, cx)?;
                        answer(&result, cx)
                    }
                    Store::CALL_NOTE => {
                        let (
                            argument_1,
                            argument_2,
                            argument_3,
                            argument_4,
                        ): (Kind, Map<Text, i32>, Set<char>, Bag<i16>) = call.arguments(cx)?;
                        Store::note_exact(
                            this,
                            argument_1,
                            argument_2,
                            argument_3,
                            argument_4,
                            cx,
                        )?;
                        answer(&(), cx)
                    }
                    Store::CALL_TIMES => {
                        let (
                            argument_1,
                            argument_2,
                            argument_3,
                            argument_4,
                        ): (Date, Time, Timestamp, Interval) = call.arguments(cx)?;
                        Store::times_exact(
                            this,
                            argument_1,
                            argument_2,
                            argument_3,
                            argument_4,
                            cx,
                        )?;
                        answer(&(), cx)
                    }
                    Store::CALL_VALUES => {
                        let (
                            argument_1,
                            argument_2,
                            argument_3,
                            argument_4,
                            argument_5,
                            argument_6,
                            argument_7,
                        ): (bool, u8, u16, u32, u64, f32, Error) = call.arguments(cx)?;
                        Store::values_exact(
                            this,
                            argument_1,
                            argument_2,
                            argument_3,
                            argument_4,
                            argument_5,
                            argument_6,
                            argument_7,
                            cx,
                        )?;
                        answer(&(), cx)
                    }
                    Store::CALL_ALL => {
                        let result = Store::all_exact(this, cx)?;
                        answer(&result, cx)
                    }
                    Store::CALL_SELF_ => {
                        let result = Store::self_exact(this, cx)?;
                        answer(&result, cx)
                    }
                    _ => Err(call.unknown()),
                }
            }
        }
    }

    pub mod enums {
        //! Generated from `service`: the names and numbers of enumerators.

        use cmsl_runtime::prelude::*;
        use crate::fuzz::service::printed::service::Kind;

        impl Enumeration for Kind {
            const ALL: &'static [Self] = &[Self::Small, Self::Large, Self::Huge];

            fn name(self) -> &'static str {
                match self {
                    Self::Small => "small",
                    Self::Large => "large",
                    Self::Huge => "huge",
                }
            }

            fn number(self) -> i64 {
                match self {
                    Self::Small => 0,
                    Self::Large => 7,
                    Self::Huge => 8,
                }
            }
        }
    }

    pub mod program {
        //! Generated from `service`: the registration of all classes with the runtime.

        use cmsl_runtime::prelude::*;
        use crate::fuzz::service::printed::service::{Full, Part, Store, Wheel};

        /// The classes and source positions of the program, for the runtime.
        pub(crate) static CODE: Code = Code {
            classes: &[Part::INFO, Wheel::INFO, Full::INFO, Store::INFO],
            positions: crate::fuzz::service::printed::positions::POSITIONS,
        };

        /// The server classes and entry point of the program, for the runtime.
        pub(crate) static PROGRAM: Program = Program {
            name: "service",
            fingerprint: "f887a70389c9e3d7",
            classes: &[
                ServerClass {
                    name: "store",
                    was: &[],
                    calls_servers: false,
                    calls_rust: false,
                    code: 1003539441856229276,
                    unreplicable: false,
                    blank: || ServerObject::<Store>::boxed(&CODE),
                    queries: &[],
                    calls: Store::INFO.calls,
                    first_calls: &[],
                },
            ],
            main: crate::fuzz::service::printed::start_main,
        };
    }

    pub mod store {
        //! Generated from `service`: the storage of objects.

        cmsl_runtime::store! {
            /// The tables that hold the program's objects.
            pub struct Objects;
            table 2 table_2: crate::fuzz::service::printed::Store;
            hierarchy 1 table_1: AnyPart {
                Part(crate::fuzz::service::printed::Part) in Part, Wheel.base;
                Wheel(crate::fuzz::service::printed::Wheel) in Wheel;
            }
            boxed crate::fuzz::service::printed::Full;
        }
    }
}

mod positions {
    //! Maps lines of generated Rust to positions in the CMSL source.

    pub const POSITIONS: &[cmsl_runtime::object::Positions] = &[
        cmsl_runtime::object::Positions {
            origin: file!(),
            file: None,
            lines: &[
                (45, "tests/fuzz/service/service.cmsl:11:26"),
                (80, "tests/fuzz/service/service.cmsl:17:48"),
                (81, "tests/fuzz/service/service.cmsl:17:56"),
                (102, "tests/fuzz/service/service.cmsl:23:24"),
                (174, "tests/fuzz/service/service.cmsl:29:9"),
                (175, "tests/fuzz/service/service.cmsl:30:9"),
                (185, "tests/fuzz/service/service.cmsl:34:9"),
                (186, "tests/fuzz/service/service.cmsl:34:38"),
                (188, "tests/fuzz/service/service.cmsl:35:14"),
                (189, "tests/fuzz/service/service.cmsl:36:9"),
                (190, "tests/fuzz/service/service.cmsl:37:13"),
                (191, "tests/fuzz/service/service.cmsl:38:13"),
                (196, "tests/fuzz/service/service.cmsl:40:9"),
                (197, "tests/fuzz/service/service.cmsl:41:9"),
                (206, "tests/fuzz/service/service.cmsl:45:9"),
                (207, "tests/fuzz/service/service.cmsl:46:9"),
                (208, "tests/fuzz/service/service.cmsl:47:9"),
                (219, "tests/fuzz/service/service.cmsl:51:9"),
                (220, "tests/fuzz/service/service.cmsl:52:9"),
                (221, "tests/fuzz/service/service.cmsl:53:9"),
                (222, "tests/fuzz/service/service.cmsl:54:9"),
                (234, "tests/fuzz/service/service.cmsl:58:9"),
                (235, "tests/fuzz/service/service.cmsl:59:9"),
                (236, "tests/fuzz/service/service.cmsl:60:9"),
                (237, "tests/fuzz/service/service.cmsl:61:9"),
                (252, "tests/fuzz/service/service.cmsl:66:9"),
                (253, "tests/fuzz/service/service.cmsl:67:9"),
                (254, "tests/fuzz/service/service.cmsl:68:9"),
                (255, "tests/fuzz/service/service.cmsl:69:9"),
                (256, "tests/fuzz/service/service.cmsl:70:9"),
                (257, "tests/fuzz/service/service.cmsl:71:9"),
                (262, "tests/fuzz/service/service.cmsl:75:22"),
                (263, "tests/fuzz/service/service.cmsl:76:9"),
                (265, "tests/fuzz/service/service.cmsl:76:30"),
                (267, "tests/fuzz/service/service.cmsl:77:9"),
                (271, "tests/fuzz/service/service.cmsl:80:21"),
                (276, "tests/fuzz/service/service.cmsl:107:11"),
                (278, "tests/fuzz/service/service.cmsl:108:5"),
                (279, "tests/fuzz/service/service.cmsl:109:5"),
                (282, ""),
                (312, "tests/fuzz/service/service.cmsl:33:10"),
                (319, "tests/fuzz/service/service.cmsl:44:10"),
                (333, "tests/fuzz/service/service.cmsl:50:10"),
                (347, "tests/fuzz/service/service.cmsl:57:10"),
                (364, "tests/fuzz/service/service.cmsl:64:10"),
                (371, "tests/fuzz/service/service.cmsl:74:18"),
                (378, "tests/fuzz/service/service.cmsl:80:11"),
                (384, ""),
                (760, "tests/fuzz/service/service.cmsl:26:14"),
                (850, ""),
            ],
            functions: &[
                (45, "the constructor of part"),
                (80, "the constructor of wheel"),
                (102, "the constructor of full"),
                (174, "the constructor of store"),
                (185, "store::add"),
                (206, "store::take"),
                (219, "store::note"),
                (234, "store::times"),
                (252, "store::values"),
                (262, "store::all"),
                (271, "store::self"),
                (276, "main"),
                (282, ""),
                (312, "store::add"),
                (319, "store::take"),
                (333, "store::note"),
                (347, "store::times"),
                (364, "store::values"),
                (371, "store::all"),
                (378, "store::self"),
                (384, ""),
            ],
        },
    ];
}

use cmsl_runtime::prelude::*;
use crate::fuzz::service::printed::tables::program::{CODE, PROGRAM};
pub use crate::fuzz::service::printed::tables::store::Objects;

#[allow(unused_imports, reason = "Rust code may use any item by this path")]
pub use crate::fuzz::service::printed::service::*;

type Context = cmsl_runtime::object::Context<Objects>;

fn start_main(start: Start) -> i32 {
    run_main(
        &CODE,
        start,
        |cx: &mut Context| {
            crate::fuzz::service::printed::program_main(cx)?;
            Ok(0)
        },
    )
}

fn main() {
    cmsl_runtime::program::run(&PROGRAM)
}

pub static REGISTERED: &Program = &PROGRAM;

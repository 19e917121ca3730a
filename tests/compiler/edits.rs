//! Each edit of a declaration is either harmless and silent, or reported by `cmsl check --against`.

use cmsl_codegen::ir::Program;
use cmsl_parser::Diagnostic;
use cmsl_runtime::schema::Schema;
use std::path::Path;

const DEPLOYED: &str = "
const int limit = 100;
enum level { low, high };
enum side { left, right };
class shape { }
class polygon : shape { }
class square : polygon { public: attribute int width; }
class tagged { }
class team : tagged { public: relation list<player> players; relation set<player> fans inverse player::likes; }
class player { public: relation team plays_for; relation team likes; relation team owns; }
class order { public: attribute int count; attribute level urgency; }
class rush : order { }
class receipt { public: attribute int cents; }
class refused : exception { }
class unused : exception { public: attribute int detail; }
class service { public: void move (int x, int y) { } }
module store { class item { public: attribute int weight; invariant (weight >= 0); } }
server class club : service {
  public:
    club (string city, string street) { }
    void transfer (string from, string to, int sum) { }
    receipt buy (order what, side where) pre (guests > 0) { throw new refused; }
    void stock (store::item it) { }
  private:
    attribute int guests = 1;
    attribute level mood;
    relation list<shape> shapes;
    relation team home;
    relation store::item shelf;
    boolean fits () const { return guests <= limit; }
    invariant (fits ());
}
server class idle { }
void main () { }
";

/// Replacements in the program, and the codes that the check reports for them.
type Edit = (&'static [(&'static str, &'static str)], &'static str);

#[rustfmt::skip]
const HARMLESS: &[&[(&str, &str)]] = &[
    &[],
    &[("string from, string to", "string source, string target")],
    &[("string city", "string town")],
    &[("class square : polygon", "class quad : polygon { } class square : quad")],
    &[("class team : tagged", "class team")],
    &[("class player {", "class player : tagged {")],
    &[("class refused : exception", "class fault : exception { } class refused : fault")],
    &[(" inverse player::likes", "")],
    &[("relation team likes;", "relation team likes inverse team::fans;")],
    &[("relation team likes;", "relation team loves was likes;"), ("player::likes", "player::loves")],
    &[("relation team owns;", "relation team owns; relation player mate inverse player::mate;")],
    &[("invariant (fits ());", "")],
    &[("invariant (fits ());", "invariant(  fits() /* seats */ );")],
    &[("guests", "visitors"), ("visitors = 1", "visitors = 1 was guests")],
    &[("guests = 1", "guests = 2")],
    &[("attribute level mood;", "attribute level mood; attribute long seats = 0; attribute string note = \"\";")],
    &[("relation team home", "public: attribute team home"), ("relation store::item shelf;", "relation store::item shelf; private:")],
    &[("low, high", "high = 10, low = 20, none")],
    &[("pre (guests > 0)", "pre (guests > 5)")],
    &[("class tagged { }", "class tagged { } class fresh { attribute int n = 1; invariant (n > 0); }")],
    &[("int detail;", "string other;")],
    &[("class square", "class block was square"), ("class polygon", "class figure was polygon"), (": polygon", ": figure")],
    &[("class club", "class venue was club"), ("club (", "venue (")],
    &[("class refused", "class denied was refused"), ("new refused", "new denied")],
    &[("module store", "module shop was store"), ("store::", "shop::")],
    &[("module store", "module shop was store"), ("class item", "class article was item"), ("store::item", "shop::article")],
    &[("module store { class item", "module store { } module a { class item was store::item"), ("store::item it", "a::item it"), ("store::item shelf", "a::item shelf")],
    &[("server class idle { }", "module a { server class idle was ::idle { } }")],
];

#[rustfmt::skip]
const REPORTED: &[Edit] = &[
    (&[("square : polygon", "square")], "E0805"),
    (&[("polygon : shape", "polygon")], "E0805 E0805"),
    (&[("rush : order { }", "rush { attribute int count; attribute level urgency; }")], "W0805"),
    (&[("players;", "players inverse player::plays_for;")], "E0806"),
    (&[("player::likes", "player::owns")], "E0806"),
    (&[("relation team owns;", "relation team owns; relation team trains inverse team::players;")], "E0806"),
    (&[("server class idle", "class idle")], "E0807"),
    (&[("class square", "class block")], "E0803"),
    (&[("string from, string to", "string to, string from")], "W0802"),
    (&[("string from, string to", "string to, string source")], "W0802"),
    (&[("string from, string to, int sum", "string to, string sum, int from")], "W0802"),
    (&[("string city, string street", "string street, string city")], "W0802"),
    (&[("int x, int y", "int y, int x")], "W0802"),
    (&[("void stock", "void move (int y, int x) { } void stock")], "W0802"),
    (&[("string to, int sum", "int sum, string to")], "W0801"),
    (&[("string city, string street", "string city")], "W0801"),
    (&[("club : service", "club")], "W0801"),
    (&[("    void stock", "  private: void stock")], "W0801"),
    (&[("attribute level mood;", "attribute level mood; attribute int seats = limit;")], "W0803"),
    (&[("attribute int count;", "attribute int count; attribute int boxes = 1;")], "W0803"),
    (&[("invariant (fits ());", "invariant (fits ()); invariant (home != null);")], "W0804"),
    (&[("weight >= 0", "weight > 0")], "W0804"),
    (&[("guests <= limit", "guests < limit")], "W0804"),
    (&[("limit = 100", "limit = 10")], "W0804"),
    (&[("class shape { }", "class shape { invariant (limit > 0); }")], "W0804"),
    (&[("class player {", "class checked { invariant (limit > 0); } class player : checked {")], "W0804"),
    (&[("int cents", "int pence was cents")], "W0805"),
    (&[("int count", "int number")], "W0805"),
    (&[("int count", "string count")], "W0805"),
    (&[("left, right", "left")], "W0805"),
    (&[("refused", "denied")], "W0805"),
    (&[("class rush : order { }", "")], "W0805"),
    (&[("class receipt", "class receipt was bill")], "W0801 W0805"),
];

fn compiled(text: &str) -> Program {
    let path = Path::new("club.cmsl");
    let loaded = cmsl_codegen::load(path, text.into(), &mut |path| std::fs::read(path));
    let (program, found) = cmsl_codegen::check(&loaded.sources, &loaded.files, &loaded.diagnostics);
    program.unwrap_or_else(|| panic!("{:?} {found:?}\n{text}", loaded.diagnostics))
}

fn edited(edits: &[(&str, &str)]) -> Program {
    let text = edits.iter().fold(DEPLOYED.to_owned(), |text, (was, is)| {
        assert!(text.contains(was), "{was}");
        text.replace(was, is)
    });
    compiled(&text)
}

/// Returns the schema of a program after a round trip through its text format.
fn schema(program: &Program) -> Schema {
    Schema::read(cmsl::schema(program).text().as_bytes()).unwrap()
}

fn codes(found: &[Diagnostic]) -> String {
    let mut codes: Vec<&str> = found.iter().map(|one| one.code.as_str()).collect();
    codes.sort_unstable();
    codes.join(" ")
}

#[test]
fn harmless_edits_are_silent() {
    let deployed = schema(&compiled(DEPLOYED));
    for edits in HARMLESS {
        let program = edited(edits);
        let found = cmsl::misfits(&program, &deployed);
        assert!(found.is_empty(), "{edits:?}: {found:#?}");
        let found = cmsl::misfits(&program, &schema(&program));
        assert!(found.is_empty(), "{edits:?} against itself: {found:#?}");
    }
}

#[test]
fn other_edits_are_reported_once() {
    let deployed = schema(&compiled(DEPLOYED));
    for (edits, expected) in REPORTED {
        let found = cmsl::misfits(&edited(edits), &deployed);
        assert_eq!(codes(&found), *expected, "{edits:?}: {found:#?}");
    }
}

#[test]
fn the_oldest_name_of_a_class_must_stay() {
    let deployed = schema(&edited(&[("class square", "class block was square")]));
    for (class, expected) in [
        ("class tile was block, square", ""),
        ("class square", ""),
        ("class tile was block", "E0803"),
        ("class block", "E0803"),
    ] {
        let found = cmsl::misfits(&edited(&[("class square", class)]), &deployed);
        assert_eq!(codes(&found), expected, "{class}");
    }
}

#[test]
fn class_must_keep_the_rules_of_the_protocol_that_its_servers_have() {
    let program = |properties: &str, put: &str| {
        compiled(&format!(
            "extern \"rust\" {{ long measure (); class probe {{ }} }}
             server class other {{ public: void ping () {{ }} }}
             server class gauge {{ attribute long value; public: void put (other peer) {put} }}
             void main () {{ gauge g = server gauge {properties}; }}"
        ))
    };
    let edits = [
        ("overwrite", "{ value = 2; }"),
        ("add", "{ value++; }"),
        ("call", "{ value++; peer->ping (); }"),
        ("extern", "{ value += measure (); }"),
        ("hold", "{ value++; } private: relation probe source;"),
        ("host", "{ value += length (hosts ()); }"),
    ];
    for (properties, expected) in [
        ("model crash", ""),
        ("model crash protocol executive", ""),
        ("model crash protocol register", "add call extern hold host"),
        ("model crash protocol logical", "extern hold"),
        ("model crash protocol timed", "extern hold"),
        ("model byzantine", "extern hold host"),
        ("model byzantine protocol backoff", "call extern hold host"),
    ] {
        let deployed = schema(&program(
            &format!("tolerance (1) {properties}"),
            "{ value = 1; }",
        ));
        let is_refused = |(_, put): &&(&str, &str)| {
            let edited = program("", put);
            codes(&cmsl::misfits(&edited, &deployed)) == "E0808"
        };
        let refused = edits.iter().filter(is_refused).map(|(name, _)| *name);
        assert_eq!(Vec::from_iter(refused).join(" "), expected, "{properties}");
    }
}

#[test]
fn schema_of_release_0_2_0_causes_no_errors_for_facts_that_it_lacks() {
    let mut deployed = schema(&compiled(DEPLOYED));
    (deployed.is_complete, deployed.enums) = (false, Vec::new());
    for class in &mut deployed.classes {
        (class.is_server, class.bases) = (false, Vec::new());
        (class.invariants, class.constructors) = (Vec::new(), Vec::new());
        class.attributes.iter_mut().for_each(|it| it.inverse = None);
        class.methods.iter_mut().for_each(|it| it.names.clear());
    }
    let program = edited(&[
        ("square : polygon", "square"),
        ("players;", "players inverse player::plays_for;"),
        ("string from, string to", "string to, string from"),
        ("weight >= 0", "weight > 0"),
    ]);
    let found = cmsl::misfits(&program, &deployed);
    assert_eq!(codes(&found), "W0806", "{found:#?}");
    let facts = "base classes, inverses, invariants, constructors, parameter names";
    assert!(found[0].message.contains(facts), "{found:#?}");
    // Even the old schema identifies a server class, because it lists the methods.
    let program = edited(&[("server class club", "class club")]);
    assert!(codes(&cmsl::misfits(&program, &deployed)).contains("E0807"));
}

#[test]
fn an_editor_finds_the_same_invariants_as_the_compiler() {
    let path = Path::new("club.cmsl");
    let loaded = cmsl_codegen::load(path, DEPLOYED.into(), &mut |path| std::fs::read(path));
    let analysis = cmsl_codegen::analyse(&loaded.sources, &loaded.files, &loaded.diagnostics);
    assert_eq!(schema(&analysis.program), schema(&compiled(DEPLOYED)));
}

#[test]
fn an_invariant_changes_with_the_overrides_that_it_calls() {
    let text = "
        class base { public: int limit () const { return 1; } boolean fits () const { return limit () > 0; } }
        class derived : base { public: int limit () const { return 22; } invariant (fits ()); }
        class part { public: boolean valid () const { return true; } }
        class bolt : part { }
        class screw : bolt { public: boolean valid () const { return 33 > 0; } }
        server class shop { relation derived one; relation part item; invariant (item->valid ()); }
        void main () { }";
    let deployed = schema(&compiled(text));
    let found = ["22", "33"].map(|number| {
        let program = compiled(&text.replace(number, "0"));
        codes(&cmsl::misfits(&program, &deployed))
    });
    assert_eq!(found, ["W0804", "W0804"]);
}

/// The current name is stored because the next version may list only that name in `was`: an
/// attribute declared as `b was a` may become `c was b`.
#[test]
fn a_renamed_relation_is_recorded_under_its_present_name() {
    let program = edited(&[
        ("team likes;", "team loves was likes;"),
        ("player::likes", "player::loves"),
    ]);
    let inverses = program.fields.iter().filter_map(|field| field.inverse);
    let names: Vec<String> = inverses.map(|id| program.relation_name(id)).collect();
    assert_eq!(names, ["player::loves", "team::fans"]);
}

#[test]
fn the_attribute_of_a_former_base_is_dropped_in_the_class_that_had_it() {
    let with_note = (
        "class tagged { }",
        "class tagged { attribute string note; }",
    );
    let deployed = schema(&edited(&[with_note]));
    let check = |team| {
        cmsl::misfits(
            &edited(&[with_note, ("class team : tagged {", team)]),
            &deployed,
        )
    };
    let [found] = &check("class team {")[..] else {
        panic!("expected exactly one error")
    };
    assert_eq!(
        found.message,
        "class `team` was stored with `string note` of class `tagged`, which is no longer its base"
    );
    assert!(
        found
            .help
            .as_ref()
            .unwrap()
            .contains("`drop note;` in `team`")
    );
    assert_eq!(codes(&check("class team { drop note;")), "");
}

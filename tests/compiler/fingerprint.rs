//! The fingerprint of a server class's code depends on the CMSL program alone.

use std::path::Path;

/// A program with every kind of declaration and name that `store` can reach. The numbers from 101
/// up mark code that `store` depends on; those from 901 up mark code that it does not.
const PROGRAM: &str = r#"
extern "rust" { int probe (int n101); class socket { int read (int n102); } }
module low { const int step = 103; int twice (int n) { return 104 * n; } }
module high { const int step = 901; }
using low;
const int first = 105, unused = 902;
const int width = first + 106;
const string greeting = format ("{} // {}", 107, 'x');
int counter = 903;
enum level { calm = 108, wild };
enum colour { red = 904 };
typedef list<list<cell>> grid;
class cell { public: attribute int n = 109; }
int later (int n) pre (n != 110);
int later (int n) { return n > 0 ? later (n - 111) : low::twice (step); }
int later (string text) { return 905; }
class shape { public: attribute int size = 112; int area () { return size; } }
class square : shape { public: int area () { return 113; } }
class cube : square { invariant (size != 114); }
class note { public: attribute int n = 115; }
class memo : note { public: attribute int m = 906; }
class refused : exception { public: refused () : exception ("116") { } }
class unrelated : exception { public: attribute int n = 907; }
class owner { public: relation list<pet> pets inverse pet::of; }
class pet { public: relation owner of; attribute int age = 117; }
class base { public: base (int start) { n = start + 118; } attribute int n; invariant (n != 119); }
server class sibling : base { public: sibling () : base (908) { } }
server class peer { public: int ask () const { return 120; } }
server class store : base {
  public:
    store () : base (121) { }
    int one () { return n++ + probe (122); }
    int two () const { return 123; }
    string put (shape s) pre (n != 124) post (n != 125);
    int call () { return find<peer> ("p")->ask (); }
  private:
    attribute grid cells;
    attribute int row[width];
    attribute long total was sum;
    relation owner keeper;
    drop limit;
    int drain (socket from) { return from->read (0); }
}
string store::put (shape s)
{
    int unused = (new note)->n;
    try { throw new refused; } catch (exception e) { n = 126; }
    switch ((level) n) { case calm: n = s->area () + later (unused); break; default: break; }
    return greeting;
}
void main () { counter = later ("909") + high::step + unused + (int) red; }
"#;

/// Returns the fingerprints of the server classes of a program. The first file is the root file.
fn codes(files: &[(&str, &str)]) -> Vec<(String, u64)> {
    let (path, text) = files[0];
    let loaded = cmsl_codegen::load(Path::new(path), text.into(), &mut |import| {
        let file = files.iter().find(|(name, _)| import.ends_with(name));
        Ok(file.unwrap().1.into())
    });
    let (program, found) = cmsl_codegen::check(&loaded.sources, &loaded.files, &loaded.diagnostics);
    let program = program.unwrap_or_else(|| panic!("{:?} {found:?}", loaded.diagnostics));
    let classes = program.classes.into_iter();
    let servers = classes.filter(|class| class.kind == cmsl_codegen::ir::ClassKind::Server);
    servers.map(|class| (class.name, class.code)).collect()
}

fn store_in(files: &[(&str, &str)]) -> u64 {
    let mut all = codes(files).into_iter();
    all.find(|(name, _)| name == "store").unwrap().1
}

fn store(text: &str) -> u64 {
    store_in(&[("shop.cmsl", text)])
}

fn edited(was: &str, is: &str) -> String {
    assert!(PROGRAM.contains(was), "{was}");
    PROGRAM.replace(was, is)
}

/// Data folders hold these values. If one changes, hosts of the next release can neither complete
/// interrupted methods nor replay logs of `protocol logical`. Never update the numbers or `PROGRAM`
/// to make this test pass: repair the compiler.
#[test]
fn the_fingerprints_of_a_program_never_change() {
    let codes = codes(&[("shop.cmsl", PROGRAM)]);
    let codes: Vec<_> = codes.iter().map(|(name, code)| (&**name, *code)).collect();
    let pinned = [
        ("sibling", 10502553996142558121),
        ("peer", 10221567281979287066),
        ("store", 16248517632509991035),
    ];
    assert_eq!(codes, pinned);
}

#[test]
fn the_fingerprint_changes_with_everything_that_the_class_depends_on() {
    let before = store(PROGRAM);
    for number in 101..=126 {
        let text = edited(&number.to_string(), "7");
        assert_ne!(store(&text), before, "{number}");
    }
    for (was, is) in [
        ("using low;", "using high;"),
        ("calm = 108, wild", "calm = 108, wild, mad"),
        ("list<list<cell>>", "list<set<cell>>"),
        ("n++ + probe (122)", "n + probe (122)"),
        ("class cube : square", "class cube : shape"),
        ("class cell", "class disc : shape { } class cell"),
        (" inverse pet::of", ""),
        (" was sum", ""),
        ("    int one ()", "  private: int one ()"),
        ("{} // {}", "{} //  {}"),
        (
            "attribute grid cells;\n    attribute int row[width];",
            "attribute int row[width];\n    attribute grid cells;",
        ),
    ] {
        let text = edited(was, is);
        let text = text.replace("    int two ()", "  public: int two ()");
        assert_ne!(store(&text), before, "{is}");
    }
}

#[test]
fn the_fingerprint_ignores_layout_order_and_what_the_class_does_not_use() {
    let before = store(PROGRAM);
    for number in 901..=909 {
        let text = edited(&number.to_string(), "7");
        assert_eq!(store(&text), before, "{number}");
    }
    let (one, two) = (
        "    int one () { return n++ + probe (122); }\n",
        "    int two () const { return 123; }\n",
    );
    for (was, is) in [
        ("\n", "\r\n"),
        ("\n", " // a \"comment\n\n"),
        (" (", "/* ' */("),
        ("list<list<cell>>", "list < list < cell > >"),
        ("    int one", "    /// Documented.\n    int one"),
        (&format!("{one}{two}"), &format!("{two}{one}")),
        ("class cell", "class fresh { } enum more { a } class cell"),
    ] {
        assert_eq!(store(&edited(was, is)), before, "{is}");
    }
    let (head, tail) = PROGRAM.split_at(PROGRAM.find("class shape").unwrap());
    assert_eq!(store(&format!("{tail}{head}")), before);
    let root = format!("import \"parts.cmsl\";\nusing low;\n{tail}");
    let files = [("elsewhere/other.cmsl", &*root), ("parts.cmsl", head)];
    assert_eq!(store_in(&files), before);
}

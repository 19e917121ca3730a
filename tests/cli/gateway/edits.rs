//! The warnings about edits that break HTTP callers, and about names that break generated clients.

use super::with;
use cmsl_tests::Cmsl;
use std::fs;

const PROGRAM: &str = "enum size { small, large };
record line { int count = 1; size kind; }
record receipt { int total; }
server class shop {
  public:
    receipt buy (line what, int coins = 1) { return null; }
    int left (string item) const { return 0; }
    size best () { return small; }
}
void main () {}";
const SETTINGS: &str =
    "name = 'a'\nmain = 'a.cmsl'\n[gateway]\nexpose = ['shop']\nanonymous = ['shop.left']";

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn check_names_each_edit_that_breaks_callers() {
    let folder = cmsl_tests::beside_tests("edited-shop");
    let write = |from: &str, to: &str| {
        assert!(PROGRAM.contains(from) || SETTINGS.contains(from), "{from}");
        cmsl_tests::write_if_changed(&folder.join("a.cmsl"), &PROGRAM.replacen(from, to, 1));
        cmsl_tests::write_if_changed(&folder.join("cmsl.toml"), &SETTINGS.replacen(from, to, 1));
    };
    write("", "");
    let _ = Cmsl::new(["build", ".", "-o", "old/a"])
        .current_dir(&folder)
        .run()
        .expect_status(0);
    assert!(
        fs::read_to_string(folder.join("old/schema.json"))
            .unwrap()
            .contains("/shop/buy")
    );
    for (from, to, expected) in [
        ("", "", ""),
        (
            "size kind;",
            "size kind; string note; int more = 2 * 2;",
            "",
        ),
        ("int total;", "int total; timestamp at = now ();", ""),
        (
            "int coins = 1",
            "long coins = 1, optional<int> tip = null",
            "",
        ),
        ("int left (", "short left (", ""),
        ("int coins", "int money", ""),
        (
            "server class",
            "record gift : public line { int to; } server class",
            "",
        ),
        (
            "server class",
            "record refund : public receipt { int why; } server class",
            "a `receipt` can now be a `refund`",
        ),
        (
            "size kind;",
            "size kind; map<int, int> m = {1: 2, 1: 3};",
            "`line` now requires `m` in requests",
        ),
        (
            "size kind;",
            "size kind; timestamp at = now ();",
            "`line` now requires `at` in requests",
        ),
        (
            "int coins = 1",
            "int coins",
            "`/shop/buy` now requires `coins` in requests",
        ),
        (
            ", int coins = 1",
            "",
            "`/shop/buy` no longer has `coins` in requests",
        ),
        (
            "int coins",
            "short coins",
            "`coins` of `/shop/buy` has changed from `int` to `short`",
        ),
        (
            "int total",
            "long total",
            "in responses, `total` of `receipt` has changed",
        ),
        (
            "int total;",
            "int sum;",
            "`receipt` no longer has `total` in responses",
        ),
        (
            "int left (",
            "optional<int> left (",
            "`result` of `/shop/left` has changed",
        ),
        (
            "small, large",
            "small, large, huge",
            "`result` of `/shop/best` has changed",
        ),
        (
            "small, large",
            "small",
            "in requests, `kind` of `line` has changed",
        ),
        (
            "item) const {",
            "item) {",
            "`/shop/left` no longer accepts GET",
        ),
        (
            "anonymous = ['shop.left']",
            "",
            "`/shop/left` now needs a token",
        ),
        (
            "['shop']",
            "['shop.left', 'shop.best']",
            "`/shop/buy` is no longer exposed",
        ),
        (
            "[gateway]\nexpose = ['shop']\nanonymous = ['shop.left']",
            "",
            "`/shop/buy` is no longer exposed",
        ),
    ] {
        write(from, to);
        let said = Cmsl::new(["check", ".", "--against", "old"])
            .current_dir(&folder)
            .run()
            .stderr;
        assert!(!said.contains("error"), "{to}: {said}");
        assert!(
            said.contains(expected) && said.contains("W0810") != expected.is_empty(),
            "{to}: {said}"
        );
    }
}

#[test]
fn openapi_warns_of_names_that_break_the_python_client() {
    let program = "record response { int d; int e; }
server class shop {
  public:
    response find (string params, string toDict) const { return null; }
    void store (string headers) { n++; }
  private:
    attribute int n;
}
void main () {}";
    insta::assert_snapshot!(
        with(program, "[gateway]\nexpose = ['shop']", "openapi .")
            .expect_status(0)
            .stderr
    );
}

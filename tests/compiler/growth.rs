//! Compile time grows linearly with the number of repetitions of each construct.
//!
//! Each construct is compiled at two sizes, and the CPU times are compared. A construct counts as
//! quadratic only if its time grows much faster than its size in every attempt.

use cmsl_codegen::{check, load, package};
use std::fmt::Write as _;
use std::path::Path;

/// Number of repetitions in the smaller program.
const COUNT: usize = 1_500;

/// Size of the larger program relative to the smaller one.
const TIMES: usize = 4;

/// Largest ratio of compile times that still counts as linear.
const GROWTH_MAX: f64 = 7.0;
/// Number of measurements before a construct is reported as quadratic.
const TRIES: usize = 12;

/// The name of a construct, and a function that generates a program with `n` repetitions of it.
type Construct = (&'static str, fn(usize) -> String);

const CONSTRUCTS: &[Construct] = &[
    ("functions", |n| {
        each(n, |i| {
            format!("int f{i} () {{ return f{} (); }}\n", (i + 1) % n)
        })
    }),
    ("forward declarations", |n| {
        each(n, |i| format!("int f{i} ();\n"))
            + &each(n, |i| format!("int f{i} () {{ return 1; }}\n"))
    }),
    ("variables", |n| {
        each(n, |i| {
            format!("int g{i} = {i};\nint f{i} () {{ g{i}++; return g{i}; }}\n")
        })
    }),
    ("declarators", |n| {
        format!("int {};", list(n, |i| format!("g{i} = {i}")))
    }),
    ("constants", |n| {
        each(n, |i| format!("const int k{i} = {i};\n"))
    }),
    ("enumeration values", |n| {
        format!(
            "enum e {{ {} }}; int f (e x) {{ switch (x) {{ {} default: return 1; }} }}",
            list(n + 1, |i| format!("v{i}")),
            each(n, |i| format!("case e::v{i}: return v{i} == x ? 1 : 2;\n")),
        )
    }),
    ("numbered values", |n| {
        format!("enum e {{ {} }};", list(n, |i| format!("v{i} = {i}")))
    }),
    ("enumerations", |n| {
        each(n, |i| format!("enum e{i} {{ a{i}, other }};\n"))
    }),
    ("type names", |n| {
        each(n, |i| format!("typedef list<int> t{i}; t{i} g{i};\n"))
    }),
    ("modules", |n| {
        each(n, |i| {
            format!("module m{i} {{ const int k = {i}; int f () {{ return k; }} }}\n")
        })
    }),
    ("a module in parts", |n| {
        each(n, |i| format!("module m {{ const int k{i} = {i}; }}\n"))
    }),
    ("names that collide in Rust", |n| {
        each(n / 2, |i| format!("module m{i} {{ int G; int g; }}\n"))
    }),
    ("extern functions", |n| {
        format!(
            "extern \"rust\" {{ {} }}",
            each(n, |i| format!("int f{i} (int a);\n"))
        )
    }),
    ("parameters", |n| {
        format!(
            "int f ({}) {{ return p1; }} int g () {{ return f ({}); }}",
            list(n, |i| format!("int p{i}")),
            list(n, |i| i.to_string()),
        )
    }),
    ("former names", |n| {
        let names = |letter| list(n, |i| format!("{letter}{i}"));
        format!(
            "class c {{ public: attribute int a was {}; drop {}; }} void f () {{ }}",
            names('w'),
            names('d')
        )
    }),
    ("formatted values", |n| {
        format!(
            "void f () {{ println (\"{}\", {}); }}",
            "{} ".repeat(n),
            list(n, |i| i.to_string())
        )
    }),
    ("assertion arguments", |n| {
        let (holes, values) = ("{} ".repeat(n), list(n, |i| i.to_string()));
        format!("void f () {{ assert (true, \"{holes}\", {values}); }}")
    }),
    ("tests", |n| {
        (0..n)
            .map(|i| format!("test \"t {i}\" {{ assert (true); }}\n"))
            .collect()
    }),
    ("contracts", |n| {
        let (pre, post) = ("pre (a > 1) ".repeat(n / 2), "post (a > 1) ".repeat(n / 2));
        format!("int f (int a) {pre}{post} {{ return a; }}")
    }),
    ("local variables", |n| {
        let declared = each(n, |i| format!("int x{i} = {i};\n"));
        let used = each(n, |i| format!("s += x{i};\n"));
        format!("int f () {{ int s; {declared}{used} return s; }}")
    }),
    ("blocks", |n| {
        format!("void f () {{ {} }}", "{ int x = 1; x = 2; }\n".repeat(n))
    }),
    ("hosts", |n| {
        format!(
            "void f () {{ {} }}",
            each(n, |i| format!("host h{i} = host (\"h{i}\");\n"))
        )
    }),
    ("arms", |n| {
        let arms = each(n, |i| format!("if (x == {i}) {{ return {i}; }} else "));
        format!("int f (int x) {{ {arms} {{ return 0; }} }}")
    }),
    ("cases", |n| {
        let cases = each(n, |i| format!("case {i}: x += {i};\n"));
        format!("int f (int x) {{ switch (x) {{ {cases} default: x = 0; }} return x; }}")
    }),
    ("cases of strings", |n| {
        let cases = each(n, |i| format!("case \"{i}\": return {i};\n"));
        format!("int f (string x) {{ switch (x) {{ {cases} default: return 0; }} }}")
    }),
    ("labels", |n| {
        let labels = each(n, |i| format!("case {i}:\n"));
        format!("int f (int x) {{ switch (x) {{ {labels} return 1; default: return 0; }} }}")
    }),
    ("catches", |n| {
        let classes = each(n / 2, |i| format!("class e{i} : public exception {{ }}\n"));
        let catches = each(n / 2, |i| format!("catch (e{i} e) {{ g (); }}\n"));
        format!("{classes} void g () {{ }} void f () {{ try {{ g (); }} {catches} }}")
    }),
    ("attempts", |n| {
        format!(
            "void g () {{ }} void f () {{ {} }}",
            "try { g (); } catch (...) { }\n".repeat(n)
        )
    }),
    ("steps of a loop", |n| {
        let steps = list(n, |_| "x++".to_owned());
        format!("void f () {{ int x; for (x = 1; x < 1; {steps}) {{ }} }}")
    }),
    ("statements of a loop for every", |n| {
        let statements = "a[i] = i;\n".repeat(n);
        format!("void f () {{ int a[10]; for every i, 0 <= i < 3, {{ {statements} }} }}")
    }),
    ("calls of servers in a loop for every", |n| {
        let calls = "r[i] = x[i]->m (i);\n".repeat(n);
        format!(
            "server class s {{ public: int m (int a) {{ return a; }} }}
             void f (s x) {{ int r[10]; for every i, 0 <= i < 3, {{ {calls} }} }}"
        )
    }),
    ("operators", |n| {
        let (sum, both) = (" + x * 2".repeat(n), " && x > 1".repeat(n));
        format!("int f (int x) {{ if (x > 2{both}) {{ return 1; }} return x{sum}; }}")
    }),
    ("futures", |n| {
        let futures = each(n, |i| {
            format!("future y{i} = invoke x->m (); accept (y{i}, 1);\n")
        });
        format!(
            "server class s {{ public: int m () {{ return 1; }} }} void f (s x) {{ {futures} }}"
        )
    }),
    ("hosts of a server", |n| {
        let hosts = list(n, |i| format!("host (\"h{i}\")"));
        format!("server class s {{ }} void f () {{ s x = server s hosts ({hosts}); }}")
    }),
    ("classes", |n| {
        each(n, |i| {
            format!("class c{i} {{ public: int m () {{ return {i}; }} }}\n")
        })
    }),
    ("server classes that call each other", |n| {
        each(n / 2, |i| {
            let next = (i + 1) % (n / 2);
            format!("server class c{i} {{ public: void m (c{next} x) {{ x->m (null); }} }}\n")
        })
    }),
    ("derived classes", |n| {
        let classes = each(n, |i| {
            format!("class c{i} : public b {{ public: int m () {{ return {i}; }} }}\n")
        });
        let calls = "x->m ();\n".repeat(n);
        format!(
            "class b {{ public: int m () {{ return 1; }} }} {classes} void f (b x) {{ {calls} }}"
        )
    }),
    ("methods", |n| {
        let declared = each(n, |i| format!("int m{i} ();\n"));
        let defined = each(n, |i| {
            format!("int c::m{i} () {{ return m{} (); }}\n", (i + 1) % n)
        });
        format!("class c {{ public: {declared} }} {defined}")
    }),
    ("attributes", |n| {
        let attributes = each(n, |i| format!("attribute int a{i} = {i};\n"));
        let written = each(n, |i| format!("a{i} = 1;\n"));
        format!("server class c {{ public: {attributes} void m () {{ {written} }} }}")
    }),
    ("relations", |n| {
        let one = each(n, |i| format!("relation c r{i} inverse c::m{i};\n"));
        let other = each(n, |i| format!("relation d m{i} inverse d::r{i};\n"));
        format!("class d {{ public: {one} }} class c {{ public: {other} }}")
    }),
    ("invariants", |n| {
        let invariants = "invariant (a > 1);\n".repeat(n);
        format!("class c {{ attribute int a; {invariants} public: void m () {{ a = 1; }} }}")
    }),
    ("callees of one function", |n| {
        let functions = each(n, |i| format!("int m{i} () {{ return f (); }}\n"));
        let calls = each(n, |i| format!("s += m{i} ();\n"));
        format!("{functions} int f () {{ int s; {calls} return s; }}")
    }),
    ("functions reachable from an invariant", |n| {
        let functions = each(n, |i| format!("int f{i} () {{ return f{} (); }}\n", i + 1));
        let server = "server class c { invariant (f0 () > 0); }";
        format!("{functions} int f{n} () {{ return 1; }} {server}")
    }),
    ("comments", |n| {
        "/// A line.\n".repeat(n) + "int f () { return /* 1 */ 1; }\n"
    }),
    ("imports", |n| {
        each(n, |i| format!("import \"i{i}.cmsl\";\n"))
    }),
    ("a long name", |n| {
        let name = "n".repeat(100 * n);
        format!("int {name} = 1; int f () {{ return {name}; }}")
    }),
    ("a long string", |n| {
        format!("string f () {{ return \"{}\"; }}", "\\n{{".repeat(20 * n))
    }),
    ("a long template", |n| {
        format!("void f () {{ println (\"{}\"); }}", "{{ \\n".repeat(20 * n))
    }),
    ("a long number", |n| {
        // Long enough that the allocator requests memory from the operating system at both sizes,
        // not only at the larger one.
        format!("double f () {{ return 1.{}; }}", "0".repeat(200 * n))
    }),
    ("groups of members", |n| {
        let groups = each(n, |i| {
            format!("public: int m{i} () {{ return 1; }} private:\n")
        });
        format!("class c {{ {groups} }}")
    }),
    ("initializers of a loop", |n| {
        let beginnings = list(n, |_| "x = 1".to_owned());
        format!("void f () {{ int x; for ({beginnings}; x < 1; x++) {{ }} }}")
    }),
    ("extern methods", |n| {
        let methods = each(n, |i| format!("int m{i} (int a);\n"));
        format!("extern \"rust\" {{ class c {{ {methods} }} }} void f (c x) {{ x->m1 (1); }}")
    }),
    ("elements of a literal", |n| {
        format!(
            "map<int, list<long>> f () {{ return {{{}}}; }}",
            list(n, |i| format!("{i}: [{i}]"))
        )
    }),
    ("initialisers", |n| {
        let (attributes, values) = (
            list(n, |i| format!("a{i}")),
            list(n, |i| format!("a{i} (x)")),
        );
        format!("class c {{ public: attribute int {attributes}; c (int x) : {values} {{ }} }}")
    }),
    ("warnings", |n| {
        format!("int f (int x) {{ return 1; {} }}", "x = 1;\n".repeat(n))
    }),
];

/// Maps each grammar rule that contains a repetition to the construct that exercises it. The name
/// is empty if a limit or an error bounds the repetition, or if the rule is only a helper of
/// another.
const REPEATED: &[(&str, &str)] = &[
    ("ident", "a long name"),
    ("path", ""),
    ("digits", "a long number"),
    ("number", "a long number"),
    ("elements", "elements of a literal"),
    ("initialisers", "initialisers"),
    ("string", "a long string"),
    ("character", ""),
    ("generic", ""),
    ("expr", "operators"),
    ("case_value", ""),
    ("operand", ""),
    ("arguments", "parameters"),
    ("group", ""),
    ("bindings", ""),
    ("assert_statement", "assertion arguments"),
    ("server", ""),
    ("block", "blocks"),
    ("plain", ""),
    ("declarators", "declarators"),
    ("simple", ""),
    ("otherwise", "arms"),
    ("for_initial", "initializers of a loop"),
    ("for_step", "steps of a loop"),
    ("switch_statement", "cases"),
    ("section", "labels"),
    ("try_statement", "catches"),
    ("file", "functions"),
    ("module", "a module in parts"),
    ("enum_item", "enumeration values"),
    ("extern_block", "extern functions"),
    ("function_head", "contracts"),
    ("parameters", "parameters"),
    ("was", "former names"),
    ("renamed", ""),
    ("former", ""),
    ("dropped", "former names"),
    ("base", ""),
    ("class_body", "methods"),
    ("skipped", ""),
    ("skip_string", ""),
    ("skip_character", ""),
    ("parentheses", ""),
    ("braces", ""),
];

#[test]
fn each_grammar_rule_with_a_repetition_has_a_construct() {
    const GRAMMAR: &str = include_str!("../../cmsl-parser/src/cmsl.pest");
    let mut rule = "";
    let mut repeats: Vec<&str> = Vec::new();
    for line in GRAMMAR.lines() {
        let code = line.split("//").next().unwrap();
        if let Some((head, _)) = code.split_once('=').filter(|_| !code.starts_with(' ')) {
            rule = head.trim();
        }
        let mut outside = code.split('"').step_by(2);
        let repeats_here = |part: &str| {
            let signs = part.match_indices(['*', '+']);
            // Ignore character literals such as `'*'`.
            signs.into_iter().any(|(at, _)| !part[..at].ends_with('\''))
        };
        if outside.any(repeats_here) && repeats.last() != Some(&rule) {
            repeats.push(rule);
        }
    }
    let known = |rule: &str| REPEATED.iter().find(|(known, _)| *known == rule);
    for rule in &repeats {
        let (_, construct) = known(rule).unwrap_or_else(|| panic!("`{rule}` is not in REPEATED"));
        let has = CONSTRUCTS.iter().any(|(name, _)| name == construct);
        assert!(
            has || construct.is_empty(),
            "there is no construct `{construct}`"
        );
    }
    assert!(repeats.len() > 20, "{repeats:?}");
}

#[test]
#[ignore = "takes long"]
fn compile_time_is_linear_in_repetitions() {
    let mut report = String::new();
    for (what, construct) in CONSTRUCTS {
        let (few, many) = (construct(COUNT), construct(COUNT * TIMES));
        // Concurrent tests can disturb caches and memory for a while, but a quadratic construct is
        // slow in every attempt.
        if (0..TRIES).all(|_| growth(what, &few, &many) > GROWTH_MAX) {
            let _ = writeln!(report, "{what}");
        }
    }
    assert!(
        report.is_empty(),
        "these constructs take quadratic time:\n{report}"
    );
}

/// Returns the compile time of `many` divided by that of `few`.
fn growth(what: &str, few: &str, many: &str) -> f64 {
    let time = |text: &str| {
        let start = processor_time();
        compile(what, text);
        processor_time() - start
    };
    let few = time(few);
    time(many) / few
}

fn compile(what: &str, text: &str) {
    let mut read = |_: &Path| Ok(Vec::new());
    let loaded = load(Path::new("a.cmsl"), text.into(), &mut read);
    assert!(
        loaded.diagnostics.is_empty(),
        "{what}: {:?}",
        loaded.diagnostics.first()
    );
    let (program, found) = check(&loaded.sources, &loaded.files, &loaded.diagnostics);
    let error = found.iter().find(|found| found.is_error());
    let program = program.unwrap_or_else(|| panic!("{what}: {error:?}"));
    let files = package(&program, &loaded.sources, "a", &|_| false).unwrap();
    assert!(files.contains_key("src/main.rs"), "{what}");
}

/// Returns the CPU time of this thread, in seconds.
fn processor_time() -> f64 {
    let text = std::fs::read_to_string("/proc/thread-self/schedstat").unwrap();
    let nanoseconds: f64 = text.split_whitespace().next().unwrap().parse().unwrap();
    nanoseconds / 1e9
}

fn each(count: usize, part: impl Fn(usize) -> String) -> String {
    (0..count).map(part).collect()
}

fn list(count: usize, part: impl Fn(usize) -> String) -> String {
    (0..count).map(part).collect::<Vec<_>>().join(", ")
}

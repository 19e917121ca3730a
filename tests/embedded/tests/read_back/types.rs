//! The part of the build script that repeats the marked lines of `stored.cmsl.in` for every type.

/// A type, two of its values, and the marks of the positions in which the language allows it: `b` for
/// bags, `k` for keys, and `t` for the arguments of timers.
const TYPES: [[&str; 4]; 33] = [
    ["boolean", "true", "false", "bkt"],
    ["char", "'é'", "'a'", "bkt"],
    ["octet", "255", "1", "bkt"],
    ["short", "-32768", "1", "bkt"],
    ["int", "-1", "2147483647", "bkt"],
    ["long", "-1", "9223372036854775807", "bkt"],
    ["unsigned short", "65535", "1", "bkt"],
    ["unsigned int", "4294967295", "1", "bkt"],
    ["unsigned long", "9223372036854775807", "1", "bkt"],
    ["float", "(float) -0.0", "(float) 1.5", "bt"],
    ["double", "-0.0", "parse_double (\"NaN\")", "bt"],
    ["decimal", "2.5", "2.50", "bkt"],
    ["string", "\"é\"", "\"éa\"", "bkt"],
    ["bytes", "bytes (\"a\")", "bytes (\"ab\")", "bkt"],
    ["date", "date (-9999, 1, 1)", "now ().date ()", "bkt"],
    ["time", "time (23, 59, 59.5)", "now ().time ()", "bkt"],
    ["timestamp", "now ()", "now () + interval (1.0)", "bkt"],
    ["interval", "interval (-1.5)", "interval (1.0)", "bkt"],
    ["error", "error (1, \"a\")", "error (1, \"b\")", "bt"],
    ["host", "my_host ()", "my_host ()", "bkt"],
    ["blob", "files->open (\"a\")", "files->open (\"b\")", "bkt"],
    [
        "timer",
        "after (99.0) rest ()",
        "after (99.0) rest ()",
        "bkt",
    ],
    ["colour", "green", "blue", "bkt"],
    [
        "receipt",
        "new receipt (\"a\")",
        "new receipt (\"b\")[2]",
        "bk",
    ],
    ["exception", "new exception (\"a\")", "new failure", "bk"],
    ["printer", "peer", "new printer", "bkt"],
    ["collector", "this", "null", "bkt"],
    ["optional<int>", "0", "-1", "bkt"],
    [
        "optional<list<receipt>>",
        "[]",
        "[new receipt (\"a\")]",
        "b",
    ],
    [
        "tuple<colour, string>",
        "(blue, \"a\")",
        "(blue, \"ab\")",
        "bkt",
    ],
    [
        "tuple<receipt, optional<decimal>>",
        "(new receipt (\"a\"), 2.5)",
        "(null, 2.50)",
        "bk",
    ],
    ["device", "null", "null", ""],
    [
        "future<receipt>",
        "invoke peer->make ()",
        "invoke peer->make ()",
        "b",
    ],
];

/// Repeats the text between each pair of `%%`. A line that ends in `// MARK` needs that mark.
pub fn expand(source: &str) -> String {
    let mut text = String::new();
    for (index, part) in source.split("%%\n").enumerate() {
        if index % 2 == 0 {
            text += part;
            continue;
        }
        for (number, [ty, first, second, marks]) in TYPES.into_iter().enumerate() {
            for line in part.lines() {
                if line
                    .split_once("// ")
                    .is_none_or(|(_, mark)| marks.contains(mark))
                {
                    let line = line.replace("FIRST", first).replace("SECOND", second);
                    text += &line.replace("TYPE", ty).replace('@', &number.to_string());
                    text.push('\n');
                }
            }
        }
    }
    text
}

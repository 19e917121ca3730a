//! Advice for names that programmers may type out of habit from other languages.

use Advice::{Explain, Index, Length, Say, Write};

#[derive(Clone, Copy)]
pub(super) enum Advice {
    /// Replace the name with this one.
    Write(&'static str),
    /// Like `Write`, with a help text of its own.
    Explain(&'static str, &'static str),
    /// Replace the call of a method with `length (x)`.
    Length,
    /// Replace the call of a method with `x[i]`.
    Index,
    /// A help text, for a change that cannot be made mechanically.
    Say(&'static str),
}

/// Returns the advice for an unknown name.
pub(super) fn name(path: &str) -> Option<Advice> {
    let name = path.rsplit("::").next().unwrap_or(path);
    Some(match name {
        "nullptr" | "NULL" | "nil" | "None" | "Null" | "undefined" => Write("null"),
        "True" | "TRUE" => Write("true"),
        "False" | "FALSE" => Write("false"),
        "self" | "Self" => Write("this"),
        "super" => Say(
            "call the base constructor after the parameters, `c () : base (1) { … }`, and a base \
             method as `base::method ()`",
        ),
        "bool" | "Boolean" => Write("boolean"),
        "String" | "str" | "wstring" | "string_view" => Write("string"),
        "string" if path != name => Write("string"),
        "auto" | "var" | "let" | "val" => Say("write the type of the variable"),
        "fn" | "func" | "function" | "def" => Explain(
            "void",
            "a function starts with its return type: `void f ()`, `int f (int x)`",
        ),
        "byte" | "uint8_t" | "uint8" | "u8" => Write("octet"),
        "int16_t" | "int16" | "i16" => Write("short"),
        "Integer" | "Int" | "int32_t" | "int32" | "i32" => Write("int"),
        "uint" | "uint32_t" | "uint32" | "u32" => Write("unsigned int"),
        "size_t" | "usize" | "int64_t" | "int64" | "i64" | "Long" | "bigint" => Write("long"),
        "uint64_t" | "uint64" | "u64" => Write("unsigned long"),
        "Double" | "f64" | "float64" | "number" => Write("double"),
        "Float" | "f32" | "float32" => Write("float"),
        "Character" | "rune" => Write("char"),
        "BigDecimal" | "Decimal" => Write("decimal"),
        "Instant" | "datetime" | "SystemTime" => Write("timestamp"),
        "Duration" | "timedelta" => Write("interval"),
        "action" | "Future" | "Promise" => Write("future"),
        "Object" | "any" => Say("there is no universal base class: name a specific class"),
        "Exception" | "RuntimeException" | "runtime_error" | "Error" | "ValueError" => {
            Write("exception")
        }
        "vector" | "List" | "ArrayList" | "LinkedList" | "Array" | "deque" => {
            Say("write `list<T>`")
        }
        "Map" | "HashMap" | "TreeMap" | "unordered_map" | "dict" => Say("write `map<K, V>`"),
        "Set" | "HashSet" | "TreeSet" | "unordered_set" => Say("write `set<T>`"),
        "map" | "set" | "list" if path != name => Say("write the name without `std::`"),
        "unique_ptr" | "shared_ptr" | "Box" | "Rc" => {
            Say("a variable of class type is already a reference: write just the class name")
        }
        "record" => Say("write the attributes in braces: `record point { int x; int y; }`"),
        "printf" => Write("print"),
        "puts" => Write("println"),
        "cout" | "cerr" | "System" | "console" | "fmt" => {
            Say("write `println (\"{}\", …)`, with one `{}` for each argument")
        }
        "endl" => Say("`println` ends the line"),
        "cin" | "scanf" | "getline" => {
            Say("read input from the arguments of `int main (list<string> args)`")
        }
        "sprintf" | "str_format" => Write("format"),
        "to_string" | "toString" => Write("to_string"),
        "strlen" | "len" | "size" | "sizeof" => Write("length"),
        "atoi" | "stoi" | "stol" | "parseInt" => Write("parse_int"),
        "atof" | "stod" | "parseDouble" | "parseFloat" => Write("parse_double"),
        "min" | "max" | "abs" | "sqrt" if path != name => Say("write the name without `std::`"),
        "uuid" | "uuid4" | "randomUUID" | "token" => Say("write `new_token ()`"),
        "Math" | "math" => Say("call the function without a prefix: `sqrt (x)`"),
        "range" => Say("write `for (int i = 0; i < n; i++)`"),
        "sort" | "sorted" => Say("sort the list in place: `xs.sort ();`"),
        "after" | "every" | "setTimeout" | "setInterval" => {
            Say("in a server, write `after (30.0) method ();` or `every (60.0) method ();`")
        }
        "when" | "wait" | "wait_until" => {
            Say("let the method wait for a condition: `void f () when (condition) { … }`")
        }
        "goto" => Say("there is no `goto`: use loops, `break`, `return` and exceptions"),
        "malloc" | "calloc" | "free" => {
            Say("objects are created with `new` and freed automatically")
        }
        "find" => Say("specify the class of the server: `find<c> (\"name\")`"),
        "exit" | "abort" | "panic" => Say("return from `main`, or `throw new exception (\"…\")`"),
        "move" | "make_unique" | "make_shared" if path != name => Say("write `new C (…)`"),
        "Thread" | "thread" | "mutex" | "async" => {
            Say("a server class runs its methods one at a time; `invoke` calls one without waiting")
        }
        _ => return None,
    })
}

/// The advice for code that takes a keyed server for a collection.
pub(crate) const LIST_KEYS: &str = "list the keys by pages, with `keys (after, limit)`";

/// Returns the advice for a member that the predefined type `owner` has in another language.
pub(super) fn member(owner: &str, name: &str) -> Option<Advice> {
    let kind = owner.split('<').next().unwrap_or_default();
    let has_length = matches!(kind, "list" | "set" | "bag" | "map" | "string" | "bytes");
    Some(match (kind, name) {
        ("list", "push_back" | "push" | "add" | "put" | "emplace_back") => Write("append"),
        ("list", "extend" | "addAll") => Write("append_all"),
        ("list", "get" | "at" | "elementAt") | ("string", "at" | "charAt") => Index,
        ("list", "erase" | "removeAt" | "delete") => Write("remove"),
        ("list", "pop" | "pop_back") => {
            Say("read `last ()`, and then call `remove (length (xs) - 1)`")
        }
        ("list", "pop_front" | "shift" | "poll" | "popleft") => {
            Say("read `first ()`, and then call `remove (0)`")
        }
        ("list", "front" | "getFirst" | "peek") => Write("first"),
        ("list", "back" | "getLast") => Write("last"),
        ("list" | "string", "indexOf" | "index") | ("list", "find") => Write("index_of"),
        ("list", "sort_by_key") => Write("sort_by"),
        ("list", "sorted" | "reversed") => {
            Say("change the list in place: `xs.sort ();` or `xs.reverse ();`")
        }
        ("list", "subList" | "sublist") => Say("write `slice (from, count)`"),
        ("set" | "bag", "add" | "append" | "push" | "put") => Write("insert"),
        ("set" | "bag" | "map", "erase" | "delete" | "discard") => Write("remove"),
        ("optional", "unwrap" | "get" | "orElseThrow") => Write("value"),
        ("optional", "is_some" | "isPresent" | "hasValue") => Write("has_value"),
        ("optional", "unwrap_or" | "orElse") => Write("value_or"),
        ("optional", "is_none" | "isEmpty" | "is_empty") => Say("compare it: `… == null`"),
        ("optional", "reset" | "clear") => Say("assign `null` to it"),
        ("optional", _) if name.starts_with("val") || name.starts_with("has") => return None,
        ("optional", _) => Say("get its value first: `….value ()`"),
        ("tuple", _) => Say("select an element by its index, as in `t[0]`"),
        ("map", "put" | "insert" | "add") => Write("set"),
        ("map", "at" | "find" | "getOrDefault" | "get_or") => Write("get"),
        ("map", "keySet") => Write("keys"),
        ("map", "firstKey" | "first") => Write("first_key"),
        ("map", "lastKey" | "last") => Write("last_key"),
        ("map", "items" | "entries" | "entrySet" | "iter") => {
            Say("write `for (K key, V value : m) { … }`")
        }
        ("string", "substr") => Write("substring"),
        ("string", "slice") => Say("write `substring (from, count)`"),
        ("string", "startsWith" | "startswith") => Write("starts_with"),
        ("string", "endsWith" | "endswith") => Write("ends_with"),
        ("string", "toUpperCase" | "to_upper" | "to_uppercase") => Write("upper"),
        ("string", "toLowerCase" | "to_lower" | "to_lowercase") => Write("lower"),
        ("string", "strip") => Write("trim"),
        ("string", "replaceAll") => Write("replace"),
        ("string", "lastIndexOf" | "rfind") => Write("last_index_of"),
        ("string", "join") => Say("call it on the list: `parts.join (\", \")`"),
        ("string", "append" | "concat" | "push_str" | "push" | "add") => Say("write `s += …`"),
        ("string", "equals" | "compareTo") => Say("write `==`, or `<`"),
        ("double" | "float", "round") => Say("write `round (x)`, or print it with `{:.2}`"),
        ("keyed", "remove" | "erase" | "delete") => Say("write `delete k[key]`"),
        ("keyed", "size" | "length" | "count") => Say(LIST_KEYS),
        (_, "my_key") => {
            Say("`my_key ()` works only within the class: add a method that returns it")
        }
        ("timer", "cancel") => Say("write `cancel (t)`"),
        ("blob", "length" | "len" | "count") => Write("size"),
        ("turns", "release" | "unlock") => {
            Say("remove the call: a turn ends when its time is over")
        }
        ("turns", "acquire" | "lock") => Write("contend"),
        (_, "refresh") => {
            Say("to update the reads of a server `s` with `reads any`, write `refresh (s)`")
        }
        ("future", "get" | "wait" | "await" | "join") => Say("write `f->result`"),
        _ if !has_length => return None,
        (_, "size" | "length" | "len" | "lenght") => Length,
        (_, "has" | "includes" | "containsKey" | "contains_key") => Write("contains"),
        (_, "count") => Say("write `length (x)`, or `contains (x)`"),
        (_, "empty" | "isEmpty") => Write("is_empty"),
        (
            _,
            "forEach" | "for_each" | "each" | "filter" | "map" | "stream" | "begin" | "iter"
            | "iterator",
        ) => Say("write `for (T x : collection) { … }`"),
        (_, "toString" | "to_string") => Say("write `to_string (x)`"),
        (_, "clone" | "copy") => Say("remove the call: an assignment already copies the value"),
        _ => return None,
    })
}

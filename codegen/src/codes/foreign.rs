//! Help texts for names that programmers may type out of habit from other languages.

/// Returns the CMSL equivalent of a name from another language, as a help text.
pub(super) fn name(path: &str) -> Option<&'static str> {
    let name = path.rsplit("::").next().unwrap_or(path);
    Some(match name {
        "nullptr" | "NULL" | "nil" | "None" | "Null" => "write `null`",
        "True" | "TRUE" => "write `true`",
        "False" | "FALSE" => "write `false`",
        "self" | "Self" => "write `this`",
        "super" => {
            "call the base constructor after the parameters, `c () : base (1) { … }`, and a base \
             method as `base::method ()`"
        }
        "bool" => "write `boolean`",
        "String" | "str" | "wstring" | "string_view" => "write `string`",
        "string" if path != name => "write `string`",
        "auto" | "var" | "let" | "val" => "write the type of the variable",
        "fn" | "func" | "function" | "def" => {
            "a function starts with its return type: `int f (int x)`"
        }
        "byte" | "uint8_t" | "u8" => "write `octet`",
        "int16_t" | "i16" => "write `short`",
        "Integer" | "Int" | "int32_t" | "int32" | "i32" => "write `int`",
        "uint" | "uint32_t" | "u32" => "write `unsigned int`",
        "size_t" | "int64_t" | "int64" | "i64" | "Long" => "write `long`",
        "uint64_t" | "u64" => "write `unsigned long`",
        "Double" | "f64" => "write `double`",
        "Float" | "f32" => "write `float`",
        "Object" => "there is no universal base class: name a specific class",
        "Exception" | "runtime_error" => "the class is called `exception`",
        "vector" | "List" | "ArrayList" | "LinkedList" | "Array" | "deque" => "write `list<T>`",
        "Map" | "HashMap" | "TreeMap" | "unordered_map" | "dict" => "write `map<K, V>`",
        "Set" | "HashSet" | "TreeSet" | "unordered_set" => "write `set<T>`",
        "map" | "set" | "list" if path != name => "write the name without `std::`",
        "unique_ptr" | "shared_ptr" | "Box" | "Rc" => {
            "a variable of class type is already a reference: write just the class name"
        }
        "printf" | "puts" | "cout" | "cerr" | "System" | "console" => {
            "write `println (\"{}\", …)`, with one `{}` for each argument"
        }
        "endl" => "`println` ends the line",
        "cin" | "scanf" | "getline" => {
            "read input from the arguments of `int main (list<string> args)`"
        }
        "sprintf" | "to_string" | "toString" | "str_format" => "write `format (\"{}\", …)`",
        "strlen" | "len" | "size" | "sizeof" => "write `length (x)`",
        "atoi" | "stoi" | "stol" | "parseInt" => "write `parse_int (s)`",
        "atof" | "stod" | "parseDouble" => "write `parse_double (s)`",
        "Math" => "call the function without a prefix: `sqrt (x)`",
        "goto" => "there is no `goto`: use loops, `break`, `return` and exceptions",
        "malloc" | "calloc" | "free" => "objects are created with `new` and freed automatically",
        "find" => "specify the class of the server: `find<c> (\"name\")`",
        "exit" | "abort" => "return from `main`, or `throw new exception (\"…\")`",
        "move" | "make_unique" | "make_shared" if path != name => "write `new C (…)`",
        "Thread" | "thread" | "mutex" | "async" => {
            "a server class runs its methods one at a time; `invoke` calls one without waiting"
        }
        _ => return None,
    })
}

/// Returns the CMSL equivalent of a member that a predefined type has in another language, as a
/// help text.
pub(super) fn member(owner: &str, name: &str) -> Option<&'static str> {
    let kind = owner.split('<').next().unwrap_or_default();
    Some(match (kind, name) {
        ("list", "push_back" | "push" | "add" | "put" | "emplace_back") => "write `append (x)`",
        ("list", "get" | "at" | "elementAt") => "write `l[i]`",
        ("list", "pop" | "pop_back" | "erase" | "removeAt" | "delete") => "write `remove (i)`",
        ("list", "front") => "write `first ()`",
        ("list", "back") => "write `last ()`",
        ("set" | "bag", "add" | "append" | "push" | "put") => "write `insert (x)`",
        ("set" | "bag", "erase" | "delete") => "write `remove (x)`",
        ("map", "put" | "insert" | "add") => "write `set (key, value)`",
        ("map", "at" | "find") => "write `get (key)`",
        ("map", "erase" | "delete") => "write `remove (key)`",
        ("list" | "set" | "bag" | "map", "has" | "includes" | "containsKey" | "count") => {
            "write `contains (x)`"
        }
        ("list" | "set" | "bag" | "map", "forEach" | "each" | "filter" | "begin" | "iterator") => {
            "write `for (T x : collection) { … }`"
        }
        ("string", "substr" | "slice") => "write `substring (from, count)`",
        ("string", "indexOf") => "write `find (s)`",
        ("string", "toUpperCase" | "to_upper") => "write `upper ()`",
        ("string", "toLowerCase" | "to_lower") => "write `lower ()`",
        ("string", "at" | "charAt") => "write `s[i]`",
        ("string", "append" | "concat" | "push_str" | "add") => "write `s += …`",
        ("string", "equals" | "compareTo") => "write `==`, or `<`",
        ("turns", "release" | "unlock") => "remove the call: a turn ends when its time is over",
        ("turns", "acquire" | "lock") => "write `contend ()`",
        (_, "refresh") => {
            "to update the reads of a server `s` with `reads any`, write `refresh (s)`"
        }
        ("future", "get" | "wait" | "await" | "join") => "write `f->result`",
        ("list" | "set" | "bag" | "map" | "string", "size" | "length" | "len") => {
            "write `length (x)`"
        }
        ("list" | "set" | "bag" | "map" | "string", "empty" | "isEmpty" | "is_empty") => {
            "write `length (x) == 0`"
        }
        ("list" | "set" | "bag" | "map" | "string", "toString" | "to_string") => {
            "write `format (\"{}\", x)`"
        }
        _ => return None,
    })
}

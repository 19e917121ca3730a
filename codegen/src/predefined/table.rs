//! The table of predefined functions and methods. Type checking, code generation, the language
//! server and the manual's page of built-ins all read it.
//!
//! An entry has a declaration, an implementation and a description. In a declaration, `T`, `K` and `V`
//! stand for any type. A clause such as `where T is ordered` restricts them.

use super::Implementation::{self, Call, Change, Formats, SortBy, Take};
use crate::ir::Builtin::{self, Blob, Function, Keyed, Lookup, Method};
use crate::ir::{Level, Mutation, Rust, StepOp, Template};

const fn method(rust: &'static str) -> Implementation {
    Call(Method(Rust(rust)))
}

const fn function(rust: &'static str) -> Implementation {
    Call(Function(Rust(rust)))
}

const fn lookup(rust: &'static str) -> Implementation {
    Call(Lookup(Rust(rust)))
}

const fn blob(rust: &'static str) -> Implementation {
    Call(Blob(Rust(rust)))
}

const fn change(rust: &'static str) -> Implementation {
    Change(Mutation::Whole(Rust(rust)))
}

/// The heading of a section of the manual, with the declaration, implementation and description of
/// each of its entries.
type Section = (
    &'static str,
    &'static [(&'static str, Implementation, &'static str)],
);

macro_rules! table {
    ($($heading:literal { $($declaration:literal => $implementation:expr, $description:literal;)* })*) => {
        pub(super) const TABLE: &[Section] =
            &[$(($heading, &[$(($declaration, $implementation, $description)),*])),*];
    };
}

table! {
    "Formatting and parsing" {
        "void print (string template, …)" => Formats(Template::Print),
            "Prints the template, replacing each `{}` with the next argument.";
        "void println (string template, …)" => Formats(Template::Println),
            "Like `print`, followed by a newline.";
        "string format (string template, …)" => Formats(Template::Format),
            "The text that `print` would print.";
        "string to_string (T x)" => Call(Builtin::ToString), "The same as `format (\"{}\", x)`.";
        "long parse_int (string s)" => method("to_integer()?"),
            "Parses an integer. Invalid input raises `arithmetic_error`.";
        "double parse_double (string s)" => method("to_double()?"),
            "Parses a number. Invalid input raises `arithmetic_error`.";
        "decimal parse_decimal (string s)" => method("to_decimal()?"),
            "Parses a number such as `19.99`. Invalid input raises `arithmetic_error`.";
        "date parse_date (string s)" => method("to_date()?"),
            "Parses a date such as `2030-01-31`. Invalid input raises `arithmetic_error`.";
        "time parse_time (string s)" => method("to_time()?"),
            "Parses a time of day such as `08:30` or `08:30:15.5`. Invalid input raises `arithmetic_error`.";
        "timestamp parse_timestamp (string s)" => method("to_timestamp()?"),
            "Parses `2030-01-31T08:30:00Z`, `2030-01-31 09:30+01:00` or the like. Invalid input raises `arithmetic_error`.";
        "interval parse_interval (string s)" => method("to_interval()?"),
            "Parses a duration such as `1.5s` or `2h30m`. Invalid input raises `arithmetic_error`.";
    }
    "Logging" {
        "void log_info (string template, …)" => Formats(Template::Log(Level::Info)),
            "Writes a line to the host's log, with the server and the call. Outside a server, it goes to stderr.";
        "void log_warning (string template, …)" => Formats(Template::Log(Level::Warning)), "Like `log_info`, at the level `warning`.";
        "void log_error (string template, …)" => Formats(Template::Log(Level::Error)), "Like `log_info`, at the level `error`.";
    }
    "General functions" {
        "int length (T x)" => Call(Builtin::Length),
            "The number of chars in a string, elements in a collection or array, or objects in a reference.";
        "timestamp now ()" => Call(Builtin::Now), "The current time in UTC. Within a server, it never goes backwards.";
        "void sleep (double seconds)" => Call(Builtin::Sleep),
            "Waits for the given time. A server that sleeps runs no other call.";
        "void cancel (timer t)" => Call(Builtin::Cancel),
            "Cancels a timer of this server. Has no effect if the timer has run, was cancelled or was never set.";
        "double random ()" => Call(Builtin::Random), "A random number in the range [0, 1). It is not suitable for secrets.";
        "string new_token ()" => Call(Builtin::NewToken),
            "An unguessable string of 32 hexadecimal digits, from the operating system's generator.";
        "long hash (string s)" => function("cmsl_runtime::value::hash::of_text(&)"), "The hash of `bytes (s)`.";
        "long hash (bytes data)" => function("cmsl_runtime::value::hash::of_bytes(&)"),
            "The first 8 bytes of `sha256 (data)` as a big-endian number, without the top bit. It is never negative.";
        "bytes sha256 (bytes data)" => function("cmsl_runtime::value::hash::sha256(&)"), "The SHA-256 digest.";
        "list<string> args ()" => Call(Builtin::Args), "The command-line arguments after `--`.";
        "list<host> hosts ()" => Call(Builtin::Hosts), "The hosts of the cluster, sorted by name.";
        "host my_host ()" => Call(Builtin::MyHost), "The host on which this code is running.";
        "string my_key ()" => Call(Builtin::MyKey),
            "The key whose method or constructor is running. It is empty outside a keyed server.";
        "host host (string name)" => Call(Builtin::HostByName),
            "The host with this name or address. Raises `no_such_element` if there is none.";
        "void refresh (T server)" => Call(Builtin::Refresh),
            "Makes later reads of a server with `reads any` see every change that has been answered so far.";
    }
    "Constructors of values" {
        "bytes bytes (string text)" => function("cmsl_runtime::value::Bytes::of_text(&)"), "The UTF-8 encoding of a string.";
        "bytes bytes (list<octet> octets)" => function("cmsl_runtime::value::Bytes::of_octets(&)"), "The octets of a list.";
        "error error (int code, string message)" => Call(Builtin::MakeError), "An error value. Code 0 means success.";
        "date date (int year, int month, int day)" => function("Date::new()?"), "A calendar date.";
        "time time (int hour, int minute, double second)" => function("Time::new()?"), "A time of day.";
        "timestamp timestamp (date day, time at)" => function("Timestamp::new()?"), "A point in time, in UTC.";
        "interval interval (double seconds)" => function("Interval::new()?"), "A duration.";
    }
    "Mathematical functions" {
        "T abs (T x)" => Call(Builtin::Abs), "The absolute value. Raises `arithmetic_error` if it does not fit the type.";
        "T min (T a, T b)" => Call(Builtin::Min), "The smaller of two numbers, strings or times.";
        "T max (T a, T b)" => Call(Builtin::Max), "The greater of two numbers, strings or times.";
        "double sqrt (double x)" => function("math::sqrt()"), "The square root.";
        "double cbrt (double x)" => function("math::cbrt()"), "The cube root.";
        "double sin (double x)" => function("math::sin()"), "The sine of an angle in radians.";
        "double cos (double x)" => function("math::cos()"), "The cosine of an angle in radians.";
        "double tan (double x)" => function("math::tan()"), "The tangent of an angle in radians.";
        "double asin (double x)" => function("math::asin()"), "The angle in radians with this sine.";
        "double acos (double x)" => function("math::acos()"), "The angle in radians with this cosine.";
        "double atan (double x)" => function("math::atan()"), "The angle in radians with this tangent.";
        "double atan2 (double y, double x)" => function("math::atan2()"), "The angle in radians of the point (x, y).";
        "double sinh (double x)" => function("math::sinh()"), "The hyperbolic sine.";
        "double cosh (double x)" => function("math::cosh()"), "The hyperbolic cosine.";
        "double tanh (double x)" => function("math::tanh()"), "The hyperbolic tangent.";
        "double exp (double x)" => function("math::exp()"), "e to the power of x.";
        "double log (double x)" => function("math::log()"), "The natural logarithm.";
        "double log2 (double x)" => function("math::log2()"), "The base-2 logarithm.";
        "double log10 (double x)" => function("math::log10()"), "The base-10 logarithm.";
        "double pow (double x, double y)" => function("math::pow()"), "x to the power of y.";
        "double hypot (double x, double y)" => function("math::hypot()"), "The length of the vector (x, y).";
        "double fmod (double x, double y)" => function("math::fmod()"), "The remainder of x divided by y, with the sign of x.";
        "double floor (double x)" => function("math::floor()"), "The greatest integer less than or equal to x.";
        "double ceil (double x)" => function("math::ceil()"), "The smallest integer greater than or equal to x.";
        "double round (double x)" => function("math::round()"), "The nearest integer. Halves are rounded away from zero.";
        "double trunc (double x)" => function("math::trunc()"), "The integer part of x.";
        "boolean is_nan (double x)" => function("f64::is_nan()"), "Whether x is NaN (not a number).";
    }
    "Methods of strings" {
        "boolean string::is_empty () const" => method("is_empty()"), "Whether the length is 0.";
        "boolean string::contains (string s) const" => method("contains(&)"), "Whether the string contains `s`.";
        "boolean string::contains (char c) const" => method("contains_char()"), "Whether the string contains `c`.";
        "boolean string::starts_with (string s) const" => method("begins_with(&)"), "Whether the string starts with `s`.";
        "boolean string::ends_with (string s) const" => method("finishes_with(&)"), "Whether the string ends with `s`.";
        "int string::index_of (string s) const" => method("find(&)"), "The index of the first occurrence of `s`, or -1.";
        "int string::index_of (char c) const" => method("find_char()"), "The index of the first occurrence of `c`, or -1.";
        "int string::last_index_of (string s) const" => method("find_last(&)"), "The index of the last occurrence of `s`, or -1.";
        "int string::find (string s) const" => method("find(&)"), "The same as `index_of`.";
        "string string::substring (long from, long count) const" => method("substring()?"),
            "`count` chars, starting at index `from`. Raises `index_out_of_range` if there are fewer.";
        "string string::substring (long from) const" => method("substring_from()?"), "The chars from index `from` to the end.";
        "list<string> string::split (string separator) const" => method("split(&)"),
            "The parts between the separators, including empty ones.";
        "string string::replace (string old, string replacement) const" => method("replaced(&)?"),
            "The string with every occurrence of `old` replaced. An empty `old` occurs nowhere.";
        "string string::repeat (long count) const" => method("repeated()?"),
            "The string `count` times. A negative count raises `index_out_of_range`.";
        "string string::reverse () const" => method("reversed()"), "The chars in reverse order.";
        "string string::trim () const" => method("trimmed()"), "The string without leading and trailing white space.";
        "string string::upper () const" => method("upper()"), "The string in upper case.";
        "string string::lower () const" => method("lower()"), "The string in lower case.";
    }
    "Methods of chars" {
        "boolean char::is_digit () const" => method("is_ascii_digit()"), "Whether it is one of `0` to `9`.";
        "boolean char::is_letter () const" => method("is_alphabetic()"), "Whether it is a letter of any alphabet.";
        "boolean char::is_space () const" => method("is_whitespace()"), "Whether it is white space.";
    }
    "Methods of lists" {
        "void list<T>::append (T x)" => Change(Mutation::ListAppend), "Adds an element at the end.";
        "void list<T>::append_all (list<T> more)" => change("append_all()"), "Adds the elements of another list at the end.";
        "void list<T>::insert (long i, T x)" => Change(Mutation::ListInsert),
            "Inserts an element at index `i`. Raises `index_out_of_range` if the index is invalid.";
        "void list<T>::remove (long i)" => Change(Mutation::ListRemove),
            "Removes the element at index `i`. Raises `index_out_of_range` if the index is invalid.";
        "T list<T>::pop ()" => Take(StepOp::Pop), "Removes and returns the last element. Raises `no_such_element` if the list is empty.";
        "T list<T>::pop_first ()" => Take(StepOp::PopFirst), "Like `pop`, for the first element.";
        "void list<T>::remove_value (T x)" => change("remove_value(&)"), "Removes the first element that equals `x`, if there is one.";
        "void list<T>::clear ()" => Change(Mutation::ListClear), "Removes all elements.";
        "void list<T>::sort () where T is ordered" => change("sort()"), "Sorts the elements in ascending order.";
        "void list<T>::sort_by (x => key, …)" => SortBy,
            "Sorts by ascending keys. A later key breaks ties, and elements with equal keys keep their order.";
        "void list<T>::reverse ()" => change("reverse()"), "Reverses the order of the elements.";
        "boolean list<T>::is_empty () const" => method("is_empty()"), "Whether the length is 0.";
        "T list<T>::first () const" => method("first()?"), "The first element. Raises `no_such_element` if the list is empty.";
        "T list<T>::last () const" => method("last()?"), "The last element. Raises `no_such_element` if the list is empty.";
        "boolean list<T>::contains (T x) const" => method("contains(&)"), "Whether an element equals `x`.";
        "int list<T>::index_of (T x) const" => method("index_of(&)"), "The index of the first element that equals `x`, or -1.";
        "list<T> list<T>::slice (long from, long count) const" => method("slice()?"),
            "`count` elements, starting at index `from`. Raises `index_out_of_range` if there are fewer.";
        "list<T> list<T>::slice (long from) const" => method("slice_from()?"), "The elements from index `from` to the end.";
        "list<T> list<T>::take (long count) const" => method("take()?"), "The first `count` elements, or all if there are fewer.";
        "T list<T>::sum () const where T is summable" => method("sum()?"),
            "The sum of numbers or intervals, which is 0 for an empty list. Raises `arithmetic_error` on overflow.";
        "string list<T>::join (string separator) const where T is printable" => method("join(&)?"),
            "The elements as `print` writes them, with the separator between them.";
    }
    "Methods of sets and bags" {
        "void set<T>::insert (T x)" => Change(Mutation::SetInsert), "Adds `x` unless it is already present.";
        "void set<T>::remove (T x)" => Change(Mutation::SetRemove), "Removes `x` if it is present.";
        "void set<T>::insert_all (set<T> more)" => change("insert_all(&)"), "Adds the elements of another set.";
        "void set<T>::remove_all (set<T> others)" => change("remove_all(&)"), "Removes the elements of another set.";
        "void set<T>::clear ()" => Change(Mutation::SetClear), "Removes all elements.";
        "boolean set<T>::is_empty () const" => method("is_empty()"), "Whether the length is 0.";
        "boolean set<T>::contains (T x) const" => method("contains(&)"), "Whether the set contains `x`.";
        "boolean set<T>::is_subset_of (set<T> other) const" => method("is_subset_of(&)"), "Whether `other` contains every element.";
        "set<T> set<T>::union (set<T> other) const" => method("union(&)"), "The elements that are in either set.";
        "set<T> set<T>::intersection (set<T> other) const" => method("intersection(&)"), "The elements that are in both sets.";
        "set<T> set<T>::difference (set<T> other) const" => method("difference(&)"), "The elements that are not in `other`.";
        "T set<T>::first () const" => method("first()?"), "The first element. Raises `no_such_element` if the set is empty.";
        "T set<T>::last () const" => method("last()?"), "The last element. Raises `no_such_element` if the set is empty.";
        "list<T> set<T>::elements () const" => method("elements()"), "The elements in order.";
        "string set<T>::join (string separator) const where T is printable" => method("join(&)?"), "Like `join` of a list.";
        "void bag<T>::insert (T x)" => Change(Mutation::BagInsert), "Adds `x`, even if it is already present.";
        "void bag<T>::remove (T x)" => Change(Mutation::BagRemove), "Removes one occurrence of `x`, if there is any.";
        "void bag<T>::clear ()" => Change(Mutation::BagClear), "Removes all elements.";
        "boolean bag<T>::is_empty () const" => method("is_empty()"), "Whether the length is 0.";
        "boolean bag<T>::contains (T x) const" => method("contains(&)"), "Whether the bag contains `x`.";
        "int bag<T>::count (T x) const" => method("count(&)"), "The number of occurrences of `x`.";
        "list<T> bag<T>::elements () const" => method("elements()"), "The elements in order, with their repetitions.";
    }
    "Methods of maps" {
        "void map<K, V>::set (K key, V value)" => Change(Mutation::MapSet), "The same as `m[key] = value`.";
        "void map<K, V>::remove (K key)" => Change(Mutation::MapRemove), "Removes a key if it is present.";
        "void map<K, V>::clear ()" => Change(Mutation::MapClear), "Removes all keys.";
        "boolean map<K, V>::is_empty () const" => method("is_empty()"), "Whether the length is 0.";
        "boolean map<K, V>::contains (K key) const" => lookup("contains(&)"), "Whether the map contains the key.";
        "V map<K, V>::get (K key) const" => lookup("get(&)?"), "The same as `m[key]`. Raises `no_such_element` if the key is absent.";
        "V map<K, V>::get (K key, V otherwise) const" => lookup("get_or(&)"), "The value for a key, or `otherwise` if the key is absent.";
        "list<K> map<K, V>::keys () const" => method("keys()"), "The keys in order.";
        "list<V> map<K, V>::values () const" => method("values()"), "The values in the order of the keys.";
        "K map<K, V>::first_key () const" => method("first_key()?"), "The first key. Raises `no_such_element` if the map is empty.";
        "K map<K, V>::last_key () const" => method("last_key()?"), "The last key. Raises `no_such_element` if the map is empty.";
        "map<K, V> map<K, V>::range (K from, K before) const where K is ordered" => method("range(&)"),
            "The entries with `from <= key` and `key < before`.";
        "map<K, V> map<K, V>::range_from (K from) const where K is ordered" => method("range_from(&)"), "The entries with `from <= key`.";
        "map<K, V> map<K, V>::range_before (K before) const where K is ordered" => method("range_before(&)"), "The entries with `key < before`.";
        "map<string, V> map<string, V>::with_prefix (string prefix) const" => method("with_prefix(&)"), "The entries whose keys start with `prefix`.";
    }
    "Methods of optionals" {
        "boolean optional<T>::has_value () const" => method("is_some()"), "Whether it is not `null`.";
        "T optional<T>::value () const" => function("cmsl_runtime::value::optional::value()?"), "The value. Raises `no_such_element` if it is `null`.";
        "T optional<T>::value_or (T otherwise) const" => function("Option::unwrap_or()"), "The value, or `otherwise` if it is `null`.";
    }
    "Methods of decimals" {
        "decimal decimal::round (int digits) const" => method("round()?"),
            "The value with exactly this many digits after the point. Halves are rounded away from zero.";
        "decimal decimal::round_even (int digits) const" => method("round_even()?"), "Like `round`, but halves are rounded to an even digit.";
        "decimal decimal::trunc (int digits) const" => method("trunc()?"), "Like `round`, but always towards zero.";
    }
    "Methods of dates and times" {
        "int date::year () const" => method("year()"), "The year.";
        "int date::month () const" => method("month()"), "The month, from 1.";
        "int date::day () const" => method("day()"), "The day of the month, from 1.";
        "int date::weekday () const" => method("weekday()"), "The day of the week, from 1 for Monday to 7 for Sunday.";
        "date date::plus_days (long days) const" => method("plus_days()?"), "The date that many days later, or earlier if `days` is negative.";
        "int time::hour () const" => method("hour()"), "The hour, from 0.";
        "int time::minute () const" => method("minute()"), "The minute, from 0.";
        "double time::second () const" => method("second()"), "The second, from 0, with its fraction.";
        "date timestamp::date () const" => method("date()"), "The day, in UTC.";
        "time timestamp::time () const" => method("time()"), "The time of day, in UTC.";
        "long timestamp::nanoseconds () const" => method("nanoseconds()"), "Nanoseconds since the beginning of 1970, in UTC.";
        "double interval::seconds () const" => method("seconds()"), "The length in seconds.";
        "long interval::nanoseconds () const" => method("nanoseconds()"), "The length in nanoseconds.";
    }
    "Methods of keyed servers" {
        "boolean keyed<T>::contains (string key) const" => Call(Keyed(Rust("contains(&)?"))), "Whether the key exists.";
        "list<string> keyed<T>::keys (string after, long limit) const" => Call(Keyed(Rust("keys(&)?"))),
            "The first `limit` keys that are greater than `after`, in ascending order.";
    }
    "Methods of bytes, blobs and hosts" {
        "bytes bytes::slice (long from, long count) const" => method("slice()?"), "`count` octets, starting at index `from`.";
        "int bytes::find (bytes part) const" => method("find(&)"), "The index of the first occurrence of `part`, or -1.";
        "string bytes::text () const" => method("text()?"), "The octets as UTF-8. Raises `bad_cast` if they are not valid.";
        "list<octet> bytes::octets () const" => method("octets()"), "The octets as a list.";
        "long blob::size () const" => blob("size()?"), "The number of bytes.";
        "bytes blob::read (long offset, long count) const" => blob("read()?"), "`count` bytes from `offset` on, or as many as there are.";
        "void blob::write (long offset, bytes data)" => blob("write()?"), "Replaces the bytes at `offset`, and extends the blob if necessary.";
        "void blob::flip (long offset, bytes mask)" => blob("flip()?"), "Inverts the bits at `offset` that are set in `mask`.";
        "long blob::append (bytes data)" => blob("append()?"), "Adds bytes at the end, and returns their offset.";
        "void blob::append_at (long size, bytes data)" => blob("append_at()?"), "Appends, or raises `precondition_failed` if the blob has another size.";
        "void blob::resize (long size)" => blob("resize()?"), "Cuts the blob off, or extends it with zeros.";
        "string host::name () const" => method("name()"), "The name of the host.";
    }
}

//! Signatures and hover documentation for the predefined functions and the methods of predefined
//! types.

use crate::ir::Type;

/// A predefined function or method.
struct Predefined {
    /// The type that has this method, or the empty string for a function.
    of: &'static str,
    name: &'static str,
    declaration: &'static str,
    documentation: &'static str,
}

macro_rules! predefined {
    ($($of:literal { $($name:ident $declaration:literal $documentation:literal;)* })*) => {
        &[$($(Predefined {
            of: $of,
            name: stringify!($name),
            declaration: $declaration,
            documentation: $documentation,
        }),*),*]
    };
}

const ALL: &[Predefined] = predefined! {
    "" {
        print "void print (string template, …)" "Prints the template, replacing each `{}` with the next argument.";
        println "void println (string template, …)" "Prints the template and a newline, replacing each `{}` with the next argument.";
        format "string format (string template, …)" "Returns the template with each `{}` replaced by the next argument.";
        bytes "bytes bytes (string text)" "The UTF-8 encoding of a string, or the octets of a `list<octet>`.";
        to_string "string to_string (T x)" "Formats a number, string, boolean, enum, date or time as `print` does.";
        parse_int "long parse_int (string s)" "Parses an integer. Raises `arithmetic_error` if `s` is not a valid integer.";
        parse_double "double parse_double (string s)" "Parses a floating-point number. Raises `arithmetic_error` if `s` is not a valid number.";
        length "int length (T x)" "The number of chars in a string, elements in a collection or array, or objects in a reference.";
        now "timestamp now ()" "The current time, in UTC.";
        sleep "void sleep (double seconds)" "Waits for the given number of seconds.";
        refresh "void refresh (C server)" "Makes later reads of a server with `reads any` see every change that has been answered so far.";
        random "double random ()" "A random number in [0, 1).";
        args "list<string> args ()" "The command-line arguments after `--`.";
        hosts "list<host> hosts ()" "The hosts of the cluster, sorted by name.";
        my_host "host my_host ()" "The host on which this code is running.";
        host "host host (string name)" "The host with this name or address. Raises `no_such_element` if there is none.";
        error "error error (int code, string message)" "Creates an error value. Code 0 means success.";
        date "date date (int year, int month, int day)" "A calendar date.";
        time "time time (int hour, int minute, double second)" "A time of day.";
        timestamp "timestamp timestamp (date day, time at)" "A point in time, in UTC.";
        interval "interval interval (double seconds)" "A duration.";
        abs "T abs (T x)" "The absolute value. Raises `arithmetic_error` if it does not fit the type.";
        min "T min (T a, T b)" "The smaller of `a` and `b`.";
        max "T max (T a, T b)" "The greater of `a` and `b`.";
        sqrt "double sqrt (double x)" "The square root.";
        cbrt "double cbrt (double x)" "The cube root.";
        sin "double sin (double x)" "The sine of an angle in radians.";
        cos "double cos (double x)" "The cosine of an angle in radians.";
        tan "double tan (double x)" "The tangent of an angle in radians.";
        asin "double asin (double x)" "The angle in radians with this sine.";
        acos "double acos (double x)" "The angle in radians with this cosine.";
        atan "double atan (double x)" "The angle in radians with this tangent.";
        atan2 "double atan2 (double y, double x)" "The angle in radians of the point (x, y).";
        sinh "double sinh (double x)" "The hyperbolic sine.";
        cosh "double cosh (double x)" "The hyperbolic cosine.";
        tanh "double tanh (double x)" "The hyperbolic tangent.";
        exp "double exp (double x)" "e to the power of x.";
        log "double log (double x)" "The natural logarithm.";
        log2 "double log2 (double x)" "The base-2 logarithm.";
        log10 "double log10 (double x)" "The base-10 logarithm.";
        pow "double pow (double x, double y)" "x to the power of y.";
        hypot "double hypot (double x, double y)" "The length of the vector (x, y).";
        fmod "double fmod (double x, double y)" "The remainder of x divided by y, with the sign of x.";
        floor "double floor (double x)" "The greatest integer less than or equal to x.";
        ceil "double ceil (double x)" "The smallest integer greater than or equal to x.";
        round "double round (double x)" "The nearest integer. Halves are rounded away from zero.";
        trunc "double trunc (double x)" "The integer part of x.";
        is_nan "boolean is_nan (double x)" "Whether x is NaN (not a number).";
    }
    "string" {
        contains "boolean string::contains (string s) const" "Whether the string contains `s`.";
        starts_with "boolean string::starts_with (string s) const" "Whether the string starts with `s`.";
        ends_with "boolean string::ends_with (string s) const" "Whether the string ends with `s`.";
        find "int string::find (string s) const" "The index of the first occurrence of `s`, or -1 if there is none.";
        substring "string string::substring (long from, long count) const" "The `count` chars starting at index `from`. Raises `index_out_of_range` if the string is too short.";
        split "list<string> string::split (string separator) const" "The parts between the separators.";
        trim "string string::trim () const" "The string without leading and trailing white space.";
        upper "string string::upper () const" "The string in upper case.";
        lower "string string::lower () const" "The string in lower case.";
    }
    "list" {
        append "void list<T>::append (T x)" "Adds an element at the end.";
        insert "void list<T>::insert (long i, T x)" "Inserts an element at index `i`. Raises `index_out_of_range` if the index is invalid.";
        remove "void list<T>::remove (long i)" "Removes the element at index `i`. Raises `index_out_of_range` if the index is invalid.";
        clear "void list<T>::clear ()" "Removes all elements.";
        first "T list<T>::first () const" "The first element. Raises `no_such_element` if the list is empty.";
        last "T list<T>::last () const" "The last element. Raises `no_such_element` if the list is empty.";
        contains "boolean list<T>::contains (T x) const" "Whether an element equals `x`.";
    }
    "set" {
        insert "void set<T>::insert (T x)" "Adds `x` unless it is already present.";
        remove "void set<T>::remove (T x)" "Removes `x` if it is present.";
        clear "void set<T>::clear ()" "Removes all elements.";
        contains "boolean set<T>::contains (T x) const" "Whether the set contains `x`.";
    }
    "bag" {
        insert "void bag<T>::insert (T x)" "Adds `x`, even if it is already present.";
        remove "void bag<T>::remove (T x)" "Removes one occurrence of `x`, if there is any.";
        clear "void bag<T>::clear ()" "Removes all elements.";
        contains "boolean bag<T>::contains (T x) const" "Whether the bag contains `x`.";
    }
    "map" {
        set "void map<K, V>::set (K k, V v)" "Sets the value for a key.";
        get "V map<K, V>::get (K k) const" "The value for a key. Raises `no_such_element` if the key is absent.";
        remove "void map<K, V>::remove (K k)" "Removes a key if it is present.";
        clear "void map<K, V>::clear ()" "Removes all keys.";
        contains "boolean map<K, V>::contains (K k) const" "Whether the map contains the key.";
        keys "list<K> map<K, V>::keys () const" "The keys in order.";
        values "list<V> map<K, V>::values () const" "The values in the order of the keys.";
    }
    "date" {
        year "int date::year () const" "The year.";
        month "int date::month () const" "The month, from 1.";
        day "int date::day () const" "The day of the month, from 1.";
    }
    "time" {
        hour "int time::hour () const" "The hour, from 0.";
        minute "int time::minute () const" "The minute, from 0.";
        second "double time::second () const" "The second, from 0, with its fraction.";
    }
    "timestamp" {
        date "date timestamp::date () const" "The day, in UTC.";
        time "time timestamp::time () const" "The time of day, in UTC.";
        nanoseconds "long timestamp::nanoseconds () const" "Nanoseconds since the beginning of 1970, in UTC.";
    }
    "interval" {
        seconds "double interval::seconds () const" "The length in seconds.";
        nanoseconds "long interval::nanoseconds () const" "The length in nanoseconds.";
    }
    "bytes" {
        slice "bytes bytes::slice (long from, long count) const" "`count` octets, starting at index `from`.";
        find "int bytes::find (bytes part) const" "The index of the first occurrence of `part`, or -1.";
        text "string bytes::text () const" "The octets as UTF-8. Raises `bad_cast` if they are not valid.";
        octets "list<octet> bytes::octets () const" "The octets as a list.";
    }
    "blob" {
        size "long blob::size () const" "The number of bytes.";
        read "bytes blob::read (long offset, long count) const" "`count` bytes from `offset` on, or as many as there are.";
        write "void blob::write (long offset, bytes data)" "Replaces the bytes at `offset`, and extends the blob if necessary.";
        flip "void blob::flip (long offset, bytes mask)" "Inverts the bits at `offset` that are set in `mask`.";
        append "long blob::append (bytes data)" "Adds bytes at the end, and returns their offset.";
        append_at "void blob::append_at (long size, bytes data)" "Appends, or raises `precondition_failed` if the blob has another size.";
        resize "void blob::resize (long size)" "Cuts the blob off, or extends it with zeros.";
    }
    "host" {
        name "string host::name () const" "The name of the host.";
    }
};

/// Returns the index of a predefined function in `ALL`.
pub(crate) fn function(name: &str) -> Option<usize> {
    place("", name)
}

/// Returns the index of a method of a predefined type in `ALL`.
pub(crate) fn method(ty: Type, name: &str) -> Option<usize> {
    let of = match ty {
        Type::String => "string",
        Type::List(_) => "list",
        Type::Set(_) => "set",
        Type::Bag(_) => "bag",
        Type::Map(..) => "map",
        Type::Date => "date",
        Type::Time => "time",
        Type::Timestamp => "timestamp",
        Type::Interval => "interval",
        Type::Host => "host",
        Type::Bytes => "bytes",
        Type::Blob => "blob",
        _ => return None,
    };
    place(of, name)
}

fn place(of: &str, name: &str) -> Option<usize> {
    ALL.iter().position(|one| one.of == of && one.name == name)
}

/// Returns the declaration and documentation at an index of `ALL`.
pub(crate) fn described(place: usize) -> Option<(&'static str, &'static str)> {
    let one = ALL.get(place)?;
    Some((one.declaration, one.documentation))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ir::TypeId;
    use crate::predefined::{FORMATTING, function_names, method_names};

    #[test]
    fn table_lists_exactly_the_predefined_items() {
        let id = TypeId::at(0);
        let types = [
            Type::String,
            Type::List(id),
            Type::Set(id),
            Type::Bag(id),
            Type::Map(id, id),
            Type::Date,
            Type::Time,
            Type::Timestamp,
            Type::Interval,
            Type::Host,
            Type::Bytes,
            Type::Blob,
        ];
        let mut known: Vec<Option<usize>> =
            function_names().chain(FORMATTING).map(function).collect();
        for ty in types {
            known.extend(method_names(ty).into_iter().map(|name| method(ty, name)));
        }
        known.sort_unstable();
        assert_eq!(known, (0..ALL.len()).map(Some).collect::<Vec<_>>());
    }

    #[test]
    fn each_declaration_contains_its_name_and_type() {
        for one in ALL {
            let named = format!("{} (", one.name);
            assert!(one.declaration.contains(&named), "{}", one.declaration);
            assert!(one.declaration.contains(one.of), "{}", one.declaration);
        }
    }
}

//! Diagnostics for type checking.

use cmsl_parser::{Diagnostic, Span, rules};

rules! {
    /// Diagnostic codes for type checking.
    pub static TYPES;

    /// A value has a different type than expected. There are only two implicit conversions: a
    /// number widens to a type that can represent all values of its own type, and a reference
    /// converts to a base class. To convert a value to a string, use `format ("{}", x)`.
    MISMATCH = "E0301" Error "mismatched types";

    /// A number is converted to a type that cannot represent all values of its own type, such as
    /// `long` to `int`, `double` to `float`, or `long` to `double`. Such a conversion needs an
    /// explicit cast, as in `(int) x`. If the value does not fit, the cast raises
    /// `arithmetic_error` at run time.
    NARROWING = "E0302" Error "a narrowing conversion needs a cast";

    /// Conditions and the operands of `!`, `&&` and `||` must be `boolean`. Numbers and references
    /// do not convert to `boolean`, so compare them explicitly: `n != 0` or `t != null`.
    NOT_BOOLEAN = "E0303" Error "a condition is not boolean";

    /// The operator is not defined for the types of its operands.
    BAD_OPERANDS = "E0304" Error "invalid operand types";

    /// Values of type `char` can be compared, but arithmetic on them needs a cast: `(char) ((int)
    /// c + 1)`.
    CHAR_ARITHMETIC = "E0305" Error "arithmetic with a char";

    /// An operator combines two numbers, but no type can represent all values of both operand
    /// types, as with `long` and `double`. Cast one of the
    /// operands.
    NO_COMMON_TYPE = "E0306" Error "the operands have no common type";

    /// A call passes more or fewer arguments than the function has parameters.
    ARGUMENT_COUNT = "E0307" Error "wrong number of arguments";

    /// The function is overloaded, but none of the overloads accepts arguments of these types.
    NO_OVERLOAD = "E0308" Error "no matching overload";

    /// Several overloads accept the arguments, and none of them is the best match for every
    /// argument. Cast an argument to select one overload.
    OVERLOAD_TIE = "E0309" Error "ambiguous call";

    /// Use `->` to access a member of an object. Use `.` to access a member of a value: a
    /// collection, string, `error`, date or time.
    WRONG_ACCESS = "E0310" Error "`->` and `.` are mixed up";

    /// The value cannot be indexed. `x[i]` selects an element of a list or array variable, a char
    /// of a string, the value for a key of a map, or one object from a reference to several
    /// objects.
    NOT_INDEXABLE = "E0311" Error "the value cannot be indexed";

    /// Set elements and map keys need an order or identity that never changes. The allowed types
    /// are integers, `decimal`, chars, booleans, strings, `bytes`, enums, dates and times, hosts and
    /// references. Floating-point numbers, collections, futures and `error` are not allowed; store
    /// them in a `bag` or a `list` instead.
    BAD_KEY = "E0312" Error "invalid type for a set element or map key";

    /// The result of a `void` function is used as a value, or `void` is used where the type of a
    /// value is required.
    VOID_VALUE = "E0313" Error "void is used as a value";

    /// A function with a return type other than `void` can reach the end of its body without
    /// `return`. Make every path return a value or throw an exception.
    MISSING_RETURN = "E0314" Error "a return is missing";

    /// `return` has a value in a `void` function, or has no value in a function that must return
    /// one.
    WRONG_RETURN = "E0315" Error "the return statement does not match the function";

    /// The target of an assignment, of `++` or `--`, or of a method that modifies a collection must
    /// be a variable. Constants, the characters of a string, and computed values such as the
    /// result of a call cannot be changed.
    NOT_ASSIGNABLE = "E0316" Error "the target cannot be changed";

    /// The value must be known at compile time, so it can consist only of literals, constants and
    /// operators.
    NOT_CONSTANT = "E0317" Error "the value is not constant";

    /// The first argument of `print`, `println` and `format` must be a string literal with one `{}`
    /// for each remaining argument. Write `{{` and `}}` for literal braces.
    ///
    /// A placeholder can have a width, as in `{:8}`, `{:<8}`, `{:>8}` and `{:^8}`. For a number,
    /// `{:08}` pads with zeros and `{:+}` always shows the sign. For a `float`, `double` or
    /// `decimal`, `{:.2}` sets the digits after the point.
    BAD_TEMPLATE = "E0318" Error "invalid format string";

    /// There is no cast between these types. Casts convert between numeric types, between integers
    /// and `char` or enums, and between a class and its derived classes.
    BAD_CAST = "E0319" Error "invalid cast";

    /// A numeric constant is outside the range of the type that it is converted to.
    OUT_OF_RANGE = "E0320" Error "a constant is out of range";

    /// `for (T x : c)` can iterate only over a list, a set, a bag, the keys of a map, an array
    /// variable, a string, or a reference to several objects.
    NOT_ITERABLE = "E0321" Error "the value is not iterable";

    /// The value of a `switch` must be an integer, char, enum or string. Each `case` must be a
    /// constant of that type, and no two cases can have the same value.
    BAD_SWITCH = "E0322" Error "invalid switch";

    /// A `future` declared without a type argument takes its result type from the first `invoke`
    /// assigned to it. Here the result is used, but the type cannot be inferred. For a local
    /// variable, the assignment must come before this use. For any other variable, it can be
    /// anywhere in the program.
    ///
    /// Specify the type explicitly: `future<vector> f;`.
    UNKNOWN_FUTURE = "E0323" Error "the result type of a future is not known";

    /// The length of an array must be a non-negative integer. For an attribute or a global
    /// variable, it must also be a constant.
    BAD_LENGTH = "E0324" Error "invalid array length";

    /// Only objects of `exception` and of classes derived from it can be thrown and caught.
    NOT_AN_EXCEPTION = "E0325" Error "the type is not an exception";

    /// `break` is allowed only in a loop or `switch`, `continue` only in a loop, and `throw;` only
    /// in a `catch` block.
    STRAY_JUMP = "E0326" Error "misplaced break, continue or throw";

    /// A constant expression cannot be evaluated, because it overflows or divides by zero.
    CONSTANT_FAULT = "E0327" Error "a constant cannot be evaluated";

    /// Futures and `extern` objects cannot be printed or formatted. Print their results instead.
    NOT_PRINTABLE = "E0328" Error "the value cannot be printed";

    /// The objects created by `new C [n]` or `server C [n]` form a fixed group. One reference
    /// refers to all of them, and none of them can be replaced. To assign individual elements,
    /// declare an array variable, `C x[n];`, or a `list<C>`.
    GROUP_ELEMENT = "E0329" Error "one object of a group is replaced";

    /// A collection literal takes its type from the variable, parameter or result that it is for.
    /// Where there is none, as in `println ("{}", [])`, it takes the type of its elements. It must
    /// then have an element other than `null`, and the elements of a set must be valid keys.
    UNKNOWN_ELEMENTS = "E0330" Error "the type of a collection literal is not known";

    /// `x => key` computes the sort key of an element `x`, as in `orders.sort_by (o => o->price)`.
    /// Each argument of `sort_by` must have this form, and no other function accepts it.
    BAD_SELECTOR = "E0331" Error "invalid use of a sort key";

    /// Only the last parameters can have default values. A default value can use literals,
    /// constants, operators and built-in functions such as `interval`, but no variables, calls or
    /// `new`. It is written once, in either the declaration or the definition.
    BAD_DEFAULT = "E0332" Error "invalid default value";

    /// `optional<T>` adds the value `null` to a type that lacks it. References to objects, servers and
    /// blobs can already be `null`, and so can another optional, so use such a type as it is. An
    /// optional cannot contain futures or `extern` objects either.
    BAD_OPTIONAL = "E0333" Error "this type cannot be optional";

    /// A tuple has 2 to 8 elements, and consists of at most 256 types if nested ones are counted. It
    /// cannot contain arrays, futures or `extern` objects. A record has none of these limits.
    BAD_TUPLE = "E0334" Error "invalid tuple";

    /// The elements of a tuple can have different types, so the index in `t[0]` must be a constant,
    /// from 0 to one less than the number of elements. Use a list if the index is computed.
    BAD_TUPLE_INDEX = "E0335" Error "invalid index of a tuple";

    /// `(int q, int r) = value;` and `(q, r) = value;` need a tuple with one element for each
    /// variable. So does each element of the collection in `for ((int q, int r) : collection)`.
    BAD_UNPACKING = "E0336" Error "the variables do not match the tuple";

    /// The statement can never run, because the code before it always returns, throws, breaks or
    /// loops forever.
    UNREACHABLE = "W0301" Warning "unreachable code";

    /// The statement computes a value that is never used, and has no side effects.
    NO_EFFECT = "W0302" Warning "a statement without effect";

    /// A variable is assigned to itself. In a constructor, the usual cause is a parameter that hides
    /// an attribute. Write `this->x = x;` or the initialiser `: x (x)`, or declare a `record`.
    SELF_ASSIGNMENT = "W0303" Warning "a variable is assigned to itself";

    /// An operation on constants overflows or divides by zero, so it raises `arithmetic_error`
    /// whenever it runs. The type of an operation depends only on its operands: even in
    /// `long ms = 30 * 86400 * 1000;`, it multiplies `int`s. Cast the first operand, as in `(long) 30 * 86400 * 1000`.
    CONSTANT_OVERFLOW = "W0304" Warning "a constant overflows";

    /// Without braces, an `if`, an `else` or a loop controls one statement, and an `else` belongs to
    /// the nearest `if`. Indentation has no meaning, and here it suggests something else:
    ///
    /// ```text
    /// for every n, 0 <= n < 5,
    ///     index = accept (replies, 5);
    ///     sum += replies[index]->result;   // runs once, after the loop
    /// ```
    ///
    /// Put braces around the statements that belong together. If the program is right as it is,
    /// `cmsl fmt` corrects the indentation.
    MISLEADING_INDENTATION = "W0305" Warning "the indentation is misleading";

    /// A loop declares its own variable, which exists only inside the loop. `for every` does so too,
    /// although it names no type. A variable of the same name outside the loop keeps its value, and
    /// is read here as if the loop had changed it.
    ///
    /// To use the counter after the loop, write `for (i = 0; i < n; i++)`. Otherwise, rename one of
    /// the two variables.
    HIDDEN_BY_LOOP = "W0306" Warning "a loop hides a variable that is used after it";

    /// The statement changes a copy, which nothing reads afterwards. The original stays as it is.
    ///
    /// Numbers, strings and collections are copied into a variable, a parameter or the variable of a
    /// loop. Change the original instead, as in `rows[k].append (x)`, or return the new value.
    ///
    /// Objects are copied when they are passed to a server or returned by one. To change a server's
    /// object, give the server a method that does so.
    LOST_CHANGE = "W0307" Warning "a change to a copy is lost";
}

pub(crate) fn mismatch(span: Span, expected: &str, found: &str, note: &str) -> Diagnostic {
    Diagnostic::new(
        MISMATCH,
        span,
        format!("expected `{expected}`, found `{found}`"),
    )
    .note(note)
}

pub(crate) fn narrowing(span: Span, expected: &str, found: &str, note: &str) -> Diagnostic {
    Diagnostic::new(
        NARROWING,
        span,
        format!("converting `{found}` to `{expected}` may lose information"),
    )
    .note(note)
    .help(format!("add a cast: `({expected}) …`"))
}

pub(crate) fn argument_count(
    span: Span,
    callee: &str,
    expected: usize,
    found: usize,
    declared: Option<Span>,
) -> Diagnostic {
    let plural = if expected == 1 { "" } else { "s" };
    let message = format!("{callee} takes {expected} argument{plural}, not {found}");
    let diagnostic = Diagnostic::new(ARGUMENT_COUNT, span, message);
    match declared {
        Some(declared) if declared != Span::default() => {
            diagnostic.label(declared, "declared here")
        }
        _ => diagnostic,
    }
}

/// Returns the error for a template, `written` with its quotes, with the wrong number of placeholders.
pub(crate) fn placeholder_count(
    span: Span,
    written: &str,
    places: usize,
    values: usize,
) -> Diagnostic {
    let plural = if values == 1 { "" } else { "s" };
    let message = format!("the template has {places} `{{}}` for {values} argument{plural}");
    let error = Diagnostic::new(BAD_TEMPLATE, span, message);
    let of_printf = ["%d", "%s", "%f", "%v", "%ld"];
    if places < values && of_printf.iter().any(|it| written.contains(it)) {
        let template = of_printf
            .iter()
            .fold(written.to_owned(), |text, it| text.replace(it, "{}"));
        return error
            .help("write `{}` in place of `%d` or `%s`")
            .replace(span, template);
    }
    let quote = Span::new(span.file, span.end.saturating_sub(1), span.end);
    match values.checked_sub(places) {
        Some(missing) => error.insert_before(quote, " {}".repeat(missing)),
        None => error,
    }
}

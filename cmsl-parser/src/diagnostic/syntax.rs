//! Codes for syntax errors (E01xx).

crate::rules! {
    /// All codes that the parser reports.
    pub static SYNTAX;

    /// The parser found something that the grammar does not allow at the underlined position. The
    /// message usually says what was expected, and the help line suggests a fix.
    ///
    /// After a syntax error the compiler resumes at the next statement, member or top-level
    /// declaration, so one run can report several errors. Some errors about names and types only
    /// appear once the syntax errors are fixed.
    UNEXPECTED = "E0101" Error "syntax error";

    /// A bracket is never closed, has no opening bracket, or is closed by a bracket of a different
    /// kind.
    ///
    /// ```text
    /// void main () { println ("{}", f (1); }
    /// ```
    ///
    /// Here the `)` that closes `println (` is missing.
    UNBALANCED = "E0102" Error "unmatched bracket";

    /// A source file must be UTF-8 text of at most 16 MiB and must not contain NUL characters. A
    /// byte order mark and CR LF line endings are allowed.
    NOT_TEXT = "E0103" Error "invalid source file";

    /// A comment starts with `/*` but has no closing `*/`. Comments do not nest.
    UNFINISHED_COMMENT = "E0104" Error "unterminated block comment";

    /// A string or character literal must be closed on the line where it starts. Write `\n` for a
    /// line break inside a string. To spread a long string over several lines, join the parts with
    /// `+`.
    UNFINISHED_LITERAL = "E0105" Error "unterminated literal";

    /// The character cannot be part of any name, number or operator. Such characters are only
    /// allowed in string literals, character literals and comments.
    UNKNOWN_CHARACTER = "E0106" Error "unknown character";

    /// Brackets, types, conditional expressions, prefix operators and statements without braces can
    /// be nested at most 256 levels deep. A chain of calls (`a.f ().g ()`) can be at most 512 calls
    /// long. Chains of binary operators and of `else if` have no limit.
    ///
    /// Move the inner part into a separate variable, function or typedef.
    TOO_DEEP = "E0107" Error "nesting is too deep";

    /// A number literal is malformed, or too large for any numeric type.
    ///
    /// Integers are decimal (`42`) or hexadecimal (`0x2a`), have no leading zero and no suffix, and
    /// cannot exceed 18446744073709551615. Floating-point numbers need digits on both sides of the
    /// decimal point (`0.5`) and may have an exponent (`6e23`).
    BAD_NUMBER = "E0108" Error "invalid number literal";

    /// A string or character literal contains an unknown escape sequence, or a character literal
    /// does not contain exactly one character.
    ///
    /// The escape sequences are `\n`, `\r`, `\t`, `\0`, `\\`, `\'`, `\"` and `\u{1F6E9}`. The last
    /// form gives a Unicode scalar value in up to six hexadecimal digits.
    BAD_LITERAL = "E0109" Error "invalid string or character literal";

    /// An assignment is a statement, not an expression. It cannot be used as a condition, and
    /// assignments cannot be chained.
    ///
    /// ```text
    /// a = b = 0;          // write  b = 0; a = 0;
    /// if (a = b) { }      // write  if (a == b) { }
    /// ```
    ASSIGNMENT_VALUE = "E0110" Error "assignment used as a value";

    /// An argument list follows an expression that cannot be called. Only functions, methods and
    /// classes can be called, and only by name.
    ///
    /// This error is also reported for a conversion such as `double (x)` that does not have exactly
    /// one argument.
    NOT_CALLABLE = "E0111" Error "expression cannot be called";

    /// `invoke` must be followed by a method call, as in `invoke s->m (a)`. It starts the call and
    /// immediately returns a future.
    INVOKE_FORM = "E0112" Error "`invoke` without a method call";

    /// `accept` takes the futures and the number of them to wait for: `accept (futures, n)`. To
    /// wait for a single future, write `accept (f, 1)`.
    ACCEPT_FORM = "E0113" Error "`accept` takes two arguments";

    /// `for every` declares a variable and iterates over a range: `for every i, 0 <= i < n,
    /// statement`. The variable must appear between the two bounds, and each comparison must be `<`
    /// or `<=`.
    FOR_EVERY_FORM = "E0114" Error "invalid range in `for every`";

    /// A `server` expression uses an unknown property or failure model. These properties can follow
    /// `server CLASS`, in any order:
    ///
    /// - `replicas (n)`
    /// - `tolerance (t)`, also spelled `tolerate (t)`
    /// - `model correct`, `model crash` or `model byzantine`
    /// - `hosts (h1, h2)`
    /// - `disjoint`
    /// - `priority (p)`
    /// - `protocol NAME`
    /// - `reads latest` or `reads any`
    /// - `name ("…")`
    /// - `durable`
    UNKNOWN_PROPERTY = "E0115" Error "unknown server property";

    /// A server property has the wrong number of arguments. `hosts` takes one or more, `disjoint`
    /// takes none, and `durable` takes an optional condition. The other properties take exactly
    /// one.
    PROPERTY_FORM = "E0116" Error "wrong number of arguments for a server property";

    /// A generic type has the wrong number of type arguments. `set`, `bag` and `list` take one, as
    /// in `set<int>`. `map` takes two, as in `map<string, track>`. `future` takes one or none.
    TYPE_ARGUMENTS = "E0117" Error "wrong number of type arguments";

    /// `void` means that a function returns no value. A variable, parameter, attribute or
    /// collection element cannot have this type.
    VOID_VALUE = "E0118" Error "`void` used as the type of a value";

    /// Every field of a class must be declared with `attribute`, or with `relation` if it refers to
    /// objects.
    ///
    /// ```text
    /// class track {
    ///     attribute string callsign;
    ///     relation flight_plan plan;
    /// }
    /// ```
    FIELD_KEYWORD = "E0119" Error "field without `attribute` or `relation`";

    /// Every function and method must declare a return type. Use `void` if it returns no value.
    /// Only a constructor, which has the same name as its class, has no return type.
    RESULT_MISSING = "E0120" Error "missing return type";

    /// A keyword appears where a name or an expression is expected. Keywords are reserved and
    /// cannot be used as names.
    KEYWORD = "E0121" Error "keyword used as a name";

    /// A declaration includes something that is not allowed for that kind of declaration:
    ///
    /// - A constructor cannot have a return type or be `const`.
    /// - Only a constructor can call the constructor of the base class.
    /// - A method declared inside its class cannot have a qualified name.
    /// - An `extern` function or method cannot have a body.
    /// - A declaration of several fields cannot have an `inverse` or `was` clause.
    /// - A field cannot be `const`.
    /// - A class can have only one base, which must be a class and cannot be `private`.
    DECLARATION_FORM = "E0122" Error "invalid declaration";

    /// An `extern` block names a language other than Rust. Only `extern "rust"` is supported.
    EXTERN_LANGUAGE = "E0123" Error "unsupported language in an `extern` block";
}

//! The syntax of other languages that has a mechanical translation. `rewrite` describes the patterns.

const RESULT_FIRST: &str = "a function starts with its return type";
const TYPE_FIRST: &str = "the type comes before the name";
const NO_POINTERS: &str =
    "values are copied, and a variable of a class type is already a reference";
const EMPTY: &str = "a collection is a value, and an empty one needs no constructor";
const SECTION: &str = "it applies to all members that follow";
const EACH: &str = "a loop over a collection declares its variable, and uses `:`";

macro_rules! slips {
    ($($pattern:literal => $replacement:literal $(, $reason:expr)?;)*) => {
        /// The pattern, its replacement and the reason. The first pattern that matches is used.
        pub(super) const SLIPS: &[(&str, &str, &str)] =
            &[$(($pattern, $replacement, [$($reason,)? ""][0])),*];
    };
}

slips! {
    // Items
    "^ public|export|pub ~ class|server|enum|record|struct|fn|function|const" => "",
        "declarations outside classes are always public";
    "^ using namespace std ;" => "", "the built-in types and functions need no prefix";
    "^ using namespace ~ $a ;" => "using";
    "^ struct ~ $a {" => "record", "its attributes are public, and it has a constructor that takes them";
    "^ namespace|mod ~ $a {" => "module";
    "^ enum class" => "enum";
    "^ interface|trait ~ $a {" => "class", "all methods are virtual, so derived classes can override them";
    "extends|implements $a" => ": public $a";
    "^ constexpr" => "const";
    "^ using|type $a = $t ;" => "typedef $t $a;";
    // Functions and members
    "^ fn|def $a ( ) -> $t" => "$t $a ()", RESULT_FIRST;
    "^ fn|def $a ( $e ) -> $t" => "$t $a ($e)", RESULT_FIRST;
    "^ function $a ( ) : $t" => "$t $a ()", RESULT_FIRST;
    "^ function $a ( $e ) : $t" => "$t $a ($e)", RESULT_FIRST;
    "^ func $a ( ) $t ~ {" => "$t $a ()", RESULT_FIRST;
    "^ func $a ( $e ) $t ~ {" => "$t $a ($e)", RESULT_FIRST;
    "^ fn|def|func|function ~ $a (" => "void", RESULT_FIRST;
    "^ public ~ $t $a (|;|=" => "public:", SECTION;
    "^ public ~ $a (" => "public:", SECTION;
    "^ private ~ $t $a (|;|=" => "private:", SECTION;
    "^ protected ~ :" => "public", "members are either public or private";
    "^ virtual" => "", "every method is virtual";
    "override" => "", "a method automatically overrides the base class method of the same name";
    "^ abstract" => "", "every class can be instantiated";
    "^ synchronized" => "", "a server runs one method at a time";
    "^ inline|explicit" => "";
    "^ async" => "", "every method can be called without waiting: `future<T> f = invoke s->m ();`";
    "^ final ~ class" => "", "every class can be used as a base class";
    "^ final ~ $t $a =" => "const";
    "^ final ~ $t $a ;" => "", "an attribute can always be assigned";
    "^ $a : $t ~ ;" => "$t $a", TYPE_FIRST;
    "throws $a" => "", "functions do not declare the exceptions that they throw";
    "noexcept" => "", "any function can raise an exception";
    // Types and variables
    "new $a < > ( )" => "[]", EMPTY;
    "new $a < $e >|>> ( )" => "[]", EMPTY;
    "list|set|bag|map < $e >|>> ( )" => "[]", EMPTY;
    "std :: vector|deque|list ~ <" => "list";
    "std :: map|unordered_map ~ <" => "map";
    "std :: set|unordered_set ~ <" => "set";
    "List|ArrayList|LinkedList|Vec|VecDeque|vector|Array ~ <" => "list";
    "Map|HashMap|TreeMap|BTreeMap|unordered_map|Dictionary|Record ~ <" => "map";
    "Set|HashSet|TreeSet|BTreeSet|unordered_set ~ <" => "set";
    "$t [ ] $a" => "list<$t> $a", "only a variable with a size is an array: `int a[3];`";
    "const $t & $a" => "$t $a", NO_POINTERS;
    "(|, $t &|* $a ~ )|," => "$t $a", NO_POINTERS;
    "^ let mut" => "let", "variables are mutable by default";
    "^ let|var $a : $t" => "$t $a", TYPE_FIRST;
    "^ const $a : $t" => "const $t $a", TYPE_FIRST;
    "^ const $a ~ =" => "const auto $a", "then replace `auto` with the type";
    "^ var $a $t ~ ;|=" => "$t $a", TYPE_FIRST;
    "^ $a : = $e ;" => "auto $a = $e;", "then replace `auto` with the type";
    // Statements
    "^ for $a in range ( $e ) ~ {" => "for (int $a = 0; $a < $e; $a++)";
    "^ for $a in $e . . $f ~ {" => "for (int $a = $e; $a < $f; $a++)";
    "^ for $a in $e ~ {" => "for (auto $a : $e)", EACH;
    "^ for $a , $b : = range $e ~ {" => "for (auto $a, auto $b : $e)", EACH;
    "^ for|foreach ( const|let|var $a of|in" => "for (auto $a :", EACH;
    "^ for ( auto [ $a , $b ] :" => "for (auto $a, auto $b :", EACH;
    "^ for ( const auto & $a :" => "for (auto $a :", NO_POINTERS;
    "^ for|foreach ( $t $a in" => "for ($t $a :", EACH;
    "^ for ( $a in|:" => "for (auto $a :", EACH;
    "^ loop ~ {" => "while (true)";
    "^ elif|elsif|elseif ( $e )" => "else if ($e)";
    "^ elif|elsif|elseif" => "else if";
    "^ raise" => "throw";
    // Expressions
    "await $a ~ ;|)|," => "$a->result";
    "new server" => "server", "a server is created without `new`";
    "server new" => "server", "a server is created without `new`";
    "println ! ~ (" => "println";
    "format ! ~ (" => "format";
    "vec ! ~ [" => "";
    "== =" => "==";
    "!= =" => "!=";
    "is not" => "!=";
    "is ~ null|None" => "==";
    "and" => "&&";
    "or" => "||";
    "$a not in $b" => "!$b.contains ($a)";
    "not" => "!";
    "( $e in $b ~ )" => "$b.contains ($e)";
    "$a as $t" => "($t) $a";
    "after ( $e ) this ->" => "after ($e) ", "a timer always calls a method of its own server";
    "every ( $e ) this ->" => "every ($e) ", "a timer always calls a method of its own server";
    "new $a ( $b =|:" => "new $a (", "there are no named arguments, so pass them in order";
    "sort_by|sort_by_key ( | $a |" => "sort_by ($a =>";
    "[ $e : $f ]" => ".slice ($e, $f - ($e))", "the second argument is the count";
    "(|, $a : $t ~ )|," => "$t $a", TYPE_FIRST;
    "(|, $a int ~ )|," => "int $a", TYPE_FIRST;
    "(|, $a string ~ )|," => "string $a", TYPE_FIRST;
    ". delete ~ (" => ".remove";
}

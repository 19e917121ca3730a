//! Diagnostic codes for classes.

use cmsl_parser::rules;

rules! {
    /// Diagnostic codes for classes.
    pub static CLASSES;

    /// A class derives from itself, either directly or through other classes. Remove one of the
    /// bases to break the cycle.
    INHERITANCE_CYCLE = "E0401" Error "a class derives from itself";

    /// The named base cannot be inherited from. A base must be a class, and must not be an `extern`
    /// class. An ordinary class cannot derive from a server class.
    BAD_BASE = "E0402" Error "invalid base class";

    /// A method has the same name and parameters as a method of a base class, so it overrides that
    /// method, but its return type differs. Use the same return type, or rename the method.
    OVERRIDE = "E0403" Error "an override has a different return type";

    /// A constructor does not call a constructor of its base class, and the base class has no
    /// constructor without parameters to run by default. Call one by the name of the base:
    ///
    /// ```text
    /// unit () : square (1.0) { }
    /// ```
    MISSING_BASE_CALL = "E0404" Error "missing call to the base constructor";

    /// A method that is declared `const` changes state: it assigns to an attribute, modifies a
    /// collection stored in an attribute, or calls code that may do so. Remove either the `const`
    /// or the change.
    CONST_VIOLATION = "E0405" Error "a const method changes state";

    /// `inverse C::r` must name a relation of the related class that refers back to this class:
    ///
    /// ```text
    /// class track       { relation flight_plan plan inverse flight_plan::flown; }
    /// class flight_plan { relation track flown inverse track::plan; }
    /// ```
    ///
    /// Relations between two server classes cannot have inverses, because a server can access only
    /// its own attributes.
    BAD_INVERSE = "E0406" Error "invalid inverse relation";

    /// A method or constructor is defined outside its class, but the class has no declaration with
    /// that name and those parameters. Add the declaration, or make the definition match an
    /// existing one.
    NOT_DECLARED = "E0407" Error "the class declares no such member";

    /// `this` and the members of a class are available only in methods, constructors and
    /// invariants. In particular, the initial value of an attribute cannot use another attribute.
    /// Assign such a value in a constructor instead.
    NO_THIS = "E0408" Error "`this` is not available here";

    /// The size in `new C [n]` or `server C [n]` is a constant less than 1. These expressions must
    /// create at least one object, because a reference either refers to one or more objects or is
    /// `null`. `new host (name)` takes no size.
    BAD_NEW = "E0409" Error "invalid number of objects";

    /// An attribute of a server class cannot hold a future. Attributes are the server's state,
    /// which is stored and replicated, whereas a future is valid only for the caller that holds it.
    /// Keep futures in local variables and store their results in attributes.
    ///
    /// Objects of ordinary classes may hold futures, but such objects cannot be sent to or from a
    /// server.
    FUTURE_ATTRIBUTE = "E0411" Error "an attribute of a server holds a future";

    /// The member is not allowed in this class, or not in this form:
    ///
    /// - An `extern` class can declare only constructors and methods, because its state lives in
    ///   Rust.
    /// - A method must have a return type, which may be `void`. Only a constructor, which has the
    ///   name of its class, has none.
    /// - The name after `was` or `drop` must not be that of a current attribute of the class.
    BAD_MEMBER = "E0410" Error "invalid class member";

    /// `was` after the name of a class or module lists its former names. Stored data is matched to
    /// its class by these names, so a former name cannot be the current or former name of another
    /// class, or the name of a predefined type.
    ///
    /// ```text
    /// class article was item { }
    /// class item { }               // wrong: stored objects of `item` are articles
    /// ```
    ///
    /// Forward declarations and extern classes cannot have `was`. If several parts of a module have
    /// it, they must list the same names.
    BAD_FORMER_NAME = "E0412" Error "the former name cannot be used";

    /// A migration runs once for each stored object that predates it. Its parameters are the attributes
    /// as they were stored, each with its type and its name:
    ///
    /// ```text
    /// attribute decimal balance;
    /// migration exact_balance (double balance) { this->balance = (decimal) balance; }
    /// ```
    ///
    /// If the class still has an attribute with the name of a parameter, the migration must give it a value.
    /// A migration has no conditions and no default values. It cannot read an attribute that is never
    /// stored, one of a base class, or a relation that keeps its name and has an inverse. A migration without
    /// a body is *retired*, and has no parameters.
    BAD_MIGRATION = "E0413" Error "invalid migration";

    /// A migration may be run several times before its result is committed, and `kernel verify` runs it on a
    /// copy of the data. So it cannot use servers, `extern` code, timers, global variables, `new_token` or
    /// the list of hosts, and neither can the code that it calls.
    ///
    /// Let the migration set an attribute, and do the rest in a method that tests this attribute.
    MIGRATION_EFFECT = "E0414" Error "a migration has an effect outside the stored data";

    /// A server that has skipped versions runs several migrations in a row. The result must be the same as if
    /// each had run with its own version, and the compiler cannot ensure that in these cases:
    ///
    /// - A migration calls code that uses an attribute whose stored value a later migration has yet to
    ///   convert. Copy that code into the earlier migration, where the name means the unconverted attribute.
    /// - A migration creates an object of its own class, and uses such an attribute of an object other than
    ///   `this`. New objects run no migrations, so let the constructor give them their values.
    /// - The migrations of two classes each use an attribute that those of the other class change. Let one
    ///   class do the work of both, or retire the migrations that have run on all your data.
    MIGRATION_ORDER = "E0415" Error "migrations depend on each other";

    /// Under `protocol register` and `protocol backoff`, the replicas have no log in which a migration could
    /// run exactly once. No class in the state of such a server can have a migration.
    ///
    /// To change such data, use `kernel dump`, and load the result as a server with another protocol.
    MIGRATION_PROTOCOL = "E0416" Error "the protocol does not support migrations";
}

//! Diagnostic codes for compatibility with an earlier version of a program: with the data that it
//! stored, and with clients that were built from it.
//!
//! The runtime's `schema` module compares the two versions, and the `cmsl` command reports the
//! differences with these codes.

use cmsl_parser::rules;

rules! {
    /// Diagnostic codes for compatibility with stored data and existing clients.
    pub static STORED;

    /// Stored objects have an attribute that the class no longer declares. Hosts running this
    /// program would refuse to start with that data. If the attribute was renamed, give its former
    /// name with `was`. If its values are no longer needed, discard them with `drop`:
    ///
    /// ```text
    /// server class wallet {
    ///   private:
    ///     attribute long cents was pence;
    ///     drop limit;
    /// }
    /// ```
    ///
    /// `cmsl check --against schema.json` compares a program with the schema that `cmsl build`
    /// wrote next to the executable that stored the data. `docs/book/src/changing.md` lists the
    /// changes that are compatible with stored data.
    ATTRIBUTE_GONE = "E0801" Error "a stored attribute was removed";

    /// The type of a stored attribute has changed, and the stored values cannot be converted to
    /// the new type. Hosts running this program would refuse to start with that data.
    ///
    /// An integer type may be widened to another that has all its values, such as `int` to `long`,
    /// and `float` to `double`. An integer cannot become a floating-point number. An array may be
    /// lengthened. For any other change, write a migration, whose parameter is the attribute as it was
    /// stored:
    ///
    /// ```text
    /// attribute long limit;
    /// migration numeric_limit (string limit) { this->limit = parse_int (limit); }
    /// ```
    ATTRIBUTE_CHANGED = "E0802" Error "a stored attribute has an incompatible type";

    /// Servers may have stored objects of a class that has since been removed or renamed. Hosts
    /// running this program would refuse to start with data that contains such objects. If the
    /// class or its module was renamed, give the former name with `was`:
    ///
    /// ```text
    /// class article was item { }
    /// module shop was store { }
    /// ```
    ///
    /// Otherwise keep the class, even if no attribute refers to it any more, because older log
    /// entries may still contain its objects.
    CLASS_GONE = "E0803" Error "a stored class was removed";

    /// A value has been removed or renamed in an enumeration that a stored attribute uses. Hosts
    /// running this program would refuse to start with data that contains this value. Restore the
    /// value. Adding and reordering values is safe.
    VALUE_GONE = "E0804" Error "a stored enumeration value was removed";

    /// A stored attribute refers to objects of a base class, and a class that derived from this
    /// base no longer does. Hosts running this program reject data in which the attribute holds an
    /// object of that class.
    ///
    /// ```text
    /// class square { }                  // was: class square : public shape { }
    /// server class drawing { relation list<shape> all; }
    /// ```
    ///
    /// Declare the base again. Other classes may be inserted between the two.
    BASE_GONE = "E0805" Error "a stored class has lost a base";

    /// A stored relation has an inverse that it did not have before. An inverse is updated only
    /// when a relation changes, so the two sides of stored objects may disagree. Hosts with this
    /// program refuse data in which they do.
    ///
    /// Declare two new relations that are inverses of each other, fill them in a method, and `drop`
    /// the old ones later. If the program has always kept both sides in agreement, hosts accept the
    /// data in spite of this error.
    INVERSE_NEW = "E0806" Error "a stored relation has a new inverse";

    /// A `server class` has become an ordinary class, so hosts running this program cannot run the
    /// existing servers of that class. Declare it as `server class` again. A server class can also
    /// have ordinary objects, created with `new`.
    SERVER_GONE = "E0807" Error "a server class has become an ordinary class";

    /// The deployed program created servers of this class with a protocol whose rules the class no
    /// longer follows. A server keeps its protocol for life, so removing `protocol` or `model` from
    /// the `server` expression affects only new servers.
    ///
    /// | Protocol | Rule |
    /// | --- | --- |
    /// | `register` | Each method only reads or overwrites one cell; see E0519 |
    /// | `logical`, `timed` | The class uses no `extern` code or objects; see E0517 |
    /// | `bft` | As `logical`, and no results depend on the host; see E0518 |
    /// | `backoff` | As `bft`, and methods use no other servers; see E0520 |
    ///
    /// To change the protocol, keep this class, declare a new server class, and copy the data to a
    /// server of the new class.
    PROTOCOL_UNFIT = "E0808" Error "a class no longer fits the protocol of its servers";

    /// The deployed program was built with release 0.3.0, and a method that the HTTP gateway exposes
    /// has another result type now. That release stored the results for idempotency keys without their
    /// types, so during the upgrade its hosts would read a result of the new type as one of the old type.
    ///
    /// Upgrade in two steps: deploy the unchanged program with this release, whose hosts record the
    /// result types, and then the edited one. Or give the method another name.
    UNTYPED_RESULT_CHANGED = "E0809" Error "an exposed method has another result type than under release 0.3.0";

    /// A keyed server stores the call of its constructor, and runs it for each new key. The class must
    /// therefore keep that constructor, with the same parameters in the same order. Its body may change.
    /// The class must also keep the rules for classes with keys (E0527). Hosts refuse to run a keyed server
    /// with a program that breaks one of these conditions.
    KEYS_UNFIT = "E0810" Error "a class no longer fits its keyed servers";

    /// The first server argument of an atomic function stores its idempotency keys. An exposed function now has
    /// another first server parameter, so a repeated HTTP request could run twice. A host that has run the
    /// previous program asks the former server first, but a host that joins later cannot know of it.
    ///
    /// Keep the first server parameter, or give the function another name.
    HOME_MOVED = "E0811" Error "an exposed atomic function has another first server parameter";

    /// Stored objects record the migrations that they have had. These must be the first migrations of their
    /// class, with the same parameter names, and each of the others needs a body.
    /// Otherwise, hosts running this program would refuse to start with that data. Add new migrations after
    /// the old ones. Once a migration has run on all your data, you can shorten it to `migration NAME ();`.
    ///
    /// This error also reports a parameter of a new migration that names no attribute of the deployed
    /// program. The migration would get 0, empty or `null` in place of the stored values.
    MIGRATION_UNFIT = "E0812" Error "the migrations do not fit the stored data";

    /// A public method or constructor of a server class has been removed, or its parameter types or
    /// return type have changed. Stored data is not affected, but clients built from the previous
    /// version can no longer call it. Keep the old method alongside the new one for as long as such
    /// clients are running.
    METHOD_CHANGED = "W0801" Warning "programs may still call a method that has changed";

    /// A parameter of a public method or a constructor has moved to another position, and the list
    /// of types is unchanged. Programs that were built before the change would pass their arguments
    /// in the old order, so servers reject their calls with `server_failed`.
    ///
    /// ```text
    /// void transfer (string to, string from)    // was: (string from, string to)
    /// ```
    ///
    /// Keep the order as long as such programs run, or add a method with another name. Renaming a
    /// parameter is safe unless the new name belonged to another parameter of the method.
    PARAMETERS_MOVED = "W0802" Warning "parameters have changed places";

    /// A class has a new attribute with an initial value. Initial values apply only to objects that
    /// this program creates. In objects that are already stored, or that are sent by programs built
    /// before the change, the attribute is 0, empty or `null`.
    ///
    /// ```text
    /// attribute int seats = 100;    // 0 in stored objects
    /// ```
    ///
    /// Set the attribute in a method that you call once after the upgrade, or let the code treat 0
    /// as "not set".
    INITIAL_VALUE_UNUSED = "W0803" Warning "existing objects do not get the initial value";

    /// A class has a new invariant, or the condition of an invariant has changed, or a function or
    /// constant that the condition uses has changed. Existing objects were never checked against
    /// it, and new attributes are 0, empty or `null` in them. If an object violates the invariant,
    /// every public method that changes the object without repairing it raises `invariant_failed`.
    ///
    /// Make sure that the stored objects satisfy the condition, or provide a method that repairs
    /// them.
    INVARIANT_NEW = "W0804" Warning "existing objects may violate an invariant";

    /// A class or enumeration whose values are passed to or from servers has changed in a way that
    /// is incompatible with programs built before the change. Either their calls fail, or an
    /// attribute arrives as 0, empty or `null`; the message states which. Stored data is not
    /// affected.
    ///
    /// Keep the old declaration as long as such programs run, or upgrade them together with the
    /// hosts.
    MESSAGE_CHANGED = "W0805" Warning "a type used in calls has changed";

    /// The schema was written by release 0.2.0, which recorded attributes and the types of methods,
    /// but not base classes, inverses, invariants, constructors, parameter names or the values of
    /// enumerations in calls. The message lists those that this program depends on. Changes to them
    /// cannot be detected; everything else is compared as usual.
    ///
    /// To get a complete schema, run `cmsl build` of this release on the deployed source.
    SCHEMA_INCOMPLETE = "W0806" Warning "the schema is incomplete";

    /// The HTTP gateway identifies classes, parameters and attributes by their current names. One that
    /// it exposes has been renamed, so requests with the old name are refused, and results have the
    /// new name. `was` does not help HTTP callers.
    ///
    /// Keep the old name, or change the callers together with the hosts.
    HTTP_NAME_CHANGED = "W0807" Warning "a name that HTTP callers use has changed";

    /// The deployed program sets timers for a method that has been removed or renamed, or whose
    /// parameters no longer fit the stored arguments. A server keeps such a timer, but cannot run it.
    ///
    /// A stored timer still runs if the method gets another result type, further parameters with default
    /// values, or wider parameter types, such as `long` for `int`. For any other change, keep the old
    /// method until its timers have run or are cancelled.
    TIMER_UNFIT = "W0808" Warning "stored timers can no longer run";

    /// Atomic blocks of the deployed program call this class, and one of its methods now uses other servers
    /// or the content of a blob. Hosts refuse blocks that call such a class (see E0529), so the blocks of
    /// programs that were built before the change raise `bad_cast`. Stored data is not affected.
    ///
    /// Move the new code into another class, or upgrade those programs together with the hosts.
    BLOCKS_UNFIT = "W0809" Warning "atomic blocks can no longer call a class";

    /// An edit breaks HTTP callers that were written for the deployed program: the gateway refuses their
    /// requests, or its responses lack something or have another form. The message names the change.
    ///
    /// These edits are safe: new methods, new attributes in results, parameters with constant default values,
    /// and attributes in arguments that have a constant initial value or none. For any other change, add a
    /// method beside the old one, or change the callers together with the hosts.
    HTTP_CHANGED = "W0810" Warning "an edit breaks HTTP callers";
}

//! The rules about data that an earlier text of the program has stored, and about programs that
//! still call it.
//!
//! What a text means for such data is the runtime's to say; the command `cmsl` asks it, and
//! reports.

use cmsl_parser::rules;

rules! {
    /// The rules about stored data.
    pub static STORED;

    /// Objects were stored with an attribute that the class has no more, and the class does not say
    /// what became of it. Hosts with this program would not start with the data. If the attribute
    /// has another name now, say what it `was` called. If its values are not needed any more, say
    /// `drop`:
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
    /// wrote beside the one that stored the data. `docs/book/src/changing.md` says which changes
    /// stored data allows.
    ATTRIBUTE_GONE = "E0801" Error "a stored attribute is gone";

    /// Objects were stored with an attribute of another type, and not all of its values fit into
    /// the present one. Hosts with this program would not start with the data. Numbers may become
    /// wider, as from `int` to `long`, and arrays longer. For any other type declare a new
    /// attribute beside the old one, and write a method that converts the value; once it has run,
    /// `drop` the old one.
    ///
    /// ```text
    /// attribute string limit;         // as it was
    /// attribute long limit_in_cents;  // new
    /// ```
    ATTRIBUTE_CHANGED = "E0802" Error "a stored attribute has another type";

    /// Servers could store objects of a class that the program has no more, or has under another
    /// name. Hosts with this program would not start with data that has such objects. If the
    /// class or its module was renamed, say what it `was` called:
    ///
    /// ```text
    /// class article was item { }
    /// module shop was store { }
    /// ```
    ///
    /// Otherwise keep the class, also when no attribute leads to it any more: older entries of a
    /// log may have its objects.
    CLASS_GONE = "E0803" Error "a stored class is gone";

    /// An attribute that was stored is of an enumeration that has lost a value, or has it under
    /// another name. Hosts with this program would not start with data that has this value. New
    /// values may be added, and the order may change.
    VALUE_GONE = "E0804" Error "a stored value of an enumeration is gone";

    /// A stored attribute refers to objects of a base class, and a class that derived from this
    /// base no longer does. Hosts with this program refuse data in which the attribute holds an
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

    /// A `server class` has become an ordinary class. Hosts with this program cannot run the
    /// servers of that class that exist. Write `server class` again; such a class can also have
    /// ordinary objects, made with `new`.
    SERVER_GONE = "E0807" Error "a server class has become an ordinary class";

    /// A server class had a public method or a constructor that is gone now, or has other parameter
    /// types or another result. Stored data does not mind. But programs
    /// that were built with the former text, and still run, find the method no more. Keep it beside
    /// the new one as long as there are such programs.
    METHOD_CHANGED = "W0801" Warning "programs may still call a method that has changed";

    /// A parameter of a public method or a constructor has moved to another position, and the list
    /// of types is unchanged. Programs that were built before the change would pass their arguments
    /// in the old order, so servers refuse their calls with `server_failed`.
    ///
    /// ```text
    /// void transfer (string to, string from)    // was: (string from, string to)
    /// ```
    ///
    /// Keep the order as long as such programs run, or add a method with another name. A parameter
    /// may get any name that no other parameter of the method had.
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

    /// A class has an invariant that is new, or whose condition or a function or constant in it has
    /// changed. Existing objects were never checked against it, and new attributes are 0, empty or
    /// `null` in them. If an object violates it, each public method that changes the object and
    /// leaves it so raises `invariant_failed`.
    ///
    /// Make sure that the stored objects satisfy the condition, or provide a method that repairs
    /// them.
    INVARIANT_NEW = "W0804" Warning "existing objects may violate an invariant";

    /// A class or enumeration whose values are passed to or from servers has changed in a way that
    /// programs built before the change do not follow. Their calls fail, or an attribute arrives as
    /// 0, empty or `null`; the message says which. Stored data is not affected.
    ///
    /// Keep the old declaration as long as such programs run, or replace them together with the
    /// hosts.
    MESSAGE_CHANGED = "W0805" Warning "running programs exchange values that have changed";

    /// The schema was written by release 0.2.0, which recorded attributes and the types of methods,
    /// but not base classes, inverses, invariants, constructors, parameter names or the values of
    /// enumerations in calls. The message lists those that this program depends on. Changes to them
    /// cannot be detected; everything else is compared as usual.
    ///
    /// To get a complete schema, run `cmsl build` of this release on the deployed source.
    SCHEMA_INCOMPLETE = "W0806" Warning "the schema lacks facts that the check needs";
}

//! Diagnostics for servers and communication.

use cmsl_parser::{Diagnostic, Span, rules};

rules! {
    /// Diagnostic codes for servers and communication.
    pub static SERVERS;

    /// `server C`, `find<C>`, `keyed<C>`, `delete` and `refresh` require a class that is declared as `server class`.
    NOT_A_SERVER_CLASS = "E0501" Error "the class is not a server class";

    /// A server class uses a global variable, directly or through a function that it calls. Servers
    /// share no variables with each other or with their clients. Their methods can use only the
    /// server's own state, parameters, local variables, constants and other servers.
    ///
    /// Make the variable an attribute, pass it as an argument, or declare it `const`.
    SHARED_STATE = "E0502" Error "a server class uses a shared variable";

    /// A server may be on another host, so only its own methods can access its attributes. Add a
    /// method that returns or changes the attribute.
    ///
    /// The attributes of a local object of a server class are accessible if the compiler can prove
    /// that the object comes from `new`. It can for a local variable that is only ever assigned `new`,
    /// `null` or other such variables. A parameter, an attribute, a global variable, an element of
    /// a collection or the result of a call may be a server.
    REMOTE_ATTRIBUTE = "E0503" Error "an attribute of a server is used from outside";

    /// `invoke` sends a call to a server, so the object before `->` must be of a server class. To
    /// call a method of an ordinary object, omit `invoke`.
    INVOKE_NOT_SERVER = "E0504" Error "invoke on an object that is not a server";

    /// The first argument of `accept (futures, n)` must be a future, or an array or list of
    /// futures.
    ACCEPT_NOT_FUTURE = "E0505" Error "accept on a value that is not a future";

    /// A property of a `server` expression has a value of the wrong type. `partitions`, `replicas`, `tolerance`
    /// and `priority` take integers, `hosts` takes hosts, `name` takes a string, and `durable`
    /// takes a boolean.
    PROPERTY_TYPE = "E0506" Error "a property has the wrong type";

    /// A `server` expression can specify each property only once. `tolerance` and `tolerate` are
    /// two spellings of the same property.
    DUPLICATE_PROPERTY = "E0507" Error "a property is given twice";

    /// The same host appears twice in `hosts`, either directly or through variables that hold the
    /// same host. Each replica of a server must run on a different host.
    DUPLICATE_HOST = "E0508" Error "a host is named twice";

    /// A property has a constant value outside its range, such as fewer than one replica or a
    /// negative tolerance. A keyed server has 1 to 4,096 partitions.
    PROPERTY_RANGE = "E0509" Error "a property is out of range";

    /// Arguments and results of server calls are sent as copies. Futures and objects of `extern`
    /// classes cannot be copied, so they cannot be passed to or returned from a server.
    NOT_SENDABLE = "E0510" Error "the value cannot be sent";

    /// A server can have at most 63 replicas. A tolerance of t needs 2t + 1 replicas, so the
    /// maximum tolerance is 31. With `protocol logical` it needs t + 1 replicas. With
    /// `model byzantine` it needs 3t + 1, and a Byzantine cluster has at most 31 hosts.
    TOO_MANY_REPLICAS = "E0512" Error "too many replicas";

    /// The chosen protocol does not tolerate the failures that the model allows. `executive`,
    /// `logical`, `timed` and `register` tolerate replicas that crash, but not replicas that behave
    /// arbitrarily. `bft` and `backoff` are only for `model byzantine`. Omit `protocol` to get the
    /// default for the model. The class `turns` has a protocol of its own, and takes no other.
    ///
    /// `reads any` cannot be combined with `model byzantine`, because it trusts the answer of a single
    /// replica, or with `protocol register`, which has no log to follow.
    PROTOCOL_MODEL = "E0513" Error "the protocol does not support the failure model";

    /// Each replica holds a copy of the server's state, but objects of `extern` classes cannot be
    /// copied. A class whose attributes hold such objects can therefore have only one replica. Move
    /// the objects into a separate server with one replica, and call it from the replicated server.
    NOT_REPLICABLE = "E0514" Error "a class that cannot be copied is replicated";

    /// A replicated class both calls other servers and uses objects of `extern` classes.
    ///
    /// If a host fails while a method is waiting for another server, another replica executes the
    /// method again. That replica replays the recorded times, random numbers and replies, so that
    /// it makes the same calls. The results of `extern` objects cannot be replayed, because the
    /// objects exist only in the process that created them.
    ///
    /// Use the objects in a separate server with one replica, and call it from the replicated
    /// server. `extern` functions are not affected by this rule.
    NOT_REPEATABLE = "E0516" Error "a method that may be replayed uses extern objects";

    /// `name` registers a single server for `find` to return, so it cannot be used for an array of
    /// servers. Create the servers one at a time, each with its own name.
    SHARED_NAME = "E0515" Error "several servers have the same name";

    /// With `protocol logical` or `model byzantine`, every replica runs every method, and runs it
    /// again when it replays its log. All replicas must reach the same state, but Rust code is not
    /// guaranteed to return the same result each time. Such a server therefore cannot call `extern`
    /// functions or methods or hold `extern` objects, even if it has only one replica.
    ///
    /// Use `protocol executive`, pass the result of the Rust code as an argument, or move the Rust
    /// code into another server and call that server. In a Byzantine cluster, the Rust code must
    /// run in the program, or in a plain server that passes its results to this one.
    ///
    /// The message shows the chain of calls that leads to the Rust code. A call to another server
    /// class counts only if the program also creates local objects of that class with `new`.
    LOGICAL_EXTERN = "E0517" Error "a server that runs on all replicas uses Rust code";

    /// With `model byzantine`, every host runs every method, and a result counts only if enough hosts
    /// agree on it. `my_host ()`, `hosts ()`, `host (name)`, `args ()` and `new_token ()` can differ
    /// between hosts, so such a server cannot call them. Pass the value as an argument.
    ///
    /// The message shows the chain of calls that leads to the function.
    BYZANTINE_HOST = "E0518" Error "a server with model byzantine asks for hosts or arguments";

    /// With `protocol register`, each attribute, and each key of a map attribute, is a separate *cell*.
    /// The replicas agree on the last value of each cell, but not on an order of the calls. Each public
    /// method must therefore follow these rules:
    ///
    /// - It uses at most one cell. The key of a map is a parameter that the method does not change.
    /// - It either only reads that cell, or overwrites it on every path without reading it.
    /// - It does not use other servers, `extern` code, `new_token`, `print`, or `this` as a value.
    ///
    /// ```text
    /// void put (string id, point p) { last[id] = p; }   // allowed
    /// void add (int n) { total += n; }                   // error: depends on the old value
    /// ```
    ///
    /// The class cannot use `when` or timers. An invariant may use one attribute, which must not be a
    /// map. A method of another server must call a write directly, not with `invoke`. Counters, locks
    /// and anything else that depends on an old value need the default protocol.
    NOT_A_REGISTER = "E0519" Error "the class cannot be a register";

    /// Under `protocol backoff`, the calling programs run the methods, each on its own copy of the
    /// state. If two of them run the same call, only one result is committed. A call to another
    /// server could not be undone in the other copy, so the methods must not call, create, find or
    /// delete servers.
    ///
    /// Remove `protocol backoff`, so that the server uses `protocol bft`, or call the other servers
    /// from the program.
    BACKOFF_CALLS_SERVERS = "E0520" Error "a class with protocol backoff uses other servers";

    /// `invoke` returns a future, which is the only way to find out whether the call succeeded.
    /// Assign the future and pass it to `accept`, or omit `invoke` to wait for the call.
    UNUSED_INVOKE = "W0501" Warning "the future of an invoke is not used";

    /// The requested tolerance needs more replicas than specified, so the number of replicas is
    /// increased. Tolerating t failures takes 2t + 1 replicas with `model crash`, t + 1 with
    /// `protocol logical`, and 3t + 1 with `model byzantine`.
    REPLICAS_RAISED = "W0502" Warning "the number of replicas is raised";

    /// `hosts` lists fewer hosts than the server has replicas. Each replica runs on a different
    /// host, so the remaining replicas are placed automatically. List one host for each replica, or
    /// omit `hosts`.
    FEW_HOSTS = "W0503" Warning "fewer hosts are named than there are replicas";

    /// `disjoint` places the servers of an array on different hosts, so it has no effect on a
    /// single server. The replicas of one server always run on different hosts.
    DISJOINT_ALONE = "W0504" Warning "disjoint has no effect";

    /// `tolerance` is the number of replicas that may fail, but `model correct`, which is the
    /// default, assumes that none fails and keeps the state only in memory. Write `model crash` if
    /// the server must survive host crashes.
    TOLERANCE_OF_CORRECT = "W0506" Warning "a tolerance conflicts with model correct";

    /// A server runs one method at a time, and handles no other call while that method waits for
    /// another server. If a chain of calls returns to a server that is already waiting in the same
    /// chain, the last call raises `reentrant_call` instead of deadlocking.
    ///
    /// ```text
    /// server class front { public: int ask () { return behind->get (); } … };
    /// server class store { public: int get () { return owner->ask (); } … };
    /// ```
    ///
    /// Pass the data that the last method needs as an argument, or let the first method return
    /// before the last one is called.
    ///
    /// The message numbers the calls of the chain. The check considers classes, not individual
    /// servers: if the servers never form such a cycle at run time, nothing is raised. At most five
    /// chains through the same classes are shown.
    REENTRANT_CHAIN = "W0505" Warning "a chain of calls may re-enter a waiting server";

    /// With `protocol logical`, every replica runs every method, and all must compute the same
    /// result. The replica that receives a call therefore stamps it with its time, its host and a
    /// random seed. On all replicas, `now ()`, `my_host ()` and `random ()` use this stamp.
    ///
    /// A different replica may stamp the next call. `my_host ()` then changes, and `now ()` can
    /// jump ahead or stand still if the two clocks differ, although it never goes backwards. If that
    /// matters, pass the value as an argument. In a class that calls servers, time also advances
    /// within a method, and the replicas need a round of messages to agree on each `now ()`.
    ///
    /// Each function is reported once per class. Read-only methods run on a single replica and are
    /// not reported.
    LOGICAL_STAMP = "W0508" Warning "one replica chooses the value for all replicas";

    /// With `protocol logical`, every replica runs every method. Replies from other servers reach
    /// the replicas in different orders and at different times, so the replicas must agree on the
    /// outcome of each `accept` before they continue. The result is correct, but each `accept`
    /// costs a round of messages.
    ///
    /// Read `->result` of the futures in a fixed order, or use `protocol executive`.
    LOGICAL_ROUND = "W0509" Warning "the replicas must agree on the outcome of an accept";

    /// With `protocol logical`, every replica runs every method, so the output appears on each
    /// replica's host. A host prints it again when it replays its log after a restart. Return the
    /// string and let the caller print it.
    ///
    /// This warning is reported once per class.
    LOGICAL_OUTPUT = "W0510" Warning "every replica prints";

    /// A server class may use a global variable indirectly: through a method that overrides the one
    /// it calls, or through the initial values or invariants of an object that it creates. Servers
    /// share no variables with each other or with their clients, so the server cannot see the value
    /// that `main` sees. The use may raise an exception.
    ///
    /// Make the variable an attribute, pass it as an argument, or declare it `const`.
    MAY_SHARE_STATE = "W0511" Warning "a server class may use a shared variable";

    /// `reads any` lets each replica of a server answer read-only methods in turn. It has no effect if
    /// the server has a single replica, or if its class has no public read-only method.
    ///
    /// A method is read-only if it changes no attribute, and does not call a server, print, use
    /// `random ()` or call `extern` code. `cmsl check --effects` shows what each method does.
    READS_WITHOUT_EFFECT = "W0512" Warning "reads any has no effect";

    /// With `protocol register`, every replica runs a call with its own clock, and one of the results is
    /// used. A later call can therefore get an earlier time, by as much as the clocks differ. If that
    /// matters, pass the time as an argument.
    ///
    /// This warning is reported once per class.
    REGISTER_CLOCK = "W0513" Warning "now () can move backwards in a register";

    /// A `blob_store` must be created with `server`. It is always durable, and its map of blobs uses the default
    /// protocol with `reads latest`. It cannot tolerate Byzantine faults, because its fragments have checksums but no
    /// signatures.
    ///
    /// The optional argument is the number of data fragments in a stripe, from 1 to 8.
    BAD_BLOB_STORE = "E0521" Error "a blob store cannot be created this way";

    /// Under `protocol logical`, `protocol timed` and `model byzantine`, every replica runs every method. Each of them
    /// would transfer the bytes of a blob, and they could see different content.
    ///
    /// Such a server may store and return `blob` references. Read and write the blobs in the calling program, or in a
    /// server with the default protocol.
    REPLICAS_USE_BLOBS = "E0522" Error "a server that runs on all replicas reads or writes a blob";

    /// Only programs can contend for a turn. If a method or constructor of a server calls `contend ()`
    /// on a server of class `turns`, the call raises `resource_exhausted`.
    ///
    /// Contend in the program, and then call the server. The methods of one server never overlap, so
    /// they need no turn to protect its attributes.
    SERVER_CONTENDS = "W0514" Warning "a server contends for a turn";

    /// `when (condition)` makes a call wait in its server. Only a public method of a server class can
    /// have it, and only once.
    ///
    /// The server tests the method's `when` and `pre` conditions again after each change of its
    /// state. They can therefore only read attributes and parameters, directly or through methods that
    /// do nothing else. They cannot use `now ()` or other servers. To wait for a time, let a timer
    /// change an attribute.
    BAD_WAIT = "E0523" Error "invalid use of when";

    /// `after`, `every` and `cancel` can only be used in the methods and constructors of a server
    /// class. A timer calls a method of its own server, which must not have `when`.
    ///
    /// A timer keeps a copy of its arguments, so they must be values or servers. To use an object of
    /// the server's state, keep it in a map and pass its key.
    BAD_TIMER = "E0524" Error "invalid use of a timer";

    /// Under `protocol backoff`, the callers run the methods. No replica could run a timer or a
    /// waiting call later. Use another protocol.
    CANNOT_WAIT = "E0525" Error "a class with protocol backoff waits or uses timers";

    /// A server runs one call at a time, also while a method sleeps. A loop that sleeps until an
    /// attribute changes therefore never ends. Let the call wait with `when` instead:
    ///
    /// ```text
    /// string next () when (length (messages) > 0) { … }
    /// ```
    POLLS_ITSELF = "W0515" Warning "a method waits in a loop for its own state";

    /// An object in the state of a server has an attribute for futures or `extern` objects. These
    /// exist only in one process, so other replicas and the disk do not get them.
    ///
    /// - In a replicated or durable server, do not use a future after the end of the call that
    ///   stored it: its `result` may raise `null_reference`. Store the result instead.
    /// - In a replicated server, a call that stores an `extern` object raises `resource_exhausted`
    ///   and changes nothing. With one replica, the handle is `null` once the state has been loaded
    ///   from disk or moved. Make it an attribute of the server class itself, which keeps the server
    ///   on one host.
    NOT_STORABLE = "W0516" Warning "the state of a server may hold a value that cannot be stored";

    /// A server handles no other call while its method waits for another server. Two methods that start at
    /// the same time can therefore wait for each other, such as two transfers in opposite directions:
    ///
    /// ```text
    /// void transfer (account to, int n) { balance -= n; to->deposit (n); }
    /// ```
    ///
    /// The hosts detect the deadlock, and refuse one of its calls. That call never runs, and raises
    /// `reentrant_call`. Unless the method catches the exception, it is rolled back, and its caller can try
    /// again.
    ///
    /// To rule deadlocks out, let calls go in one direction only. For example, an atomic function can call both
    /// accounts, which call nobody. It also undoes the withdrawal if the deposit fails.
    ///
    /// The check considers classes, not individual servers, so it also reports servers of one class that form a tree.
    MUTUAL_WAIT = "W0517" Warning "servers may wait for each other";

    /// A server with `model byzantine` has a replica on every host of its cluster, so there is nothing
    /// for `hosts` or `disjoint` to choose. The same holds for every other replicated server of a program
    /// that needs a Byzantine cluster. Remove the property.
    PLACEMENT_IGNORED = "W0518" Warning "hosts or disjoint has no effect";

    /// No cluster can run this server, or this server together with the others that the program needs,
    /// so its creation raises `resource_exhausted`.
    ///
    /// - A server with `model byzantine` is durable, and has at most 31 replicas.
    /// - A server with `protocol logical` or `protocol timed` has at most 62 replicas.
    /// - One server with `model byzantine` makes the program need a Byzantine cluster. That cluster runs a
    ///   *plain* server, which has one replica, `model correct` and no `durable`, on one host. It runs
    ///   every other server as if it had `model byzantine`. So those cannot use `extern` code or
    ///   functions such as `my_host`, and none can be a `blob_store`. A server that a method creates is
    ///   never plain.
    /// - A Byzantine cluster has no HTTP gateway.
    NO_CLUSTER = "W0519" Warning "no cluster can run the server";

    /// In a Byzantine cluster, some calls are reserved for programs, and raise `resource_exhausted` in a
    /// server:
    ///
    /// - A call of a server with `protocol backoff`, because the caller runs the method.
    /// - A call of a *plain* server, which has one replica, `model correct` and no `durable`. Its host
    ///   could give each replica of the caller another answer.
    /// - In a plain server, the creation, lookup or deletion of a server. It may call only the servers
    ///   that its creator passes to it.
    ///
    /// Make the call in the program and pass the result as an argument, or give the servers
    /// `model byzantine`. The warning appears only if the call fails for all servers of the two classes
    /// that the program creates.
    CALL_CANNOT_WORK = "W0520" Warning "a server makes a call that is reserved for programs";

    /// `hosts ()` and `host (name)` ask the cluster. A server has a connection to it only if its class
    /// calls, creates, finds or deletes servers. In any other server, these functions raise
    /// `server_failed`. Call them in the program, and pass the result as an argument. `my_host ()` works
    /// without a connection.
    HOSTS_UNKNOWN = "W0521" Warning "a server cannot ask for the hosts";

    /// Objects are compared by identity, and a call to a server copies its arguments and its result. The
    /// copy is a new object, so no collection contains it, even if one has an object with the same
    /// attributes.
    ///
    /// Use a key that is compared by value, such as a number or a string. For a key of two parts, nest
    /// two maps.
    COPY_AS_KEY = "W0522" Warning "a copied object is looked up by identity";

    /// A server with `partitions (n)` is *keyed*: it has an object for each key, which is a string of 1 to
    /// 1,024 bytes. Such a server needs the default protocol, and cannot have `model byzantine`. It cannot be
    /// an array or `disjoint`, because its partitions are already spread over the hosts.
    BAD_KEYED = "E0526" Error "invalid use of a keyed server";

    /// Many keys of a keyed server share one partition, which runs one method at a time. A method that waits
    /// for another server therefore holds up all keys of its partition. A class with keys has these
    /// restrictions:
    ///
    /// - No chain of calls leads from its methods back to the class, not even with `invoke`. Such a call would
    ///   fail or deadlock whenever two keys happen to share a partition. Let the caller make both calls.
    /// - Its methods call no method with `when` of another server. They can have `when` themselves.
    /// - Its constructors and initial values use neither servers nor Rust code, because they also run for
    ///   each read of an absent key.
    ///
    /// The predefined classes `turns` and `blob_store` cannot have keys.
    CANNOT_HAVE_KEYS = "E0527" Error "the class cannot have keys";

    /// An atomic block runs again after a conflict, and the servers execute its calls more than once before
    /// they commit them. So neither the block nor the code that it calls may do anything that cannot be
    /// undone:
    ///
    /// - At its caller, the block may change only local variables and the objects that it has created. An
    ///   object counts as such if a variable of the block holds nothing but results of `new`.
    /// - Neither the block nor its methods may print, sleep, call Rust code, use the content of a blob, or
    ///   create or delete a server or a key.
    /// - The block may not call a method with `when`, use futures or `keys`, or contain another block.
    ///
    /// The methods may set and cancel timers, which takes effect when the block commits.
    NOT_IN_BLOCK = "E0528" Error "an atomic block does something that cannot be undone";

    /// While an atomic block commits, it locks the servers and keys that it calls. If a method of such a
    /// server waited for another server, it could wait for one of those locks, and at the same time hold up the
    /// decision that releases it. A class that a block calls must therefore have no method that calls, finds or
    /// creates servers, or that uses the content of a blob. That includes the methods that no block calls, and
    /// those of derived classes.
    ///
    /// Move such a method into an atomic function, or into another server class.
    CANNOT_BE_IN_BLOCK = "E0529" Error "an atomic block cannot call this class";

    /// Only a function outside a class can be declared `atomic`. It needs a parameter that is a server or a
    /// `keyed<C>`. The first such parameter is its *home*, which stores the request ids of Rust and HTTP callers.
    BAD_ATOMIC = "E0530" Error "invalid atomic function";
}

/// Returns the error for two expressions in one `hosts` list that refer to the same host.
pub(crate) fn duplicate_host(
    span: Span,
    written: &str,
    first: Span,
    first_written: &str,
) -> Diagnostic {
    let message = if written == first_written {
        format!("`{written}` is named twice")
    } else {
        format!("`{written}` and `{first_written}` are the same host")
    };
    Diagnostic::new(DUPLICATE_HOST, span, message)
        .label(first, "first named here")
        .help("each replica of a server must run on a different host")
}

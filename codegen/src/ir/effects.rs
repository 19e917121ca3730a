//! The possible effects of running a function, method or constructor, including the effects of
//! everything that it calls.

/// The possible effects of a method, constructor or function. The flags are conservative: `false`
/// proves that the effect cannot occur, and `true` only means that it may.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Effects {
    /// Reads attributes.
    pub reads_state: bool,
    /// Writes attributes of `this`.
    pub writes_this: bool,
    /// Writes global variables, or attributes of objects that are neither `this` nor created by the
    /// code itself.
    pub writes_others: bool,
    /// Calls a method through a reference that may refer to a server.
    pub calls_servers: bool,
    /// Waits for the reply to an `invoke`, with `accept` or `->result`.
    pub waits: bool,
    /// Creates, finds or deletes servers.
    pub manages_servers: bool,
    /// Uses `now` or `sleep`.
    pub time: bool,
    /// Uses `random`.
    pub randomness: bool,
    /// Queries its environment with `my_host`, `hosts`, `host` or `args`.
    pub surroundings: bool,
    /// Calls the Rust code behind an `extern` declaration.
    pub embedded: bool,
    /// Creates or uses objects of extern classes, which cannot leave their process.
    pub embedded_objects: bool,
    /// Depends on the order in which replies arrive, because it uses `accept`.
    pub reply_order: bool,
    /// Uses `print` or `println`.
    pub output: bool,
    /// Uses `new_token`.
    pub secrets: bool,
    /// Sets or cancels timers.
    pub timers: bool,
    /// Is or calls a method with `when`.
    pub may_be_queued: bool,
}

impl Effects {
    /// Whether the code may modify state that existed before it ran.
    #[must_use]
    pub fn writes_state(self) -> bool {
        self.writes_this || self.writes_others
    }

    /// Whether two runs with the same state and arguments may behave differently.
    #[must_use]
    pub fn is_nondeterministic(self) -> bool {
        self.time || self.randomness || self.surroundings || self.embedded || self.reply_order
    }

    /// Whether the code modifies no state, calls no server and has no external side effects. Such a
    /// call needs no command in the log, and can safely run again if its reply is lost.
    #[must_use]
    pub fn is_read_only(self) -> bool {
        !self.writes_state()
            && !self.calls_servers
            && !self.manages_servers
            && !self.randomness
            && !self.embedded
            && !self.output
            && !self.secrets
            && !self.may_be_queued
    }

    #[must_use]
    pub fn union(self, other: Self) -> Self {
        Self {
            reads_state: self.reads_state || other.reads_state,
            writes_this: self.writes_this || other.writes_this,
            writes_others: self.writes_others || other.writes_others,
            calls_servers: self.calls_servers || other.calls_servers,
            waits: self.waits || other.waits,
            manages_servers: self.manages_servers || other.manages_servers,
            time: self.time || other.time,
            randomness: self.randomness || other.randomness,
            surroundings: self.surroundings || other.surroundings,
            embedded: self.embedded || other.embedded,
            embedded_objects: self.embedded_objects || other.embedded_objects,
            reply_order: self.reply_order || other.reply_order,
            output: self.output || other.output,
            secrets: self.secrets || other.secrets,
            timers: self.timers || other.timers,
            may_be_queued: self.may_be_queued || other.may_be_queued,
        }
    }
}

//! The implementations of predefined functions, and of methods of predefined types.
//! `predefined/table.rs` has their declarations.

/// The implementation of a predefined function or method. For a method, the receiver is the first
/// argument.
///
/// Most depend only on their arguments, and are a [`Builtin::Method`] or a [`Builtin::Function`].
/// The others have a variant because some phase treats them specially.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Builtin {
    /// Calls a Rust method on the first argument.
    Method(Rust),
    /// Calls a Rust function.
    Function(Rust),
    /// Calls a Rust method of a map that reads only the key in its first parameter.
    Lookup(Rust),
    /// Calls a Rust method of a blob, which calls the blob's store.
    Blob(Rust),
    /// Calls a Rust method of a keyed server, which calls its partitions.
    Keyed(Rust),
    /// `server[key]`
    KeyOf,
    MyKey,
    /// `outcome_unknown::settle`
    Settle,
    MyHost,
    Hosts,
    HostByName,
    Now,
    Sleep,
    Refresh,
    Args,
    Random,
    NewToken,
    Cancel,
    Length,
    MakeError,
    Abs,
    Min,
    Max,
    /// Formats a value that has no parts.
    ToString,
    /// Formats a collection or an object, and reads every object that it refers to.
    Printed,
}

impl Builtin {
    /// Whether it uses anything but its arguments.
    #[must_use]
    pub fn has_surroundings(self) -> bool {
        matches!(
            self,
            Self::Settle
                | Self::MyHost
                | Self::Hosts
                | Self::HostByName
                | Self::Now
                | Self::Sleep
                | Self::Refresh
                | Self::Args
                | Self::Random
                | Self::NewToken
                | Self::Cancel
                | Self::Printed
                | Self::Blob(_)
                | Self::Keyed(_)
        )
    }
}

/// A function or method of the runtime, written as `name()`. It is `name(&)` if it borrows its
/// arguments, and a `?` follows if it can raise an exception.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Rust(pub &'static str);

impl Rust {
    /// Returns the name of a method, or the path of a function.
    #[must_use]
    pub fn path(self) -> &'static str {
        self.0.split('(').next().unwrap_or_default()
    }

    #[must_use]
    pub fn borrows(self) -> bool {
        self.0.contains('&')
    }

    #[must_use]
    pub fn raises(self) -> bool {
        self.0.ends_with('?')
    }
}

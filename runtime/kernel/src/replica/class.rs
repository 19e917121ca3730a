//! The facts about a server's class that its replica needs.

use cmsl_client::call::FirstCalls;
use cmsl_object::{ServerClass, Service};

/// The default describes a service without methods of the program: the directory, or a server whose
/// class this program lacks.
#[derive(Debug, Default)]
pub(crate) struct Class {
    /// Whether methods may block. If so, they never run on a thread that handles messages.
    pub(super) may_block: bool,
    /// Whether methods may block in `extern` Rust code.
    pub(super) calls_rust: bool,
    /// Whether it is the predefined class `turns`.
    pub(super) is_turns: bool,
    /// Hash of the code of the methods.
    pub(super) code: u64,
    /// The names of the constructors and methods, with their method ids.
    pub calls: &'static [(&'static str, u64)],
    /// Translation of calls stored by release 0.1.0, if that release wrote this host's data.
    pub(super) first_calls: Option<FirstCalls>,
}

impl Class {
    /// `first_classes` are the classes of the program that wrote the data under release 0.1.0. Its
    /// calls can be translated only if `service` has the same ones.
    pub fn of(class: &ServerClass, service: &dyn Service, first_classes: &[String]) -> Self {
        let first_calls =
            (!first_classes.is_empty()).then(|| match service.classes() == first_classes {
                true => FirstCalls {
                    calls: class.calls,
                    methods: class.first_calls,
                },
                false => FirstCalls {
                    calls: &[],
                    methods: &[],
                },
            });
        Self {
            may_block: class.calls_servers || class.unreplicable,
            calls_rust: class.calls_rust,
            is_turns: class.is_turns(),
            code: class.code,
            calls: class.calls,
            first_calls,
        }
    }
}

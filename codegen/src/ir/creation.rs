//! What the compiler knows about the `server` expressions of a program.

use cmsl_parser::Span;

use super::{ClassId, FaultModel, Program, Protocol, ServerCreation};

/// The constant properties of one `server` expression.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct Created {
    pub class: ClassId,
    pub span: Span,
    pub model: FaultModel,
    pub protocol: Option<Protocol>,
    pub is_keyed: bool,
    /// Each of these is `None` unless it is known at compile time.
    pub replicas: Option<u32>,
    pub hosts: Option<u32>,
    pub tolerance: Option<u32>,
    pub durable: Option<bool>,
    /// The span of `hosts` or `disjoint`, if there is one.
    pub placement: Option<Span>,
    /// The factor k in the kt + 1 replicas that tolerate t faults.
    pub replicas_per_fault: u32,
    /// Whether every run evaluates the expression unless an exception comes first, and ends if the server
    /// cannot be created. In the facts of a body, this refers to a run of that body.
    pub is_certain: bool,
}

impl Created {
    pub(crate) fn of(creation: &ServerCreation, span: Span, program: &Program) -> Self {
        Self {
            class: creation.class,
            span,
            model: creation.model,
            protocol: creation.protocol,
            is_keyed: creation.partitions.is_some(),
            replicas: creation.replicas_known,
            hosts: creation.hosts_needed,
            tolerance: creation.tolerance_known,
            durable: match creation.durable {
                Some(_) => creation.durable_known,
                None => Some(creation.model != FaultModel::Correct),
            },
            replicas_per_fault: creation.replicas_per_fault(program.class(creation.class).is_turns),
            placement: (creation.written.iter())
                .find(|it| ["hosts", "disjoint"].contains(&&*it.0))
                .map(|it| it.1),
            is_certain: false,
        }
    }

    #[must_use]
    pub fn is_byzantine(&self) -> bool {
        self.model == FaultModel::Byzantine
    }

    /// Whether a Byzantine cluster runs the server on one host if a program creates it. `None` if that
    /// depends on properties that are not constant.
    #[must_use]
    pub fn is_plain(&self, program: &Program) -> Option<bool> {
        let class = program.class(self.class);
        let is_replicated = self.model != FaultModel::Correct
            || self.is_keyed
            || class.is_turns
            || class.is_blob_store
            || self.replicas.is_some_and(|count| count > 1)
            || self.durable == Some(true);
        match is_replicated {
            true => Some(false),
            false => self.replicas.and(self.durable).map(|_| true),
        }
    }

    /// Returns the reason why a Byzantine cluster cannot run this server of a weaker model, if that is certain.
    #[must_use]
    pub fn byzantine_obstacle(&self, program: &Program) -> Option<String> {
        let is_promoted = !self.is_byzantine() && self.is_plain(program) == Some(false);
        self.rule_broken(program).filter(|_| is_promoted)
    }

    /// Returns the reason why the class cannot have `model byzantine`, if there is one.
    pub(crate) fn rule_broken(&self, program: &Program) -> Option<String> {
        let class = program.class(self.class);
        if self.is_keyed {
            Some("it is keyed".to_owned())
        } else if class.is_blob_store {
            Some("its fragments are not protected against hosts that lie".to_owned())
        } else if class.calls_rust || class.holds_rust {
            Some("it uses `extern` code".to_owned())
        } else {
            Some(format!("it calls `{}`", class.host_function?))
        }
    }
}

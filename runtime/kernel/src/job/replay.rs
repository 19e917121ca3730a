//! Execution of a method that may have been started before: by an earlier leader, before a restart,
//! or by an earlier release.
//!
//! Only the same code may continue a method, so its journal begins with a fingerprint of the source
//! code. Release 0.2.0 derived the fingerprint from the generated Rust instead, which later
//! releases cannot reproduce. For a journal of that release, the source code is assumed to be
//! unchanged if the stored classes are unchanged, and for as long as the method's calls and
//! recorded values match the journal.

use super::{Job, Journal, Outcome};
use cmsl_base::identity::{Caller, HostId, WAITING_VERSION};
use cmsl_base::wire::{Reader, Wire, WireError, Writer};
use cmsl_client::call::{Call, read_only, with_names};
use cmsl_client::{CallError, Connector, Nested};
use cmsl_object::{Environment, Execution};

/// The first recorded value of a method under `protocol executive`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Fingerprint {
    /// A hash of the source code, and the cluster version under which the method began. Version 3 is 0.
    Source(u64, u8),
    /// A hash of the Rust that release 0.2.0 generated.
    Legacy(u64),
}

impl Wire for Fingerprint {
    const BYTES_MIN: usize = 8;

    fn write(&self, to: &mut Writer) {
        match *self {
            Self::Source(code, version) => {
                to.u64(code);
                to.u8(version);
            }
            Self::Legacy(code) => to.u64(code),
        }
    }

    fn read(from: &mut Reader<'_>) -> Result<Self, WireError> {
        let code = from.u64()?;
        if from.remaining() == 0 {
            return Ok(Self::Legacy(code));
        }
        from.u8().map(|version| Self::Source(code, version))
    }
}

impl Job {
    /// Whether this program's source code may be unchanged since release 0.2.0 accepted `call`.
    /// That is assumed if the operator has declared it, or if the method still exists and the
    /// stored classes are unchanged.
    pub(super) fn fits_legacy_call(&self, call: &Call<'_>) -> bool {
        let method = read_only(call.method());
        let mut calls = self.environment.calls.iter();
        let is_known = calls.any(|(_, known)| read_only(*known) == method);
        self.assumes_unchanged || (is_known && self.service.has_same_classes())
    }

    /// Executes a method with a journal, which supplies the values recorded by earlier attempts.
    pub(super) fn execute_journaled(
        &mut self,
        call: &Call<'_>,
        connector: Connector,
        journal: Journal,
    ) -> Execution {
        let connector = match self.repeatable(connector, journal, call) {
            Ok(connector) => connector,
            Err(why) => return self.instead(cmsl_object::raised(&why)),
        };
        self.environment.connector = Some(connector.clone());
        let execution = self.service.execute(call.body, &self.environment);
        connector.finish();
        let is_legacy = self.outcome == Outcome::AssumedUnchanged;
        if is_legacy
            && (connector.has_diverged() || connector.has_unused_values())
            && !self.interrupt.is_raised()
        {
            self.outcome = Outcome::LeftOpen;
        }
        if connector.has_diverged() {
            self.service.undo();
            return self.instead(cmsl_object::raised(&CallError::Diverged.to_string()));
        }
        self.enforce_command_size(call.body, execution)
    }

    /// Returns the connector for a journaled execution. Also restores the time, seed and host from
    /// the journal.
    fn repeatable(
        &mut self,
        connector: Connector,
        journal: Journal,
        call: &Call<'_>,
    ) -> Result<Connector, String> {
        let Environment {
            now, seed, host, ..
        } = self.environment;
        let session = match self.outcome {
            Outcome::AssumedUnchanged => u128::from(now.unsigned_abs()) << 64 | u128::from(seed),
            Outcome::Executed | Outcome::LeftOpen | Outcome::Panicked => {
                Caller::Server.session(self.server.0, seed)
            }
        };
        let nested = Nested::begin(journal.told.map(|told| *told), session, journal.gate)?;
        if self.is_voted {
            return Ok(connector.for_execution(nested.with_voting()));
        }
        if journal.is_stamped {
            return Ok(connector.for_execution(nested.at_all_replicas()));
        }
        let (_, has_names) = with_names(call.method());
        let connector = connector.for_execution(nested.of_first_release(!has_names));
        // An interrupt needs the journal, even if this program cannot continue it.
        self.environment.connector = Some(connector.clone());
        let text = |error: CallError| error.to_string();
        let code = self.environment.code;
        let version = Some(self.environment.format_version).filter(|it| *it >= WAITING_VERSION);
        let own = Fingerprint::Source(code, version.map_or(0, |it| it as u8));
        if has_names {
            self.outcome = match connector.drawn(|| own).map_err(text)? {
                Fingerprint::Legacy(_) if self.fits_legacy_call(call) => Outcome::AssumedUnchanged,
                Fingerprint::Source(stored, version) if stored == code => {
                    self.environment.format_version = version.into();
                    Outcome::Executed
                }
                Fingerprint::Source(..) | Fingerprint::Legacy(_) => Outcome::LeftOpen,
            };
        }
        if !has_names || self.outcome == Outcome::AssumedUnchanged {
            self.environment.format_version = 0;
        }
        if self.outcome == Outcome::LeftOpen {
            return Err("another program has begun this method".to_owned());
        }
        self.environment.now = connector.drawn(|| now).map_err(text)?;
        self.environment.seed = connector.drawn(|| seed).map_err(text)?;
        self.environment.host = connector.drawn(|| host.0).map(HostId).map_err(text)?;
        Ok(connector)
    }
}

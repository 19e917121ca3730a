//! Delays the news that a client's session has expired. See [`SESSION_EXPIRY_DELAY`].

use super::Bft;
use crate::clock::Time;
use crate::identity::Caller;
use crate::protocol::{Output, Refusal, SESSION_EXPIRY_DELAY};

/// Two earlier values of the highest evicted session id.
#[derive(Debug, Clone, Default)]
pub(super) struct Expiries {
    /// A value that is old enough to be reported.
    aged: Option<u128>,
    /// A more recent value, and the time at which it was read.
    recent: Option<(Option<u128>, Time)>,
}

impl Bft {
    pub(super) fn age_expiries(&mut self) {
        let watermark = self.sessions().watermark(Caller::Program);
        let (expiries, now) = (&mut self.expiries, self.now);
        let aged = expiries
            .recent
            .take_if(|(_, at)| now.since(*at) >= SESSION_EXPIRY_DELAY);
        if let Some((watermark, _)) = aged {
            expiries.aged = watermark;
        }
        expiries.recent.get_or_insert((watermark, now));
    }

    /// Makes the clients of recently expired sessions ask again later.
    pub(super) fn withhold_recent_expiries(&self, outputs: &mut [Output]) {
        for output in outputs {
            if let Output::Refused {
                id,
                why: why @ Refusal::UnknownSession,
            } = output
                && Caller::of(id.session) == Caller::Program
                && Some(id.session) > self.expiries.aged
            {
                *why = Refusal::Busy;
            }
        }
    }
}

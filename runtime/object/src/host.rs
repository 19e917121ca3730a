//! The CMSL type `host`: a value that identifies a host of the cluster. Values are compared by id.

use super::value::{Array, Text, Value};
use super::{Damaged, Decoder, Encoder};
use cmsl_base::identity::{HostId, HostInfo};
use std::cmp::Ordering;
use std::fmt;

#[derive(Debug, Clone)]
pub struct Host {
    id: HostId,
    name: Text,
}

impl Host {
    pub(crate) fn of(info: &HostInfo) -> Host {
        Host {
            id: info.id,
            name: Text::from(info.name.as_str()),
        }
    }

    pub(crate) fn with_id(id: HostId) -> Host {
        Host {
            id,
            name: Text::from(id.to_string()),
        }
    }

    /// An attribute that was added to stored objects has the id of the first host, but no name. Release 0.3.0
    /// took it for that host.
    pub(crate) fn id(&self) -> HostId {
        match self.name.is_empty() && !crate::limits::has_old_results() {
            true => Self::default().id,
            false => self.id,
        }
    }

    /// Returns the value of an attribute. That of an added attribute becomes the unassigned host, so that sets
    /// and maps do not take it for the first one.
    #[must_use]
    pub fn corrected(&self) -> Host {
        Host {
            id: self.id(),
            name: self.name.clone(),
        }
    }

    /// `host.name ()`
    #[must_use]
    pub fn name(&self) -> Text {
        self.name.clone()
    }
}

impl Array<Host> {
    /// Applies [`Host::corrected`] to each element.
    #[must_use]
    pub fn corrected(&self) -> Self {
        match self.iter().all(|it| it.id() == it.id) {
            true => self.clone(),
            false => self.iter().map(Host::corrected).collect(),
        }
    }
}

/// The value of an unassigned variable. It matches no real host.
impl Default for Host {
    fn default() -> Host {
        Host {
            id: HostId(u16::MAX),
            name: Text::default(),
        }
    }
}

impl PartialEq for Host {
    fn eq(&self, other: &Host) -> bool {
        self.id() == other.id()
    }
}

impl Eq for Host {}

impl PartialOrd for Host {
    fn partial_cmp(&self, other: &Host) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

/// Stored sets and maps are in this order, so it cannot depend on the running call.
impl Ord for Host {
    fn cmp(&self, other: &Host) -> Ordering {
        self.id.cmp(&other.id)
    }
}

impl fmt::Display for Host {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(&self.name, f)
    }
}

impl Value for Host {
    const NOMINAL_BYTES: usize = 24;

    fn is_identical(&self, other: &Host) -> bool {
        self.id == other.id && self.name == other.name
    }

    fn write(&self, out: &mut Encoder) {
        out.out().u16(self.id.0);
        self.name.write(out);
    }

    fn read(from: &mut Decoder<'_>) -> Result<Host, Damaged> {
        Ok(Host {
            id: HostId(from.reader().u16()?),
            name: Text::read(from)?,
        })
    }

    fn describe(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::limits::{CallLimits, keep_old_results, within};

    #[test]
    fn added_attribute_is_unassigned_unless_a_call_has_old_results() {
        let first = Host::with_id(HostId(0));
        let added = Host {
            name: Text::default(),
            ..first
        };
        let compare = || (added == first, added == Host::default());
        assert_eq!(within(CallLimits::default(), compare), Ok((false, true)));
        let old = within(CallLimits::default(), || {
            keep_old_results();
            compare()
        });
        assert_eq!(old, Ok((true, false)));
    }
}

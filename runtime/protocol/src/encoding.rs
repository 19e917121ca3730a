//! The encodings of the types that several protocols send or store.

use crate::{LogIndex, ReplicaId, Request, RequestId, Step};
use cmsl_base::wire::Reader;
use cmsl_base::wire::WireError;
use cmsl_base::wire::Writer;
use cmsl_base::wire::forms::Form;
use cmsl_base::wire_struct;

/// The form in which numbers are varints of any size.
pub(crate) struct Compact;

wire_struct!(LogIndex, 1, { 0 as Counter });
wire_struct!(LogIndex as Compact, 1, { 0 as Varint });
wire_struct!(RequestId as Compact, 17, { session, sequence as Varint });
wire_struct!(Request, 19, { id as Compact, acknowledged as Varint, call });
wire_struct!(Step, 18, { session, calls as Vec<(Varint, Varint)>, recorded_values });

impl Form<ReplicaId> for Compact {
    fn write(id: &ReplicaId, to: &mut Writer) {
        to.varint(id.0.into());
    }
    fn read(from: &mut Reader<'_>) -> Result<ReplicaId, WireError> {
        let id = u16::try_from(from.varint()?).map(ReplicaId);
        id.map_err(|_| WireError::BadValue("replica id"))
    }
}

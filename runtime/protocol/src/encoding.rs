//! The encodings of the types that several protocols send or store.

use crate::{LogIndex, Request, RequestId, Step};
use cmsl_base::wire_struct;

/// The form in which numbers are varints of any size.
pub(crate) struct Compact;

wire_struct!(LogIndex, 1, { 0 as Counter });
wire_struct!(LogIndex as Compact, 1, { 0 as Varint });
wire_struct!(RequestId as Compact, 17, { session, sequence as Varint });
wire_struct!(Request, 19, { id as Compact, acknowledged as Varint, call });
wire_struct!(Step, 18, { session, calls as Vec<(Varint, Varint)>, recorded_values });

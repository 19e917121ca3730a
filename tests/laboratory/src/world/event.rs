//! The events in the simulator's queue.

use crate::payout::NestedCall;
use cmsl_runtime::protocol::{Bytes, RequestId};

#[derive(Debug)]
pub(super) enum Event {
    Message {
        to: usize,
        from: u16,
        message: Bytes,
    },
    Request {
        to: usize,
        id: (u128, u64),
        acknowledged: u64,
        call: Bytes,
    },
    Decline {
        to: usize,
        id: RequestId,
    },
    Reply {
        client: usize,
        sequence: u64,
        reply: Bytes,
    },
    Refused {
        client: usize,
        sequence: u64,
        hint: Option<Option<u16>>,
        bad: Option<u8>,
    },
    Wake {
        host: usize,
        incarnation: u64,
    },
    Disk {
        host: usize,
        incarnation: u64,
    },
    Service {
        host: usize,
        incarnation: u64,
    },
    Call {
        host: usize,
        incarnation: u64,
        post: NestedCall,
    },
    CallAgain {
        host: usize,
        incarnation: u64,
        post: NestedCall,
    },
    Called {
        host: usize,
        incarnation: u64,
        id: RequestId,
        receipt: i64,
    },
    Restart {
        host: usize,
    },
    Client {
        client: usize,
    },
    Fault,
    Repair,
}

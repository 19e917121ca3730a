//! The wire encoding of a host's report.

use super::{
    AuditStatus, ClockStatus, DiskSpace, HostStatus, MainStatus, ProcessStatus, ReplicaStatus,
    RequestIds, Running, ServerStatus, Unreadable, Versions, WriteTimes,
};
use cmsl_base::identity::{Reads, Replication};
use cmsl_base::wire::{Reader, Wire, WireError, Writer};
use cmsl_base::wire_struct;

wire_struct!(Running, 34, { method, request, age, calls });

wire_struct!(MainStatus, 9, { running, exits });

wire_struct!(Versions, 7, { supported, stored, active, may_finalize });

wire_struct!(Unreadable, 10, { reason, surplus, stored });

wire_struct!(WriteTimes, 24, { usual, slowest, waiting });

wire_struct!(DiskSpace, 25, { free_bytes, total_bytes, reserve_bytes, is_full });

wire_struct!(ReplicaStatus, 55, {
    server, leads, votes, outdated, ballot, issued, leader_changes, syncs, state_hash, hears,
    has_quorum, waiting, running, interrupted, stands_still_until, unreadable, is_quiet,
    waiting_calls as Varint, timers as Varint, request_ids, audit,
});
wire_struct!(RequestIds, 4, {
    count as Varint, bytes as Varint, budget_bytes as Varint, window_seconds as Option<Varint>,
});
wire_struct!(AuditStatus, 17, { epoch, findings, verifications });

impl Wire for ServerStatus {
    const BYTES_MIN: usize = 18;
    fn write(&self, to: &mut Writer) {
        self.server.write(to);
        to.str(&self.class);
        self.name.write(to);
        to.u32(self.tolerance);
        to.u8(self.protocol.tag());
        to.u8(self.reads.flag(1));
        to.bool(self.is_turns);
        to.bool(self.durable);
        self.hosts.write(to);
        self.coming.write(to);
    }
    fn read(from: &mut Reader<'_>) -> Result<Self, WireError> {
        Ok(Self {
            server: from.value()?,
            class: from.value()?,
            name: from.value()?,
            tolerance: from.u32()?,
            protocol: Replication::from_tag(from.u8()?).ok_or(WireError::BadTag("protocol"))?,
            reads: Reads::from_flag(from.u8()?),
            is_turns: from.bool()?,
            durable: from.bool()?,
            hosts: from.value()?,
            coming: from.value()?,
        })
    }
}

wire_struct!(HostStatus, 32, {
    me, absence, program, version, writes, clock, disk, hosts, servers, replicas, carriers,
    byzantine, cluster, initial_hosts, main, versions, stores,
    // The report of cluster version 3 ends here.
    memory as Trailing, health as Trailing, process as Trailing,
});
wire_struct!(ProcessStatus, 10, { incarnation, gateway_failure, stop });
wire_struct!(ClockStatus, 10, { difference, skew, is_synchronised });

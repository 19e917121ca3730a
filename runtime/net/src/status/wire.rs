//! The wire encoding of a host's report.

use super::{
    AuditStatus, DiskSpace, HostStatus, MainStatus, ReplicaStatus, Running, ServerStatus,
    Unreadable, Versions, WriteTimes,
};
use cmsl_base::identity::{Reads, Replication, RequestId};
use cmsl_base::wire::{Reader, Wire, WireError, Writer};
use cmsl_base::wire_struct;

impl Wire for Running {
    const BYTES_MIN: usize = 34;
    fn write(&self, to: &mut Writer) {
        to.str(&self.method);
        to.u128(self.request.session);
        to.u64(self.request.sequence);
        self.age.write(to);
        self.calls.write(to);
    }
    fn read(from: &mut Reader<'_>) -> Result<Self, WireError> {
        Ok(Self {
            method: from.value()?,
            request: RequestId {
                session: from.u128()?,
                sequence: from.u64()?,
            },
            age: from.value()?,
            calls: from.value()?,
        })
    }
}

wire_struct!(MainStatus, 9, { running, exits });

wire_struct!(Versions, 7, { supported, stored, active, may_finalize });

wire_struct!(Unreadable, 10, { reason, surplus, stored });

wire_struct!(WriteTimes, 24, { usual, slowest, waiting });

wire_struct!(DiskSpace, 25, { free_bytes, total_bytes, reserve_bytes, is_full });

impl Wire for ReplicaStatus {
    const BYTES_MIN: usize = 55;
    fn write(&self, to: &mut Writer) {
        self.server.write(to);
        to.bool(self.leads);
        to.bool(self.votes);
        to.bool(self.outdated);
        to.u64(self.ballot);
        to.u64(self.issued);
        to.u64(self.leader_changes);
        to.u64(self.syncs);
        to.option(self.state_hash.as_ref(), |to, hash| to.raw(hash));
        self.hears.write(to);
        to.bool(self.has_quorum);
        to.u64(self.waiting);
        self.running.write(to);
        self.interrupted.write(to);
        self.stands_still_until.write(to);
        self.unreadable.write(to);
        to.bool(self.is_quiet);
        to.varint(self.waiting_calls);
        to.varint(self.timers);
        let ids = self.request_ids;
        for number in [ids.count, ids.bytes, ids.budget_bytes] {
            to.varint(number);
        }
        to.option(ids.window_seconds, Writer::varint);
        to.option(self.audit.as_ref(), |to, audit| {
            to.u64(audit.epoch);
            audit.findings.write(to);
            to.u64(audit.verifications);
        });
    }
    fn read(from: &mut Reader<'_>) -> Result<Self, WireError> {
        Ok(Self {
            server: from.value()?,
            leads: from.bool()?,
            votes: from.bool()?,
            outdated: from.bool()?,
            ballot: from.u64()?,
            issued: from.u64()?,
            leader_changes: from.u64()?,
            syncs: from.u64()?,
            state_hash: from.option(Reader::array)?,
            hears: from.value()?,
            has_quorum: from.bool()?,
            waiting: from.u64()?,
            running: from.value()?,
            interrupted: from.value()?,
            stands_still_until: from.value()?,
            unreadable: from.value()?,
            is_quiet: from.bool()?,
            waiting_calls: from.varint()?,
            timers: from.varint()?,
            request_ids: super::RequestIds {
                count: from.varint()?,
                bytes: from.varint()?,
                budget_bytes: from.varint()?,
                window_seconds: from.option(Reader::varint)?,
            },
            audit: from.option(|from| {
                Ok(AuditStatus {
                    epoch: from.u64()?,
                    findings: from.value()?,
                    verifications: from.u64()?,
                })
            })?,
        })
    }
}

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

impl Wire for HostStatus {
    const BYTES_MIN: usize = 32;
    fn write(&self, to: &mut Writer) {
        self.me.write(to);
        self.absence.write(to);
        to.str(&self.program);
        to.str(&self.version);
        self.writes.write(to);
        to.i64(self.clock.difference);
        self.clock.skew.write(to);
        self.clock.is_synchronised.write(to);
        self.disk.write(to);
        self.hosts.write(to);
        self.servers.write(to);
        self.replicas.write(to);
        self.carriers.write(to);
        self.byzantine.write(to);
        to.u128(self.cluster);
        self.initial_hosts.write(to);
        self.main.write(to);
        self.versions.write(to);
        self.stores.write(to);
        // The report of cluster version 3 ends here.
        if let Some(memory) = &self.memory {
            memory.write(to);
        }
    }
    fn read(from: &mut Reader<'_>) -> Result<Self, WireError> {
        Ok(Self {
            me: from.value()?,
            absence: from.value()?,
            program: from.value()?,
            version: from.value()?,
            writes: from.value()?,
            clock: super::ClockStatus {
                difference: from.i64()?,
                skew: from.value()?,
                is_synchronised: from.value()?,
            },
            disk: from.value()?,
            hosts: from.value()?,
            servers: from.value()?,
            replicas: from.value()?,
            carriers: from.value()?,
            byzantine: from.value()?,
            cluster: from.u128()?,
            initial_hosts: from.value()?,
            main: from.value()?,
            versions: from.value()?,
            stores: from.value()?,
            memory: (from.remaining() > 0).then(|| from.value()).transpose()?,
        })
    }
}

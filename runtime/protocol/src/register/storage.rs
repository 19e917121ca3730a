//! Stable storage, snapshots and backups.
//!
//! The order of the records of cells does not matter, because the highest tag wins. A saved snapshot is
//! the service's state, followed by records for everything that the service did not have yet.
//!
//! A backup must hold every write that was answered before it began. The replica therefore first pulls
//! the cells of a read quorum, in a new *round*.

use std::collections::BTreeSet;

use cmsl_base::sorted::SortedMap;
use cmsl_base::wire_enum;

use super::cell::{Cell, State, Table};
use super::group::Member;
use super::message::Identity;
use super::queries::Queries;
use super::{Config, Pending, Register};
use crate::stable::Stable;
use crate::{Damaged, LogIndex, MayServe, Output, Recovered};
use cmsl_base::clock::Time;
use cmsl_base::random::Random;
use cmsl_base::wire::{Part, Reader, Wire, WireError, Writer};

/// The extent to which a replica's storage can be trusted.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Origin {
    /// It holds everything that the replica has written.
    Whole,
    /// It is a copy, and may be older.
    Copied,
    /// It has been lost.
    Lost,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Record {
    Cell(Cell),
    Sealed(u64),
    Identity(Identity),
}

/// The progress of snapshots and backups.
#[derive(Debug, Clone, Default)]
pub(super) struct Snapshots {
    /// The number of the last change that was passed to the service.
    pub applied: u64,
    pub state_bytes: usize,
    /// Size of the cells that were written since the last snapshot.
    pub log_bytes: usize,
    is_wanted: bool,
    /// While a snapshot is being taken, the values that `applied` and `durable_round` had for it.
    taking: Option<(u64, u64)>,
    /// The latest round. The rounds of a run begin at a random number, which makes them unique.
    pub round: u64,
    /// The latest round in which a read quorum has been pulled.
    pulled_round: u64,
    /// The latest such round whose cells the service has.
    durable_round: u64,
    /// The latest state, unless a round has begun since it was taken.
    pub offered: Option<(LogIndex, Part)>,
}

impl Snapshots {
    pub fn want(&mut self) {
        self.is_wanted |= self.taking.is_none() && self.pulled_round == self.durable_round;
    }

    /// Whether a backup waits for the cells of other replicas.
    pub fn is_pulling(&self) -> bool {
        self.pulled_round < self.round
    }

    pub fn skip(&mut self) {
        self.taking = None;
    }

    pub fn begin_backup(&mut self) {
        (self.round, self.offered) = (self.round + 1, None);
    }

    pub fn backup_is_durable(&mut self, round: u64) {
        (self.durable_round, self.is_wanted) = (round, true);
    }
}

/// Returns the snapshot from which the only member of a restored server starts, as incarnation 0.
#[must_use]
pub fn first_snapshot(state: &Part) -> Vec<Part> {
    let identity = Identity {
        incarnation: 0,
        copy_of: None,
    };
    snapshot(state, &vec![Record::Identity(identity)])
}

/// Checks that a server's part of a backup is a state, and returns it.
///
/// # Errors
/// Fails if it is not.
pub fn state_in(backup: &Part) -> Result<Part, WireError> {
    State::decode(backup).map(|_| backup.clone())
}

fn snapshot(state: &Part, records: &Vec<Record>) -> Vec<Part> {
    let mut length = Writer::new();
    length.length(state.len());
    let (length, records) = (length.into_bytes(), records.to_bytes());
    vec![length.into(), state.clone(), records.into()]
}

/// Returns the contents of stable storage as records.
pub(super) fn records_in(recovered: &Recovered) -> Result<Vec<Record>, WireError> {
    let mut records = Vec::new();
    if let Some(snapshot) = &recovered.snapshot {
        let mut from = Reader::new(snapshot);
        let cells = State::decode(from.bytes()?)?.cells;
        records.extend(cells.into_iter().map(Record::Cell));
        records.extend(from.value::<Vec<Record>>()?);
        from.finish()?;
    }
    for record in &recovered.records {
        records.push(Record::from_bytes(record)?);
    }
    Ok(records)
}

impl Config {
    /// Returns the identity with which a replica continues, given the stored one.
    fn identity(&self, stored: Option<Identity>, fresh: u64) -> Identity {
        let active = &self.group.active;
        let member = |incarnation| Member {
            replica_id: self.me,
            incarnation,
        };
        let is_member = |incarnation: &u64| active.members.contains(&member(*incarnation));
        // A member of the first epoch that has written nothing has not acknowledged anything either.
        let first = [0, self.host_incarnation].into_iter().find(is_member);
        let first = first
            .filter(|_| active.number == 1)
            .map(|incarnation| Identity {
                incarnation,
                copy_of: None,
            });
        let copy_of = match (self.origin, stored.or(first)) {
            (Origin::Whole, Some(identity)) => return identity,
            (Origin::Copied, Some(known)) if is_member(&known.incarnation) => {
                Some(known.incarnation)
            }
            (Origin::Copied, Some(known)) => known.copy_of.or(Some(known.incarnation)),
            (Origin::Lost, _) | (_, None) => None,
        };
        Identity {
            incarnation: fresh,
            copy_of,
        }
    }
}

impl Register {
    /// Starts a replica from its stable storage, which may be empty.
    ///
    /// # Errors
    /// Fails if the snapshot or a record cannot be decoded.
    pub fn recover(
        config: Config,
        seed: u64,
        now: Time,
        recovered: &Recovered,
        out: &mut Vec<Output>,
    ) -> Result<Self, Damaged> {
        let (mut table, mut sealed, mut stored) = (Table::default(), 0, None);
        for record in records_in(recovered).map_err(|why| Damaged::new("the cells", why))? {
            match record {
                Record::Cell(cell) => drop(table.merge(&cell)),
                Record::Sealed(epoch) => sealed = epoch.max(sealed),
                Record::Identity(identity) => stored = Some(identity),
            }
        }
        let mut random = Random::new(seed);
        let round = random.bits() >> 1;
        let mut replica = Self {
            identity: config.identity(stored, random.bits()),
            now,
            sealed,
            run: random.bits(),
            progress: LogIndex(0),
            stable: Stable::default(),
            queries: Queries::default(),
            snapshots: Snapshots {
                applied: table.changes(),
                state_bytes: recovered.snapshot.as_ref().map_or(0, |it| it.len()),
                log_bytes: recovered.records.iter().map(|it| it.len()).sum(),
                round,
                pulled_round: round,
                durable_round: round,
                ..Snapshots::default()
            },
            table,
            peers: SortedMap::new(),
            held_pages: SortedMap::new(),
            wanted: config.group.active.replica_ids().collect(),
            reachable: None,
            removed: BTreeSet::new(),
            may_serve: MayServe::Yes,
            is_current: true,
            group_since: now,
            next_proposal: now,
            next_beat: now,
            garbage: 0,
            config,
        };
        if stored != Some(replica.identity) {
            replica.stable.write(&Record::Identity(replica.identity));
        }
        if replica.config.origin != Origin::Whole {
            let is_whole_again = Output::Votes { again: true };
            replica.stable.hold(Pending::Emit(is_whole_again));
        }
        replica.install(out);
        replica.end_step(out);
        Ok(replica)
    }

    /// Gives the service its first state, if the directory has the result of the constructor.
    pub(super) fn install(&mut self, out: &mut Vec<Output>) {
        let Some(base) = &self.config.group.base else {
            return;
        };
        let cells = || self.table.since(0).map(|(_, cell)| cell);
        self.progress = LogIndex(cells().map(|it| it.tag.count).fold(1, u64::saturating_add));
        out.push(Output::Install {
            log_index: self.progress,
            state: State::encode(&base.delta, cells()).into(),
        });
        self.note_base(out);
    }

    /// Completes the round of a backup once a read quorum of the active epoch has been pulled.
    pub(super) fn advance_backup(&mut self) {
        let round = self.snapshots.round;
        let Some(epoch) = self.serving().filter(|_| self.snapshots.is_pulling()) else {
            return;
        };
        let pages = self.peers.values().filter_map(|it| it.last_page.as_ref());
        let others =
            pages.filter(|it| it.pull.round == round && it.sender.serves == Some(epoch.number));
        if 1 + others.count() >= self.config.group.quorums().read {
            self.snapshots.pulled_round = round;
            self.stable.hold(Pending::Backup(round));
        }
    }

    pub(super) fn take_snapshot_if_due(&mut self, out: &mut Vec<Output>) {
        let (snapshots, log_index) = (&mut self.snapshots, self.progress);
        let limit = snapshots
            .state_bytes
            .max(self.config.settings.snapshot_bytes);
        let is_due = snapshots.is_wanted || snapshots.log_bytes >= limit;
        if is_due && snapshots.taking.is_none() && log_index.0 > 0 {
            snapshots.taking = Some((snapshots.applied, snapshots.durable_round));
            (snapshots.is_wanted, snapshots.log_bytes) = (false, 0);
            out.push(Output::TakeSnapshot { log_index });
        }
    }

    pub(super) fn handle_snapshot_taken(
        &mut self,
        log_index: LogIndex,
        state: Part,
        out: &mut Vec<Output>,
    ) {
        let snapshots = &mut self.snapshots;
        let Some((applied, round)) = snapshots.taking.take() else {
            return;
        };
        let mut records = vec![Record::Identity(self.identity), Record::Sealed(self.sealed)];
        records.extend(
            self.table
                .since(applied)
                .map(|it| Record::Cell(it.1.clone())),
        );
        out.push(Output::SaveSnapshot {
            write_sequence: None,
            log_index,
            snapshot: snapshot(&state, &records),
        });
        snapshots.state_bytes = state.len();
        snapshots.offered = (round == snapshots.round).then_some((log_index, state));
    }
}

wire_enum!(Record, 9, "record" {
    0xd0 => Cell(cell),
    0xd1 => Sealed(epoch),
    0xd2 => Identity(identity),
});

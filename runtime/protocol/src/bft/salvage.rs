//! Salvage in a Byzantine cluster, where any single remnant may be forged.
//!
//! A history starts at a certified checkpoint or at the server's creation. It ends at the entry with the
//! highest certificate, which the hash chain extends to the entries before it. Two kinds of state carry no
//! signatures, and count only if t + 1 hosts have stored them: the first snapshot of a restored server, and
//! the states of `protocol backoff` within a term.

use cmsl_base::sorted::{Sort, SortedMap};
use std::collections::BTreeSet;
use std::sync::Arc;

use super::Config;
use super::entry::{Entry, Hash, Position};
use super::executor::Executor;
use super::message::{Certificate, Checkpoint, Summary};
use super::signing::{Notary, Subject};
use super::snapshot::{Encoded, Executed, Snapshot};
use super::storage::Record;
use crate::backoff::{Stamp, State};
use crate::salvage::{
    Driver, History, OTHER_BUILD, Performed, Remnant, Replayed, Salvage, withhold_execution,
};
use crate::{Execute, LogIndex, Output, ReplicaId};
use cmsl_base::wire::{Part, Wire, WireError};

/// The unverified contents of all remnants.
#[derive(Default)]
struct Pool {
    entries: SortedMap<Position, Entry>,
    /// Each with its epoch.
    certificates: Vec<(u64, Certificate)>,
    /// The highest log index that a replica claims to have committed.
    claimed: LogIndex,
    /// The replicas that have stored each snapshot.
    holders: SortedMap<Hash, BTreeSet<ReplicaId>>,
    /// The states of `protocol backoff`, by term.
    states: SortedMap<(u64, Stamp), Held>,
}

struct Held {
    state: State,
    holders: BTreeSet<ReplicaId>,
    committers: BTreeSet<ReplicaId>,
}

struct Entries {
    config: Config,
    /// If another build executed the entries: the cluster version whose rules it presumably followed.
    version: Option<u16>,
    base: Snapshot,
    entries: Vec<Entry>,
    pool: Arc<Pool>,
}

/// Returns the state in a stored snapshot, without verifying it.
pub fn unverified_state(snapshot: &Part) -> Option<Part> {
    Some(Encoded::split(snapshot).ok()?.1.decode().ok()?.state)
}

/// `config.authority` must have only configurations that the operator has signed. `build` returns the id
/// of this build, given the one that a configuration names. `version` is that of the data folders.
pub fn salvage(
    remnants: &[Remnant],
    config: &Config,
    build: impl Fn(u64) -> u64,
    version: u16,
) -> Salvage {
    let (mut salvage, mut pool, mut snapshots) = (Salvage::default(), Pool::default(), Vec::new());
    for remnant in remnants {
        let stored = remnant.stored.snapshot.as_ref().map(split);
        if let Some((checkpoint, snapshot, records)) =
            stored.and_then(|it| salvage.accept(remnant, it))
        {
            pool.holders
                .entry(checkpoint.summary.digest)
                .or_default()
                .insert(remnant.replica_id);
            pool.add(remnant.replica_id, records);
            snapshots.push((&remnant.name, checkpoint, snapshot));
        }
        pool.add(remnant.replica_id, salvage.records(remnant));
    }
    pool.certificates.order_by_key(|(_, it)| it.rank);
    let (pool, mut bases) = (Arc::new(pool), Vec::new());
    let notary = Notary::new(config.authority.newest.cluster, config.server);
    for (name, checkpoint, snapshot) in snapshots {
        if !pool.is_certified(&checkpoint, &notary, config) {
            salvage.omissions.push(format!(
                "the snapshot in {name} is not certified, and was ignored"
            ));
        } else if !bases.contains(&snapshot) {
            bases.push(snapshot);
        }
    }
    bases.extend(config.first.clone().map(|first| Snapshot {
        executed: Executed::initial(config, first),
        state: Part::default(),
    }));
    for base in bases {
        let build = build(base.executed.configuration.build);
        salvage.histories.push(Box::new(Entries {
            config: Config {
                build,
                ..config.clone()
            },
            version: (build != config.build).then_some(version),
            entries: pool.certified_after(&base.executed, &notary),
            pool: Arc::clone(&pool),
            base,
        }));
    }
    if salvage
        .histories
        .iter()
        .all(|it| it.span().1 < pool.claimed)
        && pool.claimed.0 > 0
    {
        let claimed = pool.claimed;
        salvage.omissions.push(format!(
            "a folder calls command {claimed} committed, but no certificate proves it"
        ));
    }
    salvage
}

fn split(bytes: &Part) -> Result<(Checkpoint, Snapshot, Vec<Record>), WireError> {
    let (checkpoint, body, rest) = Encoded::split(bytes)?;
    if checkpoint.summary.digest != body.manifest.digest() {
        return Err(WireError::BadValue("the hash of a snapshot"));
    }
    let records = if rest.is_empty() {
        Vec::new()
    } else {
        Vec::from_bytes(rest)?
    };
    Ok((checkpoint, body.decode()?, records))
}

impl Pool {
    fn add(&mut self, replica_id: ReplicaId, records: Vec<Record>) {
        for record in records {
            match record {
                Record::Entry(entry) => drop(self.entries.insert(entry.position(), entry)),
                Record::Voting(voting) => self
                    .certificates
                    .extend(voting.high.map(|it| (voting.epoch, it))),
                Record::Finished(_) => {}
                Record::Committed(position) => self.claimed = self.claimed.max(position.index),
                Record::Acceptor(acceptor) => {
                    for state in acceptor.states() {
                        let is_committed = acceptor.committed() == Some(&state);
                        let held =
                            self.states
                                .entry((acceptor.term, state.stamp()))
                                .or_insert(Held {
                                    state,
                                    holders: BTreeSet::new(),
                                    committers: BTreeSet::new(),
                                });
                        held.holders.insert(replica_id);
                        held.committers.extend(is_committed.then_some(replica_id));
                    }
                }
            }
        }
    }

    /// Like a running replica, this does not trust the keys of hosts that were replaced long ago.
    fn is_certified(&self, checkpoint: &Checkpoint, notary: &Notary, config: &Config) -> bool {
        let (newest, subject) = (
            &config.authority.newest,
            Subject::Checkpoint(checkpoint.summary),
        );
        let signed = || checkpoint.signatures.iter().map(|one| (subject, *one));
        let mut recent = config
            .authority
            .configurations
            .iter()
            .filter(|it| it.epoch + 1 >= newest.epoch);
        self.holders
            .get(&checkpoint.summary.digest)
            .is_some_and(|it| it.len() >= newest.witnesses())
            || recent.any(|hosts| notary.verify_many(hosts, hosts.witnesses(), signed()))
    }

    /// Returns the entries from a checkpoint to the highest valid certificate of its epoch.
    fn certified_after(&self, base: &Executed, notary: &Notary) -> Vec<Entry> {
        let (hosts, mut descendants) = (&base.configuration, SortedMap::new());
        for (position, entry) in &self.entries {
            if entry.parent == base.position || descendants.contains_key(&entry.parent) {
                descendants.insert(*position, entry);
            }
        }
        let last = self
            .certificates
            .iter()
            .rev()
            .find_map(|(epoch, certificate)| {
                let entry = descendants
                    .get(&certificate.rank.position)
                    .filter(|_| *epoch == hosts.epoch)?;
                let subject = Subject::Vote(hosts.epoch, certificate.rank);
                let signed = certificate.votes.iter().map(|vote| (subject, *vote));
                notary
                    .verify_many(hosts, hosts.quorum(), signed)
                    .then_some(*entry)
            });
        let path = std::iter::successors(last, |entry| descendants.get(&entry.parent).copied());
        let mut entries = Vec::from_iter(path.cloned());
        entries.reverse();
        entries
    }

    /// Moves on to the latest state of the term that t + 1 replicas have. Describes any later rounds.
    fn finish_term(&self, executed: &mut Executed, out: &mut Vec<Output>) -> Option<String> {
        let (term, witnesses) = (executed.term.as_mut()?, executed.configuration.witnesses());
        let of_term = self
            .states
            .iter()
            .filter(|((of, _), _)| *of == term.number)
            .map(|(_, held)| held);
        let confirmed = of_term.filter(|it| it.holders.len() >= witnesses);
        if let Some(Held { state, .. }) =
            confirmed.max_by_key(|it| (it.state.rounds(), it.committers.len(), it.holders.len()))
        {
            (term.earlier_rounds, executed.sessions) = (state.rounds(), state.sessions().clone());
            let (log_index, state) = (executed.position.index, state.service().clone());
            out.push(Output::Install { log_index, state });
        }
        let (taken, last) = (
            term.earlier_rounds,
            self.states.values().map(|it| it.state.rounds()).max()?,
        );
        (last > taken).then(|| {
            format!("the state is that of round {taken} of {last}, because a later one needs the folders of {witnesses} hosts that agree")
        })
    }
}

impl History for Entries {
    fn span(&self) -> (LogIndex, LogIndex) {
        let first = self.base.log_index();
        (first, LogIndex(first.0 + self.entries.len() as u64))
    }

    fn replay(&self, limit: LogIndex, driver: &mut dyn Driver) -> Result<Replayed, String> {
        let (config, mut out) = (&self.config, Vec::new());
        let mut executor = Executor::new(self.base.executed.clone(), None);
        executor.skip_to(self.base.clone(), &mut out);
        // The recorded values of a method may be past the limit, but the end of a term must not be.
        for entry in self
            .entries
            .iter()
            .filter(|it| !config.has_terms || it.parent.index < limit)
        {
            executor.deliver(entry, config, &mut out);
        }
        let obstacle = loop {
            let before = executor.execution();
            executor.run(config, true, &mut out);
            // The executor would wait for its checkpoints.
            executor.snapshot_skipped();
            executor.taken = None;
            let is_done = executor.index() >= limit;
            if is_done {
                withhold_execution(&mut out);
            }
            for output in &mut out {
                if let Output::Execute(Execute {
                    stamped: Some(stamped),
                    ..
                }) = output
                {
                    stamped.version = self.version.unwrap_or(stamped.version);
                }
            }
            match driver.perform(&mut out)? {
                Performed::Executed(ticket, execution) => {
                    executor.end(ticket, execution, config, &mut out)
                }
                Performed::Unfinished(why) => break Some(why),
                Performed::Idle if is_done => {
                    break self.pool.finish_term(&mut executor.executed, &mut out);
                }
                Performed::Idle if executor.execution() > before => {}
                Performed::Idle => {
                    break Some(format!(
                        "{OTHER_BUILD}, or with CMSL_ASSUME_UNCHANGED=1 if only the release of CMSL differs"
                    ));
                }
            }
        };
        driver.perform(&mut out)?;
        let (index, executed) = (executor.index(), executor.executed);
        if !executed.is_constructed {
            return Ok(Replayed {
                log_index: LogIndex(0),
                parts: Vec::new(),
                obstacle,
            });
        }
        let mut body = Snapshot {
            executed,
            state: driver.snapshot()?,
        }
        .encode();
        body.hash_more(usize::MAX);
        // A restore needs no signatures of hosts, because the operator signs the hash of the file.
        let (digest, signatures) = (body.manifest.digest(), Vec::new());
        let parts = body.with(&Checkpoint {
            summary: Summary { index, digest },
            signatures,
        });
        Ok(Replayed {
            log_index: index,
            parts,
            obstacle,
        })
    }
}

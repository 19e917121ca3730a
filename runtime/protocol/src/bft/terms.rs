//! The terms of a server with `protocol backoff`, whose clients order the calls themselves.
//!
//! The log of such a server holds only the constructor and the ends of terms. A term ends for a
//! backup or a new configuration, in two entries. `Seal` makes each replica stop answering clients
//! and sign a report of its states. `Handover` holds the reports of a quorum, which determine a state
//! that includes every answered call. That state becomes version 0 of the next term, and is
//! checkpointed. The epoch may end only after a final `Seal`, whose next term stays closed until then.

use cmsl_base::wire_struct;
use std::sync::Arc;

use super::entry::{Content, Hash, Item, Proof};
use super::message::Payload;
use super::signing::Subject;
use super::storage::Record;
use super::{Bft, Deferred};
use crate::backoff::{Holdings, Sizes, Stamp, State, choose};
use crate::{Output, ReplicaId};
use cmsl_base::identity::Signature;
use cmsl_base::wire::Wire;

/// Number of heartbeats after which a report, which may be large, is sent again.
const REPORT_HEARTBEATS: u32 = 5;

/// The current term according to the executed entries.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(super) struct Term {
    pub number: u64,
    /// See [`State::rounds`].
    pub earlier_rounds: u64,
    /// Whether the term is waiting for its `Handover`.
    pub is_sealed: bool,
    /// Whether no further term opens in this epoch.
    pub is_final: bool,
}

/// The signed holdings of a sealed replica. Version 0 has the default stamp, because the constructor
/// may not have run yet.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Report {
    /// The signer.
    pub replica_id: ReplicaId,
    /// The stamps of its states.
    pub holdings: Holdings,
    /// Covers the term and the holdings.
    pub signature: Signature,
}

/// The end of a sealed term.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Handover {
    /// The number of the term.
    pub term: u64,
    /// The reports of at least a quorum, ordered by replica.
    pub reports: Vec<Report>,
    /// The state that the reports determine, unless that is version 0.
    pub state: Option<State>,
}

wire_struct!(Term, 18, { number, earlier_rounds, is_sealed, is_final });
wire_struct!(Report, 156, { replica_id, holdings, signature });
wire_struct!(Handover, 10, { term, reports, state });

impl Term {
    /// Whether clients may run rounds.
    pub fn is_open(self) -> bool {
        !self.is_sealed && !self.is_final
    }

    /// Whether the epoch may end. This stays true until it does.
    pub fn is_closed(self) -> bool {
        !self.is_sealed && self.is_final
    }

    /// Whether executing this statement would have an effect.
    pub fn awaits(self, statement: &Content) -> bool {
        match statement {
            Content::Seal(number, _) => *number == self.number && self.is_open(),
            Content::Handover(handover) => handover.term == self.number && self.is_sealed,
            _ => false,
        }
    }

    /// Returns the first term of a cluster that is restored from a backup.
    pub fn restored(self) -> Self {
        Self {
            earlier_rounds: self.earlier_rounds,
            ..Self::default()
        }
    }
}

impl Report {
    /// Returns the text that a replica signs.
    #[must_use]
    pub fn subject(term: u64, holdings: Holdings) -> Subject {
        Subject::Report(term, Hash::of(&holdings.to_bytes()))
    }
}

impl Bft {
    pub(super) fn sizes(&self) -> Sizes {
        Sizes {
            replicas: self.configuration.hosts.len(),
            liars: self.configuration.tolerance.into(),
        }
    }

    /// Returns the term if the replica's promises belong to it, and are complete.
    pub(super) fn own_term(&self) -> Option<Term> {
        let executed = &self.executor.executed;
        executed.term.filter(|term| {
            term.number == self.rounds.acceptor.term
                && executed.configuration.epoch == self.voting.epoch
                && self.is_voter()
        })
    }

    /// Asks for the end of the term if a backup needs states that no checkpoint has.
    pub(super) fn want_handover(&mut self) {
        let acceptor = &self.rounds.acceptor;
        self.rounds.wanted_seal = (!acceptor.states().is_empty()).then_some(acceptor.term);
    }

    /// Does this replica's part in ending the term.
    pub(super) fn end_term(&mut self, out: &mut Vec<Output>) {
        let Some(term) = self.own_term() else { return };
        let is_final = self.announced_configuration().is_some();
        if term.is_open() && (is_final || self.rounds.wanted_seal == Some(term.number)) {
            self.state(Content::Seal(term.number, is_final), out);
        }
        if !term.is_sealed {
            return;
        }
        if !self.rounds.acceptor.is_sealed() {
            self.rounds.acceptor.seal();
            self.stable
                .write(&Record::Acceptor(self.rounds.acceptor.clone()));
        }
        if self.now >= self.rounds.next_report {
            self.rounds.next_report = self.now + self.config.settings.heartbeat * REPORT_HEARTBEATS;
            self.stable.hold(Deferred::Report(term.number));
        }
    }

    /// Sends the holdings, now that the promise to keep them is durable.
    pub(super) fn send_holdings(&mut self, term: u64, out: &mut Vec<Output>) {
        let acceptor = &self.rounds.acceptor;
        if acceptor.term != term {
            return;
        }
        let (holdings, states) = (acceptor.holdings(Stamp::default()), acceptor.states());
        let report = Report {
            replica_id: self.config.me,
            holdings,
            signature: self.sign(Report::subject(term, holdings)),
        };
        self.broadcast(Payload::Holdings(term, report, states.clone()), out);
        self.handle_holdings(self.config.me, term, report, states);
    }

    pub(super) fn handle_holdings(
        &mut self,
        from: ReplicaId,
        term: u64,
        report: Report,
        mut states: Vec<State>,
    ) {
        let current = self.executor.executed.term;
        if current.is_none_or(|it| it.number != term) || report.replica_id != from {
            return;
        }
        let known = self.rounds.reports.get(&from);
        if known.is_none_or(|(known, _)| *known != report) && !self.is_signed_report(term, &report)
        {
            return;
        }
        states.truncate(2);
        self.rounds.reports.insert(from, (report, states));

        let all = self.rounds.reports.values();
        let reports: Vec<Report> = all.clone().map(|(report, _)| *report).collect();
        let Some(stamp) = self.determined_by(&reports) else {
            return;
        };
        let mut states = all.flat_map(|(_, states)| states);
        let state = states.find(|state| state.stamp() == stamp).cloned();
        let is_complete = state.is_some() || stamp == Stamp::default();
        let content = Content::Handover(Arc::new(Handover {
            term,
            reports,
            state,
        }));
        if is_complete && self.executor.awaits(&content) {
            let proof = Proof::Hosts(Vec::new());
            // It cannot be refused, because every report has been verified.
            let _ = self.admit(Item { content, proof }, true);
        }
    }

    fn is_signed_report(&self, term: u64, report: &Report) -> bool {
        let signed = (report.replica_id, report.signature);
        let subject = Report::subject(term, report.holdings);
        self.notary
            .verify_replica(&self.configuration, subject, signed)
    }

    fn determined_by(&self, reports: &[Report]) -> Option<Stamp> {
        let all: Vec<Holdings> = reports.iter().map(|it| it.holdings).collect();
        let choice = choose(&all, 0, self.sizes()).filter(|_| all.len() >= self.sizes().quorum());
        choice.map(|it| it.stamp)
    }

    /// Whether a quorum has signed the reports, and they determine the state.
    pub(super) fn is_valid_handover(&self, handover: &Handover) -> bool {
        let Handover {
            term,
            reports,
            state,
        } = handover;
        let stamp = state.as_ref().map(State::stamp).unwrap_or_default();
        reports.is_sorted_by(|one, other| one.replica_id < other.replica_id)
            && reports.iter().all(|it| self.is_signed_report(*term, it))
            && self.determined_by(reports) == Some(stamp)
    }
}

//! Which replica leads while hosts run different texts of the program.
//!
//! Hosts are started again one by one, with a text whose classes may be others. Every replica votes
//! and stores all the time. A program that is new to a server executes its methods only once a
//! majority of the server's hosts run it. So the first host with a new text does not write what the
//! others cannot read, and the last one with the former text does not need to read it. Until then
//! the *incumbent* goes on: the program that changed the state last.

use super::unreadable::Fit;
use super::{HostContext, Inner, Replica};
use crate::kernel::host::Effect;
use crate::kernel::membership::Share;
use crate::object::Service;
use crate::protocol::MayLead;
use crate::status::Running;
use std::collections::VecDeque;

/// What a replica knows of its program and those of the others.
#[derive(Debug, Default)]
pub(super) struct Versions {
    /// The share of the server's hosts that run this program.
    share: Share,
    /// The state was last changed by this program, as far as it says.
    is_incumbent: bool,
    /// The log has said that a call of release 0.2.0 is replayed.
    has_noted_assumption: bool,
    pub(super) fit: Fit,
    /// After that command a method waits to be ended that this program has no more as it was.
    waits_after: Option<(u64, Option<Running>)>,
    /// This host is about to stop.
    hands_over: bool,
    /// Its writes wait for room on the disk.
    is_disk_full: bool,
    /// The last command that was stored when the replica started. The state is reviewed once that
    /// is applied, because an earlier state may lack the very repair that the program needs.
    pub(super) reviews_at: Option<u64>,
    told: MayLead,
}

impl Versions {
    /// Whether this program cannot read the state, or not all of it.
    pub(super) fn is_outdated(&self) -> bool {
        self.fit.is_outdated()
    }

    /// The command after which an interrupted method waited for another program.
    pub(super) fn waits_after(&self) -> Option<u64> {
        self.waits_after.as_ref().map(|(committed, _)| *committed)
    }

    /// That method.
    pub(super) fn interrupted(&self) -> Option<&Running> {
        self.waits_after.as_ref()?.1.as_ref()
    }

    /// Whether this program must not execute new calls yet.
    fn is_too_new(&self) -> bool {
        self.share != Share::Majority && !self.is_incumbent
    }

    fn may_lead(&self, committed: u64) -> MayLead {
        let gives_up_rollback =
            self.is_outdated() && (self.hands_over || self.share == Share::Minority);
        let is_blocked = self.is_disk_full || self.waits_after() == Some(committed);
        if self.fit.excludes() || gives_up_rollback || is_blocked {
            MayLead::No
        } else if self.hands_over {
            MayLead::HandOver
        } else if self.is_too_new() {
            MayLead::NotYet
        } else if self.share == Share::Minority {
            MayLead::NotAgain
        } else {
            MayLead::Yes
        }
    }
}

impl Replica {
    /// This share of the server's hosts runs the program of this one.
    pub(in crate::kernel) fn set_share(
        &mut self,
        share: Share,
        cx: &mut HostContext<'_>,
    ) -> Result<(), String> {
        self.versions.share = share;
        let mut inner = VecDeque::new();
        self.tell_whether_it_may_lead(&mut inner);
        self.drain(inner, cx)
    }

    /// Notes whether this program has changed the state last. A state of an earlier release does
    /// not record that, and then its classes decide.
    pub(super) fn note_incumbent(
        &mut self,
        service: &dyn Service,
        program: u64,
        inner: &mut VecDeque<Inner>,
    ) {
        self.versions.is_incumbent = self.entry.group.is_some()
            || match service.last_program() {
                Some(last) => last == program,
                None => service.has_same_classes(),
            };
        self.tell_whether_it_may_lead(inner);
    }

    /// Steps down in place of a new execution if this program must not execute yet; returns whether
    /// it has. A replica that was behind learns that only when it leads.
    pub(super) fn yields(&mut self, inner: &mut VecDeque<Inner>) -> bool {
        let is_excluded = self.versions.fit.excludes() && self.entry.group.is_none();
        let yields = self.versions.is_too_new() || is_excluded;
        if yields {
            self.versions.told = MayLead::No;
            inner.push_back(Inner::MayLead(MayLead::No));
            self.tell_whether_it_may_lead(inner);
        }
        yields
    }

    /// Logs, once, that calls of release 0.2.0 are replayed.
    pub(super) fn note_assumption(&mut self, cx: &mut HostContext<'_>) {
        if !std::mem::replace(&mut self.versions.has_noted_assumption, true) {
            cx.effects.push(Effect::Note(format!(
        "{} ({}): replays calls that release 0.2.0 stored, and assumes that the program text is unchanged",
        self.entry.id, self.entry.class)));
        }
    }

    /// Lets it lead again although an interrupted method waits: that is to be abandoned.
    pub(super) fn retry_interrupted(&mut self, cx: &mut HostContext<'_>) -> Result<(), String> {
        self.versions.waits_after = None;
        let mut inner = VecDeque::new();
        self.tell_whether_it_may_lead(&mut inner);
        self.drain(inner, cx)
    }

    /// This host is about to stop: another replica is to lead.
    pub(in crate::kernel) fn hand_over(&mut self, cx: &mut HostContext<'_>) -> Result<(), String> {
        self.versions.hands_over = true;
        let mut inner = VecDeque::new();
        self.tell_whether_it_may_lead(&mut inner);
        self.drain(inner, cx)
    }

    /// Stops leading while the disk is full, and may lead again afterwards.
    pub(in crate::kernel) fn watch_disk(&mut self, cx: &mut HostContext<'_>) -> Result<(), String> {
        let mut inner = VecDeque::new();
        self.note_disk(cx, &mut inner);
        self.drain(inner, cx)
    }

    pub(super) fn note_disk(&mut self, cx: &HostContext<'_>, inner: &mut VecDeque<Inner>) {
        // Under `protocol logical`, the other members exclude one whose writes take too long.
        self.versions.is_disk_full =
            cx.is_disk_full && !self.volatile && self.entry.group.is_none();
        self.tell_whether_it_may_lead(inner);
    }

    /// Checks that a state which another program may have written means the same in this one.
    pub(super) fn review(
        &mut self,
        cx: &mut HostContext<'_>,
        inner: &mut VecDeque<Inner>,
    ) -> Result<(), String> {
        let Some(service) = self
            .service
            .as_mut()
            .filter(|_| !self.versions.fit.is_unfit())
        else {
            return Ok(());
        };
        let result = service.review();
        self.log_warnings(cx);
        self.reads(result, cx, inner)
    }

    /// Reviews the state if that is due since the start, and logs the warnings of the service.
    pub(super) fn after_work(
        &mut self,
        cx: &mut HostContext<'_>,
        inner: &mut VecDeque<Inner>,
    ) -> Result<(), String> {
        let is_due = |at: &mut u64| *at <= self.committed && self.service.is_some();
        if self.versions.reviews_at.take_if(is_due).is_some() {
            return self.review(cx, inner);
        }
        self.log_warnings(cx);
        Ok(())
    }

    fn log_warnings(&mut self, cx: &mut HostContext<'_>) {
        let (id, class) = (self.entry.id, &self.entry.class);
        let warnings = self.service.iter_mut().flat_map(|it| it.take_warnings());
        let notes = warnings.map(|warning| Effect::Note(format!("{id} ({class}): {warning}")));
        cx.effects.extend(notes);
    }

    /// A method was interrupted after it had called other servers, and this program has it no more
    /// as it was.
    pub(super) fn cannot_end_a_method(
        &mut self,
        method: Option<Running>,
        cx: &mut HostContext<'_>,
    ) -> Result<(), String> {
        self.versions.waits_after = Some((self.committed, method));
        cx.effects.push(Effect::Note(format!(
            "{} ({}): a method was interrupted after it had called other servers, and this program has \
             it no more as it was. Start a host with the former program: that ends the method, and \
             then the server goes on. Or give the method up with `kernel abandon`",
            self.entry.id, self.entry.class
        )));
        let mut inner = VecDeque::new();
        self.tell_whether_it_may_lead(&mut inner);
        self.drain(inner, cx)
    }

    /// Tells the protocol, if that is news.
    pub(super) fn tell_whether_it_may_lead(&mut self, inner: &mut VecDeque<Inner>) {
        let may_lead = self.versions.may_lead(self.committed);
        if std::mem::replace(&mut self.versions.told, may_lead) != may_lead {
            inner.push_back(Inner::MayLead(may_lead));
        }
    }
}

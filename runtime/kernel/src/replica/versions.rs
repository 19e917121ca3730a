//! Whether a replica may serve requests while hosts run different versions of the program.
//!
//! In a rolling upgrade, hosts restart one by one with a version whose classes may differ. Every
//! replica keeps voting and storing commands throughout. A version that is new to a server executes
//! its methods only once a majority of the server's hosts run it. So the first upgraded host writes
//! nothing that the others cannot read, and the last host with the old version does not need to
//! read the new data. Until then the *incumbent* executes: the program that last changed the state.

use super::unreadable::Readability;
use super::{HostContext, InternalInput, Replica};
use crate::effect::Effect;
use crate::fatal::Fatal;
use crate::host::failure_detector::ProgramMajority;
use cmsl_net::status::Running;
use cmsl_object::Service;
use cmsl_protocol::MayServe;
use std::collections::VecDeque;

/// The facts that determine whether a replica may lead.
#[derive(Debug, Default)]
pub(super) struct Versions {
    /// The share of the server's hosts that run this program.
    share: ProgramMajority,
    /// Whether the state records this program as the last one to change it.
    is_incumbent: bool,
    /// Whether the log line about replaying calls stored by release 0.2.0 has been written.
    has_noted_assumption: bool,
    pub(super) fit: Readability,
    /// A method that was interrupted and that this program cannot finish because its code has
    /// changed, with the commit index at which that was detected.
    waits_after: Option<(u64, Option<Running>)>,
    /// Whether this host is about to stop.
    hands_over: bool,
    /// Whether the host waits for free disk space, or for the directory, before the replica can serve.
    awaits_host: bool,
    /// The log index of the last command that was stored when the replica started. `review` runs
    /// once that command is applied, and not earlier, because the last commands may have repaired
    /// something that this program would reject.
    pub(super) reviews_at: Option<u64>,
    told: MayServe,
}

impl Versions {
    /// Whether this program cannot read part or all of the state.
    pub(super) fn is_outdated(&self) -> bool {
        self.fit.is_outdated()
    }

    /// Returns the commit index at which this replica found an interrupted method that only another
    /// version of the program can finish. The replica must not lead until the commit index
    /// advances.
    pub(super) fn waits_after(&self) -> Option<u64> {
        self.waits_after.as_ref().map(|(committed, _)| *committed)
    }

    /// Returns the interrupted method that only another version of the program can finish.
    pub(super) fn interrupted(&self) -> Option<&Running> {
        self.waits_after.as_ref()?.1.as_ref()
    }

    /// Whether this program must not execute new calls yet.
    fn awaits_majority(&self) -> bool {
        self.share != ProgramMajority::Majority && !self.is_incumbent
    }

    fn may_serve(&self, committed: u64) -> MayServe {
        let gives_up_rollback =
            self.is_outdated() && (self.hands_over || self.share == ProgramMajority::Minority);
        let is_blocked = self.awaits_host || self.waits_after() == Some(committed);
        if self.fit.excludes() || gives_up_rollback || is_blocked {
            MayServe::No
        } else if self.hands_over {
            MayServe::HandOver
        } else if self.awaits_majority() {
            MayServe::NotYet
        } else if self.share == ProgramMajority::Minority {
            MayServe::NotAgain
        } else {
            MayServe::Yes
        }
    }
}

impl Replica {
    /// Sets the share of the server's hosts that run this host's program.
    pub(crate) fn set_share(
        &mut self,
        share: ProgramMajority,
        cx: &mut HostContext<'_>,
    ) -> Result<(), Fatal> {
        self.versions.share = share;
        let mut inner = VecDeque::new();
        self.update_may_serve(&mut inner);
        self.drain(inner, cx)
    }

    /// Records whether this program was the last to change the state. States from earlier releases
    /// do not store that, so for them the classes are compared instead.
    pub(super) fn note_incumbent(
        &mut self,
        service: &dyn Service,
        program: u64,
        inner: &mut VecDeque<InternalInput>,
    ) {
        self.versions.is_incumbent = self.entry.all_execute()
            || match service.last_program() {
                Some(last) => last == program,
                None => service.has_same_classes(),
            };
        self.update_may_serve(inner);
    }

    /// Whether this program may answer reads without a quorum. During an upgrade only one version does,
    /// so that successive reads do not alternate between two versions of a method. If all replicas
    /// execute, the members already run the same version.
    pub(super) fn may_read_locally(&self) -> bool {
        let versions = &self.versions;
        let is_current = versions.share != ProgramMajority::Minority && !versions.awaits_majority();
        !versions.fit.is_reading && (is_current || self.entry.all_execute())
    }

    /// Steps down instead of starting an execution if this program must not execute yet. Returns
    /// whether it did. A lagging replica may detect this only after it has become leader.
    pub(super) fn yields(&mut self, inner: &mut VecDeque<InternalInput>) -> bool {
        let is_excluded = self.versions.fit.excludes() && !self.entry.all_execute();
        // A register runs the method anyway, to find its cell, and marks the result as unusable.
        let has_log = self.entry.protocol.policy().properties().has_log;
        let yields = (self.versions.awaits_majority() && has_log) || is_excluded;
        if yields {
            self.versions.told = MayServe::No;
            inner.push_back(InternalInput::MayServe(MayServe::No));
            self.update_may_serve(inner);
        }
        yields
    }

    /// Logs, once, that calls of release 0.2.0 are replayed.
    pub(super) fn note_assumption(&mut self, cx: &mut HostContext<'_>) {
        if !std::mem::replace(&mut self.versions.has_noted_assumption, true) {
            cx.effects.push(Effect::Note(format!(
                "{} ({}): replaying calls that release 0.2.0 stored, assuming that the source code is \
                 unchanged",
                self.entry.id, self.entry.class
            )));
        }
    }

    /// Returns the method that blocks the server until another version of the program finishes it.
    pub(super) fn interrupted_method(&self) -> Option<&Running> {
        let is_current = self.versions.waits_after() == Some(self.state.committed);
        self.versions.interrupted().filter(|_| is_current)
    }

    /// Lets the replica lead despite an interrupted method, so that the method can be abandoned.
    pub(super) fn retry_interrupted(&mut self, cx: &mut HostContext<'_>) -> Result<(), Fatal> {
        self.versions.waits_after = None;
        let mut inner = VecDeque::new();
        self.update_may_serve(&mut inner);
        self.drain(inner, cx)
    }

    /// Transfers leadership to another replica, because this host is about to stop.
    pub(crate) fn hand_over(&mut self, cx: &mut HostContext<'_>) -> Result<(), Fatal> {
        self.versions.hands_over = true;
        let mut inner = VecDeque::new();
        self.update_may_serve(&mut inner);
        self.drain(inner, cx)
    }

    /// Steps down while the host cannot serve, and becomes eligible to lead again afterwards.
    pub(crate) fn watch_host(&mut self, cx: &mut HostContext<'_>) -> Result<(), Fatal> {
        let mut inner = VecDeque::new();
        self.note_host(cx, &mut inner);
        self.drain(inner, cx)
    }

    pub(super) fn note_host(&mut self, cx: &HostContext<'_>, inner: &mut VecDeque<InternalInput>) {
        let yields = self.entry.properties().yields_on_full_disk;
        self.versions.awaits_host = (cx.is_disk_full && !self.volatile && yields)
            || (cx.are_fences_overdue && self.entry.takes_blocks());
        self.update_may_serve(inner);
    }

    /// Checks the state against this program's invariants and inverse relations, because another
    /// version may have written it. For example, this version may newly require two attributes to
    /// refer to each other, and the stored objects may not do so.
    pub(super) fn review(
        &mut self,
        cx: &mut HostContext<'_>,
        inner: &mut VecDeque<InternalInput>,
    ) -> Result<(), Fatal> {
        let Some(service) = self
            .state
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

    /// Runs the startup review of the state if it is due, and logs the service's warnings.
    pub(super) fn after_work(
        &mut self,
        cx: &mut HostContext<'_>,
        inner: &mut VecDeque<InternalInput>,
    ) -> Result<(), Fatal> {
        if std::mem::take(&mut self.attendant.has_migrated) {
            // A later program may retire the migration, and could then not read the log up to here.
            inner.push_back(InternalInput::WantSnapshot);
        }
        let is_due = |at: u64| at <= self.state.committed && self.state.service.is_some();
        if self.versions.reviews_at.is_some_and(is_due) {
            // The review still counts as reading the stored data.
            let reviewed = self.review(cx, inner);
            self.versions.reviews_at = None;
            return reviewed;
        }
        self.log_warnings(cx);
        Ok(())
    }

    fn log_warnings(&mut self, cx: &mut HostContext<'_>) {
        self.log_timer_warnings(cx);
        let (id, class) = (self.entry.id, &self.entry.class);
        let warnings = self
            .state
            .service
            .iter_mut()
            .flat_map(|it| it.take_warnings());
        let notes = warnings.map(|warning| Effect::Note(format!("{id} ({class}): {warning}")));
        cx.effects.extend(notes);
    }

    /// Steps down because a method was interrupted after calling other servers, and its code
    /// differs in this program.
    pub(super) fn wait_for_former_program(
        &mut self,
        method: Option<Running>,
        cx: &mut HostContext<'_>,
    ) -> Result<(), Fatal> {
        self.versions.waits_after = Some((self.state.committed, method));
        cx.effects.push(Effect::Note(format!(
            "{} ({}): a method was interrupted after it had called other servers, and this program \
             cannot finish it because its code has changed. Start one host with the former \
             program, which finishes the method so that the server resumes, or give the method up \
             with `kernel abandon`",
            self.entry.id, self.entry.class
        )));
        let mut inner = VecDeque::new();
        self.update_may_serve(&mut inner);
        self.drain(inner, cx)
    }

    /// Passes the replica's eligibility to lead to the protocol if it has changed.
    pub(super) fn update_may_serve(&mut self, inner: &mut VecDeque<InternalInput>) {
        let may_serve = self.versions.may_serve(self.state.committed);
        if std::mem::replace(&mut self.versions.told, may_serve) != may_serve {
            inner.push_back(InternalInput::MayServe(may_serve));
        }
    }
}

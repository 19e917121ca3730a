//! Replicas whose version of the program cannot read the state, because another version wrote it.
//! Such a replica votes and stores commands, but does not lead.
//!
//! If the state merely has a [`Surplus`] (stored attributes that this version does not declare),
//! the replica keeps the rest of the state up to date. When an operator runs `kernel rollback`,
//! that command sends the server a special call. The call lets the replica lead, and executing it
//! drops the surplus.
//!
//! A program that has never run on this host's data is more likely a faulty edit than a previous
//! version. If it cannot read the stored data, the host refuses to start.
//!
//! A replica whose state is damaged also votes without leading, until a snapshot of a peer has repaired it.

use super::{ClientId, ForHost, HostContext, InternalInput, Replica};
use crate::effect::Effect;
use crate::fatal::Fatal;
use cmsl_base::identity::ServerId;
use cmsl_client::call::{Call, ROLL_BACK};
use cmsl_client::message::{Refusal, ToClient};
use cmsl_net::status::Unreadable;
use cmsl_object::{Damaged, Service, Surplus};
use cmsl_protocol::Request;
use std::collections::VecDeque;

/// The extent to which a replica's program can read the state.
#[derive(Debug, Default)]
pub(super) struct Readability {
    /// The reason why the state is unreadable. While it is set, no commands are applied.
    unfit: Option<String>,
    /// Whether the reason is damage, and not another version of the program.
    is_damaged: bool,
    /// Whether the host has a copy of the replica's files, so that a repair may replace them.
    has_copy: bool,
    surplus: Option<Surplus>,
    /// The commit index at which an uncommitted change with a surplus was undone. That change may
    /// still commit, so the surplus counts as present until the commit index advances. Otherwise
    /// the replica would become leader, apply the change again and have to step down again.
    undone_at: Option<u64>,
    /// Whether an operator has asked to drop the surplus.
    pub(super) rolls_back: bool,
    /// Whether the state is being loaded in the background.
    pub(super) is_reading: bool,
}

impl Readability {
    /// Whether the state is unreadable, so that no commands are applied.
    pub(super) fn is_unfit(&self) -> bool {
        self.unfit.is_some()
    }

    /// Whether this program cannot read part or all of the state.
    pub(super) fn is_outdated(&self) -> bool {
        self.unfit.is_some() || self.surplus.is_some()
    }

    /// Whether the replica must not lead.
    pub(super) fn excludes(&self) -> bool {
        self.unfit.is_some() || (self.surplus.is_some() && !self.rolls_back)
    }

    /// Records that the newest uncommitted change is being undone at commit index `committed`.
    pub(super) fn undoes(&mut self, committed: u64) {
        self.undone_at = self.surplus.is_some().then_some(committed);
    }

    fn reason(&self) -> Option<&str> {
        let surplus = self.surplus.as_ref().map(|it| it.reason.as_str());
        self.unfit.as_deref().or(surplus)
    }
}

/// Loads a snapshot or a delta. Data that fails an assertion counts as damaged.
pub(super) fn load(operation: impl FnOnce() -> Result<(), Damaged>) -> Result<(), Damaged> {
    cmsl_base::thread::contain(operation).unwrap_or_else(|why| Err(Damaged::new(why)))
}

impl Replica {
    pub(crate) fn is_damaged(&self) -> bool {
        self.versions.fit.is_damaged
    }

    /// Whether a state is being loaded in the background.
    pub(crate) fn is_reading(&self) -> bool {
        self.versions.fit.is_reading
    }

    /// Tells a new replica that its files have been copied. With a `divergence`, the state in them is
    /// known to be wrong even if it can be read.
    pub(crate) fn allow_repair(&mut self, divergence: Option<&str>) {
        let fit = &mut self.versions.fit;
        (fit.has_copy, fit.is_damaged) = (true, divergence.is_some());
        fit.unfit = divergence.map(Unreadable::damage);
    }

    /// Stops using a damaged state. Fails if the replica has to be stopped before it is repaired.
    fn await_repair(&mut self, why: Damaged, cx: &mut HostContext<'_>) -> Result<(), Fatal> {
        let (server, fit) = (self.entry.id, &mut self.versions.fit);
        let has_log = self.entry.properties().has_log;
        if server == ServerId::DIRECTORY || !has_log || !(fit.has_copy || self.volatile) {
            return Err(Fatal::DamagedState(server, why));
        }
        fit.unfit = Some(Unreadable::damage(&why.what));
        if !std::mem::replace(&mut fit.is_damaged, true) {
            cx.for_host.push((server, ForHost::Damaged(why.what)));
        }
        Ok(())
    }

    /// Handles the result of loading data that another program may have written.
    pub(super) fn reads(
        &mut self,
        result: Result<(), Damaged>,
        cx: &mut HostContext<'_>,
        inner: &mut VecDeque<InternalInput>,
    ) -> Result<(), Fatal> {
        let why = match result {
            Ok(()) => return Ok(()),
            Err(why) if !why.is_unfit => {
                self.await_repair(why, cx)?;
                self.update_may_serve(inner);
                return Ok(());
            }
            Err(_) if self.is_damaged() => return Ok(()),
            Err(why) => why.what,
        };
        // Refuse to start only if this replica has stored at least one command. Otherwise there is
        // no data that the program could have failed to read.
        if self.reads_stored_data() && !cx.has_run && self.machine.status().voted.0 > 0 {
            let (server, reason) = (self.entry.id, why);
            return Err(Fatal::Unreadable { server, reason });
        }
        if self.versions.fit.unfit.replace(why).is_none() && !self.state.is_loading {
            self.log_unreadable(cx);
        }
        self.update_may_serve(inner);
        Ok(())
    }

    /// Like `reads`, for a snapshot. A readable snapshot replaces any state that was unreadable
    /// before.
    pub(super) fn restores(
        &mut self,
        result: Result<(), Damaged>,
        cx: &mut HostContext<'_>,
        inner: &mut VecDeque<InternalInput>,
    ) -> Result<(), Fatal> {
        let fit = &mut self.versions.fit;
        fit.undone_at = None;
        // The replica's own snapshot repairs nothing.
        if result.is_ok() && !(fit.is_damaged && self.state.is_loading) {
            fit.unfit = None;
            fit.has_copy &= !std::mem::take(&mut fit.is_damaged);
        }
        self.reads(result, cx, inner)
    }

    /// Records whether the state currently has a surplus, and logs changes.
    pub(super) fn note_surplus(
        &mut self,
        service: &dyn Service,
        cx: &mut HostContext<'_>,
        inner: &mut VecDeque<InternalInput>,
    ) {
        let (fit, surplus) = (&mut self.versions.fit, service.surplus());
        let may_return = surplus.is_none() && fit.undone_at == Some(self.state.committed);
        if surplus == fit.surplus || may_return || fit.is_unfit() {
            return;
        }
        let had_surplus = std::mem::replace(&mut fit.surplus, surplus).is_some();
        if fit.surplus.is_none() {
            fit.rolls_back = false;
            // The log up to here may be unreadable for other versions of the program, so replace it
            // with a snapshot.
            inner.push_back(InternalInput::WantSnapshot);
            let (id, class) = (self.entry.id, &self.entry.class);
            let note = format!("{id} ({class}): this program can read the state again");
            cx.effects.push(Effect::Note(note));
        } else if !had_surplus && !self.state.is_loading {
            match self.refuse_surplus(cx) {
                Err(why) => cx.effects.push(Effect::Fail(why)),
                Ok(()) => self.log_unreadable(cx),
            }
        }
        self.update_may_serve(inner);
    }

    /// Completes the loading of the data stored before this start.
    pub(super) fn finish_loading(&mut self, cx: &mut HostContext<'_>) -> Result<(), Fatal> {
        self.refuse_surplus(cx)?;
        self.state.is_loading = false;
        self.log_unreadable(cx);
        Ok(())
    }

    /// Fails if a program that is new to this host finds a surplus in the stored data.
    fn refuse_surplus(&self, cx: &HostContext<'_>) -> Result<(), Fatal> {
        match &self.versions.fit.surplus {
            Some(surplus) if self.reads_stored_data() && !cx.has_run => {
                let (server, reason) = (self.entry.id, surplus.reason.clone());
                Err(Fatal::Unreadable { server, reason })
            }
            Some(_) | None => Ok(()),
        }
    }

    /// Whether commands that were stored before this start remain to be applied. The last ones are
    /// applied only after an election, unless the log already says that they are committed.
    pub(super) fn reads_stored_data(&self) -> bool {
        self.state.is_loading || self.versions.reviews_at.is_some()
    }

    /// Whether the replica has loaded and applied its stored data.
    pub(crate) fn has_read_its_data(&self) -> bool {
        self.is_damaged() || (!self.versions.fit.is_reading && self.versions.reviews_at.is_none())
    }

    fn log_unreadable(&self, cx: &mut HostContext<'_>) {
        let (id, class) = (self.entry.id, &self.entry.class);
        cx.effects.extend(self.versions.fit.reason().filter(|_| !self.is_damaged()).map(|why| {
            Effect::Note(format!(
                "{id} ({class}): another program has changed the state so that this program cannot \
                 read it ({why}). This host still stores the data, but cannot execute calls. Start \
                 that program on this host. If it has only added to the schema, you can instead roll \
                 all hosts back to this program with `kernel rollback`"
            ))
        }));
    }

    /// Responds to a request that must not reach the protocol. Returns whether it did.
    pub(super) fn intercept_request(
        &mut self,
        client: ClientId,
        request: &Request,
        cx: &mut HostContext<'_>,
    ) -> Result<bool, Fatal> {
        let (fit, named) = (&self.versions.fit, self.named(request.id));
        // If the log holds calls, only the version of the program that logs a request can execute
        // it. So accept no request while it is still unknown whether this version can read the
        // state.
        let is_early = fit.is_reading && self.entry.all_execute() && self.machine.status().serves;
        let is_rollback = || Call::decode(&request.call).is_ok_and(|it| it.method() == ROLL_BACK);
        let answers = if is_early {
            let request = named;
            [ToClient::Working { request }, ToClient::Unknown { request }]
        } else if !fit.is_outdated() {
            return Ok(false);
        } else if !fit.is_unfit() && is_rollback() {
            self.versions.fit.rolls_back = true;
            let mut inner = VecDeque::new();
            self.update_may_serve(&mut inner);
            return self.drain(inner, cx).map(|()| false);
        } else {
            let redirect = ToClient::Redirect {
                request: named,
                leader: self.serving_host().filter(|leader| *leader != cx.me),
                hosts: self.entry.hosts.clone(),
                is_untaken: true,
            };
            let (request, why) = (named, Refusal::Unreadable);
            [ToClient::Refused { request, why }, redirect]
        };
        let to = client;
        let answers = answers.map(|message| Effect::ToClient { to, message });
        cx.effects.extend(answers);
        Ok(true)
    }

    /// Returns the reason why this program cannot run the server, for `status`.
    pub(super) fn unreadable(&self) -> Option<Unreadable> {
        let (fit, status) = (&self.versions.fit, self.machine.status());
        let (reason, surplus) = match (&fit.unfit, &fit.surplus) {
            (Some(why), _) => (why.as_str(), None),
            (None, None) if self.entry.is_voted() => return None,
            (None, _) if status.needs_other_build && !self.entry.is_voted() => {
                (Unreadable::OTHER_BUILD, None)
            }
            (None, Some(surplus)) => (surplus.reason.as_str(), Some(&surplus.attributes)),
            (None, None) => return None,
        };
        Some(Unreadable {
            reason: reason.to_owned(),
            surplus: surplus.cloned().unwrap_or_default(),
            stored: status.voted.0,
        })
    }
}

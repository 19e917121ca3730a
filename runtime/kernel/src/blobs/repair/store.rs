//! One host's care of one blob store, in short steps.
//!
//! A *check* compares the host's files with the map. It deletes those that no entry can name, reports those that are
//! missing, and scrubs the stripes that are due. A *repair* pass rebuilds or moves fragments. A stripe is scrubbed and
//! repaired by the first reachable host in its entry.

use super::{Context, Report};
use crate::monitoring::log::Level;
use cmsl_base::clock::Time;
use cmsl_base::identity::ServerId;
use cmsl_client::blob::{
    Census, Code, Command, Failure, HostStates, Name, Page, Query, Reply, Stripe, StripeKey,
    garbage, is_due_for_scrub,
};
use cmsl_client::{BlobError, Client, Connector, Scrubbed};
use cmsl_net::status::Care;
use std::collections::BTreeSet;
use std::ops::Range;
use std::time::Duration;

/// The census is fetched this many times within an epoch's timeout, which is once a second.
const POLLS: u32 = 60;
/// After this many polls without news, the store is *idle*.
const IDLE_AFTER_POLLS: u32 = 20;
/// Like `POLLS`, for an idle store. Its replicas are quiet in between.
const IDLE_POLLS: u32 = 4;
/// After a pass over the map, the next one waits this many times as long as the pass took.
const REST: u32 = 10;
/// Maximum number of stripes that one step repairs.
const REPAIRS_MAX: usize = 16;
/// Maximum number of fragments in one report of damage, or of blobs in one query.
const BATCH: usize = 1024;
/// Time that a host may need after its start to connect to the others.
const CONNECTING: Duration = Duration::from_secs(10);
/// Pause after an error.
const RETRY: Duration = Duration::from_millis(250);

#[derive(Default)]
pub(super) struct Store {
    id: ServerId,
    report: Report,
    census: Option<Census>,
    /// Until this time, a host that seems unreachable may merely not have connected yet.
    connected_at: Time,
    poll_at: Time,
    polls_without_news: u32,
    /// The states of the hosts at the last poll.
    hosts: HostStates,
    has_failed: bool,
    check: Option<Check>,
    /// The start of the last complete check, and the value of `Census::sweeps` at that time.
    checked: (Time, Option<u64>),
    check_after: Time,
    repair: Option<Repair>,
    repair_after: Time,
    /// The pause after the last pass that repaired nothing, and the state of the hosts then.
    fruitless: Option<(Duration, HostStates)>,
}

struct Check {
    /// The files that have not been compared yet, last first.
    files: Vec<Name>,
    from: StripeKey,
    /// The time from the start of the previous check to the start of this one.
    interval: Range<Time>,
    sweeps: u64,
}

struct Repair {
    from: StripeKey,
    started: Time,
    stripes: u64,
}

impl Store {
    pub(super) fn new(id: ServerId, now: Time) -> Self {
        Self {
            id,
            connected_at: now + CONNECTING,
            poll_at: now,
            checked: (now, None),
            check_after: now,
            repair_after: now,
            ..Self::default()
        }
    }

    pub(super) fn report(&self) -> Report {
        self.report.clone()
    }

    pub(super) fn id(&self) -> ServerId {
        self.id
    }

    pub(super) fn has_failed(&self) -> bool {
        self.has_failed
    }

    pub(super) fn is_due(&self, now: Time) -> bool {
        let is_busy = !self.has_failed && (self.check.is_some() || self.repair.is_some());
        is_busy || now >= self.poll_at
    }

    pub(super) fn knows(&self, hosts: &HostStates) -> bool {
        self.hosts == *hosts
    }

    /// Notes that there may be work, so that the store is not idle.
    pub(super) fn alert(&mut self, now: Time) {
        if std::mem::take(&mut self.polls_without_news) >= IDLE_AFTER_POLLS {
            self.poll_at = now;
        }
    }

    /// Does a bounded amount of work. An error only delays it, and `status` shows when the store is unavailable.
    pub(super) fn step(&mut self, connector: &Connector, cx: &mut Context<'_>) {
        self.has_failed = connector
            .with_blobs(|client| self.try_step(client, cx))
            .is_err();
        if self.has_failed {
            self.poll_at = cx.clock.now() + RETRY;
        }
    }

    fn try_step(&mut self, client: &mut Client, cx: &mut Context<'_>) -> Result<(), BlobError> {
        let census = match self.census.clone() {
            Some(census) if cx.clock.now() < self.poll_at => census,
            Some(_) | None => self.poll(client, cx)?,
        };
        let code = Code {
            layout: census.layout,
            coder: cx.coder,
        };
        let (now, (checked, sweeps)) = (cx.clock.now(), self.checked);
        let is_due =
            sweeps != Some(census.sweeps) || now.since(checked) >= code.layout.epoch_timeout;
        if self.check.is_none() && is_due && now >= self.check_after {
            let files = cx
                .keeper
                .list(|store| store == self.id)
                .unwrap_or_else(|error| {
                    let line = format!(
                        "{}: cannot list the fragments of its blobs: {error}",
                        self.id
                    );
                    cx.lines.push((Level::Warning, line));
                    Vec::new()
                });
            self.check = Some(Check {
                files: files.into_iter().rev().collect(),
                from: StripeKey::default(),
                interval: checked..now,
                sweeps: census.sweeps,
            });
        }
        let is_outdated =
            |(_, hosts): &mut (_, HostStates)| hosts != cx.hosts || !census.may_repair(hosts);
        if self.fruitless.take_if(is_outdated).is_some() {
            self.repair_after = now;
        }
        if self.repair.is_none() && now >= self.repair_after && census.may_repair(cx.hosts) {
            let (from, started) = (StripeKey::default(), now);
            self.repair = Some(Repair {
                from,
                started,
                stripes: 0,
            });
        }
        match self.check {
            Some(_) => self.check_page(client, &code, cx),
            None => self.repair_page(client, &code, cx),
        }
    }

    /// Tells the map what this host knows, and fetches the census.
    fn poll(&mut self, client: &mut Client, cx: &Context<'_>) -> Result<Census, BlobError> {
        let damaged = cx.keeper.damaged(self.id);
        self.mark(client, &damaged, cx)?;
        cx.keeper
            .forget_damaged(|name| damaged.binary_search(name).is_ok());
        let Reply::Census(census, is_expiry_due) = client.blob_query(self.id, &Query::Census)?
        else {
            return Err(BlobError::unexpected());
        };
        if is_expiry_due {
            client.blob_command(self.id, &Command::Expire)?;
        }
        let leaving = cx.hosts.leaving.iter().copied();
        for host in leaving
            .clone()
            .filter(|host| !census.draining.contains(host))
        {
            client.blob_command(self.id, &Command::Drain(host))?;
        }
        self.report.drained = leaving.filter(|host| census.is_drained(*host)).collect();
        let mut hosts = cx.hosts.clone();
        if cx.clock.now() < self.connected_at {
            hosts
                .reachable
                .extend(census.holders().difference(&hosts.lost));
        }
        let awaits =
            || census.has_repair_for(cx.me, &hosts) && cx.keeper.has_room().unwrap_or(false);
        if self.report.care == Care::Rebuilding && !awaits() {
            self.report.care = Care::Done;
        }
        self.schedule_poll(&census, cx);
        Ok(self.census.insert(*census).clone())
    }

    fn schedule_poll(&mut self, census: &Census, cx: &Context<'_>) {
        let has_news = self.census.as_ref() != Some(census)
            || !self.knows(cx.hosts)
            || self.report.care != Care::Done
            || !cx.hosts.leaving.is_empty()
            || census.may_repair(cx.hosts);
        self.polls_without_news = if has_news {
            0
        } else {
            self.polls_without_news.saturating_add(1)
        };
        self.hosts.clone_from(cx.hosts);
        let (now, timeout) = (cx.clock.now(), census.layout.epoch_timeout);
        self.poll_at = now + timeout / POLLS;
        if self.polls_without_news >= IDLE_AFTER_POLLS {
            // All hosts poll at the same moments, so that the store wakes once for all of them.
            let period = timeout / IDLE_POLLS;
            let phase = now.since(Time::ZERO).as_nanos() % period.as_nanos().max(1);
            self.poll_at = now + period.saturating_sub(Duration::from_nanos(phase as u64));
        }
    }

    /// Reports fragments of this host as damaged. The map ignores those that it no longer names.
    fn mark(&self, client: &mut Client, names: &[Name], cx: &Context<'_>) -> Result<(), BlobError> {
        for names in names.chunks(BATCH) {
            client.blob_command(self.id, &Command::Damaged(cx.me, names.to_vec()))?;
        }
        Ok(())
    }

    fn check_page(
        &mut self,
        client: &mut Client,
        code: &Code,
        cx: &mut Context<'_>,
    ) -> Result<(), BlobError> {
        let Some(check) = &self.check else {
            return Ok(());
        };
        let page = client.blob_page(self.id, Some(cx.me), check.from)?;
        let later = check
            .files
            .partition_point(|file| page.next.is_some_and(|next| file.key >= next));
        let files = Vec::from_iter(check.files.iter().skip(later).rev().copied());
        self.sweep(client, &files, &page, cx)?;
        let named = page.stripes.iter().flat_map(|stripe| {
            let own = |(host, name): &(_, Name)| {
                stripe.entry.fragment(name.index).holder() == Some(cx.me) && *host == cx.me
            };
            stripe.stored(self.id).filter(own).map(|(_, name)| name)
        });
        // A file that is not in the list may have been written since.
        let missing =
            named.filter(|name| files.binary_search(name).is_err() && cx.keeper.lacks(*name));
        self.mark(client, &Vec::from_iter(missing), cx)?;
        for stripe in &page.stripes {
            if self.is_responsible(stripe, cx)
                && is_due_for_scrub(&code.layout, stripe.key, &check.interval)
            {
                self.scrub(client, code, stripe, cx)?;
            }
        }
        let (started, sweeps, now) = (check.interval.end, check.sweeps, cx.clock.now());
        self.check = self.check.take().zip(page.next).map(|(mut check, from)| {
            check.files.truncate(later);
            Check { from, ..check }
        });
        if self.check.is_none() {
            self.checked = (started, Some(sweeps));
            self.check_after =
                now + (now.since(started) * REST).min(code.layout.epoch_timeout * REST);
            if self.report.care == Care::Checking {
                (self.report.care, self.poll_at) = (Care::Rebuilding, now);
            }
        }
        Ok(())
    }

    /// Deletes those of the files in a page's range that no entry can name.
    fn sweep(
        &self,
        client: &mut Client,
        files: &[Name],
        page: &Page,
        cx: &Context<'_>,
    ) -> Result<(), BlobError> {
        let (dead, open) = garbage(files, cx.me, page);
        cx.keeper.delete(&dead);
        for files in open.chunks(BATCH) {
            let blobs = BTreeSet::from_iter(files.iter().map(|file| file.key.blob));
            let query = Query::Removed(blobs.into_iter().collect());
            if let Reply::Numbers(removed) = client.blob_query(self.id, &query)? {
                let dead = files.iter().filter(|file| removed.contains(&file.key.blob));
                cx.keeper.delete(&Vec::from_iter(dead.copied()));
            }
        }
        Ok(())
    }

    fn scrub(
        &self,
        client: &mut Client,
        code: &Code,
        stripe: &Stripe,
        cx: &mut Context<'_>,
    ) -> Result<(), BlobError> {
        let found = match client.scrub_stripe(self.id, code, stripe)? {
            Scrubbed::Intact | Scrubbed::Incomplete | Scrubbed::Unreadable => return Ok(()),
            Scrubbed::Damaged(_) => "has a damaged fragment, which will be rebuilt",
            Scrubbed::Inconsistent => {
                "has fragments that contradict each other; write it again, or restore a backup"
            }
        };
        let StripeKey { blob, stripe } = stripe.key;
        let line = format!("{}: stripe {stripe} of blob {blob} {found}", self.id);
        cx.lines.push((Level::Warning, line));
        Ok(())
    }

    fn repair_page(
        &mut self,
        client: &mut Client,
        code: &Code,
        cx: &mut Context<'_>,
    ) -> Result<(), BlobError> {
        let Some(from) = self.repair.as_ref().map(|repair| repair.from) else {
            return Ok(());
        };
        let page = client.blob_page(self.id, Some(cx.me), from)?;
        let is_due =
            |it: &&Stripe| self.is_responsible(it, cx) && !cx.hosts.repairs(&it.entry).is_empty();
        let (mut due, mut repaired) = (page.stripes.iter().filter(is_due), 0);
        for stripe in due.by_ref().take(REPAIRS_MAX) {
            match client.repair_stripe(self.id, code, stripe, cx.hosts) {
                Ok(is_repaired) => repaired += u64::from(is_repaired),
                Err(BlobError::Failed(Failure::Missing(_))) => {}
                Err(error) => return Err(error),
            }
        }
        let next = due.next().map(|stripe| stripe.key).or(page.next);
        let Some(Repair {
            started, stripes, ..
        }) = self.repair.take()
        else {
            return Ok(());
        };
        let (stripes, now) = (stripes + repaired, cx.clock.now());
        self.repair = next.map(|from| Repair {
            from,
            started,
            stripes,
        });
        if next.is_none() && stripes > 0 {
            self.fruitless = None;
            cx.lines.push((
                Level::Info,
                format!(
                    "{}: rebuilt or moved fragments of {stripes} stripes",
                    self.id
                ),
            ));
        } else if next.is_none() {
            // A stripe that is beyond repair must not keep the hosts busy.
            let pause = self.fruitless.take().map_or(RETRY, |(pause, _)| pause * 2);
            let pause = pause
                .max(now.since(started) * REST)
                .min(code.layout.epoch_timeout);
            (self.repair_after, self.fruitless) = (now + pause, Some((pause, cx.hosts.clone())));
        }
        Ok(())
    }

    fn is_responsible(&self, stripe: &Stripe, cx: &Context<'_>) -> bool {
        let mut hosts = stripe.stored(self.id).map(|(host, _)| host);
        hosts.find(|host| cx.hosts.reachable.contains(host)) == Some(cx.me)
    }
}

//! A host's side of a [backup of one instant](crate::capture): the pause, and the images that await their
//! download.
//!
//! One command at a time can pause the host. The pause ends when the command disconnects, and at a time
//! limit. Images outlive their replicas, so moves, deletions and elections do not disturb a download.

use super::Host;
use crate::capture::{Answer, SILENCE_MAX, Step};
use crate::effect::{Effect, to_client};
use crate::fatal::Fatal;
use crate::replica::{BackgroundTask, ClientId, Image, Pause, Replica};
use cmsl_base::clock::Time;
use cmsl_base::identity::ServerId;
use cmsl_base::sorted::SortedMap;
use cmsl_base::wire::Wire;
use cmsl_client::message::ToClient;
use std::time::Duration;

/// Time limit of a reservation that delays no call yet.
const RESERVATION_MAX: Duration = Duration::from_secs(10);
/// Time limits of the two phases of a pause.
const DRAIN_MAX: Duration = Duration::from_secs(2);
const HOLD_MAX: Duration = Duration::from_secs(1);
/// After a pause, the host refuses the next for this many times as long. Read-only keys can pause it too.
const REST_FACTOR: u32 = 3;
/// Maximum number of commands that have images.
const DOWNLOADS_MAX: usize = 4;

#[derive(Default)]
pub(super) struct Backups {
    reservation: Option<Reservation>,
    rests_until: Time,
    downloads: SortedMap<ClientId, Download>,
}

#[derive(Clone, Copy)]
struct Reservation {
    client: ClientId,
    pause: Pause,
    paused_since: Option<Time>,
    expires: Time,
}

struct Download {
    images: SortedMap<ServerId, Image>,
    expires: Time,
}

impl Backups {
    pub fn pause(&self) -> Pause {
        self.reservation.map_or(Pause::None, |it| it.pause)
    }

    /// Lets everything of a disconnected client expire at the next tick.
    pub fn forget(&mut self, client: ClientId) {
        if let Some(reservation) = self.reservation.as_mut().filter(|it| it.client == client) {
            reservation.expires = Time::ZERO;
        }
        if let Some(download) = self.downloads.get_mut(&client) {
            download.expires = Time::ZERO;
        }
    }

    fn reserve(&mut self, client: ClientId, now: Time) -> Answer {
        if self.reservation.is_some()
            || now < self.rests_until
            || self.downloads.len() >= DOWNLOADS_MAX
        {
            return Answer::Pending;
        }
        self.reservation = Some(Reservation {
            client,
            pause: Pause::None,
            paused_since: None,
            expires: now + RESERVATION_MAX,
        });
        Answer::Done
    }

    fn enter(&mut self, pause: Pause, limit: Duration, now: Time) {
        if let Some(reservation) = self.reservation.as_mut().filter(|it| it.pause != pause) {
            (reservation.pause, reservation.expires) = (pause, now + limit);
            reservation.paused_since.get_or_insert(now);
        }
    }
}

impl Download {
    fn keep(&mut self, servers: &[ServerId], effects: &mut Vec<Effect>) -> Answer {
        let all = std::mem::take(&mut self.images).into_iter();
        let (kept, dropped) = all.partition(|(id, _)| servers.binary_search(id).is_ok());
        self.images = kept;
        effects.push(BackgroundTask::drop(ServerId::DIRECTORY, dropped));
        Answer::Done
    }

    fn fetch(
        &mut self,
        server: ServerId,
        offset: u64,
        now: Time,
        effects: &mut Vec<Effect>,
    ) -> Answer {
        let Some(mut image) = self.images.remove(&server) else {
            return Answer::Refused;
        };
        let answer = image.fetch(server, offset, now, effects);
        if matches!(&answer, Answer::Piece(it) if it.offset + it.piece.len() as u64 == it.total) {
            effects.push(BackgroundTask::drop(server, image));
        } else {
            self.images.insert(server, image);
        }
        answer
    }
}

impl Host {
    pub(super) fn step_backup(
        &mut self,
        client: ClientId,
        step: &[u8],
        now: Time,
        effects: &mut Vec<Effect>,
    ) -> Result<(), Fatal> {
        let Ok(step) = Step::from_bytes(step) else {
            effects.push(Effect::DropClient(client));
            return Ok(());
        };
        let own = self.backups.reservation.filter(|it| it.client == client);
        let mut download = self.backups.downloads.get_mut(&client);
        if let Some(download) = &mut download {
            download.expires = now + SILENCE_MAX;
        }
        let answer = match (step, own.map(|it| it.pause), download) {
            (Step::Reserve, None, None) => self.backups.reserve(client, now),
            (Step::Drain, Some(Pause::None | Pause::Draining), _) => self.drain_for_backup(now),
            (Step::Hold, Some(Pause::Draining), _) => {
                self.backups.enter(Pause::Holding, HOLD_MAX, now);
                self.replicas.values_mut().for_each(Replica::begin_hold);
                Answer::Done
            }
            (Step::Capture, Some(Pause::Holding), None) => self.capture(client, now, effects)?,
            (Step::Release, Some(_), _) => {
                self.end_pause(now, effects)?;
                Answer::Done
            }
            (Step::Keep(servers), _, Some(download)) => download.keep(&servers, effects),
            (Step::Fetch { server, offset }, _, Some(download)) => {
                download.fetch(server, offset, now, effects)
            }
            _ => Answer::Refused,
        };
        effects.push(to_client(client, ToClient::Capture(answer.to_bytes())));
        Ok(())
    }

    fn drain_for_backup(&mut self, now: Time) -> Answer {
        self.backups.enter(Pause::Draining, DRAIN_MAX, now);
        let is_drained = self.replicas.opening().is_empty()
            && self.replicas.values().all(|it| it.is_drained(now));
        if is_drained {
            Answer::Done
        } else {
            Answer::Pending
        }
    }

    fn capture(
        &mut self,
        client: ClientId,
        now: Time,
        effects: &mut Vec<Effect>,
    ) -> Result<Answer, Fatal> {
        let (mut reports, mut images) = (Vec::new(), SortedMap::new());
        let included = self.replicas.values().filter(|it| it.is_backed_up());
        for server in Vec::from_iter(included.map(|it| it.entry.id)) {
            self.visit(server, now, effects, |replica, _| {
                let (report, image) = replica.capture(now);
                reports.push(report);
                images.extend(image.map(|it| (server, it)));
                Ok(())
            })?;
        }
        let expires = now + SILENCE_MAX;
        self.backups
            .downloads
            .insert(client, Download { images, expires });
        let lost = self
            .replicas
            .values()
            .filter_map(|it| it.lost_work(now, |id| self.is_isolated(id)));
        Ok(Answer::Reports(reports, lost.collect()))
    }

    /// Whether a server is in no backup, and cannot change one that is.
    fn is_isolated(&self, server: ServerId) -> bool {
        let entry = self.shared().committed.entry(server).cloned();
        entry.is_some_and(|entry| {
            let mut classes = self.options.classes.iter();
            !entry.durable && classes.any(|it| it.is_called(&entry.class) && !it.calls_servers)
        })
    }

    fn end_pause(&mut self, now: Time, effects: &mut Vec<Effect>) -> Result<(), Fatal> {
        let Some(since) = self
            .backups
            .reservation
            .take()
            .and_then(|it| it.paused_since)
        else {
            return Ok(());
        };
        self.backups.rests_until = now + now.since(since).min(DRAIN_MAX + HOLD_MAX) * REST_FACTOR;
        let delayed = self.replicas.values().filter(|it| it.has_delayed_inputs());
        for server in Vec::from_iter(delayed.map(|it| it.entry.id)) {
            self.with_replica(server, now, effects, Replica::end_pause)?;
        }
        Ok(())
    }

    /// Ends the pause and drops the images of commands that are gone or too slow.
    pub(super) fn expire_backups(
        &mut self,
        now: Time,
        effects: &mut Vec<Effect>,
    ) -> Result<(), Fatal> {
        for expired in self.backups.downloads.extract(&|it| it.expires <= now) {
            effects.push(BackgroundTask::drop(ServerId::DIRECTORY, expired));
        }
        if self.backups.reservation.is_some_and(|it| it.expires <= now) {
            self.end_pause(now, effects)?;
        }
        Ok(())
    }
}

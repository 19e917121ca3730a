//! The command's side of one attempt to [capture an instant](crate::capture), and the download of its images.
//!
//! Invariant: a host's reports count only if it has answered every step in time. The command disconnects
//! from any other host, which ends its pause.

use super::hosts::{AGAIN, Hosts, NAME, PATIENCE};
use super::{Failed, Sink};
use crate::admin::link::{ANSWER, Link};
use crate::capture::{Answer, LostWork, Report, SILENCE_MAX, Step};
use cmsl_base::clock::Time;
use cmsl_base::identity::{HostId, ServerId};
use cmsl_base::sorted::SortedMap;
use cmsl_base::wire::Wire;
use cmsl_client::message::{ToClient, ToKernel};
use cmsl_client::world::{self, Clock};
use std::time::Duration;

/// Time that a host gets to answer while nothing is paused.
const GREETING: Duration = Duration::from_secs(2);
/// Time to read an answer that has arrived while the command waited for another host.
const READING: Duration = Duration::from_millis(20);
const DRAIN_POLL: Duration = Duration::from_millis(1);

pub(super) struct Instant {
    links: SortedMap<HostId, Link>,
    /// For each server, the host with a current image, and its report.
    images: SortedMap<ServerId, (HostId, Report)>,
    pub lost_work: Vec<LostWork>,
    round_trip: Duration,
    clock: Clock,
    /// The time of the last `Keep`.
    kept: Time,
    /// Whether a download has failed because of its host.
    pub is_lost: bool,
}

fn receive(link: &mut Link, timeout: Duration) -> Option<Answer> {
    let answer = link.wait(timeout, |message| match message {
        ToClient::Capture(answer) => Some(answer),
        _ => None,
    });
    Answer::from_bytes(&answer.ok()?).ok()
}

fn ask(link: &mut Link, step: &Step, timeout: Duration) -> Option<Answer> {
    link.send(&ToKernel::Capture(step.to_bytes())).ok()?;
    receive(link, timeout)
}

impl Instant {
    /// Reserves the hosts that respond. It takes them in order, so that concurrent backups take turns.
    pub fn reserve(hosts: &Hosts<'_>) -> Result<Self, Failed> {
        let mut links = SortedMap::new();
        for host in &hosts.hosts {
            let link = Link::open(host.into(), &hosts.access, NAME).ok();
            links.extend(
                link.filter(|it| it.cluster() == hosts.cluster)
                    .map(|it| (host.id, it)),
            );
        }
        let clock = Clock::here();
        let (began, images) = (clock.now(), SortedMap::new());
        let mut instant = Self {
            links: SortedMap::new(),
            images,
            lost_work: Vec::new(),
            round_trip: Duration::ZERO,
            clock,
            kept: began,
            is_lost: false,
        };
        for (host, mut link) in links {
            let (asked, answer) = loop {
                let asked = instant.clock.now();
                match ask(&mut link, &Step::Reserve, GREETING) {
                    Some(Answer::Pending) if asked.since(began) < PATIENCE => world::sleep(AGAIN),
                    Some(Answer::Pending) => {
                        return Err(Failed::new(
                            "the hosts are busy with other backups; try again later",
                        ));
                    }
                    answer => break (asked, answer),
                }
            };
            if answer == Some(Answer::Done) {
                instant.round_trip = instant.round_trip.max(instant.clock.now().since(asked));
                instant.links.insert(host, link);
            }
        }
        Ok(instant)
    }

    /// Pauses the hosts and takes the images. `patience` limits the wait for running methods, and for each answer.
    pub fn capture(&mut self, patience: Duration) {
        let (deadline, timeout) = (self.clock.now() + patience, patience + self.round_trip);
        let is_pending = |(_, answer): &(HostId, Answer)| *answer == Answer::Pending;
        while self
            .ask_all(|_| Step::Drain, timeout)
            .iter()
            .any(is_pending)
            && self.clock.now() < deadline
        {
            world::sleep(DRAIN_POLL);
        }
        self.ask_all(|_| Step::Hold, timeout);
        let answers = self.ask_all(|_| Step::Capture, timeout);
        self.ask_all(|_| Step::Release, GREETING);
        let mut servers = SortedMap::<ServerId, Vec<(HostId, Report)>>::new();
        for (host, answer) in answers {
            if let Answer::Reports(reports, lost) = answer
                && self.links.contains_key(&host)
            {
                for work in lost {
                    if self.lost_work.iter().all(|it| it.title != work.title) {
                        self.lost_work.push(work);
                    }
                }
                for report in reports {
                    servers
                        .entry(report.server)
                        .or_default()
                        .push((host, report));
                }
            }
        }
        let chosen = servers
            .iter()
            .filter_map(|(id, reports)| Some((*id, choose(reports)?)));
        self.images = chosen.collect();
    }

    /// Sends each host a step, and then waits for all answers.
    fn ask_all(
        &mut self,
        step: impl Fn(HostId) -> Step,
        timeout: Duration,
    ) -> Vec<(HostId, Answer)> {
        self.links.retain(|host, link| {
            link.send(&ToKernel::Capture(step(*host).to_bytes()))
                .is_ok()
        });
        let (deadline, mut answers) = (self.clock.now() + timeout, Vec::new());
        self.links.retain(|host, link| {
            match receive(link, deadline.since(self.clock.now()).max(READING)) {
                None | Some(Answer::Refused) => false,
                Some(answer) => {
                    answers.push((*host, answer));
                    true
                }
            }
        });
        answers
    }

    /// Returns the report of a server that has an image.
    pub fn report(&self, server: ServerId) -> Option<&Report> {
        self.images.get(&server).map(|(_, report)| report)
    }

    /// Lets the hosts drop all images that will not be downloaded.
    pub fn keep(&mut self, is_wanted: impl Fn(ServerId) -> bool) {
        let mut images = std::mem::take(&mut self.images);
        images.retain(|server, _| is_wanted(*server));
        let step = |host| {
            let own = images.iter().filter(|(_, (holder, _))| *holder == host);
            Step::Keep(own.map(|(server, _)| *server).collect())
        };
        self.ask_all(step, ANSWER);
        (self.images, self.kept) = (images, self.clock.now());
    }

    /// Keeps the images from expiring during a long download.
    pub fn keep_alive(&mut self) {
        if self.clock.now().since(self.kept) > SILENCE_MAX / 8 {
            self.keep(|_| true);
        }
    }

    /// Downloads the image of a server. Calls `waiting` while the host prepares it.
    pub fn copy(
        &mut self,
        server: ServerId,
        sink: &mut impl Sink,
        waiting: &mut dyn FnMut() -> Result<(), Failed>,
    ) -> Result<(), Failed> {
        let (mut offset, mut pause) = (0, AGAIN / 256);
        loop {
            self.keep_alive();
            let link = self
                .images
                .get(&server)
                .and_then(|(host, _)| self.links.get_mut(host));
            match link.and_then(|link| ask(link, &Step::Fetch { server, offset }, ANSWER)) {
                Some(Answer::Pending) => {
                    waiting()?;
                    world::sleep(pause);
                    pause = AGAIN.min(pause * 2);
                }
                Some(Answer::Piece(piece)) if piece.offset == offset && !piece.piece.is_empty() => {
                    if offset == 0 {
                        sink.begin(server, piece.total)?;
                    }
                    sink.append(&piece.piece)?;
                    offset += piece.piece.len() as u64;
                    if offset >= piece.total {
                        return Ok(());
                    }
                }
                _ => {
                    self.is_lost = true;
                    return Err(Failed::new(format_args!(
                        "the host with the copy of {server} was lost during the backup; try again"
                    )));
                }
            }
        }
    }
}

/// Returns the best image among the replicas of a server that are current.
fn choose(reports: &[(HostId, Report)]) -> Option<(HostId, Report)> {
    let positions = Vec::from_iter(reports.iter().filter_map(|(_, it)| it.position.as_ref()));
    let current = reports.iter().filter(|(_, report)| {
        report.has_image
            && report
                .position
                .as_ref()
                .is_some_and(|it| it.is_current(&positions))
    });
    let (host, mut report) = current
        .min_by_key(|(_, it)| it.open_method.is_some())?
        .clone();
    // A former leader still sends the calls of its methods.
    report.has_invocations = reports.iter().any(|(_, it)| it.has_invocations);
    Some((host, report))
}

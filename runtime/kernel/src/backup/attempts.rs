//! Repeats the capture of an instant until it has every selected server, or further attempts seem useless.

use super::blobs::Pin;
use super::hosts::{AGAIN, Hosts};
use super::instant::Instant;
use super::manifest::{MANIFEST, Manifest};
use super::selection::title;
use super::{Failed, Selection, Sink};
use crate::directory::Entry;
use cmsl_base::identity::ServerId;
use cmsl_base::sorted::SortedMap;
use cmsl_base::wire::Wire;
use cmsl_client::blob::{Coder, Layout};
use cmsl_client::{Connector, world};
use std::collections::BTreeSet;
use std::time::Duration;

const ATTEMPTS_MAX: u32 = 8;
/// The first attempt waits this long for running methods and for slow hosts.
const FIRST_PATIENCE: Duration = Duration::from_millis(250);
/// The number of times that the patience doubles, and that unfinished work causes another attempt.
const DOUBLINGS_MAX: u32 = 2;

/// An instant whose images are ready for their download.
pub(super) struct Captured<'a> {
    pub instant: Instant,
    directory: Vec<u8>,
    /// Opened before the instant, so that the hosts keep the fragments that the images name.
    pins: SortedMap<ServerId, (Pin<'a>, Layout)>,
}

impl<'a> Captured<'a> {
    /// Returns `None` if not even the directory could be captured. Updates the selected servers of `hosts`.
    pub fn take(
        hosts: &mut Hosts<'_>,
        selection: &Selection,
        connector: &'a Connector,
    ) -> Result<Option<Self>, Failed> {
        let (mut attempts, mut unfinished) = (0, 0);
        loop {
            let patience = FIRST_PATIENCE * (1 << attempts.min(DOUBLINGS_MAX));
            let captured = Self::attempt(hosts, selection, connector, patience)?;
            let (missing, is_unfinished) = match &captured {
                None => (Some(ServerId::DIRECTORY), false),
                Some(captured) => {
                    let missing = hosts.selected.iter().find(|it| captured.lacks(it));
                    (
                        missing.map(|it| it.id),
                        hosts.selected.iter().any(|it| captured.is_unfinished(it))
                            || captured.instant.lost_work.iter().any(|it| !it.is_stuck),
                    )
                }
            };
            let partial = captured
                .as_ref()
                .filter(|_| *selection != Selection::default());
            let omission = partial.and_then(|it| it.omitted_home(hosts));
            attempts += 1;
            unfinished += u32::from(is_unfinished && missing.is_none());
            let can_improve = missing.is_some()
                || omission.is_some()
                || (is_unfinished && unfinished <= DOUBLINGS_MAX);
            if !can_improve || attempts == ATTEMPTS_MAX {
                return omission.map_or(Ok(captured), Err);
            }
            drop(captured);
            if let Some(server) = missing {
                world::sleep(AGAIN * (1 << (attempts - 1)));
                hosts.refresh();
                hosts.await_server(server)?;
            }
        }
    }

    fn attempt(
        hosts: &mut Hosts<'_>,
        selection: &Selection,
        connector: &'a Connector,
        patience: Duration,
    ) -> Result<Option<Self>, Failed> {
        let (mut instant, mut pins) = (Instant::reserve(hosts)?, SortedMap::new());
        for entry in hosts.selected.clone() {
            let Some(layout) = entry.layout() else {
                continue;
            };
            match Pin::open(connector, entry.id) {
                Err(_) if hosts.is_deleted(entry.id)? => {}
                pin => drop(pins.insert(entry.id, (pin?, layout))),
            }
        }
        instant.capture(patience);
        let mut directory = Vec::new();
        let copied = instant.copy(
            ServerId::DIRECTORY,
            &mut directory,
            &mut hosts.time_limit(ServerId::DIRECTORY),
        );
        if instant.is_lost {
            return Ok(None);
        }
        copied?;
        hosts.select(&directory, selection)?;
        let usable = hosts
            .selected
            .iter()
            .filter(|it| it.layout().is_none() || pins.contains_key(&it.id));
        let usable = BTreeSet::from_iter(usable.map(|it| it.id));
        instant.keep(|server| usable.contains(&server));
        pins.retain(|store, _| instant.report(*store).is_some());
        Ok(Some(Self {
            instant,
            directory,
            pins,
        }))
    }

    fn lacks(&self, entry: &Entry) -> bool {
        entry.durable && entry.properties().has_log && self.instant.report(entry.id).is_none()
    }

    /// Returns an error if a server has a lock whose home is left out. Its block could never be finished.
    fn omitted_home(&self, hosts: &Hosts<'_>) -> Option<Failed> {
        let selected = BTreeSet::from_iter(hosts.selected.iter().map(|it| it.id));
        hosts.selected.iter().find_map(|entry| {
            let mut homes = self.instant.report(entry.id)?.homes.iter();
            let home = homes.find(|it| !selected.contains(it))?;
            Some(Failed::new(format_args!(
                "no backup was written, because {} takes part in atomic blocks of {home}, which the backup \
                 leaves out. Include that server or, if it is lost for good, run `kernel decide` first",
                title(entry)
            )))
        })
    }

    /// Whether the image lacks invoked calls, or needs the same program only because a method was a bit slow.
    fn is_unfinished(&self, entry: &Entry) -> bool {
        self.instant.report(entry.id).is_some_and(|it| {
            it.has_invocations
                || (entry.all_execute() && it.open_method.is_some() && it.stuck_method.is_none())
        })
    }

    pub fn manifest(&self, hosts: &Hosts<'_>) -> Manifest {
        Manifest::of(
            hosts
                .selected
                .iter()
                .map(|it| (&**it, self.instant.report(it.id))),
            &self.instant.lost_work,
        )
    }

    /// Writes the manifest, the directory and all images. Blob stores come first, to end their pins early.
    pub fn copy(
        &mut self,
        hosts: &Hosts<'_>,
        coder: Option<&'static Coder>,
        sink: &mut impl Sink,
    ) -> Result<(), Failed> {
        sink.put(MANIFEST, &self.manifest(hosts).to_bytes())?;
        sink.put(ServerId::DIRECTORY, &self.directory)?;
        while let Some((store, (pin, _))) = self.pins.pop_first() {
            let mut part = Vec::new();
            self.instant
                .copy(store, &mut part, &mut hosts.time_limit(store))?;
            sink.put(store, &part)?;
            pin.copy(&part.into(), coder, sink, &mut || {
                self.instant.keep_alive();
                for (pin, layout) in self.pins.values_mut() {
                    // If the pin has expired, the copy of its store fails.
                    let _ = pin.renew_if_due(*layout);
                }
            })?;
        }
        for entry in &hosts.selected {
            if entry.layout().is_none() && self.instant.report(entry.id).is_some() {
                self.instant
                    .copy(entry.id, sink, &mut hosts.time_limit(entry.id))?;
            }
        }
        Ok(())
    }
}

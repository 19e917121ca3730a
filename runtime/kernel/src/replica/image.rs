//! The state of a replica at the instant of a backup. It shares memory with the live state, is encoded when
//! the command asks for it, and is never written to the host's disk.
//!
//! A running method has the service, so the state is frozen when that method ends. If that takes too long,
//! the image is made from the latest snapshot and the log instead.

use super::backup::BackupDownload;
use super::work::Work;
use super::{BackgroundTask, Replica};
use crate::capture::{Answer, STUCK_AFTER};
use crate::effect::Effect;
use cmsl_base::clock::Time;
use cmsl_base::identity::ServerId;
use cmsl_base::wire::Part;
use cmsl_object::{Frozen, Service};
use cmsl_protocol::{Capture, LogCapture};
use std::sync::mpsc::{Receiver, SyncSender, TryRecvError, sync_channel};

pub(crate) struct Image(Stage);

enum Stage {
    Captured(Sources),
    Encoding(Receiver<Vec<Part>>),
    Encoded(BackupDownload),
}

struct Sources {
    capture: Capture,
    frozen: Receiver<Frozen>,
    log: Option<LogCapture>,
    /// The time after which the log replaces a state that is still not frozen.
    deadline: Time,
}

impl Sources {
    fn encoder(
        &mut self,
        now: Time,
    ) -> Result<Box<dyn FnOnce() -> Vec<Part> + Send>, TryRecvError> {
        match self.frozen.try_recv() {
            Ok(frozen) => {
                let encode = self
                    .capture
                    .encode
                    .take()
                    .ok_or(TryRecvError::Disconnected)?;
                Ok(Box::new(move || encode(frozen().into())))
            }
            Err(TryRecvError::Empty) if now < self.deadline => Err(TryRecvError::Empty),
            Err(why) => self.log.take().ok_or(why),
        }
    }
}

impl Image {
    /// Returns the piece at `offset`, once the image is encoded.
    pub fn fetch(
        &mut self,
        server: ServerId,
        offset: u64,
        now: Time,
        effects: &mut Vec<Effect>,
    ) -> Answer {
        loop {
            let next = match &mut self.0 {
                Stage::Captured(sources) => sources.encoder(now).map(|encode| {
                    let (sender, parts) = sync_channel(1);
                    let task = Box::new(move || drop(sender.try_send(encode())));
                    effects.push(BackgroundTask::encode(server, task));
                    Stage::Encoding(parts)
                }),
                Stage::Encoding(parts) => parts
                    .try_recv()
                    .map(|it| Stage::Encoded(BackupDownload::new(0, it, now))),
                Stage::Encoded(download) => return Answer::Piece(download.piece(offset, now)),
            };
            match next {
                Ok(stage) => self.0 = stage,
                Err(TryRecvError::Empty) => return Answer::Pending,
                Err(TryRecvError::Disconnected) => return Answer::Refused,
            }
        }
    }
}

impl Replica {
    pub(super) fn image(&mut self, capture: Capture, now: Time) -> Option<Image> {
        if !self.has_whole_state() {
            return None;
        }
        let (sender, frozen) = sync_channel(1);
        let log = match &self.state.service {
            _ if capture.encode.is_none() => Some(self.machine.capture_log()?),
            Some(service) => {
                assert!(
                    self.state.work.is_empty(),
                    "an idle service has every committed command"
                );
                self.freeze_for(&sender, service.as_ref());
                None
            }
            None => {
                self.state.work.push_back(Work::Freeze(sender));
                // The command must read the map of a blob store, whose methods are all short.
                let may_be_stuck = self.entry.layout().is_none();
                may_be_stuck.then(|| self.machine.capture_log()).flatten()
            }
        };
        let deadline = now + STUCK_AFTER;
        Some(Image(Stage::Captured(Sources {
            capture,
            frozen,
            log,
            deadline,
        })))
    }

    pub(super) fn freeze_for(&self, image: &SyncSender<Frozen>, service: &dyn Service) {
        if self.has_whole_state() {
            // The backup may have ended.
            let _ = image.try_send(service.freeze());
        }
    }

    fn has_whole_state(&self) -> bool {
        !self.versions.is_outdated() && !self.is_damaged()
    }
}

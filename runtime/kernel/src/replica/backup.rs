//! Serving the copy of a single server: sends a client, in chunks, a snapshot that covers everything
//! committed at the time of its request.

use super::{ClientId, HostContext, Replica};
use crate::fatal::Fatal;
use cmsl_base::clock::Time;
use cmsl_base::identity::ServerId;
use cmsl_base::sorted::SortedMap;
use cmsl_base::wire::{Part, piece_bytes, piece_of};
use cmsl_client::message::BackupPiece;
use cmsl_protocol::{Input, LogIndex};

/// Maximum size of a chunk.
const PIECE_BYTES_MAX: usize = 1 << 20;

/// The state of the backups that a replica serves.
#[derive(Default)]
pub(super) struct Backups {
    /// Whether a snapshot has been taken since this process started.
    pub has_snapshot: bool,
    downloads: SortedMap<ClientId, BackupDownload>,
}

impl Backups {
    pub fn forget(&mut self, client: ClientId) {
        self.downloads.remove(&client);
    }

    /// Returns the chunk at `offset`, and keeps the download if more chunks follow.
    fn send(
        &mut self,
        to: ClientId,
        mut download: BackupDownload,
        offset: u64,
        now: Time,
    ) -> BackupPiece {
        let piece = download.piece(offset, now);
        if piece.offset + (piece.piece.len() as u64) < piece.total {
            self.downloads.insert(to, download);
        }
        piece
    }
}

/// A snapshot that a client is downloading. It is kept until the client has received the last chunk
/// or disconnects.
pub(super) struct BackupDownload {
    number: u64,
    parts: Vec<Part>,
    /// Time of the client's last request.
    asked: Time,
}

impl BackupDownload {
    pub fn new(number: u64, parts: Vec<Part>, asked: Time) -> Self {
        Self {
            number,
            parts,
            asked,
        }
    }

    pub fn piece(&mut self, offset: u64, now: Time) -> BackupPiece {
        let pause = now.since(std::mem::replace(&mut self.asked, now));
        let total: usize = self.parts.iter().map(|part| part.len()).sum();
        let begin = usize::try_from(offset).unwrap_or(total).min(total);
        let end = begin
            .saturating_add(piece_bytes(pause, PIECE_BYTES_MAX))
            .min(total);
        BackupPiece {
            number: self.number,
            total: total as u64,
            offset: begin as u64,
            piece: piece_of(&self.parts, begin..end),
        }
    }
}

impl Replica {
    /// Returns the chunk at `offset` of the snapshot with log index `number`.
    ///
    /// For the first chunk, a `number` of 0 begins a backup. The chunk is empty until the protocol has
    /// confirmed a log index and a snapshot has reached it, and the client then asks again with the
    /// chunk's number. Returns `None` if this replica may lack answered calls.
    pub(crate) fn backup(
        &mut self,
        client: ClientId,
        number: u64,
        offset: u64,
        cx: &mut HostContext<'_>,
    ) -> Result<Option<BackupPiece>, Fatal> {
        let copied = self.backups.downloads.remove(&client);
        if let Some(copied) = copied.filter(|copied| copied.number == number && offset > 0) {
            return Ok(Some(self.backups.send(client, copied, offset, cx.now)));
        }
        let status = self.machine.status();
        // The directory of a new cluster has no commands. Other servers begin with a constructor.
        let is_blank = status.committed.0 == 0 && self.entry.id != ServerId::DIRECTORY;
        // A certified snapshot can come from any replica, and the client checks that it is recent.
        let is_voted = self.entry.is_voted();
        if !(status.serves || is_voted) || !status.quorum_connected || is_blank {
            return Ok(None);
        }
        let committed = if number == 0 {
            self.machine.begin_backup();
            status.committed
        } else {
            LogIndex(number)
        };
        let Some(wanted) = self.machine.backup_point(committed) else {
            return Ok(None);
        };
        // A snapshot from before this process started may have the format of another release.
        let taken = self
            .machine
            .snapshot()
            .filter(|_| self.backups.has_snapshot || is_voted)
            .filter(|(taken, _)| *taken >= wanted.log_index);
        let input = match taken {
            Some(_) => Input::Tick,
            None => Input::WantSnapshot,
        };
        if let Some((taken, parts)) = taken.filter(|_| wanted.is_confirmed) {
            let copied = BackupDownload::new(taken.0, parts, cx.now);
            return Ok(Some(self.backups.send(client, copied, 0, cx.now)));
        }
        self.step(input, cx)?;
        Ok(Some(BackupPiece {
            // A new directory is at index 0, but a retry with that number would restart the backup.
            number: wanted.log_index.0.max(1),
            ..BackupPiece::default()
        }))
    }
}

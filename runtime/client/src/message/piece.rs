//! The transfer of a server's state to a client, for a backup or for the `inspect` command. The
//! state may be too large for one message, so the client requests it in consecutive byte ranges,
//! called *pieces*.

use cmsl_base::wire::{Reader, Wire, WireError, Writer};

/// A piece of the committed state of one replica.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StatePiece {
    pub class: String,
    /// Log index of the last committed command that the state includes.
    pub committed: u64,
    /// The canonical hash of the whole state.
    pub hash: [u8; 32],
    /// Size of the whole snapshot, in bytes.
    pub total: u64,
    /// Byte offset of the piece in the snapshot.
    pub offset: u64,
    /// The transfer is complete when a piece ends at `total`.
    pub piece: Vec<u8>,
}

/// A piece of a server's backup data.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct BackupPiece {
    /// Log index of the last command that the backup includes.
    pub number: u64,
    /// Size of the whole data, in bytes. It is 0 while the data is being serialized, and the client
    /// should then retry.
    pub total: u64,
    /// Byte offset of the piece in the data.
    pub offset: u64,
    pub piece: Vec<u8>,
}

impl Wire for BackupPiece {
    const BYTES_MIN: usize = 25;
    fn write(&self, to: &mut Writer) {
        to.u64(self.number);
        to.u64(self.total);
        to.u64(self.offset);
        to.bytes(&self.piece);
    }
    fn read(from: &mut Reader<'_>) -> Result<Self, WireError> {
        Ok(Self {
            number: from.u64()?,
            total: from.u64()?,
            offset: from.u64()?,
            piece: from.bytes()?.to_vec(),
        })
    }
}

impl Wire for StatePiece {
    const BYTES_MIN: usize = 58;
    fn write(&self, to: &mut Writer) {
        to.str(&self.class);
        to.u64(self.committed);
        to.raw(&self.hash);
        to.u64(self.total);
        to.u64(self.offset);
        to.bytes(&self.piece);
    }
    fn read(from: &mut Reader<'_>) -> Result<Self, WireError> {
        Ok(Self {
            class: from.str()?.to_owned(),
            committed: from.u64()?,
            hash: from.array()?,
            total: from.u64()?,
            offset: from.u64()?,
            piece: from.bytes()?.to_vec(),
        })
    }
}

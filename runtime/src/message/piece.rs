//! Pieces of states, for those who copy them: a backup, or a person who compares replicas.

use crate::wire::{Reader, Wire, WireError, Writer};

/// A piece of the issued state of one replica.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StateHere {
    /// The server's class.
    pub class: String,
    /// The number of the last issued command that it contains.
    pub committed: u64,
    /// The canonical hash.
    pub hash: [u8; 32],
    /// How long the snapshot is.
    pub total: u64,
    /// Where the piece begins in it.
    pub offset: u64,
    /// The piece; that at the end of the snapshot is the last.
    pub piece: Vec<u8>,
}

/// A piece of what a backup keeps of a server.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct BackupPiece {
    /// The number of the last command in it.
    pub number: u64,
    /// How long the whole is; 0 while it is being written down: ask again.
    pub total: u64,
    /// Where the piece begins in it.
    pub offset: u64,
    /// The piece.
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

impl Wire for StateHere {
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

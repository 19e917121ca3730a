//! The transfer of a server's state to a client, for a backup or for the `inspect` command. The
//! state may be too large for one message, so the client requests it in consecutive byte ranges,
//! called *pieces*.

use cmsl_base::wire_struct;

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

wire_struct!(BackupPiece, 25, { number, total, offset, piece });

wire_struct!(StatePiece, 58, { class, committed, hash, total, offset, piece });

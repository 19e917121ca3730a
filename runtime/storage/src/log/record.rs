//! The on-disk format of a *segment*, one file of a log's records. Sizes are in bytes, and integers
//! are little-endian.
//!
//! Header (56): magic (8), cluster (16), replica (16), number of the first record (8), CRC-32C of
//! the preceding fields (4), zeros (4). The *mark*, the file that holds the number of the last
//! durable record, consists of such a header with a different magic.
//!
//! Record: CRC-32C (4), payload length (4), record number (8), number of the last durable record
//! (8), payload, zero padding up to a multiple of 8. The CRC covers the owner (cluster and
//! replica), followed by every field after the CRC except the padding.

use crate::{Owner, RECORD_BYTES_MAX, StorageError};
use cmsl_base::wire::checksum;

/// Magic number of a segment.
pub(super) const SEGMENT: [u8; 8] = *b"CMSLlog1";
/// Magic number of the mark.
pub(super) const MARK: [u8; 8] = *b"CMSLmrk1";
/// Temporary name of a segment of rewritten records, until it is complete.
pub(super) const UNFINISHED: &str = "log.new";
pub(super) const HEADER_BYTES: usize = 56;
pub(super) const RECORD_HEADER_BYTES: usize = 24;
/// Records start at multiples of this many bytes, which shortens the scan for the next valid
/// record.
pub(super) const ALIGNMENT: usize = 8;

pub(super) fn segment_name(first: u64) -> String {
    format!("log-{first:016x}")
}

pub(super) fn snapshot_name(first: u64) -> String {
    format!("snapshot-{first:016x}")
}

/// Returns the record number in a file name, if the name is `prefix` followed by 16 hex digits.
pub(super) fn number_in(name: &str, prefix: &str) -> Option<u64> {
    let digits = name.strip_prefix(prefix)?;
    if digits.len() != 16 {
        None
    } else {
        u64::from_str_radix(digits, 16).ok()
    }
}

fn owner_bytes(owner: Owner) -> [u8; 32] {
    let mut bytes = [0; 32];
    let (cluster, replica) = bytes.split_at_mut(16);
    cluster.copy_from_slice(&owner.cluster.to_le_bytes());
    replica.copy_from_slice(&owner.replica.to_le_bytes());
    bytes
}

pub(super) fn header(magic: [u8; 8], owner: Owner, number: u64) -> Vec<u8> {
    let mut header = Vec::with_capacity(HEADER_BYTES);
    header.extend_from_slice(&magic);
    header.extend_from_slice(&owner_bytes(owner));
    header.extend_from_slice(&number.to_le_bytes());
    let sum = checksum(&[&header]);
    header.extend_from_slice(&sum.to_le_bytes());
    header.resize(HEADER_BYTES, 0);
    header
}

/// Returns the owner and the number in a header, or `None` if the header is invalid, incomplete or
/// has a different magic.
pub(super) fn read_header(magic: [u8; 8], bytes: &[u8]) -> Option<(Owner, u64)> {
    let header = bytes.get(..HEADER_BYTES)?;
    let (checked, rest) = header.split_at_checked(48)?;
    let (sum, zeros) = rest.split_first_chunk::<4>()?;
    let (found, body) = checked.split_first_chunk::<8>()?;
    let (cluster, body) = body.split_first_chunk()?;
    let (replica, number) = body.split_first_chunk()?;
    let number = u64::from_le_bytes(*number.first_chunk()?);
    let good = *found == magic
        && checksum(&[checked]) == u32::from_le_bytes(*sum)
        && zeros.iter().all(|&byte| byte == 0);
    let owner = Owner {
        cluster: u128::from_le_bytes(*cluster),
        replica: u128::from_le_bytes(*replica),
    };
    good.then_some((owner, number))
}

/// Rejects a file whose magic has a newer format version than `magic`. The caller must have
/// verified the checksum, so that damage is not mistaken for a newer format. For that to work, no
/// later format may change the layout of a header, or the leading magic and trailing checksum of a
/// snapshot.
pub(super) fn check_format(path: &str, magic: [u8; 8], found: [u8; 8]) -> Result<(), StorageError> {
    let ([kind @ .., known], [found_kind @ .., found]) = (magic, found);
    let format = |digit: u8| u32::from(digit.wrapping_sub(b'0'));
    if kind == found_kind && found.is_ascii_digit() && found > known {
        return Err(StorageError::Newer {
            path: path.to_owned(),
            found: format(found),
            known: format(known),
        });
    }
    Ok(())
}

/// Applies `check_format` to a file that starts with a header, if the header's checksum is valid.
pub(super) fn check_header(path: &str, magic: [u8; 8], bytes: &[u8]) -> Result<(), StorageError> {
    match bytes.first_chunk() {
        Some(found) if read_header(*found, bytes).is_some() => check_format(path, magic, *found),
        _ => Ok(()),
    }
}

/// Appends a record to a buffer that will be written at a multiple of [`ALIGNMENT`] in the file.
pub(super) fn encode(to: &mut Vec<u8>, owner: Owner, number: u64, durable: u64, payload: &[u8]) {
    let length = u32::try_from(payload.len()).expect("the caller checks the length");
    let mut checked = [0; RECORD_HEADER_BYTES - 4];
    checked[..4].copy_from_slice(&length.to_le_bytes());
    checked[4..12].copy_from_slice(&number.to_le_bytes());
    checked[12..].copy_from_slice(&durable.to_le_bytes());
    let sum = checksum(&[&owner_bytes(owner), &checked, payload]);
    to.extend_from_slice(&sum.to_le_bytes());
    to.extend_from_slice(&checked);
    to.extend_from_slice(payload);
    to.resize(to.len().next_multiple_of(ALIGNMENT), 0);
}

/// A decoded record.
pub(super) struct Record<'a> {
    pub(super) number: u64,
    pub(super) durable: u64,
    pub(super) payload: &'a [u8],
    /// Size in the file, including header and padding.
    pub(super) length: usize,
}

/// Decodes the record at the start of `bytes`, if it is valid. `plausible` can reject the record
/// number before the checksum is computed.
pub(super) fn decode(
    bytes: &[u8],
    owner: Owner,
    plausible: impl FnOnce(u64) -> bool,
) -> Option<Record<'_>> {
    let (sum, rest) = bytes.split_first_chunk::<4>()?;
    let (checked, rest) = rest.split_at_checked(RECORD_HEADER_BYTES - 4)?;
    let (length, numbers) = checked.split_first_chunk::<4>()?;
    let (number, durable) = numbers.split_first_chunk::<8>()?;
    let length = u32::from_le_bytes(*length) as usize;
    let number = u64::from_le_bytes(*number);
    let durable = u64::from_le_bytes(*durable.first_chunk()?);
    if length > RECORD_BYTES_MAX || !plausible(number) {
        return None;
    }
    let padded = length.next_multiple_of(ALIGNMENT);
    let (payload, padding) = rest.get(..padded)?.split_at(length);
    let good = checksum(&[&owner_bytes(owner), checked, payload]) == u32::from_le_bytes(*sum)
        && padding.iter().all(|&byte| byte == 0);
    let record = Record {
        number,
        durable,
        payload,
        length: RECORD_HEADER_BYTES + padded,
    };
    good.then_some(record)
}

//! The files that hold the fragments of blobs. Each fragment has its own file, which never changes.
//!
//! | field | bytes |
//! | --- | --- |
//! | magic number | 8 |
//! | length of the content | 4 |
//! | checksum of the length | 4 |
//! | checksum of each block of the content | 4 each |
//! | content | variable |
//!
//! Every checksum is a CRC-32C that also covers the file's name and the block's number, so data that was written to the
//! wrong place is detected too. A file that a crash has left incomplete is simply corrupt: nothing refers to a file
//! before it is durable.

use super::disk::Disk;
use cmsl_base::wire::{Part, Writer, checksum, checksum_from};
use std::io;
use std::ops::Range;

/// The folder for fragments, within a data folder.
pub const FRAGMENTS: &str = "fragments";

const MAGIC: [u8; 8] = *b"CMSLfrg1";
const HEAD_BYTES: usize = 16;
const BLOCK_BYTES: usize = 4096;

/// The fragment files in one folder.
pub struct FragmentFiles(pub Box<dyn Disk>);

/// Returns the checksum of the block with this number. The length has the number -1.
fn sum(name: u32, block: usize, bytes: &[u8]) -> [u8; 4] {
    checksum_from(name ^ block as u32, bytes).to_le_bytes()
}

fn head(name: u32, length: [u8; 4]) -> Vec<u8> {
    [&MAGIC[..], &length, &sum(name, usize::MAX, &length)].concat()
}

fn corrupt(what: &str) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, what)
}

impl FragmentFiles {
    /// Creates a file, and makes it and its name durable.
    ///
    /// # Errors
    /// Fails on an I/O error, and then removes the file.
    pub fn write(&mut self, name: &str, content: &[u8]) -> io::Result<()> {
        let (seed, length) = (checksum(&[name.as_bytes()]), content.len());
        let length = u32::try_from(length).map_err(io::Error::other)?;
        let mut sums = Writer::append_to(head(seed, length.to_le_bytes()));
        for (block, bytes) in content.chunks(BLOCK_BYTES).enumerate() {
            sums.raw(&sum(seed, block, bytes));
        }
        let written = self.0.create(name).and_then(|mut file| {
            file.write(sums.as_slice())?;
            file.write(content)?;
            file.sync()?;
            self.0.sync_folder()
        });
        written.inspect_err(|_| drop(self.0.remove(name)))
    }

    /// Makes an intact file durable. Its bytes are written over themselves, because an earlier sync may have failed.
    ///
    /// # Errors
    /// Fails on an I/O error.
    pub fn sync(&mut self, name: &str) -> io::Result<()> {
        let (bytes, mut file) = (self.0.read(name)?, self.0.open(name)?);
        file.replace(&bytes)?;
        file.sync()?;
        self.0.sync_folder()
    }

    /// Returns the part of `range` that lies within the content, after it has verified the blocks involved.
    ///
    /// # Errors
    /// `NotFound` if there is no such file, `InvalidData` if it is corrupt, or any other I/O error.
    pub fn read(&self, name: &str, range: Range<usize>) -> io::Result<Part> {
        let (seed, last) = (
            checksum(&[name.as_bytes()]),
            range.end.div_ceil(BLOCK_BYTES),
        );
        let start = self.0.read_range(name, 0..HEAD_BYTES + 4 * last)?;
        let length = start.get(MAGIC.len()..).and_then(<[u8]>::first_chunk::<4>);
        let length = length.filter(|length| start.starts_with(&head(seed, **length)));
        let length =
            u32::from_le_bytes(*length.ok_or_else(|| corrupt("its header is corrupt"))?) as usize;
        let range = range.start.min(length)..range.end.min(length);
        if range.is_empty() {
            return Ok(Part::default());
        }
        let first = range.start / BLOCK_BYTES;
        let blocks = first * BLOCK_BYTES..range.end.next_multiple_of(BLOCK_BYTES).min(length);
        let base = HEAD_BYTES + 4 * length.div_ceil(BLOCK_BYTES);
        let bytes = self
            .0
            .read_range(name, base + blocks.start..base + blocks.end)?;
        if bytes.len() < blocks.len() {
            return Err(corrupt("it is truncated"));
        }
        for (block, bytes) in (first..).zip(bytes.chunks(BLOCK_BYTES)) {
            let expected = start.get(HEAD_BYTES + 4 * block..).unwrap_or_default();
            if !expected.starts_with(&sum(seed, block, bytes)) {
                return Err(corrupt("a block has a wrong checksum"));
            }
        }
        let wanted = range.start - blocks.start..range.end - blocks.start;
        Ok(Part::from(bytes).part(wanted).unwrap_or_default())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::disk::{RealDisk, Simulated};

    fn content() -> Vec<u8> {
        (0..BLOCK_BYTES + 100).map(|it| (it % 251) as u8).collect()
    }

    #[test]
    fn range_ends_with_the_content() {
        let (folder, content) = (tempfile::tempdir().unwrap(), content());
        let mut files = FragmentFiles(Box::new(RealDisk::new(folder.path().to_owned())));
        files.write("a", &content).unwrap();
        for range in [0..1, 5..4097, 4096..4196, 4100..9000, 9000..9001, 7..7] {
            let within = range.start.min(4196)..range.end.min(4196);
            assert_eq!(*files.read("a", range).unwrap(), content[within]);
        }
        let missing = files.read("b", 0..1).unwrap_err();
        assert_eq!(missing.kind(), io::ErrorKind::NotFound);
    }

    #[test]
    fn changed_truncated_or_misnamed_file_is_corrupt() {
        let disk = Simulated::new();
        let mut files = FragmentFiles(Box::new(disk.clone()));
        files.write("a", &content()).unwrap();
        let good = disk.bytes("a").unwrap();
        let is_corrupt = |name: &str, bytes: Vec<u8>| {
            disk.put(name, bytes);
            let read = files.read(name, 0..1 << 20);
            read.is_err_and(|error| error.kind() == io::ErrorKind::InvalidData)
        };
        for at in 0..good.len() {
            let mut flipped = good.clone();
            flipped[at] ^= 1 << (at % 8);
            assert!(is_corrupt("a", flipped) && is_corrupt("a", good[..at].to_vec()));
        }
        assert!(is_corrupt("b", good.clone()) && !is_corrupt("a", good));
    }
}

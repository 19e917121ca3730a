//! Decompresses recordings. The compression format is detected from the first bytes.

use flate2::read::{DeflateDecoder, MultiGzDecoder};
use lzma_rust2::XzReader;
use ruzstd::decoding::errors::{FrameDecoderError, ReadFrameHeaderError};
use ruzstd::decoding::{BlockDecodingStrategy, FrameDecoder};
use std::io::{self, BufRead, BufReader, Cursor, Read};
use zip::{CompressionMethod, ZipArchive};

/// Maximum size of a zip file. Its index is at the end, so the whole file is read into memory.
const ZIP_BYTES_MAX: u64 = 256 << 20;
const LAYERS_MAX: usize = 4;

/// A byte stream.
pub type Bytes = Box<dyn Read + Send>;

/// Decompresses a stream, or returns it unchanged if it is not compressed.
pub fn unpacked(mut bytes: Bytes) -> io::Result<Bytes> {
    for _ in 0..LAYERS_MAX {
        let mut first = Vec::new();
        bytes.by_ref().take(6).read_to_end(&mut first)?;
        let all: Bytes = Box::new(Cursor::new(first.clone()).chain(bytes));
        let all = BufReader::new(all);
        bytes = match first.as_slice() {
            [0x1f, 0x8b, ..] => Box::new(MultiGzDecoder::new(all)),
            b"\xfd7zXZ\0" => Box::new(XzReader::new(all, true)),
            [0x28, 0xb5, 0x2f, 0xfd, ..] | [0x50..=0x5f, 0x2a, 0x4d, 0x18, ..] => {
                Box::new(Zstd(all, FrameDecoder::new()))
            }
            [b'P', b'K', 3, 4, ..] => largest_of_zip(all)?,
            [b'B', b'Z', b'h', ..] => return Err(unpack_it("it is compressed with bzip2")),
            [b'7', b'z', 0xbc, ..] => return Err(unpack_it("it is a 7z archive")),
            _ => return Ok(Box::new(all)),
        };
    }
    Err(unpack_it("it has too many layers of compression"))
}

fn unpack_it(why: &str) -> io::Error {
    io::Error::other(format!(
        "{why}; unpack it first, or pipe the unpacked data to `--feed -`"
    ))
}

fn largest_of_zip(zip: impl Read) -> io::Result<Bytes> {
    let mut bytes = Vec::new();
    if zip.take(ZIP_BYTES_MAX + 1).read_to_end(&mut bytes)? as u64 > ZIP_BYTES_MAX {
        return Err(unpack_it("it is a zip file of more than 256 MiB"));
    }
    let damaged = |_| io::Error::other("the zip file is cut or damaged; copy it again");
    let mut archive = ZipArchive::new(Cursor::new(bytes)).map_err(damaged)?;
    if archive.index_for_name("xl/workbook.xml").is_some() {
        return Err(io::Error::other("it is a spreadsheet; save it as CSV"));
    }
    let largest = (0..archive.len())
        .max_by_key(|index| archive.by_index_raw(*index).map_or(0, |file| file.size()));
    let mut file = archive
        .by_index_raw(largest.unwrap_or(0))
        .map_err(damaged)?;
    let mut packed = Vec::new();
    file.read_to_end(&mut packed)?;
    match file.compression() {
        _ if file.encrypted() => Err(unpack_it("the zip file is password-protected")),
        CompressionMethod::STORE => Ok(Box::new(Cursor::new(packed))),
        CompressionMethod::DEFLATE => Ok(Box::new(DeflateDecoder::new(Cursor::new(packed)))),
        _ => Err(unpack_it("the zip file is not compressed with deflate")),
    }
}

/// A reader over all the concatenated frames of a zstd stream.
struct Zstd(BufReader<Bytes>, FrameDecoder);

impl Read for Zstd {
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        let Self(bytes, decoder) = self;
        while decoder.can_collect() == 0 {
            if !decoder.is_finished() {
                let one = BlockDecodingStrategy::UptoBlocks(1);
                decoder
                    .decode_blocks(&mut *bytes, one)
                    .map_err(io::Error::other)?;
                continue;
            }
            if bytes.fill_buf()?.is_empty() {
                return Ok(0);
            }
            match decoder.reset(&mut *bytes) {
                Err(FrameDecoderError::ReadFrameHeaderError(ReadFrameHeaderError::SkipFrame {
                    length,
                    ..
                })) => {
                    io::copy(&mut bytes.take(length.into()), &mut io::sink())?;
                }
                begun => begun.map_err(io::Error::other)?,
            }
        }
        decoder.read(into)
    }
}

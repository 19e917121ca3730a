//! Spools a pipe to a file. A pipe can be read only once, and only by `main`, so `main` copies it
//! to a file that the sensors read as it grows.

use super::unpack::{Bytes, unpacked};
use cmsl_runtime::Outside;
use std::io::{self, Read};
use std::os::unix::fs::FileTypeExt;

/// Prefix that marks a feed name as the path of a spool file.
pub const SPOOL: &str = "spool://";
const BYTES_MAX: u64 = 4 << 30;

/// Whether a feed is standard input or another pipe.
#[expect(clippy::disallowed_methods, reason = "a simulation has no pipes")]
pub fn is_pipe(place: &str) -> bool {
    let is_of_this_process = ["/dev/stdin", "/dev/fd/", "/proc/self/"]
        .iter()
        .any(|path| place.starts_with(path));
    let kind = std::fs::metadata(place).map(|about| about.file_type());
    place == "-" || is_of_this_process || kind.is_ok_and(|kind| kind.is_fifo())
}

/// Returns the path of the marker file that is created when the copy ends. If the copy failed, the
/// file contains the reason.
pub fn end_of(path: &str) -> String {
    format!("{path}.end")
}

/// Returns a feed name that all sensors can open. For a pipe, starts copying it to a file in
/// `folder`.
pub fn shared_place(outside: &mut Outside, place: &str, folder: &str) -> Result<String, String> {
    if !is_pipe(place) {
        return Ok(place.to_owned());
    }
    let path = format!("{folder}/feed-{:016x}", outside.random());
    let failed = |why| format!("cannot copy the pipe to `{folder}`: {why}");
    outside.create_folder(folder).map_err(failed)?;
    let mut file = outside.create(&path).map_err(failed)?;
    let (place, end) = (place.to_owned(), end_of(&path));
    let copy = move |outside: &mut Outside| {
        let copied = open(outside, &place)
            .and_then(unpacked)
            .and_then(|pipe| io::copy(&mut pipe.take(BYTES_MAX), &mut file));
        let why = match copied {
            Ok(BYTES_MAX) => {
                "a pipe is limited to 4 GiB; use a file, or tcp:// for a receiver".to_owned()
            }
            Ok(_) => String::new(),
            Err(why) => why.to_string(),
        };
        let beside = format!("{end}.new");
        // If the disk is full, an empty marker file still signals the end.
        let _ = outside.write(&beside, why);
        let _ = outside.rename(&beside, &end);
    };
    outside.spawn("pipe", copy).map_err(failed)?;
    Ok(format!("{SPOOL}{path}"))
}

#[expect(clippy::disallowed_methods, reason = "a simulation has no pipes")]
fn open(outside: &Outside, place: &str) -> io::Result<Bytes> {
    Ok(match place {
        "-" | "/dev/stdin" => Box::new(io::stdin()),
        _ => Box::new(outside.open(place)?),
    })
}

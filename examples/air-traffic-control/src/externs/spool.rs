//! A pipe can be read once, and only by main. So main copies it to a file, which the sensors
//! follow.

use super::unpack::{Bytes, unpacked};
use cmsl_runtime::Outside;
use std::io::{self, Read};
use std::os::unix::fs::FileTypeExt;

/// Stands before the path of such a file.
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

/// The file that is there when the copy is complete; it has the reason if that broke off.
pub fn end_of(path: &str) -> String {
    format!("{path}.end")
}

/// Where all sensors can read a feed: for a pipe, a file in this folder.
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
                "a pipe may bring 4 GiB; use a file, or tcp:// for a receiver".to_owned()
            }
            Ok(_) => String::new(),
            Err(why) => why.to_string(),
        };
        let beside = format!("{end}.new");
        // On a full disk an empty file still says that this is the end.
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

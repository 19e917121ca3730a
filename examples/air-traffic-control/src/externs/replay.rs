//! Plays a recording of aircraft messages to other programs, as if it came from a receiver. The
//! output is in the Beast binary format.
//!
//! With `tcp://HOST:PORT` the replay connects to that address, such as the input port of a decoder.
//! With `:PORT` or `listen://HOST:PORT` it listens for clients and plays the whole recording to
//! each.

use super::beast;
use super::reader::Reader;
use crate::data::FeedOptions;
use cmsl_runtime::Outside;
use cmsl_runtime::outside::Connection;
use std::io::{BufWriter, Write};
use std::time::Duration;

/// Maximum time to wait for a decoder to open its port.
const TIMEOUT: Duration = Duration::from_secs(20);

/// Frames due within this interval are sent together.
const STEP: Duration = Duration::from_millis(5);

/// Plays a feed and returns the number of frames sent. When listening, it returns only on an error.
pub fn replay(outside: &mut Outside, options: &FeedOptions, to: &str) -> Result<i64, String> {
    if let Some(address) = to
        .strip_prefix("listen://")
        .or_else(|| to.strip_prefix(':').map(|_| to))
    {
        let address = if address.starts_with(':') {
            format!("127.0.0.1{address}")
        } else {
            address.to_owned()
        };
        let listener = outside
            .listen(&address)
            .map_err(|why| format!("cannot listen on {address}: {why}"))?;
        println!(
            "replay: serving on {}",
            listener.address().map_err(|why| why.to_string())?
        );
        loop {
            let stream = listener.accept().map_err(|why| why.to_string())?;
            let options = options.clone();
            let play = move |outside: &mut Outside| {
                if let Err(why) = play(outside, &options, stream) {
                    eprintln!("replay: {why}");
                }
            };
            outside
                .spawn("replay", play)
                .map_err(|why| why.to_string())?;
        }
    }
    let address = to.strip_prefix("tcp://").unwrap_or(to);
    let begun = outside.monotonic();
    let stream = loop {
        match outside.connect(address, TIMEOUT) {
            Ok(stream) => break stream,
            Err(why) if outside.monotonic() - begun > TIMEOUT => {
                return Err(format!("cannot connect to {address}: {why}"));
            }
            Err(_) => outside.sleep(Duration::from_millis(50)),
        }
    };
    play(outside, options, stream)
}

fn play(outside: &mut Outside, options: &FeedOptions, stream: Connection) -> Result<i64, String> {
    let mut reader = Reader::open(outside, options)?;
    let (mut stream, begun, mut sent) = (BufWriter::new(stream), outside.monotonic(), 0);
    let gone = |why| format!("the client disconnected: {why}");
    while !reader.has_ended {
        let Some(heard) = reader.next(outside.monotonic() + STEP) else {
            stream.flush().map_err(gone)?;
            continue;
        };
        // At maximum speed, `speed` is 0 and the conversion fails, so there is no delay.
        let due = Duration::try_from_secs_f64(heard.played as f64 / 1e6 / options.speed);
        let early = due
            .unwrap_or_default()
            .saturating_sub(outside.monotonic() - begun);
        if early > STEP {
            stream.flush().map_err(gone)?;
            outside.sleep(early);
        }
        if let Some(bytes) = beast::write(heard.time, &heard.message) {
            stream.write_all(&bytes).map_err(gone)?;
            sent += 1;
        }
    }
    if sent == 0 {
        return Err("the feed has no Mode S frames: --replay needs AVR or Beast".to_owned());
    }
    Ok(sent)
}

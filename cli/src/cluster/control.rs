//! The control socket of `cmsl run`. Through it, the process that runs the program's `main` can
//! kill or restart a host of its own local cluster, to demonstrate fault tolerance.
//!
//! A request is one line over loopback TCP: `TOKEN kill HOST` or `TOKEN restart HOST`. The token is
//! a random secret that only that process receives.

use crate::schedule::{Step, Target, TimedTarget};
use std::fs::File;
use std::io::{self, BufRead as _, BufReader, Read as _, Write as _};
use std::net::{Ipv4Addr, TcpListener, TcpStream};
use std::time::Duration;

/// The environment variable that passes `TOKEN@ADDRESS` to main.
pub const VARIABLE: &str = "CMSL_CONTROL";
const ORDER_BYTES_MAX: u64 = 1024;
const TIMEOUT: Duration = Duration::from_secs(1);

/// Listens until this process exits, and calls `obey` for each valid request about one of `hosts`.
/// Returns the value for [`VARIABLE`].
pub fn open(hosts: Vec<String>, obey: impl Fn(Step) + Send + 'static) -> io::Result<String> {
    let mut random = [0; 16];
    File::open("/dev/urandom")?.read_exact(&mut random)?;
    let token = u128::from_le_bytes(random);
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?;
    let value = format!("{token:032x}@{}", listener.local_addr()?);
    std::thread::spawn(move || {
        for mut stream in listener.incoming().map_while(Result::ok) {
            let step = order(&stream, token, &hosts);
            let answer = if step.is_some() { "ok\n" } else { "refused\n" };
            step.into_iter().for_each(&obey);
            // The client may have disconnected.
            let _ = stream.write_all(answer.as_bytes());
        }
    });
    Ok(value)
}

fn order(stream: &TcpStream, token: u128, hosts: &[String]) -> Option<Step> {
    stream.set_read_timeout(Some(TIMEOUT)).ok()?;
    let line = BufReader::new(stream.take(ORDER_BYTES_MAX))
        .lines()
        .next()?
        .ok()?;
    let mut words = line.splitn(3, ' ');
    let (given, what, name) = (words.next()?, words.next()?, words.next()?);
    let who = Target::Host(hosts.iter().find(|host| *host == name)?.clone());
    let act = TimedTarget {
        who,
        after: Duration::ZERO,
    };
    match what {
        _ if u128::from_str_radix(given, 16) != Ok(token) => None,
        "kill" => Some(Step::Kill(act)),
        "restart" => Some(Step::Restart(act)),
        _ => None,
    }
}

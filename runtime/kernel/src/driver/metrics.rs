//! The HTTP endpoint `GET /metrics`.
//!
//! It serves one connection at a time, with a timeout and a size limit. That is enough for a
//! scraper that comes every few seconds, and it bounds the threads, memory and file descriptors
//! that any other client can take from the host. `httparse` parses the request.

use super::Driver;
use crate::monitoring::log::Level;
use crate::monitoring::metrics::SystemMetrics;
use cmsl_net::transport::tcp::bind;
use cmsl_object::output;
use std::io::{self, Read as _, Write as _};
use std::net::{SocketAddr, TcpStream};
use std::sync::Arc;
use std::time::{Duration, Instant};

/// Time limit for reading the whole request, and for each write of the response.
const TIMEOUT: Duration = Duration::from_secs(2);
/// Maximum size of a request.
const REQUEST_BYTES_MAX: usize = 8 << 10;
/// Delay after a failed accept, which usually means that file descriptors have run out.
const PAUSE: Duration = Duration::from_millis(100);

impl Driver {
    /// Serves the metrics at `address` until the kernel stops.
    pub(super) fn show_metrics(self: &Arc<Self>, address: SocketAddr) -> io::Result<()> {
        let _context = self.runtime.enter();
        let (listener, address) = bind(&address.to_string()).map_err(io::Error::other)?;
        self.say(
            Level::Info,
            format_args!("metrics at http://{address}/metrics"),
        );
        let driver = Arc::clone(self);
        self.runtime.spawn(async move {
            loop {
                let Ok(stream) = listener
                    .accept()
                    .await
                    .and_then(|(stream, _)| stream.into_std())
                else {
                    tokio::time::sleep(PAUSE).await;
                    continue;
                };
                let driver = Arc::clone(&driver);
                // An I/O error affects only this client.
                let _ = tokio::task::spawn_blocking(move || driver.answer_http(&stream)).await;
            }
        });
        Ok(())
    }

    fn answer_http(&self, stream: &TcpStream) -> io::Result<()> {
        let deadline = Instant::now() + TIMEOUT;
        stream.set_nonblocking(false)?;
        stream.set_write_timeout(Some(TIMEOUT))?;
        let head = read_head(stream, deadline)?;
        let (status, body) = match requested(&head) {
            Ok(()) => {
                let metrics = self.core.lock().host.figures();
                let system = SystemMetrics {
                    disk: self.disk_space(),
                    dropped_log_lines: super::logger::dropped_lines(),
                    fragments: self
                        .core
                        .lock()
                        .host
                        .uses_blobs()
                        .then(|| self.keeper.traffic()),
                    dropped_prints: output::STDOUT.dropped(),
                };
                let gateway = self
                    .report
                    .get()
                    .and_then(|it| it.metrics.get())
                    .map(|render| render());
                (
                    "200 OK",
                    metrics.render(self.data_bytes())
                        + &system.render()
                        + &gateway.unwrap_or_default(),
                )
            }
            Err(status) => (status, format!("{status}\n")),
        };
        let length = body.len();
        let head = format!(
            "HTTP/1.1 {status}\r\nContent-Type: text/plain; version=0.0.4; charset=utf-8\r\n\
             Content-Length: {length}\r\nConnection: close\r\n\r\n"
        );
        let mut to = stream;
        to.write_all(head.as_bytes())?;
        to.write_all(body.as_bytes())
    }
}

/// Reads the request up to the empty line, the end of the stream or the size limit.
fn read_head(mut stream: &TcpStream, deadline: Instant) -> io::Result<Vec<u8>> {
    let mut head = Vec::new();
    let mut buffer = [0; 1024];
    while head.len() < REQUEST_BYTES_MAX && !head.windows(4).any(|end| end == b"\r\n\r\n") {
        let left = deadline.saturating_duration_since(Instant::now());
        if left.is_zero() {
            return Err(io::ErrorKind::TimedOut.into());
        }
        stream.set_read_timeout(Some(left))?;
        let count = stream.read(&mut buffer)?;
        if count == 0 {
            break;
        }
        head.extend_from_slice(buffer.get(..count).unwrap_or_default());
    }
    Ok(head)
}

/// Checks that the request is `GET /metrics`. The error is the HTTP status to respond with.
fn requested(head: &[u8]) -> Result<(), &'static str> {
    // A header line takes at least three bytes, so every header that fits into the request has a
    // slot.
    let mut headers = vec![httparse::EMPTY_HEADER; head.len() / 3 + 1];
    let mut request = httparse::Request::new(&mut headers);
    // The request line suffices if the client closed its side before the empty line.
    let is_http = request.parse(head).is_ok() && request.version.is_some();
    let path = request.path.and_then(|path| path.split('?').next());
    match (request.method, path) {
        _ if !is_http || head.len() >= REQUEST_BYTES_MAX => Err("400 Bad Request"),
        (Some("GET"), Some("/metrics")) => Ok(()),
        (Some("GET"), _) => Err("404 Not Found"),
        _ => Err("405 Method Not Allowed"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_get_metrics_is_served() {
        assert_eq!(
            requested(b"GET /metrics HTTP/1.1\r\nHost: a\r\n\r\n"),
            Ok(())
        );
        assert_eq!(requested(b"GET /metrics?x=1 HTTP/1.0\r\n\r\n"), Ok(()));
        assert_eq!(requested(b"GET /metrics HTTP/1.0\r\n"), Ok(()));
        let many = format!("GET /metrics HTTP/1.1\r\n{}\r\n", "a:\r\n".repeat(1000));
        assert_eq!(requested(many.as_bytes()), Ok(()));
        assert_eq!(requested(b"GET / HTTP/1.1\r\n\r\n"), Err("404 Not Found"));
        let other = requested(b"POST /metrics HTTP/1.1\r\n\r\n");
        assert_eq!(other, Err("405 Method Not Allowed"));
        for garbage in [&b""[..], b"GET", b"GET /metrics", b"\xff\x00 \r\n\r\n"] {
            assert_eq!(requested(garbage), Err("400 Bad Request"));
        }
        let long = [
            b"GET /metrics HTTP/1.1\r\n".as_slice(),
            &[b'a'; REQUEST_BYTES_MAX],
        ]
        .concat();
        assert_eq!(requested(&long), Err("400 Bad Request"));
    }
}

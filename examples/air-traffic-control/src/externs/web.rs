//! Serves the example's web page and its data over HTTP. It can also write `aircraft.json` and
//! `receiver.json` to a folder, for map viewers made for the receiver program readsb.
//!
//! The CMSL program generates the JSON documents; this module only serves them, one request per
//! connection. The page has buttons that kill hosts. They work only if the page is served on
//! loopback, and only with the access token that `cmsl run` created for this run. The token is
//! never served: it is the `#` fragment of the printed address.

use super::export;
use super::system::{self, Control};
use cmsl_runtime::Outside;
use cmsl_runtime::outside::{Connection, Listener};
use std::collections::BTreeMap;
use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

/// Maximum size of a request head.
const REQUEST_BYTES_MAX: u64 = 16 * 1024;
const CONNECTIONS_MAX: usize = 64;
const TIMEOUT: Duration = Duration::from_secs(5);
/// Lifetime of the cached cluster status, which limits host queries however many clients poll.
const STATUS_AGE: Duration = Duration::from_millis(400);

/// The files that readsb viewers request. They are served to any origin.
const READSB: [&str; 2] = ["aircraft.json", "receiver.json"];
const JSON: &str = "application/json";
const SCRIPT: &str = "text/javascript";
const FILES: [(&str, &str, &str); 6] = [
    ("", "text/html", include_str!("../../page/index.html")),
    (
        "style.css",
        "text/css",
        include_str!("../../page/style.css"),
    ),
    ("page.js", SCRIPT, include_str!("../../page/page.js")),
    ("scope.js", SCRIPT, include_str!("../../page/scope.js")),
    ("system.js", SCRIPT, include_str!("../../page/system.js")),
    (
        "coast.json",
        JSON,
        include_str!("../../data/coast-los-angeles.json"),
    ),
];

/// State shared by all connections.
#[derive(Default)]
struct Site {
    texts: Mutex<BTreeMap<String, String>>,
    /// The cached system.json: its expiry time and its contents.
    status: Mutex<(Duration, String)>,
    control: Option<Control>,
    /// The message that gives the user the URL of the page.
    address: String,
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Publishes the latest version of each document.
pub struct Publisher {
    site: Arc<Site>,
    folder: Option<PathBuf>,
    outside: Outside,
}

impl Publisher {
    /// Serves on `address` and writes to `folder`. An empty string disables the respective output.
    pub fn new(outside: &mut Outside, address: &str, folder: &str) -> Result<Self, String> {
        let site = match address {
            "" => Arc::default(),
            _ => serve(outside, address).map_err(|why| {
                format!("cannot serve on {address}: {why}; give --http another port, or 0 for any")
            })?,
        };
        let folder = (!folder.is_empty()).then(|| PathBuf::from(folder));
        if let Some(folder) = &folder {
            export::create_folder(outside, folder)
                .map_err(|why| format!("cannot write to `{}`: {why}", folder.display()))?;
        }
        Ok(Self {
            site,
            folder,
            outside: outside.clone(),
        })
    }

    /// Returns the message with the URL of the page, or an empty string if no page is served.
    pub fn address(&self) -> String {
        self.site.address.clone()
    }

    /// Whether the page can kill hosts.
    pub fn has_buttons(&self) -> bool {
        self.site.control.is_some()
    }

    /// Replaces the document with this name.
    pub fn publish(&mut self, name: &str, text: &str) -> Result<(), String> {
        if let Some(folder) = self.folder.as_ref().filter(|_| READSB.contains(&name)) {
            export::write(&self.outside, folder, name, text)
                .map_err(|why| format!("cannot write {name}: {why}"))?;
        }
        lock(&self.site.texts).insert(name.to_owned(), text.to_owned());
        Ok(())
    }
}

fn serve(outside: &Outside, address: &str) -> io::Result<Arc<Site>> {
    let listener = match address.trim_start_matches(':').parse::<u16>() {
        Ok(port) => outside.listen(&format!("127.0.0.1:{port}"))?,
        Err(_) => outside.listen(address)?,
    };
    let address = listener.address()?;
    let is_loopback = address
        .parse()
        .is_ok_and(|at: SocketAddr| at.ip().is_loopback());
    let control = Control::of(outside).filter(|_| is_loopback);
    let token = control
        .as_ref()
        .map(|control| format!("#{}", control.token));
    let address = format!("the scope: http://{address}/{}", token.unwrap_or_default());
    let site = Arc::new(Site {
        control,
        address,
        ..Site::default()
    });
    let shared = Arc::clone(&site);
    outside.spawn("web", move |outside| accept(outside, &listener, &shared))?;
    Ok(site)
}

fn accept(outside: &Outside, listener: &Listener, site: &Arc<Site>) {
    loop {
        match listener.accept() {
            Ok(stream) if Arc::strong_count(site) < CONNECTIONS_MAX => {
                let site = Arc::clone(site);
                // Errors are ignored: a client that gets no complete response polls again.
                let _ = outside.spawn("request", move |outside| drop(site.answer(outside, stream)));
            }
            Ok(_) => {}
            Err(_) => outside.sleep(STATUS_AGE),
        }
    }
}

impl Site {
    fn answer(&self, outside: &Outside, mut stream: Connection) -> io::Result<()> {
        stream.set_timeout(Some(TIMEOUT))?;
        let lines = BufReader::new(stream.clone().take(REQUEST_BYTES_MAX)).lines();
        let head: Vec<String> = lines
            .take_while(|line| !matches!(line.as_deref(), Ok("")))
            .collect::<Result<_, _>>()?;
        let mut words = head.iter().take(1).flat_map(|line| line.split([' ', '?']));
        let (method, path) = (
            words.next().unwrap_or_default(),
            words.next().unwrap_or_default(),
        );
        let (folder, name) = path.rsplit_once('/').unwrap_or_default();
        let (status, kind, body) = match (method, folder.strip_prefix("/hosts/")) {
            ("POST", Some(host)) if self.forward_control(outside, &head, name, host) => {
                ("200 OK", JSON, "{}".to_owned())
            }
            ("POST", _) => ("403 Forbidden", JSON, "{}".to_owned()),
            _ => match (method == "GET")
                .then(|| self.text(outside, name))
                .flatten()
            {
                Some((kind, text)) => ("200 OK", kind, text),
                None => ("404 Not Found", JSON, "{}".to_owned()),
            },
        };
        let policy = if READSB.contains(&name) {
            "Access-Control-Allow-Origin: *"
        } else {
            "Content-Security-Policy: default-src 'self'; img-src data:; frame-ancestors 'none'"
        };
        let answer = format!(
            "HTTP/1.1 {status}\r\nContent-Type: {kind}; charset=utf-8\r\n{policy}\r\n\
             X-Content-Type-Options: nosniff\r\nCache-Control: no-store\r\n\
             Content-Length: {}\r\nConnection: close\r\n\r\n{body}",
            body.len()
        );
        stream.write_all(answer.as_bytes())
    }

    fn forward_control(&self, outside: &Outside, head: &[String], act: &str, host: &str) -> bool {
        let mut fields = head.iter().filter_map(|line| line.split_once(':'));
        let token = fields.find(|(name, _)| name.eq_ignore_ascii_case("x-token"));
        let order = self.control.as_ref().zip(token);
        order.is_some_and(|(control, (_, token))| {
            control
                .order(outside, token.trim(), act, host)
                .unwrap_or(false)
        })
    }

    /// Returns the media type and contents of the named document.
    fn text(&self, outside: &Outside, name: &str) -> Option<(&'static str, String)> {
        if let Some((_, kind, text)) = FILES.iter().find(|(file, ..)| *file == name) {
            return Some((kind, (*text).to_owned()));
        }
        if name != "system.json" {
            return Some((JSON, lock(&self.texts).get(name)?.clone()));
        }
        let mut known = lock(&self.status);
        if outside.monotonic() >= known.0 {
            let cluster =
                system::status(outside).map_or("null".to_owned(), |status| status.to_json());
            let text = format!(
                "{{\"buttons\":{},\"cluster\":{cluster}}}",
                self.control.is_some()
            );
            *known = (outside.monotonic() + STATUS_AGE, text);
        }
        Some((JSON, known.1.clone()))
    }
}

//! Serves the example's web page and its data over HTTP. It can also write `aircraft.json` and
//! `receiver.json` to a folder, for map viewers made for the receiver program readsb.
//!
//! The CMSL program generates the JSON documents; this module only serves them, one request per
//! connection. The page has buttons that kill hosts. They work only if the page is served on
//! loopback, and only with the access token that `cmsl run` created for this run. The token is
//! never served: it is the `#` fragment of the printed address.
//!
//! A page on loopback is meant for this machine alone, so requests for foreign host names are
//! refused. On other addresses any name may be the machine's own, and the check is optional.

use super::clients::{self, Client};
use super::export;
use super::request::{Request, host_name};
use super::system::{self, Control};
use cmsl_runtime::Outside;
use std::collections::BTreeMap;
use std::io::{self, BufWriter, Write};
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

/// Lifetime of the cached cluster status, which limits host queries however many clients poll.
const STATUS_AGE: Duration = Duration::from_millis(400);

/// The files that readsb viewers request. They are served to any origin.
const READSB: [&str; 2] = ["aircraft.json", "receiver.json"];
const JSON: &str = "application/json";
const FOREIGN_HOST: &str = "To use this host name, start the program with --http-name NAME.\n";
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
    texts: Mutex<BTreeMap<String, Arc<str>>>,
    /// The cached system.json: its expiry time and its contents.
    status: Mutex<(Duration, Arc<str>)>,
    control: Option<Control>,
    /// The public DNS names of the server, or `None` if every name is accepted.
    names: Option<Vec<String>>,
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
    /// `names` are the host names given with `--http-name`.
    pub fn new(
        outside: &mut Outside,
        address: &str,
        names: &[String],
        folder: &str,
    ) -> Result<Self, String> {
        let site = match address {
            "" => Arc::default(),
            _ => serve(outside, address, names).map_err(|why| {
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
        lock(&self.site.texts).insert(name.to_owned(), text.into());
        Ok(())
    }
}

fn serve(outside: &Outside, address: &str, names: &[String]) -> io::Result<Arc<Site>> {
    let listener = match address.trim_start_matches(':').parse::<u16>() {
        Ok(port) => outside.listen(&format!("127.0.0.1:{port}"))?,
        Err(_) => outside.listen(address)?,
    };
    let own = names.iter().map(String::as_str).chain([address]);
    let own = own.map(host_name).collect();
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
        names: (is_loopback || !names.is_empty()).then_some(own),
        address,
        ..Site::default()
    });
    let shared = Arc::clone(&site);
    // Errors are ignored: a client that gets no complete response polls again.
    let answer = move |outside: &Outside, client| drop(shared.answer(outside, client));
    outside.spawn("web", move |outside| {
        clients::accept(outside, &listener, answer)
    })?;
    Ok(site)
}

impl Site {
    fn answer(&self, outside: &Outside, mut client: Client) -> io::Result<()> {
        let request = Request::read(&mut client)?;
        let (folder, name) = request.path.rsplit_once('/').unwrap_or_default();
        let is_public = READSB.contains(&name);
        let names = self.names.as_ref().filter(|_| !is_public);
        let is_foreign = names.is_some_and(|names| request.has_foreign_host(names));
        let empty = |status| (status, (JSON, "{}".into()));
        let (status, (kind, body)) = match (&*request.method, folder.strip_prefix("/hosts/")) {
            _ if is_foreign => ("403 Forbidden", ("text/plain", FOREIGN_HOST.into())),
            ("POST", Some(host)) if self.forward_control(outside, &request, name, host) => {
                empty("200 OK")
            }
            ("POST", _) => empty("403 Forbidden"),
            ("GET" | "HEAD", _) => match self.text(outside, name) {
                Some(document) => ("200 OK", document),
                None => empty("404 Not Found"),
            },
            _ => empty("404 Not Found"),
        };
        let policy = if is_public {
            "Access-Control-Allow-Origin: *"
        } else {
            "Content-Security-Policy: default-src 'self'; img-src data:; frame-ancestors 'none'"
        };
        let mut client = BufWriter::new(client);
        write!(
            client,
            "HTTP/1.1 {status}\r\nContent-Type: {kind}; charset=utf-8\r\n{policy}\r\n\
             X-Content-Type-Options: nosniff\r\nCache-Control: no-store\r\n\
             Content-Length: {}\r\nConnection: close\r\n\r\n",
            body.len()
        )?;
        if request.method != "HEAD" {
            client.write_all(body.as_bytes())?;
        }
        client.flush()
    }

    fn forward_control(&self, outside: &Outside, request: &Request, act: &str, host: &str) -> bool {
        let order = self.control.as_ref().zip(request.field("x-token"));
        order.is_some_and(|(control, token)| {
            control.order(outside, token, act, host).unwrap_or(false)
        })
    }

    /// Returns the media type and contents of the named document.
    fn text(&self, outside: &Outside, name: &str) -> Option<(&'static str, Arc<str>)> {
        if let Some((_, kind, text)) = FILES.iter().find(|(file, ..)| *file == name) {
            return Some((kind, (*text).into()));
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
            *known = (outside.monotonic() + STATUS_AGE, text.into());
        }
        Some((JSON, known.1.clone()))
    }
}

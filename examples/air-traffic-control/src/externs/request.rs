//! Reads the head of an HTTP request.

use std::io::{self, BufRead, BufReader, Read};
use std::net::IpAddr;

/// Maximum size of a request head.
const BYTES_MAX: u64 = 16 * 1024;

/// Domains that public DNS does not serve.
const LOCAL_DOMAINS: [&str; 5] = [
    ".localhost",
    ".localdomain",
    ".local",
    ".internal",
    ".home.arpa",
];

pub struct Request {
    pub method: String,
    /// The path without the query.
    pub path: String,
    /// The header lines.
    fields: Vec<String>,
}

impl Request {
    /// Reads up to the first empty line or the end of the stream. Fails if the head is too long.
    pub fn read(stream: impl Read) -> io::Result<Self> {
        let mut stream = BufReader::new(stream).take(BYTES_MAX);
        let lines: Vec<String> = (&mut stream)
            .lines()
            .take_while(|line| !matches!(line.as_deref(), Ok("")))
            .collect::<Result<_, _>>()?;
        let (first, fields) = lines
            .split_first()
            .filter(|_| stream.limit() > 0)
            .ok_or(io::ErrorKind::InvalidData)?;
        let mut words = first.split([' ', '?']).map(str::to_owned);
        Ok(Self {
            method: words.next().unwrap_or_default(),
            path: words.next().unwrap_or_default(),
            fields: fields.to_vec(),
        })
    }

    /// Returns the value of a header.
    pub fn field(&self, name: &str) -> Option<&str> {
        let mut fields = self.fields.iter().filter_map(|line| line.split_once(':'));
        let (_, value) = fields.find(|(key, _)| key.eq_ignore_ascii_case(name))?;
        Some(value.trim())
    }

    /// Whether the `Host` header has a public DNS name that is not in `names`. The owner of such a
    /// name can point it at this server, and then read the responses from a page of their own (*DNS
    /// rebinding*). Browsers always send the header.
    pub fn has_foreign_host(&self, names: &[String]) -> bool {
        let host = host_name(self.field("host").unwrap_or_default());
        host.contains('.')
            && host.parse::<IpAddr>().is_err()
            && !LOCAL_DOMAINS.iter().any(|domain| host.ends_with(domain))
            && !names.contains(&host)
    }
}

/// Returns the host of `HOST[:PORT]` in lower case, without brackets or a final dot.
pub fn host_name(address: &str) -> String {
    let host = match address.strip_prefix('[') {
        Some(rest) => rest.split(']').next(),
        None => address.split(':').next(),
    };
    let host = host.unwrap_or_default().trim_end_matches('.');
    host.to_ascii_lowercase()
}

//! A plain HTTP client, which can also send what a library would refuse to.

use serde_json::Value;
use std::io::{Read as _, Write as _};
use std::net::{SocketAddr, TcpStream};

#[derive(Clone)]
pub struct Request {
    pub address: SocketAddr,
    line: String,
    headers: Vec<(String, String)>,
    body: Vec<u8>,
}

#[derive(Debug)]
pub struct Response {
    pub status: u16,
    head: String,
    pub body: Vec<u8>,
}

impl Request {
    /// `line` is the verb and the path.
    pub fn new(address: SocketAddr, line: &str) -> Self {
        let (line, headers, body) = (line.to_owned(), Vec::new(), Vec::new());
        Self {
            address,
            line,
            headers,
            body,
        }
        .header("Host", "test")
        .header("Connection", "close")
    }

    pub fn header(self, name: &str, value: impl ToString) -> Self {
        let mut request = self.without(name);
        request.headers.push((name.to_owned(), value.to_string()));
        request
    }

    pub fn without(mut self, name: &str) -> Self {
        self.headers.retain(|it| it.0 != name);
        self
    }

    pub fn token(self, token: &str) -> Self {
        self.header("Authorization", format!("Bearer {token}"))
    }

    pub fn key(self, key: impl ToString) -> Self {
        self.header("Idempotency-Key", key)
    }

    pub fn body(mut self, body: impl Into<Vec<u8>>) -> Self {
        self.body = body.into();
        let length = self.body.len();
        self.header("Content-Length", length)
    }

    pub fn json(self, json: impl ToString) -> Self {
        self.body(json.to_string())
            .header("Content-Type", "application/json")
    }

    /// Sends the request without waiting for the response.
    pub fn start(&self) -> TcpStream {
        let mut stream = TcpStream::connect(self.address).unwrap();
        stream
            .set_read_timeout(Some(cmsl_harness::TIMEOUT))
            .unwrap();
        let headers: String = self
            .headers
            .iter()
            .map(|it| format!("{}: {}\r\n", it.0, it.1))
            .collect();
        let head = format!("{} HTTP/1.1\r\n{headers}\r\n", self.line);
        stream
            .write_all(&[head.as_bytes(), &self.body].concat())
            .unwrap();
        stream
    }

    pub fn send(&self) -> Response {
        Response::read(self.start())
    }

    /// Follows the rule for clients: repeats the request after 429 and 5xx.
    pub fn repeat(&self) -> Response {
        cmsl_harness::until("a final status", || {
            Some(self.send()).filter(|it| it.status != 429 && it.status < 500)
        })
    }
}

impl Response {
    pub fn read(mut stream: TcpStream) -> Self {
        let mut bytes = Vec::new();
        stream.read_to_end(&mut bytes).unwrap();
        let end = bytes
            .windows(4)
            .position(|it| it == b"\r\n\r\n")
            .expect("a response");
        let head = String::from_utf8(bytes[..end].to_vec()).unwrap();
        Self {
            status: head[9..12].parse().unwrap(),
            head,
            body: bytes.split_off(end + 4),
        }
    }

    pub fn header(&self, name: &str) -> Option<&str> {
        self.head
            .lines()
            .find_map(|line| line.strip_prefix(name)?.strip_prefix(": "))
    }

    pub fn json(&self) -> Value {
        serde_json::from_slice(&self.body).unwrap_or_else(|why| panic!("{why}: {}", self.head))
    }

    #[track_caller]
    pub fn result(&self) -> Value {
        assert_eq!(self.status, 200, "{}", String::from_utf8_lossy(&self.body));
        self.json()
    }

    /// Checks that the response is this problem, and returns the document.
    #[track_caller]
    pub fn problem(&self, status: u16, title: &str) -> Value {
        let json = self.json();
        assert_eq!(
            (self.status, json["title"].as_str()),
            (status, Some(title)),
            "{json}"
        );
        assert_eq!(
            (&json["status"], &json["type"]),
            (&status.into(), &format!("/problems/{title}").into())
        );
        assert_eq!(
            self.header("content-type"),
            Some("application/problem+json")
        );
        assert_eq!(
            self.header("retry-after").is_some(),
            [429, 503, 504].contains(&status)
        );
        json
    }

    #[track_caller]
    pub fn says(&self, status: u16, title: &str, text: &str) {
        let problem = self.problem(status, title);
        assert!(
            problem["detail"].as_str().unwrap().contains(text),
            "{problem}"
        );
    }
}

//! A minimal WebDriver client for Chromium.

#![expect(
    clippy::unwrap_used,
    reason = "a test that cannot drive the browser should stop"
)]

use crate::{Process, until};
use serde_json::{Value, json};
use std::io::{self, BufRead as _, BufReader, Read as _, Write as _};
use std::net::TcpStream;
use std::process::{Command, Stdio};

/// Sends an HTTP request and returns the status and body of the response. `head` is the request
/// line without the HTTP version.
pub fn http(address: &str, head: &str, fields: &str, body: &str) -> io::Result<(u16, String)> {
    let mut stream = TcpStream::connect(address)?;
    let length = body.len();
    let request = format!(
        "{head} HTTP/1.1\r\nHost: {address}\r\n{fields}Content-Length: {length}\r\n\r\n{body}"
    );
    stream.write_all(request.as_bytes())?;
    let mut answer = BufReader::new(stream);
    let head: Vec<String> = answer
        .by_ref()
        .lines()
        .map_while(Result::ok)
        .take_while(|line| !line.is_empty())
        .collect();
    let length = head
        .iter()
        .find_map(|line| line.strip_prefix("Content-Length:")?.trim().parse().ok());
    let body = io::read_to_string(answer.take(length.ok_or(io::ErrorKind::InvalidData)?))?;
    Ok((head[0][9..12].parse().unwrap(), body))
}

/// Waits for a line of `output` that contains `text`, and returns the rest of that line. A thread
/// drains the remaining output, so that the process never blocks on the pipe.
pub fn announced(output: impl io::Read + Send + 'static, text: &str) -> String {
    let mut lines = BufReader::new(output)
        .lines()
        .map_while(Result::ok)
        .inspect(|line| eprintln!("{line}"));
    let found = lines.find_map(|line| Some(line.split_once(text)?.1.to_owned()));
    std::thread::spawn(move || lines.for_each(drop));
    found.unwrap_or_else(|| panic!("the output never contained `{text}`"))
}

/// A headless Chromium, which is closed when this is dropped.
pub struct Browser {
    address: String,
    session: String,
    _driver: Process,
}

impl Browser {
    /// Needs `chromedriver` on the path.
    #[must_use]
    pub fn start() -> Self {
        let mut driver = Process::spawn(
            Command::new("chromedriver")
                .arg("--port=0")
                .stdout(Stdio::piped()),
        );
        let port = announced(driver.stdout.take().unwrap(), "successfully on port ");
        let mut browser = Self {
            address: format!("127.0.0.1:{}", port.trim_end_matches('.')),
            session: "/session".to_owned(),
            _driver: driver,
        };
        let mut args = vec![
            "--headless",
            "--disable-gpu",
            "--disable-quic",
            "--disable-dev-shm-usage",
            "--disable-component-update",
            "--disable-background-networking",
            "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1",
        ];
        args.extend(
            rustix::process::geteuid()
                .is_root()
                .then_some("--no-sandbox"),
        );
        let session = browser.post(
            "",
            &json!({"capabilities": {"alwaysMatch": {"goog:chromeOptions": {"args": args}}}}),
        );
        browser.session = format!("/session/{}", session["sessionId"].as_str().unwrap());
        browser.resize(1440, 900);
        browser
    }

    /// Sends a WebDriver command, and returns its value.
    pub fn post(&self, path: &str, body: &Value) -> Value {
        let (status, answer) = http(
            &self.address,
            &format!("POST {}{path}", self.session),
            "",
            &body.to_string(),
        )
        .unwrap();
        assert_eq!(status, 200, "{answer}");
        serde_json::from_str::<Value>(&answer).unwrap()["value"].take()
    }

    fn devtools(&self, command: &str, parameters: &Value) -> Value {
        self.post(
            "/goog/cdp/execute",
            &json!({"cmd": command, "params": parameters}),
        )
    }

    /// A width below 600 emulates a phone.
    pub fn resize(&self, width: u32, height: u32) {
        let screen = json!({"width": width, "height": height, "deviceScaleFactor": 1, "mobile": width < 600});
        self.devtools("Emulation.setDeviceMetricsOverride", &screen);
    }

    /// Evaluates a JavaScript expression. If it yields a promise, waits for the promise.
    pub fn value(&self, expression: &str) -> Value {
        self.post(
            "/execute/sync",
            &json!({"script": format!("return {expression}"), "args": []}),
        )
    }

    /// Returns the visible text of an element, which is empty if there is none.
    pub fn text(&self, selector: &str) -> String {
        let text = self.value(&format!("document.querySelector('{selector}')?.innerText"));
        text.as_str().unwrap_or_default().to_owned()
    }

    /// Waits until the text of the element contains `text`.
    pub fn sees(&self, selector: &str, text: &str) {
        until(&format!("`{text}` in {selector}"), || {
            self.text(selector).contains(text).then_some(())
        });
    }

    /// Waits until the element exists, then sends `keys` to it.
    pub fn press(&self, selector: &str, keys: &str) {
        let is_there = format!("document.querySelector({}) !== null", json!(selector));
        until(selector, || (self.value(&is_there) == true).then_some(()));
        let found = self.post(
            "/element",
            &json!({"using": "css selector", "value": selector}),
        );
        let id = found
            .as_object()
            .unwrap()
            .values()
            .next()
            .unwrap()
            .as_str()
            .unwrap();
        self.post(&format!("/element/{id}/value"), &json!({"text": keys}));
    }

    /// Saves a screenshot in the build folder, for manual inspection.
    pub fn screenshot(&self, name: &str) {
        let picture = self.devtools("Page.captureScreenshot", &json!({}));
        let test = std::env::current_exe().unwrap();
        let file = test.parent().unwrap().with_file_name(format!("{name}.png"));
        let file = std::fs::File::create(file).unwrap();
        let mut decoder = Command::new("base64")
            .arg("-d")
            .stdin(Stdio::piped())
            .stdout(file)
            .spawn()
            .unwrap();
        decoder
            .stdin
            .take()
            .unwrap()
            .write_all(picture["data"].as_str().unwrap().as_bytes())
            .unwrap();
        assert!(decoder.wait().unwrap().success());
    }
}

impl Drop for Browser {
    fn drop(&mut self) {
        let _ = http(&self.address, &format!("DELETE {}", self.session), "", "");
    }
}

//! A scripted editor, which starts `cmsl lsp` and exchanges protocol messages with it.

use cmsl_tests::Cmsl;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::io::{BufRead, BufReader, Write};
use std::path::Path;
use std::process::{Child, ChildStdin, Stdio};
use std::sync::mpsc::{Receiver, channel};
use std::time::Duration;

/// Timeout for a message from the server, far longer than any response should take.
const WITHIN: Duration = Duration::from_secs(60);

/// A connection to a language server process.
pub struct Client {
    child: Child,
    input: Option<ChildStdin>,
    messages: Receiver<Value>,
    next_id: i32,
    versions: BTreeMap<String, i32>,
    texts: BTreeMap<String, String>,
}

impl Client {
    /// Starts the server without initialising it.
    pub fn silent() -> Self {
        let mut child = Cmsl::new(["lsp", "--stdio"])
            .into_command()
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::null())
            .spawn()
            .unwrap();
        let mut output = BufReader::new(child.stdout.take().unwrap());
        let (sender, messages) = channel();
        std::thread::spawn(move || {
            while let Some(message) = read(&mut output) {
                if sender.send(message).is_err() {
                    return;
                }
            }
        });
        Self {
            input: child.stdin.take(),
            child,
            messages,
            next_id: 0,
            versions: BTreeMap::new(),
            texts: BTreeMap::new(),
        }
    }

    /// Starts and initialises the server with the capabilities of a typical editor.
    pub fn start() -> Self {
        let (client, agreed) = Self::start_as(json!({ "textDocument": {
            "codeAction": { "codeActionLiteralSupport": { "codeActionKind": { "valueSet": [] } } },
            "hover": { "contentFormat": ["markdown", "plaintext"] },
            "publishDiagnostics": { "relatedInformation": true },
        } }));
        assert_eq!(agreed["positionEncoding"], "utf-16");
        client
    }

    /// Starts and initialises the server with these client capabilities. Also returns the server's
    /// capabilities.
    pub fn start_as(capabilities: Value) -> (Self, Value) {
        let mut client = Self::silent();
        let params = json!({ "capabilities": capabilities });
        let agreed = client.request("initialize", params).unwrap();
        client.notify("initialized", json!({}));
        (client, agreed["capabilities"].clone())
    }

    /// Sends bytes without framing.
    pub fn raw(&mut self, bytes: &[u8]) {
        let input = self.input.as_mut().unwrap();
        input.write_all(bytes).unwrap();
        input.flush().unwrap();
    }

    /// Closes the server's input.
    pub fn hang_up(&mut self) {
        self.input = None;
    }

    /// Closes the server's input, waits for it to exit, and returns its status.
    pub fn status(mut self) -> Option<i32> {
        self.input = None;
        self.child.wait().unwrap().code()
    }

    pub fn send(&mut self, message: &Value) {
        let text = message.to_string();
        self.raw(format!("Content-Length: {}\r\n\r\n{text}", text.len()).as_bytes());
    }

    pub fn notify(&mut self, method: &str, params: Value) {
        self.send(&json!({ "jsonrpc": "2.0", "method": method, "params": params }));
    }

    /// Sends a request and returns its id.
    pub fn ask(&mut self, method: &str, params: Value) -> i32 {
        self.next_id += 1;
        let id = self.next_id;
        self.send(&json!({ "jsonrpc": "2.0", "id": id, "method": method, "params": params }));
        id
    }

    /// Waits for the response to a request, and returns its result or error.
    pub fn answer(&mut self, id: i32) -> Result<Value, Value> {
        loop {
            let message = self.next();
            if message["id"] == json!(id) && message.get("method").is_none() {
                return match message.get("error") {
                    Some(error) => Err(error.clone()),
                    None => Ok(message["result"].clone()),
                };
            }
        }
    }

    pub fn request(&mut self, method: &str, params: Value) -> Result<Value, Value> {
        let id = self.ask(method, params);
        self.answer(id)
    }

    /// Waits for the next message of any kind.
    pub fn next(&mut self) -> Value {
        self.messages
            .recv_timeout(WITHIN)
            .expect("the server sent no message")
    }

    pub fn open(&mut self, path: &Path, text: &str) -> String {
        let uri = format!("file://{}", path.display());
        self.open_as(&uri, text);
        uri
    }

    /// Opens a document with this URI.
    pub fn open_as(&mut self, uri: &str, text: &str) {
        self.versions.insert(uri.to_owned(), 1);
        self.texts.insert(uri.to_owned(), text.to_owned());
        let item = json!({ "uri": uri, "languageId": "cmsl", "version": 1, "text": text });
        self.notify("textDocument/didOpen", json!({ "textDocument": item }));
    }

    /// Replaces a part of a document, as typing does.
    pub fn edit(&mut self, uri: &str, range: Option<Value>, text: &str) {
        let version = self.versions.get_mut(uri).unwrap();
        *version += 1;
        let mut change = json!({ "text": text });
        if let Some(range) = range {
            change["range"] = range;
        }
        let params = json!({
            "textDocument": { "uri": uri, "version": version },
            "contentChanges": [change],
        });
        self.notify("textDocument/didChange", params);
    }

    /// Replaces the whole of a document.
    pub fn replace(&mut self, uri: &str, text: &str) {
        self.texts.insert(uri.to_owned(), text.to_owned());
        self.edit(uri, None, text);
    }

    /// Waits for the next diagnostics of the document's current version.
    pub fn diagnostics(&mut self, uri: &str) -> Vec<Value> {
        let version = self.versions.get(uri).copied();
        loop {
            let message = self.next();
            let params = &message["params"];
            if message["method"] == "textDocument/publishDiagnostics"
                && params["uri"] == uri
                && version.is_none_or(|version| params["version"] == version)
            {
                return params["diagnostics"].as_array().unwrap().clone();
            }
        }
    }

    /// Sends a request for the position that `needle` marks, in the text that was last opened or
    /// replaced under this URI.
    pub fn at(&mut self, method: &str, uri: &str, needle: &str) -> Value {
        let position = position(&self.texts[uri], needle);
        let params = json!({ "textDocument": { "uri": uri }, "position": position });
        self.request(method, params).unwrap()
    }

    /// Returns the completion labels at the position that `needle` marks.
    pub fn proposals(&mut self, uri: &str, needle: &str) -> Vec<String> {
        let result = self.at("textDocument/completion", uri, needle);
        let items = result["items"].as_array().unwrap().iter();
        items
            .map(|item| item["label"].as_str().unwrap().to_owned())
            .collect()
    }

    /// Sends `shutdown` and `exit`, and checks the exit status.
    pub fn shut_down(mut self) {
        assert_eq!(self.request("shutdown", Value::Null), Ok(Value::Null));
        self.notify("exit", Value::Null);
        assert_eq!(self.status(), Some(0));
    }
}

fn read(output: &mut impl BufRead) -> Option<Value> {
    let mut length = 0;
    loop {
        let mut line = String::new();
        output
            .read_line(&mut line)
            .ok()
            .filter(|&count| count > 0)?;
        if line == "\r\n" {
            break;
        }
        if let Some(value) = line.strip_prefix("Content-Length: ") {
            length = value.trim().parse().unwrap();
        }
    }
    let mut bytes = vec![0; length];
    output.read_exact(&mut bytes).ok()?;
    Some(serde_json::from_slice(&bytes).unwrap())
}

/// Finds `needle`, ignoring its `|`, and returns the position that the `|` marks.
pub fn position(text: &str, needle: &str) -> Value {
    let mark = needle.find('|').expect("the needle has no `|`");
    let found = text
        .find(&needle.replace('|', ""))
        .expect("the needle is not in the text");
    place(text, found + mark)
}

/// Converts a byte offset to a protocol position, with columns in UTF-16 code units.
pub fn place(text: &str, offset: usize) -> Value {
    let before = &text[..offset];
    let line = before.matches('\n').count();
    let start = before.rfind('\n').map_or(0, |at| at + 1);
    json!({ "line": line, "character": text[start..offset].encode_utf16().count() })
}

/// Returns `text` with the protocol's text edits applied.
pub fn edited(text: &str, edits: &Value) -> String {
    let offset = |position: &Value| {
        let line = position["line"].as_u64().unwrap() as usize;
        let start: usize = text.split_inclusive('\n').take(line).map(str::len).sum();
        let mut units = position["character"].as_u64().unwrap();
        let mut at = start;
        for c in text[start..].chars() {
            if units == 0 {
                break;
            }
            units -= c.len_utf16() as u64;
            at += c.len_utf8();
        }
        at
    };
    let mut edits: Vec<(usize, usize, &str)> = edits
        .as_array()
        .unwrap()
        .iter()
        .map(|edit| {
            let range = &edit["range"];
            let text = edit["newText"].as_str().unwrap();
            (offset(&range["start"]), offset(&range["end"]), text)
        })
        .collect();
    edits.sort();
    let mut made = text.to_owned();
    for (start, end, new) in edits.into_iter().rev() {
        made.replace_range(start..end, new);
    }
    made
}

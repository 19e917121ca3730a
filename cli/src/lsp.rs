//! `cmsl lsp`: the language server.
//!
//! One thread reads messages, one analyses (parses and type-checks) programs, and the main thread
//! holds the documents and answers requests. A request waits briefly for the analysis of the
//! current text. If that is not ready in time, the request is answered from the previous analysis,
//! with positions adjusted for the edits made since. Small programs thus get up-to-date answers,
//! and large ones do not stall the editor.

mod analysis;
mod complete;
mod documents;
mod editor;
mod frame;
mod navigate;
mod outline;
mod place;
mod protocol;
mod receiver;
mod rename;
mod report;
mod requests;
mod signature;
mod text;
mod tokens;
mod watch;
mod words;

use crate::failure::Failure;
use analysis::{Outcome, Root, Snapshot};
use documents::{Document, Documents};
use editor::Editor;
use frame::Frame;
use lsp_server::{Message, Notification, Request, RequestId, Response};
use place::World;
use protocol::{DidChange, DidOpen, OfDocument};
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::io::Write;
use std::path::PathBuf;
use std::process::ExitCode;
use std::sync::Arc;
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};
use std::time::{Duration, Instant};
use text::Text;
use watch::Files;

/// Time that a request waits for the analysis of the current text.
const TIMEOUT: Duration = Duration::from_millis(20);
/// Time that a request waits if there is no previous analysis of its document, or if it cannot use
/// an outdated one.
const TIMEOUT_MAX: Duration = Duration::from_secs(10);

/// An event for the main thread.
enum Event {
    Frame(Frame),
    Analysed(Outcome),
    Broken(std::io::Error),
}

/// Serves requests on stdin and stdout until the editor sends `exit`.
pub fn run() -> Result<ExitCode, Failure> {
    let (sender, events) = channel();
    let snapshots = analysis::start(sender.clone(), Event::Analysed)
        .map_err(|why| Failure::world(format!("cannot start a thread: {why}")))?;
    std::thread::spawn(move || read(&sender));
    let mut server = Server {
        out: std::io::stdout(),
        snapshots,
        state: State::Fresh,
        editor: Editor::default(),
        documents: Documents::new(),
        generation: 0,
        disk: 0,
        next_look: Instant::now(),
        roots: Vec::new(),
        manifests: Files::default(),
        analysed: 0,
        waiting: Vec::new(),
        published: BTreeMap::new(),
    };
    server.serve(&events)
}

fn read(events: &Sender<Event>) {
    let mut input = std::io::stdin().lock();
    loop {
        let event = match frame::read(&mut input) {
            Ok(frame) => Event::Frame(frame),
            Err(why) => Event::Broken(why),
        };
        let last = matches!(event, Event::Broken(_) | Event::Frame(Frame::End));
        if events.send(event).is_err() || last {
            return;
        }
    }
}

/// The lifecycle state of the LSP session.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum State {
    Fresh,
    Running,
    ShutDown,
}

/// A request that is waiting for an analysis.
struct Waiting {
    request: Request,
    deadline: Instant,
}

struct Server<W> {
    out: W,
    snapshots: Sender<Snapshot>,
    state: State,
    editor: Editor,
    documents: Documents,
    /// Incremented on every change to the inputs of the analysis.
    generation: u64,
    disk: u64,
    /// The time of the next poll for changed files.
    next_look: Instant,
    roots: Vec<Arc<Root>>,
    manifests: Files,
    /// The value of `generation` that the analysed programs in `roots` reflect.
    analysed: u64,
    waiting: Vec<Waiting>,
    /// The version and diagnostics last published for each file.
    published: BTreeMap<PathBuf, (Option<i64>, Vec<Value>)>,
}

impl<W: Write> Server<W> {
    fn serve(&mut self, events: &Receiver<Event>) -> Result<ExitCode, Failure> {
        loop {
            let deadlines = self.waiting.iter().map(|waiting| waiting.deadline);
            let deadline = deadlines.fold(self.next_look, Instant::min);
            let event = events.recv_timeout(deadline.saturating_duration_since(Instant::now()));
            match event {
                Ok(Event::Frame(Frame::Message(Message::Notification(notification))))
                    if notification.method == "exit" =>
                {
                    return Ok(self.exit());
                }
                Ok(Event::Frame(Frame::End)) => return Ok(self.exit()),
                Ok(Event::Frame(frame)) => self.frame(frame)?,
                Ok(Event::Analysed(outcome)) => self.analysed(outcome)?,
                Ok(Event::Broken(why)) => {
                    return Err(Failure::world(format!(
                        "cannot read the editor's messages: {why}"
                    )));
                }
                Err(RecvTimeoutError::Timeout) => {}
                Err(RecvTimeoutError::Disconnected) => return Ok(self.exit()),
            }
            self.answer_due(Instant::now())?;
            self.look(Instant::now());
        }
    }

    /// If a poll is due, checks whether any file that was read from disk has changed, and if so
    /// requests a new analysis.
    fn look(&mut self, now: Instant) {
        if now < self.next_look {
            return;
        }
        self.next_look = now + watch::POLL_INTERVAL;
        let is_current = self.analysed == self.generation;
        let mut files = self.roots.iter().map(|root| &root.unopened);
        if is_current && (self.manifests.have_changed() || files.any(Files::have_changed)) {
            self.disk += 1;
            self.changed();
        }
    }

    /// Returns the exit status that LSP specifies: 0 only after `shutdown`.
    fn exit(&self) -> ExitCode {
        ExitCode::from(u8::from(self.state != State::ShutDown))
    }

    fn frame(&mut self, frame: Frame) -> Result<(), Failure> {
        match frame {
            Frame::Message(Message::Request(request)) => self.request(request),
            Frame::Message(Message::Notification(notification)) => self.notification(notification),
            // Our only request registers file watchers, and its response does not matter.
            Frame::Message(Message::Response(_)) | Frame::End => Ok(()),
            Frame::Garbage(why) => self.write(&json!({
                "jsonrpc": "2.0",
                "id": null,
                "error": { "code": protocol::PARSE_ERROR, "message": why },
            })),
        }
    }

    fn request(&mut self, request: Request) -> Result<(), Failure> {
        let refuse = |code, why: &str| Response::new_err(request.id.clone(), code, why.to_owned());
        match (self.state, request.method.as_str()) {
            (State::Fresh, "initialize") => {
                self.state = State::Running;
                self.editor = Editor::of(&request.params);
                self.respond(Response::new_ok(request.id, self.editor.capabilities()))
            }
            (State::Fresh, _) => self.respond(refuse(
                protocol::NOT_INITIALIZED,
                "`initialize` must be the first request",
            )),
            (State::ShutDown, _) | (_, "initialize") => self.respond(refuse(
                protocol::INVALID_REQUEST,
                "the request is not allowed in the server's current state",
            )),
            (State::Running, "shutdown") => {
                self.answer_due(Instant::now() + TIMEOUT_MAX * 2)?;
                self.state = State::ShutDown;
                self.respond(Response::new_ok(request.id, Value::Null))
            }
            (State::Running, method) if !requests::is_known(method) => {
                self.respond(refuse(protocol::METHOD_NOT_FOUND, "unknown request method"))
            }
            (State::Running, _) => {
                let patience = self.patience(&request);
                let deadline = Instant::now() + patience;
                self.waiting.push(Waiting { request, deadline });
                Ok(())
            }
        }
    }

    fn patience(&self, request: &Request) -> Duration {
        let is_known = requests::document(&request.params).is_none_or(|path| {
            !self.documents.contains_key(&path)
                || self.roots.iter().any(|root| root.file(&path).is_some())
        });
        if !requests::needs_analysis(&request.method) {
            Duration::ZERO
        } else if is_known && !requests::needs_present(&request.method) {
            TIMEOUT
        } else {
            TIMEOUT_MAX
        }
    }

    /// Answers the requests whose deadline has passed, or all of them if the analysis is current.
    fn answer_due(&mut self, now: Instant) -> Result<(), Failure> {
        let current = self.analysed == self.generation;
        let (due, rest): (Vec<Waiting>, Vec<Waiting>) = std::mem::take(&mut self.waiting)
            .into_iter()
            .partition(|waiting| current || waiting.deadline <= now);
        self.waiting = rest;
        for waiting in due {
            let Request { id, method, params } = waiting.request;
            let response = match requests::answer(self.world(), &method, params) {
                Ok(value) => Response::new_ok(id, value),
                Err((code, why)) => Response::new_err(id, code, why),
            };
            self.respond(response)?;
        }
        Ok(())
    }

    fn world(&self) -> World<'_> {
        World {
            roots: &self.roots,
            documents: &self.documents,
            editor: self.editor,
        }
    }

    fn notification(&mut self, notification: Notification) -> Result<(), Failure> {
        if self.state != State::Running {
            return Ok(());
        }
        let Notification { method, params } = notification;
        if method == "$/cancelRequest" {
            let Some(cancel) = parsed::<protocol::Cancel>(params) else {
                return Ok(());
            };
            return self.cancel(&cancel.id);
        }
        // Answer pending requests before the text that they refer to changes.
        if method.starts_with("textDocument/did") {
            self.answer_due(Instant::now() + TIMEOUT_MAX * 2)?;
        }
        match method.as_str() {
            "initialized" if self.editor.watches_files => self.write(&watch::request())?,
            "textDocument/didOpen" => {
                let Some(DidOpen {
                    text_document: item,
                }) = parsed(params)
                else {
                    return Ok(());
                };
                let document = Document {
                    text: Arc::new(Text::new(item.text, self.editor.encoding)),
                    version: item.version,
                    uri: item.uri,
                };
                self.documents
                    .insert(documents::path(&document.uri), document);
                self.changed();
            }
            "textDocument/didChange" => {
                if let Some(change) = parsed(params) {
                    self.change(change);
                }
            }
            "textDocument/didClose" => {
                let Some(OfDocument { text_document }) = parsed(params) else {
                    return Ok(());
                };
                self.documents.remove(&documents::path(&text_document.uri));
                self.changed();
            }
            "textDocument/didSave" | "workspace/didChangeWatchedFiles" => {
                self.disk += 1;
                self.changed();
            }
            _ => {}
        }
        Ok(())
    }

    fn cancel(&mut self, id: &RequestId) -> Result<(), Failure> {
        let place = self
            .waiting
            .iter()
            .position(|waiting| waiting.request.id == *id);
        let Some(place) = place else { return Ok(()) };
        let cancelled = self.waiting.remove(place);
        let why = "request cancelled".to_owned();
        self.respond(Response::new_err(
            cancelled.request.id,
            protocol::CANCELLED,
            why,
        ))
    }

    fn change(&mut self, change: DidChange) {
        let path = documents::path(&change.text_document.uri);
        let Some(document) = self.documents.get_mut(&path) else {
            return;
        };
        for change in change.content_changes {
            document.text = Arc::new(document.text.changed(change.range, &change.text));
        }
        document.version = change.text_document.version;
        self.changed();
    }

    fn changed(&mut self) {
        self.generation += 1;
        // Cannot fail: the worker runs as long as this thread does.
        let _ = self.snapshots.send(Snapshot {
            generation: self.generation,
            documents: self.documents.clone(),
            disk: self.disk,
            encoding: self.editor.encoding,
        });
    }

    fn analysed(&mut self, outcome: Outcome) -> Result<(), Failure> {
        self.analysed = outcome.generation;
        self.roots = outcome.roots;
        self.manifests = outcome.manifests;
        // Answer requests before publishing diagnostics, because the user is waiting for them.
        self.answer_due(Instant::now())?;
        let found = report::diagnostics(self.world());
        let mut news: Vec<(PathBuf, Option<i64>, Vec<Value>)> = Vec::new();
        for path in self.published.keys() {
            if !found.contains_key(path) {
                news.push((path.clone(), None, Vec::new()));
            }
        }
        for (path, (version, said)) in &found {
            let old = self.published.get(path);
            let is_news = match old {
                Some((_, old)) => old != said,
                None => self.documents.contains_key(path) || !said.is_empty(),
            };
            if is_news {
                news.push((path.clone(), *version, said.clone()));
            }
        }
        for (path, version, said) in news {
            let mut params = json!({
                "uri": documents::uri(&path, &self.documents),
                "diagnostics": said,
            });
            if let (Some(version), Some(fields)) = (version, params.as_object_mut()) {
                fields.insert("version".to_owned(), json!(version));
            }
            self.write(&json!({
                "jsonrpc": "2.0",
                "method": "textDocument/publishDiagnostics",
                "params": params,
            }))?;
        }
        self.published = found;
        Ok(())
    }

    fn respond(&mut self, response: Response) -> Result<(), Failure> {
        Message::Response(response)
            .write(&mut self.out)
            .map_err(|why| write_failure(&why))
    }

    fn write(&mut self, message: &Value) -> Result<(), Failure> {
        let text = message.to_string();
        write!(self.out, "Content-Length: {}\r\n\r\n{text}", text.len())
            .and_then(|()| self.out.flush())
            .map_err(|why| write_failure(&why))
    }
}

fn write_failure(why: &std::io::Error) -> Failure {
    Failure::world(format!("cannot write to the editor: {why}"))
}

/// Parses the parameters of a notification. Malformed ones are ignored, because a notification has
/// no response.
fn parsed<T: DeserializeOwned>(params: Value) -> Option<T> {
    serde_json::from_value(params).ok()
}

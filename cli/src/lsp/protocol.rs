//! The few Language Server Protocol structures that the language server parses. Outgoing messages
//! are built as JSON where they are needed.
//!
//! Names and fields follow version 3.17 of the protocol.

use serde::{Deserialize, Serialize};
use serde_json::Value;

/// The message could not be parsed, so its request id is unknown.
pub const PARSE_ERROR: i32 = -32700;
/// The request is invalid or not allowed in the current state.
pub const INVALID_REQUEST: i32 = -32600;
pub const METHOD_NOT_FOUND: i32 = -32601;
pub const INVALID_PARAMS: i32 = -32602;
/// The request arrived before `initialize`.
pub const NOT_INITIALIZED: i32 = -32002;
/// The client cancelled the request.
pub const CANCELLED: i32 = -32800;
/// The request is valid but cannot be fulfilled; the message gives the reason.
pub const REQUEST_FAILED: i32 = -32803;

/// A zero-based line and column.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Position {
    pub line: u32,
    pub character: u32,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Range {
    pub start: Position,
    pub end: Position,
}

/// A document identifier.
#[derive(Debug, Clone, Deserialize)]
pub struct Document {
    pub uri: String,
    #[serde(default)]
    pub version: Option<i64>,
}

/// A document with its text.
#[derive(Debug, Clone, Deserialize)]
pub struct Item {
    pub uri: String,
    #[serde(default)]
    pub version: Option<i64>,
    pub text: String,
}

/// `textDocument/didOpen`
#[derive(Debug, Clone, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct DidOpen {
    pub text_document: Item,
}

/// One change of a document.
#[derive(Debug, Clone, Deserialize)]
pub struct Change {
    #[serde(default)]
    pub range: Option<Range>,
    pub text: String,
}

/// `textDocument/didChange`
#[derive(Debug, Clone, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct DidChange {
    pub text_document: Document,
    pub content_changes: Vec<Change>,
}

/// `textDocument/didClose`, `didSave`, `formatting`
#[derive(Debug, Clone, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct OfDocument {
    pub text_document: Document,
}

/// `textDocument/hover`, `definition`, `references`, `completion`, `prepareRename`, `rename`
#[derive(Debug, Clone, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct AtPosition {
    pub text_document: Document,
    pub position: Position,
    /// Only for `rename`.
    #[serde(default)]
    pub new_name: Option<String>,
    /// Only for `references`.
    #[serde(default)]
    pub context: Option<Value>,
}

/// `textDocument/codeAction`
#[derive(Debug, Clone, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct AtRange {
    pub text_document: Document,
    pub range: Range,
}

/// `$/cancelRequest`
#[derive(Debug, Clone, Deserialize)]
pub struct Cancel {
    pub id: lsp_server::RequestId,
}

//! The capabilities that the editor declares in `initialize`.
//!
//! As LSP specifies, a capability that is not mentioned is unsupported.

use super::text::Encoding;
use serde_json::{Value, json};

/// The format of documentation text.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Markup {
    #[default]
    Plain,
    Markdown,
}

/// The capabilities of an editor.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Editor {
    /// The unit of its columns.
    pub encoding: Encoding,
    /// The format of hover text.
    pub hover: Markup,
    /// The format of the documentation of completion items.
    pub documentation: Markup,
    /// Whether completion items may contain placeholders.
    pub has_snippets: bool,
    /// Whether it supports completion item kinds beyond those of the first protocol version.
    pub has_all_kinds: bool,
    /// Whether it supports versioned edits (`documentChanges`).
    pub compares_versions: bool,
    /// Whether it sends `prepareRename`.
    pub prepares_rename: bool,
    /// Whether a code action may contain an edit rather than only a command.
    pub has_action_edits: bool,
    /// Whether diagnostics may have related locations.
    pub has_related_places: bool,
    /// Whether the language server can register for file change notifications.
    pub watches_files: bool,
}

impl Editor {
    /// Reads the capabilities from the parameters of `initialize`.
    pub fn of(params: &Value) -> Self {
        let said = |path: &str| params.pointer(&format!("/capabilities/{path}"));
        let can = |path: &str| said(path).and_then(Value::as_bool).unwrap_or(false);
        let words = |path: &str| {
            let list = said(path).and_then(Value::as_array).into_iter().flatten();
            list.filter_map(Value::as_str)
        };
        // The editor lists formats in order of preference.
        let markup = |path: &str| {
            let mut known = words(path).filter_map(|word| match word {
                "markdown" => Some(Markup::Markdown),
                "plaintext" => Some(Markup::Plain),
                _ => None,
            });
            known.next().unwrap_or_default()
        };
        let mut encodings = words("general/positionEncodings").filter_map(Encoding::named);
        Self {
            encoding: encodings.next().unwrap_or_default(),
            hover: markup("textDocument/hover/contentFormat"),
            documentation: markup("textDocument/completion/completionItem/documentationFormat"),
            has_snippets: can("textDocument/completion/completionItem/snippetSupport"),
            has_all_kinds: said("textDocument/completion/completionItemKind/valueSet").is_some(),
            compares_versions: can("workspace/workspaceEdit/documentChanges"),
            prepares_rename: can("textDocument/rename/prepareSupport"),
            has_action_edits: said("textDocument/codeAction/codeActionLiteralSupport")
                .is_some_and(Value::is_object),
            has_related_places: can("textDocument/publishDiagnostics/relatedInformation"),
            watches_files: can("workspace/didChangeWatchedFiles/dynamicRegistration"),
        }
    }

    /// Returns the response to `initialize`: the language server's capabilities for this editor.
    pub fn capabilities(&self) -> Value {
        let rename = match self.prepares_rename {
            true => json!({ "prepareProvider": true }),
            false => json!(true),
        };
        let actions = match self.has_action_edits {
            true => json!({ "codeActionKinds": ["quickfix", "refactor.rewrite"] }),
            false => json!(false),
        };
        json!({
            "capabilities": {
                "positionEncoding": self.encoding.name(),
                "textDocumentSync": { "openClose": true, "change": 2, "save": true },
                "hoverProvider": true,
                "definitionProvider": true,
                "referencesProvider": true,
                "renameProvider": rename,
                "completionProvider": { "triggerCharacters": [".", ">", ":"] },
                "signatureHelpProvider": { "triggerCharacters": ["(", ","] },
                "documentSymbolProvider": true,
                "documentFormattingProvider": true,
                "codeActionProvider": actions,
            },
            "serverInfo": { "name": "cmsl", "version": env!("CARGO_PKG_VERSION") },
        })
    }
}

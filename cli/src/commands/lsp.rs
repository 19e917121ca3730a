//! `cmsl lsp`: the language server that editors start.

use crate::failure::exit;
use crate::lsp;
use std::process::ExitCode;

/// Runs the language server on stdin and stdout, and returns the exit status that LSP specifies.
pub fn lsp() -> ExitCode {
    match lsp::run() {
        Ok(status) => status,
        Err(failure) => {
            failure.report();
            exit(failure.status())
        }
    }
}

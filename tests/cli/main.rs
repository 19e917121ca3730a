//! End-to-end tests of the `cmsl` command: they pass arguments, and check the exit status and
//! output.

mod building;
mod byzantine;
mod changing;
mod check;
mod deploy;
mod edited;
mod embedding;
mod fmt;
mod gateway;
mod hostile;
mod kernel;
mod knowledge;
mod links;
mod lsp;
mod nested;
mod new;
mod outside;
mod parallel;
mod replicate;
mod run;
mod sim;
mod stored;
mod time;
mod usage;
mod versions;

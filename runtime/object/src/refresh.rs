//! `refresh (s)`, which brings a program's reads of a server with `reads any` up to date.

use super::context::Context;
use super::exception::{Outcome, Raised};
use super::reference::{Item, Ref};
use super::remote::raise_call_error;
use cmsl_base::identity::ServerId;

/// `refresh (s)`: later reads of the servers that the reference points to see every change that was
/// answered before this call. Local objects are always up to date, and so are the reads of a method.
///
/// # Errors
/// `null_reference`, `server_failed`.
#[track_caller]
pub fn refresh<T>(reference: &Ref<T>, cx: &mut Context) -> Outcome<()> {
    if reference.is_null() {
        return Err(Raised::null());
    }
    let servers = reference.items().filter_map(|item| match item {
        Item::Server(server) | Item::Key(server) => Some(server.id),
        Item::Local(_) | Item::Null => None,
    });
    let servers: Vec<ServerId> = servers.collect();
    if servers.is_empty() || cx.is_in_method() {
        return Ok(());
    }
    raise_call_error(cx.connector()?.with(|client| client.refresh(&servers)))
}

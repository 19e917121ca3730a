//! Finds the server or the partition that receives a call.

use crate::access::Caller;
use crate::convert::shown;
use crate::problem::{self, Problem};
use cmsl_runtime::call::keyed::{check_key, request_id_for};
use cmsl_runtime::embed::{Reads, Replication};
use cmsl_runtime::identity::ServerId;
use cmsl_runtime::kernel::directory::Entry;

#[derive(Clone, Copy)]
pub(super) struct Receiver<'a> {
    pub id: ServerId,
    pub protocol: Replication,
    pub reads: Reads,
    pub key: Option<&'a str>,
}

impl<'a> Receiver<'a> {
    /// `server` has been found by its name, and `key` is from the path.
    pub fn of(
        server: &Entry,
        key: Option<&'a str>,
        [class, name, _]: [&str; 3],
    ) -> Result<Self, Problem> {
        let missing =
            |why: &str| Problem::new(problem::NOT_FOUND, format!("{class} {} {why}", shown(name)));
        let id = match (server.partitions(), key) {
            (None, None) => server.id,
            (None, Some(_)) => {
                return Err(missing(
                    "has no keys, so the path of a call is /CLASS/NAME/METHOD",
                ));
            }
            (Some(_), None) => {
                return Err(missing(
                    "is keyed, so the path of a call is /CLASS/NAME/KEY/METHOD",
                ));
            }
            // Clients and proxies remove these segments, even if they are percent-encoded.
            (Some(_), Some("." | "..")) => {
                return Err(Problem::new(
                    problem::BAD_REQUEST,
                    "a key in a path cannot be `.` or `..`",
                ));
            }
            (Some(partitions), Some(key)) => {
                check_key(key).map_err(|why| Problem::new(problem::BAD_REQUEST, why))?;
                partitions.of_key(key)
            }
        };
        Ok(Self {
            id,
            protocol: server.protocol.kind(),
            reads: server.reads,
            key,
        })
    }

    /// Returns the request id for an idempotency key. Each key of a keyed server has its own ids.
    pub fn request_id(&self, caller: &Caller, idempotency_key: &[u8]) -> Option<[u8; 16]> {
        let id = caller.request_id(idempotency_key)?;
        Some(self.key.map_or(id, |key| request_id_for(key, id)))
    }
}

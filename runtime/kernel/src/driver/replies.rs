//! Batches the messages for each client into a single write.
//!
//! A connection whose send queue overflows is closed. That would fail all sessions of a shared
//! connection, so a large reply that finds a long queue there is dropped, and its session asks again.
//! A server stores only a limited amount of replies to changes, so the host stops executing the
//! connection's calls before it drops any of those.

use super::writes::{Batch, send_frames};
use crate::replica::ClientId;
use cmsl_base::identity::ServerId;
use cmsl_base::sorted::SortedMap;
use cmsl_base::wire::{Wire, append_frame, frame_with};
use cmsl_client::message::{SHARED_NAME, TO_CLIENT, ToClient};
use cmsl_net::transport::{Connection, QUEUE_BYTES_MAX};
use std::collections::BTreeSet;

/// Size up to which a reply is never dropped.
const SMALL_BYTES: usize = 1 << 10;
/// Length of a shared connection's queue from which on the larger replies to reads are dropped.
const BACKLOG_BYTES_MAX: usize = 4 << 20;
/// The same for changes.
const CHANGES_BACKLOG_BYTES_MAX: usize = QUEUE_BYTES_MAX / 2;
/// Length from which on the client *lags*. The host then ignores its messages, and a server that has a
/// larger reply for it refuses its queued calls.
pub(super) const LAG_BYTES: usize = QUEUE_BYTES_MAX / 4;

pub(super) fn is_shared(connection: &Connection) -> bool {
    connection.peer().identity.host == SHARED_NAME
}

/// The frames that have not been flushed.
#[derive(Default)]
pub(super) struct Replies {
    frames: SortedMap<ClientId, (Connection, Vec<u8>)>,
    ready: Batch,
    /// The clients that lag, and the servers that must be told so.
    pub lagging: BTreeSet<(ClientId, ServerId)>,
}

impl Replies {
    pub(super) fn send(&mut self, client: ClientId, connection: &Connection, message: &ToClient) {
        let new = || (connection.clone(), Vec::with_capacity(SMALL_BYTES));
        let (_, frames) = self.frames.entry(client).or_insert_with(new);
        let refusal = match message {
            ToClient::Reply { request, reply, .. }
                if reply.len() > SMALL_BYTES && is_shared(connection) =>
            {
                let most = match request.id.is_read() {
                    true => BACKLOG_BYTES_MAX,
                    false => CHANGES_BACKLOG_BYTES_MAX,
                };
                let backlog = connection.queued_bytes() + frames.len();
                (self.lagging).extend((backlog >= LAG_BYTES).then_some((client, request.server)));
                (backlog >= most).then_some(ToClient::Unknown { request: *request })
            }
            _ => None,
        };
        let message = refusal.as_ref().unwrap_or(message);
        if append_frame(frames, TO_CLIENT, |to| message.write(to)).is_err() {
            connection.close();
        }
    }

    /// Returns one write for each client. The caller must empty the batch.
    pub(super) fn take(&mut self) -> &mut Batch {
        while let Some((_, (connection, mut frames))) = self.frames.pop_first() {
            self.ready.push(connection, &mut frames);
        }
        &mut self.ready
    }
}

/// Sends a message without batching.
pub(super) fn send_client(connection: &Connection, message: &ToClient) {
    match frame_with(TO_CLIENT, |to| message.write(to)) {
        Ok(frame) => send_frames(connection, &frame),
        Err(_) => connection.close(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use cmsl_base::identity::RequestId;
    use cmsl_base::mutex::Mutex;
    use cmsl_base::wire::FrameDecoder;
    use cmsl_client::message::ServerRequest;
    use cmsl_net::transport::{
        ConnectionId, Identity, Origin, Outlet, Peer, Rights, Role, SendError,
    };
    use std::sync::Arc;

    /// For each write, the sizes of the replies in it, or `None` for a dropped one. Also the length of the
    /// send queue.
    struct Writes(Mutex<Vec<Vec<Option<usize>>>>, usize);

    impl Outlet for Writes {
        fn send(&self, frames: &[u8]) -> Result<(), SendError> {
            let mut decoder = FrameDecoder::new(frames.len());
            decoder.feed(frames);
            let sizes = std::iter::from_fn(|| {
                match ToClient::from_bytes(&decoder.next().unwrap()?.payload) {
                    Ok(ToClient::Reply { reply, .. }) => Some(Some(reply.len())),
                    Ok(ToClient::Unknown { .. }) => Some(None),
                    other => panic!("{other:?}"),
                }
            });
            self.0.lock().push(sizes.collect());
            Ok(())
        }

        fn queued_bytes(&self) -> usize {
            self.1
        }

        fn close(&self) {}
    }

    /// Returns the writes for replies, each given as its client and its size.
    fn writes(name: &str, queued: usize, sent: &[(u64, usize)]) -> Vec<Vec<Option<usize>>> {
        let peer = Peer {
            identity: Identity::outside(Role::Client, name),
            address: String::new(),
            origin: Origin::Accepted,
            key: None,
            is_near: true,
            rights: Rights::All,
            version: cmsl_base::identity::VERSION_MAX,
        };
        let writes = Arc::new(Writes(Mutex::default(), queued));
        let connection = Connection::new(ConnectionId(1), peer, Arc::clone(&writes) as _);
        let request = ServerRequest {
            server: ServerId(1),
            id: RequestId {
                session: 1,
                sequence: RequestId::READS + 1,
            },
        };
        let mut replies = Replies::default();
        for &(client, bytes) in sent {
            let message = ToClient::Reply {
                request,
                reply: vec![0; bytes],
                receipt: None,
            };
            replies.send(ClientId(client), &connection, &message);
        }
        replies.take().perform();
        writes.0.lock().clone()
    }

    #[test]
    fn each_client_gets_its_replies_in_order_and_in_one_write() {
        let expected = [vec![Some(1), Some(3)], vec![Some(2)]];
        assert_eq!(writes("a", 0, &[(1, 1), (2, 2), (1, 3)]), expected);
    }

    #[test]
    fn only_a_shared_connection_drops_large_replies_behind_a_long_queue() {
        let (large, queued) = (SMALL_BYTES + 1, BACKLOG_BYTES_MAX - 1);
        let sent = [(1, large), (1, large), (1, SMALL_BYTES)];
        let expected = [Some(large), None, Some(SMALL_BYTES)];
        assert_eq!(writes(SHARED_NAME, queued, &sent), [expected]);
        assert_eq!(writes("a", queued, &sent), [sent.map(|it| Some(it.1))]);
    }
}

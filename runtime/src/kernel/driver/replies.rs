//! Replies to one client that follow each other closely leave in one write.
//!
//! A reply waits only for a quick method that the same client has called. If that method hangs, the
//! reply leaves after the core's next event: a heartbeat at the latest.

use crate::clock::Time;
use crate::kernel::replica::ClientId;
use crate::message::{TO_CLIENT, ToClient};
use crate::transport::Connection;
use crate::wire::{Wire, frame_with};
use std::time::Duration;

/// A reply that has waited for so long waits for no further method.
const WAIT_MAX: Duration = Duration::from_micros(200);
/// So many bytes leave at once.
const BYTES_MAX: usize = 16 << 10;

/// The replies that wait.
#[derive(Default)]
pub(super) struct Replies {
    to: Option<(ClientId, Connection)>,
    frames: Vec<u8>,
    since: Option<Time>,
}

impl Replies {
    /// Takes a message for a client. Only a small reply waits, and nothing overtakes it.
    pub(super) fn send(&mut self, client: ClientId, connection: &Connection, message: &ToClient) {
        let is_small = matches!(message, ToClient::Reply { reply, .. } if reply.len() < BYTES_MAX);
        let frame = is_small.then(|| frame_with(TO_CLIENT, |to| message.write(to)));
        let Some(Ok(frame)) = frame else {
            self.flush();
            return send_client(connection, message);
        };
        if self.client() != Some(client) || self.frames.len() >= BYTES_MAX {
            self.flush();
            self.to = Some((client, connection.clone()));
        }
        self.frames.extend_from_slice(&frame);
    }

    /// The core has handled its events; `next` is the caller of the quick method that runs now.
    pub(super) fn end_round(&mut self, next: Option<ClientId>, now: Time) {
        let may_wait = next.is_some() && next == self.client();
        if !may_wait || now.since(*self.since.get_or_insert(now)) >= WAIT_MAX {
            self.flush();
        }
    }

    fn client(&self) -> Option<ClientId> {
        self.to.as_ref().map(|(client, _)| *client)
    }

    fn flush(&mut self) {
        if let Some((_, connection)) = self.to.take() {
            send_frames(&connection, &self.frames);
        }
        self.frames.clear();
        self.since = None;
    }
}

/// Sends a message at once.
pub(super) fn send_client(connection: &Connection, message: &ToClient) {
    match frame_with(TO_CLIENT, |to| message.write(to)) {
        Ok(frame) => send_frames(connection, &frame),
        Err(_) => connection.close(),
    }
}

fn send_frames(connection: &Connection, frames: &[u8]) {
    if connection.send(frames).is_err() {
        // It would wait for ever for what was lost: it asks again on a new connection.
        connection.close();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::identity::{RequestId, ServerId};
    use crate::message::ServerRequest;
    use crate::transport::{ConnectionId, Identity, Origin, Outlet, Peer, Rights, Role, SendError};
    use crate::wire::FrameDecoder;
    use std::sync::{Arc, Mutex};

    /// For each write, the sizes of the replies in it.
    #[derive(Default)]
    struct Writes(Mutex<Vec<Vec<usize>>>);

    impl Outlet for Writes {
        fn send(&self, frames: &[u8]) -> Result<(), SendError> {
            let mut decoder = FrameDecoder::new(frames.len());
            decoder.feed(frames);
            let sizes = std::iter::from_fn(|| {
                match ToClient::from_bytes(&decoder.next().unwrap()?.payload) {
                    Ok(ToClient::Reply { reply, .. }) => Some(reply.len()),
                    other => panic!("{other:?}"),
                }
            });
            self.0.lock().unwrap().push(sizes.collect());
            Ok(())
        }

        fn close(&self) {}
    }

    /// A round is a client, the size of its reply or 0, the next caller, and the microsecond.
    fn writes(rounds: &[(u64, usize, Option<u64>, u64)]) -> Vec<Vec<usize>> {
        let peer = Peer {
            identity: Identity::outside(Role::Client, "a"),
            address: String::new(),
            origin: Origin::Accepted,
            key: None,
            is_near: true,
            rights: Rights::All,
        };
        let writes = Arc::new(Writes::default());
        let connection = Connection::new(ConnectionId(1), peer, Arc::clone(&writes) as _);
        let request = ServerRequest {
            server: ServerId(1),
            id: RequestId {
                session: 1,
                sequence: 1,
            },
        };
        let mut replies = Replies::default();
        for &(client, bytes, next, time) in rounds {
            let reply = vec![0; bytes];
            let message = ToClient::Reply { request, reply };
            if bytes > 0 {
                replies.send(ClientId(client), &connection, &message);
            }
            replies.end_round(next.map(ClientId), Time::ZERO + Duration::from_micros(time));
        }
        writes.0.lock().unwrap().clone()
    }

    #[test]
    fn a_reply_waits_only_for_a_method_of_its_own_client() {
        assert_eq!(writes(&[(1, 1, Some(1), 0), (1, 2, None, 0)]), [[1, 2]]);
        assert_eq!(writes(&[(1, 1, Some(2), 0)]), [[1]]);
        // The method hangs, and a heartbeat is due.
        assert_eq!(writes(&[(1, 1, Some(1), 0), (1, 0, None, 0)]), [[1]]);
        assert_eq!(writes(&[(1, 1, Some(1), 0), (2, 2, None, 0)]), [[1], [2]]);
    }

    #[test]
    fn what_waits_is_bounded_in_time_and_size_and_keeps_its_order() {
        let own = |bytes, time| (1, bytes, Some(1), time);
        let in_time = [own(1, 0), own(2, 199), own(3, 200), own(4, 399)];
        assert_eq!(writes(&in_time), [[1, 2, 3]]);
        assert_eq!(writes(&[own(1, 0), own(BYTES_MAX, 0)]), [[1], [BYTES_MAX]]);
        assert_eq!(writes(&[own(BYTES_MAX / 2, 0); 3]), [[BYTES_MAX / 2; 2]]);
    }
}

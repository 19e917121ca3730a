//! Batches consecutive replies to one client into a single write.
//!
//! The driver handles events in *rounds*, and after a round it may run a *quick* method, one whose
//! recent runs were very short. A reply is delayed only if its client is also the caller of that
//! method, so that it can be sent together with the method's reply. If the method hangs, the
//! delayed reply is sent after the next round, which the heartbeat timer triggers at the latest.

use super::writes::{Batch, send_frames};
use crate::replica::ClientId;
use cmsl_base::clock::Time;
use cmsl_base::wire::{Wire, append_frame, frame_with};
use cmsl_client::message::{TO_CLIENT, ToClient};
use cmsl_net::transport::Connection;
use std::time::Duration;

/// A reply that has been delayed for this long is not delayed for another method.
const WAIT_MAX: Duration = Duration::from_micros(200);
/// Batch size at which the replies are flushed.
const BYTES_MAX: usize = 16 << 10;

/// The current batch of delayed replies.
#[derive(Default)]
pub(super) struct Replies {
    to: Option<(ClientId, Connection)>,
    frames: Vec<u8>,
    since: Option<Time>,
    /// The writes that are no longer delayed.
    pub ready: Batch,
}

impl Replies {
    /// Queues a message for a client. Only small replies are delayed, and the order of
    /// messages is preserved.
    pub(super) fn send(&mut self, client: ClientId, connection: &Connection, message: &ToClient) {
        if self.client() != Some(client) || self.frames.len() >= BYTES_MAX {
            self.flush();
            self.to = Some((client, connection.clone()));
        }
        if append_frame(&mut self.frames, TO_CLIENT, |to| message.write(to)).is_err() {
            connection.close();
        }
        if !matches!(message, ToClient::Reply { reply, .. } if reply.len() < BYTES_MAX) {
            self.flush();
        }
    }

    /// Flushes the batch at the end of a round, unless it can wait for the next quick method.
    /// `next` is the caller of that method.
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
            self.ready.push(connection, &mut self.frames);
        }
        self.since = None;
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
    use cmsl_base::identity::{RequestId, ServerId};
    use cmsl_base::mutex::Mutex;
    use cmsl_base::wire::FrameDecoder;
    use cmsl_client::message::ServerRequest;
    use cmsl_net::transport::{
        ConnectionId, Identity, Origin, Outlet, Peer, Rights, Role, SendError,
    };
    use std::sync::Arc;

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
            self.0.lock().push(sizes.collect());
            Ok(())
        }

        fn close(&self) {}
    }

    /// Returns the writes for these rounds. Each round is (client, reply size or 0 for none, next
    /// caller, time in microseconds).
    fn writes(rounds: &[(u64, usize, Option<u64>, u64)]) -> Vec<Vec<usize>> {
        let peer = Peer {
            identity: Identity::outside(Role::Client, "a"),
            address: String::new(),
            origin: Origin::Accepted,
            key: None,
            is_near: true,
            rights: Rights::All,
            version: cmsl_base::identity::VERSION_MAX,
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
            let message = ToClient::Reply {
                request,
                reply,
                receipt: None,
            };
            if bytes > 0 {
                replies.send(ClientId(client), &connection, &message);
            }
            replies.end_round(next.map(ClientId), Time::ZERO + Duration::from_micros(time));
        }
        replies.ready.perform();
        writes.0.lock().clone()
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
    fn batches_are_bounded_in_time_and_size_and_keep_their_order() {
        let own = |bytes, time| (1, bytes, Some(1), time);
        let in_time = [own(1, 0), own(2, 199), own(3, 200), own(4, 399)];
        assert_eq!(writes(&in_time), [[1, 2, 3]]);
        assert_eq!(writes(&[own(1, 0), own(BYTES_MAX, 0)]), [[1, BYTES_MAX]]);
        assert_eq!(writes(&[own(BYTES_MAX / 2, 0); 3]), [[BYTES_MAX / 2; 2]]);
    }
}

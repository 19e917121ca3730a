//! Registers a socket with the tokio runtime of the task that waits for it.

use std::os::fd::{AsFd, AsRawFd as _, RawFd};
use std::task::{Context, Poll};
use tokio::io::Interest;
use tokio::io::unix::AsyncFd;
use tokio::runtime::{Handle, Id};

/// The registration of one socket. It must be dropped before the socket is.
#[derive(Default)]
pub(super) struct Watch(Option<((Id, Interest), AsyncFd<RawFd>)>);

impl Watch {
    /// Returns `Ready` if the socket has become ready since the last poll. Otherwise arranges for
    /// the task to be woken when it does.
    pub(super) fn poll(
        &mut self,
        socket: &impl AsFd,
        interest: Interest,
        task: &mut Context<'_>,
    ) -> Poll<()> {
        // The previous task may have run on a different runtime.
        let wanted = (Handle::current().id(), interest);
        self.0.take_if(|(known, _)| *known != wanted);
        if self.0.is_none() {
            #[expect(
                deprecated,
                reason = "the replacement is unsafe; the socket outlives this registration"
            )]
            let registered = AsyncFd::with_interest(socket.as_fd().as_raw_fd(), interest);
            self.0 = registered.ok().map(|socket| (wanted, socket));
        }
        // If registration failed, the socket is read when the session's next timer expires.
        let Some((_, socket)) = &self.0 else {
            return Poll::Pending;
        };
        let mut ready = socket.poll_read_ready(task);
        if ready.is_pending() && interest.is_writable() {
            ready = socket.poll_write_ready(task);
        }
        let Poll::Ready(Ok(mut ready)) = ready else {
            return Poll::Pending;
        };
        ready.clear_ready();
        Poll::Ready(())
    }
}

//! One HTTP/1.1 connection, with the time limits that keep a slow or silent client from holding it.

use super::tls::Acceptor;
use crate::problem::{self, Problem};
use axum::Router;
use cmsl_runtime::mutex::Mutex;
use futures_util::future::{Either, select};
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use std::io::{self, IoSlice};
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _, ReadBuf};
use tokio::net::TcpStream;
use tokio::sync::watch;
use tokio::time::{Instant, timeout, timeout_at};
use tower_service::Service as _;

const HEAD_BYTES_MAX: usize = 16 << 10;
/// Time limit for a TLS handshake, and for the head of a request.
const HEAD_TIMEOUT: Duration = Duration::from_secs(5);
/// Time for which a client may leave its response unread.
const WRITE_TIMEOUT: Duration = Duration::from_secs(75);
/// Time for which a closing connection discards input. Unread input would reset it, and the client might
/// lose the response that refuses its body.
const LINGER: Duration = Duration::from_secs(2);
/// The first byte of a TLS handshake.
const HANDSHAKE: u8 = 0x16;

#[derive(Clone, Copy)]
enum Phase {
    Head(Instant),
    /// A request is being handled, under its own limits.
    Handling,
    /// The response is being sent, or has been. The time is that of the last progress.
    Idle(Instant),
    /// The client has not accepted any of the response since this time.
    Stalled(Instant),
}

struct Activity(Mutex<Phase>);

impl Activity {
    fn update(&self, next: impl FnOnce(Phase) -> Phase) -> Phase {
        let mut phase = self.0.lock();
        *phase = next(*phase);
        *phase
    }

    fn deadline(&self, idle_timeout: Duration) -> Option<Instant> {
        match self.update(|same| same) {
            Phase::Head(since) => Some(since + HEAD_TIMEOUT),
            Phase::Handling => None,
            Phase::Idle(since) => Some(since + idle_timeout),
            Phase::Stalled(since) => Some(since + WRITE_TIMEOUT),
        }
    }
}

/// The settings that all connections share.
#[derive(Clone)]
pub struct Service {
    pub router: Router,
    pub acceptor: Option<Arc<Acceptor>>,
    pub idle_timeout: Duration,
}

impl Service {
    pub async fn serve(self, mut stream: TcpStream, stopping: watch::Receiver<bool>) {
        let Self {
            router,
            acceptor,
            idle_timeout,
        } = self;
        let _ = stream.set_nodelay(true);
        let Some(acceptor) = acceptor else {
            return serve_http(stream, router, idle_timeout, stopping).await;
        };
        let (deadline, mut first) = (Instant::now() + HEAD_TIMEOUT, [0]);
        match (timeout_at(deadline, stream.peek(&mut first)).await, first) {
            (Ok(Ok(1)), [HANDSHAKE]) => {
                if let Ok(Some(stream)) = timeout_at(deadline, acceptor.accept(stream)).await {
                    serve_http(stream, router, idle_timeout, stopping).await;
                }
            }
            (Ok(Ok(1)), _) => {
                let head = "HTTP/1.1 400 Bad Request\r\ncontent-type: application/problem+json\r\nconnection: close\r\n\r\n";
                let body =
                    Problem::new(problem::BAD_REQUEST, "this port serves https://").document();
                let _ = stream.write_all(&[head.as_bytes(), &body].concat()).await;
                linger(stream).await;
            }
            _ => {}
        }
    }
}

async fn serve_http(
    mut stream: impl AsyncRead + AsyncWrite + Unpin,
    router: Router,
    idle_timeout: Duration,
    mut stopping: watch::Receiver<bool>,
) {
    let activity = &Activity(Mutex::new(Phase::Head(Instant::now())));
    let service = service_fn(|request| {
        activity.update(|_| Phase::Handling);
        let response = router.clone().call(request);
        async move {
            let response = response.await;
            activity.update(|_| Phase::Idle(Instant::now()));
            response
        }
    });
    let is_stopping = {
        let io = TokioIo::new(Watched(&mut stream, activity));
        let mut connection = pin!(
            http1::Builder::new()
                .max_buf_size(HEAD_BYTES_MAX)
                .serve_connection(io, service)
        );
        let (mut stop, mut is_stopping) = (pin!(stopping.changed()), false);
        loop {
            // No new deadline is earlier than this.
            let next_look = Instant::now() + HEAD_TIMEOUT.min(idle_timeout);
            let until = activity
                .deadline(idle_timeout)
                .map_or(next_look, |it| it.min(next_look));
            let event = async {
                match is_stopping {
                    true => Either::Left(connection.as_mut().await),
                    false => match select(connection.as_mut(), stop.as_mut()).await {
                        Either::Left((ended, _)) => Either::Left(ended),
                        Either::Right(_) => Either::Right(()),
                    },
                }
            };
            match timeout_at(until, event).await {
                Ok(Either::Left(_)) => break is_stopping,
                Ok(Either::Right(())) => {
                    is_stopping = true;
                    connection.as_mut().graceful_shutdown();
                }
                Err(_)
                    if activity
                        .deadline(idle_timeout)
                        .is_some_and(|it| it <= Instant::now()) =>
                {
                    return;
                }
                Err(_) => {}
            }
        }
    };
    if !is_stopping {
        drop(stopping);
        linger(stream).await;
    }
}

async fn linger(mut stream: impl AsyncRead + AsyncWrite + Unpin) {
    let discard = async {
        let mut buffer = vec![0; HEAD_BYTES_MAX];
        let _ = stream.shutdown().await;
        while matches!(stream.read(&mut buffer).await, Ok(1..)) {}
    };
    let _ = timeout(LINGER, discard).await;
}

/// A stream that reports its progress.
struct Watched<'a, S>(&'a mut S, &'a Activity);

impl<S> Watched<'_, S> {
    fn wrote(&self, written: Poll<io::Result<usize>>) -> Poll<io::Result<usize>> {
        self.1.update(|phase| match (phase, written.is_ready()) {
            (Phase::Handling, _) | (Phase::Head(_) | Phase::Stalled(_), false) => phase,
            (Phase::Idle(since), false) => Phase::Stalled(since),
            (_, true) => Phase::Idle(Instant::now()),
        });
        written
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for Watched<'_, S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        task: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let read = ready!(Pin::new(&mut *self.0).poll_read(task, buffer));
        self.1.update(|phase| match phase {
            Phase::Idle(_) => Phase::Head(Instant::now()),
            Phase::Head(_) | Phase::Handling | Phase::Stalled(_) => phase,
        });
        Poll::Ready(read)
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for Watched<'_, S> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        task: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        let written = Pin::new(&mut *self.0).poll_write(task, bytes);
        self.wrote(written)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        task: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let written = Pin::new(&mut *self.0).poll_write_vectored(task, slices);
        self.wrote(written)
    }

    fn is_write_vectored(&self) -> bool {
        self.0.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, task: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut *self.0).poll_flush(task)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, task: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut *self.0).poll_shutdown(task)
    }
}

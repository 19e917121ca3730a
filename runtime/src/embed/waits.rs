//! Follows the calls of a Rust service that wait in their servers. A queued call returns its session
//! to the pool. One task with one session then waits for the outcomes of all of them.

use super::Cluster;
use cmsl_base::clock::Time;
use cmsl_base::mutex::Mutex;
use cmsl_client::{CallError, Client, Place, Reply, Ticket, UnknownCall};
use std::collections::BTreeMap;
use std::future::poll_fn;
use std::pin::{Pin, pin};
use std::task::Poll;
use std::time::Duration;
use tokio::runtime::Handle;
use tokio::sync::{mpsc, oneshot};

/// Time for which a call that has timed out waits for the confirmation that it was withdrawn.
const WITHDRAWAL_TIMEOUT: Duration = Duration::from_secs(2);

type Outcome = Result<Reply, CallError>;

enum Order {
    Await(Place, oneshot::Sender<Outcome>),
    Withdraw(Place),
}

/// The channel to the task, while it runs.
#[derive(Default)]
pub(super) struct Waits(Mutex<Option<mpsc::UnboundedSender<Order>>>);

impl Waits {
    pub(super) fn is_running(&self) -> bool {
        self.0.lock().is_some()
    }
}

/// A call in the queue of its server. Dropping it withdraws the call.
pub(super) struct Queued {
    cluster: Cluster,
    place: Place,
    is_waiting: bool,
}

impl Queued {
    pub(super) fn new(cluster: Cluster, place: Place) -> Self {
        Self {
            cluster,
            place,
            is_waiting: true,
        }
    }

    /// Waits for the outcome. The call is withdrawn at `deadline`, or when `interruption` completes.
    pub(super) async fn outcome(
        mut self,
        deadline: Time,
        interruption: impl Future<Output = ()>,
    ) -> Outcome {
        let (sender, mut receiver) = oneshot::channel();
        self.order(Order::Await(self.place, sender));
        let backend = self.cluster.backend();
        let mut interruption = pin!(interruption);
        let event = poll_fn(|task| match Pin::new(&mut receiver).poll(task) {
            Poll::Ready(answer) => Poll::Ready(Some(answer)),
            Poll::Pending => interruption.as_mut().poll(task).map(|()| None),
        });
        let mut answer = backend.wait(deadline, event).await.flatten();
        self.is_waiting = false;
        if answer.is_none() {
            self.order(Order::Withdraw(self.place));
            answer = backend
                .wait(backend.now() + WITHDRAWAL_TIMEOUT, &mut receiver)
                .await;
        }
        let unconfirmed = || {
            Err(unknown(
                self.place,
                "the waiting call could not be withdrawn in time",
            ))
        };
        answer.and_then(Result::ok).unwrap_or_else(unconfirmed)
    }

    fn order(&self, order: Order) {
        let Ok(runtime) = Handle::try_current() else {
            return;
        };
        let mut orders = self.cluster.sessions().waits.0.lock();
        // The task ends with its runtime.
        orders.take_if(|orders| orders.is_closed());
        let start = || {
            let (sender, receiver) = mpsc::unbounded_channel();
            (sender, Some(receiver))
        };
        let (sender, receiver) = orders.take().map_or_else(start, |sender| (sender, None));
        let _ = orders.insert(sender).send(order);
        drop(orders);
        if let Some(receiver) = receiver {
            runtime.spawn(follow(self.cluster.clone(), receiver));
        }
    }
}

impl Drop for Queued {
    fn drop(&mut self) {
        if self.is_waiting {
            self.order(Order::Withdraw(self.place));
        }
    }
}

fn unknown(place: Place, why: &str) -> CallError {
    CallError::OutcomeUnknown {
        call: UnknownCall::queued(place),
        why: why.to_owned(),
    }
}

/// Carries out orders until none is left and no call waits.
async fn follow(cluster: Cluster, mut orders: mpsc::UnboundedReceiver<Order>) {
    let (backend, sessions) = (cluster.backend(), cluster.sessions());
    let mut session = sessions.detach(backend).await;
    let mut open: BTreeMap<Ticket, Option<oneshot::Sender<Outcome>>> = BTreeMap::new();
    let mut arrived = None;
    loop {
        while let Some(order) = arrived.take().or_else(|| orders.try_recv().ok()) {
            match (&mut session, order) {
                (Ok((client, _)), order) => open.extend(send(client, order)),
                (Err(error), Order::Await(place, sender)) => {
                    drop(sender.send(Err(unknown(place, &error.to_string()))))
                }
                (Err(_), Order::Withdraw(_)) => {}
            }
        }
        let pause = session.as_mut().ok().map(|(client, _)| {
            client.progress_of_waits(|ticket, outcome| {
                if let Some(sender) = open.remove(&ticket).flatten() {
                    let _ = sender.send(outcome);
                }
            })
        });
        if open.is_empty() {
            let mut channel = sessions.waits.0.lock();
            if orders.is_empty() {
                *channel = None;
                break;
            }
        } else if let (Ok((client, timer)), Some(pause)) = (&mut session, pause) {
            let event = poll_fn(|task| match orders.poll_recv(task) {
                Poll::Ready(order) => Poll::Ready(order),
                Poll::Pending => client.poll_wait(task).map(|()| None),
            });
            match backend.wait_with(timer, backend.now() + pause, event).await {
                Some(order) => arrived = order,
                None => client.look(),
            }
        }
    }
    if let Ok(session) = session {
        sessions.put_back(session);
    }
}

fn send(client: &mut Client, order: Order) -> Option<(Ticket, Option<oneshot::Sender<Outcome>>)> {
    client.collect_waits();
    match order {
        Order::Await(place, sender) => Some((client.await_queued(place), Some(sender))),
        // The task ends only when the call has left the queue.
        Order::Withdraw(place) => {
            let withdrawal = client.send_withdrawal(place).ok()?;
            client.forget(withdrawal);
            Some((client.await_queued(place), None))
        }
    }
}

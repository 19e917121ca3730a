//! Tells long requests when the tokens change.

use cmsl_runtime::call::directory::Tokens;
use cmsl_runtime::kernel::gateway::LocalHost;
use cmsl_runtime::mutex::Mutex;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;

const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// One task looks at the directory for all requests, for as long as there are any.
#[derive(Default)]
pub struct Revocations(Arc<Mutex<Option<watch::Sender<Arc<Tokens>>>>>);

pub fn tokens(host: &LocalHost) -> Arc<Tokens> {
    host.catalogue(|it| Arc::clone(&it.tokens))
}

impl Revocations {
    /// Returns a future that completes when the tokens satisfy `is_revoked`.
    pub fn watch<F: Fn(&Tokens) -> bool + Send + Sync>(
        &self,
        host: &LocalHost,
        is_revoked: F,
    ) -> impl Future<Output = ()> + Send + Sync + use<F> {
        let (current, mut sender) = (tokens(host), self.0.lock());
        let sender = sender.get_or_insert_with(|| {
            tokio::spawn(follow(Arc::clone(&self.0), host.clone()));
            watch::Sender::new(Arc::clone(&current))
        });
        // The caller's token may be newer than those that the task has seen.
        publish(sender, current);
        let mut receiver = sender.subscribe();
        async move {
            while !is_revoked(&Arc::clone(&receiver.borrow_and_update())) {
                if receiver.changed().await.is_err() {
                    std::future::pending::<()>().await;
                }
            }
        }
    }
}

fn publish(sender: &watch::Sender<Arc<Tokens>>, tokens: Arc<Tokens>) {
    if sender.borrow().revision < tokens.revision {
        sender.send_replace(tokens);
    }
}

async fn follow(shared: Arc<Mutex<Option<watch::Sender<Arc<Tokens>>>>>, host: LocalHost) {
    loop {
        tokio::time::sleep(POLL_INTERVAL).await;
        let (tokens, mut sender) = (tokens(&host), shared.lock());
        sender.take_if(|it| it.is_closed());
        let Some(sender) = &*sender else { return };
        publish(sender, tokens);
    }
}

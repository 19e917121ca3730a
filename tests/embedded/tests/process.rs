//! A host must tolerate changes to process-wide state. This is a separate test target because it
//! changes the working directory and sets the global subscriber.
#![expect(clippy::unwrap_used, reason = "it is a test")]

use bank::AccountClient;
use std::sync::Mutex;
use std::sync::mpsc::{Receiver, Sender, channel};
use std::time::Duration;
use tracing::span::{Attributes, Id, Record};

cmsl_runtime::include!("bank");

const TIMEOUT: Duration = Duration::from_secs(60);

/// A subscriber that reports the level of each event, and then blocks until it is released.
struct Blocking {
    levels: Sender<tracing::Level>,
    release: Mutex<Receiver<()>>,
}

impl tracing::Subscriber for Blocking {
    fn enabled(&self, _: &tracing::Metadata<'_>) -> bool {
        true
    }
    fn new_span(&self, _: &Attributes<'_>) -> Id {
        Id::from_u64(1)
    }
    fn record(&self, _: &Id, _: &Record<'_>) {}
    fn record_follows_from(&self, _: &Id, _: &Id) {}
    fn event(&self, event: &tracing::Event<'_>) {
        let _ = self.levels.send(*event.metadata().level());
        let _ = self.release.lock().unwrap().recv();
    }
    fn enter(&self, _: &Id) {}
    fn exit(&self, _: &Id) {}
}

#[tokio::test]
async fn a_host_outlasts_a_blocked_subscriber_and_a_new_working_directory() {
    let ((levels, events), (release, released)) = (channel(), channel());
    let subscriber = Blocking {
        levels,
        release: Mutex::new(released),
    };
    tracing::subscriber::set_global_default(subscriber).unwrap();
    let folder = tempfile::tempdir().unwrap();
    std::env::set_current_dir(folder.path()).unwrap();
    let host = bank::host("a").listen("127.0.0.1:0").data("data").init();
    let node = tokio::time::timeout(TIMEOUT, host.call_memory_mib(64).spawn());
    let node = node.await.unwrap().unwrap();
    assert_eq!(events.recv_timeout(TIMEOUT), Ok(tracing::Level::INFO));
    std::env::set_current_dir("/").unwrap();
    let account = AccountClient::find_or_create(&node, "a").await.unwrap();
    assert_eq!(account.add(3).await.unwrap(), 3);
    assert!(folder.path().join("data/server-1").is_dir());

    // A host failure is logged at level ERROR, so that it passes a filter for errors.
    drop::<Sender<()>>(release);
    std::fs::write(folder.path().join("data/server-2"), "no folder").unwrap();
    let creation = AccountClient::find_or_create(&node, "b").into_future();
    let creation = tokio::spawn(creation);
    let failure = tokio::time::timeout(TIMEOUT, node.failed()).await.unwrap();
    assert!(failure.to_string().contains("server-2"), "{failure}");
    let mut levels = std::iter::from_fn(|| events.recv_timeout(TIMEOUT).ok());
    assert!(levels.any(|level| level == tracing::Level::ERROR));
    creation.abort();
}

//! Tracing spans and metrics of calls.

use crate::bank::testing;
use crate::{SECOND, account};
use metrics::{Counter, Gauge, Histogram, Key, KeyName, SharedString, Unit};
use std::fmt::Debug;
use std::sync::{Arc, Mutex};
use std::thread::{self, ThreadId};
use tracing::field::Field;
use tracing::span::{Attributes, Id, Record};

/// Records the span fields and metrics that one thread reports.
#[derive(Clone)]
struct Notes(Arc<Mutex<Vec<String>>>, ThreadId);

impl Notes {
    fn note(&self, text: String) {
        if thread::current().id() == self.1 {
            self.0.lock().unwrap().push(text);
        }
    }
}

impl tracing::Subscriber for Notes {
    fn enabled(&self, _: &tracing::Metadata<'_>) -> bool {
        true
    }
    fn new_span(&self, span: &Attributes<'_>) -> Id {
        self.record(&Id::from_u64(1), &Record::new(span.values()));
        Id::from_u64(1)
    }
    fn record(&self, _: &Id, values: &Record<'_>) {
        values.record(&mut |field: &Field, value: &dyn Debug| {
            self.note(format!("{field}={value:?}"))
        });
    }
    fn record_follows_from(&self, _: &Id, _: &Id) {}
    fn event(&self, _: &tracing::Event<'_>) {}
    fn enter(&self, _: &Id) {}
    fn exit(&self, _: &Id) {}
}

impl metrics::Recorder for Notes {
    fn describe_counter(&self, _: KeyName, _: Option<Unit>, _: SharedString) {}
    fn describe_gauge(&self, _: KeyName, _: Option<Unit>, _: SharedString) {}
    fn describe_histogram(&self, _: KeyName, _: Option<Unit>, _: SharedString) {}
    fn register_counter(&self, key: &Key, _: &metrics::Metadata<'_>) -> Counter {
        let labels: Vec<&str> = key.labels().map(metrics::Label::value).collect();
        self.note(format!("{}({})", key.name(), labels.join(",")));
        Counter::noop()
    }
    fn register_gauge(&self, _: &Key, _: &metrics::Metadata<'_>) -> Gauge {
        Gauge::noop()
    }
    fn register_histogram(&self, key: &Key, _: &metrics::Metadata<'_>) -> Histogram {
        self.note(key.name().to_owned());
        Histogram::noop()
    }
}

#[tokio::test]
async fn each_call_has_a_span_and_is_counted_with_its_outcome() {
    let notes = Notes(Arc::default(), thread::current().id());
    tracing::subscriber::set_global_default(notes.clone()).unwrap();
    let _recorder = metrics::set_default_local_recorder(&notes);
    let cluster = testing::cluster(3).await;
    let account = account(&cluster).await;
    // Other tests may have made their first calls before there was a subscriber.
    tracing::callsite::rebuild_interest_cache();
    account.add(1).await.unwrap();
    account.take(5).await.unwrap_err();
    account
        .add_slowly(1, 2 * SECOND)
        .timeout(SECOND)
        .await
        .unwrap_err();
    let expected =
        [("add", "ok"), ("take", "raised"), ("add_slowly", "unknown")].map(|(method, outcome)| {
            format!(
                "class=\"account\" method={method:?} outcome={outcome:?} \
                 cmsl_client_calls_total(account,{method},{outcome}) cmsl_client_call_seconds"
            )
        });
    assert_eq!(notes.0.lock().unwrap().join(" "), expected.join(" "));
}

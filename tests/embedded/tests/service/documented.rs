//! Uses every Rust item that the manual of release 0.3.0 documents, and matches its enums without a wildcard.
//! The test is that this compiles. If it no longer does, neither do users' programs, so do not adapt it.
//!
//! `types.rs` covers the mapping of types, `tests/values.rs` the API of release 0.1.0, and the package
//! `gateway-tests` the gateway and its build options.
#![expect(dead_code, reason = "the functions only need to compile")]

use crate::SECOND;
use crate::bank::{
    self, AccountClient, Call, Cluster, Failure, HostError, Model, Reads, Replication, Settled,
    testing,
};
use crate::files::{AlbumError, BlobStoreClient, Node};
use cmsl_runtime::Outside;
use cmsl_runtime::embed::Blob;
use cmsl_runtime::outside::{Connection, FileReader, FileWriter, Listener, Receiver, Sender};
use cmsl_runtime::value::{Decimal, math};
use std::error::Error;
use std::io::{Read, Write};
use std::time::{Duration, SystemTime};

type Done = Result<(), Box<dyn Error + Send + Sync>>;

fn enums(model: Model, reads: Reads, protocol: Replication, settled: Settled) {
    use Replication::{Backoff, Bft, Executive, Logical, Register, Timed};
    let (Model::Correct | Model::Crash | Model::Byzantine) = model;
    let (Reads::Latest | Reads::Any) = reads;
    let (Executive | Logical | Bft | Register | Timed | Backoff) = protocol;
    let (Settled::Executed | Settled::Never | Settled::UnderWay | Settled::Forgotten) = settled;
}

fn errors(error: AlbumError) -> ([bool; 3], [String; 3]) {
    let (AlbumError::PreconditionFailed(failure)
    | AlbumError::ServerFailed(failure)
    | AlbumError::OutcomeUnknown(failure)
    | AlbumError::Other(failure)) = error;
    let kinds = [
        failure.is_outcome_unknown(),
        failure.is_reused_request_id(),
        failure.is_withdrawn(),
    ];
    (kinds, [failure.class, failure.message, failure.position])
}

fn is_shareable<T: Clone + Send + 'static>(_: &T) {}

async fn hosts() -> Done {
    bank::host_if_asked();
    let host = bank::host("a").listen("").address("").data("").peers("");
    let host = host.secret("").init().join("").byzantine(1, "").key("");
    let host = host.log("text").metrics("").sessions(1);
    let node: Node = host.call_memory_mib(1).call_time(SECOND).spawn().await?;
    let _: (&Cluster, Option<String>) = (&node, node.introduction());
    node.ready().await?;
    let _: HostError = node.failed().await;
    node.stop().await?;
    let _: Cluster = bank::cluster().at("").secret("").hosts(1).await?;
    Ok(())
}

async fn clients(cluster: &Cluster, failure: &Failure) -> Done {
    let _: Option<AccountClient> = AccountClient::find(cluster, "a").await?;
    let _: Vec<AccountClient> = AccountClient::create(cluster).name("a").array(2).await?;
    let creation = AccountClient::find_or_create(cluster, "a");
    let creation = creation.tolerance(1).replicas(3).model(Model::Crash);
    let creation = creation.protocol(Replication::Logical).reads(Reads::Any);
    let creation = creation.hosts(["a"]).disjoint().priority(1).durable(true);
    let account = creation.await?;
    is_shareable(&account);
    let call: Call<i64, bank::AccountError> = account.add(1).timeout(SECOND);
    tokio::spawn(call.request_id("a").request_id(b"a")).await??;
    let _: Settled = cluster.settle(failure).await?;
    cluster.sleep(SECOND).await;
    account.refresh().await?;
    Ok(account.delete().await?)
}

async fn test_clusters() {
    let builder = testing::cluster(4).seed(1).random_faults().byzantine(1);
    let cluster = builder.picture("run.svg").await;
    let _: (&Cluster, SystemTime, Vec<String>) = (&cluster, cluster.now(), cluster.hosts());
    cluster.kill(&cluster.leader("a").await);
    cluster.restart("host1");
    cluster.cut("host1");
    cluster.cut_between("host1", "host2");
    cluster.heal();
    cluster.advance(SECOND).await;
    cluster.finish();
}

async fn blobs(store: &BlobStoreClient) -> Done {
    let blob: Blob = store.open("a").await?;
    let _: [u64; 2] = [blob.size().await?, blob.append([0]).await?];
    let _: Vec<u8> = blob.read(0, 1).await?;
    blob.write(0, [0]).await?;
    blob.flip(0, [0]).await?;
    blob.append_at(0, [0]).await?;
    blob.resize(0).await?;
    tokio::io::copy(&mut blob.reader(0), &mut blob.writer().await?).await?;
    Ok(store.remove("a").await?)
}

fn time_and_threads(outside: &Outside) -> Done {
    is_shareable(outside);
    let _: (i64, Duration, u64) = (outside.now(), outside.monotonic(), outside.random());
    let _: Option<String> = outside.variable("A");
    outside.random_bytes(&mut [0]);
    outside.spawn("a", |outside| outside.sleep(SECOND))?;
    let (sender, receiver): (Sender<Decimal>, Receiver<Decimal>) = outside.channel(1);
    sender.send(receiver.recv()?)?;
    Ok(sender.send(receiver.recv_timeout(SECOND)?)?)
}

fn files(outside: &Outside) -> Done {
    let mut reader: FileReader = outside.open("a")?;
    let [mut writer, _]: [FileWriter; 2] = [outside.create("a")?, outside.append("a")?];
    std::io::copy(&mut reader, &mut writer)?;
    writer.sync()?;
    let _: (Vec<u8>, String) = (outside.read("a")?, outside.read_text("a")?);
    let _: (bool, Vec<String>) = (outside.exists("a"), outside.list("a")?);
    outside.write("a", "text")?;
    outside.rename("a", "b")?;
    outside.remove("b")?;
    outside.create_folder("a")?;
    outside.sync_folder("a")?;
    Ok(outside.remove_folder("a")?)
}

fn connections(outside: &Outside) -> Done {
    let listener: Listener = outside.listen("")?;
    let mut connection: Connection = outside.connect(&listener.address()?, SECOND)?;
    is_shareable(&connection);
    connection.set_timeout(Some(SECOND))?;
    connection.write_all(&[0])?;
    Ok(listener.accept()?.read_exact(&mut [0])?)
}

fn mathematics(x: f64) -> Vec<f64> {
    vec![
        math::cbrt(x),
        math::sin(x),
        math::cos(x),
        math::tan(x),
        math::asin(x),
        math::acos(x),
        math::atan(x),
        math::atan2(x, x),
        math::sinh(x),
        math::cosh(x),
        math::tanh(x),
        math::exp(x),
        math::log(x),
        math::log2(x),
        math::log10(x),
        math::pow(x, x),
        math::hypot(x, x),
        math::fmod(x, x),
        math::floor(x),
        math::ceil(x),
        math::round(x),
        math::trunc(x),
        math::sqrt(x),
        math::min(x, x),
        math::max(x, x),
    ]
}

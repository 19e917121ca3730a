//! Blobs from Rust, on simulated hosts.

use crate::SECOND;
use crate::files::testing::{self, TestCluster};
use crate::files::{AlbumClient, BlobStoreClient};
use cmsl_runtime::embed::Failure;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

async fn start() -> (TestCluster, BlobStoreClient) {
    let cluster = testing::cluster(3).await;
    let store = BlobStoreClient::find_or_create(&cluster, "files")
        .tolerance(1)
        .await;
    (cluster, store.unwrap())
}

#[tokio::test]
async fn blob_is_changed_in_place_and_passed_to_a_server() {
    let (cluster, store) = start().await;
    let photo = store.open("photo").await.unwrap();
    assert_eq!(photo.append(*b"hello").await, Ok(0));
    photo.write(7, *b"world").await.unwrap();
    photo.flip(0, [0x20]).await.unwrap();
    assert_eq!(
        photo.append_at(5, *b"!").await.unwrap_err().class,
        "precondition_failed"
    );
    cluster.kill("host2");
    assert_eq!(photo.read(0, 100).await.unwrap(), b"Hello\0\0world");
    cluster.restart("host2");

    let album = AlbumClient::create(&cluster).tolerance(1).await.unwrap();
    assert_eq!(album.add(&photo, b"!").await.unwrap(), b"Hello\0\0world!");
    assert_eq!(album.last().await.unwrap(), photo);
    store.remove("photo").await.unwrap();
    assert_eq!(photo.size().await.unwrap_err().class, "no_such_element");
    cluster.advance(SECOND).await;
    cluster.finish();
}

#[tokio::test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
async fn streams_carry_more_than_one_call() {
    let (cluster, store) = start().await;
    let film = store.open("film").await.unwrap();
    let content = Vec::from_iter(0..251).repeat((17 << 20) / 251);
    assert_eq!(
        film.append(content.clone()).await.unwrap_err().class,
        "resource_exhausted"
    );
    let mut writer = film.writer().await.unwrap();
    writer.write_all(&content).await.unwrap();
    writer.shutdown().await.unwrap();
    let (mut reader, mut read) = (film.reader(3), Vec::new());
    reader.read_to_end(&mut read).await.unwrap();
    assert!(read == content[3..]);

    film.append(*b"more").await.unwrap();
    assert_eq!(reader.read_to_end(&mut read).await.unwrap(), 4);
    writer.write_all(b"late").await.unwrap();
    let refused = writer
        .flush()
        .await
        .unwrap_err()
        .downcast::<Failure>()
        .unwrap();
    assert_eq!(refused.class, "precondition_failed");
    cluster.finish();
}

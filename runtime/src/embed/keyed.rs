//! The client of a keyed server, which gives out a typed client for each key.

use super::cluster::Cluster;
use super::convert::{Copying, FromValue, ToValue, decoded_as};
use super::creation::Creation;
use super::failure::Failure;
use super::served::{Client, is_in_program};
use cmsl_object::value::{Text, Value};
use cmsl_object::{
    Context, Damaged, Decoder, Keys, Outcome, Raised, delete, refresh, running_server,
};
use std::fmt;
use std::pin::Pin;

type Reference<C> = cmsl_object::Keyed<<C as Client>::Class>;

/// A client of a keyed server, which has an object of the class of `C` for each key. Cloning it is cheap.
///
/// Create the server with [`Creation::partitions`].
pub struct Keyed<C: Client> {
    cluster: Cluster,
    server: Reference<C>,
}

impl<C: Client> Keyed<C> {
    /// Finds the keyed server with this name.
    ///
    /// # Errors
    /// `server_failed` if the cluster is unreachable, or `bad_cast` if the server is not keyed.
    pub async fn find(cluster: &Cluster, server_name: &str) -> Result<Option<Self>, Failure> {
        let name = Text::from(server_name);
        let found = cluster.run(move |cx| {
            is_in_program::<C::Class>(cx)?;
            running_server(&name, Keys::With, cx).map_err(Raised::without_runtime_position)
        });
        Ok(found.await?.map(|partitions| Self {
            cluster: cluster.clone(),
            server: Reference::<C>::of_partitions(&partitions),
        }))
    }

    /// Returns the client of one key, without sending anything. Its `delete` removes only this key.
    ///
    /// A key has 1 to 1,024 bytes. With any other, all calls fail with `PreconditionFailed`.
    pub fn key(&self, key: impl AsRef<str>) -> C {
        let key = self.server.unchecked_at(Text::from(key.as_ref()));
        C::of(self.cluster.clone(), key)
    }

    /// Returns whether a key exists.
    ///
    /// # Errors
    /// `server_failed` if the key's partition is unavailable.
    pub async fn contains(&self, key: impl AsRef<str>) -> Result<bool, Failure> {
        let key = Text::from(key.as_ref());
        self.run(move |server, cx| server.contains(&key, cx)).await
    }

    /// Returns the first `limit` keys that are greater than `after`, in ascending order. Pass `""` for the
    /// first page, and the last key of a page for the next.
    ///
    /// # Errors
    /// `server_failed` if a partition is unavailable.
    pub async fn keys(&self, after: impl AsRef<str>, limit: usize) -> Result<Vec<String>, Failure> {
        let (after, limit) = (
            Text::from(after.as_ref()),
            limit.try_into().unwrap_or(i64::MAX),
        );
        let keys = self.run(move |server, cx| server.keys(&after, limit, cx));
        Ok(keys.await?.iter().map(ToString::to_string).collect())
    }

    /// Makes later reads of all keys see every change that has been answered so far. Only a server with
    /// `Reads::Any` needs it.
    ///
    /// # Errors
    /// `server_failed` if a partition is unavailable.
    pub async fn refresh(&self) -> Result<(), Failure> {
        self.run(|server, cx| refresh(&server.partitions(), cx))
            .await
    }

    /// Deletes the server with all its keys.
    ///
    /// # Errors
    /// `server_failed` if the cluster is unreachable.
    pub async fn delete(self) -> Result<(), Failure> {
        self.run(|server, cx| delete(&server.partitions(), cx))
            .await
    }

    async fn run<T: Send + 'static>(
        &self,
        job: impl FnOnce(Reference<C>, &mut Context) -> Outcome<T> + Send + 'static,
    ) -> Result<T, Failure> {
        let server = self.server;
        let job = move |cx: &mut Context| job(server, cx).map_err(Raised::without_runtime_position);
        self.cluster.run(job).await
    }
}

impl<C: Client> Clone for Keyed<C> {
    fn clone(&self) -> Self {
        let (cluster, server) = (self.cluster.clone(), self.server);
        Self { cluster, server }
    }
}

impl<C: Client> fmt::Debug for Keyed<C> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.server.fmt(f)
    }
}

impl<C: Client> ToValue<Reference<C>> for Keyed<C> {
    fn to_value(&self, _: &mut Context) -> Outcome<Reference<C>> {
        Ok(self.server)
    }
}

impl<C: Client> FromValue<Reference<C>> for Keyed<C> {
    decoded_as!(Reference<C>);

    fn from_value(server: &Reference<C>, from: &mut Copying<'_>) -> Outcome<Self> {
        let (cluster, server) = (from.cluster.clone(), *server);
        let keyed = (!server.is_null()).then_some(Self { cluster, server });
        keyed.ok_or_else(Raised::null)
    }
}

impl<C: Client> FromValue<Reference<C>> for Option<Keyed<C>> {
    decoded_as!(Reference<C>);

    fn from_value(server: &Reference<C>, from: &mut Copying<'_>) -> Outcome<Self> {
        Ok(Keyed::from_value(server, from).ok())
    }
}

/// A builder for a new keyed server. `.await` it to create the server.
#[must_use = "no server is created until this is awaited"]
pub struct KeyedCreation<C: Client>(pub(super) Creation<C>);

/// Defines the methods that set a property as those of [`Creation`] do.
macro_rules! properties {
    ($($name:ident($value:ident: $ty:ty);)*) => {$(
        #[doc = concat!("Like [`Creation::", stringify!($name), "`], for all partitions.")]
        pub fn $name(self, $value: $ty) -> Self {
            Self(self.0.$name($value))
        }
    )*};
}

impl<C: Client> KeyedCreation<C> {
    properties! {
        replicas(count: u16);
        tolerance(failures: u16);
        model(model: super::Model);
        reads(reads: super::Reads);
        hosts(hosts: impl IntoIterator<Item = impl Into<String>>);
        priority(priority: i16);
        name(name: impl AsRef<str>);
        durable(durable: bool);
    }
}

impl<C: Client> IntoFuture for KeyedCreation<C> {
    type Output = Result<Keyed<C>, Failure>;
    type IntoFuture = Pin<Box<dyn Future<Output = Self::Output> + Send>>;

    fn into_future(self) -> Self::IntoFuture {
        Box::pin(async {
            let (cluster, partitions) = self.0.start().await?;
            let server = Reference::<C>::of_partitions(&partitions);
            Ok(Keyed { cluster, server })
        })
    }
}

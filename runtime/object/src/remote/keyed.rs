//! `keyed<T>`: a reference to a keyed server, which has an object of class `T` for each key.

use super::{Callee, call, invoke_server};
use crate::class::Class;
use crate::context::Context;
use crate::exception::{Outcome, Predefined, Raised};
use crate::reference::{Item, Ref, Server};
use crate::store::AnyStore;
use crate::value::{List, Text, Value};
use crate::{Damaged, Decoder, Encoder, Future};
use cmsl_base::sorted::Sort;
use cmsl_client::call::keyed::{HAS_KEY, LIST_KEYS, Partitions, check_key};
use std::any::TypeId;
use std::cmp::Ordering;
use std::fmt;
use std::marker::PhantomData;

/// Maximum number of keys that a partition lists in one reply.
pub(crate) const LISTED_MAX: usize = 1000;
/// A partition is asked for this many keys more than twice its share of a page, so that one round of calls
/// is nearly always enough.
const LISTED_MARGIN: usize = 16;

/// A keyed server, regardless of the declared class of the reference.
#[derive(Clone, Copy, Debug)]
pub(crate) struct KeyedServer {
    pub partitions: Partitions,
    /// The index of the server's class in the running program's table of classes.
    pub class: u32,
}

/// A CMSL `keyed<T>`. The default value is `null`.
pub struct Keyed<T>(Option<KeyedServer>, PhantomData<fn() -> T>);

impl<T> Keyed<T> {
    pub(crate) fn of(server: Option<KeyedServer>) -> Self {
        Self(server, PhantomData)
    }

    /// The inverse of [`Keyed::partitions`].
    #[must_use]
    pub fn of_partitions(all: &Ref<T>) -> Self {
        let Item::Server(Server { id, class }) = all.first() else {
            return Self::default();
        };
        let partitions = Partitions::new(id, u32::try_from(all.items().len()).unwrap_or(0));
        Self::of(partitions.map(|partitions| KeyedServer { partitions, class }))
    }

    #[must_use]
    pub fn is_null(self) -> bool {
        self.0.is_none()
    }

    pub(crate) fn partition_ids(self) -> Option<Partitions> {
        Some(self.0?.partitions)
    }

    /// Converts to a reference to `B`, a base class of `T`.
    #[must_use]
    pub fn upcast<B: Class>(self) -> Keyed<B> {
        Keyed::of(self.0)
    }

    #[track_caller]
    fn server(self) -> Outcome<KeyedServer> {
        match self.0 {
            Some(server) => Ok(server),
            None => Err(Raised::null()),
        }
    }

    /// `server[key]`
    ///
    /// # Errors
    /// `null_reference`, or `precondition_failed` if the key is empty or too long.
    #[track_caller]
    pub fn at(self, key: &Text, cx: &Context<impl AnyStore + ?Sized>) -> Outcome<Ref<T>> {
        let server = self.server()?;
        checked(key)?;
        let (partition, heap) = (server.partition_of(key), AnyStore::erased(cx).heap());
        Ok(match heap.own_object(partition.id, Some(key)) {
            Some(own) => Ref::local(own),
            None => Ref::key(partition, key.clone()),
        })
    }

    /// Like `at`, outside any server. The calls of the result fail if the key is empty or too long.
    #[must_use]
    pub fn unchecked_at(self, key: Text) -> Ref<T> {
        let at = |server: KeyedServer| Ref::key(server.partition_of(&key), key);
        self.0.map_or_else(Ref::null, at)
    }

    /// Returns a reference to all partitions, for `delete` and `refresh`.
    #[must_use]
    pub fn partitions(self) -> Ref<T> {
        let all = |server: KeyedServer| Ref::group(server.all().map(Item::Server).collect());
        self.0.map_or_else(Ref::null, all)
    }

    /// `server.contains (key)`
    ///
    /// # Errors
    /// `null_reference`, `server_failed`
    #[track_caller]
    pub fn contains(self, key: &Text, cx: &mut Context) -> Outcome<bool> {
        let Server { id, class } = self.server()?.partition_of(key);
        if check_key(key).is_err() {
            return Ok(false);
        }
        let key = Some(key);
        call(Callee { id, class, key }, HAS_KEY, (), cx)
    }

    /// `server.keys (after, limit)`: returns the first keys that are greater than `after`, in order.
    ///
    /// # Errors
    /// `null_reference`, `server_failed`, or `index_out_of_range` if `limit` is negative.
    #[track_caller]
    pub fn keys(self, after: &Text, limit: i64, cx: &mut Context) -> Outcome<List<Text>> {
        self.server()?.keys(after, limit, cx)
    }
}

/// Raises `precondition_failed` if a string cannot be a key.
#[track_caller]
pub(crate) fn checked(key: &str) -> Outcome<()> {
    match check_key(key) {
        Ok(()) => Ok(()),
        Err(why) => Err(Raised::predefined(Predefined::PreconditionFailed, why)),
    }
}

impl KeyedServer {
    fn partition_of(self, key: &str) -> Server {
        let (id, class) = (self.partitions.of_key(key), self.class);
        Server { id, class }
    }

    fn all(self) -> impl Iterator<Item = Server> {
        let class = self.class;
        self.partitions.ids().map(move |id| Server { id, class })
    }

    #[track_caller]
    fn keys(self, after: &Text, limit: i64, cx: &mut Context) -> Outcome<List<Text>> {
        let Ok(limit) = usize::try_from(limit) else {
            let why = format!("the limit {limit} is negative");
            return Err(Raised::predefined(Predefined::IndexOutOfRange, why));
        };
        // No key is longer, so the rest of the string does not affect the order.
        let end = after.ceil_char_boundary(cmsl_client::call::keyed::KEY_BYTES_MAX);
        let (mut keys, mut after) = (List::new(), Some(Text::from(&after[..end])));
        let mut missing = limit;
        while let Some(from) = after.filter(|_| missing > 0) {
            let share = (missing / self.partitions.count() as usize).min(LISTED_MAX);
            let quota = (2 * share + LISTED_MARGIN).min(missing).min(LISTED_MAX);
            let mut found;
            (found, after) = self.round(&from, quota, cx)?;
            found.truncate(missing);
            missing -= found.len();
            found.into_iter().for_each(|key| keys.append(key));
        }
        Ok(keys)
    }

    /// Asks each partition for `quota` keys. Returns those before which none can be missing, and the last of
    /// them if there may be further keys.
    #[track_caller]
    fn round(
        self,
        after: &Text,
        quota: usize,
        cx: &mut Context,
    ) -> Outcome<(Vec<Text>, Option<Text>)> {
        let mut replies: Vec<Future<List<Text>>> = Vec::new();
        for Server { id, class } in self.all() {
            let (partition, key) = ((after.clone(), quota as u32), None);
            replies.push(invoke_server(
                Callee { id, class, key },
                LIST_KEYS,
                &partition,
                cx,
            )?);
        }
        let (mut found, mut bound, mut failure) = (Vec::new(), None::<Text>, None);
        let mut deleted = Vec::new();
        // Every reply is taken, so that the client can release it.
        for (partition, reply) in self.partitions.ids().zip(replies) {
            match reply.result(cx) {
                Ok(keys) => {
                    let last = keys.iter().nth(quota - 1).cloned();
                    bound = bound.into_iter().chain(last).min();
                    found.extend(keys.iter().cloned());
                }
                Err(raised) if raised.reports_deletion_of(partition) => deleted.push(raised),
                Err(raised) => failure = failure.or(Some(raised)),
            }
        }
        // A partition that a backup has left out has no keys, and must not hide those of the others.
        if deleted.len() == self.partitions.count() as usize {
            failure = deleted.into_iter().next();
        }
        if let Some(raised) = failure {
            return Err(raised);
        }
        found.retain(|key| bound.as_ref().is_none_or(|bound| key <= bound));
        found.order();
        Ok((found, bound))
    }
}

impl<T> Clone for Keyed<T> {
    fn clone(&self) -> Self {
        *self
    }
}

impl<T> Copy for Keyed<T> {}

impl<T> Default for Keyed<T> {
    fn default() -> Self {
        Self::of(None)
    }
}

impl<T> PartialEq for Keyed<T> {
    fn eq(&self, other: &Self) -> bool {
        self.cmp(other).is_eq()
    }
}

impl<T> Eq for Keyed<T> {}

impl<T> PartialOrd for Keyed<T> {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

/// Orders by identity, for lookup tables. The language does not expose this order.
impl<T> Ord for Keyed<T> {
    fn cmp(&self, other: &Self) -> Ordering {
        let [own, other] = [self, other].map(|it| it.0.map(|server| server.partitions));
        own.cmp(&other)
    }
}

impl<T> fmt::Debug for Keyed<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.0 {
            Some(server) => write!(f, "keyed {}", server.partitions.first()),
            None => f.write_str("null"),
        }
    }
}

impl<T: Class> Value for Keyed<T> {
    const NOMINAL_BYTES: usize = 24;

    fn write(&self, out: &mut Encoder) {
        out.keyed(self.0);
    }

    fn read(from: &mut Decoder<'_>) -> Result<Self, Damaged> {
        from.keyed(TypeId::of::<T>()).map(Self::of)
    }

    fn print(&self, out: &mut crate::value::Printer<'_>) {
        out.keyed(self.0.map(|server| server.class));
    }

    fn describe(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(self, f)
    }
}

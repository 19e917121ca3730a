//! Building blocks of generated clients: the server handle, argument encoding and reply decoding.

use super::call::Call;
use super::cluster::Cluster;
use super::convert::{Copying, FromValue, ToValue};
use super::failure::Failure;
use super::request::Request;
use cmsl_base::identity::ServerId;
use cmsl_client::call::REFRESH;
use cmsl_client::call::keyed::check_key;
use cmsl_client::{Passed, Reply};
use cmsl_object::atomic::AtomicFunction;
use cmsl_object::value::{Text, Value};
use cmsl_object::{
    ARGUMENT_BYTES_MAX, Class, ClassInfo, Context, Encoder, Outcome, Predefined, Raised, Ref,
    append_trailer, arguments_too_large, checked_arguments, decode_reply_with, delete, is_refusal,
};
use std::fmt;

/// A handle to one server or key of class `C`.
#[derive(Clone)]
pub struct Remote<C> {
    /// The cluster in which the server runs.
    pub cluster: Cluster,
    /// The reference to the server.
    pub server: Ref<C>,
}

/// Implemented by the generated error enum of a server class.
pub trait Exceptions: From<Failure> + Send + 'static {
    /// Converts an exception that the program declares into its variant, if it has one.
    fn caught(raised: &Raised, from: &mut Copying<'_>) -> Option<Self>;

    /// Wraps a failure in the catch-all variant.
    fn other(failure: Failure) -> Self;
}

/// An encoder for the arguments of a call.
pub struct Arguments<'a> {
    out: Encoder,
    cx: &'a mut Context,
}

impl Arguments<'_> {
    /// Encodes the arguments for method `number` of the class that `class` returns.
    pub(super) fn encode(
        cluster: &Cluster,
        class: impl FnOnce(&Context) -> Option<ClassInfo>,
        number: u64,
        key: Option<&Text>,
        write: impl FnOnce(&mut Arguments<'_>) -> Outcome<()>,
    ) -> Outcome<(Vec<u8>, Passed)> {
        let encoded = cluster.with_context(|cx| {
            let key = key.map(|key| &**key);
            key.map_or(Ok(()), check_key)
                .map_err(|why| Raised::predefined(Predefined::PreconditionFailed, why))?;
            let out = Encoder::copy(cx.heap());
            let mut arguments = Arguments { out, cx };
            write(&mut arguments)?;
            let Arguments { out, cx } = arguments;
            let class = class(cx);
            let (bytes, passed) = cx.heap().encode_arguments(out, class.as_ref());
            let checked = checked_arguments(class.as_ref(), number, bytes);
            let mut bytes = checked.map_err(Raised::resource_exhausted)?;
            append_trailer(&mut bytes, class.as_ref(), number, None, key);
            Ok((bytes, passed))
        });
        encoded.map_err(Raised::without_runtime_position)
    }

    /// Appends an argument as a CMSL value of type `V`.
    ///
    /// # Errors
    /// If `V` cannot represent the argument.
    pub fn push<V: Value>(&mut self, argument: &(impl ToValue<V> + ?Sized)) -> Outcome<()> {
        argument.encode(&mut self.out, self.cx)
    }
}

impl<C: Class> Remote<C> {
    /// Creates a handle from a reference in a reply.
    ///
    /// # Errors
    /// `bad_cast` if the object is not a server.
    pub fn of(server: &Ref<C>, from: &Copying<'_>) -> Outcome<Self> {
        if server.server()?.is_none() {
            let why = format!(
                "cannot create a client for an object of class {} that is not a server",
                C::INFO.name
            );
            return Err(Raised::predefined(Predefined::BadCast, why));
        }
        let (cluster, server) = (from.cluster.clone(), server.clone());
        Ok(Self { cluster, server })
    }

    /// Prepares a call of the method with this name and number, whose result has the CMSL type `V`.
    pub fn call<V, T: FromValue<V>, E: Exceptions>(
        &self,
        name: &'static str,
        method: u64,
        write: impl FnOnce(&mut Arguments<'_>) -> Outcome<()>,
    ) -> Call<T, E> {
        let class = |cx: &Context| {
            cx.heap()
                .class_at(self.server.server().ok()??.class)
                .copied()
        };
        let key = self.server.server().ok().flatten().and_then(|it| it.key);
        let request = Arguments::encode(&self.cluster, class, method, key, write).and_then(
            |(arguments, passed)| {
                if arguments.len() > ARGUMENT_BYTES_MAX {
                    let why = arguments_too_large(C::INFO.name, name, arguments.len());
                    return Err(Raised::resource_exhausted(why));
                }
                let server = self.server.server()?.ok_or_else(Raised::null)?.id;
                Ok(Request {
                    passed,
                    key: key.cloned(),
                    ..Request::new(server, method, arguments)
                })
            },
        );
        Call::new(
            self.cluster.clone(),
            (C::INFO.name, name),
            request,
            decode::<V, T, E>,
        )
    }

    /// Prepares a call after which reads see every change that was answered before it.
    pub fn refresh<E: Exceptions>(&self) -> Call<(), E> {
        let server = self.server.server();
        let server = server.and_then(|server| server.ok_or_else(Raised::null));
        let request = server.map(|server| Request::new(server.id, REFRESH, Vec::new()));
        let decode = |reply: Outcome<Reply>, cluster: &Cluster| match reply {
            Ok(_) => Ok(()),
            failed => decode::<(), (), E>(failed, cluster),
        };
        Call::new(
            self.cluster.clone(),
            (C::INFO.name, "refresh"),
            request,
            decode,
        )
    }

    /// Deletes the server, or the key.
    ///
    /// # Errors
    /// `server_failed` if the cluster is unreachable.
    pub async fn delete(self) -> Result<(), Failure> {
        let job = move |cx: &mut Context| {
            delete(&self.server, cx).map_err(Raised::without_runtime_position)
        };
        self.cluster.run(job).await
    }
}

/// Prepares a call of an atomic function, whose result has the CMSL type `V`.
pub fn call_function<V, T: FromValue<V>, E: Exceptions>(
    cluster: &Cluster,
    function: &'static AtomicFunction,
    write: impl FnOnce(&mut Arguments<'_>) -> Outcome<()>,
) -> Call<T, E> {
    let request =
        Arguments::encode(cluster, |_| None, 0, None, write).map(|(arguments, _)| Request {
            function: Some(function),
            ..Request::new(ServerId::DIRECTORY, 0, arguments)
        });
    Call::new(
        cluster.clone(),
        ("", function.name),
        request,
        decode::<V, T, E>,
    )
}

fn decode<V, T: FromValue<V>, E: Exceptions>(
    reply: Outcome<Reply>,
    cluster: &Cluster,
) -> Result<T, E> {
    let is_answered = reply.is_ok();
    cluster.with_context(|cx| {
        let read = reply.and_then(|reply| decode_reply_with(&reply.body, T::decode, cx));
        let mut from = Copying {
            cluster,
            cx,
            depth: 0,
        };
        let raised = match read.map(|read| T::finish(read, &mut from)) {
            Ok(Ok(result)) => return Ok(result),
            Ok(Err(why)) => {
                let (_, why) = why.describe(from.cx);
                let why = format!(
                    "the method was executed, but its result cannot be converted to Rust: \
                     {why}"
                );
                Raised::predefined(Predefined::BadCast, why)
            }
            Err(raised) => raised,
        };
        let raised = raised.without_runtime_position();
        if let Some(own) = E::caught(&raised, &mut from) {
            return Err(own);
        }
        let failure = Failure::of(&raised, cx);
        // A `server_failed` in a reply normally means that the method ran, and that its call to
        // another server failed. The variant `ServerFailed` would then wrongly claim that this call
        // was not executed. `is_refusal` detects the exception to this rule: a reply which reports
        // that the method could not be started.
        let is_inner =
            is_answered && raised.is_of(Predefined::ServerFailed) && !is_refusal(&failure.message);
        Err(if is_inner {
            E::other(failure)
        } else {
            failure.into()
        })
    })
}

impl<C> fmt::Debug for Remote<C> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.server.fmt(f)
    }
}

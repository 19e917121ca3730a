//! The trait of typed clients, and the functions that create them from references and names.

use super::cluster::Cluster;
use super::failure::Failure;
use cmsl_object::value::Text;
use cmsl_object::{Class, Context, Keys, Outcome, Predefined, Raised, Ref, running_server};

/// A typed client of one server. Generated code implements this trait.
pub trait Client: Sized + Send + 'static {
    /// The class of the server.
    type Class: Class;

    /// Creates a client for `server`.
    fn of(cluster: Cluster, server: Ref<Self::Class>) -> Self;
}

/// Returns a client for the server that a reference points to, or `None` for `null`.
///
/// # Errors
/// `bad_cast` if the object is not a server.
#[track_caller]
pub fn client<C: Client>(cluster: &Cluster, server: &Ref<C::Class>) -> Outcome<Option<C>> {
    if server.is_null() {
        return Ok(None);
    }
    match server.server()? {
        Some(_) => Ok(Some(C::of(cluster.clone(), server.clone()))),
        None => Err(Raised::predefined(
            Predefined::BadCast,
            format!(
                "cannot create a client for an object of class {} that is not a server",
                C::Class::INFO.name
            ),
        )),
    }
}

/// Refuses a class of another program than the one that the cluster handle was created for.
pub(super) fn is_in_program<T: Class>(cx: &Context) -> Outcome<()> {
    let name = T::INFO.name;
    if cx.heap().class_number(name).is_some() {
        return Ok(());
    }
    let why = format!(
        "the program of this cluster has no class {name}: a cluster runs one program, so `import` both \
         .cmsl files into one and compile that"
    );
    Err(Raised::predefined(Predefined::PreconditionFailed, why).without_runtime_position())
}

/// Returns a client for the running server with this name, or `None` if there is no such server.
///
/// # Errors
/// `server_failed` if the cluster is unreachable, `precondition_failed` if it runs another program, and
/// `bad_cast` if the server is keyed.
pub async fn find<C: Client>(cluster: &Cluster, name: &str) -> Result<Option<C>, Failure> {
    let name = Text::from(name);
    let found = cluster
        .run(move |cx| {
            is_in_program::<C::Class>(cx)?;
            running_server(&name, Keys::Without, cx).map_err(Raised::without_runtime_position)
        })
        .await?;
    Ok(found.map(|server| C::of(cluster.clone(), server)))
}

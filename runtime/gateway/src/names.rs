//! Translates between the names of hosts, servers and blobs in JSON, and their ids in calls.
//!
//! A conversion cannot wait. If it needs the cluster, it uses a provisional id, and is repeated once
//! [`Names::resolve`] has made the queries.

use crate::access::Caller;
use crate::convert::shown;
use crate::gateway::Gateway;
use crate::problem::{self, Problem};
use crate::routes::blobs::{STORE_CLASS, failed};
use cmsl_runtime::blob::{Failure, Query, Reply};
use cmsl_runtime::client::{BlobError, BlobId, Client, Found};
use cmsl_runtime::identity::ServerId;
use std::collections::BTreeMap;

/// Maximum number of blobs in the arguments or in the result of a call.
const BLOBS_MAX: usize = 1000;

pub struct Names<'a> {
    gateway: &'a Gateway,
    caller: &'a Caller,
    /// Whether the caller's token must cover the servers in the arguments.
    checks_servers: bool,
    /// Whether the host has caught up with the directory since the conversion started.
    is_current: bool,
    wants_directory: bool,
    /// The blobs so far. A value is `None` until it is resolved, and `Some(None)` if there is no such blob.
    numbers: BTreeMap<(ServerId, String), Option<Option<u64>>>,
    names: BTreeMap<BlobId, Option<Option<String>>>,
}

impl<'a> Names<'a> {
    pub fn new(gateway: &'a Gateway, caller: &'a Caller) -> Self {
        Self {
            gateway,
            caller,
            checks_servers: true,
            is_current: false,
            wants_directory: false,
            numbers: BTreeMap::new(),
            names: BTreeMap::new(),
        }
    }

    /// Admits all servers, because the right to call an atomic function covers its calls.
    pub fn of_any_server(self) -> Self {
        Self {
            checks_servers: false,
            ..self
        }
    }

    /// Runs a conversion until it has all the names that it needs.
    pub async fn convert<T>(
        &mut self,
        mut convert: impl FnMut(&mut Self) -> T,
    ) -> Result<T, Problem> {
        loop {
            let converted = convert(self);
            if !self.wants_directory && self.wanted_store().is_none() {
                return Ok(converted);
            }
            drop(converted);
            self.resolve().await?;
        }
    }

    /// Returns a store that has an unresolved blob.
    fn wanted_store(&self) -> Option<ServerId> {
        let by_name = self.numbers.iter().find(|it| it.1.is_none());
        let by_number = self.names.iter().find(|it| it.1.is_none());
        (by_name.map(|((store, _), _)| *store)).or(by_number.map(|(blob, _)| blob.store))
    }

    async fn resolve(&mut self) -> Result<(), Problem> {
        if std::mem::take(&mut self.wants_directory) {
            self.gateway.catch_up().await?;
            self.is_current = true;
        }
        while let Some(store) = self.wanted_store() {
            self.resolve_blobs(store).await?;
        }
        Ok(())
    }

    async fn resolve_blobs(&mut self, store: ServerId) -> Result<(), Problem> {
        let (mut numbers, mut names) = (
            std::mem::take(&mut self.numbers),
            std::mem::take(&mut self.names),
        );
        let permit = self.gateway.capacity.lookup(store).await?;
        let resolved = self.gateway.upstream.with_client(move |client| {
            let wanted = numbers.iter_mut().filter(|((of, _), _)| *of == store);
            for ((_, name), number) in wanted.filter(|it| it.1.is_none()) {
                *number =
                    Some(query(client, store, &Query::Find(name.clone()))?.and_then(Reply::number));
            }
            let wanted = names.iter_mut().filter(|(blob, _)| blob.store == store);
            for (blob, name) in wanted.filter(|it| it.1.is_none()) {
                *name = Some(
                    match query(client, blob.store, &Query::Names(vec![blob.number]))? {
                        Some(Reply::Listing(mut named)) => named.pop().map(|it| it.0),
                        _ => None,
                    },
                );
            }
            drop(permit);
            Ok((numbers, names))
        });
        (self.numbers, self.names) = resolved.await.map_err(failed)?;
        Ok(())
    }

    pub fn host(&self, name: &str) -> Option<u16> {
        let hosts = self.gateway.upstream.host.hosts().into_iter();
        hosts
            .filter(|host| host.name == name)
            .map(|host| host.number)
            .max()
    }

    /// Returns a server in an argument, and its class.
    pub fn server(&mut self, class: usize, name: &str) -> Result<(Found, usize), Problem> {
        if self.checks_servers {
            (self.caller).check(&[self.gateway.model.classes[class].about.name, name])?;
        }
        self.find(class, name)
    }

    fn find(&mut self, class: usize, name: &str) -> Result<(Found, usize), Problem> {
        match (self.gateway.upstream.host).catalogue(|it| self.gateway.named(it, class, name)) {
            Some((entry, class)) => Ok((
                entry
                    .partitions()
                    .map_or(Found::Server(entry.id), Found::Keyed),
                class,
            )),
            None if self.is_current => {
                let class = self.gateway.model.classes[class].about.name;
                Err(Problem::new(
                    problem::BAD_ARGUMENTS,
                    format!("no {class} is named {}", shown(name)),
                ))
            }
            None => {
                self.wants_directory = true;
                Ok((Found::Server(ServerId::DIRECTORY), class))
            }
        }
    }

    /// Returns the id of a blob in an argument.
    pub fn blob(&mut self, store: &str, name: &str) -> Result<BlobId, Problem> {
        self.caller.check(&["blobs", store, name])?;
        let missing = || {
            let detail = format!("the store {} has no blob {}", shown(store), shown(name));
            Problem::new(problem::BAD_ARGUMENTS, detail)
        };
        let class = self.gateway.model.index(STORE_CLASS).ok_or_else(missing)?;
        let (Found::Server(store), _) = self.find(class, store)? else {
            return Err(missing());
        };
        let number = match store {
            ServerId::DIRECTORY => None,
            _ => *self.numbers.entry((store, name.to_owned())).or_default(),
        };
        if self.numbers.len() > BLOBS_MAX {
            self.numbers.clear();
            return Err(Problem::new(
                problem::TOO_LARGE,
                format!("a call can pass {BLOBS_MAX} blobs"),
            ));
        }
        let number = number.unwrap_or(Some(1)).ok_or_else(missing)?;
        Ok(BlobId { store, number })
    }

    /// Returns the name of a server in a result, unless it has none or has been deleted.
    pub fn name_of(&mut self, server: ServerId) -> Option<String> {
        self.gateway.upstream.host.catalogue(|catalogue| {
            self.wants_directory |= server.0 >= catalogue.next() && !self.is_current;
            catalogue.entry(server)?.name.clone()
        })
    }

    /// Like `name_of`, for a blob. Returns `None` if the result has too many.
    pub fn name_of_blob(&mut self, blob: BlobId) -> Option<Option<String>> {
        if self
            .gateway
            .upstream
            .host
            .catalogue(|it| it.is_gone(blob.store))
        {
            return Some(None);
        }
        let name = self.names.entry(blob).or_default().clone();
        if self.names.len() > BLOBS_MAX {
            self.names.clear();
            return None;
        }
        Some(name.flatten())
    }
}

/// Returns `None` if the blob does not exist.
fn query(client: &mut Client, store: ServerId, query: &Query) -> Result<Option<Reply>, BlobError> {
    match client.blob_query(store, query) {
        Err(BlobError::Failed(Failure::Missing(_) | Failure::Precondition(_))) => Ok(None),
        reply => reply.map(Some),
    }
}

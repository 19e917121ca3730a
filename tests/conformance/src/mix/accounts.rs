//! Creates the servers of a run.

use super::ingredients::{Ingredient, Ingredients};
use super::route::pick;
use crate::operator::{Operator, Step, Storage};
use cmsl_runtime::client::ServerSpec;
use cmsl_runtime::identity::{Replication, ServerId};
use cmsl_runtime::object::DEFAULT_CONSTRUCTOR;

/// The number of the last account, which random routes avoid. Other calls would hide a server's
/// failure to act by itself.
pub(super) const IDLE: usize = 4;

/// A class of `bank.cmsl`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Class {
    Till,
    Account,
    Vault,
}

#[derive(Clone, Debug)]
pub(super) struct Account {
    pub name: String,
    pub server: ServerId,
    pub class: Class,
    pub protocol: Replication,
}

impl Account {
    pub fn is_executive(&self) -> bool {
        self.protocol == Replication::Executive
    }
}

/// Creates the accounts. If the run has blobs, the first one is a vault.
pub(super) fn create(operator: &mut Operator, mix: &Ingredients) -> Step<Vec<Account>> {
    let (usual, has_blobs) = (operator.protocol.replication, mix.has(Ingredient::Blobs));
    let mut accounts = Vec::new();
    for number in 0..=IDLE {
        let choices = [usual, usual, Replication::Logical, Replication::Timed];
        let protocol = match mix.has(Ingredient::Protocols) && !(has_blobs && number == 0) {
            true => pick(&choices, &mut operator.random),
            false => usual,
        };
        let (class, class_name) = if number >= IDLE - 1 && operator.random.one_in(2) {
            (Class::Till, "till")
        } else if has_blobs && protocol == usual {
            (Class::Vault, "vault")
        } else {
            (Class::Account, "account")
        };
        let name = format!("account{number}");
        let spec = ServerSpec {
            protocol,
            ..operator.spec(Vec::new(), (class_name, &name), Storage::Durable)?
        };
        let server = operator.create_from(&name, &spec)?;
        operator.note(format!("{name} is {server}: {class:?}, {protocol:?}"));
        accounts.push(Account {
            name,
            server,
            class,
            protocol,
        });
    }
    if has_blobs {
        let spec = ServerSpec {
            class: "blob_store".to_owned(),
            args: DEFAULT_CONSTRUCTOR.to_le_bytes().to_vec(),
            ..operator.spec(Vec::new(), ("vault", "store"), Storage::Durable)?
        };
        operator.create_from("store", &spec)?;
    }
    Ok(accounts)
}

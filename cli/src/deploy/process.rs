//! The options of `cmsl deploy` that set the environment and the memory limit of the hosts.

use clap::Args;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The manifests for Kubernetes set these themselves.
const RESERVED: [&str; 4] = ["POD", "NAMESPACE", "CMSL_CLUSTER", "CMSL_SECRET_FILE"];

#[derive(Args, Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(default)]
pub struct ProcessOptions {
    /// Set an environment variable of the hosts. May be repeated. Other users of the machines can read the
    /// value, so it should not be a secret.
    #[arg(long, value_name = "NAME=VALUE", value_parser = variable)]
    pub env: Vec<String>,
    /// Limit the memory of each host. A host refuses to grow before it reaches the limit.
    #[arg(long, value_name = "MIB", value_parser = clap::value_parser!(u32).range(128..))]
    pub memory_mib: Option<u32>,
}

fn variable(text: &str) -> Result<String, String> {
    let is_name = |name: &str| {
        name.starts_with(|it: char| !it.is_ascii_digit())
            && name
                .chars()
                .all(|it| it.is_ascii_alphanumeric() || it == '_')
    };
    match text.split_once('=') {
        Some((name, _)) if RESERVED.contains(&name) => Err(format!("the name {name} is reserved")),
        Some((_, value)) if value.contains(char::is_control) => {
            Err("the value cannot contain control characters".to_owned())
        }
        Some((name, _)) if is_name(name) => Ok(text.to_owned()),
        _ => Err("expected NAME=VALUE, with a name of letters, digits and underscores".to_owned()),
    }
}

impl ProcessOptions {
    /// Returns each variable with its last value.
    pub fn variables(&self) -> BTreeMap<&str, &str> {
        self.env
            .iter()
            .filter_map(|it| it.split_once('='))
            .collect()
    }

    /// Fills the gaps with the options of the last deployment.
    pub fn or(&self, last: Self) -> Self {
        Self {
            env: last
                .env
                .into_iter()
                .filter(|it| {
                    it.split_once('=')
                        .is_some_and(|it| !self.variables().contains_key(it.0))
                })
                .chain(self.env.clone())
                .collect(),
            memory_mib: self.memory_mib.or(last.memory_mib),
        }
    }
}

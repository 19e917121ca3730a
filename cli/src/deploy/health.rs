//! Reads a cluster's status during `cmsl deploy`, to find out which hosts exist and whether a host
//! can be stopped safely for an upgrade.

use serde_json::Value;

/// The output of `kernel status --json` on one host.
#[derive(Debug)]
pub struct Health(Value);

impl Health {
    pub fn read(status: &str) -> Result<Self, String> {
        let status = serde_json::from_str(status);
        status
            .map(Self)
            .map_err(|why| format!("cannot parse the host's status: {why}"))
    }

    fn list(&self, name: &str) -> impl Iterator<Item = &Value> {
        let list = self.0.get(name).and_then(Value::as_array);
        list.into_iter().flatten()
    }

    fn host(&self, host: &str) -> Option<&Value> {
        self.list("hosts").find(|one| text(one, "name") == host)
    }

    /// Whether the cluster has, or had, a host with this name.
    pub fn knows(&self, host: &str) -> bool {
        self.host(host).is_some()
    }

    /// Whether the host is reachable.
    pub fn is_alive(&self, host: &str) -> bool {
        let alive = self.host(host).and_then(|found| found.get("alive"));
        alive == Some(&Value::Bool(true))
    }

    /// If stopping `host` now would make a replicated server unavailable, returns a message that
    /// explains why.
    pub fn needs(&self, host: &str) -> Option<String> {
        if !self.is_alive(host) {
            return None;
        }
        self.list("servers")
            .filter(|server| !waits_for_upgrade(server))
            .find_map(|server| {
                let is_in = |list| names(server, list).any(|one| one == host);
                let serves = is_in("hosts") && !is_in("missing");
                // A server with one or two replicas never blocks the deployment, because no amount
                // of waiting would make it safe to stop one of its hosts.
                let has_others = names(server, "hosts").count() > 2;
                let tolerates = server.get("effective_tolerance").and_then(Value::as_u64);
                let is_available = text(server, "state") == "available";
                (serves && is_available && has_others && tolerates == Some(0)).then(|| {
                    let missing: Vec<&str> = names(server, "missing").collect();
                    let missing = missing.join(", ");
                    format!(
                        "{} needs this host because its replicas on {missing} are missing",
                        title(server)
                    )
                })
            })
    }
}

/// Whether `server` uses `protocol logical` and is partly upgraded. Its upgraded replicas rejoin
/// only when the last member has the new build, so the deployment must not wait for them.
fn waits_for_upgrade(server: &Value) -> bool {
    let mut replicas = server["replicas"].as_array().into_iter().flatten();
    matches!(server["protocol"].as_str(), Some("logical" | "timed"))
        && replicas.any(|replica| replica["outdated"] == true)
}

fn text<'a>(value: &'a Value, name: &str) -> &'a str {
    value.get(name).and_then(Value::as_str).unwrap_or_default()
}

fn names<'a>(value: &'a Value, name: &str) -> impl Iterator<Item = &'a str> {
    let names = value.get(name).and_then(Value::as_array);
    names.into_iter().flatten().filter_map(Value::as_str)
}

/// Formats the class and name of a server for messages.
fn title(server: &Value) -> String {
    match text(server, "name") {
        "" => text(server, "class").to_owned(),
        name => format!("{} \"{name}\"", text(server, "class")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn status(alive: bool, state: &str, missing: &str, tolerates: u32) -> Health {
        let text = format!(
            r#"{{"hosts":[{{"name":"a","alive":{alive},"absence":null}}],
                "servers":[{{"class":"store","name":"s","state":"{state}","hosts":["a","b","c"],
                             "missing":[{missing}],"effective_tolerance":{tolerates}}}]}}"#
        );
        Health::read(&text).unwrap()
    }

    #[test]
    fn last_member_of_a_logical_server_may_be_upgraded() {
        let mut health = status(true, "available", r#""b","c""#, 0);
        health.0["servers"][0]["protocol"] = "logical".into();
        assert!(health.needs("a").is_some());
        health.0["servers"][0]["replicas"] = serde_json::json!([{"outdated": true}]);
        assert_eq!(health.needs("a"), None);
    }

    #[test]
    fn host_is_needed_when_no_tolerance_is_left() {
        let needed = status(true, "available", r#""b""#, 0);
        assert_eq!(
            needed.needs("a").unwrap(),
            r#"store "s" needs this host because its replicas on b are missing"#
        );
        assert_eq!((needed.needs("b"), needed.needs("d")), (None, None));
        let down = status(false, "available", r#""b""#, 0);
        assert_eq!(down.needs("a"), None);
    }
}

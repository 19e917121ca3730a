//! Reads a cluster's status during `cmsl deploy`, to find out which hosts exist, whether one can be
//! stopped safely, and whether the service is sound.

use serde_json::Value;
use std::time::Duration;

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

    pub fn hosts(&self) -> impl Iterator<Item = &str> {
        self.list("hosts").map(|host| text(host, "name"))
    }

    /// Whether the host has been told that it is no longer a member.
    pub fn is_removed(&self, host: &str) -> bool {
        self.host(host)
            .is_some_and(|it| text(it, "absence").contains("was removed"))
    }

    /// Returns the reason why the host's gateway does not listen.
    pub fn gateway_failure(&self, host: &str) -> Option<&str> {
        self.host(host)?["gateway_failure"].as_str()
    }

    /// Returns the fingerprint of the host's program, if the host answered.
    pub fn program(&self, host: &str) -> Option<&str> {
        self.host(host)?["program"].as_str()
    }

    /// Returns the time for which `main` has been running.
    pub fn main_running(&self) -> Duration {
        let times = self
            .list("hosts")
            .filter_map(|host| host["main"]["running_seconds"].as_f64());
        Duration::try_from_secs_f64(times.fold(0.0, f64::max)).unwrap_or_default()
    }

    pub fn main_exits(&self, host: &str) -> u64 {
        self.host(host)
            .and_then(|it| it["main"]["exits"].as_u64())
            .unwrap_or(0)
    }

    /// Whether the directory is available, so that the list of hosts is current.
    pub fn has_directory(&self) -> bool {
        self.list("servers")
            .any(|server| server["id"] == 0 && is_available(server))
    }

    /// Whether replicas are being added to a host.
    pub fn is_moving(&self) -> bool {
        self.list("servers")
            .any(|server| names(server, "coming").next().is_some())
    }

    /// Describes a durable server that is not available, among those with a replica on `host` if that is
    /// given.
    pub fn unavailable(&self, host: Option<&str>) -> Option<String> {
        let is_there =
            |server| host.is_none_or(|host| names(server, "hosts").any(|one| one == host));
        let mut servers = self
            .list("servers")
            .filter(|it| it["durable"] == true && is_there(it));
        let server = servers.find(|server| !is_available(server))?;
        Some(format!(
            "{} is not available{}",
            title(server),
            missing(server)
        ))
    }

    /// Describes a server whose migration has failed.
    pub fn failed_migration(&self) -> Option<String> {
        self.list("servers").find_map(|server| {
            let why = server["migration_failure"].as_str()?;
            Some(format!(
                "{} keeps its old state and runs no methods: {why}",
                title(server)
            ))
        })
    }

    /// Returns a server that has yet to run a migration.
    pub fn unmigrated(&self) -> Option<String> {
        let mut servers = self.list("servers");
        servers.find(|it| it["needs_migration"] == true).map(title)
    }

    /// Describes a server that would not survive as many failures as it was created to.
    pub fn shortfall(&self) -> Option<String> {
        self.unavailable(None).or_else(|| {
            let mut servers = self
                .list("servers")
                .filter(|it| !self.never_recovers(it) && is_available(it));
            let server =
                servers.find(|it| it["effective_tolerance"].as_u64() < it["tolerance"].as_u64())?;
            let (title, now, wanted) = (
                title(server),
                &server["effective_tolerance"],
                &server["tolerance"],
            );
            Some(format!(
                "{title} tolerates {now} failures instead of {wanted}{}",
                missing(server)
            ))
        })
    }

    /// Whether the replicas of `server` neither return after a restart nor move. That is so for
    /// `protocol executive` in memory, before cluster version 4.
    fn never_recovers(&self, server: &Value) -> bool {
        is_executive_in_memory(server) && self.0["cluster_version"].as_u64() < Some(4)
    }

    /// Returns the named servers whose state an upgrade loses. Unnamed ones end with the program
    /// that created them.
    pub fn in_memory(&self) -> impl Iterator<Item = String> {
        let servers = self.list("servers");
        servers
            .filter(|it| it["durable"] == false && it["name"].is_string() && is_available(it))
            .filter(|it| {
                it["protocol"] != "executive" || it["tolerance"] == 0 || self.never_recovers(it)
            })
            .map(title)
    }

    /// Returns a server whose replica may be unable to leave `host`. The status does not tell which do move.
    pub fn pinned_to(&self, host: &str) -> Option<String> {
        let mut servers = self.list("servers").filter(|it| is_executive_in_memory(it));
        servers
            .find(|it| names(it, "hosts").any(|one| one == host))
            .map(title)
    }

    /// If stopping `host` now would make a replicated server unavailable, returns a message that
    /// explains why, and the hosts that the server is missing or is about to lose.
    pub fn needs(&self, host: &str) -> Option<(String, Vec<&str>)> {
        self.served_by(host).find_map(|(server, tolerates)| {
            let stopping = others(server, host, |it| self.is_stopping(it));
            (tolerates <= stopping.len()).then(|| {
                let cause = match stopping.join(", ").as_str() {
                    "" => missing(server),
                    hosts => format!(", because its replicas on {hosts} are stopping"),
                };
                let why = format!("{} needs this host{cause}", title(server));
                (why, names(server, "missing").chain(stopping).collect())
            })
        })
    }

    /// If stopping `host` now would make a durable server refuse changes, because too few of its other
    /// hosts have free disk space, returns a message that explains why.
    pub fn needs_space_of(&self, host: &str) -> Option<String> {
        let mut servers = self.served_by(host);
        servers.find_map(|(server, tolerates)| {
            let stopping = others(server, host, |it| self.is_stopping(it));
            let short = others(server, host, |it| {
                self.is_short(it) && !self.is_stopping(it)
            });
            // With more short hosts, changes are refused already.
            let is_needed = (short.len()..=short.len() + stopping.len()).contains(&tolerates);
            let applies = server["durable"] == true && !short.is_empty() && !self.is_short(host);
            (applies && is_needed).then(|| {
                let (title, short) = (title(server), short.join(", "));
                format!("{title} needs this host, because disk space is low on {short}")
            })
        })
    }

    /// Whether the host's disk is full, or has less free space than its reserve.
    pub fn is_short(&self, host: &str) -> bool {
        self.host(host).is_some_and(|it| {
            let disk = &it["disk"];
            disk["full"] == true || disk["free_bytes"].as_u64() < disk["reserve_bytes"].as_u64()
        })
    }

    fn is_stopping(&self, host: &str) -> bool {
        self.host(host).is_some_and(|it| it["stopping"] == true)
    }

    /// Lists the servers that `host` helps to keep available, and the failures that each tolerates now.
    fn served_by(&self, host: &str) -> impl Iterator<Item = (&Value, usize)> {
        let is_running = self.is_alive(host) && !self.is_stopping(host);
        self.list("servers")
            .filter(move |server| is_running && counting(server).any(|one| one == host))
            .filter(|server| !waits_for_upgrade(server) && !self.never_recovers(server))
            .filter_map(|server| {
                // A server with one or two replicas never blocks the deployment, because no amount
                // of waiting would make it safe to stop one of its hosts.
                // A server in memory lists fewer hosts while a replica is being replaced.
                let has_others = names(server, "hosts").count() > 2
                    || (is_executive_in_memory(server) && server["tolerance"].as_u64() > Some(0));
                let tolerates = usize::try_from(server["effective_tolerance"].as_u64()?).ok()?;
                (is_available(server) && has_others).then_some((server, tolerates))
            })
    }
}

/// Lists the hosts that count towards the quorum of a server.
fn counting(server: &Value) -> impl Iterator<Item = &str> {
    names(server, "hosts").filter(|host| names(server, "missing").all(|one| one != *host))
}

/// Lists the hosts other than `host` that count towards the quorum of a server and meet a condition.
fn others<'a>(server: &'a Value, host: &str, condition: impl Fn(&str) -> bool) -> Vec<&'a str> {
    Vec::from_iter(counting(server).filter(|it| *it != host && condition(it)))
}

fn is_executive_in_memory(server: &Value) -> bool {
    server["durable"] == false && server["protocol"] == "executive"
}

fn is_available(server: &Value) -> bool {
    server["state"] == "available"
}

/// Returns the end of a sentence that names the missing replicas of a server, if there are any.
fn missing(server: &Value) -> String {
    match Vec::from_iter(names(server, "missing")).join(", ").as_str() {
        "" => String::new(),
        hosts => format!(", because its replicas on {hosts} are missing"),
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
    fn servers_in_memory_are_protected_once_their_replicas_can_return() {
        let mut health = status(true, "available", r#""b""#, 0);
        let server = &mut health.0["servers"][0];
        (server["protocol"], server["durable"], server["tolerance"]) =
            ("executive".into(), false.into(), 1.into());
        for (version, returns) in [(3, false), (4, true)] {
            health.0["cluster_version"] = version.into();
            assert_eq!(health.needs("a").is_some(), returns);
            assert_eq!(health.shortfall().is_some(), returns);
            assert_eq!(health.in_memory().next().is_none(), returns);
        }
        health.0["servers"][0]["hosts"] = serde_json::json!(["a", "c"]);
        assert!(health.needs("a").is_some());
    }

    #[test]
    fn last_member_of_a_logical_server_may_be_upgraded() {
        let mut health = status(true, "available", r#""b","c""#, 0);
        health.0["servers"][0]["protocol"] = "logical".into();
        assert!(health.needs("a").is_some());
        health.0["servers"][0]["replicas"] = serde_json::json!([{"outdated": true}]);
        assert_eq!(health.needs("a"), None);
    }

    /// Returns a healthy cluster in which the hosts `b` and `c` have these members.
    fn three_hosts(b: &str, c: &str) -> Health {
        let mut health = status(true, "available", "", 1);
        health.0["servers"][0]["durable"] = true.into();
        for (name, more) in [("b", b), ("c", c)] {
            let host = format!(r#"{{"name":"{name}","alive":true{more}}}"#);
            let hosts = health.0["hosts"].as_array_mut().unwrap();
            hosts.push(serde_json::from_str(&host).unwrap());
        }
        health
    }

    #[test]
    fn host_is_needed_while_another_is_stopping() {
        assert_eq!(three_hosts("", "").needs("a"), None);
        let health = three_hosts(r#","stopping":true"#, "");
        let why = r#"store "s" needs this host, because its replicas on b are stopping"#;
        assert_eq!(health.needs("a"), Some((why.to_owned(), vec!["b"])));
        assert_eq!(health.needs("b"), None);
    }

    #[test]
    fn host_is_needed_while_another_is_below_its_disk_reserve() {
        let short = r#","disk":{"free_bytes":9,"reserve_bytes":10,"full":false}"#;
        let ample = r#","disk":{"free_bytes":10,"reserve_bytes":10,"full":false}"#;
        let mut health = three_hosts(short, ample);
        assert_eq!(
            health.needs_space_of("a").unwrap(),
            r#"store "s" needs this host, because disk space is low on b"#
        );
        assert_eq!(health.needs_space_of("b"), None);
        assert_eq!(three_hosts(ample, ample).needs_space_of("a"), None);
        assert_eq!(three_hosts(short, short).needs_space_of("a"), None);
        health.0["servers"][0]["durable"] = false.into();
        assert_eq!(health.needs_space_of("a"), None);
    }

    #[test]
    fn host_is_needed_when_no_tolerance_is_left() {
        let needed = status(true, "available", r#""b""#, 0);
        assert_eq!(
            needed.needs("a").unwrap().0,
            r#"store "s" needs this host, because its replicas on b are missing"#
        );
        assert_eq!((needed.needs("b"), needed.needs("d")), (None, None));
        let down = status(false, "available", r#""b""#, 0);
        assert_eq!(down.needs("a"), None);
    }
}

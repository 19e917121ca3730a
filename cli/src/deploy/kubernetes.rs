//! Generates the Kubernetes manifests of a program from the templates in `kubernetes/`.
//!
//! In a template, `<word>` stands for a value. The values that have several lines are indented like
//! their placeholder.

use crate::failure::Failure;
use serde_json::Value;

/// The number of hosts that bootstrap the cluster. The others join it, so that they can be scaled away.
const FOUNDERS: u16 = 3;
/// Kubernetes allows 52 characters for the name of a CronJob, which ends in `-backup`.
const NAME_CHARACTERS_MAX: usize = 45;

/// The settings of every pod. With a shared process namespace, the program is not process 1, which
/// would ignore SIGTERM unless it has a handler.
const POD: &str = "\
shareProcessNamespace: true
automountServiceAccountToken: false
enableServiceLinks: false
securityContext:
  runAsNonRoot: true
  runAsUser: 10000
  runAsGroup: 10000
  fsGroup: 10000
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: {type: RuntimeDefault}";

/// The settings of every container. A template may add to the list at the end.
const CONTAINER: &str = "\
image: <image>
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}
env:
  - {name: POD, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
  - {name: NAMESPACE, valueFrom: {fieldRef: {fieldPath: metadata.namespace}}}";

const RESOURCES: &str = "\
resources:
  requests: {cpu: 250m, memory: 256Mi}";

const MOUNTS: &str = "\
- {name: secret, mountPath: /secret, readOnly: true}
- {name: temporary, mountPath: /tmp}";

const VOLUMES: &str = "\
- {name: secret, secret: {secretName: <name>}}
- {name: temporary, emptyDir: {}}";

/// Kubernetes refuses to change this in an existing StatefulSet.
const CLAIM: &str = "\
accessModes: [ReadWriteOnce]
resources:
  requests: {storage: 10Gi}";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Scheme {
    Http,
    Https,
}

/// The parameters of the manifests.
#[derive(Debug)]
pub struct Manifest<'a> {
    pub program: &'a str,
    /// The container image with the program as its entry point.
    pub image: &'a str,
    pub hosts: u16,
    pub port: u16,
    pub metrics: u16,
    /// The port of the HTTP gateway.
    pub gateway: Option<(u16, Scheme)>,
    pub gateway_idle: Option<u32>,
    pub process: &'a super::ProcessOptions,
    /// The number of hosts that may be stopped at the same time.
    pub tolerance: u32,
    /// The arguments of `main`, if it is to be kept running.
    pub main: Option<&'a [String]>,
    /// The name of a backup. If it is given, the manifests only restore it.
    pub backup: Option<&'a str>,
    /// Whether the restore keeps the gateway's tokens.
    pub keeps_tokens: bool,
}

/// Kubernetes expands `$(NAME)` in arguments and variables; doubling the sign escapes it.
fn argument(text: &str) -> Value {
    Value::from(text.replace('$', "$$"))
}

impl Manifest<'_> {
    /// Renders the manifests as YAML.
    pub fn text(&self) -> Result<String, Failure> {
        let name = self.name();
        let is_valid =
            name.starts_with(|first: char| first.is_ascii_lowercase()) && !name.ends_with('-');
        if !is_valid || name.len() > NAME_CHARACTERS_MAX {
            return Err(Failure::Usage(format!(
                "on Kubernetes, the name of the program must begin with a letter, end with a letter or a \
                 digit, and have at most {NAME_CHARACTERS_MAX} characters; `{}` does not",
                self.program
            )));
        }
        let mut hosts = include_str!("kubernetes/hosts.yaml").to_owned();
        hosts.extend(
            self.gateway
                .map(|_| include_str!("kubernetes/gateway.yaml")),
        );
        let hosts = &self.applicable_lines(&hosts);
        Ok(match (self.backup, self.main) {
            (Some(_), _) => {
                self.fill(&self.applicable_lines(include_str!("kubernetes/restore.yaml")))
            }
            (None, Some(_)) => self.fill(hosts) + &self.fill(include_str!("kubernetes/main.yaml")),
            (None, None) => self.fill(hosts),
        })
    }

    /// Returns the command that creates the secret of the hosts.
    pub fn secret_command(&self) -> String {
        let name = self.name();
        format!(
            "openssl rand -hex 32 | kubectl create secret generic {name} --from-file=secret=/dev/stdin"
        )
    }

    /// Returns the command that stores the certificate of the gateway, if it needs one.
    pub fn certificate_command(&self) -> Option<String> {
        let command = format!(
            "kubectl create secret tls {}-tls --cert=FILE --key=FILE",
            self.name()
        );
        matches!(self.gateway, Some((_, Scheme::Https))).then_some(command)
    }

    /// Leaves out the lines that end with `# if CONDITION`, unless the condition holds.
    fn applicable_lines(&self, template: &str) -> String {
        let holds = |condition| {
            (condition == "tokens" && self.keeps_tokens)
                || (condition == "idle" && self.gateway.and(self.gateway_idle).is_some())
                || matches!(
                    (condition, self.gateway),
                    ("gateway", Some(_))
                        | ("http", Some((_, Scheme::Http)))
                        | ("https", Some((_, Scheme::Https)))
                )
        };
        let lines = template
            .lines()
            .filter_map(|line| match line.split_once(" # if ") {
                Some((line, condition)) => holds(condition).then_some(line),
                None => Some(line),
            });
        lines.flat_map(|line| [line, "\n"]).collect()
    }

    /// Kubernetes names consist of lower-case letters, digits and dashes.
    fn name(&self) -> String {
        self.program.to_lowercase().replace('_', "-")
    }

    /// Replaces the placeholders. The user's text is never searched for further ones.
    fn fill(&self, template: &str) -> String {
        let (mut text, mut rest) = (String::new(), template);
        while let Some((before, after)) = rest.split_once('<')
            && let Some((word, after)) = after.split_once('>')
        {
            text += before;
            let indent = " ".repeat(text.rsplit('\n').next().unwrap_or_default().len());
            text += &self.value(word).replace('\n', &format!("\n{indent}"));
            rest = after;
        }
        text + rest
    }

    fn container(&self) -> String {
        let variables = self.process.variables().into_iter();
        let variables = variables
            .map(|(name, value)| format!("\n  - {{name: \"{name}\", value: {}}}", argument(value)));
        self.fill(CONTAINER) + &String::from_iter(variables)
    }

    fn value(&self, word: &str) -> String {
        match word {
            "pod" => self.fill(POD),
            "container" => format!("{RESOURCES}\n{}", self.container()),
            // Kubernetes evicts the pods that use more memory than they request.
            "host-container" => match self.process.memory_mib {
                Some(mib) => format!(
                    "resources:\n  requests: {{cpu: 250m, memory: {mib}Mi}}\n  limits: {{memory: {mib}Mi}}\n{}",
                    self.container()
                ),
                None => self.value("container"),
            },
            "idle" => self.gateway_idle.unwrap_or_default().to_string(),
            "mounts" => self.fill(MOUNTS),
            "volumes" => self.fill(VOLUMES),
            "claim" => self.fill(CLAIM),
            // A shorter name could be sent to public name servers, as `auction-0.auction` would.
            "service" => self.fill("<name>.$(NAMESPACE).svc:<port>"),
            "peers" => {
                let peer = |host| self.fill(&format!("<name>-{host}=<name>-{host}.<service>"));
                Vec::from_iter((0..self.hosts.min(FOUNDERS)).map(peer)).join(",")
            }
            "arguments" => {
                let given = self.main.unwrap_or_default().iter().map(String::as_str);
                Value::from_iter(["--"].into_iter().chain(given).map(argument)).to_string()
            }
            "backup" => {
                argument(&format!("/backups/{}", self.backup.unwrap_or_default())).to_string()
            }
            "image" => Value::from(self.image).to_string(),
            "create-secret" => self.secret_command(),
            "name" => self.name(),
            "program" => self.program.to_owned(),
            "hosts" => self.hosts.to_string(),
            "port" => self.port.to_string(),
            "metrics" => self.metrics.to_string(),
            "gateway" => self.gateway.map_or(0, |it| it.0).to_string(),
            "create-certificate" => self.certificate_command().unwrap_or_default(),
            "tolerance" => self.tolerance.to_string(),
            _ => format!("<{word}>"),
        }
    }
}

//! The options of `cmsl deploy` that make the hosts serve the HTTP gateway.

use super::unit::HIDDEN;
use crate::failure::Failure;
use clap::Args;
use serde::{Deserialize, Serialize};
use std::net::SocketAddr;
use std::path::Path;

#[derive(Args, Clone, Debug, Default, Deserialize, Serialize)]
#[serde(default)]
pub struct GatewayOptions {
    /// Serve the HTTP gateway at this IP:PORT, such as 0.0.0.0:443. A PORT alone listens on the loopback
    /// interface. With --write, this is only a port, and 8080 by default.
    #[arg(long, value_name = "ADDRESS")]
    pub gateway: Option<String>,
    /// The PEM certificate chain of the gateway, as a path on the machines.
    #[arg(long, value_name = "FILE", requires_all = ["gateway", "gateway_key"], conflicts_with = "write")]
    pub gateway_cert: Option<String>,
    /// The private key of the certificate, as a path on the machines.
    #[arg(long, value_name = "FILE", requires = "gateway_cert")]
    pub gateway_key: Option<String>,
    /// Serve the gateway without TLS, behind a proxy that terminates it.
    #[arg(long, conflicts_with = "gateway_cert")]
    pub gateway_plain: bool,
    /// Close a connection that has no request for this time (default: 75). It should exceed the idle timeout
    /// of a proxy.
    #[arg(long, value_name = "SECONDS", value_parser = clap::value_parser!(u32).range(1..=86_400))]
    pub gateway_idle: Option<u32>,
}

impl GatewayOptions {
    /// Returns the options of a host, after checking what would otherwise stop it at its start.
    pub fn arguments(&self) -> Result<Vec<String>, Failure> {
        let usage = |text: String| Err(Failure::Usage(text));
        let Some(at) = self.gateway.as_deref() else {
            return if self.gateway_plain {
                usage("--gateway-plain needs --gateway".to_owned())
            } else if self.gateway_idle.is_some() {
                usage("--gateway-idle needs --gateway".to_owned())
            } else {
                Ok(Vec::new())
            };
        };
        let is_loopback = match (at.parse::<u16>(), at.parse::<SocketAddr>()) {
            (Ok(1..), _) => true,
            (_, Ok(address)) if address.port() > 0 => address.ip().is_loopback(),
            _ => {
                return usage(format!(
                    "--gateway {at}: expected a PORT or an IP:PORT, such as 0.0.0.0:443"
                ));
            }
        };
        let mut arguments = vec!["--gateway", at];
        for (flag, file) in [
            ("--gateway-cert", &self.gateway_cert),
            ("--gateway-key", &self.gateway_key),
        ] {
            let Some(file) = file else { continue };
            if !file.starts_with('/') || HIDDEN.iter().any(|it| Path::new(file).starts_with(it)) {
                return usage(format!(
                    "{flag} {file}: expected an absolute path on the machines that the service can see, such as one under /etc"
                ));
            }
            arguments.extend([flag, file]);
        }
        arguments.extend(self.gateway_plain.then_some("--gateway-plain"));
        if !is_loopback && self.gateway_cert.is_none() && !self.gateway_plain {
            return usage(format!(
                "--gateway {at}: tokens would cross the network unencrypted; add --gateway-cert and --gateway-key, or \
                 --gateway-plain if a proxy terminates TLS"
            ));
        }
        let idle = self.gateway_idle.map(|it| format!("--gateway-idle={it}"));
        Ok(arguments
            .into_iter()
            .map(str::to_owned)
            .chain(idle)
            .collect())
    }
}

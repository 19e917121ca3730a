//! The monitoring options of a host: `--log` and `--metrics`.

use super::log::LogStyle;
use cmsl_client::contact::address;
use std::net::{Ipv4Addr, SocketAddr};

/// The logging and metrics settings of a host.
#[derive(Clone, Debug, PartialEq, Eq, Default)]
pub struct Watching {
    /// The format of the log.
    pub log: LogStyle,
    /// Whether every call is logged.
    pub logs_calls: bool,
    /// The address of the `/metrics` endpoint.
    pub metrics: Option<SocketAddr>,
}

impl Watching {
    /// Parses the values of `--log` and `--metrics`.
    ///
    /// # Errors
    /// A one-line message if a value is invalid.
    pub fn parse(log: Option<&str>, metrics: Option<&str>) -> Result<Self, String> {
        let mut watching = Self::default();
        if let Some(how) = log {
            for word in how.split(',') {
                match (word, LogStyle::named(word)) {
                    (_, Some(style)) => watching.log = style,
                    ("calls", None) => watching.logs_calls = true,
                    _ => {
                        return Err(format!(
                            "--log {how}: `{word}` is not text, json, warnings or calls"
                        ));
                    }
                }
            }
        }
        if let Some(at) = metrics {
            // A bare port listens on the loopback interface only.
            let own = at
                .parse()
                .map(|port: u16| (Ipv4Addr::LOCALHOST, port).into());
            let address = own.or_else(|_| address(at));
            watching.metrics = Some(address.map_err(|why| format!("--metrics {at}: {why}"))?);
        }
        Ok(watching)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_log_is_text_or_json_with_calls_or_without() {
        let log = |how| Watching::parse(Some(how), None);
        let parts = |how| log(how).map(|watching| (watching.log, watching.logs_calls));
        assert_eq!(parts("json"), Ok((LogStyle::Json, false)));
        assert_eq!(parts("calls"), Ok((LogStyle::Text, true)));
        assert_eq!(parts("json,calls"), Ok((LogStyle::Json, true)));
        let why = parts("json,all").unwrap_err();
        assert_eq!(
            why,
            "--log json,all: `all` is not text, json, warnings or calls"
        );
    }

    #[test]
    fn metrics_listen_on_loopback_unless_an_address_is_given() {
        let at = |at| {
            let watching = Watching::parse(None, Some(at));
            watching.map(|watching| watching.metrics.unwrap().to_string())
        };
        assert_eq!(at("9100").unwrap(), "127.0.0.1:9100");
        assert_eq!(at("10.0.0.1:9100").unwrap(), "10.0.0.1:9100");
        assert!(at("here").unwrap_err().contains("not an address"));
    }
}

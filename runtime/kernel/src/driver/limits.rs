//! The memory and time limits of one call, from the settings and the environment.

use cmsl_object::limits::CallLimits;
use std::env;
use std::time::Duration;

/// Environment variable with the memory limit of one call, in MiB.
const MEMORY_VARIABLE: &str = "CMSL_CALL_MIB";
/// Environment variable with the time limit of one call, in seconds.
const TIME_VARIABLE: &str = "CMSL_CALL_SECONDS";

/// Limits set through the Rust API by an application that embeds the host. They take precedence
/// over the environment.
#[derive(Clone, Copy, Debug, Default)]
pub struct LimitSettings {
    pub memory_bytes: Option<u64>,
    pub time: Option<Duration>,
}

impl LimitSettings {
    /// Combines these settings with the environment and the defaults.
    ///
    /// # Errors
    /// Returns a message that names the invalid setting or variable.
    pub(super) fn of_calls(self) -> Result<CallLimits, String> {
        if self.memory_bytes == Some(0) || self.time == Some(Duration::ZERO) {
            return Err(".call_memory_mib() and .call_time() must be above 0".to_owned());
        }
        let value = |name| env::var_os(name).map(|value| value.to_string_lossy().into_owned());
        let mut limits = parse(value(MEMORY_VARIABLE), value(TIME_VARIABLE))?;
        limits.memory_bytes = self.memory_bytes.unwrap_or(limits.memory_bytes);
        limits.time = self.time.or(limits.time);
        Ok(limits)
    }
}

fn parse(memory: Option<String>, time: Option<String>) -> Result<CallLimits, String> {
    let mut limits = CallLimits::default();
    if let Some(text) = memory {
        let bytes = text
            .parse()
            .ok()
            .and_then(|mib: u64| mib.checked_mul(1 << 20));
        limits.memory_bytes = bytes
            .filter(|bytes| *bytes > 0)
            .ok_or_else(|| wrong(MEMORY_VARIABLE, &text, "a number of MiB"))?;
    }
    if let Some(text) = time {
        let seconds = text.parse().ok();
        let time = seconds.and_then(|seconds| Duration::try_from_secs_f64(seconds).ok());
        let time = time.filter(|time| !time.is_zero());
        limits.time = Some(time.ok_or_else(|| wrong(TIME_VARIABLE, &text, "a number of seconds"))?);
    }
    Ok(limits)
}

fn wrong(name: &str, text: &str, needed: &str) -> String {
    format!("{name}: \"{text}\" is not {needed} above 0")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn limits(memory: &str, time: &str) -> Result<CallLimits, String> {
        let some = |text: &str| (!text.is_empty()).then(|| text.to_owned());
        parse(some(memory), some(time))
    }

    #[test]
    fn limits_are_parsed_from_the_environment() {
        let given = limits("64", "0.5").unwrap();
        assert_eq!(given.memory_bytes, 64 << 20);
        assert_eq!(given.time, Some(Duration::from_millis(500)));
        assert_eq!(limits("", ""), Ok(CallLimits::default()));
    }

    #[test]
    fn invalid_limit_is_rejected_with_the_variable_name() {
        for text in ["0", "-1", "64M", "99999999999999999999"] {
            assert!(limits(text, "").unwrap_err().starts_with(MEMORY_VARIABLE));
        }
        for text in ["0", "-1", "5s", "inf", "nan"] {
            assert!(limits("", text).unwrap_err().starts_with(TIME_VARIABLE));
        }
    }
}

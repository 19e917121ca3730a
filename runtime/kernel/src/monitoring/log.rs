//! Formats the lines of a host's diagnostic log.

pub use cmsl_object::log::Level;

use crate::directory::Entry;
use cmsl_base::clock::Time;
use cmsl_base::identity::RequestId;
use cmsl_base::json::{Json, Layout};
use cmsl_object::log::{Line, on_one_line};
use std::fmt::{self, Display};

/// The format of the log, chosen with `--log`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default)]
pub enum LogStyle {
    /// Text with timestamps.
    #[default]
    Text,
    /// One JSON object per line.
    Json,
    /// Only warnings, as text. Meant for a host that shares the terminal of a program.
    Warnings,
}

/// A line that a method has logged, with its call.
pub struct MethodLine<'a> {
    pub server: &'a Entry,
    pub request: RequestId,
    pub line: &'a Line<'a>,
}

impl Display for MethodLine<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { server, line, .. } = self;
        write!(f, "{}: {} ({}", line.level.name(), server.id, server.class)?;
        if let Some(name) = &server.name {
            write!(f, " {name:?}")?;
        }
        if let Some(key) = line.key {
            write!(f, ", key {key:?}")?;
        }
        write!(f, "), call {}: {}", self.request, on_one_line(line.message))
    }
}

impl LogStyle {
    /// Parses a value of `--log`.
    #[must_use]
    pub fn named(name: &str) -> Option<Self> {
        Some(match name {
            "text" => Self::Text,
            "json" => Self::Json,
            "warnings" => Self::Warnings,
            _ => return None,
        })
    }

    /// Formats a line, without the line feed. Returns `None` if this style omits the line.
    #[must_use]
    pub fn line(self, now: Time, host: &str, level: Level, what: impl Display) -> Option<String> {
        match (self, level) {
            (Self::Text, _) => Some(format!("{} kernel {host}: {what}", Rfc3339(now))),
            (Self::Warnings, Level::Warning | Level::Error) => {
                Some(format!("kernel {host}: {what}"))
            }
            (Self::Warnings, Level::Info) => None,
            (Self::Json, _) => Some(json(now, host, level, &what.to_string(), Vec::new())),
        }
    }

    /// Like [`LogStyle::line`], for a line of a method.
    #[must_use]
    pub fn method_line(self, now: Time, host: &str, logged: &MethodLine<'_>) -> Option<String> {
        let MethodLine { server, line, .. } = logged;
        if self != Self::Json {
            return self.line(now, host, line.level, logged);
        }
        let mut fields = vec![
            ("server", server.id.0.into()),
            ("class", server.class.as_str().into()),
        ];
        fields.extend(server.name.as_deref().map(|name| ("name", name.into())));
        fields.extend(line.key.map(|key| ("key", key.into())));
        fields.push(("call", logged.request.to_string().into()));
        Some(json(now, host, line.level, line.message, fields))
    }
}

fn json(
    now: Time,
    host: &str,
    level: Level,
    message: &str,
    more: Vec<(&'static str, Json)>,
) -> String {
    let fields = [
        ("time", Rfc3339(now).to_string().into()),
        ("level", level.name().into()),
        ("host", host.into()),
        ("message", message.into()),
    ];
    Json::object(fields.into_iter().chain(more).collect::<Vec<_>>()).render(Layout::Compact)
}

/// Displays a time in RFC 3339 format, in UTC.
pub(crate) struct Rfc3339(pub Time);

impl Display for Rfc3339 {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let millis = self.0.nanos().div_euclid(1_000_000);
        let (days, millis) = (millis.div_euclid(86_400_000), millis.rem_euclid(86_400_000));
        // Count years from March, so that a leap day is the last day of its year. An era of 400
        // years has 146,097 days.
        let shifted = days + 719_468;
        let (era, day) = (shifted.div_euclid(146_097), shifted.rem_euclid(146_097));
        let year = (day - day / 1_460 + day / 36_524 - day / 146_096) / 365;
        let day = day - (365 * year + year / 4 - year / 100);
        let month = (5 * day + 2) / 153;
        let day = day - (153 * month + 2) / 5 + 1;
        let (month, after) = if month < 10 {
            (month + 3, 0)
        } else {
            (month - 9, 1)
        };
        let year = year + 400 * era + after;
        let (hour, minute) = (millis / 3_600_000, millis / 60_000 % 60);
        let (second, millis) = (millis / 1000 % 60, millis % 1000);
        write!(
            f,
            "{year:04}-{month:02}-{day:02}T{hour:02}:{minute:02}:{second:02}.{millis:03}Z"
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_are_formatted_as_rfc_3339() {
        let written = |seconds: i64| Rfc3339(Time::from_nanos(seconds * 1_000_000_000)).to_string();
        assert_eq!(written(0), "1970-01-01T00:00:00.000Z");
        assert_eq!(written(951_782_399), "2000-02-28T23:59:59.000Z");
        assert_eq!(written(951_782_400), "2000-02-29T00:00:00.000Z");
        assert_eq!(written(1_798_761_599), "2026-12-31T23:59:59.000Z");
        assert_eq!(written(4_107_542_400), "2100-03-01T00:00:00.000Z");
    }

    #[test]
    fn a_line_is_text_or_json() {
        let now = Time::from_nanos(1_500_000_000);
        let line = |style: LogStyle, level| style.line(now, "h1", level, "hears \"h2\"");
        let text = line(LogStyle::Text, Level::Info).unwrap();
        assert_eq!(text, "1970-01-01T00:00:01.500Z kernel h1: hears \"h2\"");
        let json = line(LogStyle::Json, Level::Warning).unwrap();
        let expected = r#"{"time":"1970-01-01T00:00:01.500Z","level":"warning","host":"h1","message":"hears \"h2\""}"#;
        assert_eq!(json, expected);
        assert_eq!(line(LogStyle::Warnings, Level::Info), None);
        let warning = line(LogStyle::Warnings, Level::Warning).unwrap();
        assert_eq!(warning, "kernel h1: hears \"h2\"");
    }
}

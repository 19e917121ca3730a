//! The bearer tokens of the HTTP gateway, as the directory stores them.

use cmsl_base::sorted::{Sort, SortedMap};
use cmsl_base::wire::{Reader, Wire, WireError, Writer};
use cmsl_base::{wire_enum, wire_struct};
use std::sync::Arc;

/// The hash of a token's secret.
pub type TokenDigest = [u8; 32];

/// The permissions of a token.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TokenRights {
    /// `*`, `status`, or `CLASS/NAME/METHOD`, in which each part may end with `*`.
    pub patterns: Vec<String>,
    pub is_read_only: bool,
}

/// A named caller of the gateway.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Token {
    pub name: String,
    pub rights: TokenRights,
    pub digest: TokenDigest,
    /// The earlier secret, which stays valid until it is retired.
    pub previous: Option<TokenDigest>,
}

/// All tokens of a cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Tokens {
    /// The number of changes so far.
    pub revision: u64,
    all: Vec<Arc<Token>>,
    by_digest: SortedMap<TokenDigest, Arc<Token>>,
}

/// A request to the directory.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum TokenCall {
    List,
    /// Creates a token, or adds a secret to one. Without patterns, it keeps those that it has.
    Add(Box<Token>),
    /// Revokes the earlier secret of the token with this name.
    Retire(String),
}

impl Token {
    #[must_use]
    pub fn digest_of(secret: &[u8]) -> TokenDigest {
        blake3::derive_key("CMSL gateway token", secret)
    }

    pub fn digests(&self) -> impl Iterator<Item = TokenDigest> + use<> {
        self.previous.into_iter().chain([self.digest])
    }
}

/// Whether a part of a pattern matches a part of a path.
#[must_use]
pub fn matches_part(pattern: &str, part: &str) -> bool {
    let prefix = pattern.strip_suffix('*');
    prefix.map_or(pattern == part, |prefix| part.starts_with(prefix))
}

impl TokenRights {
    /// Whether this text is a valid pattern.
    #[must_use]
    pub fn is_pattern(text: &str) -> bool {
        if let Some(function) = text.strip_prefix('/') {
            let is_letter = |it: char| it.is_ascii_alphanumeric() || "_:".contains(it);
            return !function.is_empty() && function.chars().all(is_letter);
        }
        let is_part =
            |it: &str| !it.is_empty() && !it.strip_suffix('*').unwrap_or(it).contains('*');
        let parts: Vec<&str> = text.splitn(3, '/').collect();
        let is_whole = parts.len() == 3 || parts.last() == Some(&"*") || text == "status";
        is_whole && parts.into_iter().all(is_part) && !text.contains(char::is_control)
    }

    /// Whether some pattern matches the parts of a path. A pattern may be longer than the path.
    #[must_use]
    pub fn covers(&self, path: &[&str]) -> bool {
        self.patterns.iter().any(|pattern| {
            // A class may have this name.
            (pattern != "status")
                && (pattern.splitn(3, '/').zip(path))
                    .all(|(pattern, part)| matches_part(pattern, part))
        })
    }

    /// Whether the token may call an atomic function. A pattern of a class never covers one.
    #[must_use]
    pub fn covers_function(&self, name: &str) -> bool {
        let mut patterns = self.patterns.iter();
        patterns.any(|it| it == "*" || it.strip_prefix('/') == Some(name))
    }

    #[must_use]
    pub fn covers_status(&self) -> bool {
        self.patterns.iter().any(|it| it == "*" || it == "status")
    }
}

impl Tokens {
    #[must_use]
    pub fn new(revision: u64, mut all: Vec<Arc<Token>>) -> Self {
        all.order_by(|one, other| one.name.cmp(&other.name));
        let secrets = all
            .iter()
            .flat_map(|it| it.digests().map(|digest| (digest, Arc::clone(it))));
        Self {
            revision,
            by_digest: secrets.collect(),
            all,
        }
    }

    /// Returns the tokens in the order of their names.
    #[must_use]
    pub fn all(&self) -> &[Arc<Token>] {
        &self.all
    }

    #[must_use]
    pub fn named(&self, name: &str) -> Option<&Arc<Token>> {
        self.all.iter().find(|token| token.name == name)
    }

    #[must_use]
    pub fn with_digest(&self, digest: &TokenDigest) -> Option<&Arc<Token>> {
        self.by_digest.get(digest)
    }
}

wire_struct!(Token, 36, { name, rights, digest, previous });
wire_struct!(TokenRights, 2, { patterns, is_read_only });

impl Wire for Tokens {
    const BYTES_MIN: usize = 9;
    fn write(&self, to: &mut Writer) {
        to.u64(self.revision);
        self.all.write(to);
    }
    fn read(from: &mut Reader<'_>) -> Result<Self, WireError> {
        Ok(Self::new(from.u64()?, from.value()?))
    }
}

wire_enum!(TokenCall, 1, "token call" {
    0 => List,
    1 => Add(token),
    2 => Retire(name),
});

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn patterns_match_each_part_of_a_path() {
        let path = ["blobs", "photos", "2030/may.jpg"];
        let covers = |pattern: &str| {
            assert!(TokenRights::is_pattern(pattern), "{pattern}");
            let (patterns, is_read_only) = (vec![pattern.to_owned()], false);
            TokenRights {
                patterns,
                is_read_only,
            }
            .covers(&path)
        };
        for pattern in [
            "*",
            "blobs/*",
            "blobs/*/*",
            "*/photos/2030/*",
            "blobs/p*/2030/may.jpg",
        ] {
            assert!(covers(pattern), "{pattern}");
        }
        for pattern in [
            "status",
            "blob/*",
            "blobs/photo/*",
            "blobs/*/2030",
            "blobs/*/2031/*",
        ] {
            assert!(!covers(pattern), "{pattern}");
        }
        for wrong in [
            "",
            "stock",
            "stock/berlin",
            "/stock/*",
            "*k/*",
            "a/b/**",
            "a//c",
            "st*",
        ] {
            assert!(!TokenRights::is_pattern(wrong), "{wrong}");
        }
    }
}

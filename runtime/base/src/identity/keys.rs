//! Keys that authenticate hosts and remote programs. As with SSH, a peer presents its public key,
//! and is authorized if the key is on a list. The directory stores that list.

use crate::wire_struct;
use ring::digest::{SHA256, digest};
use ring::rand::{SecureRandom as _, SystemRandom};
use ring::signature::{Ed25519KeyPair, KeyPair as _};
use std::fmt;
use std::str::FromStr;

const BYTES: usize = 32;

/// An Ed25519 public key. Its text form is hexadecimal.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct PublicKey(pub [u8; BYTES]);

/// A private key, or the secret of a single-use invitation.
#[derive(Clone, PartialEq, Eq)]
pub struct Secret([u8; BYTES]);

impl Secret {
    /// Generates a random secret.
    ///
    /// # Errors
    /// Fails if the operating system provides no random bytes.
    pub fn generate() -> Result<Self, NoRandomness> {
        let mut bytes = [0; BYTES];
        let filled = SystemRandom::new().fill(&mut bytes);
        filled.map(|()| Self(bytes)).map_err(|_| NoRandomness)
    }

    #[must_use]
    pub const fn of(bytes: [u8; BYTES]) -> Self {
        Self(bytes)
    }

    /// Returns the raw bytes. Send them only to the intended recipient.
    #[must_use]
    pub const fn bytes(&self) -> &[u8; BYTES] {
        &self.0
    }

    /// Returns the public key that belongs to this private key.
    #[must_use]
    pub fn public(&self) -> PublicKey {
        let pair = Ed25519KeyPair::from_seed_unchecked(&self.0);
        let pair = pair.expect("any 32 bytes are a valid private key");
        let public = pair.public_key().as_ref().try_into();
        PublicKey(public.expect("public keys have 32 bytes"))
    }

    /// Returns the SHA-256 digest, which lets a host verify the secret without storing it.
    #[must_use]
    pub fn digest(&self) -> [u8; BYTES] {
        let digest = digest(&SHA256, &self.0);
        digest.as_ref().try_into().expect("SHA-256 has 32 bytes")
    }

    /// Returns the secret in hexadecimal, for a file that only its owner can read.
    #[must_use]
    pub fn reveal(&self) -> String {
        PublicKey(self.0).to_string()
    }
}

crate::opaque_debug!(Secret);

impl fmt::Display for PublicKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.iter().try_for_each(|byte| write!(f, "{byte:02x}"))
    }
}

wire_struct!(PublicKey, BYTES, { 0 });

/// Error for a string that is not a valid key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct InvalidKey;

impl FromStr for PublicKey {
    type Err = InvalidKey;

    fn from_str(text: &str) -> Result<Self, InvalidKey> {
        let mut bytes = [0; BYTES];
        if text.len() != 2 * BYTES || !text.bytes().all(|digit| digit.is_ascii_hexdigit()) {
            return Err(InvalidKey);
        }
        for (place, byte) in bytes.iter_mut().enumerate() {
            let digits = text.get(2 * place..2 * place + 2).ok_or(InvalidKey)?;
            *byte = u8::from_str_radix(digits, 16).map_err(|_| InvalidKey)?;
        }
        Ok(Self(bytes))
    }
}

impl FromStr for Secret {
    type Err = InvalidKey;

    fn from_str(text: &str) -> Result<Self, InvalidKey> {
        text.parse().map(|PublicKey(bytes)| Self(bytes))
    }
}

/// Error for a failure of the operating system's random number generator.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct NoRandomness;

impl fmt::Display for NoRandomness {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("cannot generate a key: the operating system provides no random bytes")
    }
}

impl std::error::Error for NoRandomness {}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn key_round_trips_through_text() {
        let secret = Secret::generate().unwrap();
        assert_eq!(secret.reveal().parse(), Ok(secret.clone()));
        let public = secret.public();
        assert_eq!(public.to_string().parse(), Ok(public));
        for text in [
            "",
            "0",
            &"0".repeat(63),
            &"g".repeat(64),
            &"+f".repeat(32),
            &"é".repeat(32),
        ] {
            assert_eq!(text.parse::<PublicKey>(), Err(InvalidKey), "{text}");
        }
    }

    /// The first test vector of RFC 8032.
    #[test]
    fn public_key_matches_ed25519_test_vector() {
        let secret = "9d61b19deffd5a60ba844af492ec2cc44449c5697b326919703bac031cae7f60";
        let public = "d75a980182b10ab7d54bfed3c964073a0ee172f3daa62325af021a68f707511a";
        let secret: Secret = secret.parse().unwrap();
        assert_eq!(secret.public().to_string(), public);
    }

    #[test]
    fn debug_output_hides_the_secret() {
        let secret = Secret::generate().unwrap();
        assert!(!format!("{secret:?}").contains(&secret.reveal()[..4]));
    }
}

//! Keys by which hosts and programs on other machines know each other, as with SSH: whoever has one
//! shows it, and what counts is the list that the directory keeps.

use crate::wire::{Reader, Wire, WireError, Writer};
use ring::digest::{SHA256, digest};
use ring::rand::{SecureRandom as _, SystemRandom};
use ring::signature::{Ed25519KeyPair, KeyPair as _};
use std::fmt;
use std::str::FromStr;

const BYTES: usize = 32;

/// The Ed25519 key that others know an end by; written as hexadecimal digits.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct PublicKey(pub [u8; BYTES]);

/// What nobody else may know: the private half of a key, or what admits a host once.
#[derive(Clone, PartialEq, Eq)]
pub struct Secret([u8; BYTES]);

impl Secret {
    /// A new one.
    ///
    /// # Errors
    /// If the system gives no random bytes.
    pub fn generate() -> Result<Self, NoRandomness> {
        let mut bytes = [0; BYTES];
        let filled = SystemRandom::new().fill(&mut bytes);
        filled.map(|()| Self(bytes)).map_err(|_| NoRandomness)
    }

    /// As it came from elsewhere.
    #[must_use]
    pub const fn of(bytes: [u8; BYTES]) -> Self {
        Self(bytes)
    }

    /// Its bytes, for whom it is meant for.
    #[must_use]
    pub const fn bytes(&self) -> &[u8; BYTES] {
        &self.0
    }

    /// The public half, if this is a private key.
    #[must_use]
    pub fn public(&self) -> PublicKey {
        let pair = Ed25519KeyPair::from_seed_unchecked(&self.0);
        let pair = pair.expect("any 32 bytes are a private key");
        let public = pair.public_key().as_ref().try_into();
        PublicKey(public.expect("public keys have 32 bytes"))
    }

    /// By this others recognize it without knowing it.
    #[must_use]
    pub fn digest(&self) -> [u8; BYTES] {
        let digest = digest(&SHA256, &self.0);
        digest.as_ref().try_into().expect("SHA-256 has 32 bytes")
    }

    /// The digits for a file that only its owner may read.
    #[must_use]
    pub fn reveal(&self) -> String {
        PublicKey(self.0).to_string()
    }
}

impl fmt::Debug for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Secret")
    }
}

impl fmt::Display for PublicKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.iter().try_for_each(|byte| write!(f, "{byte:02x}"))
    }
}

impl Wire for PublicKey {
    const BYTES_MIN: usize = BYTES;
    fn write(&self, to: &mut Writer) {
        to.raw(&self.0);
    }
    fn read(from: &mut Reader<'_>) -> Result<Self, WireError> {
        from.array().map(Self)
    }
}

/// A text is no key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct NoKey;

impl FromStr for PublicKey {
    type Err = NoKey;

    fn from_str(text: &str) -> Result<Self, NoKey> {
        let mut bytes = [0; BYTES];
        if text.len() != 2 * BYTES || !text.bytes().all(|digit| digit.is_ascii_hexdigit()) {
            return Err(NoKey);
        }
        for (place, byte) in bytes.iter_mut().enumerate() {
            let digits = text.get(2 * place..2 * place + 2).ok_or(NoKey)?;
            *byte = u8::from_str_radix(digits, 16).map_err(|_| NoKey)?;
        }
        Ok(Self(bytes))
    }
}

impl FromStr for Secret {
    type Err = NoKey;

    fn from_str(text: &str) -> Result<Self, NoKey> {
        text.parse().map(|PublicKey(bytes)| Self(bytes))
    }
}

/// The system gives no random bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct NoRandomness;

impl fmt::Display for NoRandomness {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("the system gives no random bytes for a key")
    }
}

impl std::error::Error for NoRandomness {}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_is_written_and_read() {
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
            assert_eq!(text.parse::<PublicKey>(), Err(NoKey), "{text}");
        }
    }

    /// The first test vector of RFC 8032.
    #[test]
    fn public_keys_are_those_of_ed25519() {
        let secret = "9d61b19deffd5a60ba844af492ec2cc44449c5697b326919703bac031cae7f60";
        let public = "d75a980182b10ab7d54bfed3c964073a0ee172f3daa62325af021a68f707511a";
        let secret: Secret = secret.parse().unwrap();
        assert_eq!(secret.public().to_string(), public);
    }

    #[test]
    fn a_secret_stays_out_of_logs() {
        let secret = Secret::generate().unwrap();
        assert!(!format!("{secret:?}").contains(&secret.reveal()[..4]));
    }
}

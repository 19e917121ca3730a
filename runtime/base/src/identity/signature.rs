//! Ed25519 signatures, with which a Byzantine cluster proves to a third party who said what.
//!
//! Every signed text begins with `cmsl` and the kind of the message. A signature is therefore valid
//! neither for another kind of message nor in a TLS handshake, which uses the same keys.

use crate::wire_struct;
use std::fmt;
use std::sync::Arc;

use ring::signature::{ED25519, Ed25519KeyPair, UnparsedPublicKey};

use super::{PublicKey, Secret};

const BYTES: usize = 64;

/// An Ed25519 signature.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct Signature(pub [u8; BYTES]);

/// A private key that is ready to sign. Cheap to clone.
#[derive(Clone)]
pub struct Signer {
    pair: Arc<Ed25519KeyPair>,
    key: PublicKey,
}

impl Signer {
    /// Prepares a private key for signing, which takes about as long as one signature.
    #[must_use]
    pub fn new(secret: &Secret) -> Self {
        let pair = Ed25519KeyPair::from_seed_unchecked(secret.bytes());
        Self {
            pair: Arc::new(pair.expect("any 32 bytes are a valid private key")),
            key: secret.public(),
        }
    }

    /// Returns the key that verifies the signatures.
    #[must_use]
    pub fn key(&self) -> PublicKey {
        self.key
    }

    /// Signs a text. The same text always gives the same signature.
    #[must_use]
    pub fn sign(&self, text: &[u8]) -> Signature {
        let signature = self.pair.sign(text).as_ref().try_into();
        Signature(signature.expect("signatures have 64 bytes"))
    }
}

impl PublicKey {
    /// Whether the owner of this key has signed `text`.
    #[must_use]
    pub fn has_signed(&self, text: &[u8], signature: &Signature) -> bool {
        let key = UnparsedPublicKey::new(&ED25519, &self.0);
        key.verify(text, &signature.0).is_ok()
    }
}

impl fmt::Debug for Signer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Signer({})", self.key)
    }
}

impl fmt::Debug for Signature {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Signature({:02x}{:02x}…)", self.0[0], self.0[1])
    }
}

wire_struct!(Signature, BYTES, { 0 });

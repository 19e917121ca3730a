//! The secret that all hosts of a cluster share (`--secret-file`).
//!
//! Every process that has the secret derives the same private key from it. The hosts therefore know
//! each other's key before they first connect.

use super::Secret;
use super::key_file::decode;
use ring::hmac;
use std::fs::File;
use std::io::Read as _;
use std::path::Path;

/// Minimum length. A host shows its public key to anyone who connects, so a short secret could be
/// guessed offline.
const BYTES_MIN: usize = 32;
const BYTES_MAX: usize = 4096;
/// Separates this use of the secret from any other. Changing it changes the key of every cluster.
const CONTEXT: &str = "CMSL cluster key from a shared secret, version 1";
const ADVICE: &str = "create one with `openssl rand -hex 32`";

impl Secret {
    /// Derives the key of a cluster from its shared secret. If that is text, its encoding and its white
    /// space are ignored.
    ///
    /// # Errors
    /// A one-line message if the secret is too short or too long.
    pub fn from_shared(bytes: &[u8]) -> Result<Self, String> {
        if bytes.len() > BYTES_MAX {
            return Err(format!(
                "the secret is longer than {BYTES_MAX} bytes; {ADVICE}"
            ));
        }
        let mut text = decode(bytes);
        text.retain(|c| !c.is_whitespace() && c != '\u{feff}');
        let is_text = text.is_ascii() || str::from_utf8(bytes).is_ok();
        let bytes = if is_text { text.as_bytes() } else { bytes };
        if bytes.len() < BYTES_MIN {
            return Err(format!(
                "the secret has {} characters, but needs at least {BYTES_MIN}; {ADVICE}",
                bytes.len()
            ));
        }
        // This is the extraction step of HKDF (RFC 5869).
        let key = hmac::sign(
            &hmac::Key::new(hmac::HMAC_SHA256, CONTEXT.as_bytes()),
            bytes,
        );
        Ok(Self::of(
            key.as_ref().try_into().expect("SHA-256 has 32 bytes"),
        ))
    }

    /// Like [`Secret::from_shared`], for the contents of a file.
    ///
    /// # Errors
    /// A one-line message that names the file.
    pub fn from_shared_file(path: &Path) -> Result<Self, String> {
        let (shown, mut bytes) = (path.display(), Vec::new());
        File::open(path)
            .and_then(|file| file.take(BYTES_MAX as u64 + 1).read_to_end(&mut bytes))
            .map_err(|error| format!("cannot read {shown}: {error}"))?;
        Self::from_shared(&bytes).map_err(|why| format!("{shown}: {why}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TEXT: &str = "0123456789abcdef0123456789ABCDEF";

    #[test]
    fn encoding_and_white_space_do_not_change_the_key() {
        let key = Secret::from_shared(TEXT.as_bytes()).unwrap();
        // Existing clusters depend on this value, which OpenSSL computes too.
        assert_eq!(
            key.public().to_string(),
            "60144f9a68bdcf323560eb84b47e5edb30dd1b792222652174422aaaca4e01c6"
        );
        let pasted = format!("\u{feff} {}\r\n{}\r\n", &TEXT[..9], &TEXT[9..]);
        let wide: Vec<u8> = pasted.encode_utf16().flat_map(u16::to_le_bytes).collect();
        for bytes in [pasted.as_bytes(), &wide] {
            assert_eq!(Secret::from_shared(bytes).as_ref(), Ok(&key));
        }
        assert_ne!(Secret::from_shared(TEXT.to_lowercase().as_bytes()), Ok(key));
    }

    #[test]
    fn every_byte_of_a_binary_secret_counts() {
        let [one, other] = [0x80, 0x81].map(|byte| Secret::from_shared(&[byte; 32]).unwrap());
        assert_ne!(one, other);
    }

    #[test]
    fn a_secret_of_the_wrong_length_is_refused() {
        let why = |bytes: &[u8]| Secret::from_shared(bytes).unwrap_err();
        assert!(why(b"password\n").contains("has 8 characters, but needs at least 32"));
        assert!(why(&[b' '; 64]).contains("has 0 characters"));
        assert!(why(&[b'x'; 5000]).contains("longer than 4096 bytes"));
    }
}

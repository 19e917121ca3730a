//! TLS 1.3 for one connection, without I/O. Both ends present raw public keys (RFC 7250), so there
//! are no certificates and nothing expires.

use super::Closed;
use super::access::Listed;
use cmsl_base::identity::{PublicKey, Secret};
use cmsl_base::mutex::Mutex;
use cmsl_base::wire::FrameDecoder;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{AlwaysResolvesClientRawPublicKeys, Resumption};
use rustls::crypto::ring::{self, cipher_suite, sign::any_eddsa_type};
use rustls::crypto::{CryptoProvider, verify_tls13_signature_with_raw_key};
use rustls::pki_types::{
    CertificateDer, PrivatePkcs8KeyDer, ServerName, SubjectPublicKeyInfoDer, UnixTime,
};
use rustls::server::AlwaysResolvesServerRawPublicKeys;
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::sign::CertifiedKey;
use rustls::version::TLS13;
use rustls::{
    CertificateError, ClientConfig, ClientConnection, Connection, DigitallySignedStruct,
    DistinguishedName, Error, ServerConfig, ServerConnection, SignatureScheme,
};
use std::borrow::Cow;
use std::io::{Read as _, Write as _};
use std::sync::Arc;

/// The first byte of a TLS connection. An unencrypted connection never begins with it.
pub(super) const FIRST_BYTE: u8 = 0x16;
/// The possible first bytes of a TLS response: an alert or a handshake record.
pub(super) const RECORDS: [u8; 2] = [0x15, FIRST_BYTE];
/// The PKCS #8 DER prefix for the 32 bytes of an Ed25519 private key (RFC 8410).
const PRIVATE: [u8; 16] = [
    0x30, 0x2e, 2, 1, 0, 0x30, 5, 6, 3, 0x2b, 0x65, 0x70, 4, 0x22, 4, 0x20,
];
/// The `SubjectPublicKeyInfo` DER prefix for the 32 bytes of an Ed25519 public key (RFC 8410).
const PUBLIC: [u8; 12] = [0x30, 0x2a, 0x30, 5, 6, 3, 0x2b, 0x65, 0x70, 3, 0x21, 0];
/// Placeholder server name. Peers are identified by key, not by name.
const NO_NAME: &str = "host.invalid";
const READ_BYTES: usize = 16 << 10;

/// The TLS client and server configurations for one private key.
#[derive(Clone)]
pub(super) struct Keys {
    dials: Arc<ClientConfig>,
    dials_any: Arc<ClientConfig>,
    accepts: Arc<ServerConfig>,
}

cmsl_base::opaque_debug!(Keys);

impl Keys {
    /// Builds the configurations for the key `own`. `dial` accepts only hosts whose keys are in
    /// `listed` at the time of the handshake.
    pub(super) fn new(own: &Secret, listed: Arc<Mutex<Listed>>) -> Self {
        let private = PrivatePkcs8KeyDer::from([&PRIVATE[..], own.bytes()].concat());
        let public = [&PUBLIC[..], &own.public().0].concat();
        let signs = any_eddsa_type(&private).expect("any 32 bytes are a valid private key");
        let shown = vec![CertificateDer::from(public)];
        let certified = Arc::new(CertifiedKey::new(shown, signs));
        #[expect(
            deprecated,
            reason = "it lacks post-quantum key exchange, but the library that has it would double the \
                      build time"
        )]
        let usual = ring::default_provider();
        let provider = Arc::new(CryptoProvider {
            // AES comes first because it is faster on processors with AES instructions.
            cipher_suites: vec![
                cipher_suite::TLS13_AES_128_GCM_SHA256,
                cipher_suite::TLS13_CHACHA20_POLY1305_SHA256,
            ],
            ..usual
        });
        let verifier = |listed| {
            let provider = Arc::clone(&provider);
            Arc::new(Verifier { listed, provider })
        };
        let knows_tls13 = "the provider has TLS 1.3 cipher suites";
        let shows = AlwaysResolvesClientRawPublicKeys::new(Arc::clone(&certified));
        let shows = Arc::new(shows);
        let dials = |listed| {
            let mut dials = ClientConfig::builder_with_provider(Arc::clone(&provider))
                .with_protocol_versions(&[&TLS13])
                .expect(knows_tls13)
                .dangerous()
                .with_custom_certificate_verifier(verifier(listed))
                .with_client_cert_resolver(Arc::clone(&shows) as _);
            dials.resumption = Resumption::disabled();
            Arc::new(dials)
        };
        let mut accepts = ServerConfig::builder_with_provider(Arc::clone(&provider))
            .with_protocol_versions(&[&TLS13])
            .expect(knows_tls13)
            .with_client_cert_verifier(verifier(None))
            .with_cert_resolver(Arc::new(AlwaysResolvesServerRawPublicKeys::new(certified)));
        accepts.send_tls13_tickets = 0;
        Self {
            dials: dials(Some(listed)),
            dials_any: dials(None),
            accepts: Arc::new(accepts),
        }
    }

    pub(super) fn dial(&self) -> Result<Tls, Closed> {
        Self::dial_with(&self.dials)
    }

    /// Like `dial`, but accepts any key. For a host whose key is unknown.
    pub(super) fn dial_any(&self) -> Result<Tls, Closed> {
        Self::dial_with(&self.dials_any)
    }

    fn dial_with(how: &Arc<ClientConfig>) -> Result<Tls, Closed> {
        let name = ServerName::try_from(NO_NAME).map_err(|_| Error::General(String::new()));
        let connection = name.and_then(|name| ClientConnection::new(Arc::clone(how), name));
        Tls::of(connection.map(Connection::from))
    }

    pub(super) fn accept(&self) -> Result<Tls, Closed> {
        let connection = ServerConnection::new(Arc::clone(&self.accepts));
        Tls::of(connection.map(Connection::from))
    }
}

/// The TLS state of one connection. Threads may send while another thread receives.
pub struct Tls(Mutex<Connection>);

cmsl_base::opaque_debug!(Tls);

impl Tls {
    fn of(connection: Result<Connection, Error>) -> Result<Self, Closed> {
        let mut connection = connection.map_err(|error| closed(&error))?;
        // The connection's send queue already limits buffering.
        connection.set_buffer_limit(None);
        Ok(Self(Mutex::new(connection)))
    }

    /// Encrypts `plain`, and returns it together with any pending TLS records. During the
    /// handshake, `plain` is buffered and returned by a later call.
    pub(crate) fn seal(&self, plain: &[u8]) -> Vec<u8> {
        let mut connection = self.0.lock();
        let mut sealed = Vec::with_capacity(plain.len() + plain.len() / 512 + 64);
        // Both calls write to unbounded memory buffers, so they cannot fail.
        let _ = connection.writer().write_all(plain);
        while connection.wants_write() {
            let _ = connection.write_tls(&mut sealed);
        }
        sealed
    }

    /// Decrypts `sealed`, and appends the plaintext to `plain`.
    pub(crate) fn open(&self, mut sealed: &[u8], plain: &mut Vec<u8>) -> Result<(), Closed> {
        let mut connection = self.0.lock();
        while !sealed.is_empty() {
            let taken = connection.read_tls(&mut sealed);
            let state = connection.process_new_packets();
            let mut left = state
                .map_err(|error| closed(&error))?
                .plaintext_bytes_to_read();
            while left > 0 {
                let start = plain.len();
                plain.resize(start + left.min(READ_BYTES), 0);
                let room = plain.get_mut(start..).unwrap_or_default();
                let count = connection.reader().read(room).unwrap_or(0);
                plain.truncate(start + count);
                left = if count == 0 { 0 } else { left - count };
            }
            if !matches!(taken, Ok(1..)) {
                // The peer has closed the TLS session.
                return Ok(());
            }
        }
        Ok(())
    }

    /// Returns the key that the peer presented. Available after the handshake.
    pub(super) fn peer(&self) -> Option<PublicKey> {
        let connection = self.0.lock();
        let shown = connection.peer_certificates()?.first()?;
        public(shown)
    }
}

/// Passes received bytes to the decoder, decrypting them if necessary. `plain` is a scratch buffer
/// that is empty before and after the call.
pub fn feed(
    decoder: &mut FrameDecoder,
    tls: Option<&Tls>,
    came: &[u8],
    plain: &mut Vec<u8>,
) -> Result<(), Closed> {
    let Some(tls) = tls else {
        decoder.feed(came);
        return Ok(());
    };
    let opened = tls.open(came, plain);
    decoder.feed(plain);
    plain.clear();
    opened
}

/// Returns the bytes to send for these frames, encrypted if the connection uses TLS.
pub fn sealed<'a>(tls: Option<&Tls>, frames: &'a [u8]) -> Cow<'a, [u8]> {
    match tls {
        Some(tls) => Cow::Owned(tls.seal(frames)),
        None => Cow::Borrowed(frames),
    }
}

fn public(shown: &[u8]) -> Option<PublicKey> {
    let key = shown.strip_prefix(&PUBLIC)?;
    key.try_into().ok().map(PublicKey)
}

fn closed(error: &Error) -> Closed {
    match error {
        Error::InvalidCertificate(CertificateError::ApplicationVerificationFailure) => {
            Closed::Refused(
                "the remote host's key is not authorized: the host was removed, belongs to \
                 another cluster, or has another key or secret"
                    .to_owned(),
            )
        }
        // The peer rejected this process's key. Treat that as a network error rather than a
        // refusal: the peer logs the reason itself, and may simply not have learned yet that this
        // host has joined.
        Error::AlertReceived(_) => {
            Closed::Network("the peer does not accept this process's key".to_owned())
        }
        _ => Closed::Garbage(format!("encryption: {error}")),
    }
}

/// Verifies raw keys in place of certificates. If `listed` is set, it accepts only the keys of the
/// hosts in it. Otherwise it accepts any key that the peer proves to own. A listener uses the
/// second mode, and looks up the dialer's rights later, once the dialer has sent its identity.
#[derive(Debug)]
struct Verifier {
    listed: Option<Arc<Mutex<Listed>>>,
    provider: Arc<CryptoProvider>,
}

impl Verifier {
    fn check(&self, shown: &[u8]) -> Result<(), Error> {
        let is_listed = |key| match &self.listed {
            Some(listed) => {
                let listed = listed.lock();
                listed.hosts.contains(&key)
            }
            None => true,
        };
        let refused = CertificateError::ApplicationVerificationFailure;
        let is_good = public(shown).is_some_and(is_listed);
        is_good
            .then_some(())
            .ok_or(Error::InvalidCertificate(refused))
    }

    fn check_signature(
        &self,
        message: &[u8],
        shown: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        let algorithms = &self.provider.signature_verification_algorithms;
        let key = SubjectPublicKeyInfoDer::from(shown.as_ref());
        verify_tls13_signature_with_raw_key(message, &key, signature, algorithms)
    }
}

/// TLS 1.2 is not supported.
fn no_tls12() -> Result<HandshakeSignatureValid, Error> {
    Err(Error::General("not TLS 1.3".to_owned()))
}

/// The methods that the client verifier and the server verifier share.
macro_rules! raw_keys {
    () => {
        fn verify_tls12_signature(
            &self,
            _message: &[u8],
            _shown: &CertificateDer<'_>,
            _signature: &DigitallySignedStruct,
        ) -> Result<HandshakeSignatureValid, Error> {
            no_tls12()
        }

        fn verify_tls13_signature(
            &self,
            message: &[u8],
            shown: &CertificateDer<'_>,
            signature: &DigitallySignedStruct,
        ) -> Result<HandshakeSignatureValid, Error> {
            self.check_signature(message, shown, signature)
        }

        fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
            vec![SignatureScheme::ED25519]
        }

        fn requires_raw_public_keys(&self) -> bool {
            true
        }
    };
}

impl ServerCertVerifier for Verifier {
    fn verify_server_cert(
        &self,
        shown: &CertificateDer<'_>,
        _more: &[CertificateDer<'_>],
        _name: &ServerName<'_>,
        _ocsp: &[u8],
        _now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        self.check(shown).map(|()| ServerCertVerified::assertion())
    }

    raw_keys!();
}

impl ClientCertVerifier for Verifier {
    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &[]
    }

    fn verify_client_cert(
        &self,
        shown: &CertificateDer<'_>,
        _more: &[CertificateDer<'_>],
        _now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        self.check(shown).map(|()| ClientCertVerified::assertion())
    }

    raw_keys!();
}

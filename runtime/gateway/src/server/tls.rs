//! TLS with a certificate that is read again when its files change.

use crate::gateway::Gateway;
use crate::metrics::Metrics;
use cmsl_runtime::kernel::gateway::LocalHost;
use cmsl_runtime::kernel::monitoring::log::Level;
use cmsl_runtime::mutex::Mutex;
use der::asn1::{AnyRef, GeneralizedTime, UtcTime};
use der::{Decode as _, SliceReader, Tag, Tagged as _};
use rustls::ServerConfig;
use rustls::crypto::{CryptoProvider, ring};
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::server::{ClientHello, ResolvesServerCert};
use rustls::sign::CertifiedKey;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};
use tokio::net::TcpStream;
use tokio_rustls::TlsAcceptor;
use tokio_rustls::server::TlsStream;

const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// Minimum interval between two log lines about failed handshakes.
const LOG_INTERVAL: Duration = Duration::from_secs(60);

/// The files of the certificate chain and of its key.
type Files = (PathBuf, PathBuf);
type Contents = Result<[Vec<u8>; 2], String>;

#[derive(Debug)]
struct Current(Mutex<Arc<CertifiedKey>>);

impl ResolvesServerCert for Current {
    fn resolve(&self, _: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
        Some(Arc::clone(&self.0.lock()))
    }
}

#[expect(
    deprecated,
    reason = "the library with post-quantum key exchange would double the build time"
)]
fn provider() -> CryptoProvider {
    ring::default_provider()
}

fn read((chain, key): &Files) -> Contents {
    let read = |flag, path: &PathBuf| {
        std::fs::read(path).map_err(|why| format!("{flag} {}: {why}", path.display()))
    };
    Ok([read("--gateway-cert", chain)?, read("--gateway-key", key)?])
}

fn parse(contents: &Contents) -> Result<Arc<CertifiedKey>, String> {
    let [chain, key] = contents
        .as_ref()?
        .each_ref()
        .map(|it| it.strip_prefix("\u{feff}".as_bytes()).unwrap_or(it));
    let chain: Option<Vec<_>> = CertificateDer::pem_slice_iter(chain)
        .map(Result::ok)
        .collect();
    let chain = chain
        .filter(|it| !it.is_empty())
        .ok_or("--gateway-cert: the file has no certificate in PEM format")?;
    let key = PrivateKeyDer::from_pem_slice(key)
        .map_err(|_| "--gateway-key: the file has no unencrypted private key in PEM format")?;
    let key = provider().key_provider.load_private_key(key).map_err(|_| {
        "--gateway-key: the key is not supported; use RSA with 2048 to 4096 bits, ECDSA with P-256 or P-384, or Ed25519"
    })?;
    let certified = CertifiedKey::new(chain, key);
    certified
        .keys_match()
        .map_err(|why| format!("--gateway-key does not fit --gateway-cert: {why}"))?;
    Ok(Arc::new(certified))
}

/// Returns the values in a DER sequence.
fn fields(sequence: AnyRef<'_>) -> Option<impl Iterator<Item = AnyRef<'_>>> {
    let mut reader = SliceReader::new(sequence.value()).ok()?;
    Some(std::iter::from_fn(move || AnyRef::decode(&mut reader).ok()))
}

/// Returns the end of a certificate's validity, since 1970.
fn expiry(certificate: &[u8]) -> Option<Duration> {
    let signed = fields(AnyRef::from_der(certificate).ok()?)?.next()?;
    // RFC 5280, 4.1: the sequences before the validity are the signature's algorithm and the issuer.
    let validity = fields(signed)?
        .filter(|it| it.tag() == Tag::Sequence)
        .nth(2)?;
    let end = fields(validity)?.nth(1)?;
    match end.tag() {
        Tag::UtcTime => end
            .decode_as::<UtcTime>()
            .ok()
            .map(|it| it.to_unix_duration()),
        _ => end
            .decode_as::<GeneralizedTime>()
            .ok()
            .map(|it| it.to_unix_duration()),
    }
}

fn has_expired(certified: &CertifiedKey) -> bool {
    let expiry = certified.cert.first().and_then(|it| expiry(it));
    expiry.is_some_and(|it| UNIX_EPOCH + it < SystemTime::now())
}

fn announce_expiry(certified: &CertifiedKey, host: &LocalHost, metrics: &Metrics) {
    if has_expired(certified) {
        host.log(Level::Warning, "gateway: the certificate has expired");
    }
    let expiry = certified.cert.first().and_then(|it| expiry(it));
    metrics
        .certificate_expiry
        .store(expiry.map_or(0, |it| it.as_secs()), Ordering::Relaxed);
}

/// A certificate that has been loaded and checked.
pub struct Tls {
    files: Files,
    contents: Contents,
    current: Arc<Current>,
    config: ServerConfig,
}

impl Tls {
    pub fn load(files: Files) -> Result<Self, String> {
        let contents = read(&files);
        let current = Arc::new(Current(Mutex::new(parse(&contents)?)));
        let builder = ServerConfig::builder_with_provider(Arc::new(provider()));
        let builder = builder
            .with_safe_default_protocol_versions()
            .map_err(|why| why.to_string())?;
        let mut config = builder
            .with_no_client_auth()
            .with_cert_resolver(Arc::clone(&current) as _);
        config.alpn_protocols = vec![b"http/1.1".to_vec()];
        Ok(Self {
            files,
            contents,
            current,
            config,
        })
    }

    /// Returns the acceptor, and starts a task that follows the certificate's files.
    pub fn acceptor(self, gateway: &Gateway) -> Acceptor {
        let (host, metrics) = (gateway.upstream.host.clone(), Arc::clone(&gateway.metrics));
        announce_expiry(&self.current.0.lock(), &host, &metrics);
        tokio::spawn(follow(
            self.files,
            self.contents,
            self.current,
            host.clone(),
            metrics,
        ));
        Acceptor {
            tls: Arc::new(self.config).into(),
            host,
            last_logged: Mutex::default(),
        }
    }
}

pub struct Acceptor {
    tls: TlsAcceptor,
    host: LocalHost,
    last_logged: Mutex<Option<Instant>>,
}

impl Acceptor {
    /// Runs the handshake. A proxy tells its clients nothing about a failure, so the host logs it.
    pub async fn accept(&self, stream: TcpStream) -> Option<TlsStream<TcpStream>> {
        let peer = stream.peer_addr().ok()?;
        let why = match self.tls.accept(stream).await {
            Ok(stream) => return Some(stream),
            Err(why) => why,
        };
        let mut last = self.last_logged.lock();
        // Other kinds of errors mean that the client has left.
        if why.kind() == std::io::ErrorKind::InvalidData
            && last.is_none_or(|it| it.elapsed() >= LOG_INTERVAL)
        {
            *last = Some(Instant::now());
            self.host.log(
                Level::Warning,
                &format!("gateway: the TLS handshake with {peer} failed: {why}"),
            );
        }
        None
    }
}

async fn follow(
    files: Files,
    mut known: Contents,
    current: Arc<Current>,
    host: LocalHost,
    metrics: Arc<Metrics>,
) {
    loop {
        tokio::time::sleep(POLL_INTERVAL).await;
        let files = files.clone();
        match tokio::task::spawn_blocking(move || read(&files)).await {
            Ok(contents) if contents != known => known = contents,
            Ok(_) | Err(_) => continue,
        }
        match parse(&known) {
            Ok(certified) if has_expired(&certified) && !has_expired(&current.0.lock()) => host
                .log(
                    Level::Warning,
                    "gateway: keeping the previous certificate: the new one has expired",
                ),
            Ok(certified) => {
                announce_expiry(&certified, &host, &metrics);
                *current.0.lock() = certified;
                host.log(Level::Info, "gateway: loaded the new certificate");
            }
            Err(why) => host.log(
                Level::Warning,
                &format!("gateway: keeping the previous certificate: {why}"),
            ),
        }
    }
}

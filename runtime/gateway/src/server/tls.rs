//! TLS with a certificate that is read again when its files change.

use cmsl_runtime::kernel::gateway::LocalHost;
use cmsl_runtime::kernel::monitoring::log::Level;
use cmsl_runtime::mutex::Mutex;
use rustls::ServerConfig;
use rustls::crypto::{CryptoProvider, ring};
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::server::{ClientHello, ResolvesServerCert};
use rustls::sign::CertifiedKey;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;
use tokio_rustls::TlsAcceptor;

const POLL_INTERVAL: Duration = Duration::from_secs(1);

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
    let certified = CertifiedKey::from_der(chain, key, &provider());
    certified
        .map(Arc::new)
        .map_err(|why| format!("--gateway-key does not fit --gateway-cert: {why}"))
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
    pub fn acceptor(self, host: LocalHost) -> TlsAcceptor {
        tokio::spawn(follow(self.files, self.contents, self.current, host));
        Arc::new(self.config).into()
    }
}

async fn follow(files: Files, mut known: Contents, current: Arc<Current>, host: LocalHost) {
    loop {
        tokio::time::sleep(POLL_INTERVAL).await;
        let files = files.clone();
        match tokio::task::spawn_blocking(move || read(&files)).await {
            Ok(contents) if contents != known => known = contents,
            Ok(_) | Err(_) => continue,
        }
        match parse(&known) {
            Ok(certified) => {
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

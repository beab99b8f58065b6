//! Self-signed certificates for `--auto-tls` and `--peer-auto-tls`. As in etcd, they are stored under `fixtures` in the
//! data directory and reused across restarts.

use super::data_dir::create_private;
use gatehouse::platform::{Clock, TlsFiles, TlsVersionsAndCipherSuites};
use rcgen::{CertificateParams, DistinguishedName, DnType, ExtendedKeyUsagePurpose, KeyPair};
use std::fs::OpenOptions;
use std::io::{self, Write as _};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::Path;
use std::time::Duration;
use x509_cert::der::Decode as _;

const YEAR: Duration = Duration::from_secs(365 * 24 * 3600);

/// Returns the self-signed certificate and key for one kind of connection. `side` names that kind, and is either
/// `client` or `peer`. A new certificate and key are generated if the existing ones are missing or have expired.
///
/// # Errors
/// Returns an error if generating or writing them fails. A write error names the file.
pub(super) fn load_or_generate(
    data_dir: &Path,
    side: &str,
    hosts: &[String],
    years: u32,
) -> io::Result<TlsFiles> {
    let directory = data_dir.join("fixtures").join(side);
    let files = TlsFiles {
        certificate: directory.join("cert.pem"),
        key: directory.join("key.pem"),
        authority: None,
        rules: TlsVersionsAndCipherSuites::default(),
    };
    let now = Duration::from_secs(Clock::system().unix_seconds());
    if files.key.exists() && expiry_time(&files.certificate).is_some_and(|expiry| now < expiry) {
        return Ok(files);
    }
    let generated = generate(hosts, now, now + YEAR * years);
    let (certificate, key) = generated.map_err(io::Error::other)?;
    let with_path = |path: &Path, written: io::Result<()>| {
        written.map_err(|e| io::Error::new(e.kind(), format!("{}: {e}", path.display())))
    };
    with_path(&directory, create_private(&directory))?;
    with_path(&files.key, write(&files.key, &key))?;
    with_path(&files.certificate, write(&files.certificate, &certificate))?;
    Ok(files)
}

/// Returns a certificate's expiry time as a duration since the Unix epoch, or `None` if the certificate cannot be read.
fn expiry_time(path: &Path) -> Option<Duration> {
    let pem = pem::parse(std::fs::read(path).ok()?).ok()?;
    let certificate = x509_cert::Certificate::from_der(pem.contents()).ok()?;
    let validity = certificate.tbs_certificate().validity();
    Some(validity.not_after.to_unix_duration())
}

/// Generates a self-signed certificate for `hosts`, and its private key. Both are returned in PEM format. The
/// certificate is valid between the times `from` and `to`, which are measured from the Unix epoch.
fn generate(
    hosts: &[String],
    from: Duration,
    to: Duration,
) -> Result<(String, String), rcgen::Error> {
    let mut params = CertificateParams::new(hosts)?;
    let epoch = rcgen::date_time_ymd(1970, 1, 1);
    (params.not_before, params.not_after) = (epoch + from, epoch + to);
    params.distinguished_name = DistinguishedName::new();
    let name = "gatehouse";
    params
        .distinguished_name
        .push(DnType::OrganizationName, name);
    params.extended_key_usages = vec![
        ExtendedKeyUsagePurpose::ServerAuth,
        ExtendedKeyUsagePurpose::ClientAuth,
    ];
    let key = KeyPair::generate()?;
    let certificate = params.self_signed(&key)?;
    let pem = |tag, der: &[u8]| pem::encode(&pem::Pem::new(tag, der));
    Ok((
        pem("CERTIFICATE", certificate.der()),
        pem("PRIVATE KEY", &key.serialize_der()),
    ))
}

fn write(path: &Path, text: &str) -> io::Result<()> {
    let mut options = OpenOptions::new();
    options.write(true).create(true).truncate(true).mode(0o600);
    let mut file = options.open(path)?;
    file.write_all(text.as_bytes())?;
    file.sync_all()
}

//! Connects the chain verification of [`super::x509`] to rustls, and applies a [`CertificatePolicy`].

use super::cause::{
    explain_rejection, explain_unusable_authority, quoted, rejection, to_tls_error,
};
use super::policy::CertificatePolicy;
use super::provider::algorithms;
use super::x509::{Certificate, ChainRules, RevocationList, Usage};
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::crypto::verify_tls13_signature_with_raw_key;
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::{
    CertificateError, DigitallySignedStruct, DistinguishedName, Error, PeerMisbehaved,
    SignatureScheme,
};

/// Says whether a certificate is presented by the server or by the client of a TLS connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum TlsSide {
    /// The certificate is presented by the server, which accepts the connection.
    Server,
    /// The certificate is presented by the client, which opens the connection.
    Client,
}

/// Size up to which a server sends the names of its CAs. TLS has room for 64 KiB, but Java's clients accept only a
/// message of 32 KiB.
const SUBJECTS_BYTES_MAX: usize = 30 << 10;

/// Verifier for the certificate of the other side of a connection.
#[derive(Clone, Debug, Default)]
pub(super) struct CertificateVerifier {
    authorities: Vec<CertificateDer<'static>>,
    subjects: Vec<DistinguishedName>,
    pub(super) crls: Vec<RevocationList>,
    pub(super) policy: CertificatePolicy,
}

impl CertificateVerifier {
    /// Creates a verifier that trusts the certificates `authorities`. It has no CRLs and the default policy. The error
    /// says which certificate is malformed.
    pub(super) fn new(
        authorities: Vec<CertificateDer<'static>>,
    ) -> Result<CertificateVerifier, String> {
        let mut subjects = Vec::new();
        for (number, authority) in (1..).zip(&authorities) {
            let parsed = Certificate::parse(authority);
            let parsed = parsed
                .map_err(|cause| format!("certificate {number}: {}", explain_rejection(cause)))?;
            subjects.push(DistinguishedName::in_sequence(parsed.subject));
        }
        // The names only help a client to choose its certificate. Without them, it may send any.
        if subjects
            .iter()
            .map(|it| 2 + it.as_ref().len())
            .sum::<usize>()
            > SUBJECTS_BYTES_MAX
        {
            subjects.clear();
        }
        Ok(CertificateVerifier {
            authorities,
            subjects,
            crls: Vec::new(),
            policy: CertificatePolicy::default(),
        })
    }

    /// Verifies a certificate's chain, validity, usage and revocation status, and that the policy allows its names.
    pub(super) fn verify(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        role: TlsSide,
        now: UnixTime,
    ) -> Result<(), Error> {
        let (leaf, others) = (parse(certificate)?, parse_all(intermediates)?);
        let trusted = parse_all(&self.authorities)?;
        let verified = self.rules(&trusted, role, now).verify(&leaf, &others);
        verified.map_err(|cause| to_tls_error(cause, now))?;
        self.check_allowed_names(&leaf)
    }

    /// Returns the first Unix time after `now` at which a certificate of `chain` or a trusted one expires.
    pub(super) fn next_expiry(&self, chain: &[CertificateDer<'_>], now: UnixTime) -> u64 {
        let parsed = chain.iter().filter_map(|it| parse(it).ok());
        let trusted = self.authorities.iter().filter_map(|it| parse(it).ok());
        let ends = parsed
            .map(|it| it.validity.1)
            .chain(trusted.map(|it| it.validity.1));
        ends.filter(|end| *end > now.as_secs())
            .min()
            .unwrap_or(u64::MAX)
    }

    /// Returns a message for each trusted certificate that cannot sign certificates for all of `roles`.
    pub(super) fn unusable_authorities(&self, roles: &[TlsSide], now: UnixTime) -> Vec<String> {
        let trusted = parse_all(&self.authorities).unwrap_or_default();
        let finding = |(number, authority): (usize, &Certificate<'_>)| {
            let cause = roles.iter().find_map(|role| {
                let cause = self
                    .rules(&trusted, *role, now)
                    .check_authority(authority)
                    .err()?;
                let signed = match role {
                    TlsSide::Server => "servers",
                    TlsSide::Client => "clients",
                };
                Some(explain_unusable_authority(cause, signed))
            })?;
            let name = quoted(std::slice::from_ref(&authority.common_name));
            Some(format!(
                "certificate {number}, with the common name {name}: {cause}"
            ))
        };
        (1..).zip(&trusted).filter_map(finding).collect()
    }

    fn rules<'a>(
        &'a self,
        trusted: &'a [Certificate<'a>],
        role: TlsSide,
        now: UnixTime,
    ) -> ChainRules<'a> {
        ChainRules {
            trusted,
            crls: &self.crls,
            algorithms: algorithms().all,
            usage: match role {
                TlsSide::Server => Usage::SERVER_AUTH,
                TlsSide::Client => Usage::CLIENT_AUTH,
            },
            now: now.as_secs(),
        }
    }

    fn check_allowed_names(&self, certificate: &Certificate<'_>) -> Result<(), Error> {
        let (common_names, hostnames) = (&self.policy.common_names, &self.policy.hostnames);
        let name = &certificate.common_name;
        if !common_names.is_empty() && (name.is_empty() || !common_names.contains(name)) {
            let (name, allowed) = (quoted(std::slice::from_ref(name)), quoted(common_names));
            return Err(rejection(format!(
                "the certificate's common name {name} is not allowed; the allowed names are {allowed}"
            )));
        }
        if hostnames.is_empty() {
            return Ok(());
        }
        check_hosts(certificate, hostnames)
    }
}

pub(super) fn parse<'a>(certificate: &'a CertificateDer<'_>) -> Result<Certificate<'a>, Error> {
    Certificate::parse(certificate).map_err(|cause| rejection(explain_rejection(cause)))
}

fn parse_all<'a>(certificates: &'a [CertificateDer<'_>]) -> Result<Vec<Certificate<'a>>, Error> {
    certificates.iter().map(parse).collect()
}

/// Checks that `certificate` is valid for at least one of `hosts`, which are host names or IP addresses.
pub(super) fn check_hosts(certificate: &Certificate<'_>, hosts: &[String]) -> Result<(), Error> {
    let names = certificate.names();
    if hosts.iter().any(|host| names.has_host(host)) {
        return Ok(());
    }
    let mut listed: Vec<String> = names.dns.iter().map(ToString::to_string).collect();
    listed.extend(names.addresses.iter().map(ToString::to_string));
    let listed = match listed.is_empty() {
        true => "it has no subject alternative name, and its common name does not count".to_owned(),
        false => format!("it lists {}", quoted(&listed)),
    };
    let hosts = quoted(hosts);
    Err(rejection(format!(
        "the certificate is not valid for {hosts}: {listed}"
    )))
}

/// Verifies the signature of a TLS 1.2 handshake. The function of rustls does not fit, because it parses the
/// certificate with webpki, which rejects some that are valid here.
fn verify_tls12_signature(
    message: &[u8],
    certificate: &CertificateDer<'_>,
    signed: &DigitallySignedStruct,
) -> Result<HandshakeSignatureValid, Error> {
    let mut schemes = algorithms().mapping.iter();
    let (_, algorithms) = schemes
        .find(|(scheme, _)| *scheme == signed.scheme)
        .ok_or(PeerMisbehaved::SignedHandshakeWithUnadvertisedSigScheme)?;
    let verified = parse(certificate)?
        .key
        .verify(*algorithms, message, signed.signature());
    verified.map_err(|_| CertificateError::BadSignature)?;
    Ok(HandshakeSignatureValid::assertion())
}

fn verify_tls13_signature(
    message: &[u8],
    certificate: &CertificateDer<'_>,
    signed: &DigitallySignedStruct,
) -> Result<HandshakeSignatureValid, Error> {
    let key = parse(certificate)?.key.encoded.into();
    verify_tls13_signature_with_raw_key(message, &key, signed, &algorithms())
}

impl ClientCertVerifier for CertificateVerifier {
    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &self.subjects
    }

    fn verify_client_cert(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        self.verify(certificate, intermediates, TlsSide::Client, now)?;
        Ok(ClientCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls12_signature(message, certificate, signed)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls13_signature(message, certificate, signed)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        algorithms().supported_schemes()
    }
}

/// Selects how a client verifies the server's certificate. With either variant, the server must prove that it holds the
/// certificate's private key.
#[derive(Debug)]
pub(super) enum ServerVerifier {
    /// The server's certificate must be accepted by the given `CertificateVerifier`, and must be valid for the host
    /// name to which the client connects.
    Trusted(Box<CertificateVerifier>),
    AcceptAny,
}

impl ServerCertVerifier for ServerVerifier {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        _ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        if let ServerVerifier::Trusted(verifier) = self {
            verifier.verify(certificate, intermediates, TlsSide::Server, now)?;
            check_hosts(&parse(certificate)?, &[name.to_str().into_owned()])?;
        }
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls12_signature(message, certificate, signed)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls13_signature(message, certificate, signed)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        algorithms().supported_schemes()
    }
}

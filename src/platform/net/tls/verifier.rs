//! Verifies the certificates of clients and servers with webpki, and applies a [`CertificatePolicy`].
//!
//! The verifiers of rustls are not used, because they cannot be made to accept some certificates that Go accepts: those
//! with X.509 version 1 or `CA:TRUE` (see [`super::leaf`]), and those with the extended key usage "any".

use super::cause::{from_webpki, quoted, rejection, weak_rsa_key};
use super::certificate::{CertificateFields, RSA_BITS_MIN};
use super::leaf::LeafCertificate;
use super::policy::CertificatePolicy;
use super::provider::algorithms;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::crypto::{verify_tls12_signature, verify_tls13_signature};
use rustls::pki_types::{CertificateDer, ServerName, SignatureVerificationAlgorithm, UnixTime};
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::{
    CertificateError, DigitallySignedStruct, DistinguishedName, Error, RootCertStore,
    SignatureScheme,
};
use webpki::{
    CertRevocationList, EndEntityCert, ExtendedKeyUsageValidator, KeyPurposeId, KeyPurposeIdIter,
    KeyUsage, RevocationOptionsBuilder, UnknownStatusPolicy,
};

/// The extended key usage `anyExtendedKeyUsage`, 2.5.29.37.0.
const ANY_USAGE: KeyPurposeId<'static> = KeyPurposeId::new(&[0x55, 0x1d, 0x25, 0x00]);

/// Says whether a certificate is presented by the server or by the client of a TLS connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum TlsSide {
    /// The certificate is presented by the server, which accepts the connection.
    Server,
    /// The certificate is presented by the client, which opens the connection.
    Client,
}

/// Validator for a certificate's extended key usage. As in Go, it accepts a certificate that lists either the required
/// usage or `anyExtendedKeyUsage`.
struct KeyUsageValidator(KeyUsage);

impl ExtendedKeyUsageValidator for KeyUsageValidator {
    fn validate(&self, listed: KeyPurposeIdIter<'_, '_>) -> Result<(), webpki::Error> {
        match self.0.validate(listed) {
            Err(webpki::Error::RequiredEkuNotFoundContext(context))
                if context.present.contains(&ANY_USAGE.to_decoded_oid()) =>
            {
                Ok(())
            }
            result => result,
        }
    }
}

/// Verifier for the certificate of the other side of a connection.
#[derive(Debug)]
pub(super) struct CertificateVerifier {
    authorities: Vec<CertificateDer<'static>>,
    roots: RootCertStore,
    subjects: Vec<DistinguishedName>,
    pub(super) crls: Vec<CertRevocationList<'static>>,
    pub(super) policy: CertificatePolicy,
}

impl CertificateVerifier {
    /// Creates a verifier that trusts the CA certificates `authorities`. It has no CRLs and the default policy.
    pub(super) fn new(
        authorities: Vec<CertificateDer<'static>>,
    ) -> Result<CertificateVerifier, Error> {
        let mut roots = RootCertStore::empty();
        for authority in &authorities {
            roots.add(authority.clone())?;
        }
        Ok(CertificateVerifier {
            authorities,
            subjects: roots.subjects(),
            roots,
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
        let fields = CertificateFields::parse(certificate);
        if let Some(bits) = fields.as_ref().and_then(weak_rsa_bits) {
            return Err(rejection(weak_rsa_key("the certificate", bits)));
        }
        match self.verify_chain(&LeafCertificate::new(certificate), intermediates, role, now) {
            Ok(()) => self.check_allowed_names(certificate),
            // `ring` reports a key that is too short as a wrong signature.
            Err(webpki::Error::InvalidSignatureForPublicKey) => {
                Err(match self.weak_issuer_bits(certificate, intermediates) {
                    Some(bits) => rejection(weak_rsa_key("the certificate's CA", bits)),
                    None => CertificateError::BadSignature.into(),
                })
            }
            Err(error) => Err(from_webpki(error)),
        }
    }

    fn verify_chain(
        &self,
        leaf: &LeafCertificate<'_>,
        intermediates: &[CertificateDer<'_>],
        role: TlsSide,
        now: UnixTime,
    ) -> Result<(), webpki::Error> {
        let certificate = EndEntityCert::try_from(&leaf.der)?;
        let wrapped: Vec<_> = algorithms().all.iter().map(|it| leaf.wrap(*it)).collect();
        let algorithms = wrapped
            .iter()
            .map(|it| it as &dyn SignatureVerificationAlgorithm);
        let algorithms: Vec<_> = algorithms.collect();
        let usage = KeyUsageValidator(match role {
            TlsSide::Server => KeyUsage::server_auth(),
            TlsSide::Client => KeyUsage::client_auth(),
        });
        let crls: Vec<_> = self.crls.iter().collect();
        // The builder fails only if there are no CRLs. A certificate whose CA has no CRL is accepted.
        let revocation = RevocationOptionsBuilder::new(&crls).ok();
        let revocation =
            revocation.map(|it| it.with_status_policy(UnknownStatusPolicy::Allow).build());
        let roots = &self.roots.roots;
        certificate.verify_for_usage(
            &algorithms,
            roots,
            intermediates,
            now,
            usage,
            revocation,
            None,
        )?;
        // webpki treats this certificate as an end entity, so it skips CRLs that cover only CAs. Check those here, or a
        // revoked CA could connect with its own certificate.
        for crl in self.crls.iter().filter(|_| leaf.is_ca) {
            if crl.issuer() == certificate.issuer()
                && crl.find_serial(certificate.serial())?.is_some()
            {
                return Err(webpki::Error::CertRevoked);
            }
        }
        Ok(())
    }

    /// Looks for an RSA key that is too short among the issuers of `certificate`, that is, its intermediate
    /// certificates and its trusted CA. Returns the size of that key in bits, or `None` if there is no such key.
    fn weak_issuer_bits(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
    ) -> Option<usize> {
        let chain = intermediates
            .iter()
            .map(AsRef::as_ref)
            .chain([certificate.as_ref()]);
        let chain: Vec<_> = chain.filter_map(CertificateFields::parse).collect();
        let authorities = self
            .authorities
            .iter()
            .filter_map(|der| CertificateFields::parse(der));
        let mut issuers =
            authorities.filter(|ca| chain.iter().any(|it| it.issuer() == ca.subject()));
        let in_chain = chain.iter().find_map(weak_rsa_bits);
        in_chain.or_else(|| issuers.find_map(|ca| weak_rsa_bits(&ca)))
    }

    fn check_allowed_names(&self, certificate: &CertificateDer<'_>) -> Result<(), Error> {
        let (common_names, hostnames) = (&self.policy.common_names, &self.policy.hostnames);
        if !common_names.is_empty() {
            let name = CertificateFields::parse(certificate).and_then(|it| it.common_name());
            if !name
                .as_ref()
                .is_some_and(|name| common_names.contains(name))
            {
                let (name, allowed) = (quoted(&[name.unwrap_or_default()]), quoted(common_names));
                return Err(rejection(format!(
                    "the certificate's common name {name} is not allowed; the allowed names are {allowed}"
                )));
            }
        }
        if hostnames.is_empty() {
            return Ok(());
        }
        check_hosts(certificate, hostnames)
    }
}

fn weak_rsa_bits(fields: &CertificateFields<'_>) -> Option<usize> {
    fields.rsa_bits().filter(|bits| *bits < RSA_BITS_MIN)
}

/// Checks that `certificate` is valid for at least one of `hosts`, which are host names or IP addresses.
pub(super) fn check_hosts(certificate: &CertificateDer<'_>, hosts: &[String]) -> Result<(), Error> {
    let leaf = LeafCertificate::new(certificate);
    let parsed = EndEntityCert::try_from(&leaf.der).map_err(from_webpki)?;
    let names = hosts
        .iter()
        .map(|host| ServerName::try_from(host.trim_matches(['[', ']'])));
    if names
        .flatten()
        .any(|name| parsed.verify_is_valid_for_subject_name(&name).is_ok())
    {
        return Ok(());
    }
    let mut listed = Vec::new();
    if let Some(fields) = CertificateFields::parse(certificate) {
        listed.extend(fields.dns_names());
        listed.extend(fields.ip_addresses().iter().map(ToString::to_string));
    }
    let listed = match listed.is_empty() {
        true => "it has no subject alternative name, and its common name does not count".to_owned(),
        false => format!("it lists {}", quoted(&listed)),
    };
    let hosts = quoted(hosts);
    Err(rejection(format!(
        "the certificate is not valid for {hosts}: {listed}"
    )))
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
        verify_tls12_signature(
            message,
            &LeafCertificate::new(certificate).der,
            signed,
            &algorithms(),
        )
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls13_signature(
            message,
            &LeafCertificate::new(certificate).der,
            signed,
            &algorithms(),
        )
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
    /// Any certificate is accepted.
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
            check_hosts(certificate, &[name.to_str().into_owned()])?;
        }
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls12_signature(
            message,
            &LeafCertificate::new(certificate).der,
            signed,
            &algorithms(),
        )
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls13_signature(
            message,
            &LeafCertificate::new(certificate).der,
            signed,
            &algorithms(),
        )
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        algorithms().supported_schemes()
    }
}

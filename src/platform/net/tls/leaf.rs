//! Adapts two kinds of end-entity certificates that Go accepts and webpki rejects: those of X.509 version 1, and those
//! marked `CA:TRUE`, which `openssl req -x509` writes.
//!
//! webpki gets a copy that says version 3 and `CA:FALSE` and is otherwise identical. When it checks the issuer's
//! signature on that copy, the signature is verified over the original bytes. So validity, usage, names, name
//! constraints, revocation and the chain all remain webpki's checks. Issuers are never adapted.
//!
//! No other verifier fits: OpenSSL would be a system requirement for every build, and the alternative providers of
//! rustls also use webpki.

use super::certificate::{CertificateFields, EXTENSIONS_TAG, VERSION_TAG};
use rustls::pki_types::{
    AlgorithmIdentifier, CertificateDer, InvalidSignature, SignatureVerificationAlgorithm,
};
use x509_cert::der::asn1::AnyRef;
use x509_cert::der::{self, Decode as _, Encode as _};

/// DER encoding of the version number of an X.509 version 3 certificate. X.509 counts from 0, so the integer is 2.
const VERSION_3: &[u8] = &[0x02, 0x01, 0x02];
/// DER of a basic constraints extension that says `CA:FALSE`.
const NOT_A_CA: &[u8] = &[
    0x30, 0x09, 0x06, 0x03, 0x55, 0x1d, 0x13, 0x04, 0x02, 0x30, 0x00,
];

/// An end-entity certificate in a form that webpki accepts. webpki rejects certificates that have X.509 version 1 or
/// are marked `CA:TRUE`. For those, this type holds a modified copy that says version 3 and `CA:FALSE`.
pub(super) struct LeafCertificate<'a> {
    /// The certificate to pass to webpki. If the original has X.509 version 1 or is marked `CA:TRUE`, which webpki
    /// rejects, this is a copy that says version 3 and `CA:FALSE`. Otherwise it is the original.
    pub(super) der: CertificateDer<'a>,
    /// Whether the original certificate is marked `CA:TRUE`. The copy that is passed to webpki always has this mark
    /// removed.
    pub(super) is_ca: bool,
    signed: Option<OriginalAndPatchedTbsCertificate>,
}

/// Two versions of a certificate's signed part (`tbsCertificate`). One is the original, which the issuer signed. The
/// other has been modified so that webpki accepts the certificate.
#[derive(Debug)]
struct OriginalAndPatchedTbsCertificate {
    copy: Vec<u8>,
    original: Vec<u8>,
}

impl<'a> LeafCertificate<'a> {
    /// Prepares `certificate` for webpki. If it has X.509 version 1 or is marked `CA:TRUE`, which webpki rejects, makes
    /// a copy that says version 3 and `CA:FALSE`. A malformed certificate is left unchanged, so that webpki rejects it.
    pub(super) fn new(certificate: &'a CertificateDer<'_>) -> LeafCertificate<'a> {
        let fields = CertificateFields::parse(certificate);
        let fields = fields.filter(|it| it.version.is_none() || it.ca_extension().is_some());
        let adapted = fields.and_then(|fields| LeafCertificate::adapt(fields).ok());
        adapted.unwrap_or_else(|| LeafCertificate {
            der: certificate.as_ref().into(),
            is_ca: false,
            signed: None,
        })
    }

    fn adapt(mut fields: CertificateFields<'_>) -> der::Result<LeafCertificate<'a>> {
        let ca_extension = fields.ca_extension();
        if let Some(index) = ca_extension {
            fields.extensions[index] = AnyRef::from_der(NOT_A_CA)?;
        }
        let extensions = fields.extensions.to_der()?;
        let mut parts = vec![
            fields
                .version
                .unwrap_or(AnyRef::new(VERSION_TAG, VERSION_3)?),
        ];
        parts.extend(fields.required);
        if !fields.extensions.is_empty() {
            parts.push(AnyRef::new(EXTENSIONS_TAG, &extensions)?);
        }
        let copy = parts.to_der()?;
        let [algorithm, signature] = fields.signature;
        let der = vec![AnyRef::from_der(&copy)?, algorithm, signature].to_der()?;
        let original = fields.signed.to_der()?;
        Ok(LeafCertificate {
            der: der.into(),
            is_ca: ca_extension.is_some(),
            signed: Some(OriginalAndPatchedTbsCertificate { copy, original }),
        })
    }

    /// Wraps the signature `algorithm`, so that it can verify the issuer's signature on this certificate. webpki may be
    /// given a modified copy of the certificate, which the issuer never signed. The wrapper verifies the original bytes
    /// in its place.
    pub(super) fn wrap(
        &self,
        algorithm: &'static dyn SignatureVerificationAlgorithm,
    ) -> UnpatchedCertificateSignatureVerifier<'_> {
        UnpatchedCertificateSignatureVerifier {
            algorithm,
            signed: self.signed.as_ref(),
        }
    }
}

/// A wrapper around a signature algorithm, for a certificate that was modified so that webpki accepts it. The issuer's
/// signature is valid only for the original certificate. When webpki asks to verify the modified bytes, the wrapper
/// therefore verifies the original bytes instead.
#[derive(Debug)]
pub(super) struct UnpatchedCertificateSignatureVerifier<'a> {
    algorithm: &'static dyn SignatureVerificationAlgorithm,
    signed: Option<&'a OriginalAndPatchedTbsCertificate>,
}

impl SignatureVerificationAlgorithm for UnpatchedCertificateSignatureVerifier<'_> {
    fn verify_signature(
        &self,
        public_key: &[u8],
        message: &[u8],
        signature: &[u8],
    ) -> Result<(), InvalidSignature> {
        let message = match self.signed {
            Some(signed) if message == signed.copy => &signed.original,
            _ => message,
        };
        self.algorithm
            .verify_signature(public_key, message, signature)
    }

    fn public_key_alg_id(&self) -> AlgorithmIdentifier {
        self.algorithm.public_key_alg_id()
    }

    fn signature_alg_id(&self) -> AlgorithmIdentifier {
        self.algorithm.signature_alg_id()
    }
}

//! Explains in plain words why a certificate was rejected or a handshake failed.

use super::certificate::RSA_BITS_MIN;
use rustls::pki_types::UnixTime;
use rustls::{AlertDescription, CertificateError, Error, InvalidMessage, OtherError};
use std::io;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

/// Maximum number of characters of a certificate's host name or common name that an error message quotes.
const NAME_CHARS_MAX: usize = 100;
/// Maximum number of a certificate's names that an error message lists.
const NAMES_MAX: usize = 8;

/// A custom reason for rejecting a certificate. It is used when rustls's `CertificateError` has no suitable variant.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
struct CertificateRejection(String);

/// Returns an error that rejects a certificate for `reason`.
pub(super) fn rejection(reason: String) -> Error {
    CertificateError::Other(OtherError(Arc::new(CertificateRejection(reason)))).into()
}

/// Returns the error message for an RSA key that is too short, with only `bits` bits. `owner` is the phrase with which
/// the message refers to the key's certificate, such as "the certificate's CA".
pub(super) fn weak_rsa_key(owner: &str, bits: usize) -> String {
    format!(
        "{owner} has an RSA key of {bits} bits, but at least {RSA_BITS_MIN} are required; replace the key"
    )
}

/// Formats names from a certificate as a quoted list for an error message. The names are escaped and truncated, because
/// they come from the untrusted other side of a connection.
pub(super) fn quoted(names: &[String]) -> String {
    let quote = |name: &String| {
        let name: String = name.chars().take(NAME_CHARS_MAX).collect();
        format!("'{}'", name.escape_debug())
    };
    let mut quoted: Vec<String> = names.iter().take(NAMES_MAX).map(quote).collect();
    if names.len() > NAMES_MAX {
        quoted.push(format!("and {} more", names.len() - NAMES_MAX));
    }
    quoted.join(", ")
}

/// Converts a certificate error from webpki into a rustls error. Uses the matching rustls variant if there is one,
/// because the variant determines which TLS alert is sent to the other side.
pub(super) fn from_webpki(error: webpki::Error) -> Error {
    use webpki::Error as E;
    let reason = match error {
        E::CertExpired { time, not_after } => {
            return CertificateError::ExpiredContext { time, not_after }.into();
        }
        E::CertNotValidYet { time, not_before } => {
            return CertificateError::NotValidYetContext { time, not_before }.into();
        }
        E::UnknownIssuer => return CertificateError::UnknownIssuer.into(),
        E::CertRevoked => return CertificateError::Revoked.into(),
        E::InvalidSignatureForPublicKey => return CertificateError::BadSignature.into(),
        E::RequiredEkuNotFoundContext(_) => return CertificateError::InvalidPurpose.into(),
        E::BadDer | E::BadDerTime | E::TrailingData(_) => "the certificate is malformed",
        E::InvalidCertValidity => "the certificate's validity ends before it begins",
        E::EndEntityUsedAsCa | E::UnsupportedCertVersion => {
            "the certificate's issuer is not a trusted CA, nor an intermediate CA of version 3 with CA:TRUE"
        }
        E::PathLenConstraintViolated => "the certificate chain is longer than its CA allows",
        E::NameConstraintViolation => "the certificate has a name that its CA may not sign",
        E::UnsupportedCriticalExtension => "the certificate has an unknown critical extension",
        E::InvalidCrlSignatureForPublicKey | E::IssuerNotCrlSigner => {
            "the revocation list for the certificate's CA is not validly signed by that CA"
        }
        E::UnsupportedSignatureAlgorithmContext(_)
        | E::UnsupportedSignatureAlgorithmForPublicKeyContext(_) => {
            "the certificate is signed with an unsupported algorithm, such as SHA-1; sign it again with SHA-256"
        }
        other => return rejection(format!("the certificate is invalid ({other})")),
    };
    rejection(reason.to_owned())
}

/// Returns a readable explanation of the TLS error inside `error`, which comes from a failed handshake. Returns `None`
/// if `error` is a plain I/O error, such as a connection reset.
pub(super) fn explain_io(error: &io::Error) -> Option<String> {
    error.get_ref()?.downcast_ref().map(explain)
}

/// Returns a readable description of a TLS error, for logs and error messages.
pub(super) fn explain(error: &Error) -> String {
    match error {
        Error::InvalidCertificate(error) => explain_certificate(error),
        Error::AlertReceived(alert) => explain_alert(*alert),
        Error::NoCertificatesPresented => {
            "the client sent no certificate; it needs one that a trusted CA has signed".to_owned()
        }
        Error::InvalidMessage(InvalidMessage::InvalidContentType) => {
            "the other side does not speak TLS; check for http:// in place of https://".to_owned()
        }
        Error::PeerIncompatible(detail) => format!(
            "the two sides have no TLS version, cipher suite or signature algorithm in common ({detail:?})"
        ),
        other => other.to_string(),
    }
}

fn explain_certificate(error: &CertificateError) -> String {
    let text = match error {
        CertificateError::ExpiredContext { not_after, .. } => {
            return format!(
                "the certificate or its issuer expired at {}; renew it",
                date(*not_after)
            );
        }
        CertificateError::NotValidYetContext { not_before, .. } => {
            return format!(
                "the certificate is not valid before {}; check the clocks",
                date(*not_before)
            );
        }
        CertificateError::Other(OtherError(reason)) => return reason.to_string(),
        CertificateError::UnknownIssuer => {
            "the certificate is not signed by a trusted CA; check the CA file, \
             and that intermediate certificates are sent"
        }
        CertificateError::BadSignature => {
            "the certificate is not signed by a trusted CA but by another CA with the same name, \
             or its sender lacks the private key"
        }
        CertificateError::Revoked => "the certificate or its issuer is revoked",
        CertificateError::InvalidPurpose => {
            "the certificate's extended key usage does not allow this use; \
             servers need serverAuth, clients need clientAuth, and members need both"
        }
        other => return format!("the certificate is invalid ({other})"),
    };
    text.to_owned()
}

fn explain_alert(alert: AlertDescription) -> String {
    use AlertDescription as A;
    let text = match alert {
        A::UnknownCA => "does not trust the CA of our certificate",
        A::CertificateExpired => "finds that our certificate is expired or not valid yet",
        A::CertificateRevoked => "finds that our certificate is revoked",
        A::CertificateRequired => "requires a client certificate",
        A::BadCertificate | A::CertificateUnknown | A::UnsupportedCertificate | A::DecryptError => {
            "rejected our certificate; check that it trusts the CA, and connects to a name that the certificate lists"
        }
        A::ProtocolVersion | A::HandshakeFailure | A::InsufficientSecurity => {
            "accepts none of our TLS versions, cipher suites or certificates"
        }
        _ => "aborted the handshake",
    };
    format!("the other side {text} (TLS alert {alert:?})")
}

fn date(time: UnixTime) -> humantime::Rfc3339Timestamp {
    humantime::format_rfc3339_seconds(SystemTime::UNIX_EPOCH + Duration::from_secs(time.as_secs()))
}

//! Explains in plain words why a certificate was rejected or a handshake failed.

use super::x509::{RSA_BITS_MIN, Rejection};
use jiff::Timestamp;
use rustls::pki_types::UnixTime;
use rustls::{AlertDescription, CertificateError, Error, InvalidMessage, OtherError};
use std::io;
use std::sync::Arc;
use std::time::Duration;

/// Maximum number of characters of a certificate's host name or common name that an error message quotes.
const NAME_CHARS_MAX: usize = 100;
/// Maximum number of a certificate's names that an error message lists.
const NAMES_MAX: usize = 8;

/// A custom reason for rejecting a certificate. It is used when rustls's `CertificateError` has no suitable variant.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
struct CertificateRejection(String);

pub(super) fn rejection(reason: String) -> Error {
    CertificateError::Other(OtherError(Arc::new(CertificateRejection(reason)))).into()
}

/// Returns the error message for an RSA key that is too short, with only `bits` bits. `owner` is the phrase with which
/// the message refers to the key's certificate, such as "the certificate's CA".
fn weak_rsa_key(owner: &str, bits: usize) -> String {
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

/// Converts the rejection of a chain into a rustls error. Uses the matching rustls variant if there is one, because the
/// variant determines which TLS alert is sent to the other side.
pub(super) fn to_tls_error(cause: Rejection, now: UnixTime) -> Error {
    use Rejection as R;
    let at = |seconds| UnixTime::since_unix_epoch(Duration::from_secs(seconds));
    match cause {
        R::Expired(end) => CertificateError::ExpiredContext {
            time: now,
            not_after: at(end),
        }
        .into(),
        R::NotValidYet(start) => CertificateError::NotValidYetContext {
            time: now,
            not_before: at(start),
        }
        .into(),
        R::UnknownIssuer => CertificateError::UnknownIssuer.into(),
        R::Revoked => CertificateError::Revoked.into(),
        R::BadSignature => CertificateError::BadSignature.into(),
        R::WrongUsage => CertificateError::InvalidPurpose.into(),
        other => rejection(explain_rejection(other)),
    }
}

/// Returns a readable description of why a chain is rejected.
pub(super) fn explain_rejection(cause: Rejection) -> String {
    use Rejection as R;
    let text = match cause {
        R::Malformed(part) => {
            return format!("the certificate has a malformed or unsupported {part}");
        }
        R::Expired(end) => {
            return format!(
                "the certificate or its issuer expired at {}; renew it",
                date(end)
            );
        }
        R::NotValidYet(start) => {
            return format!(
                "the certificate or its issuer is not valid before {}; check the clocks",
                date(start)
            );
        }
        R::ShortKey(bits) => return weak_rsa_key("the certificate", bits),
        R::ShortIssuerKey(bits) => return weak_rsa_key("the certificate's CA", bits),
        R::UnknownIssuer => {
            "the certificate is not signed by a trusted CA; check the CA file, \
             and that intermediate certificates are sent"
        }
        R::BadSignature => {
            "the certificate is not signed by a trusted CA but by another CA with the same name, \
             or its sender lacks the private key"
        }
        R::Revoked => "the certificate or its issuer is revoked",
        R::WrongUsage => {
            "the certificate's extended key usage does not allow this use, or its issuer's does not; \
             servers need serverAuth, clients need clientAuth, and members need both"
        }
        R::UnknownCriticalExtension => {
            "the certificate or its issuer has an unknown critical extension"
        }
        R::UnsupportedSignature => {
            "the certificate is signed with an unsupported algorithm, such as SHA-1; sign it again with SHA-256"
        }
        R::IssuerIsNoCa => {
            "the certificate's issuer is not a trusted CA, nor an intermediate CA of version 3 with CA:TRUE"
        }
        R::IssuerLacksKeyCertSign => "the key usage of the certificate's issuer lacks keyCertSign",
        R::PathTooLong => "the certificate chain is longer than its CA allows",
        R::NameNotPermitted => "the certificate has a name that its CA may not sign",
        R::PolicyNotSatisfied => "the certificate lacks a certificate policy that its CA requires",
        R::TooComplex => {
            "the certificate chain has too many possible issuers, names or name constraints"
        }
    };
    text.to_owned()
}

/// Returns a readable description of why a trusted certificate cannot sign the certificates of `signed`, such as
/// "clients".
pub(super) fn explain_unusable_authority(cause: Rejection, signed: &str) -> String {
    use Rejection as R;
    match cause {
        R::IssuerIsNoCa => {
            "it lacks CA:TRUE, so only the certificate itself is accepted".to_owned()
        }
        R::IssuerLacksKeyCertSign => "its key usage lacks keyCertSign".to_owned(),
        R::WrongUsage => format!("its extended key usage excludes {signed}"),
        R::Expired(end) => format!("it expired at {}", date(end)),
        R::NotValidYet(start) => format!("it is not valid before {}", date(start)),
        R::UnknownCriticalExtension => "it has an unknown critical extension".to_owned(),
        R::ShortIssuerKey(bits) => weak_rsa_key("it", bits),
        R::Revoked => "it is revoked".to_owned(),
        other => explain_rejection(other),
    }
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
    explain_rejection(match error {
        CertificateError::ExpiredContext { not_after, .. } => {
            Rejection::Expired(not_after.as_secs())
        }
        CertificateError::NotValidYetContext { not_before, .. } => {
            Rejection::NotValidYet(not_before.as_secs())
        }
        CertificateError::UnknownIssuer => Rejection::UnknownIssuer,
        CertificateError::BadSignature => Rejection::BadSignature,
        CertificateError::Revoked => Rejection::Revoked,
        CertificateError::InvalidPurpose => Rejection::WrongUsage,
        CertificateError::Other(OtherError(reason)) => return reason.to_string(),
        other => return format!("the certificate is invalid ({other})"),
    })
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

fn date(unix_seconds: u64) -> Timestamp {
    let seconds = i64::try_from(unix_seconds).unwrap_or(i64::MAX);
    Timestamp::from_second(seconds).unwrap_or(Timestamp::MAX)
}

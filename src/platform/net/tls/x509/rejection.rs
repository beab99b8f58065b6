//! Reasons for rejecting a certificate chain.

/// The reason why a certificate or its chain is rejected. Times are seconds since the Unix epoch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Rejection {
    /// The named part of a certificate cannot be parsed.
    Malformed(&'static str),
    Expired(u64),
    NotValidYet(u64),
    UnknownCriticalExtension,
    WrongUsage,
    /// The certificate has an RSA key with this number of bits.
    ShortKey(usize),
    /// An issuer has an RSA key with this number of bits.
    ShortIssuerKey(usize),
    UnknownIssuer,
    BadSignature,
    UnsupportedSignature,
    IssuerIsNoCa,
    IssuerLacksKeyCertSign,
    PathTooLong,
    NameNotPermitted,
    PolicyNotSatisfied,
    Revoked,
    /// The verification has reached a limit on its work.
    TooComplex,
}

//! Applies the server's flags to simulated members.

use crate::settings::{BCRYPT_COST, PASSWORD_WORKERS};
use gatehouse::credential::jwt::Jwt;
use gatehouse_args::MemberFlags;
use std::time::Duration;

/// Words that occur only in the names of flags for a member's identity, addresses, files, TLS and logs.
const UNSUPPORTED_WORDS: [&str; 16] = [
    "audit", "cert", "cipher", "cluster", "debug", "dir", "file", "http", "log", "logger", "name",
    "peer", "san", "tls", "urls", "validity",
];

/// Default of the option `ttl` in `--auth-token=jwt,…`.
const JWT_TTL: Duration = Duration::from_secs(300);

/// Parses `words` with the server's parser.
///
/// # Panics
/// Panics if the server would reject the flags, or if a simulated member cannot honour one.
pub(crate) fn parse(words: &[String]) -> MemberFlags {
    let words = [&[format!("--bcrypt-cost={BCRYPT_COST}")], words].concat();
    let flags = MemberFlags::parse(&words, PASSWORD_WORKERS);
    let flags = flags.unwrap_or_else(|error| panic!("{error}"));
    for name in &flags.names {
        assert!(
            name.split('-')
                .all(|word| !UNSUPPORTED_WORDS.contains(&word)),
            "a simulated cluster does not take --{name}: it has no TLS, and sets its own names, addresses, files and logs"
        );
    }
    assert!(
        flags.jwt.as_ref().is_none_or(|jwt| jwt.jwks.is_none()),
        "a simulated cluster does not take jwks in --auth-token: it accepts only the tokens of its own logins"
    );
    flags
}

/// Returns a member's JWT signer, if the flags select JWTs. Clients do not look into a token, so one method serves for
/// all.
pub(crate) fn jwt(flags: &MemberFlags, secret: &[u8; 32]) -> Option<Jwt> {
    let ttl = flags.jwt.as_ref()?.ttl.unwrap_or(JWT_TTL);
    Some(Jwt::new("HS256", Some(secret), None, ttl).expect("any 32 bytes are an HMAC secret"))
}

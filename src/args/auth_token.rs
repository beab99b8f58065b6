//! Parses `--auth-token`: `simple`, or `jwt` with etcd's options (`server/auth/options.go`) and those for key sets and
//! identity providers (`docs/auth.md`).

use super::duration::duration;
use gatehouse::credential::jwt::{Jwt, JwtClaimRequirements, JwtSettings, KeyFileReader};
use gatehouse::platform::read_file_or_pipe;
use std::io;
use std::path::Path;
use std::str::FromStr;
use std::time::Duration;

/// Value of the `--auth-token` flag. It selects the kind of token that a login returns.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum AuthTokenFlagValue {
    /// Simple tokens, as in etcd: random strings that every member can look up in the replicated state.
    Simple,
    /// Signed JSON Web Tokens.
    Jwt(JwtOptions),
}

/// Options of `--auth-token=jwt,…`: key files, signing method, token lifetime and rules for claims.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct JwtOptions(pub(super) Box<JwtSettings>);

impl FromStr for AuthTokenFlagValue {
    type Err = String;

    fn from_str(text: &str) -> Result<AuthTokenFlagValue, String> {
        let mut parts = text.split(',');
        match parts.next() {
            Some("simple") if text == "simple" => Ok(AuthTokenFlagValue::Simple),
            Some("jwt") => options(parts).map(AuthTokenFlagValue::Jwt),
            _ => {
                Err("must be 'simple' or 'jwt,sign-method=…,priv-key=…,pub-key=…,ttl=…'".to_owned())
            }
        }
    }
}

fn options<'t>(parts: impl Iterator<Item = &'t str>) -> Result<JwtOptions, String> {
    let mut options = JwtSettings::default();
    let (mut requires_revision, mut requires_issuer) = (None, None);
    for part in parts {
        let (name, value) = part
            .split_once('=')
            .filter(|(_, value)| !value.is_empty() && !value.contains('='))
            .ok_or_else(|| format!("'{part}' must have the form option=value"))?;
        let boolean = || {
            value
                .parse::<bool>()
                .map_err(|_| format!("{name}: must be true or false"))
        };
        let claims = &mut options.claims;
        let is_duplicate = match name {
            "pub-key" => add(&mut options.public, value.into()),
            "priv-key" => options.private.replace(value.into()).is_some(),
            "sign-method" => !std::mem::replace(&mut options.method, value.into()).is_empty(),
            "ttl" => {
                let ttl = duration(value).map_err(|reason| format!("ttl: {reason}"))?;
                if ttl < Duration::from_secs(1) {
                    return Err("ttl: must be at least one second".to_owned());
                }
                options.ttl.replace(ttl).is_some()
            }
            "jwks" => options.jwks.replace(value.into()).is_some(),
            "iss" => add(&mut claims.issuers, value.into()),
            "aud" => add(&mut claims.audiences, value.into()),
            "user-claim" => claims.user_claim.replace(value.into()).is_some(),
            "user-prefix" => claims.user_prefix.replace(value.into()).is_some(),
            "require-revision" => requires_revision.replace(boolean()?).is_some(),
            "require-iss" => requires_issuer.replace(boolean()?).is_some(),
            _ => return Err(format!("unknown option '{name}'")),
        };
        if is_duplicate {
            return Err(format!("'{name}' is given twice"));
        }
    }
    options.claims.revision_optional = requires_revision == Some(false);
    options.claims.issuer_optional = requires_issuer == Some(false);
    check_combination(&options)?;
    Ok(JwtOptions(Box::new(options)))
}

/// Adds `value` to the values of an option that may be repeated. Returns whether the list had that value already.
fn add<T: PartialEq>(values: &mut Vec<T>, value: T) -> bool {
    let is_duplicate = values.contains(&value);
    values.push(value);
    is_duplicate
}

/// Checks that the JWT options of `--auth-token` fit together. The function rejects:
///
/// - an option that would have no effect,
/// - a combination with which the member would accept tokens meant for other services.
fn check_combination(options: &JwtSettings) -> Result<(), &'static str> {
    let has_only_jwks =
        options.jwks.is_some() && options.private.is_none() && options.public.is_empty();
    let claims = &options.claims;
    if options.method.is_empty() && !has_only_jwks {
        return Err("sign-method is missing");
    }
    if !options.method.is_empty() && has_only_jwks {
        return Err(
            "sign-method applies to priv-key and pub-key only; remove sign-method, because JWKS keys do not need it",
        );
    }
    if options.jwks.is_none() && *claims != JwtClaimRequirements::default() {
        return Err(
            "iss, aud, user-claim, user-prefix, require-iss and require-revision apply to the keys of jwks=FILE, which is missing",
        );
    }
    if claims.issuer_optional && !claims.revision_optional {
        return Err("require-iss=false needs require-revision=false");
    }
    let is_issuer_unchecked = claims.issuers.is_empty() && !claims.issuer_optional;
    if claims.revision_optional && (is_issuer_unchecked || claims.audiences.is_empty()) {
        return Err(
            "require-revision=false needs iss and aud; without them, tokens for other services would be accepted. \
             If the tokens have no iss claim, set require-iss=false instead of iss",
        );
    }
    Ok(())
}

impl JwtOptions {
    /// Reads the key files that the options name, and returns a `Jwt` that signs and verifies tokens with those keys.
    ///
    /// # Errors
    /// Returns a message that names the invalid file or option. The message never includes key material.
    pub fn load(&self) -> Result<Jwt, String> {
        Jwt::load(&self.0, DiskKeyFiles)
    }
}

struct DiskKeyFiles;

impl KeyFileReader for DiskKeyFiles {
    fn read(&mut self, path: &Path) -> io::Result<Vec<u8>> {
        read_file_or_pipe(path)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn auth_token_flag_accepts_the_same_syntax_as_etcd() {
        let all = "jwt,pub-key=a.pub,priv-key=a.key,sign-method=RS256,ttl=1h30m";
        let mut expected = JwtSettings::default();
        expected.public = vec!["a.pub".into()];
        expected.private = Some("a.key".into());
        expected.method = "RS256".to_owned();
        expected.ttl = Some(Duration::from_secs(5400));
        let expected = JwtOptions(Box::new(expected));
        assert_eq!(all.parse(), Ok(AuthTokenFlagValue::Jwt(expected)));
        assert_eq!("simple".parse(), Ok(AuthTokenFlagValue::Simple));
    }

    #[test]
    fn error_for_invalid_auth_token_flag_names_the_bad_option() {
        for (text, expected) in [
            ("", "must be 'simple' or"),
            ("simple,ttl=3s", "must be 'simple' or"),
            ("jwt", "sign-method is missing"),
            (
                "jwt,sign-method",
                "'sign-method' must have the form option=value",
            ),
            (
                "jwt,sign-method=",
                "'sign-method=' must have the form option=value",
            ),
            (
                "jwt,sign-method=a=b",
                "'sign-method=a=b' must have the form option=value",
            ),
            (
                "jwt,sign-method=RS256,sign-method=RS256",
                "'sign-method' is given twice",
            ),
            ("jwt,sign-method=RS256,ttl=soon", "ttl: "),
            (
                "jwt,sign-method=RS256,ttl=0s",
                "ttl: must be at least one second",
            ),
            ("jwt,sign-method=RS256,kid=7", "unknown option 'kid'"),
            ("jwt,jwks=a,priv-key=b", "sign-method is missing"),
            ("jwt,jwks=a,jwks=b", "'jwks' is given twice"),
            ("jwt,jwks=a,sign-method=RS256", "sign-method applies to"),
            (
                "jwt,sign-method=RS256,pub-key=a,aud=b",
                "iss, aud, user-claim",
            ),
            (
                "jwt,jwks=a,require-revision=no",
                "require-revision: must be",
            ),
            (
                "jwt,jwks=a,require-revision=false,iss=b",
                "require-revision=false needs",
            ),
            (
                "jwt,jwks=a,require-revision=false,aud=b",
                "require-revision=false needs",
            ),
            ("jwt,jwks=a,require-iss=no", "require-iss: must be"),
            ("jwt,jwks=a,require-iss=false", "require-iss=false needs"),
            (
                "jwt,jwks=a,require-revision=false,require-iss=false",
                "require-revision=false needs",
            ),
            (
                "jwt,jwks=a,require-revision=false,require-iss=true,aud=b",
                "require-revision=false needs",
            ),
        ] {
            let error = text.parse::<AuthTokenFlagValue>().unwrap_err();
            assert!(error.starts_with(expected), "{text}: {error}");
        }
        let missing: AuthTokenFlagValue = "jwt,sign-method=RS256,priv-key=/nowhere/a.key"
            .parse()
            .unwrap();
        let AuthTokenFlagValue::Jwt(options) = missing else {
            panic!()
        };
        assert!(
            options
                .load()
                .unwrap_err()
                .starts_with("cannot read /nowhere/a.key: ")
        );
    }
}

//! Parses `--auth-token`: `simple`, or `jwt` with the same options as in etcd (`server/auth/options.go`).

use super::duration::duration;
use gatehouse::credential::jwt::{Jwt, JwtError};
use std::path::{Path, PathBuf};
use std::str::FromStr;
use std::time::Duration;

/// Default lifetime of a JWT.
const DEFAULT_JWT_TTL: Duration = Duration::from_secs(300);

/// Value of the `--auth-token` flag. It selects the kind of token that a login returns.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum AuthTokenFlagValue {
    /// Simple tokens, as in etcd: random strings that every member can look up in the replicated state.
    Simple,
    /// Signed JSON Web Tokens.
    Jwt(JwtOptions),
}

/// Options of `--auth-token=jwt,…`: key files, signing method and token lifetime.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct JwtOptions {
    public: Option<PathBuf>,
    private: Option<PathBuf>,
    method: String,
    ttl: Option<Duration>,
}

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
    let mut options = JwtOptions::default();
    for part in parts {
        let (name, value) = part
            .split_once('=')
            .filter(|(_, value)| !value.is_empty() && !value.contains('='))
            .ok_or_else(|| format!("'{part}' must have the form option=value"))?;
        let is_duplicate = match name {
            "pub-key" => options.public.replace(value.into()).is_some(),
            "priv-key" => options.private.replace(value.into()).is_some(),
            "sign-method" => !std::mem::replace(&mut options.method, value.into()).is_empty(),
            "ttl" => {
                let ttl = duration(value).map_err(|reason| format!("ttl: {reason}"))?;
                if ttl < Duration::from_secs(1) {
                    return Err("ttl: must be at least one second".to_owned());
                }
                options.ttl.replace(ttl).is_some()
            }
            _ => return Err(format!("unknown option '{name}'")),
        };
        if is_duplicate {
            return Err(format!("'{name}' is given twice"));
        }
    }
    if options.method.is_empty() {
        return Err("sign-method is missing".to_owned());
    }
    Ok(options)
}

impl JwtOptions {
    /// Reads the key files that the options name, and returns a `Jwt` that signs and verifies tokens with those keys.
    ///
    /// # Errors
    /// Returns a message that names the invalid file or option. The message never includes key material.
    pub(crate) fn load(&self) -> Result<Jwt, String> {
        let read = |path: &Path| {
            std::fs::read(path).map_err(|error| format!("cannot read {}: {error}", path.display()))
        };
        let private = self.private.as_deref().map(read).transpose()?;
        let public = self.public.as_deref().map(read).transpose()?;
        let ttl = self.ttl.unwrap_or(DEFAULT_JWT_TTL);
        Jwt::new(&self.method, private.as_deref(), public.as_deref(), ttl)
            .map_err(|error: JwtError| error.to_string())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn auth_token_flag_accepts_the_same_syntax_as_etcd() {
        let all = "jwt,pub-key=a.pub,priv-key=a.key,sign-method=RS256,ttl=1h30m";
        let expected = JwtOptions {
            public: Some("a.pub".into()),
            private: Some("a.key".into()),
            method: "RS256".to_owned(),
            ttl: Some(Duration::from_secs(5400)),
        };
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

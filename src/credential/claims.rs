//! Checks the claims of a JWT whose signature is valid, and finds its user.
//!
//! The checks are made here and not by the `jsonwebtoken` crate, which would read the process clock instead of the
//! member's clock.

use crate::planted::{Bug, planted};
use crate::state::UserName;
use serde_json::{Map, Value};

/// Time by which an identity provider's clock may be ahead of the member's, in seconds. Providers set a JWT's `nbf`
/// (not before) claim to the time of issue. Without this tolerance, a member with a slower clock would reject a new
/// token.
const PROVIDER_CLOCK_SKEW_S: u64 = 60;

/// Requirements for the claims of JWTs. The default value accepts tokens in etcd's own format, which have the claims
/// `username` and `revision`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct JwtClaimRequirements {
    /// Accepted values of a JWT's `iss` (issuer) claim. If the list is empty, the claim is not checked.
    pub issuers: Vec<String>,
    /// Whether JWTs may omit the `iss` claim, as those of SPIFFE do. A token that has the claim must then name one of
    /// `issuers`, even if that list is empty.
    pub issuer_optional: bool,
    /// Accepted values of a JWT's `aud` (audience) claim. A token must contain at least one of them. If the list is
    /// empty, the claim is not checked.
    pub audiences: Vec<String>,
    /// Claim that holds the user name, if it is not `username`.
    pub user_claim: Option<String>,
    /// Prefix that is added to the name in a JWT to form the etcd user name. For example, `sso:` turns `alice` into
    /// `sso:alice`.
    pub user_prefix: Option<String>,
    /// Whether JWTs may omit etcd's `revision` claim, as the tokens of an external identity provider do. Setting this
    /// adds two rules: every token must have an `exp` claim, and tokens for the user `root` are rejected.
    pub revision_optional: bool,
}

/// Claims of a verified JWT.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct JwtClaims {
    pub(crate) user: UserName,
    /// Auth revision at which the JWT was issued. It is `None` for a token from an identity provider.
    pub(crate) revision: Option<u64>,
    /// Unix time at which the token of an identity provider expires, in seconds. It is `None` for other tokens.
    pub(crate) provider_expiry: Option<u64>,
}

impl JwtClaimRequirements {
    /// Checks the `claims` of a JWT against these rules at the Unix time `now`. Returns the token's user and auth
    /// revision.
    ///
    /// # Errors
    /// Returns the reason why the token is invalid. It quotes nothing from the token.
    pub(super) fn check(
        &self,
        claims: &Map<String, Value>,
        now: u64,
    ) -> Result<JwtClaims, &'static str> {
        self.check_times(claims, now)?;
        let is_issuer_accepted = match claims.get("iss") {
            Some(issuer) if self.issuers.iter().any(|listed| issuer == listed) => true,
            Some(_) => self.issuers.is_empty() && !self.issuer_optional,
            None => self.issuers.is_empty() || self.issuer_optional,
        };
        if !is_issuer_accepted {
            return Err("the token's iss claim is missing or is not the configured issuer");
        }
        let audiences = match claims.get("aud") {
            Some(Value::Array(list)) => &list[..],
            one => one.map_or(&[][..], std::slice::from_ref),
        };
        if !is_accepted(audiences, &self.audiences) {
            return Err(
                "the token's aud claim is missing or does not name the configured audience",
            );
        }
        let revision = match claims.get("revision").map(Value::as_f64) {
            Some(Some(revision)) => Some(truncate_to_u64(revision)),
            None if self.revision_optional => None,
            _ => return Err("the token's revision claim is missing or is not a number"),
        };
        let user = self.user(claims)?;
        let expiry = claims.get("exp").and_then(Value::as_f64);
        Ok(JwtClaims {
            user,
            revision,
            provider_expiry: expiry
                .filter(|_| self.revision_optional)
                .map(truncate_to_u64),
        })
    }

    fn check_times(&self, claims: &Map<String, Value>, now: u64) -> Result<(), &'static str> {
        // Times before 1970 count as past, and times too large for `u64` as future. A missing claim is the same as
        // zero.
        let time = |name: &str| {
            let time = claims.get(name).map_or(Some(0.0), Value::as_f64);
            time.ok_or("the token's exp or nbf claim is not a number")
        };
        let (expiry, not_before) = (time("exp")?, truncate_to_u64(time("nbf")?));
        if expiry == 0.0 && self.revision_optional {
            return Err("the token has no exp claim");
        }
        if expiry != 0.0 && now >= truncate_to_u64(expiry) && !planted(Bug::ClaimExpiryIgnored) {
            return Err("the token has expired");
        }
        let tolerance = u64::from(self.revision_optional) * PROVIDER_CLOCK_SKEW_S;
        if now.saturating_add(tolerance) < not_before {
            return Err("the token's nbf claim is in the future");
        }
        Ok(())
    }

    fn user(&self, claims: &Map<String, Value>) -> Result<UserName, &'static str> {
        let claim = self.user_claim.as_deref().unwrap_or("username");
        let name = claims.get(claim).and_then(Value::as_str);
        let name = name.filter(|name| !name.is_empty() || *self == JwtClaimRequirements::default());
        let name = name.ok_or("the claim that holds the user is missing or is not a name")?;
        // Some providers, such as Amazon Cognito, send the boolean as text.
        let is_unverified = |verified: &Value| match verified {
            Value::String(text) => !text.eq_ignore_ascii_case("true"),
            other => *other != true,
        };
        if claim == "email" && claims.get("email_verified").is_some_and(is_unverified) {
            return Err("the token's email address is not verified");
        }
        let user = format!("{}{name}", self.user_prefix.as_deref().unwrap_or_default());
        // Every cluster has the user `root`, and an identity provider may let anyone register under that name.
        if self.revision_optional && user == "root" {
            return Err("a token from an identity provider cannot name the user root");
        }
        Ok(UserName(user))
    }
}

/// Whether a JWT claim passes the allow list `accepted`. It passes if the list is empty, or if the list contains at
/// least one of the `claimed` values.
fn is_accepted(claimed: &[Value], accepted: &[String]) -> bool {
    let is_claimed = |accepted: &String| claimed.iter().any(|value| value == accepted);
    accepted.is_empty() || accepted.iter().any(is_claimed)
}

/// Converts a number from a JWT claim to an integer by dropping its fractional part, as etcd does.
#[expect(
    clippy::cast_possible_truncation,
    clippy::cast_sign_loss,
    reason = "`as` saturates, which is the intended behaviour"
)]
fn truncate_to_u64(number: f64) -> u64 {
    number as u64
}

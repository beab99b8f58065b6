//! The record of a JWT.

use crate::text::Text;
use serde::{Deserialize, Serialize};

/// A signed token (JWT) that a client obtained. The record holds the JWT's claims, not the JWT itself.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct IssuedJwt {
    /// The call number that identifies this JWT in the history.
    ///
    /// Usually this is the number of the login call that issued the JWT. A test client can also sign a JWT itself,
    /// using the auth revision that an AuthStatus call returned. The JWT is then identified by the number of that
    /// AuthStatus call.
    pub call: u64,
    /// User name in the token.
    pub user: Text,
    /// The auth revision that is stored in the JWT's claims, or [`IssuedJwt::NO_REVISION`].
    pub revision: u64,
    /// Expiry time of the JWT, in microseconds since the start of the run. It is measured on the simulation's exact
    /// clock, not on a member's drifting clock. It is negative if the JWT expired before the run began.
    pub expires_us: i64,
    /// Whether members must reject the JWT, regardless of its expiry. This is true if it was signed with a key that the
    /// members do not trust. For a JWT from an identity provider, it is also true if the JWT has an invalid claim or
    /// header, or names the user `root`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub forged: bool,
}

impl IssuedJwt {
    /// Value of [`IssuedJwt::revision`] for a token from an identity provider, which claims no auth revision. Such a
    /// token is valid whenever its user exists.
    pub const NO_REVISION: u64 = u64::MAX;

    pub(crate) fn is_from_provider(&self) -> bool {
        self.revision == Self::NO_REVISION
    }
}

//! Tells a stream or a waiting lock call when it must end because of the JWT with which it began.

use super::error::ApiError;
use crate::credential::jwt::JwtKeyRemovalSignal;
use crate::platform::Clock;
use std::future::pending;
use std::time::Duration;
use tokio::time::sleep;

/// Longest time between two readings of the wall clock while a call waits for its token's expiry. The clock can jump.
const CLOCK_CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// The conditions under which a long-running call may continue. The default value, for a call without a JWT, has none.
#[derive(Clone, Default)]
pub(super) struct TokenValidity {
    key_removal: JwtKeyRemovalSignal,
    /// The member's clock and the Unix time at which an identity provider's token expires. A token from a login has none,
    /// because a password change revokes it. A provider can revoke a token only by letting it expire.
    expiry: Option<(Clock, Duration)>,
}

impl TokenValidity {
    /// Creates the conditions for a verified JWT. `provider_expiry` is a Unix time in seconds.
    pub(super) fn new(
        key_removal: JwtKeyRemovalSignal,
        provider_expiry: Option<u64>,
        clock: &Clock,
    ) -> TokenValidity {
        TokenValidity {
            key_removal,
            expiry: provider_expiry.map(|seconds| (clock.clone(), Duration::from_secs(seconds))),
        }
    }

    /// Checks that the call may continue now.
    ///
    /// # Errors
    /// Returns the error that ends a watch stream.
    pub(super) fn check(&self) -> Result<(), ApiError> {
        if self.key_removal.has_happened() {
            return Err(ApiError::WatchKeyRemoved);
        }
        match self.time_left() {
            Some(Duration::ZERO) => Err(ApiError::WatchTokenExpired),
            _ => Ok(()),
        }
    }

    /// Waits until the call must end.
    pub(super) async fn ended(&self) {
        tokio::select! {
            biased;
            () = self.key_removal.wait() => {}
            () = self.expired() => {}
        }
    }

    async fn expired(&self) {
        loop {
            match self.time_left() {
                None => return pending().await,
                Some(Duration::ZERO) => return,
                Some(left) => sleep(left.min(CLOCK_CHECK_INTERVAL)).await,
            }
        }
    }

    fn time_left(&self) -> Option<Duration> {
        let (clock, expiry) = self.expiry.as_ref()?;
        Some(expiry.saturating_sub(Duration::from_nanos(clock.unix_nanos().unsigned_abs())))
    }
}

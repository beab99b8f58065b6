//! Password hashing and verification with bcrypt. bcrypt is deliberately slow, so it runs on the platform's worker
//! threads. Simulations run the real algorithm at its lowest cost.
//!
//! This module never puts a password into an error or a log line.

#[cfg(simulated)]
use super::bcrypt_cache as algorithm;
use crate::platform::{ConnectionId, OwnerSemaphores, WorkerPool, WorkerPoolError};
use crate::state::PasswordHash;
#[cfg(not(simulated))]
use bcrypt as algorithm;
use bytes::Bytes;
use std::fmt;
use std::sync::Arc;
use tokio::time::Instant;

/// Lowest cost factor that bcrypt allows. At this cost, hashing one password takes about a millisecond.
const LOWEST_COST: u32 = 4;

/// A plaintext password from a client. The `Debug` output is redacted.
#[derive(Clone)]
pub(crate) struct PlainPassword(String);

impl PlainPassword {
    /// Wraps a plaintext password that a client has sent in a request.
    pub(crate) fn new(text: String) -> PlainPassword {
        PlainPassword(text)
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    fn bytes(&self) -> &[u8] {
        self.0.as_bytes()
    }

    /// Whether the password is longer than 72 bytes. bcrypt would ignore the bytes beyond that limit.
    fn is_too_long(&self) -> bool {
        self.0.len() > PasswordHash::PASSWORD_BYTES_MAX
    }
}

impl fmt::Debug for PlainPassword {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Secret(redacted)")
    }
}

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum PasswordHashingError {
    /// The password is longer than bcrypt's limit of 72 bytes.
    #[error("bcrypt: password length exceeds 72 bytes")]
    TooLong,
    /// Too many requests are already waiting for a thread that hashes passwords.
    #[error("too many requests")]
    TooManyRequests,
    /// The password was not hashed or verified before the deadline.
    #[error("request timed out")]
    Timeout,
    /// Hashing failed for an internal reason. Either the operating system could not provide random bytes for the salt,
    /// or a worker thread died.
    #[error("password worker failed: {0}")]
    Worker(String),
}

impl PasswordHashingError {
    /// Whether the error is caused by the server rather than by the client's input.
    pub(crate) fn is_server_error(&self) -> bool {
        !matches!(self, PasswordHashingError::TooLong)
    }
}

/// Hashes and verifies passwords on dedicated worker threads. All clones of a `PasswordHasher` share the same threads.
#[derive(Clone)]
pub(crate) struct PasswordHasher {
    shared: Arc<PasswordHasherInner>,
    connection: ConnectionId,
    client_deadline: Option<Instant>,
    /// Whether jobs wait for as long as their client does, even beyond the request's deadline.
    waits_with_client: bool,
}

struct PasswordHasherInner {
    /// The bcrypt cost factor for new password hashes. It is also the cost of `dummy_hash`, which stands in for a
    /// missing or invalid hash during a password check.
    cost: u32,
    workers: WorkerPool,
    /// Admits one job for each worker from a connection to the pool's queue. The others wait here, bounded by
    /// the number of calls on a connection.
    turns: OwnerSemaphores<ConnectionId>,
    /// Dummy bcrypt hash that is used when a user has no valid password hash. Checking the password against it takes as
    /// long as a real check, so the timing reveals nothing about the user. The hash has the configured cost, and no
    /// known password matches it.
    dummy_hash: String,
}

impl PasswordHasher {
    /// Creates a password hasher that computes up to `workers` hashes in parallel. It always has at least one worker.
    /// New hashes get the bcrypt cost factor `cost`, which ranges from 4 to 31. Simulation builds ignore `cost` and
    /// always use 4.
    pub(crate) fn new(cost: u32, workers: usize) -> PasswordHasher {
        let cost = if cfg!(simulated) { LOWEST_COST } else { cost };
        // 22 characters of salt and 31 of digest, in bcrypt's own alphabet.
        let decoy = format!("$2b${cost:02}$gatehousegatehousegatenosuchpasswordnosuchpasswordnoO");
        let workers = workers.max(1);
        PasswordHasher {
            connection: ConnectionId::default(),
            client_deadline: None,
            waits_with_client: false,
            shared: Arc::new(PasswordHasherInner {
                cost,
                workers: WorkerPool::new(workers),
                turns: OwnerSemaphores::new(workers),
                dummy_hash: decoy,
            }),
        }
    }

    /// Returns a hasher whose jobs take turns with those of other connections, and do not start if they would end after
    /// `client_deadline`.
    pub(crate) fn for_client(
        &self,
        connection: ConnectionId,
        client_deadline: Option<Instant>,
    ) -> PasswordHasher {
        let shared = Arc::clone(&self.shared);
        PasswordHasher {
            shared,
            connection,
            client_deadline,
            waits_with_client: false,
        }
    }

    /// Like [`PasswordHasher::for_client`], but only `client_deadline` ends the wait for a worker. etcd's Go and Java
    /// clients log in without a deadline to resume a watch, and close the watch for good if that login fails.
    pub(crate) fn for_login(
        &self,
        connection: ConnectionId,
        client_deadline: Option<Instant>,
    ) -> PasswordHasher {
        PasswordHasher {
            waits_with_client: true,
            ..self.for_client(connection, client_deadline)
        }
    }

    async fn run<T: Send + 'static>(
        &self,
        deadline: Instant,
        job: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, WorkerPoolError> {
        let turns = self.shared.turns.of(self.connection);
        let client_deadline = self
            .client_deadline
            .filter(|at| self.waits_with_client || *at < deadline);
        let limit = client_deadline.or((!self.waits_with_client).then_some(deadline));
        let workers = &self.shared.workers;
        let result = workers.run_in_turn(Some(turns), deadline, limit, job).await;
        if let (Some(at), Err(WorkerPoolError::Timeout)) = (client_deadline, &result) {
            // The client's deadline ends the call. After an earlier error, the client would retry with no time left.
            tokio::time::sleep_until(deadline.max(at)).await;
        }
        result
    }

    /// Computes the bcrypt hash of `password`, which is stored in place of the password.
    ///
    /// # Errors
    /// Returns [`PasswordHashingError::TooLong`] if the password is longer than 72 bytes, [`PasswordHashingError::TooManyRequests`]
    /// if too many requests are waiting, and [`PasswordHashingError::Timeout`] if the hash is not ready by `deadline`.
    pub(crate) async fn hash(
        &self,
        password: PlainPassword,
        deadline: Instant,
    ) -> Result<PasswordHash, PasswordHashingError> {
        if password.is_too_long() {
            return Err(PasswordHashingError::TooLong);
        }
        let cost = self.shared.cost;
        let hash = self
            .run(deadline, move || algorithm::hash(password.bytes(), cost))
            .await?;
        let hash = hash.map_err(|error| PasswordHashingError::Worker(error.to_string()))?;
        Ok(PasswordHash(Bytes::from(hash.into_bytes())))
    }

    /// Returns whether `password` matches `hash`. As in etcd, only its first 72 bytes count: earlier releases of etcd
    /// accept longer passwords, and their hashes can be restored.
    ///
    /// If `hash` is missing or invalid, the result is `false`, but the password is still checked against a dummy hash.
    /// The call therefore takes the usual time, and its duration does not reveal whether a user exists or has a
    /// password.
    ///
    /// # Errors
    /// Returns [`PasswordHashingError::TooManyRequests`] if too many requests are waiting, and [`PasswordHashingError::Timeout`] if
    /// the check is not done by `deadline`, or for a login by the client's deadline.
    pub(crate) async fn matches(
        &self,
        password: PlainPassword,
        hash: Option<&PasswordHash>,
        deadline: Instant,
    ) -> Result<bool, PasswordHashingError> {
        let stored = hash.and_then(valid_bcrypt_hash);
        let possible = stored.is_some();
        let against = stored.unwrap_or_else(|| self.shared.dummy_hash.clone());
        let equal = self
            .run(deadline, move || {
                algorithm::verify(password.bytes(), &against)
            })
            .await?;
        let equal = equal.map_err(|error| PasswordHashingError::Worker(error.to_string()))?;
        Ok(equal && possible)
    }
}

impl From<WorkerPoolError> for PasswordHashingError {
    fn from(error: WorkerPoolError) -> PasswordHashingError {
        match error {
            WorkerPoolError::TooMany => PasswordHashingError::TooManyRequests,
            WorkerPoolError::Timeout => PasswordHashingError::Timeout,
            WorkerPoolError::Died(cause) => PasswordHashingError::Worker(cause),
        }
    }
}

/// Returns the stored password hash as text, or `None` if it is not a valid bcrypt hash. The check is needed because an
/// administrator can store arbitrary bytes as a user's password hash.
fn valid_bcrypt_hash(hash: &PasswordHash) -> Option<String> {
    let text = std::str::from_utf8(&hash.0).ok()?;
    let parts: bcrypt::HashParts = text.parse().ok()?;
    (4..=31)
        .contains(&parts.get_cost())
        .then(|| text.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::pin::Pin;

    fn secret(text: &str) -> PlainPassword {
        PlainPassword::new(text.to_owned())
    }

    fn stored(text: &str) -> PasswordHash {
        PasswordHash(Bytes::copy_from_slice(text.as_bytes()))
    }

    /// Returns a deadline that is far enough away for any password hashing in these tests to finish.
    fn deadline() -> Instant {
        Instant::now() + std::time::Duration::from_secs(60)
    }

    /// Runs the future `test` to completion. It uses the madsim runtime in a simulation build, and the tokio runtime in
    /// any other build.
    fn block_on(test: impl Future<Output = ()> + 'static) {
        // Erase the future's type, so that the runtime is compiled only once.
        let test: Pin<Box<dyn Future<Output = ()>>> = Box::pin(test);
        #[cfg(simulated)]
        madsim::runtime::Runtime::with_seed_and_config(1, madsim::Config::default()).block_on(test);
        #[cfg(not(simulated))]
        tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .build()
            .unwrap()
            .block_on(test);
    }

    #[test]
    fn password_hash_matches_only_the_original_password() {
        block_on(async {
            let passwords = PasswordHasher::new(4, 2);
            for (set, presented, expected) in [
                ("right", "right", true),
                ("right", "wrong", false),
                ("right", "", false),
                ("", "", true),
                ("with\0zero", "with", false),
            ] {
                let hash = passwords.hash(secret(set), deadline()).await.unwrap();
                let answer = passwords
                    .matches(secret(presented), Some(&hash), deadline())
                    .await;
                assert_eq!(answer, Ok(expected), "{set:?} presented as {presented:?}");
            }
        });
    }

    #[test]
    fn password_check_fails_if_the_stored_hash_is_missing_or_invalid() {
        block_on(async {
            let passwords = PasswordHasher::new(4, 2);
            assert_eq!(
                passwords.matches(secret(""), None, deadline()).await,
                Ok(false)
            );
            for text in [
                "",
                "plain",
                "$2b$99$gatehousegatehousegatenosuchpasswordnosuchpasswordnoO",
            ] {
                assert_eq!(
                    passwords
                        .matches(secret(text), Some(&stored(text)), deadline())
                        .await,
                    Ok(false),
                    "{text:?}"
                );
            }
        });
    }

    #[test]
    fn dummy_password_hash_uses_the_configured_bcrypt_cost() {
        let passwords = PasswordHasher::new(4, 1);
        let parts: bcrypt::HashParts = passwords.shared.dummy_hash.parse().unwrap();
        assert_eq!(parts.get_cost(), 4);
    }

    #[test]
    fn bcrypt_versions_2a_2b_and_2y_are_accepted() {
        block_on(async {
            let passwords = PasswordHasher::new(4, 1);
            let own = passwords.hash(secret("pass"), deadline()).await.unwrap();
            let own = String::from_utf8(own.0.to_vec()).unwrap();
            for version in ["$2a$", "$2b$", "$2y$"] {
                let theirs = own.replacen("$2b$", version, 1);
                assert_eq!(
                    passwords
                        .matches(secret("pass"), Some(&stored(&theirs)), deadline())
                        .await,
                    Ok(true),
                    "{version}"
                );
            }
        });
    }

    #[test]
    fn password_longer_than_72_bytes_is_checked_but_not_hashed() {
        block_on(async {
            let passwords = PasswordHasher::new(4, 1);
            let longest = "x".repeat(72);
            let hash = passwords.hash(secret(&longest), deadline()).await.unwrap();
            assert_eq!(
                passwords
                    .matches(secret(&longest), Some(&hash), deadline())
                    .await,
                Ok(true)
            );
            let longer = "x".repeat(73);
            assert_eq!(
                passwords.hash(secret(&longer), deadline()).await,
                Err(PasswordHashingError::TooLong)
            );
            assert_eq!(
                passwords
                    .matches(secret(&longer), Some(&hash), deadline())
                    .await,
                Ok(true)
            );
        });
    }

    #[test]
    fn password_is_redacted_in_debug_output() {
        assert_eq!(format!("{:?}", secret("hunter2")), "Secret(redacted)");
    }
}

//! Memoised bcrypt for simulations: the real algorithm, run once for each distinct input. Simulations hash the same few
//! inputs repeatedly, which takes a quarter of their time without a cache. A hash depends only on password, cost and
//! salt, so all simulations in a process can share the cache.

use crate::platform::random_bytes;
use bcrypt::{BcryptResult, HashParts, Version};
use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};

/// Number of different bcrypt salts that simulations use. The number is a compromise. It is large enough that two users
/// with the same password rarely get the same hash. It is small enough that simulation runs can often reuse a cached
/// hash.
const SALTS: u8 = 16;

/// Maximum number of bcrypt hashes in the cache. The limit is generous, because the workloads that the simulator
/// generates use only a few dozen passwords.
const CACHE_ENTRIES_MAX: usize = 10_000;

/// The inputs of one bcrypt computation: password, cost and salt. They form the key of the hash cache.
type BcryptInput = (Vec<u8>, u32, [u8; 16]);

static CACHE: Mutex<BTreeMap<BcryptInput, String>> = Mutex::new(BTreeMap::new());

/// Hashes `password` like [`bcrypt::hash`], except that the salt is picked from a small fixed set. That allows the
/// result to be cached.
pub(super) fn hash(password: &[u8], cost: u32) -> BcryptResult<String> {
    let [random] = random_bytes::<1>();
    cached_hash((password.to_vec(), cost, [random % SALTS; 16]))
}

/// Checks `password` against the hash `stored`. The result is the same as that of [`bcrypt::verify`], but a cached
/// computation is reused if there is one.
pub(super) fn verify(password: &[u8], stored: &str) -> BcryptResult<bool> {
    let parts: HashParts = stored.parse()?;
    let computed = cached_hash((password.to_vec(), parts.get_cost(), parts.get_salt_raw()))?;
    Ok(computed == parts.format_for_version(Version::TwoB))
}

fn cached_hash(input: BcryptInput) -> BcryptResult<String> {
    let cache = || CACHE.lock().unwrap_or_else(PoisonError::into_inner);
    if let Some(cached) = cache().get(&input) {
        return Ok(cached.clone());
    }
    let (password, cost, salt) = &input;
    let hash = bcrypt::hash_with_salt(password, *cost, *salt)?.format_for_version(Version::TwoB);
    let mut cache = cache();
    if cache.len() < CACHE_ENTRIES_MAX {
        cache.insert(input, hash.clone());
    }
    Ok(hash)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cached_password_verification_gives_same_result_as_bcrypt() {
        madsim::runtime::Runtime::new().block_on(async {
            for password in ["", "alice-1", "with\0zero"] {
                for _ in 0..2 {
                    let hash = hash(password.as_bytes(), 4).unwrap();
                    for presented in [password, "other"] {
                        let expected = bcrypt::verify(presented, &hash).unwrap();
                        assert_eq!(verify(presented.as_bytes(), &hash).unwrap(), expected);
                        assert_eq!(expected, presented == password);
                    }
                }
            }
        });
    }

    #[test]
    fn verifying_against_a_malformed_bcrypt_hash_returns_an_error() {
        assert!(verify(b"alice-1", "$2b$04$short").is_err());
    }
}

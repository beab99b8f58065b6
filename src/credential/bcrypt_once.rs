//! Memoised bcrypt for simulations: the real algorithm, run once for each distinct input. Runs hash the same few inputs
//! repeatedly, which takes a quarter of their time without a cache. A hash depends only on password, cost and salt, so
//! all runs in a process can share the cache.

use crate::platform::random_bytes;
use bcrypt::{BcryptResult, HashParts, Version};
use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};

/// Number of distinct salts in simulations. With 16, two users with the same password rarely share a hash, but
/// different runs often do.
const SALTS: u8 = 16;

/// Maximum number of cached hashes. Generated plans use a few dozen passwords.
const REMEMBERED_MAX: usize = 10_000;

/// Cache key: password, cost and salt.
type Question = (Vec<u8>, u32, [u8; 16]);

static REMEMBERED: Mutex<BTreeMap<Question, String>> = Mutex::new(BTreeMap::new());

/// Hashes `password` like [`bcrypt::hash`], but picks the salt from a small fixed set.
pub(super) fn hash(password: &[u8], cost: u32) -> BcryptResult<String> {
    let [drawn] = random_bytes::<1>();
    answer((password.to_vec(), cost, [drawn % SALTS; 16]))
}

/// Checks `password` against a stored hash like [`bcrypt::verify`], using the cache.
pub(super) fn verify(password: &[u8], against: &str) -> BcryptResult<bool> {
    let parts: HashParts = against.parse()?;
    let own = answer((password.to_vec(), parts.get_cost(), parts.get_salt_raw()))?;
    Ok(own == parts.format_for_version(Version::TwoB))
}

fn answer(question: Question) -> BcryptResult<String> {
    let remembered = || REMEMBERED.lock().unwrap_or_else(PoisonError::into_inner);
    if let Some(known) = remembered().get(&question) {
        return Ok(known.clone());
    }
    let (password, cost, salt) = &question;
    let hash = bcrypt::hash_with_salt(password, *cost, *salt)?.format_for_version(Version::TwoB);
    let mut remembered = remembered();
    if remembered.len() < REMEMBERED_MAX {
        remembered.insert(question, hash.clone());
    }
    Ok(hash)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_remembered_hash_is_what_bcrypt_gives() {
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
    fn what_is_no_hash_is_an_error() {
        assert!(verify(b"alice-1", "$2b$04$short").is_err());
    }
}

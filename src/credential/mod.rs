//! Logins, password hashing and token formats: the parts of authentication that need secrets, time or randomness. The
//! `state` module decides what a credential is allowed to do, and the `api` module extracts the credential from each
//! request.

#[cfg(simulated)]
mod bcrypt_cache;
mod claims;
mod jwks;
pub mod jwt;
mod jwt_crypto;
mod jwt_keys;
mod key_reload;
mod key_set;
pub(crate) mod login;
pub(crate) mod passwords;
mod public_keys;
pub(crate) mod simple_token;

#[cfg(test)]
mod tests;

//! Logins, password hashing and token formats: the parts of authentication that need secrets, time or randomness. The
//! `state` module decides what a credential is allowed to do, and the `api` module extracts the credential from each
//! request.

#[cfg(simulated)]
mod bcrypt_cache;
mod es512;
pub mod jwt;
mod jwt_crypto;
mod jwt_keys;
pub(crate) mod login;
pub(crate) mod passwords;
mod public_keys;
pub(crate) mod simple_token;

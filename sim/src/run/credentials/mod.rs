//! Credentials of simulated members and clients: passwords, JWT keys and TLS certificates. All are fixed at build time.

mod jwt;
mod key_file_contents;
pub(crate) mod key_files;
pub(crate) mod password;
mod provider;
pub(crate) mod reload_monitor;
pub(crate) mod tls;

pub(crate) use key_file_contents::MemberJwtKeyIds;

pub(crate) use jwt::signing_key as jwt_signing_key;

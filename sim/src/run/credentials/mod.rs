//! Credentials of simulated members and clients: passwords, JWT keys and TLS certificates. All are fixed at build time.

pub(crate) mod jwt;
pub(crate) mod key_files;
pub(crate) mod password;
pub(crate) mod tls;

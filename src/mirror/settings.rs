//! Validated settings of a mirror.

use std::fmt;
use std::path::PathBuf;
use std::str::FromStr;

/// Prefix of the default key under which `gatehouse mirror` records its progress. The user can choose a different key
/// with `--position`.
pub const POSITION_KEY_PREFIX: &str = "gatehouse-mirror/";

/// User name and password with which the mirror logs in to a cluster.
#[derive(Clone)]
pub struct MirrorCredentials {
    /// Name of the user that the mirror logs in as.
    pub name: String,
    /// The password. It is omitted from `Debug` output.
    pub password: Option<String>,
}

impl fmt::Debug for MirrorCredentials {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Login")
            .field("name", &self.name)
            .finish_non_exhaustive()
    }
}

impl FromStr for MirrorCredentials {
    /// Parsing `NAME:PASSWORD` must never fail. If it did, clap would print the value, including the password, in its
    /// error message.
    type Err = !;

    fn from_str(text: &str) -> Result<MirrorCredentials, !> {
        let (name, password) = match text.split_once(':') {
            Some((name, password)) => (name, Some(password.to_owned())),
            None => (text, None),
        };
        Ok(MirrorCredentials {
            name: name.to_owned(),
            password,
        })
    }
}

/// Connection settings for the source or the destination cluster of a mirror.
#[derive(Debug)]
pub struct MirrorConnectionSettings {
    /// The members to connect to. Each item holds a member's URL (`http://host:port`) and the same member's address
    /// (`host:port`).
    pub members: Vec<(String, String)>,
    /// Credentials to log in with, if any.
    pub login: Option<MirrorCredentials>,
    /// Certificate files for connecting to the cluster. They are present only if the cluster's URLs use `https://`.
    pub tls: Option<ClientTlsFiles>,
}

/// Certificate files for a TLS client.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClientTlsFiles {
    /// Path of the file with the CA certificates against which the servers' certificates are verified.
    pub authority: PathBuf,
    /// Client certificate and its private key, if any.
    pub client_certificate: Option<(PathBuf, PathBuf)>,
}

/// The auth revision of a mirror's source.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AuthRevision {
    /// The source reports this number.
    Known(u64),
    /// The source is etcd 3.4, or hides the number from the mirror's user.
    Unknown,
}

impl fmt::Display for AuthRevision {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            AuthRevision::Known(number) => number.fmt(f),
            AuthRevision::Unknown => f.write_str("unknown"),
        }
    }
}

impl FromStr for AuthRevision {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<AuthRevision, &'static str> {
        match text {
            "unknown" => Ok(AuthRevision::Unknown),
            number => {
                (number.parse().map(AuthRevision::Known)).or(Err("must be a number, or `unknown`"))
            }
        }
    }
}

/// Validated settings of `gatehouse mirror`.
#[derive(Debug)]
pub struct MirrorSettings {
    /// Settings for connecting to the source cluster.
    pub from: MirrorConnectionSettings,
    /// Settings for connecting to the destination cluster.
    pub to: MirrorConnectionSettings,
    /// Prefix of the keys to copy.
    pub prefix: String,
    /// Key under which the mirror records its progress. The key is stored in the destination cluster.
    pub position_key: String,
    /// Whether the first comparison may overwrite or delete keys that already exist in the destination cluster.
    pub overwrite: bool,
    /// Maximum number of operations in one transaction.
    pub max_txn_ops: usize,
    /// The source's auth revision up to which the operator has repeated all changes in the destination.
    pub confirmed_auth_revision: Option<AuthRevision>,
}

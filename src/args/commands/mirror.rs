//! Flags of `gatehouse mirror`.

use crate::args::error::ArgsError;
use crate::args::url::{HttpUrl, joined, require_same_scheme};
use std::convert::Infallible;
use std::fmt;
use std::path::PathBuf;
use std::str::FromStr;

/// Prefix of the default key under which `gatehouse mirror` records its progress. The user can choose a different key
/// with `--position`.
pub(crate) const POSITION_KEY_PREFIX: &str = "gatehouse-mirror/";

/// Arguments of `gatehouse mirror`.
#[derive(clap::Args, Debug)]
pub(crate) struct MirrorArgs {
    /// Endpoints of the source cluster, comma-separated.
    #[arg(long, value_name = "URLS", required = true, value_delimiter = ',')]
    from: Vec<HttpUrl>,
    /// Endpoints of the destination cluster, comma-separated.
    #[arg(long, value_name = "URLS", required = true, value_delimiter = ',')]
    to: Vec<HttpUrl>,
    /// Copy only keys with this prefix [default: all keys].
    #[arg(
        long,
        value_name = "PREFIX",
        default_value = "",
        hide_default_value = true
    )]
    prefix: String,
    /// User to log in as in both clusters. Prefer the environment variable, because other users of this machine can see
    /// the command line.
    #[arg(
        long,
        env = "GATEHOUSE_USER",
        hide_env_values = true,
        value_name = "NAME:PASSWORD"
    )]
    user: Option<MirrorCredentials>,
    /// User for the source cluster, if it differs from --user.
    #[arg(
        long,
        env = "GATEHOUSE_FROM_USER",
        hide_env_values = true,
        value_name = "NAME:PASSWORD"
    )]
    from_user: Option<MirrorCredentials>,
    /// User for the destination cluster, if it differs from --user.
    #[arg(
        long,
        env = "GATEHOUSE_TO_USER",
        hide_env_values = true,
        value_name = "NAME:PASSWORD"
    )]
    to_user: Option<MirrorCredentials>,
    /// CA certificates that verify the members of --from.
    #[arg(long, value_name = "FILE")]
    from_cacert: Option<PathBuf>,
    /// Client certificate for --from.
    #[arg(long, value_name = "FILE", requires = "from_key")]
    from_cert: Option<PathBuf>,
    /// Private key for --from-cert.
    #[arg(long, value_name = "FILE", requires = "from_cert")]
    from_key: Option<PathBuf>,
    /// CA certificates that verify the members of --to.
    #[arg(long, value_name = "FILE")]
    to_cacert: Option<PathBuf>,
    /// Client certificate for --to.
    #[arg(long, value_name = "FILE", requires = "to_key")]
    to_cert: Option<PathBuf>,
    /// Private key for --to-cert.
    #[arg(long, value_name = "FILE", requires = "to_cert")]
    to_key: Option<PathBuf>,
    /// Start even if the destination already has keys with the prefix: delete keys that the source does not have, and
    /// overwrite keys that differ.
    #[arg(long)]
    overwrite: bool,
    /// Key in the destination that stores the mirror's progress [default: gatehouse-mirror/PREFIX].
    #[arg(long, value_name = "KEY")]
    position: Option<String>,
    /// Maximum number of operations in one transaction; must not exceed the destination cluster's limit.
    #[arg(long, value_name = "COUNT", default_value_t = 128, value_parser = clap::value_parser!(u16).range(2..))]
    max_txn_ops: u16,
}

/// User name and password with which the mirror logs in to a cluster.
#[derive(Clone)]
pub(crate) struct MirrorCredentials {
    /// Name of the user that the mirror logs in as.
    pub(crate) name: String,
    /// The password. It is omitted from `Debug` output.
    pub(crate) password: Option<String>,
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
    type Err = Infallible;

    fn from_str(text: &str) -> Result<MirrorCredentials, Infallible> {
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
pub(crate) struct MirrorConnectionSettings {
    /// The members to connect to. Each item holds a member's URL (`http://host:port`) and the same member's address
    /// (`host:port`).
    pub(crate) members: Vec<(String, String)>,
    /// Credentials to log in with, if any.
    pub(crate) login: Option<MirrorCredentials>,
    /// Certificate files for connecting to the cluster. They are present only if the cluster's URLs use `https://`.
    pub(crate) tls: Option<ClientTlsFiles>,
}

/// Certificate files for a TLS client.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ClientTlsFiles {
    /// Path of the file with the CA certificates against which the servers' certificates are verified.
    pub(crate) authority: PathBuf,
    /// Client certificate and its private key, if any.
    pub(crate) client_certificate: Option<(PathBuf, PathBuf)>,
}

/// Validated settings of `gatehouse mirror`.
#[derive(Debug)]
pub(crate) struct MirrorSettings {
    /// Settings for connecting to the source cluster.
    pub(crate) from: MirrorConnectionSettings,
    /// Settings for connecting to the destination cluster.
    pub(crate) to: MirrorConnectionSettings,
    /// Prefix of the keys to copy.
    pub(crate) prefix: String,
    /// Key under which the mirror records its progress. The key is stored in the destination cluster.
    pub(crate) position_key: String,
    /// Whether the mirror may overwrite or delete keys that already exist in the destination cluster.
    pub(crate) overwrite: bool,
    /// Maximum number of operations in one transaction.
    pub(crate) max_txn_ops: usize,
}

impl MirrorArgs {
    /// Validates the flags and builds the settings for the mirror.
    ///
    /// # Errors
    /// Returns an [`ArgsError`] that names the first invalid flag.
    pub(crate) fn settings(self) -> Result<MirrorSettings, ArgsError> {
        let own = |certificate: Option<PathBuf>, key| certificate.zip(key);
        let login = |flag, own: Option<MirrorCredentials>| {
            let flag = if own.is_some() { flag } else { "user" };
            let login = own.or_else(|| self.user.clone());
            // An empty environment variable counts as unset.
            let login = login.filter(|login| !login.name.is_empty());
            match login {
                Some(login) if login.password.is_none() => {
                    let reason = "the password is missing: NAME:PASSWORD";
                    Err(ArgsError::new(flag, login.name, reason))
                }
                login => Ok(login),
            }
        };
        Ok(MirrorSettings {
            from: cluster_connection(
                ("from", &self.from),
                login("from-user", self.from_user)?,
                ("from-cacert", self.from_cacert),
                own(self.from_cert, self.from_key),
            )?,
            to: cluster_connection(
                ("to", &self.to),
                login("to-user", self.to_user)?,
                ("to-cacert", self.to_cacert),
                own(self.to_cert, self.to_key),
            )?,
            position_key: match self.position {
                Some(key) if key.is_empty() => {
                    return Err(ArgsError::new("position", key, "must not be empty"));
                }
                Some(key) => key,
                None => format!("{POSITION_KEY_PREFIX}{}", self.prefix),
            },
            prefix: self.prefix,
            overwrite: self.overwrite,
            max_txn_ops: usize::from(self.max_txn_ops),
        })
    }
}

/// Builds the settings for connecting to one of the mirror's two clusters. The URLs and the TLS flags for that cluster
/// are validated first.
fn cluster_connection(
    (flag, urls): (&'static str, &[HttpUrl]),
    login: Option<MirrorCredentials>,
    (authority_flag, authority): (&'static str, Option<PathBuf>),
    client_certificate: Option<(PathBuf, PathBuf)>,
) -> Result<MirrorConnectionSettings, ArgsError> {
    if let Some(url) = urls.iter().find(|url| url.has_port_zero()) {
        return Err(ArgsError::new(flag, url, "cannot connect to port 0"));
    }
    let tls = match (require_same_scheme(flag, urls)?, authority) {
        (true, Some(authority)) => Some(ClientTlsFiles {
            authority,
            client_certificate,
        }),
        (true, None) => {
            let reason = "is needed for https://";
            return Err(ArgsError::new(authority_flag, "", reason));
        }
        (false, None) if client_certificate.is_none() => None,
        (false, _) => {
            let reason = "certificate flags require https://";
            return Err(ArgsError::new(flag, joined(urls), reason));
        }
    };
    let members = urls.iter().map(|url| (url.to_string(), url.address()));
    Ok(MirrorConnectionSettings {
        members: members.collect(),
        login,
        tls,
    })
}

//! Flags of `gatehouse mirror`.

use crate::error::ArgsError;
use crate::url::{HttpUrl, joined, require_same_scheme};
use gatehouse::mirror::{
    AuthRevision, ClientTlsFiles, MirrorConnectionSettings, MirrorCredentials, MirrorSettings,
    POSITION_KEY_PREFIX,
};
use std::path::PathBuf;

/// Arguments of `gatehouse mirror`.
#[derive(clap::Args, Debug)]
pub struct MirrorArgs {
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
    /// overwrite keys that differ. Applies to the first comparison only.
    #[arg(long)]
    overwrite: bool,
    /// Confirm that the destination has all changes of users and roles up to this auth revision of the source, or `unknown`
    /// if the source reports none. A number is stored with the position.
    #[arg(long, value_name = "REVISION")]
    confirm_auth_revision: Option<AuthRevision>,
    /// Report `0 revisions behind` whatever users and roles the clusters have.
    #[arg(long)]
    pub skip_auth_check: bool,
    /// Key in the destination that stores the mirror's progress [default: gatehouse-mirror/PREFIX].
    #[arg(long, value_name = "KEY")]
    position: Option<String>,
    /// Maximum number of operations in one transaction; must not exceed the destination cluster's limit.
    #[arg(long, value_name = "COUNT", default_value_t = 128, value_parser = clap::value_parser!(u16).range(2..))]
    max_txn_ops: u16,
}

impl MirrorArgs {
    /// Validates the flags and builds the settings for the mirror.
    ///
    /// # Errors
    /// Returns an [`ArgsError`] that names the first invalid flag.
    pub fn settings(self) -> Result<MirrorSettings, ArgsError> {
        let own = |certificate: Option<PathBuf>, key| certificate.zip(key);
        let login = |flag, own: Option<MirrorCredentials>| {
            // An empty environment variable counts as unset.
            let is_set = |login: &MirrorCredentials| !login.name.is_empty();
            let own = own.filter(is_set);
            let flag = if own.is_some() { flag } else { "user" };
            match own.or_else(|| self.user.clone().filter(is_set)) {
                Some(login) if login.password.is_none() => {
                    let reason = "the password is missing: NAME:PASSWORD";
                    Err(ArgsError::new(flag, login.name, reason))
                }
                login => Ok(login),
            }
        };
        Ok(MirrorSettings {
            confirmed_auth_revision: self.confirm_auth_revision,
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

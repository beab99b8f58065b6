//! Flags of `gatehouse mirror`.

use crate::args::error::ArgsError;
use crate::args::url::{HttpUrl, joined, one_scheme};
use std::convert::Infallible;
use std::fmt;
use std::path::PathBuf;
use std::str::FromStr;

/// What every key begins with that says how far a copy is, unless `--position` names one.
pub(crate) const POSITION: &str = "gatehouse-mirror/";

/// Two clusters, and what is copied.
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
    /// User in both clusters. Use the variable: other users of this machine can see the command line.
    #[arg(
        long,
        env = "GATEHOUSE_USER",
        hide_env_values = true,
        value_name = "NAME:PASSWORD"
    )]
    user: Option<Login>,
    /// User for the source cluster, if it differs from the common one.
    #[arg(
        long,
        env = "GATEHOUSE_FROM_USER",
        hide_env_values = true,
        value_name = "NAME:PASSWORD"
    )]
    from_user: Option<Login>,
    /// User for the destination cluster, if it differs from the common one.
    #[arg(
        long,
        env = "GATEHOUSE_TO_USER",
        hide_env_values = true,
        value_name = "NAME:PASSWORD"
    )]
    to_user: Option<Login>,
    /// CA certificates that verify the members of --from.
    #[arg(long, value_name = "FILE")]
    from_cacert: Option<PathBuf>,
    /// Client certificate for --from.
    #[arg(long, value_name = "FILE", requires = "from_key")]
    from_cert: Option<PathBuf>,
    /// Its private key.
    #[arg(long, value_name = "FILE", requires = "from_cert")]
    from_key: Option<PathBuf>,
    /// CA certificates that verify the members of --to.
    #[arg(long, value_name = "FILE")]
    to_cacert: Option<PathBuf>,
    /// Client certificate for --to.
    #[arg(long, value_name = "FILE", requires = "to_key")]
    to_cert: Option<PathBuf>,
    /// Its private key.
    #[arg(long, value_name = "FILE", requires = "to_cert")]
    to_key: Option<PathBuf>,
    /// Start although --to already has such keys: delete those that --from does not have, and overwrite those that differ.
    #[arg(long)]
    overwrite: bool,
    /// Key in the destination that stores the mirror's progress [default: gatehouse-mirror/PREFIX].
    #[arg(long, value_name = "KEY")]
    position: Option<String>,
    /// Most operations in one transaction: no more than --to allows.
    #[arg(long, value_name = "COUNT", default_value_t = 128, value_parser = clap::value_parser!(u16).range(2..))]
    max_txn_ops: u16,
}

/// Who somebody is.
#[derive(Clone)]
pub(crate) struct Login {
    /// Its name.
    pub(crate) name: String,
    /// Its password, which nothing prints.
    pub(crate) password: Option<String>,
}

impl fmt::Debug for Login {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Login")
            .field("name", &self.name)
            .finish_non_exhaustive()
    }
}

impl FromStr for Login {
    /// An error would repeat the password.
    type Err = Infallible;

    fn from_str(text: &str) -> Result<Login, Infallible> {
        let (name, password) = match text.split_once(':') {
            Some((name, password)) => (name, Some(password.to_owned())),
            None => (text, None),
        };
        Ok(Login {
            name: name.to_owned(),
            password,
        })
    }
}

/// How one of the clusters is reached.
#[derive(Debug)]
pub(crate) struct Reached {
    /// `http://host:port` and `host:port` of each member.
    pub(crate) members: Vec<(String, String)>,
    /// Who asks.
    pub(crate) login: Option<Login>,
    /// Whom to believe, where it is reached by https.
    pub(crate) trust: Option<Trust>,
}

/// Certificates of one connecting side.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Trust {
    /// Whose certificates servers must have.
    pub(crate) authority: PathBuf,
    /// The own certificate and its key.
    pub(crate) own: Option<(PathBuf, PathBuf)>,
}

/// What a mirror needs, validated.
#[derive(Debug)]
pub(crate) struct Mirror {
    /// What is copied.
    pub(crate) from: Reached,
    /// Where it goes.
    pub(crate) to: Reached,
    /// What the keys begin with.
    pub(crate) prefix: String,
    /// The key that says how far the copy is.
    pub(crate) position: String,
    /// Whether keys that are there already may be replaced and deleted.
    pub(crate) overwrite: bool,
    /// Most operations in one transaction.
    pub(crate) max_txn_ops: usize,
}

impl MirrorArgs {
    /// What the mirror needs, from what was typed.
    ///
    /// # Errors
    /// [`ArgsError`] names the first flag that does not fit.
    pub(crate) fn settings(self) -> Result<Mirror, ArgsError> {
        let own = |certificate: Option<PathBuf>, key| certificate.zip(key);
        let login = |flag, own: Option<Login>| {
            let flag = if own.is_some() { flag } else { "user" };
            let login = own.or_else(|| self.user.clone());
            // An empty variable says nothing.
            let login = login.filter(|login| !login.name.is_empty());
            match login {
                Some(login) if login.password.is_none() => {
                    let reason = "the password is missing: NAME:PASSWORD";
                    Err(ArgsError::new(flag, login.name, reason))
                }
                login => Ok(login),
            }
        };
        Ok(Mirror {
            from: reached(
                ("from", &self.from),
                login("from-user", self.from_user)?,
                ("from-cacert", self.from_cacert),
                own(self.from_cert, self.from_key),
            )?,
            to: reached(
                ("to", &self.to),
                login("to-user", self.to_user)?,
                ("to-cacert", self.to_cacert),
                own(self.to_cert, self.to_key),
            )?,
            position: match self.position {
                Some(key) if key.is_empty() => {
                    return Err(ArgsError::new("position", key, "a key has a name"));
                }
                Some(key) => key,
                None => format!("{POSITION}{}", self.prefix),
            },
            prefix: self.prefix,
            overwrite: self.overwrite,
            max_txn_ops: usize::from(self.max_txn_ops),
        })
    }
}

/// How the cluster behind `urls` is reached.
fn reached(
    (flag, urls): (&'static str, &[HttpUrl]),
    login: Option<Login>,
    (authority_flag, authority): (&'static str, Option<PathBuf>),
    own: Option<(PathBuf, PathBuf)>,
) -> Result<Reached, ArgsError> {
    let trust = match (one_scheme(flag, urls)?, authority) {
        (true, Some(authority)) => Some(Trust { authority, own }),
        (true, None) => {
            let reason = "is needed for https://";
            return Err(ArgsError::new(authority_flag, "", reason));
        }
        (false, None) if own.is_none() => None,
        (false, _) => {
            let reason = "certificates are for https://";
            return Err(ArgsError::new(flag, joined(urls), reason));
        }
    };
    let members = urls.iter().map(|url| (url.to_string(), url.address()));
    Ok(Reached {
        members: members.collect(),
        login,
        trust,
    })
}

//! Flags that identify a member and its initial cluster. The server and `restore` share them.

use super::error::ArgsError;
use super::url::{HttpUrl, MemberNameAndUrl, joined};
use gatehouse::config::{Member, cluster_id};
use std::collections::BTreeMap;
use std::path::PathBuf;

/// Maximum number of members in `--initial-cluster`. The limit exists because the leader sends every log entry to each
/// member.
const MEMBERS_MAX: usize = 9;

/// Flags that set the member's name, its data directory and the members of the initial cluster.
#[derive(clap::Args, Clone, Debug)]
pub(super) struct ClusterArgs {
    /// Name of this member.
    #[arg(long, env = "ETCD_NAME", default_value = "default")]
    name: String,

    /// Directory of this member's data, created if it does not exist [default: NAME.etcd].
    #[arg(long, env = "ETCD_DATA_DIR", value_name = "DIR")]
    data_dir: Option<PathBuf>,

    /// URLs at which the other members reach this one, comma-separated; they try all of them.
    #[arg(
        long,
        env = "ETCD_INITIAL_ADVERTISE_PEER_URLS",
        value_name = "URLS",
        value_delimiter = ',',
        default_value = "http://localhost:2380"
    )]
    initial_advertise_peer_urls: Vec<HttpUrl>,

    /// All members of the initial cluster as name=URL, comma-separated; list a member once for each of its URLs
    /// [default: this member alone].
    #[arg(
        long,
        env = "ETCD_INITIAL_CLUSTER",
        value_name = "MEMBERS",
        value_delimiter = ','
    )]
    initial_cluster: Option<Vec<MemberNameAndUrl>>,

    /// Text that distinguishes this cluster from others with the same addresses.
    #[arg(
        long,
        env = "ETCD_INITIAL_CLUSTER_TOKEN",
        hide_env_values = true,
        value_name = "TEXT",
        default_value = "etcd-cluster"
    )]
    initial_cluster_token: String,
}

impl ClusterArgs {
    /// Returns the member's name.
    ///
    /// # Errors
    /// Returns an [`ArgsError`] if the name is empty or contains a forbidden character.
    pub(super) fn name(&self) -> Result<&str, ArgsError> {
        let is_forbidden = |c: char| c.is_control() || "/\\,=".contains(c);
        if self.name.is_empty() || self.name.contains(is_forbidden) {
            // The name is used in a path, in `--initial-cluster` and in log lines.
            let reason = "must not be empty or contain '/', '\\', ',', '=' or a control character";
            return Err(ArgsError::new("name", self.name.escape_default(), reason));
        }
        Ok(&self.name)
    }

    /// Returns the path of the data directory, which defaults to `NAME.etcd`.
    pub(super) fn data_dir(&self) -> PathBuf {
        let default = || PathBuf::from(format!("{}.etcd", self.name));
        self.data_dir.clone().unwrap_or_else(default)
    }

    /// Returns all peer URLs that the flags mention: the URLs that this member advertises, followed by the URLs in
    /// `--initial-cluster`.
    pub(super) fn peer_urls(&self) -> impl Iterator<Item = &HttpUrl> {
        let listed = self.initial_cluster.iter().flatten();
        let own = self.initial_advertise_peer_urls.iter();
        own.chain(listed.map(|member| &member.url))
    }

    /// Returns the cluster id and this member's id.
    pub(super) fn ids(&self, members: &[Member]) -> (u64, u64) {
        let token = &self.initial_cluster_token;
        let own = member(&self.name, &self.initial_advertise_peer_urls, token);
        (cluster_id(members, token), own.id)
    }

    /// Returns the members of the initial cluster, sorted by id.
    ///
    /// # Errors
    /// Returns an [`ArgsError`] that names the first invalid flag.
    pub(super) fn members(&self) -> Result<Vec<Member>, ArgsError> {
        let mut own = self.initial_advertise_peer_urls.clone();
        own.sort_unstable();
        own.dedup();
        let named = |url: &HttpUrl| MemberNameAndUrl {
            name: self.name.clone(),
            url: url.clone(),
        };
        let alone = || own.iter().map(named).collect();
        let listed = self.initial_cluster.clone().unwrap_or_else(alone);
        let bad = |reason: String| Err(ArgsError::new("initial-cluster", joined(&listed), reason));
        let mut members: BTreeMap<&str, Vec<HttpUrl>> = BTreeMap::new();
        for (at, MemberNameAndUrl { name, url }) in listed.iter().enumerate() {
            if listed[..at].iter().any(|other| other.url == *url) {
                return bad(format!("the URL {url} appears twice"));
            }
            members.entry(name).or_default().push(url.clone());
        }
        members.values_mut().for_each(|urls| urls.sort_unstable());
        if members.len() > MEMBERS_MAX {
            return bad(format!("more than {MEMBERS_MAX} members"));
        }
        if members.len() > 1 && listed.iter().any(|member| member.url.has_port_zero()) {
            return bad("the members cannot connect to each other on port 0".to_owned());
        }
        match members.get(self.name.as_str()) {
            None => {
                return bad(format!(
                    "does not contain this member (--name '{}')",
                    self.name
                ));
            }
            Some(listed) if *listed != own => {
                let listed = joined(listed);
                let reason = format!(
                    "--initial-cluster lists {listed} for member '{}'",
                    self.name
                );
                let flag = "initial-advertise-peer-urls";
                return Err(ArgsError::new(flag, joined(&own), reason));
            }
            Some(_) => {}
        }
        let token = &self.initial_cluster_token;
        let members = members.iter().map(|(name, urls)| member(name, urls, token));
        let mut members: Vec<Member> = members.collect();
        members.sort_unstable_by_key(|member| member.id);
        Ok(members)
    }
}

/// Builds a `Member` from its name and its peer URLs. The member id is derived from the first URL. The URLs are
/// therefore sorted first, so that all members compute the same id regardless of the order in their flags.
fn member(name: &str, urls: &[HttpUrl], cluster_token: &str) -> Member {
    let mut urls: Vec<&HttpUrl> = urls.iter().collect();
    urls.sort_unstable();
    urls.dedup();
    let addresses: Vec<String> = urls.into_iter().map(HttpUrl::address).collect();
    Member::new(name, &addresses.join(","), cluster_token)
}

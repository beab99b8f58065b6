//! Validated configuration of a member. Names include their unit where one is needed, and nothing here depends on the
//! command line.

pub(crate) use crate::state::PasswordHash;
#[doc(inline)]
pub use crate::state::v2::V2PermissionCheckMode;
#[doc(inline)]
pub use crate::state::{TokenLimits, Version};
use sha2::{Digest, Sha256};
use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

/// Default lifetime of a simple token after its last use, the same as etcd's `--auth-token-ttl`.
pub const TOKEN_TTL: Duration = Duration::from_secs(300);

/// Minimum lifetime of a simple token, in heartbeat intervals.
///
/// A member keeps a token alive by reporting its use to the cluster, up to four times per lifetime. Reports are sent
/// only on raft ticks, which are one heartbeat interval apart. The lifetime must therefore span several ticks.
pub const TOKEN_TTL_HEARTBEATS_MIN: u32 = 10;

/// Default limit on how far the state from which a member with users serves keys may be out of date.
pub const STALENESS_DEFAULT: Duration = Duration::from_secs(1);

/// Lowest value of [`OptionalMemberConfig::response_memory_bytes`]. It has room for any batch of ordinary watch events.
pub const RESPONSE_MEMORY_BYTES_MIN: usize = 64 << 20;

/// Value of [`OptionalMemberConfig::max_staleness`] that sets no limit, as in etcd.
pub const STALENESS_OFF: Duration = Duration::MAX;

/// Largest value, in bytes, to which the request size limit can be set.
///
/// Raft sends a log entry as a single message. That message must be small enough that heartbeats still reach the peers
/// while it is being transferred.
pub const REQUEST_BYTES_MAX: usize = 64 << 20;

/// Default limits on the number of live simple tokens. Each token takes about 600 bytes of memory on every member.
pub const TOKEN_LIMITS: TokenLimits = TokenLimits {
    per_user: 10_000,
    total: 200_000,
};

/// Default number of applied entries after which the raft log is truncated. etcd has used the same default for
/// `--snapshot-count` since version 3.6.
pub const SNAPSHOT_COUNT: u64 = 10_000;

/// Default size of one snapshot part, in bytes. The leader sends a snapshot in parts, so that it can send its other
/// raft messages in between.
pub const SNAPSHOT_PART_BYTES: usize = 1 << 20;

/// Settings for serving watches.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct WatchServiceConfig {
    /// Whether the permissions of open watches are checked again after each auth change. If so, a watch is cancelled
    /// when its caller has lost the permission. etcd checks the permission only when a watch is created.
    pub rechecks: bool,
    /// Interval between progress notifications to an idle watch that has requested them.
    pub progress: Duration,
}

/// Default settings for watches. Permissions are checked again after each auth change. Progress notifications are sent
/// at the same interval as in etcd.
pub const WATCH_RULES: WatchServiceConfig = WatchServiceConfig {
    rechecks: true,
    progress: Duration::from_secs(600),
};

/// Settings for client connections.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ClientConnectionConfig {
    /// Maximum number of concurrent calls on one connection. Further calls wait at the client.
    pub calls_max: u32,
    /// Keepalive settings: the idle time before a client is pinged, and the timeout for its reply. `None` disables
    /// pings.
    pub pings: Option<(Duration, Duration)>,
}

/// Default settings for client connections.
///
/// If a client disappears without closing its connection, keepalive pings detect this, and the client's calls are
/// cancelled within 30 seconds. etcd has the same ping timeout, but waits two hours before it sends a ping.
///
/// etcd does not limit the calls of a connection. h2 closes a connection on which more than about 8,000 small messages
/// are unread, so a burst of more calls has to wait in the client.
pub const CLIENT_RULES: ClientConnectionConfig = ClientConnectionConfig {
    calls_max: 8_000,
    pings: Some((Duration::from_secs(10), Duration::from_secs(20))),
};

impl Default for ClientConnectionConfig {
    fn default() -> ClientConnectionConfig {
        CLIENT_RULES
    }
}

/// Schedule of corruption checks, which compare a member's state with that of its peers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CorruptionCheckConfig {
    /// Whether the member compares its state with its peers' at startup, before it serves clients.
    pub at_start: bool,
    /// Interval between the corruption checks that the leader runs periodically. Zero disables them.
    pub every: Duration,
}

/// Default schedule of corruption checks, which compare the states of the members. By default a check runs once a
/// minute.
///
/// etcd disables its check by default, because that check has to read all data. In Gatehouse a check costs only one
/// small RPC per member.
pub const COMPARISONS: CorruptionCheckConfig = CorruptionCheckConfig {
    at_start: false,
    every: Duration::from_secs(60),
};

/// Amount of key history that automatic compaction keeps (`--auto-compaction-retention`).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum AutoCompactionRetention {
    /// Keeps all history: automatic compaction is disabled.
    #[default]
    Everything,
    /// Keeps the recent history, going back by this duration. Every revision that was current at some moment in that
    /// period stays readable. The duration must not be zero.
    Time(Duration),
    /// Keeps this many revisions, at least one.
    Revisions(i64),
}

/// One member of the initial cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Member {
    /// Raft id: derived from the peer URLs and the cluster token, never 0.
    pub id: u64,
    /// Name of the member, as given by `--name`.
    pub name: String,
    /// `host:port` of the member's peer listener, or the URL of its Unix socket. Several addresses are separated by
    /// commas, and peers may connect to any of them.
    pub peer_address: String,
}

impl Member {
    /// Creates the member that listens for peers at `peer_address`.
    ///
    /// The id is derived from the first address and the cluster token, so all members compute the same ids without
    /// communicating. A different token gives different ids, so a member of an earlier cluster is not mistaken for a
    /// member of this one.
    pub fn new(name: &str, peer_address: &str, cluster_token: &str) -> Member {
        let mut member = Member {
            id: 0,
            name: name.to_owned(),
            peer_address: peer_address.to_owned(),
        };
        member.id = hash_to_id(&["member", member.first_address(), cluster_token]);
        member
    }

    /// Returns the addresses at which peers reach this member.
    pub fn peer_addresses(&self) -> impl Iterator<Item = &str> {
        self.peer_address.split(',')
    }

    fn first_address(&self) -> &str {
        self.peer_addresses().next().unwrap_or_default()
    }
}

/// Computes the cluster id from `members` and the cluster token. The order of `members` does not matter.
pub fn cluster_id(members: &[Member], cluster_token: &str) -> u64 {
    let mut addresses: Vec<&str> = members.iter().map(Member::first_address).collect();
    addresses.sort_unstable();
    let mut parts = vec!["cluster", cluster_token];
    parts.extend(addresses);
    hash_to_id(&parts)
}

/// Hashes `parts` into an id. The id is never 0, which raft reserves for "no member".
fn hash_to_id(parts: &[&str]) -> u64 {
    let mut hash = Sha256::new();
    for part in parts {
        // The length prefix keeps the boundaries between parts unambiguous.
        hash.update(
            u64::try_from(part.len())
                .expect("a length fits 64 bits")
                .to_be_bytes(),
        );
        hash.update(part.as_bytes());
    }
    let digest: [u8; 32] = hash.finalize().into();
    let mut first = [0; 8];
    first.copy_from_slice(&digest[..8]);
    u64::from_be_bytes(first).max(1)
}

/// Required configuration of one member.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Config {
    /// Whether this member joins a running cluster (`--initial-cluster-state existing`).
    ///
    /// If it does, the fields `cluster_id` and `member_id` are 0. The member reads the real ids from its store. On its
    /// first start, it gets them from its peers.
    pub joins: bool,
    /// Cluster id: a hash of all initial members and the cluster token.
    pub cluster_id: u64,
    /// This member's `--name`.
    pub name: String,
    /// Client URLs that this member advertises.
    pub advertise_client: Vec<String>,
    /// Raft id of this member. One of the entries in `members` has this id.
    pub member_id: u64,
    /// All initial members of the cluster, including this one, ordered by id.
    pub members: Vec<Member>,
    /// Addresses to listen on for clients.
    pub listen_client: Vec<SocketAddr>,
    /// Addresses to listen on for peers.
    pub listen_peer: Vec<SocketAddr>,
    /// Heartbeat interval, which is also the length of one raft tick.
    pub heartbeat: Duration,
    /// Election timeout: how long a follower waits to hear from a leader before it starts an election. It must be at
    /// least five heartbeat intervals.
    pub election: Duration,
    /// bcrypt cost of new password hashes, 4 to 31.
    pub bcrypt_cost: u32,
    /// Maximum number of passwords that are verified or hashed concurrently.
    pub password_workers: usize,
    /// Lifetime of a simple token after its last use. It must be at least [`TOKEN_TTL_HEARTBEATS_MIN`] heartbeat
    /// intervals.
    ///
    /// All members must use the same value. A member reports the tokens in use to the leader, at an interval that grows
    /// with this lifetime. If the leader had a shorter lifetime, it could expire a token between two reports.
    pub token_ttl: Duration,
    /// Limits on the number of simple tokens. They are enforced for the logins that this member receives.
    pub token_limits: TokenLimits,
    /// Whether a client without a token is identified by the CN of its certificate (`--client-cert-auth`).
    pub certificate_names: bool,
    /// Settings for serving watches.
    pub watch: WatchServiceConfig,
    /// Maximum number of operations in one branch of a transaction.
    pub max_txn_ops: usize,
    /// Maximum size of a request that this member accepts from a client, in bytes. The limit does not apply to log
    /// entries: this member still replicates and applies a larger request that another member has accepted.
    pub max_request_bytes: usize,
    /// Number of applied entries after which the log is truncated, at least 1. The value may differ between members.
    pub snapshot_count: u64,
    /// Storage quota in bytes. It counts the keys and values of all versions that have not been compacted, leases and v2
    /// keys. Once the quota is reached, the cluster rejects writes that add data.
    pub quota_bytes: u64,
    /// Target size in bytes of the parts in which a snapshot is sent. A part is larger if a single database row exceeds
    /// this size. Simulations use small parts.
    pub snapshot_part_bytes: usize,
    /// Schedule of corruption checks, which compare this member's state with that of its peers.
    pub comparisons: CorruptionCheckConfig,
}

/// Optional configuration of a member, in addition to the required [`Config`]. Fields may be added, so start from the
/// default value and modify it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct OptionalMemberConfig {
    /// Settings for client connections.
    pub clients: ClientConnectionConfig,
    /// Amount of key history that automatic compaction keeps while this member is the leader. The value may differ
    /// between members.
    pub retention: AutoCompactionRetention,
    /// Whether the membership changes that this member receives are made even if they may cost the cluster its quorum
    /// (`--strict-reconfig-check=false`).
    pub skips_reconfig_check: bool,
    /// Whether a new leader extends a lease only to one election timeout. Otherwise each lease gets at least a minute or its
    /// TTL, whichever is less. All members should use the same value.
    pub lease_checkpoints: bool,
    /// Limit on how far the state that decides any call may be out of date when the call begins (`--max-staleness`), or
    /// [`STALENESS_OFF`]. With `None`, [`STALENESS_DEFAULT`] applies.
    pub max_staleness: Option<Duration>,
    /// Memory for all large responses (`--response-memory-bytes`). With `None`, it is a quarter of what the process may use.
    pub response_memory_bytes: Option<usize>,
    /// Settings and additional listeners for the HTTP (non-gRPC) endpoints.
    pub http: HttpEndpointConfig,
    /// Addresses at which clients connect without TLS, even if the listeners of [`Config::listen_client`] use TLS.
    pub listen_client_plain: Vec<SocketAddr>,
    /// Addresses at which peers connect without TLS, even if the listeners of [`Config::listen_peer`] use TLS.
    pub listen_peer_plain: Vec<SocketAddr>,
    /// Unix sockets to listen on, in addition to the TCP addresses.
    pub listen_unix: UnixListeners,
    /// Whether the metrics include latency histograms for gRPC calls.
    pub times_calls: bool,
    /// Whether the gRPC health service reports `NOT_SERVING` during defragmentation.
    pub yields_to_defragment: bool,
    /// Version settings for rolling upgrades: the version that the member advertises, and whether its peers may run
    /// another one.
    pub age: RollingUpgradeConfig,
    /// Whether the member keeps its data but becomes the only member of a new cluster (`--force-new-cluster`). The
    /// setting is ignored if it was also set at the previous start.
    pub force_new_cluster: bool,
    /// Whether a forced or restored member begins its history without asking its peers (`--ignore-running-peers`).
    pub ignores_running_peers: bool,
    /// Whether a cluster without data forms as soon as a quorum of its initial members has none (`--form-with-quorum`).
    pub forms_with_quorum: bool,
    /// Hash of a new password for the user `root`, from `gatehouse reset-root-password`. The member sets this password
    /// for the whole cluster before it reports that it is ready.
    #[doc(hidden)]
    pub root_password: Option<PasswordHash>,
    /// Settings of the audit log. `None` disables it.
    pub audit: Option<AuditConfig>,
}

/// Settings of the audit log, which `docs/audit.md` describes.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct AuditConfig {
    /// File to which the records are appended. The member installs a handler for SIGHUP, which reopens the file.
    pub path: PathBuf,
    /// Selects the calls that are recorded.
    pub level: AuditLevel,
}

impl AuditConfig {
    /// Creates the settings for an audit log at `path`.
    pub fn new(path: PathBuf, level: AuditLevel) -> AuditConfig {
        AuditConfig { path, level }
    }
}

/// Amount of detail in the audit log. Each level includes the records of the levels before it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum AuditLevel {
    /// Records auth changes, logins and denied calls.
    Auth,
    /// Records writes, in addition to auth changes, logins and denied calls.
    Writes,
    /// Records every call, including reads.
    Reads,
}

/// Version settings of a member, for rolling upgrades.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RollingUpgradeConfig {
    /// Server version that this member advertises to its peers. The cluster version, which is the newest version that
    /// all members support, cannot be higher than this.
    pub version: Version,
    /// Whether the other initial members of the cluster may run a different server version than this member.
    ///
    /// A real member cannot know their versions before it has connected to them, so the default is true. In a
    /// simulation the default is false.
    pub beside_others: bool,
}

impl Default for RollingUpgradeConfig {
    fn default() -> RollingUpgradeConfig {
        RollingUpgradeConfig {
            version: Version::CURRENT,
            beside_others: !cfg!(simulated),
        }
    }
}

impl RollingUpgradeConfig {
    /// Returns the initial cluster version for a new cluster. `members` is the number of its members.
    ///
    /// - If there are other members and they may run a different server version, the result is the oldest supported
    ///   version.
    /// - Otherwise it is this member's own version.
    pub(crate) fn initial_cluster_version(self, members: usize) -> Version {
        match self.beside_others && members > 1 {
            true => Version::OLDEST,
            false => self.version,
        }
    }
}

/// Settings for the HTTP (non-gRPC) endpoints. Start from the default value and modify it.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct HttpEndpointConfig {
    /// Listeners that serve only the HTTP (non-gRPC) requests of clients. If this list is not empty, the main client
    /// listeners in [`Config::listen_client`] serve only gRPC.
    pub listen_client: Vec<HttpAddress>,
    /// Listeners that serve only metrics and health checks.
    pub listen_metrics: Vec<HttpAddress>,
    /// Whether the JSON gateway to the v3 API is enabled.
    pub gateway: bool,
    /// Origins of the web pages that may send requests, such as `https://example.org`. `*` allows every origin.
    pub origins: Vec<String>,
    /// Host names accepted in requests without TLS. `*` or an empty list accepts every name.
    pub hosts: Vec<String>,
    /// Whether etcd's v2 API is served, and where the permissions of its requests are checked. `None` disables the v2
    /// API.
    pub v2: Option<V2PermissionCheckMode>,
}

impl Default for HttpEndpointConfig {
    fn default() -> HttpEndpointConfig {
        HttpEndpointConfig {
            listen_client: Vec::new(),
            listen_metrics: Vec::new(),
            gateway: true,
            origins: Vec::new(),
            hosts: Vec::new(),
            v2: None,
        }
    }
}

/// Address and TLS setting of one listener.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct HttpAddress {
    /// Socket address to listen on.
    pub address: SocketAddr,
    /// Whether the listener uses TLS, with the certificates configured for client connections.
    pub secure: bool,
}

/// Unix sockets that a member listens on. Start from the default value and modify it. The simulation build has no Unix
/// sockets.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct UnixListeners {
    /// Sockets for clients, like [`Config::listen_client`].
    pub clients: Vec<UnixSocket>,
    /// Sockets for peers, like [`Config::listen_peer`].
    pub peers: Vec<UnixSocket>,
    /// Sockets for the HTTP requests of clients, like [`HttpEndpointConfig::listen_client`].
    pub http: Vec<UnixSocket>,
    /// Sockets for metrics and health checks, like [`HttpEndpointConfig::listen_metrics`].
    pub metrics: Vec<UnixSocket>,
}

/// Path and TLS setting of a listener on a Unix socket.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct UnixSocket {
    /// Path of the socket file, which the member creates at its start and removes when it stops.
    pub path: PathBuf,
    /// Whether the listener uses TLS.
    pub secure: bool,
}

impl UnixSocket {
    /// Creates the settings for a socket at `path`, which uses TLS if `secure` is true.
    pub fn new(path: impl Into<PathBuf>, secure: bool) -> UnixSocket {
        let path = path.into();
        UnixSocket { path, secure }
    }
}

impl Config {
    /// Returns the timeout of a request: 5 s plus two election timeouts, as in etcd. It limits how long a request waits
    /// for its proposal to be applied, or for the member to catch up.
    pub fn request_timeout(&self) -> Duration {
        Duration::from_secs(5) + 2 * self.election
    }

    /// Returns the election timeout in heartbeat intervals. It is at least 2, as raft requires.
    pub(crate) fn election_ticks(&self) -> u32 {
        let ticks = self.election.as_nanos() / self.heartbeat.as_nanos().max(1);
        u32::try_from(ticks).unwrap_or(u32::MAX).max(2)
    }
}

#[cfg(test)]
impl Config {
    /// Returns a default configuration for tests, without listeners.
    pub(crate) fn for_test(member_id: u64, members: Vec<Member>) -> Config {
        let own = members.iter().find(|member| member.id == member_id);
        Config {
            joins: false,
            cluster_id: 5,
            name: own.map_or_else(String::new, |own| own.name.clone()),
            advertise_client: Vec::new(),
            member_id,
            members,
            listen_client: Vec::new(),
            listen_peer: Vec::new(),
            heartbeat: Duration::from_millis(100),
            election: Duration::from_secs(1),
            bcrypt_cost: 4,
            password_workers: 1,
            token_ttl: TOKEN_TTL,
            token_limits: TOKEN_LIMITS,
            certificate_names: false,
            watch: WATCH_RULES,
            max_txn_ops: 128,
            max_request_bytes: 1 << 20,
            snapshot_count: SNAPSHOT_COUNT,
            quota_bytes: u64::MAX,
            snapshot_part_bytes: SNAPSHOT_PART_BYTES,
            comparisons: COMPARISONS,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn member_id_is_derived_from_first_address_and_cluster_token() {
        let one = Member::new("a", "10.0.0.1:2380", "token");
        assert_eq!(one.id, Member::new("renamed", "10.0.0.1:2380", "token").id);
        assert_ne!(one.id, Member::new("a", "10.0.0.2:2380", "token").id);
        assert_ne!(one.id, Member::new("a", "10.0.0.1:2380", "other").id);
        let several = Member::new("a", "10.0.0.1:2380,10.1.0.1:2380", "token");
        assert_eq!(
            several.id, one.id,
            "only the first address determines the id"
        );
        assert_eq!(several.peer_addresses().nth(1), Some("10.1.0.1:2380"));
        // The value is pinned because later versions must derive the same id as the one stored on disk.
        assert_eq!(one.id, 0xcc13_2885_bf81_4f25);
    }

    #[test]
    fn cluster_id_does_not_depend_on_member_order() {
        let one = Member::new("a", "10.0.0.1:2380", "token");
        let two = Member::new("b", "10.0.0.2:2380", "token");
        let both = cluster_id(&[one.clone(), two.clone()], "token");
        assert_eq!(both, cluster_id(&[two.clone(), one.clone()], "token"));
        assert_ne!(both, cluster_id(&[one, two], "other"));
        assert_eq!(both, 0x39e3_e72a_c167_1aa5);
    }
}

//! Command-line parsing, with etcd's flag names, `ETCD_*` variables and defaults.
//!
//! [`input`] merges flags, variables and the configuration file into one list, [`table`] defines how each of etcd's
//! flags is handled, and [`Args`] declares the supported ones. The input is validated into [`ServerSettings`] once, here. No
//! other module of the server reads arguments or the environment.

#![expect(
    missing_docs,
    reason = "clap prints doc comments as help, and the crate is internal"
)]

mod audit;
mod auth_token;
mod clients;
mod cluster;
pub mod commands;
mod compaction;
mod corruption_check;
mod duration;
mod error;
pub mod input;
mod listen;
pub mod log;
#[cfg(feature = "manual")]
pub mod manual;
mod member_flags;
pub mod similar_names;
pub mod table;
mod tls;
mod url;
pub mod usage;

use audit::AuditArgs;
pub use auth_token::AuthTokenFlagValue;
use clap::builder::RangedU64ValueParser;
use clap::{Parser, ValueEnum};
use clients::ClientConnectionArgs;
use clients::http::HttpArgs;
use clients::monitoring::MonitoringArgs;
use cluster::ClusterArgs;
use commands::CliSubcommand;
use compaction::CompactionArgs;
use corruption_check::CorruptionCheckArgs;
use duration::duration;
pub use error::ArgsError;
use gatehouse::config::{
    Config, OptionalMemberConfig, REQUEST_BYTES_MAX, RESPONSE_MEMORY_BYTES_MIN, SNAPSHOT_COUNT,
    SNAPSHOT_PART_BYTES, STALENESS_OFF, TOKEN_LIMITS, TOKEN_TTL, TOKEN_TTL_HEARTBEATS_MIN,
    WatchServiceConfig,
};
use gatehouse::platform::{CertificatePolicy, TlsFiles, TlsVersionsAndCipherSuites};
use gatehouse::state::{ParseVersionError, Version};
use listen::ListenArgs;
use log::{LogArgs, LogSettings};
pub use member_flags::MemberFlags;
use std::path::PathBuf;
use std::sync::LazyLock;
use std::time::Duration;
pub use tls::CertificateSource;

/// Maximum `--election-timeout`, in milliseconds. The limit is etcd's.
const ELECTION_TIMEOUT_MS_MAX: u64 = 50_000;

/// Maximum value of `--auth-token-ttl`, in seconds. etcd accepts any 32-bit number.
const TOKEN_TTL_SECS_MAX: u64 = u32::MAX as u64;

/// Maximum value of `--max-txn-ops`. The limit exists because a member can do no other work while it applies a
/// transaction, and every member applies each transaction.
const TXN_OPS_MAX: u64 = 65_536;

/// Maximum value of `--snapshot-count`. The limit exists because a member reads the whole raft log when it starts.
const SNAPSHOT_COUNT_MAX: u64 = 100_000_000;

/// Minimum value of `--watch-progress-notify-interval`. The limit bounds the load on the server, which may have to send
/// one message per interval to every watch that has requested progress notifications.
const PROGRESS_MIN: Duration = Duration::from_millis(100);

/// Maximum `--watch-progress-notify-interval`.
const PROGRESS_MAX: Duration = Duration::from_hours(24);

/// Default of `--quota-backend-bytes`, as in etcd.
const DEFAULT_QUOTA_BYTES: u64 = 2 << 30;

/// The git commit of a real build, if it is known.
pub const COMMIT: Option<&str> = option_env!("GATEHOUSE_COMMIT");

/// Output of `--version` after the program's name. Scripts that were written for etcd look for the second line.
static LONG_VERSION: LazyLock<String> = LazyLock::new(|| {
    let (own, etcd) = (env!("CARGO_PKG_VERSION"), Version::CURRENT.etcd());
    let commit = COMMIT.map(|commit| format!("\nGit SHA: {commit}"));
    format!("{own}\netcd Version: {etcd}{}", commit.unwrap_or_default())
});

/// An etcd-v3-compatible key-value server with authentication.
#[derive(Debug, Parser)]
#[command(
    name = "gatehouse",
    version,
    long_version = LONG_VERSION.as_str(),
    max_term_width = 100,
    args_conflicts_with_subcommands = true,
    after_long_help = table::other_flags_help()
)]
pub struct Args {
    /// Subcommand to run instead of the server.
    #[command(subcommand)]
    pub command: Option<CliSubcommand>,

    #[command(flatten)]
    read_before: ConfigFileAndFeatureGateArgs,

    #[command(flatten)]
    cluster: ClusterArgs,

    /// Directory of etcd's write-ahead log, which is read once to convert etcd's data directory. Gatehouse keeps its
    /// own log in --data-dir.
    #[arg(long, env = "ETCD_WAL_DIR", value_name = "DIR")]
    wal_dir: Option<PathBuf>,

    #[command(flatten)]
    listen: ListenArgs,

    /// `new` for a new cluster, `existing` for a member that was added to a running one.
    #[arg(long, env = "ETCD_INITIAL_CLUSTER_STATE", default_value = "new")]
    initial_cluster_state: InitialClusterState,

    /// Refuse membership changes that could cost the cluster its quorum.
    #[arg(long, env = "ETCD_STRICT_RECONFIG_CHECK", value_name = "BOOL", num_args = 0..=1, require_equals = true,
          default_value_t = true, default_missing_value = "true", action = clap::ArgAction::Set)]
    strict_reconfig_check: bool,

    /// Make this member the only member of a new cluster, with the data that it has, after the quorum is lost for good.
    /// Ignored if the previous start had this flag too.
    #[arg(long, env = "ETCD_FORCE_NEW_CLUSTER", value_name = "BOOL", num_args = 0..=1, require_equals = true,
          default_value_t = false, default_missing_value = "true", action = clap::ArgAction::Set)]
    force_new_cluster: bool,

    /// Begin a forced or restored cluster even if former peers are serving, as for a drill on a copy of the data.
    #[arg(long, env = "ETCD_IGNORE_RUNNING_PEERS", value_name = "BOOL", num_args = 0..=1, require_equals = true,
          default_value_t = false, default_missing_value = "true", action = clap::ArgAction::Set)]
    ignore_running_peers: bool,

    /// Form a new cluster as soon as a majority of --initial-cluster has no data, as etcd does, instead of waiting for all.
    /// Members that have lost their data can then replace the cluster with an empty one.
    #[arg(long, env = "ETCD_FORM_WITH_QUORUM", value_name = "BOOL", num_args = 0..=1, require_equals = true,
          default_value_t = false, default_missing_value = "true", action = clap::ArgAction::Set)]
    form_with_quorum: bool,

    /// Kind of token that logins return: `simple`, or `jwt,sign-method=METHOD,priv-key=FILE,pub-key=FILE,ttl=5m` for
    /// JWTs. A member without the private key verifies tokens but issues none. The options `jwks=FILE`, `iss`,
    /// `aud`, `user-claim`, `user-prefix`, `require-iss=false` and `require-revision=false` accept the tokens of an
    /// identity provider. Key files are reloaded when they change.
    #[arg(
        long,
        env = "ETCD_AUTH_TOKEN",
        default_value = "simple",
        value_name = "KIND"
    )]
    auth_token: AuthTokenFlagValue,

    /// Lifetime of a simple token after its last use, in seconds.
    #[arg(long, env = "ETCD_AUTH_TOKEN_TTL", value_name = "SECONDS", default_value_t = TOKEN_TTL.as_secs(),
          value_parser = clap::value_parser!(u64).range(1..=TOKEN_TTL_SECS_MAX))]
    auth_token_ttl: u64,

    /// bcrypt cost of new password hashes.
    #[arg(long, env = "ETCD_BCRYPT_COST", value_name = "4..31", default_value_t = 10,
          value_parser = clap::value_parser!(u32).range(4..=31))]
    bcrypt_cost: u32,

    /// Time between a leader's heartbeats, in milliseconds.
    #[arg(long, env = "ETCD_HEARTBEAT_INTERVAL", value_name = "MS", default_value_t = 100,
          value_parser = clap::value_parser!(u64).range(1..=ELECTION_TIMEOUT_MS_MAX / 5))]
    heartbeat_interval: u64,

    /// Time without a leader after which a member starts an election, in milliseconds; at least five heartbeat
    /// intervals.
    #[arg(long, env = "ETCD_ELECTION_TIMEOUT", value_name = "MS", default_value_t = 1000,
          value_parser = clap::value_parser!(u64).range(5..=ELECTION_TIMEOUT_MS_MAX))]
    election_timeout: u64,

    /// Maximum number of operations in one transaction.
    #[arg(long, env = "ETCD_MAX_TXN_OPS", value_name = "COUNT", default_value_t = 128,
          value_parser = RangedU64ValueParser::<usize>::new().range(1..=TXN_OPS_MAX))]
    max_txn_ops: usize,

    /// Maximum size of a request, in bytes.
    #[arg(long, env = "ETCD_MAX_REQUEST_BYTES", value_name = "BYTES", default_value_t = 1_572_864,
          value_parser = RangedU64ValueParser::<usize>::new().range(1024..=REQUEST_BYTES_MAX as u64))]
    max_request_bytes: usize,

    /// Number of applied entries after which old raft log entries are removed; a member that still needs them gets a
    /// snapshot.
    #[arg(long, env = "ETCD_SNAPSHOT_COUNT", value_name = "COUNT", default_value_t = SNAPSHOT_COUNT,
          value_parser = clap::value_parser!(u64).range(1..=SNAPSHOT_COUNT_MAX))]
    snapshot_count: u64,

    /// Maximum total size of keys and values in bytes, including old versions; beyond it, writes are refused. 0 means 2
    /// GiB, and a negative value means no limit.
    #[arg(
        long,
        env = "ETCD_QUOTA_BACKEND_BYTES",
        value_name = "BYTES",
        default_value_t = 0,
        allow_negative_numbers = true
    )]
    quota_backend_bytes: i64,

    #[command(flatten)]
    compaction: CompactionArgs,

    #[command(flatten)]
    clients: ClientConnectionArgs,

    #[command(flatten)]
    http: HttpArgs,

    #[command(flatten)]
    comparisons: CorruptionCheckArgs,

    #[command(flatten)]
    tls: tls::TlsArgs,

    /// Point at which the permission for a watch is checked: at every auth change, which ends watches that are no
    /// longer allowed, or only when the watch is created, as in etcd.
    #[arg(long, env = "ETCD_WATCH_AUTH", default_value = "changes")]
    watch_auth: WatchAuthMode,

    /// Decide no call from a state that is more than this far out of date, so that a revocation holds at this member within
    /// that time; 0s is the strictest limit, and `off` sets none, as in etcd [default: 1s for keys, if a user exists].
    #[arg(long, env = "ETCD_MAX_STALENESS", value_name = "DURATION", value_parser = max_staleness)]
    max_staleness: Option<Duration>,

    /// Memory for all large responses, until their clients have read them; at least 64 MiB [default: a quarter of the
    /// memory that the process may use].
    #[arg(long, env = "ETCD_RESPONSE_MEMORY_BYTES", value_name = "BYTES",
          value_parser = RangedU64ValueParser::<usize>::new().range(RESPONSE_MEMORY_BYTES_MIN as u64..))]
    response_memory_bytes: Option<usize>,

    /// Interval between progress notifications for an idle watch that requested them; a number without a unit means
    /// milliseconds.
    #[arg(long, env = "ETCD_WATCH_PROGRESS_NOTIFY_INTERVAL", value_name = "TIME", default_value = "10m",
          value_parser = progress_interval)]
    watch_progress_notify_interval: Duration,

    /// When the leader changes, extend a lease only to one election timeout, instead of to a minute or its TTL, whichever
    /// is less.
    #[arg(long, env = "ETCD_EXPERIMENTAL_ENABLE_LEASE_CHECKPOINT", value_name = "BOOL", num_args = 0..=1,
          require_equals = true, default_value_t = false, default_missing_value = "true",
          action = clap::ArgAction::Set)]
    experimental_enable_lease_checkpoint: bool,

    /// Support only this cluster version, such as 0.4, so that members of that Gatehouse release can still join.
    #[arg(long, env = "ETCD_EMULATED_VERSION", value_name = "VERSION", value_parser = parse_emulated_version)]
    emulated_version: Option<Version>,

    #[command(flatten)]
    observation: MonitoringArgs,

    #[command(flatten)]
    log: LogArgs,

    #[command(flatten)]
    audit: AuditArgs,
}

/// The `--config-file` and `--feature-gates` flags. Gatehouse processes both itself before clap parses the other flags.
/// They are declared here only so that clap accepts them and lists them in `--help`.
#[derive(clap::Args, Debug)]
struct ConfigFileAndFeatureGateArgs {
    /// Configuration file in etcd's format (YAML); replaces all flags and variables.
    #[arg(long, env = "ETCD_CONFIG_FILE", value_name = "FILE")]
    config_file: Option<PathBuf>,

    /// Features to switch on or off, comma-separated, such as `InitialCorruptCheck=true`.
    #[arg(long, env = "ETCD_FEATURE_GATES", value_name = "FEATURES")]
    feature_gates: Option<String>,
}

/// Value of `--initial-cluster-state`: whether the member starts a new cluster or joins an existing one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum InitialClusterState {
    /// Start a new cluster, or restart one of its members.
    New,
    /// Join a cluster that is already running.
    Existing,
}

/// Value of the `--watch-auth` flag. It selects when the server checks that a client has permission for its watch.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum WatchAuthMode {
    /// Check the permission at every auth change.
    Changes,
    /// Check the permission only when the watch is created.
    Create,
}

/// Validated settings of the server, built from the flags.
#[derive(Debug, PartialEq, Eq)]
pub struct ServerSettings {
    pub config: Config,
    pub extras: OptionalMemberConfig,
    /// Kind of auth token that a login returns: a simple token or a JWT.
    pub auth_token: AuthTokenFlagValue,
    /// Sources of the TLS certificates. The first item is for client connections, and the second is for peer
    /// connections. An item is `None` if no URL for that kind of connection uses `https://`.
    pub tls: [Option<CertificateSource>; 2],
    /// Requirements on the certificates of clients and of peers, in that order.
    pub certificate_policies: [CertificatePolicy; 2],
    /// Certificate and key for connections to other members, if they differ from those of the peer listener.
    pub peer_client_files: Option<(PathBuf, PathBuf)>,
    /// Whether this member connects to its peers over TLS.
    pub peers_use_tls: bool,
    /// TLS versions and cipher suites for both client and peer connections.
    pub tls_rules: TlsVersionsAndCipherSuites,
    pub data_dir: PathBuf,
    /// Directory of etcd's write-ahead log, if it is not in the data directory.
    pub etcd_wal_dir: Option<PathBuf>,
    /// Log level, format and outputs.
    pub log: LogSettings,
    /// TLS flags that were given but have no effect, because no URL uses `https://`.
    pub unused_tls_flags: Vec<&'static str>,
}

impl ServerSettings {
    /// Returns the TLS files for outgoing connections to other members. They are the peer listener's files, `listener`,
    /// except that a separately configured client certificate and key take precedence.
    pub fn outgoing_peer_files(&self, listener: &TlsFiles) -> TlsFiles {
        let mut files = listener.clone();
        if let Some(separate) = self.peer_client_files.clone() {
            (files.certificate, files.key) = separate;
        }
        files
    }
}

impl Args {
    /// Validates the flags and builds the server's settings from them. `cpus` sets how many passwords the server may
    /// hash at the same time.
    ///
    /// # Errors
    /// Returns an [`ArgsError`] that names the first invalid flag.
    pub fn settings(self, cpus: usize) -> Result<ServerSettings, ArgsError> {
        let name = self.cluster.name()?.to_owned();
        let (election, heartbeat) = (self.election_timeout, self.heartbeat_interval);
        if election < 5 * heartbeat {
            let reason = format!(
                "must be at least five times --heartbeat-interval, which is {heartbeat} ms"
            );
            return Err(ArgsError::new("election-timeout", election, reason));
        }
        let ttl = self.auth_token_ttl;
        if ttl * 1000 < u64::from(TOKEN_TTL_HEARTBEATS_MIN) * heartbeat {
            let reason =
                format!("must be at least ten times --heartbeat-interval, which is {heartbeat} ms");
            return Err(ArgsError::new("auth-token-ttl", ttl, reason));
        }
        let members = self.cluster.members()?;
        let endpoints = self
            .listen
            .endpoints(&self.cluster, &self.http, &self.tls)?;
        let [clients, peers] = &endpoints.tls;
        let unused = self.tls.unused_flags(clients.is_some(), peers.is_some());
        // A joining member learns both ids from the cluster.
        let (cluster_id, member_id) = match self.initial_cluster_state {
            InitialClusterState::New => self.cluster.ids(&members),
            InitialClusterState::Existing => (0, 0),
        };
        let (listen_client, listen_client_plain) = endpoints.clients;
        let (listen_peer, listen_peer_plain) = endpoints.peers;
        let config = Config {
            joins: self.joins(),
            cluster_id,
            name,
            advertise_client: endpoints.advertised,
            member_id,
            members,
            listen_client,
            listen_peer,
            heartbeat: Duration::from_millis(self.heartbeat_interval),
            election: Duration::from_millis(self.election_timeout),
            bcrypt_cost: self.bcrypt_cost,
            password_workers: cpus,
            token_ttl: Duration::from_secs(self.auth_token_ttl),
            token_limits: TOKEN_LIMITS,
            certificate_names: self.tls.client_cert_auth,
            watch: WatchServiceConfig {
                rechecks: matches!(self.watch_auth, WatchAuthMode::Changes),
                progress: self.watch_progress_notify_interval,
            },
            max_txn_ops: self.max_txn_ops,
            max_request_bytes: self.max_request_bytes,
            snapshot_count: self.snapshot_count,
            quota_bytes: match self.quota_backend_bytes {
                0 => DEFAULT_QUOTA_BYTES,
                bytes => u64::try_from(bytes).unwrap_or(u64::MAX),
            },
            snapshot_part_bytes: SNAPSHOT_PART_BYTES,
            comparisons: self.comparisons.check_config(),
        };
        let mut extras = self.extra_config()?;
        extras.http = self.http.rules()?;
        extras.listen_client_plain = listen_client_plain;
        extras.listen_peer_plain = listen_peer_plain;
        extras.listen_unix = endpoints.unix;
        Ok(ServerSettings {
            config,
            extras,
            auth_token: self.auth_token,
            certificate_policies: self.tls.policies(&endpoints.tls)?,
            peer_client_files: self.tls.peer_client_files()?,
            tls: endpoints.tls,
            peers_use_tls: endpoints.peers_use_tls,
            tls_rules: self.tls.rules()?,
            data_dir: self.cluster.data_dir(),
            etcd_wal_dir: self.wal_dir,
            log: self.log.log(),
            unused_tls_flags: unused,
        })
    }

    /// Builds the member's optional settings, which are not part of [`Config`], from the flags. The listen addresses
    /// and the HTTP options are left at their defaults, and the caller must set them afterwards.
    fn extra_config(&self) -> Result<OptionalMemberConfig, ArgsError> {
        let mut extras = OptionalMemberConfig::default();
        extras.clients = self.clients.rules();
        extras.skips_reconfig_check = !self.strict_reconfig_check;
        extras.max_staleness = self.max_staleness;
        extras.response_memory_bytes = self.response_memory_bytes;
        extras.lease_checkpoints = self.experimental_enable_lease_checkpoint;
        extras.retention = self.compaction.retention()?;
        self.observation.add_to(&mut extras);
        extras.audit = self.audit.config()?;
        extras.age.version = self.emulated_version.unwrap_or(Version::CURRENT);
        extras.force_new_cluster = self.force_new_cluster;
        extras.ignores_running_peers = self.ignore_running_peers;
        extras.forms_with_quorum = self.form_with_quorum;
        Ok(extras)
    }

    fn joins(&self) -> bool {
        self.initial_cluster_state == InitialClusterState::Existing
    }
}

fn parse_emulated_version(text: &str) -> Result<Version, String> {
    let version: Version = text
        .parse()
        .map_err(|error: ParseVersionError| error.to_string())?;
    let expected = "must be a cluster version: 0.1 to 0.6, or 0.10. Releases 0.5 to 0.8 have 0.5, and release 0.9 has 0.6";
    version
        .is_cluster_version()
        .then_some(version)
        .ok_or_else(|| expected.to_owned())
}

fn max_staleness(text: &str) -> Result<Duration, String> {
    match text {
        "off" => Ok(STALENESS_OFF),
        _ => duration(text).map_err(|reason| format!("{reason}, or off")),
    }
}

fn progress_interval(text: &str) -> Result<Duration, String> {
    let millis = text.parse().map(Duration::from_millis);
    let interval = millis.or_else(|_| duration(text))?;
    if (PROGRESS_MIN..=PROGRESS_MAX).contains(&interval) {
        Ok(interval)
    } else {
        Err("must be a duration between 100ms and 24h".to_owned())
    }
}

#[cfg(test)]
mod tests;

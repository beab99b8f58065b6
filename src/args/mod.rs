//! The command line: etcd's flag names, etcd's `ETCD_*` variables, etcd's defaults. [`given`] brings what was said into one list,
//! [`table`] knows what becomes of each flag, and [`Args`] has those that work. What was typed becomes [`Settings`] once, here;
//! nothing further in reads arguments or the environment.

mod auth_token;
mod clients;
mod cluster;
pub(crate) mod commands;
mod compaction;
mod comparisons;
mod duration;
mod error;
pub(crate) mod given;
mod listen;
pub(crate) mod log;
pub(crate) mod table;
mod tls;
mod url;
pub(crate) mod usage;

pub(crate) use auth_token::AuthToken;
use clap::builder::RangedU64ValueParser;
use clap::{Parser, ValueEnum};
use clients::ClientArgs;
use clients::http::HttpArgs;
use clients::observation::ObservationArgs;
use cluster::ClusterArgs;
use commands::Command;
use compaction::CompactionArgs;
use comparisons::ComparisonArgs;
use duration::duration;
use error::ArgsError;
use gatehouse::config::{
    Config, Extras, REQUEST_BYTES_MAX, SNAPSHOT_COUNT, SNAPSHOT_PART_BYTES, TOKEN_LIMITS,
    TOKEN_TTL, TOKEN_TTL_HEARTBEATS_MIN, WatchRules,
};
use gatehouse::platform::TlsRules;
use gatehouse::state::{NotAVersion, Version};
use listen::ListenArgs;
use log::{Log, LogArgs};
use std::path::PathBuf;
use std::time::Duration;
pub(crate) use tls::Certificates;

/// Longest election timeout, milliseconds: etcd's bound.
const ELECTION_TIMEOUT_MS_MAX: u64 = 50_000;

/// Longest `--auth-token-ttl`, seconds: etcd takes any 32-bit number.
const TOKEN_TTL_SECS_MAX: u64 = u32::MAX as u64;

/// Largest `--max-txn-ops`: a transaction holds up every member for as long as it is applied.
const TXN_OPS_MAX: u64 = 65_536;

/// Largest `--snapshot-count`: a start reads the whole log.
const SNAPSHOT_COUNT_MAX: u64 = 100_000_000;

/// Shortest `--watch-progress-notify-interval`: each watch that asks for it is sent a message as often.
const PROGRESS_MIN: Duration = Duration::from_millis(100);

/// Longest `--watch-progress-notify-interval`.
const PROGRESS_MAX: Duration = Duration::from_hours(24);

/// The quota if nothing is said: etcd's.
const QUOTA_BYTES: u64 = 2 << 30;

/// An etcd-v3-compatible key-value server with authentication.
#[derive(Debug, Parser)]
#[command(
    name = "gatehouse",
    version,
    max_term_width = 100,
    args_conflicts_with_subcommands = true,
    after_long_help = table::others()
)]
pub(crate) struct Args {
    /// What to do instead of serving.
    #[command(subcommand)]
    pub(crate) command: Option<Command>,

    #[command(flatten)]
    read_before: ReadBefore,

    #[command(flatten)]
    cluster: ClusterArgs,

    #[command(flatten)]
    listen: ListenArgs,

    /// `new` for a new cluster, `existing` for a member that was added to a running one.
    #[arg(long, env = "ETCD_INITIAL_CLUSTER_STATE", default_value = "new")]
    initial_cluster_state: ClusterState,

    /// Tokens that logins return: `simple`, or `jwt,sign-method=METHOD,priv-key=FILE,pub-key=FILE,ttl=5m` for signed ones. A member
    /// without the private key verifies tokens but issues none.
    #[arg(
        long,
        env = "ETCD_AUTH_TOKEN",
        default_value = "simple",
        value_name = "KIND"
    )]
    auth_token: AuthToken,

    /// How long simple tokens live after their last use, seconds.
    #[arg(long, env = "ETCD_AUTH_TOKEN_TTL", value_name = "SECONDS", default_value_t = TOKEN_TTL.as_secs(),
          value_parser = clap::value_parser!(u64).range(1..=TOKEN_TTL_SECS_MAX))]
    auth_token_ttl: u64,

    /// bcrypt cost of new password hashes.
    #[arg(long, env = "ETCD_BCRYPT_COST", value_name = "4..31", default_value_t = 10,
          value_parser = clap::value_parser!(u32).range(4..=31))]
    bcrypt_cost: u32,

    /// Time between a leader's heartbeats, milliseconds.
    #[arg(long, env = "ETCD_HEARTBEAT_INTERVAL", value_name = "MS", default_value_t = 100,
          value_parser = clap::value_parser!(u64).range(1..=ELECTION_TIMEOUT_MS_MAX / 5))]
    heartbeat_interval: u64,

    /// How long a member waits for a leader, milliseconds; at least five heartbeats.
    #[arg(long, env = "ETCD_ELECTION_TIMEOUT", value_name = "MS", default_value_t = 1000,
          value_parser = clap::value_parser!(u64).range(5..=ELECTION_TIMEOUT_MS_MAX))]
    election_timeout: u64,

    /// Most operations in one transaction.
    #[arg(long, env = "ETCD_MAX_TXN_OPS", value_name = "COUNT", default_value_t = 128,
          value_parser = RangedU64ValueParser::<usize>::new().range(1..=TXN_OPS_MAX))]
    max_txn_ops: usize,

    /// Largest request, bytes.
    #[arg(long, env = "ETCD_MAX_REQUEST_BYTES", value_name = "BYTES", default_value_t = 1_572_864,
          value_parser = RangedU64ValueParser::<usize>::new().range(1024..=REQUEST_BYTES_MAX as u64))]
    max_request_bytes: usize,

    /// Applied entries after which old log entries are removed; a member that still needs them gets a snapshot.
    #[arg(long, env = "ETCD_SNAPSHOT_COUNT", value_name = "COUNT", default_value_t = SNAPSHOT_COUNT,
          value_parser = clap::value_parser!(u64).range(1..=SNAPSHOT_COUNT_MAX))]
    snapshot_count: u64,

    /// Most bytes of keys and values, including old versions; beyond it, writes are refused. 0 for 2 GiB, below 0 for
    /// no limit.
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
    clients: ClientArgs,

    #[command(flatten)]
    http: HttpArgs,

    #[command(flatten)]
    comparisons: ComparisonArgs,

    #[command(flatten)]
    tls: tls::TlsArgs,

    /// When the permission for a watch is checked: at every auth change, which ends watches that are no longer allowed,
    /// or only when it is created, as in etcd.
    #[arg(long, env = "ETCD_WATCH_AUTH", default_value = "changes")]
    watch_auth: WatchAuth,

    /// How often an idle watch gets a progress notification, if it asked for them; a number alone is in milliseconds.
    #[arg(long, env = "ETCD_WATCH_PROGRESS_NOTIFY_INTERVAL", value_name = "TIME", default_value = "10m",
          value_parser = progress_interval)]
    watch_progress_notify_interval: Duration,

    /// Act as this earlier version, such as 0.1, so that the cluster version does not rise and members of that version can
    /// join.
    #[arg(long, env = "ETCD_EMULATED_VERSION", value_name = "VERSION", value_parser = emulated)]
    emulated_version: Option<Version>,

    #[command(flatten)]
    observation: ObservationArgs,

    #[command(flatten)]
    log: LogArgs,
}

/// What has done its work when the other flags are read.
#[derive(clap::Args, Debug)]
struct ReadBefore {
    /// Configuration file in etcd's format (YAML); replaces all flags and variables.
    #[arg(long, env = "ETCD_CONFIG_FILE", value_name = "FILE")]
    config_file: Option<PathBuf>,

    /// Features by their names, as `InitialCorruptCheck=true`, comma-separated.
    #[arg(long, env = "ETCD_FEATURE_GATES", value_name = "FEATURES")]
    feature_gates: Option<String>,
}

/// Whether the cluster is being created.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum ClusterState {
    /// Start a new cluster, or restart one of its members.
    New,
    /// The member joins others that run already.
    Existing,
}

/// When the right to a watch is decided.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum WatchAuth {
    /// At every change of auth.
    Changes,
    /// When it is created.
    Create,
}

/// What the server needs, validated.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Settings {
    /// How the member runs.
    pub(crate) config: Config,
    pub(crate) extras: Extras,
    /// Which tokens logins get.
    pub(crate) auth_token: AuthToken,
    /// Certificates for clients and for other members, where URLs ask for them.
    pub(crate) tls: [Option<Certificates>; 2],
    /// Revocation lists for clients and for other members.
    pub(crate) revoked: [Option<PathBuf>; 2],
    /// Whether the other members are reached over TLS.
    pub(crate) reaches_secured: bool,
    /// What is spoken with both.
    pub(crate) tls_rules: TlsRules,
    /// Where its data lies.
    pub(crate) data_dir: PathBuf,
    /// What is logged, and where.
    pub(crate) log: Log,
    /// Flags that promise encryption where nothing is encrypted.
    pub(crate) unused: Vec<&'static str>,
}

impl Args {
    /// What the server needs, from what was typed. `cpus` is how many passwords may be hashed at a time.
    ///
    /// # Errors
    /// [`ArgsError`] names the first flag that does not fit.
    pub(crate) fn settings(self, cpus: usize) -> Result<Settings, ArgsError> {
        let name = self.cluster.name()?.to_owned();
        let (election, heartbeat) = (self.election_timeout, self.heartbeat_interval);
        if election < 5 * heartbeat {
            let reason =
                format!("must be at least five times --heartbeat-interval, {heartbeat} ms");
            return Err(ArgsError::new("election-timeout", election, reason));
        }
        let ttl = self.auth_token_ttl;
        if ttl * 1000 < u64::from(TOKEN_TTL_HEARTBEATS_MIN) * heartbeat {
            let reason = format!("must be at least ten times --heartbeat-interval, {heartbeat} ms");
            return Err(ArgsError::new("auth-token-ttl", ttl, reason));
        }
        let members = self.cluster.members()?;
        let places = self.listen.places(&self.cluster, &self.tls)?;
        let [clients, peers] = &places.tls;
        let unused = self.tls.unused(clients.is_some(), peers.is_some());
        let secured = clients.is_some();
        // Where it joins, only the cluster knows them.
        let (cluster_id, member_id) = match self.initial_cluster_state {
            ClusterState::New => self.cluster.ids(&members),
            ClusterState::Existing => (0, 0),
        };
        let (listen_client, listen_client_plain) = places.clients;
        let (listen_peer, listen_peer_plain) = places.peers;
        let config = Config {
            joins: self.joins(),
            cluster_id,
            name,
            advertise_client: places.advertised,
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
            watch: WatchRules {
                rechecks: matches!(self.watch_auth, WatchAuth::Changes),
                progress: self.watch_progress_notify_interval,
            },
            max_txn_ops: self.max_txn_ops,
            max_request_bytes: self.max_request_bytes,
            snapshot_count: self.snapshot_count,
            quota_bytes: match self.quota_backend_bytes {
                0 => QUOTA_BYTES,
                bytes => u64::try_from(bytes).unwrap_or(u64::MAX),
            },
            snapshot_part_bytes: SNAPSHOT_PART_BYTES,
            comparisons: self.comparisons.comparisons(),
        };
        let mut extras = self.extras()?;
        extras.http = self.http.rules(secured)?;
        extras.listen_client_plain = listen_client_plain;
        extras.listen_peer_plain = listen_peer_plain;
        Ok(Settings {
            config,
            extras,
            auth_token: self.auth_token,
            tls: places.tls,
            revoked: self.tls.revoked(),
            reaches_secured: places.reaches_secured,
            tls_rules: self.tls.rules()?,
            data_dir: self.cluster.data_dir(),
            log: self.log.log(),
            unused,
        })
    }

    /// What goes beyond the [`Config`], but for places to listen at.
    fn extras(&self) -> Result<Extras, ArgsError> {
        let mut extras = Extras::default();
        extras.clients = self.clients.rules();
        extras.retention = self.compaction.retention()?;
        self.observation.add_to(&mut extras);
        extras.age.version = self.emulated_version.unwrap_or(Version::CURRENT);
        Ok(extras)
    }

    fn joins(&self) -> bool {
        self.initial_cluster_state == ClusterState::Existing
    }
}

fn emulated(text: &str) -> Result<Version, String> {
    let version: Version = text
        .parse()
        .map_err(|error: NotAVersion| error.to_string())?;
    if (Version::OLDEST..=Version::CURRENT).contains(&version) {
        return Ok(version);
    }
    let (oldest, own) = (Version::OLDEST, Version::CURRENT);
    Err(format!("must be {oldest} to {own}"))
}

fn progress_interval(text: &str) -> Result<Duration, String> {
    let millis = text.parse().map(Duration::from_millis);
    let interval = millis.or_else(|_| duration(text))?;
    if (PROGRESS_MIN..=PROGRESS_MAX).contains(&interval) {
        Ok(interval)
    } else {
        Err("must be 100ms to 24h".to_owned())
    }
}

#[cfg(test)]
mod tests;

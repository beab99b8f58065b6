//! Test plans. A plan describes everything about a run except its seed: the cluster, the set-up, the clients' steps,
//! faults, injected delays, a planted bug, and the minimum activity that the run must show. Scenario files, the fuzzer
//! and the minimiser all produce plans. The build, the plan and the seed determine a run completely.
//!
//! Parsing rejects unknown fields and reports their line. [`Plan::check`] rejects values that cannot be run. This
//! module does not run plans.

mod accounts;
mod all_steps;
mod audit;
mod bug_entries;
mod check;
mod cost;
mod etcd;
mod expected_bug;
mod extra_check;
mod fault;
mod fault_targets;
mod greedy;
mod hold;
mod jwt;
mod keys;
mod member_selector;
mod mirror;
mod order;
mod race;
mod random_range;
mod read;
pub mod scenarios;
mod seeds;
mod split;
mod staleness;
mod step;
mod suggestions;
mod time_limits;
mod variation;
mod write;

pub use accounts::{DeclaredGrant, DeclaredRoles, DeclaredUsers};
pub use audit::AuditLevel;
pub use bug_entries::{
    BUG_ENTRIES, BugEntry, ShowingScenario, absent_bugs, check_bug_name, select_bugs,
};
pub use check::{MEMBERS_MAX, NAME_BYTES_MAX, PlanError};
pub(crate) use check::{TIME_MS_MAX, TXN_OPS_MAX};
pub use cost::NetworkAndDiskLoadEstimate;
pub use etcd::{EtcdLimit, InjectedStall, Stall};
pub use expected_bug::ExpectedBug;
pub use extra_check::ExtraCheck;
pub use fault::{DiskOperation, Fault, FaultKind, FaultTime, LinkDirection, MessageFaultRates};
pub use greedy::{GreedyClient, GreedyKind, GreedySpec, GreedyToken};
pub use hold::{HeldAt, Hold};
pub use jwt::{
    ExternalJwt, JwtConfig, JwtKeyRotationSchedule, KEY_ROTATIONS_MAX, ProviderTokenFlaw,
};
pub use member_selector::{MemberRole, MemberSelector};
pub use mirror::{MirrorFault, MirrorFaultKind, MirrorSide, MirrorSpec, MovingClient};
pub use order::{RaceEvent, RaceOrder};
pub use race::{Dependency, LabelledStep, Race};
pub use random_range::RandomRange;
pub use read::{PlanReadError, read};
pub use staleness::MaxStaleness;
pub(crate) use step::batches;
pub use step::{
    DEFAULT_SESSION, ExpectedOutcome, PlanStep, RelativeRevision, StepOptions, TIMEOUT_MS,
    TokenForgery,
};
pub use variation::{DelayExplorationSettings, RngReseedPoint, RunVariation, ScheduledCrash};
pub use write::text;

use gatehouse::config::{SNAPSHOT_COUNT, SNAPSHOT_PART_BYTES};
use gatehouse_judge::record::{
    ClusterJwtSettings, RecordedCompactionRetention, SimpleTokenSettings,
};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// Version of the plan format that this build reads and writes.
pub const VERSION: u32 = 1;

/// A complete description of a run, except for its seed.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, remote = "Self")]
pub struct Plan {
    /// Version of the plan format. Must equal [`VERSION`].
    pub version: u32,
    /// Short name of the plan, also used in file names. May contain lower-case letters, digits and hyphens.
    pub name: String,
    /// The plan's purpose, shown in reports.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub why: String,
    /// Seeds with which `cargo test` and `gatehouse-sim run` run this plan by default. With the first seed, the plan
    /// must expose each planted bug that the field `shows` lists.
    #[serde(default, skip_serializing_if = "Vec::is_empty", with = "seeds")]
    pub seeds: Vec<u64>,
    /// Changes to the normal run of each seed: injected delays, and switches to other random numbers in the middle of
    /// the run. When such a changed run is saved as a plan, this field lets the plan reproduce it.
    #[serde(default, skip_serializing_if = "RunVariation::is_empty")]
    pub variation: RunVariation,
    /// The steps whose orders and delays the `explore` command tries, and the holds that apply in every run.
    #[serde(default, skip_serializing_if = "DelayExplorationSettings::is_default")]
    pub race: DelayExplorationSettings,
    /// A planted bug (a known bug that the simulator can switch on) to enable when the plan runs. Set in plans that
    /// were saved from a failing run.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bug: Option<String>,
    /// The planted bugs that this plan was written to expose.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub shows: Vec<ExpectedBug>,
    /// Checks that the simulator makes in addition to those of every run.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub checks: Vec<ExtraCheck>,
    /// Virtual time after which the run counts as stuck, in milliseconds.
    #[serde(default = "default_limit_ms", skip_serializing_if = "is_default_limit")]
    pub limit_ms: u64,
    /// Set-up steps, which finish before the clients start. A built-in client runs them in order, and retries each
    /// until it succeeds.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub setup: Vec<PlanStep>,
    /// The users besides `root`. Only a file has them: parsing replaces them by steps at the end of `setup`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub users: Option<DeclaredUsers>,
    /// The roles of those users, which parsing replaces too.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub roles: DeclaredRoles,
    /// The number of members and their configuration.
    #[serde(default)]
    pub cluster: ClusterSpec,
    /// TTL and limits of simple tokens.
    #[serde(default)]
    pub tokens: SimpleTokenConfig,
    /// Latency, loss and bandwidth of the network.
    #[serde(default)]
    pub network: NetworkSpec,
    /// Internal limits of the server that differ from their defaults, by their names in [`gatehouse::tuning::ALL`].
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub tuning: BTreeMap<String, usize>,
    /// Settings of the liveness check, which logs in at the end of the run and verifies that the cluster has recovered.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub liveness: Option<LivenessCheck>,
    /// The minimum activity, such as successful logins, that a run must show for its result to be meaningful.
    #[serde(default)]
    pub expect: RunExpectations,
    /// A mirror between two clusters. A plan with this section has its clients and faults there.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub mirror: Option<MirrorSpec>,
    /// Greedy clients beside an ordinary user. A plan with this section has no other clients, and no faults.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub greedy: Option<GreedySpec>,
    /// The clients, which all run concurrently.
    #[serde(default, rename = "client", skip_serializing_if = "Vec::is_empty")]
    pub clients: Vec<ClientSpec>,
    /// The faults injected while the clients run.
    #[serde(default, rename = "fault", skip_serializing_if = "Vec::is_empty")]
    pub faults: Vec<Fault>,
    /// The delays that the simulator injects at named points in the server (delay windows).
    #[serde(default, rename = "window", skip_serializing_if = "Vec::is_empty")]
    pub windows: Vec<DelayWindow>,
    /// The stalls and crashes inside the members of etcd.
    #[serde(default, rename = "stall", skip_serializing_if = "Vec::is_empty")]
    pub stalls: Vec<Stall>,
    /// The limits of etcd that differ from their defaults.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub etcd: BTreeMap<EtcdLimit, u64>,
}

fn default_limit_ms() -> u64 {
    120_000
}

#[expect(
    clippy::trivially_copy_pass_by_ref,
    reason = "serde passes a reference"
)]
fn is_default_limit(limit_ms: &u64) -> bool {
    *limit_ms == default_limit_ms()
}

/// The size and configuration of a plan's cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct ClusterSpec {
    /// Number of initial members, from 1 to 7. Members are numbered from 1.
    pub members: u64,
    /// Number of spare machines, which are not members at the start. Their numbers follow those of the members. A spare
    /// becomes a member once a `member-add` step has added it and a `join` fault has started it.
    #[serde(skip_serializing_if = "is_zero")]
    pub spares: u64,
    /// Heartbeat interval (one raft tick), in milliseconds.
    pub heartbeat_ms: u64,
    /// Election timeout, in milliseconds. Must be at least five heartbeats.
    pub election_ms: u64,
    /// Duration of each disk sync on all members, in milliseconds. By default, a sync takes 0.5 to 4.5 ms.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub sync_ms: Option<RandomRange>,
    /// CPU time that a member needs to write, compact or defragment one database row, in microseconds. For each member,
    /// one value is picked at random from this range.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub row_us: Option<RandomRange>,
    /// Clock drift of each member in parts per million, in member order. A positive value makes the clock fast. Members
    /// that are not listed have no drift.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub drift_ppm: Vec<i64>,
    /// Version of Gatehouse that each member runs at the start, beginning with member 1. A member without an entry runs
    /// the newest version, and so does every spare machine.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub versions: Vec<String>,
    /// Number of applied log entries after which a member truncates its raft log. A follower that needs truncated
    /// entries gets a snapshot.
    #[serde(skip_serializing_if = "is_default_snapshot_count")]
    pub snapshot_count: u64,
    /// Size of the parts into which a snapshot is split for transfer, in bytes.
    #[serde(skip_serializing_if = "is_default_snapshot_part")]
    pub snapshot_part_bytes: usize,
    /// Time between two corruption checks, in milliseconds. In a corruption check, the leader compares the states of
    /// all members. A value of 0 disables the check.
    #[serde(skip_serializing_if = "is_zero")]
    pub compare_ms: u64,
    /// Whether a member runs a corruption check when it starts. In that check, the member compares its state with the
    /// state of its peers before it serves clients.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub compare_at_start: bool,
    /// Whether all connections use TLS. A client without a token is then authenticated by its certificate's CN.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub tls: bool,
    /// Whether members run without `--client-cert-auth`, so that a client with only a certificate is anonymous.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub ignores_certificate_names: bool,
    /// The amount of key history that automatic compaction retains. `None` disables automatic compaction.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub retention: Option<RecordedCompactionRetention>,
    /// JWT settings. If set, logins return JWTs instead of simple tokens.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub signed_tokens: Option<JwtConfig>,
    /// Level of the audit log that every member writes to its disk. `None` disables the audit log.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub audit: Option<AuditLevel>,
    /// Whether the member that receives a v2 request checks its permission, as with `--v2-auth=receiver`.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub v2_checked_by_receiver: bool,
    /// The members' `--max-staleness`. `None` leaves the server's default.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub max_staleness_ms: Option<MaxStaleness>,
    /// The members' `--quota-backend-bytes`. `None` means no quota.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub quota_bytes: Option<u64>,
}

#[expect(
    clippy::trivially_copy_pass_by_ref,
    reason = "serde passes a reference"
)]
fn is_default_snapshot_count(count: &u64) -> bool {
    *count == SNAPSHOT_COUNT
}

#[expect(
    clippy::trivially_copy_pass_by_ref,
    reason = "serde passes a reference"
)]
fn is_default_snapshot_part(bytes: &usize) -> bool {
    *bytes == SNAPSHOT_PART_BYTES
}

impl ClusterSpec {
    /// Returns the bound on the staleness of all calls, if the plan sets one.
    pub fn staleness_bound_ms(&self) -> Option<u64> {
        self.max_staleness_ms?.bound_ms()
    }
}

impl Default for ClusterSpec {
    fn default() -> ClusterSpec {
        ClusterSpec {
            members: 3,
            spares: 0,
            heartbeat_ms: 100,
            election_ms: 1_000,
            sync_ms: None,
            row_us: None,
            drift_ppm: Vec::new(),
            versions: Vec::new(),
            snapshot_count: SNAPSHOT_COUNT,
            snapshot_part_bytes: SNAPSHOT_PART_BYTES,
            compare_ms: 0,
            compare_at_start: false,
            tls: false,
            ignores_certificate_names: false,
            retention: None,
            signed_tokens: None,
            audit: None,
            v2_checked_by_receiver: false,
            max_staleness_ms: None,
            quota_bytes: None,
        }
    }
}

/// TTL and limits of simple tokens. All members use the same values.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct SimpleTokenConfig {
    /// Time for which a token stays valid after its last use, in milliseconds. Each member measures this time on its
    /// own clock.
    pub ttl_ms: u64,
    /// Maximum number of simple tokens that one user can hold at a time.
    pub per_user_max: u64,
    /// Maximum number of simple tokens that all users together can hold at a time.
    pub total_max: u64,
}

impl Default for SimpleTokenConfig {
    fn default() -> SimpleTokenConfig {
        let SimpleTokenSettings {
            ttl_ms,
            per_user_max,
            total_max,
            drift_ppm: _,
        } = SimpleTokenSettings::default();
        SimpleTokenConfig {
            ttl_ms,
            per_user_max,
            total_max,
        }
    }
}

/// The simulated network, both between members and between members and clients.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct NetworkSpec {
    /// One-way latency of a message, in milliseconds.
    pub latency_ms: RandomRange,
    /// Fraction of network messages that are lost, from 0 to 0.5. On a connection, a lost message still arrives, but
    /// late, as it would after a TCP retransmission.
    pub loss: f64,
    /// Bandwidth from each member to each other member, in kbit/s. The default is unlimited.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub bandwidth_kbit: Option<u64>,
}

impl Default for NetworkSpec {
    fn default() -> NetworkSpec {
        NetworkSpec {
            latency_ms: RandomRange { low: 1, high: 10 },
            loss: 0.0,
            bandwidth_kbit: None,
        }
    }
}

/// Settings of the liveness check: the user that the check logs in as, and the key that it writes. The check runs after
/// all faults have ended. It logs in and writes through every member, to verify that the cluster has recovered.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct LivenessCheck {
    /// The user that the liveness check logs in as. The user must have the role `root`, because the check also calls
    /// HashKV on the members.
    pub user: String,
    /// The password that the user has at the end of the plan. It is written as a placeholder such as `root-1`, not as
    /// the actual password.
    pub password: String,
    /// The key that the liveness check writes.
    #[serde(default = "default_liveness_key")]
    pub key: String,
}

fn default_liveness_key() -> String {
    "liveness".to_owned()
}

/// A client in a plan. It runs its steps in order, one call at a time, unless a step sets `in_flight` or
/// `concurrent`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ClientSpec {
    /// The client's name in histories and reports.
    pub name: String,
    /// The user as whom the client logs in, at the end of the set-up.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub user: Option<String>,
    /// The common name (CN) in the client's TLS certificate. It is used only if the cluster uses TLS. By default, the
    /// client has a certificate that names no user.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub certificate: Option<String>,
    /// The member or members to which the client sends its calls.
    #[serde(default)]
    pub member: MemberSelector,
    /// Whether the client retries failed calls, as etcd's documentation advises. Each retry is a separate call in the
    /// history. The client retries in these cases:
    ///
    /// - If a member is unavailable, the client retries a read or a login on another member.
    /// - If a call was certainly not executed, the client sends it again.
    /// - If the server rejects the token of a call, the client logs in again and then repeats the call.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub retry: bool,
    /// Number of identical clients to run. The default is 1. The copies are named `name-1`, `name-2` and so on, and
    /// each has its own random number generator.
    ///
    /// If this field is set, the client's steps cannot have a `label`, the name by which other steps wait for a step.
    /// They can still wait for the steps of other clients.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub copies: Option<u64>,
    /// The client's steps, in order.
    pub steps: Vec<PlanStep>,
}

impl ClusterSpec {
    /// Returns the number of initial members plus the number of spare machines, which can join later.
    pub fn machines(&self) -> u64 {
        self.members.saturating_add(self.spares)
    }
}

impl Plan {
    /// Returns the total number of calls that the clients make. Repeated steps and copies of clients are counted;
    /// retries are not.
    pub fn calls(&self) -> u64 {
        self.clients
            .iter()
            .map(ClientSpec::calls)
            .fold(0, u64::saturating_add)
    }

    /// Whether the plan has a window that preempts calls, whose points are then among its delay points.
    pub fn lists_preemption(&self) -> bool {
        (self.windows.iter()).any(|it| it.name == DelayWindow::PREEMPTION)
    }

    /// Returns the JWT settings that the checker needs, or `None` if the plan uses simple tokens.
    pub fn signed_rules(&self) -> Option<ClusterJwtSettings> {
        let signed = self.cluster.signed_tokens.as_ref();
        signed.map(JwtConfig::rules)
    }

    /// Returns the simple-token settings that the checker needs, including the largest clock drift in the plan.
    pub fn token_rules(&self) -> SimpleTokenSettings {
        let fault_drifts = self.faults.iter().filter_map(|fault| match &fault.kind {
            FaultKind::ClockDrift { ppm, .. } => Some(ppm),
            _ => None,
        });
        let drifts = self.cluster.drift_ppm.iter().chain(fault_drifts);
        SimpleTokenSettings {
            ttl_ms: self.tokens.ttl_ms,
            per_user_max: self.tokens.per_user_max,
            total_max: self.tokens.total_max,
            drift_ppm: drifts.map(|drift| drift.unsigned_abs()).max().unwrap_or(0),
        }
    }
}

impl ClientSpec {
    /// Returns the number of calls that all copies of the client make, counting repetitions.
    fn calls(&self) -> u64 {
        let once = self.steps.iter().map(PlanStep::calls);
        let once = once.fold(0, u64::saturating_add);
        once.saturating_mul(self.copies.unwrap_or(1))
    }

    /// Returns the names under which the client runs: its own name, or one name per copy.
    pub fn names(&self) -> Vec<String> {
        match self.copies {
            None => vec![self.name.clone()],
            Some(copies) => (1..=copies)
                .map(|copy| format!("{}-{copy}", self.name))
                .collect(),
        }
    }

    /// Returns whether `name` is the name of this client. A client that sets `copies` runs as several instances, named
    /// like `alice-1` and `alice-2`. In that case, returns whether `name` is the name of one of the instances.
    pub fn is_called(&self, name: &str) -> bool {
        let name = gatehouse_judge::calls::planned_name(name);
        match self.copies {
            None => self.name == name,
            Some(copies) => name
                .strip_prefix(self.name.as_str())
                .and_then(|rest| rest.strip_prefix('-'))
                .and_then(|copy| copy.parse().ok())
                .is_some_and(|copy: u64| (1..=copies).contains(&copy)),
        }
    }
}

/// A delay that the simulator injects at a named point in the server's code, so that other events can overtake the
/// server's next step. Delays are injected during the setup and while the clients are running.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct DelayWindow {
    /// Name of the point in the server's code at which to inject the delay. It must be one of [`DelayWindow::names`].
    pub name: String,
    /// The member on which to inject the delay. By default, the delay is injected on all members.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub member: Option<u64>,
    /// Range from which the length of the delay is picked, in milliseconds.
    pub ms: RandomRange,
    /// Probability that the delay is injected each time that the server reaches the named point, from 0 to 1.
    #[serde(default = "always", skip_serializing_if = "is_always")]
    pub chance: f64,
}

impl DelayWindow {
    /// Name of the window that preempts a call at each read of shared state.
    pub const PREEMPTION: &str = "shared-read-to-next";

    /// Returns the names of all windows: those of the server's delay points, and [`DelayWindow::PREEMPTION`].
    pub fn names() -> impl Iterator<Item = &'static str> {
        let points = gatehouse::window::ServerDelayPoint::ALL.map(|point| point.name());
        points.into_iter().chain([DelayWindow::PREEMPTION])
    }
}

fn always() -> f64 {
    1.0
}

#[expect(
    clippy::trivially_copy_pass_by_ref,
    reason = "serde passes a reference"
)]
fn is_always(chance: &f64) -> bool {
    *chance >= 1.0
}

/// The minimum activity that a run must show, such as a number of successful logins. A run with less activity proves
/// nothing, so its verdict is `undecided`.
///
/// One field is a maximum instead: `max_gap_ms` limits how long a client may wait. The flag `--general`, which turns
/// off scenario-specific expectations, disables that limit.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct RunExpectations {
    /// Minimum number of successful logins.
    #[serde(skip_serializing_if = "is_zero")]
    pub logins_ok: u64,
    /// Minimum number of logins rejected for wrong credentials.
    #[serde(skip_serializing_if = "is_zero")]
    pub logins_refused: u64,
    /// Minimum number of key-value calls that must succeed.
    #[serde(skip_serializing_if = "is_zero")]
    pub allowed: u64,
    /// Minimum number of calls rejected for lack of permission.
    #[serde(skip_serializing_if = "is_zero")]
    pub denied: u64,
    /// Minimum number of times that the run must reach each named point in the code. A name refers to one of these:
    ///
    /// - a delay window (a place in the server's code where the simulator can inject a delay);
    /// - a coverage point (a rare situation that the simulator counts).
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub marks: BTreeMap<String, u64>,
    /// Maximum time that a retrying client may have to wait for a definite response, in milliseconds. A definite
    /// response is a success or a `PermissionDenied` error.
    ///
    /// The time is measured from the first attempt at a call, across all failed attempts, to the next definite
    /// response. The pause before the client's next call is not counted.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub max_gap_ms: Option<u64>,
    /// Whether steps without an `expect` need neither succeed nor reach a window. This suits plans whose steps nobody
    /// chose: random ones, and shrunk ones, which may have lost what a step depends on.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub failing_steps: bool,
}

#[expect(
    clippy::trivially_copy_pass_by_ref,
    reason = "serde passes a reference"
)]
fn is_zero(count: &u64) -> bool {
    *count == 0
}

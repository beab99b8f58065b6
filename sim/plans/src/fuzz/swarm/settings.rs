//! Draws the settings and the set-up of a plan, and the kinds of calls, races and faults that it has.

use super::kinds::{CallKind, Episode, Rival, Topic};
use super::model::ROOT;
use crate::fuzz::choices::WeightedChoices;
use crate::fuzz::config;
use crate::fuzz::faults::schedule::{self, GeneratedFaultKind};
use crate::fuzz::initial_state::{InitialKeysAndPermissions, KEYS};
use crate::fuzz::profile::FuzzProfile;
use crate::fuzz::steps::LEADER;
use crate::fuzz::target::{Feature, Target};
use crate::fuzz::topics::jwt;
use crate::plan::{ClusterSpec, DelayWindow, EtcdLimit, MEMBERS_MAX, Plan, PlanStep, RandomRange};
use crate::rng::Rng;
use gatehouse_judge::operations::is_auth_change;
use gatehouse_judge::record::Op;

/// Longest pause, fault or stall, in milliseconds. It outlasts a request's timeout, which is 5 s and two election timeouts.
const DURATION_MS_MAX: u64 = 16_383;

/// Like [`DURATION_MS_MAX`], for a target on which time is real.
const REAL_DURATION_MS_MAX: u64 = 63;

/// Sizes of the cluster with their weights. A call to a single member costs a tenth of the CPU time of a replicated one.
const MEMBERS: [(u64, u64); 5] = [(24, 1), (11, 2), (14, 3), (1, 4), (1, 5)];

/// The choices that hold for a whole plan.
pub(super) struct Mix {
    pub(super) topics: Vec<Topic>,
    pub(super) kinds: Vec<(u64, CallKind)>,
    pub(super) episodes: WeightedChoices<Episode>,
    pub(super) rivals: WeightedChoices<Rival>,
    pub(super) faults: Vec<(u64, GeneratedFaultKind)>,
    pub(super) keys: Vec<&'static str>,
    /// Number of calls after which no episode begins.
    pub(super) calls: u64,
    /// Time after which no episode begins.
    pub(super) duration_ms: u64,
    /// Longest fault, stall, watch or wait for an expiry.
    pub(super) longest_ms: u64,
    /// Longest pause before the end.
    pub(super) idle_ms: u64,
    /// Longest pause between two episodes, plus one.
    pub(super) pause_ms: u64,
    /// Shortest and longest time by which watches outlast the other calls.
    pub(super) linger_ms: (u64, u64),
    pub(super) value_bytes: u64,
    pub(super) quota_bytes: Option<u64>,
    /// Share of the races that have a stall.
    pub(super) stall_share: f64,
    /// Share of the episodes that end with a restart.
    pub(super) restart_share: f64,
    /// Share of the puts that have a lease.
    pub(super) lease_share: f64,
    /// Share of the calls that are meant to be denied.
    pub(super) denied_share: f64,
    /// Share of the calls that are sent several times.
    pub(super) batch_share: f64,
    /// Share of the calls in which one number is extreme.
    pub(super) extreme_share: f64,
    /// Highest number of copies of a read in a race.
    pub(super) copies: u64,
    /// Whether a token is used before every member can have heard of its login.
    pub(super) is_eager: bool,
    /// Whether the plan may force a new cluster. It then loses no other data.
    pub(super) forces: bool,
    /// Whether a race may switch auth on or off.
    pub(super) toggles_auth: bool,
}

/// Fills in the settings and the set-up of `plan`.
pub(super) fn draw(target: Target, profile: FuzzProfile, plan: &mut Plan, rng: &mut Rng) -> Mix {
    let is_simulated = target.has(Feature::Simulation);
    let is_about_auth = matches!(profile, FuzzProfile::Auth | FuzzProfile::Jwt) || !is_simulated;
    let has_users = is_about_auth || rng.chance(target.users_share());
    let topics = topics(has_users, is_about_auth, rng);
    let members = WeightedChoices::all_of(&MEMBERS).choose(rng);
    let longest_ms = match rng.logarithmic(128, DURATION_MS_MAX) {
        _ if !is_simulated => REAL_DURATION_MS_MAX,
        // An idle cluster costs CPU time only if its members exchange heartbeats.
        ms if members > 1 => ms.min(rng.logarithmic(512, DURATION_MS_MAX)),
        ms => ms,
    };
    let has_quota = is_simulated && topics.contains(&Topic::Store) && rng.chance(0.1);
    if is_simulated {
        cluster(profile, plan, (members, longest_ms), rng);
    }
    plan.cluster.spares = u64::from(topics.contains(&Topic::Members) && !has_quota)
        * 3.min(MEMBERS_MAX - plan.cluster.members);
    let toggles_auth = has_users && rng.chance(0.25);
    set_up(plan, (has_users, toggles_auth), is_simulated, rng);
    if is_simulated
        && (profile == FuzzProfile::Jwt || !is_about_auth && has_users && rng.chance(0.3))
    {
        plan.cluster.signed_tokens = Some(jwt::config(profile, &plan.cluster, rng));
    }
    // The cluster would stay unwritable if a fault kept the operator from freeing the space.
    let is_calm = !is_simulated || has_quota || rng.chance(calm_share(profile));
    let kinds_of_faults = schedule::fault_kinds(profile, target);
    let faults = faults(kinds_of_faults, &plan.cluster, is_calm, rng);
    // The checker cannot follow locks into a new cluster, and the profile `jwt` adds some later.
    let has_locks = topics.contains(&Topic::Locks) || profile == FuzzProfile::Jwt;
    let forces = !is_calm && !has_locks && plan.cluster.spares > 0 && rng.chance(0.4);
    let has_stalls = target.has(Feature::Stalls) && !is_calm && rng.chance(0.85);
    let mut keys = Vec::from(KEYS);
    keys.retain(|key| *key == KEYS[0] || rng.chance(0.6));
    Mix {
        kinds: kinds(&topics, has_users, rng),
        episodes: episodes(plan, (target, !faults.is_empty()), (has_quota, forces), rng),
        rivals: rivals(
            plan,
            if has_users {
                target.revocation_weight()
            } else {
                0
            },
            (!faults.is_empty(), has_stalls, is_calm),
            rng,
        ),
        faults,
        keys,
        calls: rng.logarithmic(32, 127) * calls_factor(target, members) / 3,
        duration_ms: 2 * longest_ms + if is_simulated { 4_000 } else { 8_000 },
        longest_ms,
        idle_ms: if is_simulated && members == 1 {
            DURATION_MS_MAX / 2
        } else {
            longest_ms
        },
        pause_ms: rng.logarithmic(1, longest_ms / 8),
        linger_ms: linger_ms(target, is_calm, longest_ms),
        value_bytes: rng.logarithmic(1, 1 << 16).min(rng.logarithmic(1, 1 << 16)),
        quota_bytes: has_quota.then(|| quota(target, plan, rng)),
        stall_share: f64::from(has_stalls) * rng.one_of(&[0.5, 1.0]),
        restart_share: f64::from(!is_calm) * rng.one_of(&[0.0, 0.0, 0.0, 0.3]),
        lease_share: f64::from(topics.contains(&Topic::Leases)) * rng.one_of(&[0.3, 0.7]),
        denied_share: rng.one_of(&[0.05, 0.3, 0.6]),
        batch_share: rng.one_of(&[0.0, 0.0, 0.05, 0.3]),
        extreme_share: match is_simulated {
            true => rng.one_of(&[0.0, 0.02, 0.02, 0.15]),
            false => 0.0,
        },
        copies: copies(target, plan, has_stalls),
        is_eager: rng.chance(if target == Target::Etcd { 0.15 } else { 0.6 }),
        forces,
        toggles_auth,
        topics,
    }
}

/// Returns the relative number of calls. They take little time beside the set-up and clean-up of a real cluster, and
/// beside the start and the idle time of etcd.
fn calls_factor(target: Target, members: u64) -> u64 {
    match (target, members) {
        (Target::Cluster(_), _) => 6,
        (Target::Etcd, _) => 5,
        (Target::Gatehouse, 1) => 3,
        (Target::Gatehouse, _) => 2,
    }
}

fn linger_ms(target: Target, is_calm: bool, longest_ms: u64) -> (u64, u64) {
    match target {
        // Only such a long watch shows that a response of etcd is overdue.
        Target::Etcd if is_calm => (2_500, 4_095),
        Target::Gatehouse if is_calm => (1, 4_095),
        _ => (1, longest_ms.max(256)),
    }
}

fn copies(target: Target, plan: &Plan, has_stalls: bool) -> u64 {
    let preempts = |window: &DelayWindow| window.name == DelayWindow::PREEMPTION;
    match target {
        Target::Gatehouse if plan.windows.iter().any(preempts) => 7,
        _ if has_stalls => 3,
        _ => 1,
    }
}

/// Returns the share of the plans without faults and stalls. Only these plans show every late or missing response.
fn calm_share(profile: FuzzProfile) -> f64 {
    match profile {
        FuzzProfile::Disk => 0.0,
        FuzzProfile::Auth | FuzzProfile::Jwt => 0.4,
        _ => 0.27,
    }
}

/// Returns a random part of `kinds`, without those that the cluster is too small for.
fn faults(
    mut kinds: Vec<(u64, GeneratedFaultKind)>,
    cluster: &ClusterSpec,
    is_calm: bool,
    rng: &mut Rng,
) -> Vec<(u64, GeneratedFaultKind)> {
    let share = rng.one_of(&[0.15, 0.3, 0.6]);
    let can_lose_member = cluster.members > 2 && cluster.spares == 0;
    kinds.retain(|(_, kind)| {
        let is_common = *kind == GeneratedFaultKind::Kill || kind.loses_data();
        !is_calm
            && (can_lose_member || !kind.loses_data())
            && (cluster.members > 1 || !kind.needs_peers())
            && rng.chance(if is_common { 0.7 } else { share })
    });
    kinds
}

fn topics(has_users: bool, is_about_auth: bool, rng: &mut Rng) -> Vec<Topic> {
    let mut topics = Vec::from(Topic::ALL);
    let share = rng.one_of(&[0.2, 0.4, 0.7]);
    topics.retain(|topic| match topic {
        Topic::Keys => true,
        Topic::Users => has_users && rng.chance(if is_about_auth { 0.8 } else { share }),
        Topic::Locks => rng.chance(share / 2.0),
        _ => rng.chance(share),
    });
    topics
}

fn kinds(topics: &[Topic], has_users: bool, rng: &mut Rng) -> Vec<(u64, CallKind)> {
    let keys_weight = rng.one_of(&[1, 1, 2, 4]);
    let kinds = CallKind::all().filter_map(|(weight, kind)| {
        let own = kind.topics()[0];
        let is_possible = topics.contains(&own) && (has_users || own != Topic::Users);
        let factor = if own == Topic::Keys { keys_weight } else { 3 };
        let share = if kind == CallKind::WideTxn { 0.4 } else { 0.75 };
        (is_possible && (kind == CallKind::Put || rng.chance(share)))
            .then(|| (weight * factor * rng.logarithmic(1, 3), kind))
    });
    kinds.collect()
}

fn episodes(
    plan: &Plan,
    (target, has_faults): (Target, bool),
    (has_quota, forces): (bool, bool),
    rng: &mut Rng,
) -> WeightedChoices<Episode> {
    let mut some = |weight: u64| weight * rng.one_of(&[0, 1, 1, 3]);
    let is_replicated = plan.cluster.members > 2;
    // Races are hard to aim in real time.
    let is_simulated = target.has(Feature::Simulation);
    let sequences = if is_simulated { 5 } else { 60 };
    let membership = plan.cluster.spares * target.membership_weight();
    WeightedChoices::all_of(&[
        (sequences + some(5), Episode::Sequence),
        (12 + some(8), Episode::Race),
        (some(3), Episode::Background),
        (some(u64::from(has_faults)), Episode::Fault),
        (
            some(5 * u64::from(has_faults && is_replicated)),
            Episode::Outage,
        ),
        (some(membership), Episode::Membership),
        (some(u64::from(has_faults)), Episode::RollingRestart),
        (4 * u64::from(forces), Episode::ForcedNewCluster),
        (20 * u64::from(has_quota), Episode::FullStore),
    ])
}

fn rivals(
    plan: &Plan,
    revocation_weight: u64,
    (has_faults, has_stalls, is_calm): (bool, bool, bool),
    rng: &mut Rng,
) -> WeightedChoices<Rival> {
    let mut some = |weight: u64| weight * rng.one_of(&[0, 1, 1, 3]);
    let access = revocation_weight + some(revocation_weight);
    let has_elections = plan.cluster.members > 1 && !is_calm;
    WeightedChoices::all_of(&[
        (6 + some(4), Rival::Call),
        (
            (10 + some(8)) * u64::from(has_stalls && has_elections),
            Rival::Lag,
        ),
        (access, Rival::Revocation),
        ((3 + some(3)) * u64::from(has_faults), Rival::Fault),
        (some(3) * u64::from(has_elections), Rival::LeaderChange),
        (some(2), Rival::Expiry),
        (some(2) + 3 * u64::from(has_stalls), Rival::Cancellation),
    ])
}

fn cluster(
    profile: FuzzProfile,
    plan: &mut Plan,
    (members, longest_ms): (u64, u64),
    rng: &mut Rng,
) {
    plan.cluster = config::cluster(profile, rng);
    let cluster = &mut plan.cluster;
    cluster.members = members;
    cluster
        .drift_ppm
        .truncate(usize::try_from(members).unwrap_or(0));
    // Heartbeats take most of the CPU time of a long plan.
    cluster.heartbeat_ms = rng.logarithmic(32, 127).max(longest_ms / 32);
    cluster.election_ms = cluster.heartbeat_ms * rng.one_of(&[5, 6, 6, 10]);
    config::add_corruption_checks(profile, cluster, rng);
    config::add_auto_compaction(cluster, rng);
    let high = rng
        .logarithmic(2, cluster.election_ms / 16)
        .min(rng.logarithmic(4, 63));
    plan.network.latency_ms = RandomRange {
        low: rng.one_of(&[1, 1, high / 2, high]),
        high,
    };
    plan.network.loss = rng.one_of(&[0.01, 0.05]) * f64::from(rng.chance(0.1));
    plan.tokens = config::tokens(profile, rng);
    plan.tokens.ttl_ms = plan.tokens.ttl_ms.max(10 * cluster.heartbeat_ms);
    plan.windows = config::windows(cluster, (4 * high, 32 * high), rng);
    config::add_etcd_limits(plan, rng);
}

fn set_up(
    plan: &mut Plan,
    (has_users, toggles_auth): (bool, bool),
    is_simulated: bool,
    rng: &mut Rng,
) {
    let mut state = InitialKeysAndPermissions::generate(rng);
    state.auth_on = !(toggles_auth && is_simulated && rng.chance(0.5));
    plan.setup = state.setup();
    // The role `root` can be granted without existing, but `etcdctl auth enable` creates it.
    if is_simulated && Rng::named(rng.clone(), "root role").chance(0.3) {
        let role = ROOT.into();
        plan.setup.insert(0, PlanStep::plain(Op::RoleAdd { role }));
    }
    plan.setup
        .retain(|step| has_users || !is_auth_change(&step.op));
    plan.liveness.take_if(|_| !has_users);
    if plan.cluster.members > 1 && is_simulated {
        // Faults and stalls can then be aimed at the leader or away from it.
        let to = rng.between(1, plan.cluster.members);
        let mut step = PlanStep::plain(Op::MoveLeader { to });
        step.when.member = Some(LEADER);
        plan.setup.insert(0, step);
    }
}

/// Sets a quota, and returns it in bytes.
fn quota(target: Target, plan: &mut Plan, rng: &mut Rng) -> u64 {
    let kib = rng.logarithmic(128, 511);
    plan.etcd.remove(&EtcdLimit::RequestBytes);
    match target {
        Target::Etcd => plan.etcd.extend([(EtcdLimit::QuotaKib, kib)]),
        _ => plan.cluster.quota_bytes = Some(kib << 10),
    }
    kib << 10
}

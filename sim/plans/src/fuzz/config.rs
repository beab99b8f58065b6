//! Generates the configuration of a plan: the settings of the cluster, auth tokens and network, and the delays to
//! inject into the server.

use super::profile::FuzzProfile;
use crate::plan::{
    ClusterSpec, DelayWindow, EtcdLimit, NetworkSpec, Plan, RandomRange, SimpleTokenConfig,
};
use crate::rng::Rng;
use gatehouse::window::ServerDelayPoint;
use gatehouse_judge::record::RecordedCompactionRetention;

/// Maximum clock drift in either direction, in parts per million.
const DRIFT_PPM_MAX: u64 = 50_000;

pub(super) fn cluster(profile: FuzzProfile, rng: &mut Rng) -> ClusterSpec {
    let members = match rng.between(1, 20) {
        1 => 1,
        2..=4 => 5,
        _ => 3,
    };
    let (heartbeat_ms, election_ms) = rng.one_of(&[(30, 300), (50, 500), (100, 1_000)]);
    let defaults = ClusterSpec::default();
    let short_log = profile == FuzzProfile::Disk || rng.chance(0.5);
    let drift_ppm = if rng.chance(0.3) {
        (0..members).map(|_| drift(rng)).collect()
    } else {
        Vec::new()
    };
    ClusterSpec {
        members,
        heartbeat_ms,
        election_ms,
        drift_ppm,
        snapshot_count: if short_log {
            rng.logarithmic(1, 15)
        } else {
            defaults.snapshot_count
        },
        snapshot_part_bytes: if short_log {
            usize::try_from(rng.between(100, 3_000))
                .expect("a snapshot part size of at most 3000 bytes fits in usize")
        } else {
            defaults.snapshot_part_bytes
        },
        ..defaults
    }
}

/// Probability that a generated plan enables corruption checks. Only the `default` and `disk` fuzzing profiles enable
/// these checks at all.
const CORRUPTION_CHECK_SHARE: f64 = 0.3;

/// In a random share of the plans, enables corruption checks, in which the members compare their states with each
/// other. The checks must find no difference.
pub(super) fn add_corruption_checks(
    profile: FuzzProfile,
    cluster: &mut ClusterSpec,
    rng: &mut Rng,
) {
    if matches!(profile, FuzzProfile::Default | FuzzProfile::Disk)
        && rng.chance(CORRUPTION_CHECK_SHARE)
    {
        cluster.compare_ms = rng.between(100, 2_000);
        cluster.compare_at_start = rng.chance(0.4);
    }
}

/// Probability that a generated plan enables automatic compaction.
const AUTO_COMPACTION_SHARE: f64 = 0.15;

/// In a random share of the generated plans, enables periodic compaction with a short retention time.
///
/// Revision-based compaction is never enabled. It first compacts after five minutes, and no generated plan runs that
/// long.
pub(super) fn add_auto_compaction(cluster: &mut ClusterSpec, rng: &mut Rng) {
    if rng.chance(AUTO_COMPACTION_SHARE) {
        cluster.retention = Some(RecordedCompactionRetention::TimeMs(rng.between(100, 1_500)));
    }
}

/// Returns a random clock drift, in parts per million.
pub(super) fn drift(rng: &mut Rng) -> i64 {
    let drift = i64::try_from(rng.between(0, 2 * DRIFT_PPM_MAX)).expect("the drift fits in i64");
    drift - i64::try_from(DRIFT_PPM_MAX).expect("the drift fits in i64")
}

pub(super) fn tokens(profile: FuzzProfile, rng: &mut Rng) -> SimpleTokenConfig {
    let defaults = SimpleTokenConfig::default();
    let short_lived = rng.chance(if profile == FuzzProfile::Disk {
        0.1
    } else {
        0.3
    });
    let few = rng.chance(0.15);
    SimpleTokenConfig {
        ttl_ms: if short_lived {
            // The TTL must be at least ten heartbeats, and long enough for a token to stay valid while the hashes of
            // all members are read.
            rng.between(2_000, 6_000)
        } else {
            defaults.ttl_ms
        },
        per_user_max: if few {
            rng.between(1, 3)
        } else {
            defaults.per_user_max
        },
        total_max: defaults.total_max,
    }
}

pub(super) fn network(rng: &mut Rng) -> NetworkSpec {
    let high = rng.one_of(&[5, 10, 10, 30, 80]);
    let loss = rng.one_of(&[0.0, 0.0, 0.0, 0.01, 0.05]);
    NetworkSpec {
        latency_ms: RandomRange { low: 1, high },
        loss,
        bandwidth_kbit: None,
    }
}

/// Each limit of etcd with the probability that a plan sets it, and its range. A plan sets a quota only if it frees the space.
const ETCD_LIMITS: [(EtcdLimit, f64, u64, u64); 8] = [
    (EtcdLimit::CompactionBatch, 0.7, 1, 3),
    (EtcdLimit::BackendBatch, 0.15, 1, 15),
    (EtcdLimit::BackendBatchMs, 0.5, 16, 8_191),
    (EtcdLimit::WatchBuffer, 0.5, 1, 7),
    (EtcdLimit::WatchBatch, 0.25, 1, 7),
    (EtcdLimit::ProgressNotifyMs, 0.5, 100, 1_023),
    // Remaining times are whole seconds, so a shorter interval would make no checkpoint.
    (EtcdLimit::LeaseCheckpointMs, 0.5, 1_024, 4_095),
    (EtcdLimit::RequestBytes, 0.05, 1_024, 65_535),
];

/// Sets a random selection of etcd's limits that `plan` leaves unset.
pub(super) fn add_etcd_limits(plan: &mut Plan, rng: &mut Rng) {
    for (limit, share, low, high) in ETCD_LIMITS {
        if rng.chance(share) {
            plan.etcd.entry(limit).or_insert(
                rng.logarithmic(low, high)
                    .min(rng.logarithmic(low, 2 * high)),
            );
        }
    }
}

/// Limit on the mean delay at one point of preemption, in milliseconds. A call passes up to twenty of them.
const PREEMPTION_MS_MAX: u64 = 10;

/// Selects a random subset of the delay windows (named points in the server where the simulator can inject a delay).
/// Each selected window delays either one member or all members, by up to a time between the two `bounds_ms`.
pub(super) fn windows(
    cluster: &ClusterSpec,
    bounds_ms: (u64, u64),
    rng: &mut Rng,
) -> Vec<DelayWindow> {
    let mut windows = Vec::new();
    for name in DelayWindow::names() {
        let preempts = name == DelayWindow::PREEMPTION;
        // Only the workload of `topics::look_alikes` allows for slow backups.
        if name == ServerDelayPoint::BackupChunkToNext.name()
            || rng.chance(if preempts { 0.5 } else { 0.65 })
        {
            continue;
        }
        let high = rng.logarithmic(bounds_ms.0, bounds_ms.1);
        let member = rng.chance(0.4);
        let member = member.then(|| rng.between(1, cluster.members));
        let mut percent = rng.one_of(&[20, 50, 100]);
        if preempts {
            percent = (200 * PREEMPTION_MS_MAX / high).min(rng.one_of(&[10, 30]));
        }
        windows.push(DelayWindow {
            name: name.to_owned(),
            member,
            ms: RandomRange { low: 0, high },
            chance: f64::from(u8::try_from(percent).unwrap_or(100)) / 100.0,
        });
    }
    windows
}

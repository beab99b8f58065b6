//! Generates the configuration of a plan: the settings of the cluster, auth tokens and network, and the delays to
//! inject into the server.

use super::profile::FuzzProfile;
use crate::plan::{
    ClientSpec, ClusterSpec, DelayWindow, NetworkSpec, RandomRange, SimpleTokenConfig,
};
use crate::rng::Rng;
use gatehouse::window;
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
    let short_log = profile == FuzzProfile::Disk || rng.chance(0.4);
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
            rng.between(3, 30)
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

/// Probability that a generated plan is made long, by letting every client repeat its steps several times.
const LONG_PLAN_SHARE: f64 = 0.04;

/// In a random share of the plans, makes every client run its list of steps several times. Each repetition then starts
/// from the cluster state that the previous repetition left.
pub(super) fn repeat_steps(clients: &mut [ClientSpec], rng: &mut Rng) {
    if !rng.chance(LONG_PLAN_SHARE) {
        return;
    }
    let times = rng.between(2, 6);
    for client in clients {
        let mut repeated = client.steps.clone();
        for step in &mut repeated {
            // Labels must be unique.
            step.when.label = None;
        }
        for _ in 0..times {
            client.steps.extend(repeated.iter().cloned());
        }
    }
}

/// Selects a random subset of the delay windows (named points in the server where the simulator can inject a delay).
/// Each selected window delays either one member or all members.
pub(super) fn windows(cluster: &ClusterSpec, rng: &mut Rng) -> Vec<DelayWindow> {
    let mut windows = Vec::new();
    for window in window::ServerDelayPoint::ALL {
        // Only the workload of `topics::running_backups` allows for slow backups.
        if window == window::ServerDelayPoint::BackupChunkToNext || rng.chance(0.75) {
            continue;
        }
        let high = rng.one_of(&[5, 30, 150, 400]);
        let member = rng.chance(0.4);
        let member = member.then(|| rng.between(1, cluster.members));
        windows.push(DelayWindow {
            name: window.name().to_owned(),
            member,
            ms: RandomRange { low: 0, high },
            chance: rng.one_of(&[0.05, 0.3, 1.0]),
        });
    }
    windows
}

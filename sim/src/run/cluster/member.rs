//! Boots the machine of one member, with Gatehouse or etcd as its program.

use super::etcd::EtcdMembers;
use crate::run::credentials::key_files::SimulatedJwtKeys;
use crate::run::credentials::tls;
use crate::run::recorder::{HistoryRecorder, LinkOrMemberOutage, MemberStopReason};
use gatehouse::config::{
    AuditConfig, AutoCompactionRetention, Config, CorruptionCheckConfig, OptionalMemberConfig,
    STALENESS_OFF, V2PermissionCheckMode,
};
use gatehouse::node::MemberError;
use gatehouse::observer::NoopObserver;
use gatehouse::platform::links::{self, LinkFaultId};
use gatehouse::platform::{Clock, Disk, DiskActivity, SimClock, SimDisk};
use gatehouse::server::{MemberDependencies, MemberTlsConfig, ServerError, run_with_wait_callback};
use gatehouse::state::{TokenLimits, Version};
use gatehouse_judge::record::{self, FaultEvent};
use gatehouse_madsim::{Machine, settings};
use gatehouse_plans::plan::{Fault, FaultKind, Plan, RandomRange};
use gatehouse_plans::rng::{Rng, RngPurpose};
use madsim::runtime::Handle;
use std::net::IpAddr;
use std::pin::Pin;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::sync::watch;

/// The program that the members of a cluster run.
pub(crate) enum MemberKind {
    Gatehouse,
    Etcd(Arc<EtcdMembers>),
    /// Gatehouse, in the subnet `10.0.N.0`, with nothing reported to the history. The checker can replay a log only if there is
    /// one, and if every entry belongs to a recorded call. That is not so with the mirror or with greedy clients.
    Unobserved(u8),
}

impl MemberKind {
    pub(super) fn address(&self, member: u64) -> IpAddr {
        let last = u8::try_from(member).expect("a validated plan has at most seven members");
        match self {
            MemberKind::Unobserved(subnet) => [10, 0, *subnet, last].into(),
            _ => [10, 0, 0, last].into(),
        }
    }
}

/// A member's simulated machine and its status in the run.
pub(super) struct SimulatedMember {
    pub(super) machine: Machine,
    /// Clock drift that the plan sets for this member, in parts per million.
    pub(super) drift_ppm: i64,
    /// The fault that silences the machine while it has no power.
    pub(super) power_outage: Mutex<Option<LinkFaultId>>,
    /// The event of a boot that is due although the member is out of service.
    pub(super) extra_boot: Mutex<Option<FaultEvent<&'static str>>>,
    pub(super) disk_activity_at_boot: Mutex<DiskActivity>,
    /// Whether the member takes no part in the run. This is the case if its data is corrupt or lost (see `disks.rs`),
    /// or if it was removed from the cluster. It is also the case for a spare machine that has not been started.
    pub(super) out_of_service: Arc<AtomicBool>,
    /// Whether this machine is a spare that has not been started yet. A spare is not an initial member, but can be
    /// added to the cluster during the run.
    pub(super) spare: AtomicBool,
    /// Installed server version, encoded by `Version::number`.
    pub(super) version: Arc<AtomicU32>,
}

/// Converts an inclusive range of milliseconds to the half-open range that the network and disk simulators take.
pub(crate) fn latency_range(span: RandomRange) -> std::ops::Range<Duration> {
    Duration::from_millis(span.low)..Duration::from_millis(span.high) + Duration::from_micros(1)
}

pub(super) fn new_disk(plan: &Plan, seed: u64, member: u64) -> SimDisk {
    let disk = SimDisk::new(Rng::new(seed, RngPurpose::Disk(member)).draw());
    if let Some(span) = plan.cluster.sync_ms {
        disk.set_base_latency(latency_range(span));
    }
    disk
}

pub(super) fn boot_member(
    handle: &Handle,
    (plan, seed): (&Plan, u64),
    member: u64,
    recorder: &HistoryRecorder,
    jwt_keys: SimulatedJwtKeys,
    kind: &MemberKind,
) -> SimulatedMember {
    let disk = match kind {
        // Members of two clusters have the same number, but must not lose the same writes.
        MemberKind::Unobserved(subnet) => new_disk(plan, seed, u64::from(*subnet) << 8 | member),
        _ => new_disk(plan, seed, member),
    };
    let clock = SimClock::new();
    let drifts = plan.cluster.drift_ppm.iter().copied();
    let drift_ppm = (1..).zip(drifts).find(|(number, _)| *number == member);
    let drift_ppm = drift_ppm.map_or(0, |(_, drift)| drift);
    clock.set_drift_ppm(drift_ppm);
    let versions = plan.cluster.versions.iter();
    let mut versions = (1..).zip(versions).filter(|(number, _)| *number == member);
    let version = versions
        .next()
        .map_or(Version::CURRENT, |(_, version)| parse_version(version));
    let version = Arc::new(AtomicU32::new(version.number()));
    let out_of_service = Arc::new(AtomicBool::new(false));
    let name_and_address = (format!("n{member}"), kind.address(member));
    let hardware = (disk.clone(), clock.clone());
    let flag = Arc::clone(&out_of_service);
    let machine = match kind {
        MemberKind::Etcd(etcd) => {
            let etcd = Arc::clone(etcd);
            let program = move || Arc::clone(&etcd).run(member, clock.clone(), Arc::clone(&flag));
            Machine::boot(handle, name_and_address, hardware, program)
        }
        _ => {
            let (recorder, status) = (recorder.clone(), (Arc::clone(&version), flag));
            let program = gatehouse_program(
                plan,
                (member, kind),
                (disk, clock),
                status,
                recorder,
                jwt_keys,
            );
            Machine::boot(handle, name_and_address, hardware, program)
        }
    };
    links::add_host(kind.address(member), machine.node());
    SimulatedMember {
        machine,
        drift_ppm,
        power_outage: Mutex::default(),
        disk_activity_at_boot: Mutex::default(),
        extra_boot: Mutex::default(),
        out_of_service,
        spare: AtomicBool::new(false),
        version,
    }
}

/// Returns the function that starts Gatehouse at every boot. The simulated clock survives a reboot, but the member gets
/// a new `Clock` on top of it.
fn gatehouse_program(
    plan: &Plan,
    (member, kind): (u64, &MemberKind),
    (boot_disk, boot_clock): (SimDisk, SimClock),
    (boot_version, boot_out_of_service): (Arc<AtomicU32>, Arc<AtomicBool>),
    recorder: HistoryRecorder,
    jwt_keys: SimulatedJwtKeys,
) -> impl Fn() -> Pin<Box<dyn Future<Output = ()>>> + Send + Sync + use<> {
    let (config, extras, uses_tls) = (config(plan, member, kind), extras(plan), plan.cluster.tls);
    let observer = match kind {
        MemberKind::Unobserved(_) => Arc::new(NoopObserver),
        _ => recorder.observer(member),
    };
    move || {
        let (disk, clock) = (boot_disk.clone(), boot_clock.clone());
        let (observer, jwt_keys) = (Arc::clone(&observer), jwt_keys.clone());
        let parts = move || MemberDependencies {
            disk: Disk::simulated(disk.clone()),
            clock: Clock::simulated(clock.clone()),
            observer: Arc::clone(&observer),
            jwt: jwt_keys.for_member(member),
            tls: if uses_tls {
                tls::for_member()
            } else {
                MemberTlsConfig::default()
            },
        };
        let (config, mut extras, recorder) = (config.clone(), extras.clone(), recorder.clone());
        extras.force_new_cluster = recorder.is_survivor(member);
        // Former members return at the planned time, even before the survivor has started. The table of recoveries tests its
        // questions to them.
        extras.ignores_running_peers = extras.force_new_cluster;
        extras.age.version = Version::from_number(boot_version.load(Ordering::Relaxed));
        if extras.age.version == Version::OLDEST {
            // The oldest version has no v2 API.
            extras.http.v2 = None;
        }
        let (disk, out_of_service) = (boot_disk.clone(), Arc::clone(&boot_out_of_service));
        Box::pin(async move {
            // Members are never shut down gracefully. The sender must stay alive for as long as the member runs.
            let (_stop, stopped) = watch::channel(false);
            let run = || {
                let (config, extras) = (config.clone(), extras.clone());
                run_with_wait_callback(config, extras, parts(), stopped.clone(), None, &|_| ())
            };
            let mut result = run().await;
            // Joining fails while the peers are unreachable or do not know this member yet. Retry, as an operator
            // would.
            while matches!(
                &result,
                Err(ServerError::Member(MemberError::CannotJoin { .. }))
            ) && !out_of_service.load(Ordering::Relaxed)
            {
                result = run().await;
            }
            record_exit(member, result, &disk, &out_of_service, &recorder);
        })
    }
}

/// Records that a member's server exited without being killed by the simulator. Such an exit makes the run fail, except
/// in these cases:
///
/// - the member was removed from the cluster, or left out of a forced one;
/// - the member could not join the cluster;
/// - an injected disk fault stopped the member.
fn record_exit(
    member: u64,
    result: Result<(), ServerError>,
    disk: &SimDisk,
    out_of_service: &AtomicBool,
    recorder: &HistoryRecorder,
) {
    recorder.start_outage(LinkOrMemberOutage::DownOrPaused(member));
    let has_left = match &result {
        Err(ServerError::Member(MemberError::Removed)) => true,
        Err(ServerError::Member(MemberError::OtherHistory { .. })) => recorder.is_former(member),
        _ => false,
    };
    if has_left {
        out_of_service.store(true, Ordering::Relaxed);
        recorder.fault(FaultEvent::Left { member });
        return;
    }
    if let Err(ServerError::Member(refused @ MemberError::CannotJoin { .. })) = &result {
        let cause = &refused.to_string();
        recorder.fault(FaultEvent::DidNotStart { member, cause });
        return;
    }
    let (stop, cause) = match result {
        Ok(()) => (
            MemberStopReason::Other,
            "the server exited without an error or a shutdown request".to_owned(),
        ),
        Err(error) => (MemberStopReason::of(&error), error.to_string()),
    };
    if disk.has_no_power() {
        // A real process would have died silently with the power. The task that cut the power is about to record the
        // fault.
    } else if disk.is_rotten() && stop != MemberStopReason::Other {
        out_of_service.store(true, Ordering::Relaxed);
        recorder.fault(FaultEvent::StoreRotted {
            member,
            cause: &cause,
        });
    } else if disk.has_failed() && stop == MemberStopReason::Disk {
        recorder.fault(FaultEvent::StoppedForDisk {
            member,
            cause: &cause,
        });
    } else {
        recorder.unexpected_stop(member, stop, cause);
    }
}

pub(super) fn parse_version(version: &str) -> Version {
    version
        .parse()
        .expect("a validated plan contains only valid versions")
}

/// Converts the plan's auto-compaction retention to the server's setting.
fn retention(planned: record::RecordedCompactionRetention) -> AutoCompactionRetention {
    match planned {
        record::RecordedCompactionRetention::TimeMs(ms) => {
            AutoCompactionRetention::Time(Duration::from_millis(ms))
        }
        record::RecordedCompactionRetention::Revisions(count) => {
            AutoCompactionRetention::Revisions(
                i64::try_from(count).expect("a validated plan's revision count fits in i64"),
            )
        }
    }
}

fn extras(plan: &Plan) -> OptionalMemberConfig {
    let mut extras = OptionalMemberConfig::default();
    extras.http.v2 = Some(match plan.cluster.v2_checked_by_receiver {
        true => V2PermissionCheckMode::Receiver,
        false => V2PermissionCheckMode::Apply,
    });
    extras.audit = plan
        .cluster
        .audit
        .map(|level| AuditConfig::new("audit.log".into(), level.into()));
    extras.max_staleness = (plan.cluster.max_staleness_ms)
        .map(|it| it.bound_ms().map_or(STALENESS_OFF, Duration::from_millis));
    extras.age.beside_others = !plan.cluster.versions.is_empty();
    if let Some(planned) = plan.cluster.retention {
        extras.retention = retention(planned);
    }
    extras
}

fn config(plan: &Plan, member: u64, kind: &MemberKind) -> Config {
    let address = |member| kind.address(member);
    let initial_members: Vec<IpAddr> = (1..=plan.cluster.members).map(address).collect();
    // Peers recognise a member that has lost its data by its advertised client URL. Only plans with a disk loss need
    // one.
    let is_disk_loss = |fault: &Fault| matches!(fault.kind, FaultKind::DiskLoss { .. });
    let has_disk_loss = plan.faults.iter().any(is_disk_loss);
    let url = has_disk_loss.then(|| format!("http://{}:2379", address(member)));
    let base = Config {
        advertise_client: url.into_iter().collect(),
        heartbeat: Duration::from_millis(plan.cluster.heartbeat_ms),
        election: Duration::from_millis(plan.cluster.election_ms),
        ..settings((member, address(member)), &initial_members)
    };
    if matches!(kind, MemberKind::Unobserved(_)) {
        // The plans of such clusters can set only their size and timeouts.
        return base;
    }
    Config {
        token_ttl: Duration::from_millis(plan.tokens.ttl_ms),
        token_limits: TokenLimits {
            per_user: plan.tokens.per_user_max,
            total: plan.tokens.total_max,
        },
        certificate_names: plan.cluster.tls && !plan.cluster.ignores_certificate_names,
        quota_bytes: plan.cluster.quota_bytes.unwrap_or(base.quota_bytes),
        snapshot_count: plan.cluster.snapshot_count,
        snapshot_part_bytes: plan.cluster.snapshot_part_bytes,
        comparisons: CorruptionCheckConfig {
            at_start: plan.cluster.compare_at_start,
            every: Duration::from_millis(plan.cluster.compare_ms),
        },
        ..base
    }
}

//! Injects each fault of a plan at its scheduled time, and undoes the faults that have a duration. Every fault has its
//! own RNG to choose its target and timing. The effects of each fault are recorded in the history.

mod disk;
mod duration;
pub(super) mod key_rotation;
mod messages;
pub(super) mod scheduled_crash;
pub(super) mod stalls;

use crate::run::cluster::SimulatedCluster;
use crate::run::context::RunContext;
use crate::run::recorder::RunDiagnostics;
use duration::{on_member, wait_for_end};
use futures_util::future::poll_immediate;
use gatehouse_clients::plan::{
    FaultKind, LinkDirection, MemberSelector, MessageFaultRates, Plan, RandomRange,
};
use gatehouse_clients::rng::{Rng, RngPurpose};
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::mpsc::Sender;
use tokio::task::JoinHandle;
use tokio::time::sleep;

/// Interval at which a fault that waits for a leader election checks for the new leader, in milliseconds.
const LEADER_POLL_MS: u64 = 5;

/// Longest wait for a new leader after a fault has partitioned one member from its peers. The unit is election
/// timeouts.
const LEADER_WAIT_ELECTION_TIMEOUTS: u64 = 20;

/// Duration of each open period of a slow link, in milliseconds. The simulator makes a link slow by blocking and
/// opening it in turns. The link stays open long enough to deliver the messages that have queued up.
const LINK_OPEN_MS: RandomRange = RandomRange { low: 1, high: 10 };

/// Spawns one task per fault of the plan. Faults that are still active when the tasks are aborted are undone by
/// `SimulatedCluster::heal`. Each task drops its clone of `pending` when its fault is over, or has no end.
pub(crate) fn start(context: &Arc<RunContext>, pending: &Sender<()>) -> Vec<JoinHandle<()>> {
    let mut rng = Rng::new(context.seed, RngPurpose::Faults);
    // Each fault has its own RNG, so that the random values used by one fault do not affect the others.
    let seeds: Vec<u64> = context.plan.faults.iter().map(|_| rng.draw()).collect();
    let faults = seeds.into_iter().enumerate();
    faults
        .map(|(number, seed)| {
            tokio::spawn(run_fault(
                Arc::clone(context),
                number,
                seed,
                pending.clone(),
            ))
        })
        .collect()
}

async fn run_fault(context: Arc<RunContext>, number: usize, seed: u64, pending: Sender<()>) {
    let fault = &context.plan.faults[number];
    let mut rng = Rng::new(seed, RngPurpose::Faults);
    let (at, duration) = (
        random_duration(&mut rng, fault.when.at_ms),
        fault
            .when
            .for_ms
            .map(|span| random_duration(&mut rng, span)),
    );
    if let Some(label) = &fault.when.wait_for_start {
        context.labels.wait_sent(label).await;
    }
    if let Some(label) = &fault.when.wait_for {
        context.labels.wait_returned(label).await;
    }
    sleep(at).await;
    let (events, _) = context.recorder.progress();
    let mut injection = pin!(inject(&context, number, duration, &mut rng));
    let first = poll_immediate(&mut injection).await;
    // These faults do nothing to a member in the wrong state, such as a pause of one that is down.
    let needs_state = matches!(
        fault.kind,
        FaultKind::Kill { .. }
            | FaultKind::Restart { .. }
            | FaultKind::Join { .. }
            | FaultKind::Pause { .. }
            | FaultKind::Resume { .. }
            | FaultKind::ForceNewCluster { .. }
    );
    // `inject` notes a power cut once the member has lost power.
    let is_scheduled = matches!(fault.kind, FaultKind::PowerCut { .. });
    if !is_scheduled && (!needs_state || context.recorder.progress().0 > events) {
        context.recorder.note_fault(number);
    }
    if first.is_none() {
        injection.await;
    }
    drop(pending);
}

/// Names the faults and stalls of `plan` that its run did not inject.
pub(super) fn never_happened(plan: &Plan, notes: &RunDiagnostics) -> Vec<String> {
    let faults = plan.faults.iter().enumerate();
    let missing = faults.filter(|(position, _)| !notes.injected_faults.contains(position));
    let names = missing.map(|(position, fault)| {
        let fields = serde_json::to_value(&fault.kind).unwrap_or_default();
        let kind = fields["kind"].as_str().unwrap_or_default();
        format!("fault {} ({kind}), which never happened", position + 1)
    });
    // A section that selects sites at random may select none.
    let stalls = (0..plan.stalls.len()).filter(|section| {
        let stall = &plan.stalls[*section];
        // Sections can be equal once the lines are removed from their sites. Only the first of them stalls.
        stall.share >= 1.0
            && notes
                .stalls
                .iter()
                .all(|it| plan.stalls[it.section] != *stall)
    });
    let stalls = stalls.map(|section| format!("stall {}, which never happened", section + 1));
    names.chain(stalls).collect()
}

fn random_duration(rng: &mut Rng, span: RandomRange) -> Duration {
    Duration::from_millis(rng.between(span.low, span.high))
}

/// Injects the plan's fault `number`, waits for `duration`, then undoes it. Without a duration, it stays in effect.
async fn inject(context: &RunContext, number: usize, duration: Option<Duration>, rng: &mut Rng) {
    let (cluster, fault) = (&context.cluster, &context.plan.faults[number]);
    let mut pick = |members: &MemberSelector| match members {
        // A client rotates through a list of members. A fault happens only once, so it picks one of them at random.
        MemberSelector::Rotate(list) => *rng
            .pick(list)
            .expect("plan validation rejects a fault whose list of target members is empty"),
        members => context.choose(members, &mut 0, rng),
    };
    match &fault.kind {
        FaultKind::Kill { member } => {
            let (begin, end) = (SimulatedCluster::kill, SimulatedCluster::restart);
            on_member(cluster, pick(member), duration, begin, end).await;
        }
        FaultKind::Restart { member, version } => {
            let member = pick(member);
            if let Some(version) = version {
                cluster.upgrade(member, version);
            }
            cluster.restart(member);
        }
        FaultKind::Join { member } => cluster.start_spare(*member),
        FaultKind::Pause { member } => {
            let (begin, end) = (SimulatedCluster::pause, SimulatedCluster::resume);
            on_member(cluster, pick(member), duration, begin, end).await;
        }
        FaultKind::Resume { member } => cluster.resume(pick(member)),
        FaultKind::Isolate { member } => {
            let (begin, end) = (SimulatedCluster::isolate, SimulatedCluster::rejoin);
            on_member(cluster, pick(member), duration, begin, end).await;
        }
        FaultKind::CutOff { member, direction } => {
            let member = pick(member);
            let peers = peers(cluster, member);
            partition(context, &peers, &[member], *direction, duration).await;
        }
        FaultKind::CutPeers { member } => cut_peers(context, pick(member), duration).await,
        FaultKind::Partition { a, b, direction } => {
            partition(context, a, b, *direction, duration).await;
        }
        FaultKind::SlowLink {
            a,
            b,
            ms,
            direction,
        } => {
            let links = links(a, b, *direction).collect();
            slow_link(context, links, *ms, duration, describe(a, b, *direction)).await;
        }
        FaultKind::Latency { ms } => latency(context, *ms, duration).await,
        FaultKind::Loss { rate } => loss(context, *rate, duration).await,
        FaultKind::Messages { fates } => message_faults(context, *fates, duration, rng).await,
        FaultKind::ClockDrift { member, ppm } => {
            let begin = |cluster: &SimulatedCluster, member| cluster.set_drift(member, Some(*ppm));
            let end = |cluster: &SimulatedCluster, member| cluster.set_drift(member, None);
            on_member(cluster, pick(member), duration, begin, end).await;
        }
        FaultKind::ClockJump { member, ms } => {
            let begin = |cluster: &SimulatedCluster, member| cluster.set_clock_offset(member, *ms);
            let end = |cluster: &SimulatedCluster, member| cluster.set_clock_offset(member, 0);
            on_member(cluster, pick(member), duration, begin, end).await;
        }
        FaultKind::PowerCut { member, .. }
        | FaultKind::DiskRot { member, .. }
        | FaultKind::DiskLoss { member }
        | FaultKind::DiskError { member, .. }
        | FaultKind::DiskFull { member, .. }
        | FaultKind::DiskStall { member }
        | FaultKind::DiskSlow { member, .. } => {
            let member = pick(member);
            let on_power_cut = || context.recorder.note_fault(number);
            disk::inject(cluster, &fault.kind, member, duration, rng, on_power_cut).await;
        }
        FaultKind::ForceNewCluster { member } => {
            cluster.force_new_cluster(pick(member), duration).await;
        }
        FaultKind::Heal {} => heal(context),
    }
}

fn heal(context: &RunContext) {
    context.recorder.fault("heal");
    context.cluster.heal();
}

async fn latency(context: &RunContext, ms: RandomRange, duration: Option<Duration>) {
    context
        .recorder
        .fault(format!("latency {} to {} ms", ms.low, ms.high));
    context.cluster.set_latency(Some(ms));
    if wait_for_end(duration).await {
        context.recorder.fault("latency as before");
        context.cluster.set_latency(None);
    }
}

async fn loss(context: &RunContext, rate: f64, duration: Option<Duration>) {
    context
        .recorder
        .fault(format!("lose {rate} of all messages"));
    context.cluster.set_loss(Some(rate));
    if wait_for_end(duration).await {
        context.recorder.fault("loss as before");
        context.cluster.set_loss(None);
    }
}

async fn message_faults(
    context: &RunContext,
    rates: MessageFaultRates,
    duration: Option<Duration>,
    rng: &mut Rng,
) {
    let MessageFaultRates {
        lost,
        twice,
        late,
        ms,
    } = rates;
    context.recorder.fault(format!(
        "garble messages: {lost} lost, {twice} twice, {late} late, by {} to {} ms",
        ms.low, ms.high
    ));
    messages::begin(rates, rng.draw());
    if wait_for_end(duration).await {
        context.recorder.fault("messages as before");
        context.cluster.clear_message_faults();
    }
}

async fn partition(
    context: &RunContext,
    a: &[u64],
    b: &[u64],
    direction: LinkDirection,
    duration: Option<Duration>,
) {
    context
        .recorder
        .fault(format!("cut {}", describe(a, b, direction)));
    links(a, b, direction).for_each(|(from, to)| context.cluster.cut_link(from, to));
    if wait_for_end(duration).await {
        context
            .recorder
            .fault(format!("join {}", describe(a, b, direction)));
        links(a, b, direction).for_each(|(from, to)| context.cluster.restore_link(from, to));
    }
}

fn peers(cluster: &SimulatedCluster, member: u64) -> Vec<u64> {
    let others = 1..=cluster.size();
    others.filter(|peer| *peer != member).collect()
}

/// Partitions `member` from its peers until they have elected a leader, and for `duration` after that. The wait for a
/// leader has a time limit, because other faults may prevent an election.
///
/// The aim is to leave `member` with a longer log than the new leader's, so that it must truncate the log. That works
/// only if the partition heals shortly after the election, which a fixed duration cannot ensure:
///
/// - before the election, no entries conflict yet;
/// - long after it, the new leader's log has grown so much that it overwrites every stale entry.
async fn cut_peers(context: &RunContext, member: u64, duration: Option<Duration>) {
    let peers = peers(&context.cluster, member);
    let description = describe(&[member], &peers, LinkDirection::Both);
    context.recorder.fault(format!("cut {description}"));
    links(&[member], &peers, LinkDirection::Both)
        .for_each(|(from, to)| context.cluster.cut_link(from, to));
    let timeout =
        Duration::from_millis(context.plan.cluster.election_ms * LEADER_WAIT_ELECTION_TIMEOUTS);
    let start = tokio::time::Instant::now();
    let current_leader = |context: &RunContext| context.recorder.leader();
    while current_leader(context).is_none_or(|leader| leader == member) && start.elapsed() < timeout
    {
        sleep(Duration::from_millis(LEADER_POLL_MS)).await;
    }
    if wait_for_end(duration).await {
        context.recorder.fault(format!("join {description}"));
        links(&[member], &peers, LinkDirection::Both)
            .for_each(|(from, to)| context.cluster.restore_link(from, to));
    }
}

/// Makes the network links `links` slow, so that they deliver their traffic in bursts.
///
/// madsim cannot set the latency of a single link. This function therefore blocks the links for `ms` milliseconds,
/// opens them briefly, and repeats. Messages stay in order, as they must on one connection.
async fn slow_link(
    context: &RunContext,
    links: Vec<(u64, u64)>,
    ms: RandomRange,
    duration: Option<Duration>,
    description: String,
) {
    let mut rng = Rng::new(context.seed, RngPurpose::Links);
    context.recorder.fault(format!(
        "slow {description}, bursts of {} to {} ms",
        ms.low, ms.high
    ));
    let start = tokio::time::Instant::now();
    while duration.is_none_or(|duration| start.elapsed() < duration) {
        links
            .iter()
            .for_each(|(from, to)| context.cluster.cut_link(*from, *to));
        sleep(random_duration(&mut rng, ms)).await;
        links
            .iter()
            .for_each(|(from, to)| context.cluster.restore_link(*from, *to));
        sleep(random_duration(&mut rng, LINK_OPEN_MS)).await;
    }
    context
        .recorder
        .fault(format!("as fast as before: {description}"));
}

fn describe(a: &[u64], b: &[u64], direction: LinkDirection) -> String {
    let names = |side: &[u64]| {
        side.iter()
            .map(|member| format!("n{member}"))
            .collect::<Vec<_>>()
            .join("+")
    };
    let arrow = match direction {
        LinkDirection::Both => "<->",
        LinkDirection::OneWay => "->",
    };
    format!("{} {arrow} {}", names(a), names(b))
}

/// Returns the directed network links from the members in `a` to those in `b`, plus the reverse links for
/// `LinkDirection::Both`.
fn links(a: &[u64], b: &[u64], direction: LinkDirection) -> impl Iterator<Item = (u64, u64)> {
    let both = direction == LinkDirection::Both;
    a.iter().flat_map(move |a| {
        b.iter()
            .flat_map(move |b| [(*a, *b)].into_iter().chain(both.then_some((*b, *a))))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn partition_blocks_network_links_only_in_the_given_direction() {
        let both: Vec<_> = links(&[1], &[2, 3], LinkDirection::Both).collect();
        assert_eq!(both, [(1, 2), (2, 1), (1, 3), (3, 1)]);
        let one_way: Vec<_> = links(&[1, 2], &[3], LinkDirection::OneWay).collect();
        assert_eq!(one_way, [(1, 3), (2, 3)]);
        assert_eq!(
            describe(&[1, 2], &[3], LinkDirection::OneWay),
            "n1+n2 -> n3"
        );
    }
}

//! Injects each fault of a plan at its scheduled time, and undoes the faults that have a duration. Every fault has its
//! own RNG for its target and timing. Its effects are recorded in the history.

mod disk;
mod lasting;
mod messages;

use crate::run::cluster::Cluster;
use crate::run::world::World;
use gatehouse_clients::chance::{Purpose, Rng};
use gatehouse_clients::plan::{Direction, Fault, FaultKind, Members, MessageFates, Span};
use lasting::{on_member, waited};
use std::sync::Arc;
use std::time::Duration;
use tokio::task::JoinHandle;
use tokio::time::sleep;

/// Interval at which a fault that waits for an election polls for a new leader, in milliseconds.
const LOOK_MS: u64 = 5;

/// Maximum number of election timeouts that a partition waits for the isolated member's peers to elect a leader.
const ELECTIONS_MAX: u64 = 20;

/// Time for which a slow link is open between two blocked periods, in milliseconds. It is long enough to flush the
/// queued messages.
const OPEN_MS: Span = Span { low: 1, high: 10 };

/// Spawns one task per fault of the plan. Faults that are still active when the tasks are aborted are undone by
/// `Cluster::heal`.
pub(crate) fn start(world: &Arc<World>) -> Vec<JoinHandle<()>> {
    let mut rng = Rng::new(world.seed, Purpose::Faults);
    // Each fault has its own RNG, so that the random values used by one fault do not affect the others.
    let seeds: Vec<u64> = world.plan.faults.iter().map(|_| rng.draw()).collect();
    let faults = seeds.into_iter().enumerate();
    faults
        .map(|(number, seed)| tokio::spawn(fault(Arc::clone(world), number, seed)))
        .collect()
}

async fn fault(world: Arc<World>, number: usize, seed: u64) {
    let fault = &world.plan.faults[number];
    let mut rng = Rng::new(seed, Purpose::Faults);
    let (at, lasts) = (
        draw(&mut rng, fault.when.at_ms),
        fault.when.for_ms.map(|span| draw(&mut rng, span)),
    );
    if let Some(label) = &fault.when.wait_for_start {
        world.labels.wait_sent(label).await;
    }
    if let Some(label) = &fault.when.wait_for {
        world.labels.wait_returned(label).await;
    }
    sleep(at).await;
    strike(&world, fault, lasts, &mut rng).await;
}

fn draw(rng: &mut Rng, span: Span) -> Duration {
    Duration::from_millis(rng.between(span.low, span.high))
}

/// Injects `fault`, waits for `duration`, then undoes the fault. Without a duration, the fault stays in effect.
async fn strike(world: &World, fault: &Fault, lasts: Option<Duration>, rng: &mut Rng) {
    let cluster = &world.cluster;
    let mut who = |members: &Members| match members {
        // A client rotates through a list of members. A fault happens only once, so it picks one of them at random.
        Members::Rotate(list) => *rng.pick(list).expect("a checked plan has no empty list"),
        members => world.choose(members, &mut 0, rng),
    };
    match &fault.kind {
        FaultKind::Kill { member } => {
            on_member(cluster, who(member), lasts, Cluster::kill, Cluster::restart).await;
        }
        FaultKind::Restart { member, version } => {
            let member = who(member);
            if let Some(version) = version {
                cluster.upgrade(member, version);
            }
            cluster.restart(member);
        }
        FaultKind::Join { member } => cluster.enlist(*member),
        FaultKind::Pause { member } => {
            on_member(cluster, who(member), lasts, Cluster::pause, Cluster::resume).await;
        }
        FaultKind::Resume { member } => cluster.resume(who(member)),
        FaultKind::Isolate { member } => {
            on_member(
                cluster,
                who(member),
                lasts,
                Cluster::isolate,
                Cluster::rejoin,
            )
            .await;
        }
        FaultKind::CutOff { member, direction } => {
            let member = who(member);
            let peers = peers(cluster, member);
            partition(world, &peers, &[member], *direction, lasts).await;
        }
        FaultKind::CutPeers { member } => cut_peers(world, who(member), lasts).await,
        FaultKind::Partition { a, b, direction } => {
            partition(world, a, b, *direction, lasts).await;
        }
        FaultKind::SlowLink {
            a,
            b,
            ms,
            direction,
        } => {
            let links = links(a, b, *direction).collect();
            slow_link(world, links, *ms, lasts, describe(a, b, *direction)).await;
        }
        FaultKind::Latency { ms } => latency(world, *ms, lasts).await,
        FaultKind::Loss { rate } => loss(world, *rate, lasts).await,
        FaultKind::Messages { fates } => single_messages(world, *fates, lasts, rng).await,
        FaultKind::ClockDrift { member, ppm } => {
            let begin = |cluster: &Cluster, member| cluster.set_drift(member, Some(*ppm));
            let end = |cluster: &Cluster, member| cluster.set_drift(member, None);
            on_member(cluster, who(member), lasts, begin, end).await;
        }
        FaultKind::ClockJump { member, ms } => {
            let begin = |cluster: &Cluster, member| cluster.set_time_of_day(member, *ms);
            let end = |cluster: &Cluster, member| cluster.set_time_of_day(member, 0);
            on_member(cluster, who(member), lasts, begin, end).await;
        }
        FaultKind::PowerCut { member, .. }
        | FaultKind::DiskRot { member, .. }
        | FaultKind::DiskLoss { member }
        | FaultKind::DiskError { member, .. }
        | FaultKind::DiskFull { member, .. }
        | FaultKind::DiskStall { member }
        | FaultKind::DiskSlow { member, .. } => {
            let member = who(member);
            disk::strike(cluster, &fault.kind, member, lasts, rng).await;
        }
        FaultKind::Heal {} => heal(world),
    }
}

fn heal(world: &World) {
    world.recorder.fault("heal");
    world.cluster.heal();
}

async fn latency(world: &World, ms: Span, lasts: Option<Duration>) {
    world
        .recorder
        .fault(format!("latency {} to {} ms", ms.low, ms.high));
    world.cluster.set_latency(Some(ms));
    if waited(lasts).await {
        world.recorder.fault("latency as before");
        world.cluster.set_latency(None);
    }
}

async fn loss(world: &World, rate: f64, lasts: Option<Duration>) {
    world.recorder.fault(format!("lose {rate} of all messages"));
    world.cluster.set_loss(Some(rate));
    if waited(lasts).await {
        world.recorder.fault("loss as before");
        world.cluster.set_loss(None);
    }
}

async fn single_messages(
    world: &World,
    fates: MessageFates,
    lasts: Option<Duration>,
    rng: &mut Rng,
) {
    let MessageFates {
        lost,
        twice,
        late,
        ms,
    } = fates;
    world.recorder.fault(format!(
        "garble messages: {lost} lost, {twice} twice, {late} late, by {} to {} ms",
        ms.low, ms.high
    ));
    messages::begin(fates, rng.draw());
    if waited(lasts).await {
        world.recorder.fault("messages as before");
        world.cluster.deliver_all();
    }
}

async fn partition(
    world: &World,
    a: &[u64],
    b: &[u64],
    direction: Direction,
    lasts: Option<Duration>,
) {
    world
        .recorder
        .fault(format!("cut {}", describe(a, b, direction)));
    links(a, b, direction).for_each(|(from, to)| world.cluster.cut(from, to));
    if waited(lasts).await {
        world
            .recorder
            .fault(format!("join {}", describe(a, b, direction)));
        links(a, b, direction).for_each(|(from, to)| world.cluster.join(from, to));
    }
}

fn peers(cluster: &Cluster, member: u64) -> Vec<u64> {
    let others = 1..=cluster.size();
    others.filter(|peer| *peer != member).collect()
}

/// Partitions a member from its peers, waits until the peers have a leader, and heals the partition `duration` later.
///
/// A fixed duration would not produce a conflicting log tail. If the partition heals before the election, no entries
/// conflict. If it heals long after, the peers have written as many entries as the partitioned member holds, so no
/// stale entry remains beyond the new ones. The wait for a leader is bounded, because other faults may prevent an
/// election.
async fn cut_peers(world: &World, member: u64, lasts: Option<Duration>) {
    let peers = peers(&world.cluster, member);
    let what = describe(&[member], &peers, Direction::Both);
    world.recorder.fault(format!("cut {what}"));
    links(&[member], &peers, Direction::Both).for_each(|(from, to)| world.cluster.cut(from, to));
    let patience = Duration::from_millis(world.plan.cluster.election_ms * ELECTIONS_MAX);
    let start = tokio::time::Instant::now();
    let leads = |world: &World| world.recorder.leader();
    while leads(world).is_none_or(|leader| leader == member) && start.elapsed() < patience {
        sleep(Duration::from_millis(LOOK_MS)).await;
    }
    if waited(lasts).await {
        world.recorder.fault(format!("join {what}"));
        links(&[member], &peers, Direction::Both)
            .for_each(|(from, to)| world.cluster.join(from, to));
    }
}

/// Simulates slow links by delivering their traffic in bursts.
///
/// madsim has a single latency for all links, so each link is repeatedly blocked for `ms` and then opened briefly.
/// Message order is preserved, as it must be on one connection.
async fn slow_link(
    world: &World,
    links: Vec<(u64, u64)>,
    ms: Span,
    lasts: Option<Duration>,
    what: String,
) {
    let mut rng = Rng::new(world.seed, Purpose::Links);
    world.recorder.fault(format!(
        "slow {what}, bursts of {} to {} ms",
        ms.low, ms.high
    ));
    let start = tokio::time::Instant::now();
    while lasts.is_none_or(|lasts| start.elapsed() < lasts) {
        links
            .iter()
            .for_each(|(from, to)| world.cluster.cut(*from, *to));
        sleep(draw(&mut rng, ms)).await;
        links
            .iter()
            .for_each(|(from, to)| world.cluster.join(*from, *to));
        sleep(draw(&mut rng, OPEN_MS)).await;
    }
    world.recorder.fault(format!("as fast as before: {what}"));
}

fn describe(a: &[u64], b: &[u64], direction: Direction) -> String {
    let names = |side: &[u64]| {
        side.iter()
            .map(|member| format!("n{member}"))
            .collect::<Vec<_>>()
            .join("+")
    };
    let arrow = match direction {
        Direction::Both => "<->",
        Direction::OneWay => "->",
    };
    format!("{} {arrow} {}", names(a), names(b))
}

/// Returns the directed links from group `a` to group `b`, plus the reverse links for `Direction::Both`.
fn links(a: &[u64], b: &[u64], direction: Direction) -> impl Iterator<Item = (u64, u64)> {
    let both = direction == Direction::Both;
    a.iter().flat_map(move |a| {
        b.iter()
            .flat_map(move |b| [(*a, *b)].into_iter().chain(both.then_some((*b, *a))))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_partition_cuts_the_links_it_says() {
        let both: Vec<_> = links(&[1], &[2, 3], Direction::Both).collect();
        assert_eq!(both, [(1, 2), (2, 1), (1, 3), (3, 1)]);
        let one_way: Vec<_> = links(&[1, 2], &[3], Direction::OneWay).collect();
        assert_eq!(one_way, [(1, 3), (2, 3)]);
        assert_eq!(describe(&[1, 2], &[3], Direction::OneWay), "n1+n2 -> n3");
    }
}

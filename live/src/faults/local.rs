//! Generates faults for a cluster that this program runs itself, and injects them with signals and the relay.

use crate::error::LiveError;
use crate::local::{LinkFault, LinkFaultEffect, LocalCluster};
use clap::ValueEnum;
use gatehouse_judge::record::FaultEvent;
use gatehouse_plans::environment::ClientEnvironment;
use gatehouse_plans::plan::{
    Fault, FaultKind, FaultTime, LinkDirection, MemberRole, MemberSelector, RandomRange,
};
use gatehouse_plans::rng::{Rng, RngPurpose};
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::timeout;

/// Probability that a generated plan contains a given kind of fault.
const FAULT_PROBABILITY: f64 = 0.25;

/// Bounds of the random delay before a generated fault starts, in milliseconds.
const START_DELAY_MS: RandomRange = RandomRange { low: 0, high: 150 };

/// Bounds of the random duration of a generated fault, in milliseconds. Some faults are shorter than the members'
/// election timeout, and some are longer.
const DURATION_MS: RandomRange = RandomRange { low: 30, high: 350 };

/// Bounds of the random delay on a slow link, in milliseconds.
const LINK_DELAY_MS: RandomRange = RandomRange { low: 5, high: 40 };

/// A value of `--faults`: a kind of fault that generated plans may contain.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum LocalClusterFaultKind {
    /// Kill a member with SIGKILL, and restart it.
    Kill,
    /// Pause a member with SIGSTOP, and resume it.
    Pause,
    /// Block the traffic between a member and some or all of its peers.
    Partition,
    /// Delay the traffic from the peers to a member, so that it lags.
    Delay,
    /// Inject no faults.
    None,
}

/// Generates random faults of the given kinds for the plan with this seed, on a cluster with `members` members.
pub(super) fn generate(seed: u64, kinds: &[LocalClusterFaultKind], members: u64) -> Vec<Fault> {
    let mut rng = Rng::new(seed, RngPurpose::Faults);
    let mut faults = Vec::new();
    for kind in LocalClusterFaultKind::value_variants() {
        // Draw for every kind, so that leaving one out of `--faults` does not change the others.
        let is_included = rng.chance(FAULT_PROBABILITY) && kinds.contains(kind);
        let kind = generate_kind(*kind, members, &mut rng).filter(|_| is_included);
        let when = FaultTime {
            at_ms: START_DELAY_MS,
            for_ms: Some(DURATION_MS),
            ..FaultTime::default()
        };
        faults.extend(kind.map(|kind| Fault { kind, when }));
    }
    faults
}

fn generate_kind(kind: LocalClusterFaultKind, members: u64, rng: &mut Rng) -> Option<FaultKind> {
    let role = *rng.pick(&[MemberRole::Any, MemberRole::Leader])?;
    let member = MemberSelector::Named(role);
    let direction = *rng.pick(&[LinkDirection::Both, LinkDirection::OneWay])?;
    let target = rng.between(1, members);
    Some(match kind {
        LocalClusterFaultKind::Kill => FaultKind::Kill { member },
        LocalClusterFaultKind::Pause => FaultKind::Pause { member },
        LocalClusterFaultKind::Partition if members > 1 && rng.chance(0.75) => {
            FaultKind::CutOff { member, direction }
        }
        LocalClusterFaultKind::Partition if members > 1 => FaultKind::Partition {
            a: MemberSelector::group([target]),
            b: MemberSelector::group([target % members + 1]),
            direction,
        },
        LocalClusterFaultKind::Delay if members > 1 => FaultKind::SlowLink {
            a: MemberSelector::group((1..=members).filter(|peer| *peer != target)),
            b: MemberSelector::group([target]),
            ms: LINK_DELAY_MS,
            direction: LinkDirection::OneWay,
        },
        _ => return None,
    })
}

/// Returns whether this kind of fault can be injected into a local cluster.
pub(super) fn supports(kind: &FaultKind) -> bool {
    matches!(
        kind,
        FaultKind::Kill { .. }
            | FaultKind::Crash { .. }
            | FaultKind::Restart { version: None, .. }
            | FaultKind::Pause { .. }
            | FaultKind::Resume { .. }
            | FaultKind::Partition { .. }
            | FaultKind::CutOff { .. }
            | FaultKind::CutPeers { .. }
            | FaultKind::Isolate { .. }
            | FaultKind::SlowLink { .. }
            | FaultKind::Latency { .. }
            | FaultKind::Heal {}
    )
}

/// The context of one fault that is about to be injected into a local cluster.
pub(super) struct LocalClusterFaultContext<'f> {
    pub(super) site: &'f dyn ClientEnvironment,
    pub(super) cluster: &'f LocalCluster,
    /// The fault's position in its plan.
    pub(super) number: u64,
    /// Duration of the fault, or `None` if it lasts until the clients have finished.
    pub(super) duration: Option<Duration>,
    /// Becomes true when the plan's clients have finished.
    pub(super) is_over: watch::Receiver<bool>,
    pub(super) rng: Rng,
}

impl LocalClusterFaultContext<'_> {
    /// Injects the fault and records it in the history. If the fault has a duration, also ends it.
    pub(super) async fn inject(mut self, kind: &FaultKind) -> Result<(), LiveError> {
        let cluster = self.cluster;
        match kind {
            FaultKind::Kill { member }
            | FaultKind::Crash { member }
            | FaultKind::Restart { member, .. } => {
                let member = self.choose(member);
                self.record(FaultEvent::Kill { member });
                cluster.kill(member).await;
                if kind.lasts() {
                    self.wait_for_end().await;
                }
                self.record(FaultEvent::Restart { member });
                cluster.start_member(member)?;
            }
            FaultKind::Pause { member } | FaultKind::Resume { member } => {
                let member = self.choose(member);
                if kind.lasts() {
                    self.record(FaultEvent::Pause { member });
                    cluster.pause(member);
                    self.wait_for_end().await;
                }
                self.record(FaultEvent::Resume { member });
                cluster.resume(member);
            }
            FaultKind::Heal {} => {
                self.record(FaultEvent::LiveHealAll);
                cluster.heal()?;
            }
            _ => self.inject_link_fault(kind).await,
        }
        Ok(())
    }

    async fn inject_link_fault(&mut self, kind: &FaultKind) {
        let all: Vec<u64> = (1..=self.cluster.count()).collect();
        let both = LinkDirection::Both;
        let (links, delay_ms) = match kind {
            FaultKind::Partition { a, b, direction } => {
                (self.links_between([a, b], *direction), None)
            }
            FaultKind::CutOff { member, direction } => {
                (links(&all, &[self.choose(member)], *direction), None)
            }
            // Clients do not connect through the relay, so they can still reach an isolated member.
            FaultKind::CutPeers { member } | FaultKind::Isolate { member } => {
                (links(&all, &[self.choose(member)], both), None)
            }
            FaultKind::SlowLink {
                a,
                b,
                ms,
                direction,
            } => (self.links_between([a, b], *direction), Some(ms)),
            FaultKind::Latency { ms } => (links(&all, &all, LinkDirection::OneWay), Some(ms)),
            _ => return,
        };
        if links.is_empty() {
            return;
        }
        let names = links.iter().map(|(from, to)| format!("n{from}→n{to}"));
        let names = names.collect::<Vec<_>>().join(", ");
        let effect = match delay_ms.map(|ms| self.rng.between(ms.low, ms.high)) {
            Some(ms) => {
                self.record(FaultEvent::LiveDelay { links: &names, ms });
                LinkFaultEffect::Delay(Duration::from_millis(ms))
            }
            None => {
                self.record(FaultEvent::LivePartition { links: &names });
                LinkFaultEffect::Block
            }
        };
        self.cluster
            .add_link_fault(self.number, LinkFault { links, effect });
        self.wait_for_end().await;
        self.record(FaultEvent::LiveHeal { links: &names });
        self.cluster.remove_link_fault(self.number);
    }

    fn links_between(
        &mut self,
        groups: [&[MemberSelector]; 2],
        direction: LinkDirection,
    ) -> Vec<(u64, u64)> {
        let count = self.cluster.count();
        // A scenario may name more members than the cluster has.
        let wrap = |member: &u64| member.saturating_sub(1) % count + 1;
        let groups = MemberSelector::choose_groups(groups, |it| self.choose(it));
        let [a, b] = groups
            .unwrap_or_default()
            .map(|group| Vec::from_iter(group.iter().map(wrap)));
        links(&a, &b, direction)
    }

    async fn wait_for_end(&mut self) {
        wait_for_end(self.duration, &mut self.is_over).await;
    }

    fn choose(&mut self, member: &MemberSelector) -> u64 {
        self.site.choose(member, &mut 0, &mut self.rng)
    }

    fn record(&self, fault: FaultEvent<&str>) {
        self.site.event(fault.into());
    }
}

/// Waits until a fault's `duration` has passed or the clients have finished, whichever comes first.
pub(super) async fn wait_for_end(duration: Option<Duration>, is_over: &mut watch::Receiver<bool>) {
    let duration = duration.unwrap_or(Duration::MAX);
    let _ = timeout(duration, is_over.wait_for(|is_over| *is_over)).await;
}

/// Returns the links from each member in `senders` to each other member in `receivers`, as pairs of member numbers.
/// With [`LinkDirection::Both`], also returns the reverse links.
fn links(senders: &[u64], receivers: &[u64], direction: LinkDirection) -> Vec<(u64, u64)> {
    let mut links = Vec::new();
    for &sender in senders {
        for &receiver in receivers.iter().filter(|receiver| **receiver != sender) {
            links.push((sender, receiver));
            if direction == LinkDirection::Both {
                links.push((receiver, sender));
            }
        }
    }
    links
}

#[cfg(test)]
mod tests {
    use super::*;
    use gatehouse_plans::fuzz::live_plan;

    #[test]
    fn generated_faults_are_valid_and_supported_for_every_cluster_size() {
        let mut plan = live_plan(1);
        for (members, seed) in (3..=7).flat_map(|size| (1..40).map(move |seed| (size, seed))) {
            plan.cluster.members = members.max(plan.cluster.members);
            plan.faults = generate(seed, LocalClusterFaultKind::value_variants(), members);
            plan.check().unwrap();
            assert!(plan.faults.iter().all(|fault| supports(&fault.kind)));
        }
    }

    #[test]
    fn only_the_selected_kinds_of_faults_are_generated() {
        let all = |kinds: &[LocalClusterFaultKind], members| -> Vec<Fault> {
            let faults = (1..100).flat_map(|seed| generate(seed, kinds, members));
            faults.collect()
        };
        let pauses = all(&[LocalClusterFaultKind::Pause], 3);
        let is_pause = |fault: &Fault| matches!(fault.kind, FaultKind::Pause { .. });
        assert!(!pauses.is_empty() && pauses.iter().all(is_pause));
        assert_eq!(all(&[LocalClusterFaultKind::None], 3), []);
        let network = [
            LocalClusterFaultKind::Partition,
            LocalClusterFaultKind::Delay,
        ];
        assert_eq!(all(&network, 1), []);
    }

    #[test]
    fn one_way_fault_affects_only_the_links_towards_the_receivers() {
        let to_third = |direction| links(&[1, 2, 3], &[3], direction);
        assert_eq!(to_third(LinkDirection::OneWay), [(1, 3), (2, 3)]);
        assert_eq!(
            to_third(LinkDirection::Both),
            [(1, 3), (3, 1), (2, 3), (3, 2)]
        );
    }
}

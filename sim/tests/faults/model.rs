//! The section `[[fault]]` of `docs/plans.md` as a timeline of effects. It shares no code with the simulator.

use crate::probes::{LATENCY, Observations, RECOVERY};
use crate::table::name_of;
use Effect::*;
use gatehouse_judge::record::FaultEvent;
use gatehouse_sim::plan::{
    Fault, FaultKind as Kind, LinkDirection, MemberSelector, MessageFaultRates,
};
use std::ops::RangeInclusive;

/// The machine of the clients, as one end of a link.
pub(crate) const CLIENTS: u64 = 0;
pub(crate) const FOREVER: i64 = 1_000_000;
const MEMBERS: [u64; 5] = [1, 2, 3, 4, 5];

#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Effect {
    Cut([u64; 2]),
    Slow([u64; 2], i64),
    Isolated(u64),
    Latency(i64),
    Loss(f64),
    Fates(MessageFaultRates),
    Unpowered(u64),
    Down(u64),
    Paused(u64),
    Drift(u64, i64),
    Offset(u64, i64),
    SyncTime(u64, i64),
    Stalled(u64),
    /// The member stops at its next write.
    Unwritable(u64),
    /// The member cannot start from its disk.
    Destroyed(u64),
    /// The member is the only one of a new cluster.
    Alone(u64),
}

pub(crate) struct Span {
    pub(crate) effect: Effect,
    pub(crate) start: i64,
    pub(crate) end: i64,
    survives_heal: bool,
}

/// The effects of a plan's faults, in the order in which the faults begin.
pub(crate) struct Model(pub(crate) Vec<Span>);

impl Model {
    /// `seen` only supplies the time of the disk operation that triggers a fault. `measurements` checks that time.
    pub(crate) fn new(faults: &[Fault], seen: &Observations) -> Model {
        let mut model = Model(Vec::new());
        for fault in faults {
            let (known, start) = (model.0.len(), fault.when.at_ms.low.cast_signed());
            let end = start + fault.when.for_ms.map_or(0, |ms| ms.low.cast_signed());
            let effects = model.begin(&fault.kind, start, end, seen);
            model.add(effects, start, end);
            for span in &mut model.0[known..] {
                span.survives_heal = ["slow-link", "disk-rot", "disk-loss", "force-new-cluster"]
                    .contains(&name_of(&fault.kind));
            }
        }
        model
    }

    /// Applies a fault's other consequences, and returns the effects that last from `start` to `end`.
    fn begin(&mut self, kind: &Kind, start: i64, end: i64, seen: &Observations) -> Vec<Effect> {
        let cut = |a: &[u64], b: &[u64], direction| links(a, b, direction).map(Cut).collect();
        let off = |member| vec![Unpowered(member), Down(member)];
        let member = target(kind);
        match kind {
            Kind::Kill { .. } => off(member),
            Kind::Crash { .. } => vec![Down(member)],
            Kind::Pause { .. } if self.has(Down(member), start, start) => vec![],
            Kind::Pause { .. } => vec![Paused(member)],
            Kind::Isolate { .. } => vec![Isolated(member)],
            Kind::Partition { a, b, direction } => cut(&numbers(a), &numbers(b), *direction),
            Kind::CutOff { direction, .. } => cut(&MEMBERS, &[member], *direction),
            Kind::CutPeers { .. } => cut(&MEMBERS, &[member], LinkDirection::Both),
            Kind::SlowLink {
                a,
                b,
                ms,
                direction,
            } => links(&numbers(a), &numbers(b), *direction)
                .map(|link| Slow(link, ms.low.cast_signed()))
                .collect(),
            Kind::Latency { ms } => vec![Latency(ms.low.cast_signed())],
            Kind::Loss { rate } => vec![Loss(*rate)],
            Kind::Messages { fates } => vec![Fates(*fates)],
            Kind::ClockDrift { ppm, .. } => vec![Drift(member, *ppm)],
            Kind::ClockJump { ms, .. } => vec![Offset(member, *ms)],
            Kind::DiskSlow { ms, .. } => vec![SyncTime(member, ms.low.cast_signed())],
            Kind::DiskStall { .. } => vec![Stalled(member)],
            Kind::DiskError { .. } | Kind::DiskFull { .. } => {
                for (at, _) in seen.faults().filter(|(at, it)| {
                    (start..end).contains(at) && failed_member(*it) == Some(member)
                }) {
                    self.add(vec![Down(member)], at, end);
                }
                vec![Unwritable(member)]
            }
            Kind::PowerCut { .. } => {
                let cut = seen
                    .faults()
                    .find(|(at, it)| *at >= start - 1 && is_power_failure(*it));
                let at = cut.map_or(FOREVER, |(at, _)| at);
                self.add(vec![Unwritable(member)], start, at);
                self.add(off(member), at, at + end - start);
                vec![]
            }
            Kind::DiskRot { .. } | Kind::DiskLoss { .. } => {
                self.add(vec![Destroyed(member)], start, FOREVER);
                if kind.lasts() { off(member) } else { vec![] }
            }
            Kind::ForceNewCluster { .. } => {
                self.add(vec![Alone(member)], start, FOREVER);
                self.undo(start, |it| off(member).contains(&it.effect));
                self.add(off(member), start, start);
                (1..=3).filter(|it| *it != member).flat_map(off).collect()
            }
            Kind::Restart { .. } => {
                self.undo(start, |it| off(member).contains(&it.effect));
                off(member)
            }
            Kind::Join { .. } => {
                self.add(vec![Down(member)], -FOREVER, start);
                vec![]
            }
            Kind::Resume { .. } => {
                self.undo(start, |it| it.effect == Paused(member));
                vec![]
            }
            Kind::Heal {} => {
                self.undo(start, |it| !it.survives_heal);
                vec![]
            }
        }
    }

    fn add(&mut self, effects: Vec<Effect>, start: i64, end: i64) {
        for effect in effects {
            if let Down(member) = effect {
                self.undo(start, |it| it.effect == Paused(member));
            }
            self.0.push(Span {
                effect,
                start,
                end,
                survives_heal: false,
            });
        }
    }

    fn undo(&mut self, at: i64, selects: impl Fn(&Span) -> bool) {
        for span in self.0.iter_mut().filter(|it| it.start <= at && selects(it)) {
            span.end = span.end.min(at);
        }
    }

    /// Returns the effects that are in force at some time from `from` to `to`.
    pub(crate) fn during(&self, from: i64, to: i64) -> impl Iterator<Item = Effect> {
        self.0
            .iter()
            .filter(move |it| it.start <= to && from < it.end)
            .map(|it| it.effect)
    }

    pub(crate) fn has(&self, effect: Effect, from: i64, to: i64) -> bool {
        self.during(from, to).any(|it| it == effect)
    }

    /// Returns whether no effect begins or ends in or just before this period.
    pub(crate) fn is_steady(&self, from: i64, to: i64) -> bool {
        self.0
            .iter()
            .flat_map(|it| [it.start, it.end])
            .all(|at| !(from - 20..=to + 2).contains(&at))
    }

    /// Returns whether `member` must be serving throughout this period.
    pub(crate) fn is_up(&self, member: u64, from: i64, to: i64) -> bool {
        // Other faults can delay the recovery.
        let recovered = |boot| {
            let delaying = self
                .0
                .iter()
                .filter(|it| it.start < boot + RECOVERY && it.end < FOREVER);
            delaying.map(|it| it.end).fold(boot, i64::max) + RECOVERY
        };
        let is_out = |it: &Span| {
            it.effect == Down(member) && it.start <= to + 10 && from < recovered(it.end)
        };
        !self.0.iter().any(is_out)
            && !self.has(Unwritable(member), from, to)
            && !self.is_lost(member, to)
    }

    /// Returns whether `member` can never serve the cluster again.
    pub(crate) fn is_lost(&self, member: u64, at: i64) -> bool {
        self.during(at, at)
            .any(|it| it == Destroyed(member) || matches!(it, Alone(other) if other != member))
    }

    /// Returns the first time from `at` on at which no effect `blocks`.
    pub(crate) fn wait(&self, at: i64, blocks: impl Fn(Effect) -> bool) -> i64 {
        let blocker = self
            .0
            .iter()
            .find(|it| (it.start..it.end).contains(&at) && blocks(it.effect));
        blocker.map_or(at, |span| self.wait(span.end, blocks))
    }

    /// Returns the bounds for the arrival of data that is sent at `sent` and relayed along `path`. Each hop allows for the
    /// rounding of times.
    pub(crate) fn arrival(&self, path: &[u64], sent: i64) -> RangeInclusive<i64> {
        let (mut low, mut high) = (sent, sent);
        for link in path.windows(2).map(|it| [it[0], it[1]]) {
            low = (-1..=1)
                .map(|error| self.hop(link, low + error, false) - error.min(0))
                .min()
                .unwrap();
            high = self
                .hop(link, high + 1, true)
                .max(self.hop(link, high - 1, true));
        }
        low - 2..=high + 1
    }

    fn hop(&self, link: [u64; 2], sent: i64, is_worst_case: bool) -> i64 {
        let is_held = |now| {
            let active = self.0.iter().filter(|it| it.start <= sent && now < it.end);
            let holds = active.map(|span| match span.effect {
                Slow(slow, ms) if slow == link => ms,
                Loss(_) if is_worst_case => FOREVER,
                _ => 0,
            });
            now < sent + holds.sum::<i64>()
        };
        let leaves = self.wait(
            (sent..).find(|now| !is_held(*now)).unwrap(),
            |it| match it {
                Isolated(member) | Unpowered(member) => link.contains(&member),
                _ => it == Cut(link),
            },
        );
        // Data keeps its order, so it can wait for earlier data, whose latency may have been higher.
        let since = self
            .0
            .iter()
            .filter(|it| (sent - 20..=leaves).contains(&it.end))
            .map(|it| it.start - 1)
            .fold(sent - 20, i64::min);
        let changes = self
            .0
            .iter()
            .map(|it| it.start)
            .filter(|at| (since..leaves).contains(at));
        let latency = |at| latest!(self, at, Latency(ms) => ms).unwrap_or(LATENCY);
        let latency = match is_worst_case {
            true => changes
                .chain([since, sent, leaves])
                .map(latency)
                .max()
                .unwrap(),
            false => latency(sent).min(latency(leaves)),
        };
        self.wait(leaves + latency, |it| it == Paused(link[1]))
    }
}

/// Selects a value from the matching effect that began last, among those in force at a given time.
macro_rules! latest {
    ($model:expr, $at:expr, $effect:pat $(if $guard:expr)? => $value:expr) => {
        $model.during($at, $at).fold(None, |earlier, effect| match effect {
            $effect $(if $guard)? => Some($value),
            _ => earlier,
        })
    };
}
pub(crate) use latest;

/// Returns the member that has stopped by itself or has failed to start.
pub(crate) fn failed_member(event: FaultEvent<&str>) -> Option<u64> {
    match event {
        FaultEvent::DidNotStart { member, .. } => Some(member),
        _ => event.exited_member(),
    }
}

fn is_power_failure(event: FaultEvent<&str>) -> bool {
    matches!(
        event,
        FaultEvent::PowerFailedInCommit { .. } | FaultEvent::PowerFailedBetweenCommits { .. }
    )
}

fn target(kind: &Kind) -> u64 {
    serde_json::to_value(kind).unwrap()["member"]
        .as_u64()
        .unwrap_or_default()
}

fn numbers(group: &[MemberSelector]) -> Vec<u64> {
    group.iter().map(|it| it.number().unwrap()).collect()
}

fn links(a: &[u64], b: &[u64], direction: LinkDirection) -> impl Iterator<Item = [u64; 2]> {
    let forth = a.iter().flat_map(move |a| b.iter().map(move |b| [*a, *b]));
    let back = forth.clone().map(|[a, b]| [b, a]);
    forth.chain(back.filter(move |_| direction == LinkDirection::Both))
}

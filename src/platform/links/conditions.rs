//! The faults of links, and their combined effect on a segment.

use crate::platform::seeded_rng::SeededRng;
use madsim::task::NodeId;
use std::ops::Range;
use std::time::Duration;

/// Least time after which a lost segment is sent again.
const RETRANSMISSION_MIN: Duration = Duration::from_millis(2);

/// A sender and a receiver.
pub(super) type Link = (NodeId, NodeId);

/// A fault of some links. A segment that has already left its sender arrives in spite of it.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub enum LinkFault {
    /// Blocks these links, each from a sender to a receiver.
    Cut(Vec<(NodeId, NodeId)>),
    /// Blocks all links of a machine.
    Isolate(NodeId),
    /// Blocks all links of a machine, and discards the data that has not left it.
    PowerOff(NodeId),
    /// Holds back each segment on these links. The delays of several such faults add up.
    Slow(Vec<(NodeId, NodeId)>, Range<Duration>),
    /// Replaces the latency of all links. The latest such fault applies.
    Latency(Range<Duration>),
    /// Replaces the share of lost segments on all links. The latest such fault applies.
    Loss(f64),
}

impl LinkFault {
    fn blocks(&self, link: Link) -> bool {
        match self {
            LinkFault::Cut(links) => links.contains(&link),
            LinkFault::Isolate(node) | LinkFault::PowerOff(node) => {
                (link.0 == *node) != (link.1 == *node)
            }
            LinkFault::Slow(..) | LinkFault::Latency(_) | LinkFault::Loss(_) => false,
        }
    }
}

/// Identifies a fault that has begun. A later fault has a higher id.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct LinkFaultId(pub(super) usize);

/// The delays of one segment.
pub(super) struct Delays {
    /// The waits before it leaves its sender. A wait that a fault has caused ends with that fault.
    pub(super) holds: Vec<(Option<LinkFaultId>, Duration)>,
    pub(super) latency: Duration,
    latency_seed: u64,
}

pub(super) struct Conditions {
    pub(super) latency: Range<Duration>,
    pub(super) loss: f64,
    /// The active faults, oldest first.
    pub(super) faults: Vec<(LinkFaultId, LinkFault)>,
    /// For each id, whether the fault has affected a segment.
    pub(super) hits: Vec<bool>,
}

impl Conditions {
    pub(super) fn is_open(&self, link: Link) -> bool {
        !self.faults.iter().any(|(_, fault)| fault.blocks(link))
    }

    /// Draws the delays of a segment. It takes one number from `stream`, so no fault shifts those of later segments.
    pub(super) fn delays(&mut self, link: Link, stream: &mut SeededRng) -> Delays {
        let mut rng = SeededRng::new(stream.next());
        let (latency_seed, mut loss_rng) = (rng.next(), SeededRng::new(rng.next()));
        let (mut loss, mut loss_fault) = (self.loss, None);
        let mut holds = Vec::new();
        for (id, fault) in &self.faults {
            match fault {
                LinkFault::Loss(rate) => (loss, loss_fault) = (*rate, Some(*id)),
                LinkFault::Slow(links, range) if links.contains(&link) => {
                    holds.push((Some(*id), rng.duration(range)));
                }
                _ => {}
            }
        }
        // As with TCP's fast retransmit, each loss costs one round trip.
        let round_trip = RETRANSMISSION_MIN.max(2 * self.latency().1.end);
        while loss_rng.chance(loss) {
            holds.push((loss_fault, round_trip));
        }
        if let Some(id) = loss_fault.filter(|_| loss < self.loss) {
            self.hits[id.0] = true;
        }
        let mut delays = Delays {
            holds,
            latency: Duration::ZERO,
            latency_seed,
        };
        self.apply(link, &mut delays);
        delays
    }

    /// Applies the faults in force to a segment that has not left yet, and notes those that affect it.
    pub(super) fn apply(&mut self, link: Link, delays: &mut Delays) {
        let is_active = |id| self.faults.iter().any(|(active, _)| *active == id);
        delays
            .holds
            .retain(|(cause, _)| cause.is_none_or(is_active));
        let (latency_fault, latency) = self.latency();
        delays.latency = SeededRng::new(delays.latency_seed).duration(latency);
        let is_open = self.is_open(link);
        for (id, fault) in &self.faults {
            let mut causes = delays
                .holds
                .iter()
                .map(|hold| hold.0)
                .chain([latency_fault]);
            self.hits[id.0] |= fault.blocks(link) || is_open && causes.any(|it| it == Some(*id));
        }
    }

    /// Returns the latency in force, with the fault that has set it.
    fn latency(&self) -> (Option<LinkFaultId>, &Range<Duration>) {
        let set = self
            .faults
            .iter()
            .rev()
            .find_map(|(id, fault)| match fault {
                LinkFault::Latency(range) => Some((Some(*id), range)),
                _ => None,
            });
        set.unwrap_or((None, &self.latency))
    }
}

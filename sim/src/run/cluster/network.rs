//! The effects of faults on the links between members, and to the clients that a fault names.

use super::member::latency_range;
use crate::run::recorder::LinkOrMemberOutage;
use gatehouse::platform::links::LinkFault;
use gatehouse_judge::record::FaultEvent;
use gatehouse_plans::plan::{LinkDirection, RandomRange};
use madsim::task::NodeId;

#[derive(Clone)]
pub(crate) enum NetworkEffect {
    Cut(MemberLinks),
    Isolated(u64),
    Slow(MemberLinks, RandomRange),
    Latency(RandomRange),
    Loss(f64),
}

impl NetworkEffect {
    pub(super) fn link_fault(&self, node: impl Fn(&LinkEnd) -> NodeId) -> LinkFault {
        let nodes = |links: &MemberLinks| {
            Vec::from_iter(links.pairs.iter().map(|(from, to)| (node(from), node(to))))
        };
        match self {
            NetworkEffect::Cut(links) => LinkFault::Cut(nodes(links)),
            NetworkEffect::Isolated(member) => LinkFault::Isolate(node(&LinkEnd::Member(*member))),
            NetworkEffect::Slow(links, ms) => LinkFault::Slow(nodes(links), latency_range(*ms)),
            NetworkEffect::Latency(ms) => LinkFault::Latency(latency_range(*ms)),
            NetworkEffect::Loss(rate) => LinkFault::Loss(*rate),
        }
    }

    /// Returns the events for the start and the end.
    pub(super) fn events(&self) -> (FaultEvent<&str>, FaultEvent<&str>) {
        match *self {
            NetworkEffect::Cut(ref links) => {
                let links = &links.description;
                (FaultEvent::Cut { links }, FaultEvent::Join { links })
            }
            NetworkEffect::Isolated(member) => (
                FaultEvent::Isolate { member },
                FaultEvent::Rejoin { member },
            ),
            NetworkEffect::Slow(ref links, ms) => {
                let (links, low_ms, high_ms) = (links.description.as_str(), ms.low, ms.high);
                let start = FaultEvent::Slow {
                    links,
                    low_ms,
                    high_ms,
                };
                (start, FaultEvent::SlowEnded { links })
            }
            NetworkEffect::Latency(ms) => {
                let (low_ms, high_ms) = (ms.low, ms.high);
                (
                    FaultEvent::Latency { low_ms, high_ms },
                    FaultEvent::LatencyEnded,
                )
            }
            NetworkEffect::Loss(rate) => (FaultEvent::Loss { rate }, FaultEvent::LossEnded),
        }
    }

    pub(super) fn outages(&self) -> Vec<LinkOrMemberOutage> {
        let cut = |pair: &_| match *pair {
            (LinkEnd::Member(from), LinkEnd::Member(to)) => {
                Some(LinkOrMemberOutage::LinkCut(from, to))
            }
            _ => None,
        };
        match self {
            NetworkEffect::Cut(links) => links.pairs.iter().filter_map(cut).collect(),
            NetworkEffect::Isolated(member) => vec![LinkOrMemberOutage::Isolated(*member)],
            NetworkEffect::Slow(..) | NetworkEffect::Latency(_) | NetworkEffect::Loss(_) => {
                Vec::new()
            }
        }
    }
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) enum LinkEnd {
    Member(u64),
    /// A client of the plan, with the names of its copies.
    Client(String, Vec<String>),
}

/// The links from one group of machines to another, and optionally back.
#[derive(Clone)]
pub(crate) struct MemberLinks {
    pairs: Vec<(LinkEnd, LinkEnd)>,
    description: String,
}

impl MemberLinks {
    pub(crate) fn new(a: &[u64], b: &[u64], direction: LinkDirection) -> MemberLinks {
        let [a, b] = [a, b].map(|side| Vec::from_iter(side.iter().copied().map(LinkEnd::Member)));
        MemberLinks::between(&a, &b, direction)
    }

    pub(crate) fn between(a: &[LinkEnd], b: &[LinkEnd], direction: LinkDirection) -> MemberLinks {
        let both = direction == LinkDirection::Both;
        let pairs = a.iter().flat_map(|a| b.iter().map(move |b| (a, b)));
        let pairs = pairs.flat_map(|(a, b)| [(a, b)].into_iter().chain(both.then_some((b, a))));
        let name = |machine: &LinkEnd| match machine {
            LinkEnd::Member(member) => format!("n{member}"),
            LinkEnd::Client(_, copies) => format!("\"{}\"", copies.join("\"+\"")),
        };
        let names = |side: &[LinkEnd]| Vec::from_iter(side.iter().map(name)).join("+");
        let arrow = if both { "<->" } else { "->" };
        MemberLinks {
            pairs: pairs.map(|(from, to)| (from.clone(), to.clone())).collect(),
            description: format!("{} {arrow} {}", names(a), names(b)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn partition_blocks_network_links_only_in_the_given_direction() {
        let pair = |(from, to)| (LinkEnd::Member(from), LinkEnd::Member(to));
        let both = MemberLinks::new(&[1], &[2, 3], LinkDirection::Both);
        assert_eq!(both.pairs, [(1, 2), (2, 1), (1, 3), (3, 1)].map(pair));
        let one_way = MemberLinks::new(&[1, 2], &[3], LinkDirection::OneWay);
        assert_eq!(one_way.pairs, [(1, 3), (2, 3)].map(pair));
        assert_eq!(one_way.description, "n1+n2 -> n3");
    }
}

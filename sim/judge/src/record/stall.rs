//! The fault event that records a stall inside a member of etcd.

use std::fmt::{self, Display, Formatter};

const CRASHES: &str = ", and crashes";

/// A goroutine of etcd sleeps before a lock or a sync. A history stores it as the text of a
/// [`Fault`](super::HistoryEventKind::Fault), which `Display` writes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct StallFault<S> {
    /// Number of the member.
    pub member: u64,
    /// The function and line, followed by those of its callers: `mvcc.(*store).Write:78 < …`.
    pub site: S,
    /// Length in milliseconds.
    pub ms: u64,
    /// Whether the member is killed before the goroutine goes on.
    pub crashes: bool,
}

impl<S> StallFault<S> {
    /// Creates a stall from its fields.
    pub fn new(member: u64, site: S, ms: u64, crashes: bool) -> Self {
        StallFault {
            member,
            site,
            ms,
            crashes,
        }
    }
}

impl<'s> StallFault<&'s str> {
    /// Returns `None` if `fault` is of another kind.
    pub(super) fn parse(fault: &'s str) -> Option<StallFault<&'s str>> {
        let (member, rest) = fault.strip_prefix('n')?.split_once(" stalls for ")?;
        let (ms, rest) = rest.split_once(" ms in `")?;
        let (site, end) = rest.rsplit_once('`')?;
        Some(StallFault::new(
            member.parse().ok()?,
            site,
            ms.parse().ok()?,
            end == CRASHES,
        ))
    }
}

impl<S: Display> Display for StallFault<S> {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let StallFault {
            member, site, ms, ..
        } = self;
        let end = if self.crashes { CRASHES } else { "" };
        write!(f, "n{member} stalls for {ms} ms in `{site}`{end}")
    }
}

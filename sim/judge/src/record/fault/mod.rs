//! The fault events of a history. A file stores them as text, which only this module writes and parses.
//!
//! The texts are part of the file format. If one changes, its old wording must stay in the table.

mod template;
#[cfg(test)]
mod tests;

use super::words::numbers_after;
use super::{HistoryEventKind, StallFault};
use crate::text::Text;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use std::fmt::{self, Display, Formatter};
use template::{Field, captures};

/// Handles one field of a fault, by its type or by its name.
macro_rules! field {
    (map S, $value:ident, $convert:ident) => {
        $convert($value)
    };
    (map $number:tt, $value:ident, $convert:ident) => {
        *$value
    };
    (members member, $value:ident, $all:ident) => {
        $all.push(*$value)
    };
    (members survivor, $value:ident, $all:ident) => {
        $all.push(*$value)
    };
    (members links, $value:ident, $all:ident) => {
        $all.extend(without_clients($value.as_ref()).flat_map(|it| numbers_after("n", it)))
    };
    (members what, $value:ident, $all:ident) => {
        $all.extend(numbers_after("n", $value.as_ref()))
    };
    (members $other:ident, $value:ident, $all:ident) => {
        _ = $value
    };
}

/// Defines [`FaultEvent`] from rows of the form `Variant { fields } = "text" | "earlier text", if condition;`. Each text
/// names the fields in their order. The first row whose text and condition match a description decides its variant.
macro_rules! fault_events {
    ($(
        $(#[$doc:meta])*
        $name:ident $({ $($field:ident: $type:tt),* })? = $text:literal $(| $earlier:literal)* $(, if $condition:expr)?;
    )*) => {
        /// The content of a [`HistoryEventKind::Fault`]: the start, the end or a consequence of a fault. A history
        /// owns the strings `S`, and all other code borrows them.
        #[derive(Clone, Copy, Debug, PartialEq)]
        #[doc(hidden)]
        #[non_exhaustive]
        pub enum FaultEvent<S> {
            $($(#[$doc])* $name $({ $($field: $type),* })?,)*
            /// A goroutine of etcd sleeps.
            Stall(StallFault<S>),
            /// A description that this version does not know.
            Unknown(S),
        }

        impl<S: Display> Display for FaultEvent<S> {
            fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
                match self {
                    $(Self::$name $({ $($field),* })? => write!(f, $text),)*
                    Self::Stall(stall) => stall.fmt(f),
                    Self::Unknown(text) => text.fmt(f),
                }
            }
        }

        impl<S: AsRef<str>> FaultEvent<S> {
            fn map<'s, T>(&'s self, convert: impl Fn(&'s S) -> T) -> FaultEvent<T> {
                match self {
                    $(Self::$name $({ $($field),* })? =>
                        FaultEvent::$name $({ $($field: field!(map $type, $field, convert)),* })?,)*
                    Self::Stall(it) => FaultEvent::Stall(StallFault::new(it.member, convert(&it.site), it.ms, it.crashes)),
                    Self::Unknown(text) => FaultEvent::Unknown(convert(text)),
                }
            }

            /// Returns the members that the fault affects.
            pub fn members(&self) -> Vec<u64> {
                let mut members = Vec::new();
                match self {
                    $(Self::$name $({ $($field),* })? => { $($(field!(members $field, $field, members);)*)? })*
                    Self::Stall(stall) => members.push(stall.member),
                    Self::Unknown(_) => {}
                }
                members
            }
        }

        fn parse_row(text: &str) -> Option<FaultEvent<&str>> {
            None$(.or_else(|| [$text $(, $earlier)*].into_iter().find_map(|template| {
                let [$($($field),*)?] = captures(template, text)?;
                $($condition.then_some(())?;)?
                Some(FaultEvent::$name $({ $($field: Field::read($field)?),* })?)
            })))*
        }
    };
}

fault_events! {
    // Processes. `Kill`, `Crash` and `Restart` also end a pause.
    /// The machine loses power. In a live cluster, the process is killed.
    Kill { member: u64 } = "kill n{member}";
    /// The process dies, and its unsynced writes survive.
    Crash { member: u64 } = "crash n{member}";
    /// The member boots, whether it was down, running or never started.
    Restart { member: u64 } = "restart n{member}";
    RestartWithoutData { member: u64 } = "restart n{member}, without data";
    Pause { member: u64 } = "pause n{member}";
    Resume { member: u64 } = "resume n{member}";
    /// The version takes effect at the next restart.
    Install { version: S, member: u64 } = "install version {version} at n{member}";
    /// A delay at a named point in the member's code. It has no end event.
    Hold { member: u64, window: S, ms: u64 } = "hold n{member} in {window} for {ms} ms";
    /// All members are down, and `survivor` is about to restart with `--force-new-cluster`.
    ForceNewCluster { survivor: u64 } = "force a new cluster from n{survivor}";
    /// Ends all faults except slow links. A member stays down until its `Restart`.
    Heal = "heal";

    // The simulated network. Faults overlap, and each has its own end event. `links` is like `n1 <-> n2+n3`, with
    // the name of a client in quotes.
    Isolate { member: u64 } = "isolate n{member}";
    Rejoin { member: u64 } = "rejoin n{member}";
    Cut { links: S } = "cut {links}", if is_links(links);
    Join { links: S } = "join {links}", if is_links(links);
    Slow { links: S, low_ms: u64, high_ms: u64 } = "slow {links}, bursts of {low_ms} to {high_ms} ms";
    SlowEnded { links: S } = "as fast as before: {links}";
    Latency { low_ms: u64, high_ms: u64 } = "latency {low_ms} to {high_ms} ms";
    LatencyEnded = "latency as before";
    Loss { rate: f64 } = "lose {rate} of all messages";
    LossEnded = "loss as before";
    Garble { lost: f64, twice: f64, late: f64, low_ms: u64, high_ms: u64 } =
        "garble messages: {lost} lost, {twice} twice, {late} late, by {low_ms} to {high_ms} ms";
    GarbleEnded = "messages as before";

    // Clocks and disks. An event states the value in force, so one end event can follow several start events.
    ClockDrift { member: u64, ppm: i64 } = "clock of n{member} runs {ppm} ppm fast";
    ClockOffset { member: u64, ms: i64 } = "clock of n{member} is {ms} ms ahead";
    /// `operations` is `writes` or `syncs`.
    DiskFails { member: u64, operations: S } = "disk of n{member} fails: {operations}, all";
    DiskFailsNext { member: u64, operations: S, count: u64 } =
        "disk of n{member} fails: {operations}, the next {count}";
    DiskMended { member: u64 } = "disk of n{member} mended";
    DiskFull { member: u64, free_bytes: u64 } = "disk of n{member} full but for {free_bytes} bytes";
    DiskFullEnded { member: u64 } = "disk of n{member} has room again";
    DiskStall { member: u64 } = "disk of n{member} stalls";
    DiskStallEnded { member: u64 } = "disk of n{member} goes on";
    DiskSlow { member: u64, ms: u64 } = "disk of n{member} syncs in {ms} ms and more";
    DiskSlowEnded { member: u64 } = "disk of n{member} as fast as before";
    DiskRot { bytes: u64, member: u64 } =
        "bit rot corrupts {bytes} bytes on the disk of n{member}" | "{bytes} bytes on the disk of n{member} rot";
    DiskWiped { member: u64 } = "the disk of n{member} is wiped" | "n{member} has an empty disk in the place of its own";
    /// The power may never fail. If it does, one of the next two events follows, and then a `Kill`.
    PowerCutScheduled { member: u64, operations: u64 } =
        "power cut scheduled on n{member} after {operations} more disk operations"
        | "n{member} has power for {operations} more operations of its disk";
    PowerFailedInCommit { member: u64 } = "power of n{member} failed inside a commit";
    PowerFailedBetweenCommits { member: u64 } = "power of n{member} failed between two commits";

    // Actions of a member.
    Left { member: u64 } = "n{member} has left the cluster";
    DidNotStart { member: u64, cause: S } = "n{member} did not start: {cause}" | "n{member} stays away: {cause}";
    StoreRotted { member: u64, cause: S } = "n{member} is lost, its store has rotted: {cause}";
    StoppedForDisk { member: u64, cause: S } = "n{member} stopped for its disk: {cause}";
    StoppedByItself { member: u64, cause: S } = "n{member} stopped by itself: {cause}";
    EtcdExited { member: u64, how: S } = "n{member} {how}", if is_etcd_exit(how);
    /// The member has truncated conflicting entries, which is normal in raft.
    TailRemoved { member: u64, first: u64, last: u64 } = "n{member} removed the log's entries {first} to {last}";
    /// The member has finished a large deletion.
    Deleted { member: u64, keys: u64, ms: u64 } = "n{member} deleted {keys} keys in {ms} ms";
    /// The member has finished a transaction that writes and has large reads.
    LargeTransaction { member: u64, keys: u64, ms: u64 } = "n{member} read or deleted {keys} keys in {ms} ms";

    // The mirror and greedy clients. `what` is like `pause of the mirror`.
    MirrorReport { text: S } = "mirror: {text}";
    MirrorFault { what: S } = "{what} begins", if is_mirror_fault(what);
    MirrorFaultEnded { what: S } = "{what} ends", if is_mirror_fault(what);
    MirrorCompaction { side: S, revision: i64 } = "compact the {side} at revision {revision}";
    HeavyUser { load: S } = "a heavy user starts {load}";
    GreedyClient { credential: S, count: u64, requests: S, connections: u64, member: u64 } =
        "a greedy client with {credential} starts {count} {requests} on each of {connections} connections to n{member}";

    // The network of a live cluster. `links` is like `n1→n2, n2→n1`, or `n1` for a user's command.
    LivePartition { links: S } = "partition {links}", if is_links(links);
    LiveDelay { links: S, ms: u64 } = "delay {links} by {ms} ms";
    LiveHeal { links: S } = "heal {links}", if is_links(links);
    LiveHealAll = "heal all faults";
}

impl<'t> FaultEvent<&'t str> {
    /// Parses a description that this version or an earlier one has written.
    pub fn parse(text: &'t str) -> FaultEvent<&'t str> {
        let stall = StallFault::parse(text).map(Self::Stall);
        stall
            .or_else(|| parse_row(text))
            .unwrap_or(Self::Unknown(text))
    }

    /// Returns `None` if `event` is not a fault event.
    pub fn of(event: &'t HistoryEventKind) -> Option<FaultEvent<&'t str>> {
        match event {
            HistoryEventKind::Fault { what } => Some(what.borrowed()),
            _ => None,
        }
    }

    /// Returns the member whose process is killed, with or without a loss of power.
    pub fn killed_member(self) -> Option<u64> {
        match self {
            Self::Kill { member } | Self::Crash { member } => Some(member),
            _ => None,
        }
    }

    /// Returns the member whose running server has stopped by itself.
    pub fn exited_member(self) -> Option<u64> {
        match self {
            Self::Left { member }
            | Self::StoreRotted { member, .. }
            | Self::StoppedForDisk { member, .. }
            | Self::StoppedByItself { member, .. }
            | Self::EtcdExited { member, .. } => Some(member),
            _ => None,
        }
    }

    /// Returns the member whose disk begins to fail or delay operations.
    pub(crate) fn member_with_disk_fault(self) -> Option<u64> {
        match self {
            Self::DiskFails { member, .. }
            | Self::DiskFailsNext { member, .. }
            | Self::DiskFull { member, .. }
            | Self::DiskStall { member }
            | Self::DiskSlow { member, .. } => Some(member),
            _ => None,
        }
    }

    /// Returns the member that is restarted with `--force-new-cluster`.
    pub fn survivor(self) -> Option<u64> {
        match self {
            Self::ForceNewCluster { survivor } => Some(survivor),
            _ => None,
        }
    }

    /// Returns each client in `links` with each member on the other side.
    pub(crate) fn client_links(links: &str) -> Vec<(&str, u64)> {
        let mut clients = Vec::new();
        let mut side = 0;
        for (at, part) in links.split('"').enumerate() {
            match at % 2 {
                0 => side |= usize::from(part.contains('>')),
                _ => clients.push((part, side)),
            }
        }
        let members = String::from_iter(without_clients(links));
        let across = |(client, side)| {
            let other = members.split('>').nth(1 - side).unwrap_or_default();
            numbers_after("n", other).map(move |member| (client, member))
        };
        clients.into_iter().flat_map(across).collect()
    }

    /// Whether `links` has a link between two members.
    pub(crate) fn joins_members(links: &str) -> bool {
        let members = String::from_iter(without_clients(links));
        members == links || members.split('>').all(|side| side.contains('n'))
    }

    /// Returns the members that are alone on their side of `links`.
    pub(crate) fn single_sides(links: &str) -> impl Iterator<Item = u64> {
        without_clients(links)
            .flat_map(|it| it.split(' '))
            .filter_map(|side| side.strip_prefix('n')?.parse().ok())
    }
}

impl From<FaultEvent<&str>> for HistoryEventKind {
    fn from(fault: FaultEvent<&str>) -> HistoryEventKind {
        let what = Box::new(fault.map(|it| Text::from(*it)));
        HistoryEventKind::Fault { what }
    }
}

impl FaultEvent<Text> {
    /// Returns the same event with borrowed strings.
    pub fn borrowed(&self) -> FaultEvent<&str> {
        self.map(Text::as_str)
    }
}

impl From<&str> for Box<FaultEvent<Text>> {
    fn from(text: &str) -> Self {
        Box::new(FaultEvent::parse(text).map(|it| Text::from(*it)))
    }
}

impl Serialize for FaultEvent<Text> {
    fn serialize<W: Serializer>(&self, to: W) -> Result<W::Ok, W::Error> {
        to.collect_str(self)
    }
}

impl<'d> Deserialize<'d> for FaultEvent<Text> {
    fn deserialize<D: Deserializer<'d>>(from: D) -> Result<Self, D::Error> {
        Ok(*Box::<Self>::from(String::deserialize(from)?.as_str()))
    }
}

fn is_links(text: &str) -> bool {
    let mut characters = without_clients(text).flat_map(str::chars);
    characters.all(|it| "n0123456789+<->→, ".contains(it))
}

/// Returns the parts of `links` that are not the name of a client.
fn without_clients(links: &str) -> impl Iterator<Item = &str> {
    links.split('"').step_by(2)
}

fn is_etcd_exit(text: &str) -> bool {
    let starts = [
        "crashed with ",
        "ended by itself",
        "exceeded the ",
        "was in an endless loop",
        "was blocked in ",
    ];
    starts.iter().any(|start| text.starts_with(start))
}

fn is_mirror_fault(text: &str) -> bool {
    let ends = [" the mirror", " the source", " the destination"];
    ends.iter().any(|end| text.ends_with(end))
}

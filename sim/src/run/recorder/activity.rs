//! Keeps what the members report about their use of resources.

use std::collections::BTreeMap;

pub(super) type FirstBusyPart = Option<&'static str>;

#[derive(Default)]
pub(super) struct MemberActivity {
    pub(super) messages_sent: u64,
    /// Result of each member's last tick since the history was closed.
    pub(super) event_loops: BTreeMap<u64, FirstBusyPart>,
    pub(super) apis: BTreeMap<u64, Box<dyn Fn() -> FirstBusyPart + Send>>,
}

//! Holds: a step's call waits at a point until another step has reached a stage.

use gatehouse::window::ServerDelayPoint;
use gatehouse_judge::record::CallStage;
use serde::{Deserialize, Serialize};

/// Holds the first call of the step `step` at the point `at`, until the step `until` `is` at a stage.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct Hold {
    /// Label of the step that is held.
    pub step: String,
    /// The place at which it is held.
    pub at: HeldAt,
    /// Label of the awaited step.
    pub until: String,
    /// The awaited stage. The default is `answered`.
    #[serde(default = "answered")]
    pub is: CallStage,
    /// Label of the step at whose member the entry is held, and at whose member the stage `applied` counts. The default is
    /// `step`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub member_of: Option<String>,
}

fn answered() -> CallStage {
    CallStage::Answered
}

impl Hold {
    /// Returns the labels of the steps that the hold names, each with the name of its field.
    pub fn labels(&self) -> impl Iterator<Item = (&'static str, &String)> {
        let member_of = self.member_of.iter().map(|label| ("member_of", label));
        [("step", &self.step), ("until", &self.until)]
            .into_iter()
            .chain(member_of)
    }
}

/// A place at which a call or its log entry can be held.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
#[non_exhaustive]
pub enum HeldAt {
    /// On its way to the member.
    Arrival,
    /// After the member has looked up the credential of a v3 call, or the password hash for a login.
    AfterCheck,
    /// In a delay window of the server.
    Window(ServerDelayPoint),
    /// Before each chunk of a RangeStream except the first.
    RangeChunk,
    /// Before the member makes the entry visible. A follower learns late that it is committed, and keeps working. The
    /// leader stalls, as in the window `commit-to-publish`.
    Publication,
    /// On the response's way to the client.
    Response,
}

impl HeldAt {
    /// Returns all places. The parts of a raft snapshot belong to no call.
    pub fn all() -> impl Iterator<Item = HeldAt> {
        let windows = ServerDelayPoint::ALL.into_iter();
        let windows = windows.filter(|it| *it != ServerDelayPoint::SnapshotPartToNext);
        [HeldAt::Arrival, HeldAt::AfterCheck]
            .into_iter()
            .chain(windows.map(HeldAt::Window))
            .chain([HeldAt::RangeChunk, HeldAt::Publication, HeldAt::Response])
    }

    /// Returns the name in plans.
    pub fn name(self) -> &'static str {
        match self {
            HeldAt::Arrival => "arrival",
            HeldAt::AfterCheck => "after-check",
            HeldAt::Window(window) => window.name(),
            HeldAt::RangeChunk => "range-chunk-to-next",
            HeldAt::Publication => "publication",
            HeldAt::Response => "response",
        }
    }

    /// Whether a log entry is held here, and not a call.
    pub fn holds_entry(self) -> bool {
        matches!(
            self,
            HeldAt::Publication | HeldAt::Window(ServerDelayPoint::CommitToPublish)
        )
    }
}

impl TryFrom<String> for HeldAt {
    type Error = String;

    fn try_from(name: String) -> Result<HeldAt, String> {
        HeldAt::all().find(|it| it.name() == name).ok_or_else(|| {
            let names = Vec::from_iter(HeldAt::all().map(HeldAt::name)).join(", ");
            format!("a step cannot be held at \"{name}\"; expected one of {names}")
        })
    }
}

impl From<HeldAt> for String {
    fn from(at: HeldAt) -> String {
        at.name().to_owned()
    }
}

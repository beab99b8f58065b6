//! The stages through which a call passes.

use serde::{Deserialize, Serialize};
use std::fmt;

/// A stage of a call. A read is not committed or applied, and neither is a write that its member rejects at the check.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum CallStage {
    /// The client has sent the call.
    Sent,
    /// The call's member has first looked up its credential.
    Checked,
    /// The call's first log entry is committed.
    Committed,
    /// A member has applied that entry, and made it visible to other calls.
    Applied,
    /// The client has got the response. For a stream, that is the confirmation that it is open.
    Answered,
    /// The member is about to read a further chunk of a RangeStream, or any chunk of a backup. Only a call that a hold or
    /// an order names has this stage.
    Streaming,
}

impl fmt::Display for CallStage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            CallStage::Sent => "sent",
            CallStage::Checked => "checked",
            CallStage::Committed => "committed",
            CallStage::Applied => "applied",
            CallStage::Answered => "answered",
            CallStage::Streaming => "streaming",
        })
    }
}

//! The signatures that need other treatment than the checker's findings about calls.

/// Signature of a member that has ended by itself. The place of the crash follows it, if it is known.
pub const CRASH: &str = "member/crash";

/// Beginning of the signatures of findings that contradict the plan, and not the rules of etcd.
pub const PLAN: &str = "plan";

/// Signature of a cluster that has stopped serving.
pub const STUCK: &str = "cluster/stuck";

//! Tests of a RangeStream whose access changes after its first chunk.

use super::generated::assert_rejected;
use super::script::*;
use super::{assert_passes, assert_violates};
use crate::model::Refusal;
use crate::record::{CallStage, History, HistoryEventKind, Op};

#[derive(Clone, Copy)]
struct Read {
    in_parts: bool,
    serializable: bool,
    limit: i64,
    /// Whether the change comes before the response.
    overlaps: bool,
}

/// Returns a history in which alice's read of two keys is allowed and then gets `error`, and in which root makes `change`.
fn ended_read(read: Read, change: &Op, error: Refusal) -> History {
    let (mut script, root) = TestHistoryBuilder::with_auth();
    let alice = script.log_in("alice", 1, "alice", "old");
    for key in ["/app/x", "/app/y"] {
        script.execute("root", 1, Some(root), put(key, "1"));
    }
    let op = Op::Get {
        key: "/app/".into(),
        range_end: "/app0".into(),
        revision: 0,
        serializable: read.serializable,
        limit: read.limit,
        count_only: false,
        in_parts: read.in_parts,
        options: None,
    };
    let call = script.invoke("alice", 1, Some(alice), op);
    assert!(script.serve(call, script.index()).is_ok());
    script.execute("root", 1, Some(root), put("/app/y", "2"));
    if read.overlaps {
        script.execute("root", 1, Some(root), change.clone());
    }
    let outcome = refused(error);
    script.push(HistoryEventKind::Return { call, outcome });
    if !read.overlaps {
        script.execute("root", 1, Some(root), change.clone());
    }
    script.history()
}

#[test]
fn range_stream_may_end_only_with_the_error_of_a_change_during_the_call() {
    use Refusal::{Compacted, PermissionDenied, UserEmpty};
    let changes = [
        (revoke_role("alice", "app"), Some(PermissionDenied)),
        (user_delete("alice"), Some(PermissionDenied)),
        (change_password("alice", "new"), None),
        (Op::Compact { revision: 4 }, Some(Compacted)),
        (Op::Compact { revision: 3 }, None),
        (user_add("bob", "b"), None),
    ];
    for (change, correct) in &changes {
        for error in [PermissionDenied, UserEmpty, Compacted] {
            for bits in 0..16 {
                let read = Read {
                    in_parts: bits & 1 == 0,
                    serializable: bits & 2 != 0,
                    limit: i64::from(bits & 4 != 0),
                    overlaps: bits & 8 == 0,
                };
                let history = ended_read(read, change, error);
                if read.in_parts && read.limit == 0 && read.overlaps && *correct == Some(error) {
                    assert_passes(&history);
                } else {
                    assert_rejected(&history, &format!("{change:?} {error:?}"), bits);
                }
            }
        }
    }
}

#[test]
fn range_stream_gets_no_chunk_once_a_revocation_is_visible() {
    for is_visible in [false, true] {
        let (mut script, root) = TestHistoryBuilder::with_auth();
        let alice = script.log_in("alice", 1, "alice", "old");
        let op = serde_json::json!({"do": "get", "key": "/app/", "range_end": "/app0", "in_parts": true});
        let call = script.invoke("alice", 1, Some(alice), serde_json::from_value(op).unwrap());
        let answer = script.serve(call, script.index());
        let revocation = script.execute("root", 1, Some(root), revoke_role("alice", "app"));
        script.push(HistoryEventKind::Stage {
            call,
            step: "read".into(),
            stage: CallStage::Streaming,
            member: 1,
            index: std::num::NonZeroU64::new(script.index() - u64::from(!is_visible)),
        });
        script.respond(call, answer);
        match is_visible {
            true => assert_violates(
                &script.history(),
                "P13",
                &[call, revocation],
                &["a further chunk"],
            ),
            false => assert_passes(&script.history()),
        }
    }
}

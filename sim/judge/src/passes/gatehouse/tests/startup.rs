//! Tests that a member never serves an older state than before, even after a restart. This covers its data, status,
//! health and member list.

use super::script::*;
use super::{assert_passes, assert_violates};
use crate::model::Refusal;
use crate::record::{HealthProbe, HistoryEventKind, Op, Outcome, Reply};

/// Builds a history in which member 3 acknowledges a put and then restarts. After the restart, the member's store does
/// not yet contain the put.
///
/// Returns the history builder, the call number of root's login, and the member's applied index after the restart.
fn restarted_behind_own_write() -> (TestHistoryBuilder, u64, u64) {
    let (mut script, root) = TestHistoryBuilder::with_auth();
    let old = script.index();
    script.execute("root", 3, Some(root), put("/app/x", "1"));
    script.push(HistoryEventKind::Started {
        member: 3,
        index: old,
    });
    (script, root, old)
}

fn answer(script: &mut TestHistoryBuilder, token: Option<u64>, op: Op, reply: Reply) -> u64 {
    let call = script.invoke("root", 3, token, op);
    script.respond(call, Ok(reply));
    call
}

#[test]
fn read_after_a_restart_must_see_writes_that_the_member_acknowledged() {
    let (mut script, root, old) = restarted_behind_own_write();
    let call = script.read_at("root", 3, Some(root), local_get("/app/x"), old);
    assert_violates(
        &script.history(),
        "P4",
        &[call],
        &["had already served index"],
    );
}

#[test]
fn restarted_member_that_has_not_caught_up_is_live_but_not_ready() {
    let healthy = || Reply {
        healthy: true,
        ..Reply::default()
    };
    for (probe, reply, expected_text) in [
        (HealthProbe::Readyz, Reply::default(), None),
        (HealthProbe::Livez, healthy(), None),
        (HealthProbe::Grpc, healthy(), Some("as ready")),
        (HealthProbe::Livez, Reply::default(), Some("not live")),
    ] {
        let (mut script, ..) = restarted_behind_own_write();
        let call = answer(&mut script, None, Op::Health { probe }, reply);
        match expected_text {
            Some(words) => assert_violates(&script.history(), "P4", &[call], &[words]),
            None => assert_passes(&script.history()),
        }
    }
}

/// Builds a history in which member 3 answers `op` from its latest state. The function passes the correct response and
/// its log index to `change`, which may modify the response. Returns the history builder and the call number.
fn changed_answer(op: Op, change: impl FnOnce(&mut Reply, u64)) -> (TestHistoryBuilder, u64) {
    let (mut script, root) = TestHistoryBuilder::with_auth();
    let index = script.index();
    let call = script.invoke("root", 3, Some(root), op);
    let mut reply = script.serve(call, index).unwrap();
    change(&mut reply, index);
    script.respond(call, Ok(reply));
    (script, call)
}

#[test]
fn status_response_must_report_the_members_actual_applied_index() {
    let (script, _) = changed_answer(Op::Status {}, |reply, index| {
        reply.applied_index = index.cast_signed()
    });
    assert_passes(&script.history());
    for error in [-1, 1] {
        let (script, call) = changed_answer(Op::Status {}, |reply, index| {
            reply.applied_index = index.cast_signed() + error
        });
        assert_violates(
            &script.history(),
            "P4",
            &[call],
            &["reported the applied index"],
        );
    }
}

#[test]
fn member_list_must_contain_every_member() {
    let list = |names: &'static [&str]| {
        changed_answer(Op::MemberList { serializable: true }, |reply, _| {
            reply.names = names.iter().map(|name| (*name).into()).collect()
        })
    };
    assert_passes(&list(&["n1", "n2", "n3"]).0.history());
    for names in [&[][..], &["n1", "n3"]] {
        let (script, call) = list(names);
        assert_violates(&script.history(), "P4", &[call], &["n1 n2 n3"]);
    }
}

#[test]
fn voting_member_must_not_reject_a_call_as_unsupported_for_learners() {
    let (mut script, root) = TestHistoryBuilder::with_auth();
    let call = script.invoke("root", 3, Some(root), put("/app/x", "1"));
    let outcome = Outcome::Refused {
        code: "FailedPrecondition".into(),
        message: "etcdserver: rpc not supported for learner".into(),
    };
    script.push(HistoryEventKind::Return { call, outcome });
    assert_violates(&script.history(), "P4", &[call], &["was a voting member"]);
}

#[test]
fn lagging_member_must_not_reject_a_valid_token_on_a_serializable_read() {
    let (mut script, _) = TestHistoryBuilder::with_auth();
    script.lagging.insert(3);
    let alice = script.log_in("alice", 2, "alice", "old");
    let call = script.invoke("alice", 3, Some(alice), local_get("/app/x"));
    script.respond(call, Err(Refusal::InvalidToken));
    assert_violates(
        &script.history(),
        "P7",
        &[call, alice],
        &["was valid, and nothing had ended it"],
    );
}

#[test]
fn observe_rpc_must_deliver_every_election_leader_in_order() {
    for (skipped, expected_text) in [(0, None), (1, Some(", expected"))] {
        let (mut script, root) = TestHistoryBuilder::with_auth();
        let call = script.invoke(
            "observer",
            3,
            Some(root),
            Op::Observe {
                name: "e".into(),
                for_ms: 100,
            },
        );
        let mut reply = script.serve(call, script.index()).unwrap();
        for value in ["first", "second"] {
            script.execute("root", 1, Some(root), put("e/1", value));
            reply.kvs.extend(script.model().keys().holder("e").cloned());
        }
        reply.kvs.drain(..skipped);
        script.respond(call, Ok(reply));
        match expected_text {
            Some(words) => assert_violates(&script.history(), "P19", &[call], &[words]),
            None => assert_passes(&script.history()),
        }
    }
}

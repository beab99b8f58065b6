//! Tests that the checker names the right property for a wrongly accepted or rejected call: reused names (P15), key
//! range boundaries (P14), administration (P16) and data disclosed through transactions (P12).

use super::script::*;
use super::{assert_passes, assert_violates};
use crate::model::Refusal;
use crate::record::{Compare, CompareTargetValue, GrantKind, History, HistoryEventKind, Op, Reply};

fn range(key: &str, range_end: &str) -> Op {
    Op::get(key, range_end, 0)
}

fn write(key: &str) -> Op {
    Op::put(key, "1")
}

/// Builds a history in which alice may access the key ranges `grants`, in addition to the keys under `/app/`.
///
/// Returns the history builder, the call number of alice's login, and the numbers of the calls that granted the ranges.
fn script_with_grants(grants: &[(&str, &str)]) -> (TestHistoryBuilder, u64, Vec<u64>) {
    let (mut script, root) = TestHistoryBuilder::with_auth();
    let grant_calls = grants.iter().map(|(key, end)| {
        let op = grant("app", GrantKind::Readwrite, key, end);
        script.execute("root", 1, Some(root), op)
    });
    let grant_calls = grant_calls.collect();
    let alice = script.log_in("alice", 2, "alice", "old");
    (script, alice, grant_calls)
}

/// Number of the call that enables auth in [`TestHistoryBuilder::with_auth`].
const ALICES_CREATION_CALL: u64 = 3;
const AUTH_ENABLE_CALL: u64 = 7;

#[test]
fn allowing_a_forbidden_call_at_a_key_range_boundary_is_a_violation() {
    let edges: [(&[(&str, &str)], Op); 4] = [
        (&[], write("/app0")),
        (&[("a", "c"), ("d", "f")], range("b", "e")),
        (&[("a", "c")], range("b", "\0")),
        (&[("a", "c")], write("c")),
    ];
    for (grants, op) in edges {
        let (mut script, alice, _) = script_with_grants(grants);
        let call = script.force_allow("alice", 2, Some(alice), op);
        let words = ["has ever granted", "alice may only readwrite prefix /app/"];
        assert_violates(&script.history(), "P14", &[call], &words);
    }
    // A key far from every boundary is not a range error.
    let (mut script, alice, _) = script_with_grants(&[("a", "c")]);
    let call = script.force_allow("alice", 2, Some(alice), write("z"));
    assert_violates(&script.history(), "P1", &[call], &["has ever granted"]);
    // A permission that was revoked is not a range error either.
    let (mut script, root) = TestHistoryBuilder::with_auth();
    let alice = script.log_in("alice", 2, "alice", "old");
    let op = grant("app", GrantKind::Readwrite, "/app0", "");
    script.execute("root", 1, Some(root), op);
    let op = Op::RevokePermission {
        role: "app".into(),
        key: "/app0".into(),
        range_end: "".into(),
    };
    let revocation = script.execute("root", 1, Some(root), op);
    let call = script.force_allow("alice", 2, Some(alice), write("/app0"));
    assert_violates(
        &script.history(),
        "P2",
        &[call, revocation],
        &["had ended alice's"],
    );
}

#[test]
fn denying_a_permitted_call_at_a_key_range_boundary_is_a_violation() {
    let edges: [(&[(&str, &str)], Op); 3] = [
        // The cases: two adjoining grants, an unbounded grant, and a single key that adjoins a range.
        (&[("a", "c"), ("c", "e")], range("b", "d")),
        (&[("x", "\0")], write("y")),
        (&[("/app0", "")], write("/app0")),
    ];
    for (grants, op) in edges {
        let (mut script, alice, grant_calls) = script_with_grants(grants);
        let call = script.force_deny("alice", Some(alice), op, Refusal::PermissionDenied);
        let calls = [call, *grant_calls.last().unwrap()];
        assert_violates(
            &script.history(),
            "P14",
            &calls,
            &["which covers the range"],
        );
    }
    // If the member has not applied the grant, the cause may be lag and not a range error.
    let (mut script, root) = TestHistoryBuilder::with_auth();
    let alice = script.log_in("alice", 1, "alice", "old");
    script.lagging.insert(1);
    let op = grant("app", GrantKind::Readwrite, "x", "\0");
    let grant_calls = script.execute("root", 2, Some(root), op);
    let call = script.force_deny("alice", Some(alice), write("y"), Refusal::PermissionDenied);
    assert_violates(
        &script.history(),
        "P3",
        &[call, grant_calls],
        &["had given alice"],
    );
}

#[test]
fn recreating_a_deleted_role_must_not_restore_old_role_assignments() {
    let (mut script, root) = TestHistoryBuilder::with_auth();
    let alice = script.log_in("alice", 2, "alice", "old");
    let role = || crate::text::Text::from("app");
    let root = Some(root);
    let deleted = script.execute("root", 1, root, Op::RoleDelete { role: role() });
    script.execute("root", 1, root, Op::RoleAdd { role: role() });
    let op = grant("app", GrantKind::Readwrite, "/app/", "/app0");
    script.execute("root", 1, root, op);
    let call = script.force_allow("alice", 2, Some(alice), write("/app/x"));
    let words = ["alice had lost the role when", "does not restore it"];
    assert_violates(&script.history(), "P15", &[call, deleted], &words);
}

#[test]
fn recreated_user_does_not_inherit_its_former_roles() {
    let (mut script, root) = TestHistoryBuilder::with_auth();
    let root = Some(root);
    let deleted = script.execute("root", 1, root, user_delete("alice"));
    script.execute("root", 1, root, user_add("alice", "old"));
    let alice = script.log_in("alice", 2, "alice", "old");
    let call = script.force_allow("alice", 2, Some(alice), write("/app/x"));
    assert_violates(
        &script.history(),
        "P15",
        &[call, deleted],
        &["does not restore it"],
    );
}

#[test]
fn role_assignment_must_not_survive_deletion_of_the_role() {
    let (mut script, root) = TestHistoryBuilder::with_auth();
    let root = Some(root);
    script.execute("root", 1, root, Op::RoleDelete { role: "app".into() });
    let user = Op::UserGet {
        user: "alice".into(),
    };
    let call = script.invoke("root", 1, root, user);
    let index = script.index();
    let mut reply = script.serve(call, index).unwrap();
    reply.names.push("app".into());
    script.respond(call, Ok(reply));
    assert_violates(&script.history(), "P15", &[call], &["returned app"]);

    let (mut script, root) = TestHistoryBuilder::with_auth();
    let root = Some(root);
    script.execute("root", 1, root, Op::RoleDelete { role: "app".into() });
    script.execute("root", 1, root, Op::RoleAdd { role: "app".into() });
    let call = script.execute("root", 1, root, grant_role("alice", "app"));
    let revision = script.model().accounts().revision();
    let mut history = script.history();
    for event in &mut history.events {
        if let HistoryEventKind::Applied(applied) = &mut event.what
            && applied.auth_revision == revision
        {
            applied.auth_revision -= 1;
        }
    }
    assert_violates(&history, "P15", &[call], &["auth revision was"]);
}

#[test]
fn root_user_must_keep_the_root_role_while_auth_is_enabled() {
    let ops = [
        user_delete("root"),
        revoke_role("root", "root"),
        Op::RoleDelete {
            role: "root".into(),
        },
    ];
    for op in ops {
        let (mut script, root) = TestHistoryBuilder::with_auth();
        let call = script.invoke("root", 1, Some(root), op);
        let request = script.propose(call);
        let revision = script.model().accounts().revision();
        let _ = script.commit_as(request, revision, Ok(Reply::default()));
        script.respond(call, Ok(Reply::default()));
        assert_violates(&script.history(), "P16", &[call], &["user root must exist"]);
    }
    // The call is rejected, but with the wrong error.
    let (mut script, _) = TestHistoryBuilder::with_auth();
    let op = user_delete("root");
    let call = script.force_deny("ada", None, op, Refusal::InvalidManagement);
    let words = ["should have been refused with `user name is empty`"];
    assert_violates(&script.history(), "P1", &[call, AUTH_ENABLE_CALL], &words);

    let mut script = TestHistoryBuilder::new();
    let call = script.force_allow("root", 1, None, Op::AuthEnable {});
    assert_violates(&script.history(), "P16", &[call], &["user root must exist"]);
}

#[test]
fn allowing_an_admin_call_from_a_non_admin_is_a_violation() {
    let (mut script, _) = TestHistoryBuilder::with_auth();
    let alice = script.log_in("alice", 2, "alice", "old");
    let call = script.force_allow("alice", 2, Some(alice), user_add("eve", "e"));
    assert_violates(&script.history(), "P16", &[call], &["has ever granted"]);

    // For a user whose admin role was revoked, the violation is P2.
    let (mut script, root) = TestHistoryBuilder::with_auth();
    script.execute("root", 1, Some(root), grant_role("alice", "root"));
    let alice = script.log_in("alice", 2, "alice", "old");
    let revocation = script.execute("root", 1, Some(root), revoke_role("alice", "root"));
    let call = script.force_allow("alice", 2, Some(alice), user_add("eve", "e"));
    assert_violates(
        &script.history(),
        "P2",
        &[call, revocation],
        &["had ended alice's"],
    );
}

#[test]
fn users_must_be_allowed_to_list_their_own_roles() {
    let (mut script, _) = TestHistoryBuilder::with_auth();
    let alice = script.log_in("alice", 2, "alice", "old");
    let user = "alice".into();
    let call = script.invoke("alice", 2, Some(alice), Op::UserGet { user });
    let index = script.index();
    let _ = script.serve(call, index);
    script.respond(call, Err(Refusal::PermissionDenied));
    assert_violates(
        &script.history(),
        "P16",
        &[call, ALICES_CREATION_CALL],
        &["had given alice"],
    );
}

/// Builds a history in which the user `user_name` sends `op` and receives `response`. The member answers without
/// writing a log entry. If `user_name` is empty, the caller is anonymous. Returns the history and the call's number.
fn history_with_response(
    user_name: &str,
    op: Op,
    response: Result<Reply, Refusal>,
) -> (History, u64) {
    let (mut script, root) = TestHistoryBuilder::with_auth();
    let token = match user_name {
        "" => None,
        "root" => Some(root),
        user => Some(script.log_in(user, 2, user, "old")),
    };
    let call = script.invoke(user_name, 2, token, op);
    let index = script.index();
    let _ = script.serve(call, index);
    script.respond(call, response);
    (script.history(), call)
}

const MOVE_LEADER: Op = Op::MoveLeader { to: 2 };

#[test]
fn cluster_queries_need_a_login_and_maintenance_calls_need_an_admin() {
    let done = Ok(Reply::default());
    let rows = [
        ("root", MOVE_LEADER, done.clone()),
        // The checker does not know which member is the leader.
        ("root", MOVE_LEADER, Err(Refusal::NotLeader)),
        ("alice", MOVE_LEADER, Err(Refusal::PermissionDenied)),
        (
            "alice",
            Op::MemberList {
                serializable: false,
            },
            done.clone(),
        ),
        ("alice", Op::Alarms {}, done),
        ("alice", Op::Defragment {}, Err(Refusal::PermissionDenied)),
        ("", Op::Defragment {}, Err(Refusal::UserEmpty)),
        ("", Op::Alarms {}, Err(Refusal::UserEmpty)),
    ];
    for (user_name, op, response) in rows {
        assert_passes(&history_with_response(user_name, op, response).0);
    }
}

#[test]
fn wrongly_allowing_or_denying_a_maintenance_call_is_a_violation() {
    let done = Ok(Reply::default());
    let rows = [
        (
            "alice",
            MOVE_LEADER,
            done.clone(),
            "P16",
            "none of alice's roles",
        ),
        // This error implies that the caller passed the permission check.
        (
            "alice",
            MOVE_LEADER,
            Err(Refusal::NotLeader),
            "P16",
            "none of alice's roles",
        ),
        ("", Op::Defragment {}, done.clone(), "P2", "an anonymous"),
        (
            "",
            Op::MemberList {
                serializable: false,
            },
            done,
            "P16",
            "an anonymous",
        ),
        (
            "alice",
            Op::MemberList {
                serializable: false,
            },
            Err(Refusal::PermissionDenied),
            "P16",
            "it needs no permission",
        ),
    ];
    for (user_name, op, response, property, words) in rows {
        // Only an anonymous caller loses access when auth is enabled.
        let depends_on_auth = user_name.is_empty();
        let (history, call) = history_with_response(user_name, op, response);
        let calls = [call, AUTH_ENABLE_CALL];
        let named = if depends_on_auth {
            &calls[..]
        } else {
            &calls[..1]
        };
        assert_violates(&history, property, named, &[words]);
    }
}

#[test]
fn wrongly_allowed_txn_is_classified_by_the_kind_of_missing_permission() {
    let nested = |op: Op| Op::Txn {
        compare: vec![],
        success: vec![Op::Txn {
            compare: vec![],
            success: vec![],
            failure: vec![op],
        }],
        failure: vec![get("/app/x")],
    };
    let compare = |depth| {
        let inner = Op::Txn {
            compare: vec![Compare::equals("/app0", CompareTargetValue::Version(0))],
            success: vec![write("/app/x")],
            failure: vec![],
        };
        if depth == 0 { inner } else { nested(inner) }
    };
    let rows = [
        ("P12", nested(get("/other"))),
        ("P12", nested(get("/app0"))), // At a range boundary, but nested.
        ("P1", nested(write("/other"))),
        ("P12", compare(1)),
        ("P14", compare(0)),
    ];
    for (property, op) in rows {
        let (mut script, alice, _) = script_with_grants(&[]);
        let call = script.force_allow("alice", 2, Some(alice), op);
        assert_violates(&script.history(), property, &[call], &[]);
    }
}

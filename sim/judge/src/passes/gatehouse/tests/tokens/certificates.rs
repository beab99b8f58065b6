//! Tests of client certificates. A call without a token acts as the user in the certificate's CN (P8), regardless of
//! password changes.

use super::script::*;
use super::{assert_passes, assert_violates};
use crate::model::Refusal;
use crate::record::{HistoryEventKind, Op, Reply};

/// Id of alice's client certificate in the test history. A token is identified by the call number of its login. A
/// certificate has no login, so the test gives it this number instead.
const CERTIFICATE: u64 = 1_000_000;

/// Builds a cluster that has auth enabled. One client has a certificate whose common name (CN) is alice. Returns the
/// history builder and the call number of root's login.
fn script_with_certificate() -> (TestHistoryBuilder, u64) {
    let (mut script, root) = TestHistoryBuilder::with_auth();
    script.push(HistoryEventKind::Certified {
        client: "service".into(),
        user: "alice".into(),
    });
    script
        .external_users
        .insert(CERTIFICATE, "alice".to_owned());
    (script, root)
}

/// Records a call from the client that holds alice's certificate, and returns the call number. `decided` is the result
/// of the call. If `is_named` is true, the call's log entry names alice as its user. Otherwise the entry names no user.
fn call(
    script: &mut TestHistoryBuilder,
    op: Op,
    decided: Result<(), Refusal>,
    is_named: bool,
) -> u64 {
    let call = script.invoke("service", 1, None, op);
    let request = script.propose(call);
    let revision = script.model().accounts().revision();
    let answer = decided.map(|()| Reply::default());
    let named = is_named.then_some(CERTIFICATE);
    let answer = script.commit_named(request, revision, answer, named);
    script.respond(call, answer);
    call
}

#[test]
fn certificate_works_after_a_password_change_but_not_after_user_deletion() {
    let (mut script, root) = script_with_certificate();
    call(&mut script, put("/app/x", "1"), Ok(()), true);
    script.execute("root", 1, Some(root), change_password("alice", "new"));
    call(&mut script, put("/app/x", "2"), Ok(()), true);
    script.execute("root", 1, Some(root), user_delete("alice"));
    let denied = Err(Refusal::PermissionDenied);
    call(&mut script, put("/app/x", "3"), denied, true);
    let unknown = Err(Refusal::UserNotFound);
    call(&mut script, user_add("mallory", "m"), unknown, true);
    assert_passes(&script.clone().history());
    let late = call(&mut script, put("/app/x", "4"), Ok(()), true);
    let verdict = crate::judgement::verdict_of(&script.history());
    assert_eq!(verdict.calls.first(), Some(&late), "{verdict:?}");
}

#[test]
fn log_entry_must_name_the_user_from_the_client_certificate() {
    let (mut script, _) = script_with_certificate();
    let empty = Err(Refusal::UserEmpty);
    let put = call(&mut script, put("/app/x", "1"), empty, false);
    let words = ["names no user, but its client's certificate is alice's"];
    assert_violates(&script.history(), "P8", &[put], &words);
}

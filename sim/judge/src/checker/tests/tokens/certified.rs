//! Tests of client certificates. A call without a token acts as the user in the certificate's CN (P8), regardless of
//! password changes.

use super::script::*;
use super::{breaks, passes};
use crate::model::Refusal;
use crate::record::{Op, Reply, What};

/// Credential number of alice's certificate in the script.
const CERTIFICATE: u64 = 1_000_000;

/// Returns a cluster with auth enabled and a client whose certificate names alice, and root's login.
fn certified() -> (Script, u64) {
    let (mut script, root) = Script::with_auth();
    script.push(What::Certified {
        client: "service".into(),
        user: "alice".into(),
    });
    script.bearers.insert(CERTIFICATE, "alice".to_owned());
    (script, root)
}

/// Makes a call from the client with the certificate, with the given decision. The entry names alice if `is_named` is
/// set, and no user otherwise.
fn call(script: &mut Script, op: Op, decided: Result<(), Refusal>, is_named: bool) -> u64 {
    let call = script.invoke("service", 1, None, op);
    let request = script.propose(call);
    let revision = script.model().accounts().revision();
    let answer = decided.map(|()| Reply::default());
    let named = is_named.then_some(CERTIFICATE);
    let answer = script.commit_named(request, revision, answer, named);
    script.end(call, answer);
    call
}

#[test]
fn a_certificate_outlives_the_password_and_keeps_no_right() {
    let (mut script, root) = certified();
    call(&mut script, put("/app/x", "1"), Ok(()), true);
    script.done("root", 1, Some(root), change_password("alice", "new"));
    call(&mut script, put("/app/x", "2"), Ok(()), true);
    script.done("root", 1, Some(root), user_delete("alice"));
    let denied = Err(Refusal::PermissionDenied);
    call(&mut script, put("/app/x", "3"), denied, true);
    let unknown = Err(Refusal::UserNotFound);
    call(&mut script, user_add("mallory", "m"), unknown, true);
    passes(&script.clone().history());
    let late = call(&mut script, put("/app/x", "4"), Ok(()), true);
    let verdict = crate::judgement::verdict_of(&script.history());
    assert_eq!(verdict.calls.first(), Some(&late), "{verdict:?}");
}

#[test]
fn an_entry_names_whom_the_certificate_names() {
    let (mut script, _) = certified();
    let empty = Err(Refusal::UserEmpty);
    let put = call(&mut script, put("/app/x", "1"), empty, false);
    let words = ["names nobody, but its client's certificate is alice's"];
    breaks(&script.history(), "P8", &[put], &words);
}

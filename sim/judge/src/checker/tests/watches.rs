//! Tests of the events that a watch receives and of the point at which it must end.

use super::script::*;
use super::{breaks, passes};
use crate::model::Refusal;
use crate::record::{Change, Op, Reply, Watched, What};

/// Number of the call that enables auth.
const ENABLED: u64 = 7;

fn watch(key: &str, range_end: &str) -> Op {
    Op::Watch {
        key: key.into(),
        range_end: range_end.into(),
        start_revision: 0,
        for_ms: 1000,
    }
}

fn change(revision: i64, key: &str, value: &str) -> Change {
    Change {
        revision,
        key: key.into(),
        value: Some(value.into()),
    }
}

/// An open watch in a scripted history.
struct Watching {
    call: u64,
    revision: i64,
}

impl Watching {
    /// Opens a watch on member 2, at that member's latest state.
    fn open(script: &mut Script, token: Option<u64>, op: Op) -> Watching {
        let call = script.invoke("watcher", 2, token, op);
        let index = script.applied(2);
        let revision = script.serve(call, index).expect("a right").revision;
        Watching { call, revision }
    }

    /// Ends the watch. The member cancels it with the error `ended`, or the stream breaks if that is `None`.
    fn end(&self, script: &mut Script, changes: Vec<Change>, ended: Option<Refusal>) {
        let ended = ended.map(|refusal| format!("etcdserver: {}", refusal.text()).into());
        let left = false;
        self.finish(
            script,
            Watched {
                changes,
                ended,
                left,
            },
        );
    }

    /// Ends the watch as a client that closes it after its planned duration.
    fn leave(&self, script: &mut Script, changes: Vec<Change>) {
        let left = true;
        let watched = Watched {
            changes,
            left,
            ..Watched::default()
        };
        self.finish(script, watched);
    }

    fn finish(&self, script: &mut Script, watched: Watched) {
        let reply = Reply {
            revision: self.revision,
            watched: Some(Box::new(watched)),
            ..Reply::default()
        };
        script.end(self.call, Ok(reply));
    }
}

/// Makes alice open a permitted watch and then lose her role between two writes. Returns the script, the watch and the
/// revoking call.
fn revoked() -> (Script, Watching, u64) {
    let (mut script, root) = Script::with_auth();
    let alice = script.log_in("alice", 1, "alice", "old");
    let watching = Watching::open(&mut script, Some(alice), watch("/app/", "/app0"));
    script.done("root", 1, Some(root), put("/app/x", "1"));
    script.done("root", 1, Some(root), put("/other", "1"));
    let taken = script.done("root", 1, Some(root), revoke_role("alice", "app"));
    script.done("root", 1, Some(root), put("/app/x", "2"));
    (script, watching, taken)
}

#[test]
fn a_watch_ends_where_the_right_was_taken() {
    let denied = Some(Refusal::PermissionDenied);
    let (mut script, watching, _) = revoked();
    watching.end(&mut script, vec![change(2, "/app/x", "1")], denied);
    passes(&script.history());
    // The client may receive fewer events if the stream breaks.
    let (mut script, watching, _) = revoked();
    watching.end(&mut script, vec![], None);
    passes(&script.history());
    let (mut script, watching, taken) = revoked();
    let told = vec![change(2, "/app/x", "1"), change(4, "/app/x", "2")];
    watching.end(&mut script, told, None);
    breaks(
        &script.history(),
        "P13",
        &[watching.call, taken],
        &["was told of /app/x=2 of revision 4, but had to end at revision 3"],
    );
    let (mut script, watching, taken) = revoked();
    watching.end(&mut script, vec![], Some(Refusal::InvalidToken));
    breaks(
        &script.history(),
        "P13",
        &[watching.call, taken],
        &["invalid auth token", "permission denied"],
    );
}

#[test]
fn a_password_change_and_a_period_without_auth_end_watches() {
    for renewed in [true, false] {
        let (mut script, root) = Script::with_auth();
        let alice = script.log_in("alice", 1, "alice", "old");
        let watching = Watching::open(&mut script, Some(alice), watch("/app/x", ""));
        if renewed {
            script.done("root", 1, Some(root), change_password("alice", "new"));
        } else {
            script.done("root", 1, Some(root), Op::AuthDisable {});
            // The watch continues while auth is disabled.
            script.done("root", 1, None, put("/app/x", "1"));
            script.done("root", 1, None, Op::AuthEnable {});
        }
        let told = if renewed {
            vec![]
        } else {
            vec![change(2, "/app/x", "1")]
        };
        watching.end(&mut script, told, Some(Refusal::InvalidToken));
        passes(&script.history());
    }
}

#[test]
fn a_watch_is_not_ended_without_a_reason() {
    let (mut script, root) = Script::with_auth();
    let alice = script.log_in("alice", 1, "alice", "old");
    let watching = Watching::open(&mut script, Some(alice), watch("/app/x", ""));
    script.done("root", 1, Some(root), user_add("bob", "1"));
    watching.end(&mut script, vec![], Some(Refusal::PermissionDenied));
    breaks(
        &script.history(),
        "P13",
        &[watching.call],
        &["nothing had taken the right"],
    );
}

#[test]
fn anonymous_watches_end_when_auth_is_switched_on() {
    let mut script = Script::new();
    let watching = Watching::open(&mut script, None, watch("a", "\0"));
    script.done("root", 1, None, put("b", "1"));
    for op in setup() {
        script.done("root", 1, None, op);
    }
    let told = vec![change(2, "b", "1")];
    watching.end(&mut script, told, Some(Refusal::UserEmpty));
    passes(&script.history());
}

#[test]
fn a_watch_is_told_every_change_once_and_in_order() {
    let written = [
        change(2, "/app/x", "1"),
        change(3, "/app/y", "1"),
        change(4, "/app/x", "2"),
    ];
    let rows: [(&[usize], Option<&str>); 5] = [
        (&[0, 1, 2], None),
        (&[0, 1], None),
        (
            &[0, 2],
            Some("told of /app/x=2 of revision 4 where /app/y=1 of revision 3 came next"),
        ),
        (
            &[0, 0],
            Some("told of /app/x=1 of revision 2 where /app/y=1 of revision 3 came next"),
        ),
        (
            &[1, 0],
            Some("told of /app/x=1 of revision 2 after /app/y=1 of revision 3"),
        ),
    ];
    for (told, defect) in rows {
        let (mut script, root) = Script::with_auth();
        let watching = Watching::open(&mut script, Some(root), watch("/app/", "/app0"));
        for Change { key, value, .. } in &written {
            let value = value.as_deref().unwrap_or_default();
            script.done("root", 1, Some(root), put(key, value));
        }
        let told = told.iter().map(|at| written[*at].clone()).collect();
        watching.end(&mut script, told, None);
        match defect {
            None => passes(&script.history()),
            Some(words) => breaks(&script.history(), "P11", &[watching.call], &[words]),
        }
    }
}

/// Makes alice watch a stable cluster, writes a key, revokes her role and waits `after_ms`. Returns the script, the
/// watch and the revoking call.
fn listened(after_ms: u64) -> (Script, Watching, u64) {
    let (mut script, root) = Script::with_auth();
    script.push(What::Role {
        member: 1,
        term: 1,
        leader: true,
    });
    script.wait_ms(3000);
    let alice = script.log_in("alice", 1, "alice", "old");
    let watching = Watching::open(&mut script, Some(alice), watch("/app/", "/app0"));
    script.done("root", 1, Some(root), put("/app/x", "1"));
    let taken = script.done("root", 1, Some(root), revoke_role("alice", "app"));
    script.wait_ms(after_ms);
    (script, watching, taken)
}

#[test]
fn whoever_listens_to_the_end_hears_everything_in_time() {
    let told = || vec![change(2, "/app/x", "1")];
    for after_ms in [1900, 2100] {
        let is_late = after_ms > 2000;
        let (mut script, watching, _) = listened(after_ms);
        watching.leave(&mut script, vec![]);
        if is_late {
            let words = ["was never told of /app/x=1 of revision 2", "n2 knew that"];
            breaks(&script.history(), "P11", &[watching.call], &words);
        } else {
            passes(&script.history());
        }
        let (mut script, watching, taken) = listened(after_ms);
        watching.leave(&mut script, told());
        if is_late {
            let words = ["was not ended", "permission denied"];
            breaks(&script.history(), "P13", &[watching.call, taken], &words);
        } else {
            passes(&script.history());
        }
        // A broken stream may have missed any later event.
        let (mut script, watching, _) = listened(after_ms);
        watching.end(&mut script, vec![], None);
        passes(&script.history());
    }
}

#[test]
fn no_watch_is_opened_without_the_right() {
    let (mut script, _) = Script::with_auth();
    let alice = script.log_in("alice", 1, "alice", "old");
    let index = script.index();
    script.read_at("alice", 2, Some(alice), watch("/b", ""), index);
    passes(&script.history());
    let (mut script, root) = Script::with_auth();
    // This write advances the revision. Otherwise, the watch could have been created before auth was enabled.
    script.done("root", 1, Some(root), put("/app/x", "1"));
    let alice = script.log_in("alice", 1, "alice", "old");
    let open = script.invoke("alice", 2, Some(alice), watch("/app/x", "\0"));
    let index = script.index();
    assert_eq!(script.serve(open, index), Err(Refusal::PermissionDenied));
    let revision = script.model().kv_revision();
    let reply = Reply {
        revision,
        watched: Some(Box::default()),
        ..Reply::default()
    };
    script.end(open, Ok(reply));
    breaks(
        &script.history(),
        "P14",
        &[open, ENABLED],
        &["watch /app/x and up"],
    );
}

#[test]
fn revocation_that_a_snapshot_skips_ends_the_watch() {
    for granted_again in [true, false] {
        let (mut script, root) = Script::with_auth();
        let alice = script.log_in("alice", 1, "alice", "old");
        let watching = Watching::open(&mut script, Some(alice), watch("/app/x", ""));
        script.lagging.insert(2);
        let revoked = script.done("root", 1, Some(root), revoke_role("alice", "app"));
        script.done("root", 1, Some(root), put("/app/x", "1"));
        if granted_again {
            script.done("root", 1, Some(root), grant_role("alice", "app"));
        }
        script.install(2);
        script.lagging.remove(&2);
        let told = vec![change(2, "/app/x", "1")];
        watching.end(&mut script, told, None);
        breaks(
            &script.history(),
            "P13",
            &[watching.call, revoked],
            &["revision 1"],
        );
    }
}

#[test]
fn a_lost_watch_says_nothing() {
    let (mut script, root) = Script::with_auth();
    let call = script.invoke("root", 2, Some(root), watch("/app/", "/app0"));
    script.lose(call);
    passes(&script.history());
}

#[test]
fn a_watch_ends_where_its_past_has_been_forgotten() {
    for start_revision in [3, 4] {
        let mut script = Script::new();
        for value in ["1", "2", "3"] {
            script.done("a", 1, None, put("x", value));
        }
        script.done("a", 1, None, Op::Compact { revision: 4 });
        let op = Op::Watch {
            key: "x".into(),
            range_end: "".into(),
            start_revision,
            for_ms: 1000,
        };
        let watching = Watching::open(&mut script, None, op);
        watching.end(&mut script, vec![], Some(Refusal::Compacted));
        if start_revision < 4 {
            passes(&script.history());
        } else {
            breaks(&script.history(), "P13", &[watching.call], &["was ended"]);
        }
    }
}

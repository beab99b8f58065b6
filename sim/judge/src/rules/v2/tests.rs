//! Tests of the v2 checker with correct histories, and with variants that have one wrong response.

use super::{HistorySplitByApiVersion, split};
use crate::facts::gatehouse::deadlines::Deadlines;
use crate::facts::timeline::Timeline;
use crate::record::{
    Event, FORMAT_VERSION, Header, History, HistoryEventKind, Op, Outcome, Reply, ReturnedKeyValue,
    V2Ask,
};
use crate::verdict::VerdictKind;

/// One call in a test, as a tuple of the credentials, the request and the response. The credentials have the form
/// `user:password`. The response is one of these strings:
/// - the empty string, for success without a value;
/// - `denied`, if permission was denied;
/// - `refused`, if the request was invalid;
/// - any other text, which is the returned value.
type TestCall = (&'static str, V2Ask, &'static str);

fn history(calls: Vec<TestCall>) -> History {
    let calls = calls.into_iter().map(|response| (1, response));
    history_of(calls.collect(), (0, 0))
}

/// Builds a history from `calls`. Each call is paired with the number of the member that receives it.
///
/// The calls are numbered from 1 and run one after another, with one exception. The call with the number `late` does
/// not return until the call with the number `after` has returned.
fn history_of(calls: Vec<(u64, TestCall)>, (late, after): (u64, u64)) -> History {
    let mut events = Vec::new();
    let mut last = None;
    for (call, (member, (credentials, request, response))) in (1..).zip(calls) {
        let (user, password) = credentials.split_once(':').unwrap_or_default();
        let op = Box::new(Op::V2 {
            user: user.into(),
            password: password.into(),
            ask: request,
        });
        let token = None;
        events.push(HistoryEventKind::Invoke {
            call,
            client: "client".into(),
            member,
            token,
            op,
        });
        let refused = |code: &str| Outcome::Refused {
            code: code.into(),
            message: "".into(),
        };
        let outcome = match response {
            "denied" => refused("PermissionDenied"),
            "refused" => refused("FailedPrecondition"),
            "" => Outcome::Ok(Box::default()),
            value => {
                let pair = ReturnedKeyValue {
                    value: value.into(),
                    ..ReturnedKeyValue::default()
                };
                Outcome::Ok(Box::new(Reply {
                    kvs: vec![pair],
                    ..Reply::default()
                }))
            }
        };
        let answer = HistoryEventKind::Return { call, outcome };
        if call == late {
            last = Some(answer);
            continue;
        }
        events.push(answer);
        if call == after {
            events.extend(last.take());
        }
    }
    let events = (1..).zip(events).map(|(at_us, what)| Event { at_us, what });
    History {
        header: Header {
            version: FORMAT_VERSION,
            members: 1,
            ..Header::default()
        },
        events: events.collect(),
    }
}

fn auth_setup() -> Vec<TestCall> {
    let user = |name: &str, roles: &[&str]| V2Ask::User {
        name: name.into(),
        password: "p1".into(),
        roles: roles.iter().map(|&role| role.into()).collect(),
    };
    let role = V2Ask::Role {
        role: "r".into(),
        read: vec!["/s*".into()],
        write: vec![],
    };
    vec![
        ("", put("one"), ""),
        ("", role, ""),
        ("", user("root", &[]), ""),
        ("", user("bob", &["r"]), ""),
        ("", V2Ask::Enable {}, ""),
        (
            "root:p1",
            V2Ask::RoleDelete {
                role: "guest".into(),
            },
            "",
        ),
    ]
}

fn get() -> V2Ask {
    V2Ask::Get {
        key: "/s".into(),
        quorum: false,
    }
}

#[track_caller]
fn assert_verdict(more: Vec<TestCall>, kind: VerdictKind) {
    let mut calls = auth_setup();
    calls.extend(more);
    let parts = split_history(&history(calls)).unwrap();
    assert!(parts.rest.is_none());
    let verdict = parts.check_v2(&mut Default::default());
    assert_eq!(verdict.kind, kind, "{verdict}");
}

pub(super) fn split_history(history: &History) -> Option<HistorySplitByApiVersion> {
    let timeline = Timeline::of(history);
    split(&timeline, &Deadlines::of(&timeline))
}

#[test]
fn v2_checker_accepts_correct_responses_and_rejects_wrong_ones() {
    let watch = || V2Ask::Watch { key: "/s".into() };
    let (right, wrong) = (VerdictKind::Ok, VerdictKind::Violation);
    assert_verdict(vec![("bob:p1", get(), "one"), ("", get(), "denied")], right);
    assert_verdict(vec![("bob:p1", get(), "two")], wrong);
    assert_verdict(vec![("bob:p2", get(), "one")], wrong);
    assert_verdict(vec![("", get(), "one")], wrong);
    assert_verdict(vec![("bob:p1", get(), "denied")], wrong);
    assert_verdict(vec![("bob:p1", revoke(), "denied")], right);
    assert_verdict(
        vec![("root:p1", revoke(), ""), ("bob:p1", get(), "denied")],
        right,
    );
    assert_verdict(
        vec![("root:p1", revoke(), ""), ("bob:p1", get(), "one")],
        wrong,
    );
    assert_verdict(
        vec![("root:p1", revoke(), ""), ("root:p1", revoke(), "refused")],
        right,
    );
    assert_verdict(
        vec![("root:p1", put("two"), ""), ("bob:p1", watch(), "one")],
        right,
    );
    assert_verdict(vec![("bob:p1", watch(), "two")], wrong);
    assert_verdict(vec![("bob:p1", put("two"), "")], wrong);
    assert_verdict(
        vec![(
            "root:p1",
            V2Ask::UserDelete {
                name: "root".into(),
            },
            "",
        )],
        wrong,
    );
}

/// Asserts that the calls in `more` cause a violation, and that the verdict names the anomaly `name`.
///
/// The calls in `more` follow a fixed list of setup calls, which every member has applied. The first call in `more`
/// stays in flight until the next `before` calls have returned. If `before` is 0, no calls overlap.
#[track_caller]
fn assert_anomaly(more: Vec<(u64, TestCall)>, before: u64, name: &str) {
    let mut calls: Vec<(u64, TestCall)> = auth_setup()
        .into_iter()
        .map(|response| (1, response))
        .collect();
    let other = V2Ask::Put {
        key: "/u".into(),
        value: "three".into(),
    };
    calls.push((1, ("root:p1", other, "")));
    for (member, role) in [(2, "two"), (3, "three")] {
        let role = V2Ask::Role {
            role: role.into(),
            read: vec![],
            write: vec![],
        };
        calls.push((member, ("root:p1", role, "")));
    }
    let first = calls.len() as u64 + 1;
    calls.extend(more);
    let late = if before == 0 {
        (0, 0)
    } else {
        (first, first + before)
    };
    let verdict = split_history(&history_of(calls, late))
        .unwrap()
        .check_v2(&mut Default::default());
    assert_eq!(verdict.kind, VerdictKind::Violation, "{name}: {verdict}");
    let expected = format!(" gave a wrong answer: over the v2 API, {name}: ");
    assert!(verdict.sentence.contains(&expected), "{name}: {verdict}");
}

fn put(value: &str) -> V2Ask {
    V2Ask::Put {
        key: "/s".into(),
        value: value.into(),
    }
}

/// Returns a request that changes the permissions of the role `r`, which the user `bob` holds. If `allows` is true, the
/// request grants the role access to the keys that match `pattern`. Otherwise it revokes that access.
fn pattern(pattern: &str, allows: bool) -> V2Ask {
    let (role, pattern) = ("r".into(), pattern.into());
    match allows {
        true => V2Ask::Allow { role, pattern },
        false => V2Ask::Forbid { role, pattern },
    }
}

fn revoke() -> V2Ask {
    V2Ask::Revoke {
        name: "bob".into(),
        role: "r".into(),
    }
}

fn root(member: u64, request: V2Ask) -> (u64, TestCall) {
    (member, ("root:p1", request, ""))
}

#[test]
fn verdict_names_the_stale_data_that_caused_a_wrong_response() {
    let watch = V2Ask::Watch { key: "/s".into() };
    let password = || V2Ask::User {
        name: "bob".into(),
        password: "p2".into(),
        roles: vec![],
    };
    let old_password = "a member used an outdated password";
    for (before, call, name) in [
        (
            vec![root(1, revoke())],
            ("bob:p1", get(), "one"),
            "a read was decided by outdated permissions",
        ),
        (
            vec![
                root(1, pattern("/s", true)),
                root(3, pattern("/t", true)),
                root(1, revoke()),
            ],
            ("bob:p1", put("two"), ""),
            "a write was decided by outdated permissions",
        ),
        (
            vec![root(1, revoke())],
            ("bob:p1", watch, "one"),
            "a watch continued after its permission was revoked",
        ),
        (
            vec![root(1, password())],
            ("bob:p1", get(), "one"),
            old_password,
        ),
        (
            vec![root(1, password())],
            ("bob:p2", get(), "denied"),
            old_password,
        ),
        (
            vec![root(1, put("two"))],
            ("root:p1", get(), "one"),
            "a member returned a value that had been replaced",
        ),
        (
            vec![root(1, pattern("/t", true))],
            ("root:p1", pattern("/t", false), "refused"),
            "a member refused a change because it had not applied an earlier one",
        ),
    ] {
        let mut calls = before;
        calls.push((3, call));
        assert_anomaly(calls, 0, name);
    }
}

#[test]
fn verdict_names_the_auth_anomaly_behind_a_wrong_response() {
    let no_guests = V2Ask::RoleDelete {
        role: "guest".into(),
    };
    let other = V2Ask::Get {
        key: "/u".into(),
        quorum: false,
    };
    let switched = vec![
        root(2, V2Ask::Disable {}),
        root(2, V2Ask::Enable {}),
        root(2, no_guests),
        (3, ("", put("two"), "")),
    ];
    let unknown = "a member used an outdated auth setting or guest role";
    assert_anomaly(switched, 0, unknown);
    let lost = vec![
        root(1, pattern("/t", true)),
        root(2, pattern("/s*", false)),
        (2, ("bob:p1", get(), "one")),
    ];
    let name = "a change of a user or a role was overwritten by a concurrent one";
    assert_anomaly(lost, 1, name);
    let torn = vec![
        (3, ("bob:p1", other, "three")),
        root(1, revoke()),
        root(1, pattern("/u", true)),
    ];
    let name = "a check combined a user's roles and their permissions from different states";
    assert_anomaly(torn, 2, name);
}

/// In this history, a member acknowledges the revocation of a role and then still allows a read that needs the role.
/// The member cannot have been lagging, so none of the known causes explains the violation.
#[test]
fn verdict_names_no_cause_if_no_known_anomaly_explains_the_violation() {
    let mut calls = auth_setup();
    calls.extend([("root:p1", revoke(), ""), ("bob:p1", get(), "one")]);
    let verdict = split_history(&history(calls))
        .unwrap()
        .check_v2(&mut Default::default());
    assert_eq!(verdict.kind, VerdictKind::Violation);
    assert!(
        verdict
            .sentence
            .contains(" gave a wrong answer: over the v2 API, no order"),
        "{verdict}"
    );
}

//! Checks the reason of every planted bug's wrong auth decision against a second, minimal model of users and roles.

use super::races::failing_run;
use super::run_plan;
use gatehouse::planted::Bug;
use gatehouse_judge::calls::{self, Call};
use gatehouse_judge::record::{
    FORCE_NEW_CLUSTER_KIND, Grant, GrantKind, History, HistoryEventKind, Op,
};
use gatehouse_judge::subjects::ReasonKind;
use gatehouse_judge::verdict::Verdict;
use gatehouse_judge::{KeyRange, Refusal};
use gatehouse_sim::report::race;
use std::collections::{BTreeMap, BTreeSet};

#[derive(Clone, Default)]
struct Accounts<'h> {
    is_enabled: bool,
    passwords: BTreeMap<&'h str, &'h str>,
    /// Pairs of a user and a role.
    held: BTreeSet<(&'h str, &'h str)>,
    grants: Vec<(&'h str, &'h Grant)>,
}

impl<'h> Accounts<'h> {
    fn apply(&mut self, op: &'h Op) {
        let mut revoke = |role: &str, key: &str, end: &str| {
            self.grants
                .retain(|(of, it)| (*of, &*it.key, &*it.range_end) != (role, key, end))
        };
        match op {
            Op::AuthEnable {} => self.is_enabled = true,
            Op::AuthDisable {} => self.is_enabled = false,
            Op::UserAdd { user, password } | Op::ChangePassword { user, password } => {
                _ = self.passwords.insert(user, password);
            }
            Op::UserDelete { user } => {
                self.passwords.remove(user.as_str());
                self.held.retain(|(of, _)| of != user);
            }
            Op::GrantRole { user, role } => drop(self.held.insert((user, role))),
            Op::RevokeRole { user, role } => drop(self.held.remove(&(user, role))),
            Op::RoleDelete { role } => {
                self.held.retain(|(_, it)| it != role);
                self.grants.retain(|(of, _)| of != role);
            }
            Op::GrantPermission { role, grant } => {
                revoke(role, &grant.key, &grant.range_end);
                self.grants.push((role, grant));
            }
            Op::RevokePermission {
                role,
                key,
                range_end,
            } => revoke(role, key, range_end),
            _ => {}
        }
    }

    fn covers(&self, user: &str, (key, to_write): &(String, bool)) -> bool {
        let other = if *to_write {
            GrantKind::Read
        } else {
            GrantKind::Write
        };
        let mut grants = self
            .grants
            .iter()
            .filter(|(role, it)| self.held.contains(&(user, role)) && it.kind != other);
        self.held.contains(&(user, "root"))
            || grants.any(|(_, it)| KeyRange::new(&it.key, &it.range_end).contains(key))
    }

    /// Returns the roles and the permissions of `user`, or `None` if there is no such user.
    fn rights(&self, user: &str) -> Option<BTreeSet<(&'h str, Option<&'h Grant>)>> {
        let roles = self
            .held
            .iter()
            .filter(|(of, _)| *of == user)
            .map(|(_, role)| (*role, None));
        let grants = self
            .grants
            .iter()
            .filter(|(role, _)| self.held.contains(&(user, role)));
        self.passwords.contains_key(user).then(|| {
            roles
                .chain(grants.map(|(role, it)| (*role, Some(*it))))
                .collect()
        })
    }
}

/// Returns the calls that took effect, in log order, and the log index at which the model decides about `blamed`.
fn log(history: &History, blamed: &Call<'_>) -> (BTreeMap<u64, u64>, u64) {
    let (mut proposals, mut log) = (BTreeMap::new(), BTreeMap::new());
    let (mut own, mut last) = (None, 0);
    for (number, event) in history.events.iter().enumerate() {
        match &event.what {
            HistoryEventKind::Proposed {
                call, request_id, ..
            } => drop(proposals.insert(*request_id, *call)),
            HistoryEventKind::Applied(entry) => {
                let call = proposals.get(&entry.request_id).copied();
                log.extend(
                    call.filter(|_| entry.decision == "ok")
                        .map(|it| (entry.index, it)),
                );
                own = own.or((call == Some(blamed.number)).then(|| entry.index - 1));
                last = last.max(if number < blamed.ended {
                    entry.index
                } else {
                    0
                });
            }
            _ => {}
        }
    }
    (log, own.unwrap_or(last))
}

fn user_of<'h>(history: &'h History, calls: &BTreeMap<u64, Call<'h>>, call: &Call<'h>) -> &'h str {
    let of_login = |call: &Call<'h>| match call.op {
        Op::Login { user, .. } => Some(user.as_str()),
        _ => None,
    };
    let named = history.events.iter().find_map(|event| match &event.what {
        HistoryEventKind::Signed(jwt) if call.token == Some(jwt.call) => Some(jwt.user.as_str()),
        HistoryEventKind::Certified { client, user }
            if call.token.is_none() && client == call.client =>
        {
            Some(user.as_str())
        }
        _ => None,
    });
    of_login(call)
        .or(named)
        .or_else(|| of_login(&calls[&call.token?]))
        .unwrap_or_default()
}

fn has_ended_without_call(history: &History, call: &Call<'_>) -> bool {
    let signer = history.events.iter().find_map(|event| match event.what {
        HistoryEventKind::SignedWith {
            call: login,
            signing_key,
        } if Some(login) == call.token => Some(signing_key),
        _ => None,
    });
    let offsets_ms = history.events.iter().filter_map(|event| match &event.what {
        HistoryEventKind::Fault { what } => what
            .to_string()
            .strip_prefix(&format!("clock of n{} is ", call.member))?
            .strip_suffix(" ms ahead")?
            .parse::<i128>()
            .ok(),
        _ => None,
    });
    let clock_us = i128::from(call.ended_us) + offsets_ms.fold(0, i128::max) * 1_000;
    history.events[..call.ended.min(history.events.len())]
        .iter()
        .any(|event| match &event.what {
            HistoryEventKind::Applied(entry) => {
                entry.kind == "token-expire" || entry.kind == FORCE_NEW_CLUSTER_KIND
            }
            HistoryEventKind::Signed(jwt) => {
                Some(jwt.call) == call.token && i128::from(jwt.expires_us) < clock_us
            }
            HistoryEventKind::KeysLoaded {
                member, oldest_key, ..
            } => *member == call.member && signer.is_some_and(|it| it < *oldest_key),
            _ => false,
        })
}

fn is_true(history: &History, verdict: &Verdict) -> bool {
    let (calls, reason) = (
        calls::read(history),
        verdict.subjects.reason.as_ref().unwrap(),
    );
    let blamed = &calls[&verdict.calls[0]];
    let (user, (log, end)) = (user_of(history, &calls, blamed), log(history, blamed));
    let (mut states, mut changed) = (vec![Accounts::default()], None);
    for number in log.range(..=end).map(|(_, number)| *number) {
        let mut next = states.last().unwrap().clone();
        next.apply(calls[&number].op);
        changed = changed.or((reason.call == Some(number)).then_some(states.len()));
        states.push(next);
    }
    // A stream or a read without an entry was decided in one of the states, and a later one may differ.
    let is_exact = log.values().any(|it| *it == blamed.number);
    let change = changed.map(|at| {
        (
            &states[at - 1],
            if is_exact {
                &states[at..]
            } else {
                &states[at..=at]
            },
        )
    });
    let ends = |holds: &dyn Fn(&Accounts<'_>) -> bool| {
        change.is_some_and(|(before, after)| holds(before) && !after.iter().any(holds))
    };
    let is_wider = |one: &Accounts<'_>, other: &Accounts<'_>| {
        (one.rights(user)).is_some_and(|one| {
            other
                .rights(user)
                .is_none_or(|other| !one.is_subset(&other))
        })
    };
    let is_password = |it: &Accounts<'_>| matches!(blamed.op, Op::Login { password, .. } if it.passwords.get(user) == Some(&&**password));
    let is_login = matches!(blamed.op, Op::Login { .. });
    let by = changed.and(reason.call).map(|it| calls[&it].op);
    match (reason.kind, &reason.key) {
        (ReasonKind::GrantEnded, Some(key)) => ends(&|it| it.covers(user, key)),
        (ReasonKind::GrantEnded, None) => {
            change.is_some_and(|(before, after)| is_wider(before, &after[0]))
        }
        (ReasonKind::NoGrant, Some(key)) => {
            !user.is_empty() && !states.iter().any(|it| it.covers(user, key))
        }
        (ReasonKind::NoGrant, None) => {
            !user.is_empty() && !states.iter().any(|it| it.held.contains(&(user, "root")))
        }
        (ReasonKind::Granted, _) => {
            change.is_none_or(|(before, after)| is_wider(&after[0], before))
        }
        (ReasonKind::NoCredential, _) => {
            ends(&|it| !it.is_enabled) && (user.is_empty() || verdict.sentence.contains("ignored"))
        }
        (ReasonKind::AuthOff, _) => {
            ends(&|it| it.is_enabled) || !states.iter().any(|it| it.is_enabled)
        }
        (ReasonKind::CredentialEnded, _) if is_login => ends(&is_password),
        (ReasonKind::CredentialEnded, _) => match by {
            Some(
                Op::ChangePassword { user: of, .. }
                | Op::UserDelete { user: of }
                | Op::Login { user: of, .. },
            ) => of == user,
            Some(op) => *op == Op::AuthDisable {},
            None => reason.call.is_none() && has_ended_without_call(history, blamed),
        },
        (ReasonKind::CredentialValid, _) if is_login => ends(&|it| !is_password(it)),
        (ReasonKind::CredentialValid, _) => reason.call == blamed.token,
        (ReasonKind::CredentialNeverValid, _) if is_login => !states.iter().any(is_password),
        (ReasonKind::CredentialNeverValid, _) => !log.values().any(|it| Some(*it) == blamed.token),
        (kind, _) => panic!("{kind:?}"),
    }
}

/// Whether the model and the member differ in whether the caller has access.
fn is_auth_decision(history: &History, verdict: &Verdict) -> bool {
    let calls = calls::read(history);
    let is_denied = verdict
        .calls
        .first()
        .and_then(|it| calls[it].denial())
        .is_some_and(|it| it != Refusal::OldRevision);
    let has = |words: &str| verdict.headline.contains(words);
    has("wrongly allowed")
        && !verdict.sentence.contains("should have been")
        && !verdict.sentence.contains("the limit of")
        || has("wrongly refused") && is_denied
        || has("valid token") && !verdict.sentence.contains("issued a JWT")
        || has("after its access had ended")
}

#[test]
fn reason_of_every_planted_bug_is_true() {
    let about_access = [
        "P1", "P2", "P3", "P4", "P5", "P6", "P7", "P12", "P13", "P14", "P15", "P16", "P17", "P25",
        "P29",
    ];
    let (mut kinds, mut wrong) = (BTreeSet::new(), Vec::new());
    for bug in Bug::ALL
        .iter()
        .filter(|it| it.properties().iter().any(|it| about_access.contains(it)))
    {
        let Some(run) = failing_run(*bug) else {
            continue;
        };
        let is_right = match &run.verdict.subjects.reason {
            Some(reason) => {
                kinds.insert(reason.kind.name());
                is_true(&run.history, &run.verdict)
            }
            None => !is_auth_decision(&run.history, &run.verdict),
        };
        wrong.extend((!is_right).then(|| format!("{}: {}", bug.slug(), run.verdict)));
    }
    assert_eq!(wrong, [""; 0]);
    assert!(kinds.len() >= 4, "{kinds:?}");
}

/// Returns the observation and the race of a plan in which alice makes `step` while `changes` are made.
fn failure(bug: &str, changes: &str, step: &str, more: &str) -> String {
    let plan = format!(
        "version = 1\nname = 'p'\nbug = '{bug}'\n{more}
        roles.app = [{{ kind = 'readwrite', prefix = 'a/' }}]
        users.alice = ['app']
        client = [{{ name = 'admin', user = 'root', member = 'leader', steps = [{changes}] }},
                  {{ name = 'alice', user = 'alice', member = 'last-follower', steps = [{step}] }}]"
    );
    let run = run_plan(&plan, false);
    assert!(is_true(&run.history, &run.verdict), "{}", run.verdict);
    format!(
        "{}\n{}\n{}",
        run.verdict.headline,
        run.verdict.observation,
        race(&run.history, &run.verdict).join("\n")
    )
}

#[test]
fn token_that_ended_while_auth_was_off_is_the_reason_and_not_a_role() {
    let text = failure(
        "check-at-api-layer/a",
        "{ do = 'auth-disable', label = 'off' }, { do = 'auth-enable', label = 'on' }",
        "{ do = 'put', key = 'a/1', member = 'leader', wait_for = 'off', label = 'write' }",
        "race.holds = [{ step = 'on', at = 'arrival', until = 'write', is = 'checked' },
                       { step = 'write', at = 'token-resolved-to-proposed', until = 'on' }]",
    );
    assert!(
        text.contains("the auth-disable in call 10 at index 11 had ended its token"),
        "{text}"
    );
    assert!(!text.contains("roles") && !text.contains("lacks"), "{text}");
}

#[test]
fn leaked_event_follows_its_revocation_and_the_race_says_who_is_down() {
    let text = failure(
        "watch-survives-revocation",
        "{ do = 'revoke-permission', role = 'app', prefix = 'a/', after_ms = 200 }, { do = 'put', key = 'a/1', value = 'secret' }",
        "{ do = 'watch', prefix = 'a/', for_ms = 1000, label = 'watch' }",
        "cluster.members = 5\nfault = [{ kind = 'crash', member = 3, wait_for_start = 'watch', at_ms = 100 }]",
    );
    let mut rest = text.as_str();
    for part in [
        "delivered an event to alice's watch",
        "had ended alice's read access to prefix a/; the access still worked 0.0",
        " leads\n",
        "leads; n3 is down",
        "revoke-permission app prefix a/",
        "delivers a/1=secret",
    ] {
        (_, rest) = rest
            .split_once(part)
            .unwrap_or_else(|| panic!("{part}: {text}"));
    }
}

#[test]
fn time_of_a_revocation_while_auth_was_off_counts_from_the_enabling() {
    let text = failure(
        "watch-survives-revocation",
        "{ do = 'auth-disable', after_ms = 200 }, { do = 'revoke-role', user = 'alice', role = 'app', anonymous = true },
         { do = 'auth-enable', anonymous = true, after_ms = 2000 }, { do = 'login', user = 'root', password = 'root-1' },
         { do = 'put', key = 'a/1' }",
        "{ do = 'watch', prefix = 'a/', for_ms = 4000 }",
        "",
    );
    assert!(
        text.contains("and auth had been on since call 13; the access still worked 0."),
        "{text}"
    );
}

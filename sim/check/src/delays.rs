//! Measures how late revocations, grants and token invalidations took effect.
//!
//! A history of Gatehouse or etcd is translated into calls of the model `auth`, so it gets the same measure as that of
//! any other system.

use crate::auth::{
    self, AccessKind, AuthCall, AuthOperation, AuthResponse, Caller, Clock, Credentials, Grantee,
    Permission, Phase, Recording, TimedCall,
};
pub use crate::auth::{ChangeDelay, ChangeKind, DelayRange, DelaySummary, Delays};
use gatehouse_judge::linearizability::{CallOutcome, RecordedCall};
use gatehouse_judge::record::calls::{self, Call};
use gatehouse_judge::record::{FaultEvent, GrantKind, History, Op, Outcome};
use gatehouse_judge::text::Text;
use gatehouse_judge::{KeyRange, Refusal};
use std::collections::BTreeSet;

/// A key and the end of its range, as in etcd's requests.
type Keys<'h> = (&'h str, &'h str);

/// Returns the delays that the gets, puts and deletes with a token prove at each member. It uses the calls from when
/// auth is first enabled until it is disabled or a new cluster is forced.
pub fn measure(history: &History) -> Delays {
    let mut faults = history
        .events
        .iter()
        .map(|event| FaultEvent::of(&event.what));
    let forced = faults.position(|fault| fault.and_then(FaultEvent::survivor).is_some());
    let calls = Vec::from_iter(calls::in_order(history));
    let Some(enable) = calls.iter().find(|call| {
        matches!(
            (call.op, call.outcome),
            (Op::AuthEnable {}, Some(Outcome::Ok(_)))
        )
    }) else {
        return Delays::default();
    };
    let disable = calls.iter().find(|call| match (call.op, call.outcome) {
        (Op::AuthDisable {}, Some(Outcome::Ok(_))) => call.ended > enable.sent,
        (Op::AuthDisable {}, None | Some(Outcome::Unknown { .. })) => true,
        _ => false,
    });
    let end = disable
        .map(|call| call.sent)
        .into_iter()
        .chain(forced)
        .min();
    let granted = BTreeSet::from_iter(calls.iter().filter_map(|call| match call.op {
        Op::GrantPermission { grant, .. } => Some((&*grant.key, &*grant.range_end)),
        _ => None,
    }));
    let mut requested =
        BTreeSet::from_iter(calls.iter().filter_map(|call| Some(access(call.op)?.1)));
    // In etcd, several grants together can cover a range. In the model they cannot.
    requested.retain(|(key, end)| {
        let wanted = KeyRange::new(key, end);
        let grants = granted.iter().map(|(key, end)| KeyRange::new(key, end));
        let partial = grants.filter(|it| it.touches(&wanted) && !it.covers(&wanted));
        end.is_empty() || !wanted.is_empty() && partial.count() < 2
    });
    let mut timed = Vec::from_iter(
        fixed_grants(&granted, &requested)
            .into_iter()
            .map(|it| timed_call(enable, it)),
    );
    for call in &calls {
        timed.extend(changes(call).into_iter().map(|it| timed_call(call, it)));
        if let Some(((action, keys), token)) = access(call.op).zip(call.token)
            && requested.contains(&keys)
            && call.sent > enable.ended
            && end.is_none_or(|end| call.ended < end)
        {
            let caller = Caller::Token(token.to_string().into());
            let ask = AuthOperation::Access(caller, permission(action, keys), AccessKind::Ask);
            timed.push(timed_call(call, ask));
        }
    }
    // The fixed grants belong to the initial state, and are no changes to measure.
    for fixed in &mut timed {
        if let AuthOperation::Grant(..) = fixed.call.call.operation {
            (fixed.start, fixed.end) = (-1, -1);
        }
    }
    let recording = Recording::new(timed, Clock::Ordered, "call", Text::default());
    auth::measure(&recording).unwrap_or_default()
}

/// Returns the action and the keys of a request that needs exactly one permission.
fn access(op: &Op) -> Option<(&'static str, Keys<'_>)> {
    match op {
        Op::Get { key, range_end, .. } => Some(("read", (key, range_end))),
        Op::Put {
            key,
            prev_kv: false,
            lease: 0,
            ..
        } if !op.has_options() => Some(("write", (key, ""))),
        Op::Delete {
            key,
            range_end,
            prev_kv: false,
        } => Some(("write", (key, range_end))),
        _ => None,
    }
}

fn permission(action: &str, (key, end): Keys<'_>) -> Permission {
    let resource = match end {
        "" => format!("'{}'", key.escape_debug()),
        _ => format!("'{}'..'{}'", key.escape_debug(), end.escape_debug()),
    };
    Permission::new(action, resource.into())
}

/// The model has no ranges, so each granted range is a role that permits the requests inside it.
fn range_role(action: &str, keys: Keys<'_>) -> Grantee {
    Grantee::Role(format!("[{}]", permission(action, keys)).into())
}

fn fixed_grants(
    granted: &BTreeSet<Keys<'_>>,
    requested: &BTreeSet<Keys<'_>>,
) -> Vec<AuthOperation> {
    let mut grants = Vec::new();
    for (wanted, action) in requested
        .iter()
        .flat_map(|it| [(it, "read"), (it, "write")])
    {
        let range = KeyRange::new(wanted.0, wanted.1);
        let covering = granted
            .iter()
            .filter(|(key, end)| KeyRange::new(key, end).covers(&range));
        let roles = covering
            .map(|keys| range_role(action, *keys))
            .chain([Grantee::Role("root".into())]);
        grants.extend(roles.map(|role| AuthOperation::Grant(role, permission(action, *wanted))));
    }
    grants
}

fn changes(call: &Call<'_>) -> Vec<AuthOperation> {
    let credentials = |user: &Text, password: Option<&str>| Credentials {
        user: user.clone(),
        password: password.map(Text::from),
    };
    let membership = |member, role, is_given| match is_given {
        true => AuthOperation::GiveRole { member, role },
        false => AuthOperation::TakeRole { member, role },
    };
    // A grant replaces the actions that the role had on the same range.
    let set_actions = |role: &Text, keys, may_read, may_write| {
        Vec::from(
            [("read", may_read), ("write", may_write)].map(|(action, is_given)| {
                membership(
                    Grantee::Role(role.clone()),
                    range_role(action, keys),
                    is_given,
                )
            }),
        )
    };
    vec![match call.op {
        Op::GrantPermission { role, grant } => {
            let keys = (&*grant.key, &*grant.range_end);
            return set_actions(
                role,
                keys,
                grant.kind != GrantKind::Write,
                grant.kind != GrantKind::Read,
            );
        }
        Op::RevokePermission {
            role,
            key,
            range_end,
        } => return set_actions(role, (key, range_end), false, false),
        Op::GrantRole { user, role } | Op::RevokeRole { user, role } => {
            let is_given = matches!(call.op, Op::GrantRole { .. });
            membership(
                Grantee::User(user.clone()),
                Grantee::Role(role.clone()),
                is_given,
            )
        }
        Op::RoleDelete { role } if role != "root" => {
            AuthOperation::Delete(Grantee::Role(role.clone()))
        }
        Op::UserAdd { user, .. } => AuthOperation::CreateUser(credentials(user, None)),
        Op::UserDelete { user } => AuthOperation::Delete(Grantee::User(user.clone())),
        // The description of a change is printed, and this password may be a real one.
        Op::ChangePassword { user, .. } => {
            AuthOperation::SetPassword(credentials(user, Some("(hidden)")))
        }
        Op::Login { user, .. } => AuthOperation::Login {
            credentials: credentials(user, None),
            token: Some(call.number.to_string().into()),
            ttl: None,
        },
        _ => return Vec::new(),
    }]
}

fn timed_call(call: &Call<'_>, operation: AuthOperation) -> TimedCall {
    let answered = |answer| CallOutcome::Answered {
        answer,
        event: call.ended,
        position: call.number,
    };
    let end = match call.outcome {
        Some(Outcome::Ok(_)) => answered(AuthResponse::Allowed(None)),
        Some(Outcome::Refused { message, .. }) => {
            match Refusal::from_message(message).filter(|_| operation.is_access()) {
                Some(Refusal::PermissionDenied) => answered(AuthResponse::Denied),
                Some(Refusal::InvalidToken | Refusal::OldRevision) => {
                    answered(AuthResponse::InvalidToken)
                }
                _ => CallOutcome::Withdrawn,
            }
        }
        _ => CallOutcome::Unknown,
    };
    let (phase, node) = (Phase::Whole, Some(format!("n{}", call.member).into()));
    let recorded = RecordedCall {
        client: call.client.into(),
        call: AuthCall {
            operation,
            phase,
            node,
        },
        sent: call.sent,
        sent_position: call.number,
        end,
    };
    let ended_us = recorded
        .answer()
        .map_or(call.sent_us, |_| call.ended_us.max(call.sent_us));
    TimedCall {
        call: recorded,
        start: 1000 * i128::from(call.sent_us),
        end: 1000 * i128::from(ended_us),
    }
}

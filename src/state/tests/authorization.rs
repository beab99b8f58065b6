//! Compares permission checks with a model that uses no intervals. In the model, a range is the set of its keys, and a
//! request of any kind is allowed exactly if each of its keys is granted.

use super::small_keys::{range_contains, raw_ranges, sample_keys};
use crate::state::*;
use proptest::prelude::*;
use proptest::sample::select;
use std::collections::{BTreeMap, BTreeSet};

/// Number of random sets of permissions that the test generates. Each set is checked against every test range. In
/// total, this gives more than 100,000 checks for each kind of request.
const GRANTS: u32 = 256;

/// A set of sample keys, stored as a bit mask. Bit `n` stands for the key at index `n` in the result of `sample_keys`.
type SampleKeySet = u128;

fn keys_of(range: &KeyAndRangeEnd, probes: &[Bytes]) -> SampleKeySet {
    let bits = probes.iter().enumerate();
    bits.filter(|(_, key)| range_contains(range, key))
        .fold(0, |keys, (at, _)| keys | 1 << at)
}

/// Returns a state in which auth is enabled and the user named `holder` holds all of `roles`. The state also has a user
/// `alice`, even if `holder` is a different user.
fn state(roles: BTreeMap<RoleName, Vec<Permission>>, holder: &str) -> State {
    let user = UserRecord {
        roles: roles.keys().cloned().collect(),
        ..UserRecord::default()
    };
    let mut users = BTreeMap::from([("alice".into(), UserRecord::default())]);
    users.insert(holder.into(), user);
    State::restore(PersistedStateRecords {
        meta: StateMeta {
            auth_enabled: true,
            ..StateMeta::default()
        },
        users,
        roles,
        ..PersistedStateRecords::default()
    })
}

fn get(range: &KeyAndRangeEnd) -> Range {
    Range {
        range: range.clone(),
        ..Range::default()
    }
}

fn delete(range: &KeyAndRangeEnd, prev_kv: bool) -> DeleteRange {
    DeleteRange {
        range: range.clone(),
        prev_kv,
    }
}

fn compare(range: &KeyAndRangeEnd) -> Compare {
    Compare {
        range: range.clone(),
        relation: CompareOperator::Equal,
        operand: CompareOperand::Version(0),
    }
}

/// Returns one request of every kind that operates on `range`. Each tuple holds the request, whether the request needs
/// read permission, and whether it needs write permission.
fn requests(range: &KeyAndRangeEnd) -> Vec<(Op, bool, bool)> {
    let on_success = |op: TxnOp| Txn {
        success: vec![op],
        ..Txn::default()
    };
    let on_failure = |op: TxnOp| Txn {
        failure: vec![op],
        ..Txn::default()
    };
    let compares = Txn {
        compares: vec![compare(range)],
        ..Txn::default()
    };
    let deletes = |prev_kv| TxnOp::DeleteRange(delete(range, prev_kv));
    let mut requests = vec![
        (Op::DeleteRange(delete(range, false)), false, true),
        (Op::DeleteRange(delete(range, true)), true, true),
        (Op::Txn(on_success(TxnOp::Range(get(range)))), true, false),
        (Op::Txn(on_failure(deletes(false))), false, true),
        (Op::Txn(on_success(deletes(true))), true, true),
        (
            Op::Txn(on_failure(TxnOp::Txn(compares.clone()))),
            true,
            false,
        ),
        (Op::Txn(compares), true, false),
    ];
    if range.is_single() {
        for prev_kv in [false, true] {
            let put = Put {
                key: range.key.clone(),
                prev_kv,
                ..Put::default()
            };
            requests.push((Op::Txn(on_success(TxnOp::Put(put.clone()))), prev_kv, true));
            requests.push((Op::Put(put), prev_kv, true));
        }
    }
    requests
}

fn by_certificate(user: &str) -> Caller {
    Caller {
        identity: CallerIdentity::User(user.into(), Credential::Certificate),
        auth_revision: 0,
    }
}

#[test]
fn privileged_operations_are_denied_to_unprivileged_callers() {
    let state = state(BTreeMap::from([(ROOT.into(), Vec::new())]), "root");
    let (range, grant) = (
        KeyAndRangeEnd::single(&"k".into()),
        LeaseGrant { id: 7, ttl: 9 },
    );
    let user = UserAdd {
        name: "bob".into(),
        password: PasswordHash::default(),
        no_password: true,
    };
    let admin_ops = vec![
        Op::Compact(1),
        Op::AuthEnable,
        Op::AuthDisable,
        Op::UserAdd(user),
        Op::UserDelete("alice".into()),
        Op::UserChangePassword("alice".into(), PasswordHash::default()),
        Op::UserGrantRole("alice".into(), "r".into()),
        Op::UserRevokeRole("alice".into(), "r".into()),
        Op::RoleAdd("r".into()),
        Op::RoleDelete("r".into()),
        Op::RoleGrantPermission("r".into(), None),
        Op::RoleRevokePermission("r".into(), range),
        Op::Member(MemberOp::Add(MemberAdd::default())),
        Op::Member(MemberOp::Remove(1)),
        Op::Member(MemberOp::Update(1, Vec::new())),
        Op::Member(MemberOp::Promote(1)),
    ];
    let user_ops = vec![
        Op::Txn(Txn::default()),
        Op::LeaseGrant(grant),
        Op::LeaseRevoke(7),
        Op::LeaseRenew(7),
    ];
    let internal_ops = vec![
        Op::TokenRefresh(Vec::new()),
        Op::TokenExpire(Vec::new()),
        Op::LeaseExpire(7, 1),
        Op::LeaseCheckpoint(Vec::new()),
        Op::ClusterVersion(Version::CURRENT),
        Op::SkipRevisions(0),
        Op::Member(MemberOp::Publish(MemberPublish::default())),
    ];
    let denied = Err(ApplyError::PermissionDenied);
    let user_empty = Err(ApplyError::UserEmpty);
    // An anonymous caller, a user without permissions, an admin, and the cluster itself.
    let callers = [
        Caller::ANONYMOUS,
        by_certificate("alice"),
        by_certificate("root"),
        Caller::INTERNAL,
    ];
    let rows = [
        (
            admin_ops,
            [user_empty.clone(), denied.clone(), Ok(()), Ok(())],
        ),
        (user_ops, [user_empty, Ok(()), Ok(()), Ok(())]),
        (
            internal_ops,
            [denied.clone(), denied.clone(), denied, Ok(())],
        ),
    ];
    for (ops, expected) in rows {
        for op in ops {
            let results = callers.each_ref().map(|caller| state.permit(caller, &op));
            assert_eq!(results, expected, "{op:?}");
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(GRANTS))]

    #[test]
    fn request_is_allowed_only_when_permissions_cover_all_its_keys(
        grants in proptest::collection::vec(
            (
                select(raw_ranges()),
                select(vec![PermissionKind::Read, PermissionKind::Write, PermissionKind::ReadWrite]),
            ),
            0..8,
        ),
    ) {
        let probes = sample_keys();
        prop_assert!(probes.len() <= SampleKeySet::BITS as usize);
        let mut roles: BTreeMap<RoleName, Vec<Permission>> = BTreeMap::new();
        let (mut readable, mut writable) = (0, 0);
        // A role has at most one permission per range.
        let mut known = BTreeSet::new();
        for (at, (range, kind)) in grants.into_iter().enumerate() {
            let role = ["one", "other"][at % 2];
            if !known.insert((role, range.clone())) {
                continue;
            }
            let keys = keys_of(&range, &probes);
            readable |= if kind == PermissionKind::Write { 0 } else { keys };
            writable |= if kind == PermissionKind::Read { 0 } else { keys };
            roles.entry(role.into()).or_default().push(Permission { kind, range });
        }
        let (state, alice) = (state(roles, "alice"), by_certificate("alice"));
        for range in raw_ranges() {
            // An empty range is checked by its start key.
            let checked = if range.is_empty() { KeyAndRangeEnd::single(&range.key) } else { range.clone() };
            let keys = keys_of(&checked, &probes);
            let (may_read, may_write) = (keys & !readable == 0, keys & !writable == 0);
            let expected = |reads: bool, writes: bool| {
                let allowed = (may_read || !reads) && (may_write || !writes);
                if allowed { Ok(()) } else { Err(ApplyError::PermissionDenied) }
            };
            let read = expected(true, false);
            prop_assert_eq!(&state.permit_range(&alice, &get(&range)), &read, "get {:?}", &range);
            prop_assert_eq!(&state.permit_watch(&alice, &range), &read, "watch {:?}", &range);
            prop_assert_eq!(&state.permit_open_watch(&alice, &range), &read, "keep {:?}", &range);
            for (op, reads, writes) in requests(&range) {
                prop_assert_eq!(state.permit(&alice, &op), expected(reads, writes), "{:?}", op);
            }
        }
    }
}

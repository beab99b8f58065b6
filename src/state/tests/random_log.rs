//! Property tests of invariants that must hold for any sequence of log entries, even a meaningless one. There are only
//! three users, three roles and five keys, so that entries interact. About half of the entries use the internal caller,
//! which passes every permission check, so that enough of them take effect.

use super::memory_store::MemoryStore;
use crate::state::auth::permissions_of;
use crate::state::*;
use proptest::collection::vec;
use proptest::option;
use proptest::prelude::*;
use proptest::sample::select;
use std::collections::BTreeMap;

const KEYS: [&[u8]; 5] = [b"\0", b"a", b"a\0", b"b", b"\xff"];
const ENDS: [&[u8]; 6] = [b"", b"\0", b"a\0", b"b", b"b\0", b"\xff"];

/// Description of the caller of a randomly generated log entry. It gives revisions and tokens relative to the current
/// state, for example "two auth revisions ago". The same description can therefore be used in any state.
#[derive(Clone, Debug)]
enum GeneratedCaller {
    Internal,
    Anonymous,
    /// A user who presents a client certificate. The number says how outdated the lookup of the user is: the member
    /// looked the user up that many auth revisions before the current one.
    Certificate(UserName, u64),
    /// A user who presents a JWT. The number says how stale the JWT is: its auth revision is that much lower than the
    /// current auth revision.
    Jwt(UserName, u64),
    /// A caller that presents a simple token. The number selects one of the tokens that have been issued so far. If no
    /// token has been issued, the caller is anonymous.
    Token(usize),
}

/// Description of one entry of a randomly generated test log.
#[derive(Clone, Debug)]
enum GeneratedLogEntry {
    Request(GeneratedCaller, Op),
    /// A login. The `u64` simulates a password check that is out of date; 0 means that the check is current. The number
    /// is subtracted from the user's credential epoch (the auth revision from which the user's credentials are valid).
    Login(UserName, u64, TokenKind, TokenLimits),
    /// A log entry that refreshes tokens. Each number selects one of the tokens that have been issued so far.
    Refresh(GeneratedCaller, Vec<usize>),
    /// A log entry that expires previously issued tokens. Each pair stands for one token:
    /// - The first number selects the token.
    /// - The second number is subtracted from the token's refresh count. A non-zero value simulates an expiry that was
    ///   proposed before the token's latest refresh.
    Expire(GeneratedCaller, Vec<(usize, u64)>),
    Empty,
}

fn user() -> impl Strategy<Value = UserName> {
    select(vec!["root", "alice", "bob"]).prop_map(UserName::from)
}

fn role() -> impl Strategy<Value = RoleName> {
    select(vec!["root", "r", "s"]).prop_map(RoleName::from)
}

fn key() -> impl Strategy<Value = Bytes> {
    select(KEYS.to_vec()).prop_map(Bytes::from_static)
}

fn raw_range() -> impl Strategy<Value = KeyAndRangeEnd> {
    let end = select(ENDS.to_vec()).prop_map(Bytes::from_static);
    (key(), end).prop_map(|(key, range_end)| KeyAndRangeEnd { key, range_end })
}

fn permission() -> impl Strategy<Value = Permission> {
    let kinds = [
        PermissionKind::Read,
        PermissionKind::Write,
        PermissionKind::ReadWrite,
        PermissionKind::Unknown(9),
    ];
    (select(kinds.to_vec()), raw_range()).prop_map(|(kind, range)| Permission { kind, range })
}

fn hash() -> impl Strategy<Value = PasswordHash> {
    select(vec!["", "h1", "h2"]).prop_map(|text| PasswordHash(text.into()))
}

fn put() -> impl Strategy<Value = Put> {
    let flags = (
        any::<bool>(),
        any::<bool>(),
        prop::bool::weighted(0.2),
        prop::bool::weighted(0.1),
    );
    (key(), select(vec!["", "1", "2"]), flags).prop_map(|(key, value, flags)| {
        let (prev_kv, ignore_lease, ignore_value, leased) = flags;
        let value = value.into();
        Put {
            key,
            value,
            lease: i64::from(leased),
            prev_kv,
            ignore_value,
            ignore_lease,
        }
    })
}

fn delete_range() -> impl Strategy<Value = DeleteRange> {
    (raw_range(), any::<bool>()).prop_map(|(range, prev_kv)| DeleteRange { range, prev_kv })
}

fn compare() -> impl Strategy<Value = Compare> {
    let relations = [
        CompareOperator::Equal,
        CompareOperator::NotEqual,
        CompareOperator::Greater,
        CompareOperator::Less,
    ];
    let operand = prop_oneof![
        (0..3i64).prop_map(CompareOperand::Version),
        (0..9i64).prop_map(CompareOperand::Mod),
        select(vec!["", "1"]).prop_map(|value| CompareOperand::Value(value.into())),
    ];
    let parts = (raw_range(), select(relations.to_vec()), operand);
    parts.prop_map(|(range, relation, operand)| Compare {
        range,
        relation,
        operand,
    })
}

fn txn() -> impl Strategy<Value = Txn> {
    let leaf = prop_oneof![
        (raw_range(), -1..9i64).prop_map(|(range, revision)| {
            TxnOp::Range(Range {
                range,
                revision,
                ..Range::default()
            })
        }),
        put().prop_map(TxnOp::Put),
        delete_range().prop_map(TxnOp::DeleteRange),
    ];
    let op = leaf.prop_recursive(2, 8, 3, |op| {
        (vec(compare(), 0..2), vec(op.clone(), 0..3), vec(op, 0..3)).prop_map(
            |(compares, success, failure)| {
                TxnOp::Txn(Txn {
                    compares,
                    success,
                    failure,
                })
            },
        )
    });
    (vec(compare(), 0..2), vec(op.clone(), 0..4), vec(op, 0..4)).prop_map(
        |(compares, success, failure)| Txn {
            compares,
            success,
            failure,
        },
    )
}

fn op() -> impl Strategy<Value = Op> {
    prop_oneof![
        3 => put().prop_map(Op::Put),
        2 => delete_range().prop_map(Op::DeleteRange),
        2 => txn().prop_map(Op::Txn),
        1 => Just(Op::AuthEnable),
        1 => prop::bool::weighted(0.3).prop_map(|off| if off { Op::AuthDisable } else { Op::AuthEnable }),
        2 => (user(), hash(), any::<bool>()).prop_map(|(name, password, no_password)| {
            Op::UserAdd(UserAdd { name, password, no_password })
        }),
        1 => user().prop_map(Op::UserDelete),
        1 => (user(), hash()).prop_map(|(name, password)| Op::UserChangePassword(name, password)),
        3 => (user(), role()).prop_map(|(name, role)| Op::UserGrantRole(name, role)),
        1 => (user(), role()).prop_map(|(name, role)| Op::UserRevokeRole(name, role)),
        2 => role().prop_map(Op::RoleAdd),
        1 => role().prop_map(Op::RoleDelete),
        4 => (role(), option::weighted(0.95, permission()))
            .prop_map(|(role, permission)| Op::RoleGrantPermission(role, permission)),
        2 => (role(), raw_range()).prop_map(|(role, range)| Op::RoleRevokePermission(role, range)),
    ]
}

fn caller_spec() -> impl Strategy<Value = GeneratedCaller> {
    prop_oneof![
        5 => Just(GeneratedCaller::Internal),
        1 => Just(GeneratedCaller::Anonymous),
        2 => (user(), 0..2u64).prop_map(|(name, lag)| GeneratedCaller::Certificate(name, lag)),
        1 => (user(), 0..4u64).prop_map(|(name, lag)| GeneratedCaller::Jwt(name, lag)),
        2 => any::<usize>().prop_map(GeneratedCaller::Token),
    ]
}

fn steps() -> impl Strategy<Value = Vec<GeneratedLogEntry>> {
    let kind = select(vec![TokenKind::Simple, TokenKind::Jwt]);
    let limits = (0..3u64, 0..5u64).prop_map(|(per_user, total)| TokenLimits { per_user, total });
    let lag = || prop::bool::weighted(0.2).prop_map(u64::from);
    let login = (user(), lag(), kind, limits);
    let step = prop_oneof![
        22 => (caller_spec(), op()).prop_map(|(spec, op)| GeneratedLogEntry::Request(spec, op)),
        4 => login.prop_map(|(name, lag, kind, limits)| GeneratedLogEntry::Login(name, lag, kind, limits)),
        2 => (caller_spec(), vec(any::<usize>(), 0..4)).prop_map(|(spec, used)| GeneratedLogEntry::Refresh(spec, used)),
        1 => (caller_spec(), vec((any::<usize>(), lag()), 0..3)).prop_map(|(spec, due)| GeneratedLogEntry::Expire(spec, due)),
        1 => (caller_spec(), 0..12i64).prop_map(|(spec, revision)| GeneratedLogEntry::Request(spec, Op::Compact(revision))),
        1 => Just(GeneratedLogEntry::Empty),
    ];
    vec(step, 0..70)
}

/// A state machine with an in-memory store that receives its writes.
#[derive(Clone)]
struct TestMember {
    state: State,
    store: MemoryStore,
    issued: Vec<(UserName, SimpleTokenId, u64)>,
}

impl TestMember {
    /// Creates a member with auth enabled and the users `root` and `alice`.
    fn new() -> TestMember {
        let state = State::restore(PersistedStateRecords::default());
        let mut member = TestMember {
            state,
            store: MemoryStore::default(),
            issued: Vec::new(),
        };
        for op in [
            user_add("root"),
            user_add("alice"),
            root_grant(),
            Op::AuthEnable,
        ] {
            member
                .step(&GeneratedLogEntry::Request(GeneratedCaller::Internal, op))
                .result
                .unwrap();
        }
        member
    }

    /// Simulates a restart. Returns a copy of this member in which the state has been rebuilt from the member's store.
    fn restarted(&self) -> TestMember {
        TestMember {
            state: State::restore(self.store.image()),
            ..self.clone()
        }
    }

    fn step(&mut self, step: &GeneratedLogEntry) -> AppliedEntry {
        let index = self.state.meta().applied_index + 1;
        let command = self.entry(step).map(|(caller, op)| Command {
            request_id: index,
            caller,
            op,
        });
        let applied = self.state.apply(index, 1, command, &self.store).unwrap();
        self.store.commit(&applied, self.state.meta());
        if let Ok(ApplyResponse::Authenticated(key)) = applied.result {
            let token = self.state.token(&key).unwrap();
            self.issued.push((token.user.clone(), key, token.epoch));
        }
        applied
    }

    fn entry(&self, step: &GeneratedLogEntry) -> Option<(Caller, Op)> {
        match step {
            GeneratedLogEntry::Request(spec, op) => Some((self.caller(spec), op.clone())),
            GeneratedLogEntry::Refresh(spec, used) => {
                let keys = used
                    .iter()
                    .filter_map(|token_index| self.token(*token_index))
                    .collect();
                Some((self.caller(spec), Op::TokenRefresh(keys)))
            }
            GeneratedLogEntry::Expire(spec, due) => {
                let key = |(token_index, lag): &(usize, u64)| {
                    let key = self.token(*token_index)?;
                    let count = self
                        .state
                        .token(&key)
                        .map_or(0, |token| token.refresh_count);
                    Some((key, count.saturating_sub(*lag)))
                };
                let due = due.iter().filter_map(key).collect();
                Some((self.caller(spec), Op::TokenExpire(due)))
            }
            GeneratedLogEntry::Login(user, lag, kind, limits) => {
                let epoch = self
                    .state
                    .login_record(user)
                    .map_or(0, |record| record.epoch);
                let user = user.clone();
                let (epoch, prefix_hash) = (epoch.saturating_sub(*lag), [1; 32]);
                let login = Authenticate {
                    user,
                    epoch,
                    kind: *kind,
                    prefix_hash,
                    limits: *limits,
                };
                Some((Caller::ANONYMOUS, Op::Authenticate(login)))
            }
            GeneratedLogEntry::Empty => None,
        }
    }

    /// Picks one of the previously issued tokens, or returns `None` if none has been issued.
    fn token(&self, token_index: usize) -> Option<SimpleTokenId> {
        let token_index = token_index.checked_rem(self.issued.len())?;
        Some(self.issued[token_index].1)
    }

    fn caller(&self, spec: &GeneratedCaller) -> Caller {
        let now = self.state.auth_revision();
        let (identity, auth_revision) = match spec {
            GeneratedCaller::Internal => (CallerIdentity::Internal, 0),
            GeneratedCaller::Anonymous => return Caller::ANONYMOUS,
            GeneratedCaller::Certificate(user, lag) => {
                let identity = CallerIdentity::User(user.clone(), Credential::Certificate);
                (identity, now.saturating_sub(*lag))
            }
            GeneratedCaller::Jwt(user, lag) => {
                let claim = now.saturating_sub(*lag);
                (
                    CallerIdentity::User(user.clone(), Credential::Jwt(claim)),
                    claim,
                )
            }
            GeneratedCaller::Token(_) if self.issued.is_empty() => return Caller::ANONYMOUS,
            GeneratedCaller::Token(token_index) => {
                let (user, key, epoch) = &self.issued[token_index % self.issued.len()];
                let credential = Credential::SimpleToken(*key, *epoch);
                (CallerIdentity::User(user.clone(), credential), now)
            }
        };
        Caller {
            identity,
            auth_revision,
        }
    }
}

fn user_add(name: &str) -> Op {
    let password = PasswordHash("hash".into());
    Op::UserAdd(UserAdd {
        name: name.into(),
        password,
        no_password: false,
    })
}

fn root_grant() -> Op {
    Op::UserGrantRole(ROOT.into(), ROOT.into())
}

/// Whether the stored user and role records give `user` the `wanted` access to `key`. This is a simple reference
/// implementation, which uses neither merged intervals nor the permission cache.
fn records_allow(
    image: &PersistedStateRecords,
    user: &UserName,
    key: &[u8],
    wanted: PermissionKind,
) -> bool {
    let Some(user) = image.users.get(user) else {
        return false;
    };
    let gives = |permission: &Permission| {
        let kind = permission.kind == wanted || permission.kind == PermissionKind::ReadWrite;
        let KeyAndRangeEnd {
            key: start,
            range_end,
        } = &permission.range;
        kind && match &range_end[..] {
            [] => key == start,
            [0] => key >= &start[..],
            end => key >= &start[..] && key < end,
        }
    };
    let role_gives = |role: &RoleName| {
        role.as_str() == ROOT
            || permissions_of(&image.roles, role).is_some_and(|role| role.iter().any(gives))
    };
    user.roles.iter().any(role_gives)
}

/// Asserts that the permission checks agree with the stored user and role records. This is tested for every user, for
/// every test key, and for both reading and writing.
fn assert_access_matches_records(member: &TestMember) {
    let image = member.state.image();
    if !image.meta.auth_enabled {
        return;
    }
    for user in ["root", "alice", "bob", "nobody"].map(UserName::from) {
        let caller = member.caller(&GeneratedCaller::Certificate(user.clone(), 0));
        for key in KEYS {
            let range = KeyAndRangeEnd {
                key: Bytes::from_static(key),
                range_end: Bytes::new(),
            };
            let read = Range {
                range: range.clone(),
                ..Range::default()
            };
            let read = member.state.range(&caller, &read, &member.store).is_ok();
            assert_eq!(
                read,
                records_allow(&image, &user, key, PermissionKind::Read)
            );
            let mut trial = member.clone();
            let delete = Op::DeleteRange(DeleteRange {
                range,
                prev_kv: false,
            });
            let written = trial
                .step(&GeneratedLogEntry::Request(
                    GeneratedCaller::Certificate(user.clone(), 0),
                    delete,
                ))
                .result;
            assert_eq!(
                written.is_ok(),
                records_allow(&image, &user, key, PermissionKind::Write)
            );
        }
    }
}

/// Returns the parts of `image` from which the hash of the auth store is computed: the auth metadata, the users, the
/// roles and the tokens.
fn auth_part(image: &PersistedStateRecords) -> impl PartialEq + use<> {
    let StateMeta {
        auth_enabled,
        auth_revision,
        generation,
        epoch_floor,
        ..
    } = image.meta;
    let meta = (auth_enabled, auth_revision, generation, epoch_floor);
    (
        meta,
        image.users.clone(),
        image.roles.clone(),
        image.tokens.clone(),
    )
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(192))]

    #[test]
    fn restoring_from_the_store_always_reproduces_the_live_state(steps in steps()) {
        let mut member = TestMember::new();
        for step in &steps {
            let before = member.state.clone();
            let applied = member.step(step);
            prop_assert_eq!(&member.state, &State::restore(member.state.image()));
            prop_assert_eq!(&member.state, &member.restarted().state);
            let changed = auth_part(&before.image()) != auth_part(&member.state.image());
            prop_assert_eq!(changed, before.auth_hash() != member.state.auth_hash());
            prop_assert_eq!(before.meta().kv_revision != applied.revision,
                applied.writes.iter().any(|write| matches!(write, StoreWrite::Kv(..))));
        }
    }

    #[test]
    fn restart_does_not_change_the_results_of_later_log_entries(steps in steps(), at in 0..60usize) {
        let mut member = TestMember::new();
        let (first, rest) = steps.split_at(at.min(steps.len()));
        for step in first {
            member.step(step);
        }
        let mut restarted = member.restarted();
        for step in rest {
            prop_assert_eq!(member.step(step), restarted.step(step));
        }
        prop_assert_eq!(member.state, restarted.state);
    }

    #[test]
    fn permission_checks_agree_with_the_stored_users_and_roles(steps in steps()) {
        let mut member = TestMember::new();
        for (at, step) in steps.iter().enumerate() {
            member.step(step);
            if at % 8 == 0 {
                assert_access_matches_records(&member);
            }
        }
        assert_access_matches_records(&member);
    }

    #[test]
    fn login_at_the_token_limit_never_evicts_tokens_of_other_users(steps in steps()) {
        let mut member = TestMember::new();
        for step in &steps {
            let before = member.state.image().tokens;
            let applied = member.step(step);
            let (GeneratedLogEntry::Login(user, _, _, limits), Ok(ApplyResponse::Authenticated(key))) = (step, &applied.result) else {
                continue;
            };
            let after = member.state.image().tokens;
            let held = after.values().filter(|token| token.user == *user).count() as u64;
            prop_assert!(limits.per_user == 0 || held <= limits.per_user);
            prop_assert!(limits.total == 0 || after.len() as u64 <= limits.total);
            let evicted: Vec<_> = before.iter().filter(|(key, _)| !after.contains_key(key)).collect();
            prop_assert!(evicted.iter().all(|(_, token)| token.user == *user));
            // Every evicted token had been idle for at least as long as every token that was kept.
            let kept = after.iter().filter(|(held, token)| *held != key && token.user == *user);
            let last_evicted = evicted.iter().map(|(_, token)| token.refresh_index).max().unwrap_or(0);
            prop_assert!(kept.map(|(_, token)| token.refresh_index).all(|index| index >= last_evicted));
        }
    }

    #[test]
    fn granting_then_revoking_a_permission_restores_the_role(steps in steps(), permission in permission()) {
        let mut member = TestMember::new();
        for step in &steps {
            member.step(step);
        }
        let before = member.state.image();
        let known = permissions_of(&before.roles, &RoleName::from("r"));
        prop_assume!(known.is_some_and(|role| role.iter().all(|known| known.range != permission.range)));
        let range = permission.range.clone();
        let grant = Op::RoleGrantPermission("r".into(), Some(permission));
        prop_assume!(member.step(&GeneratedLogEntry::Request(GeneratedCaller::Internal, grant)).result.is_ok());
        let revoke = Op::RoleRevokePermission("r".into(), range);
        prop_assert_eq!(member.step(&GeneratedLogEntry::Request(GeneratedCaller::Internal, revoke)).result, Ok(ApplyResponse::Done));
        let after = member.state.image();
        prop_assert_eq!(&after.roles, &before.roles);
        prop_assert_eq!(&after.users, &before.users);
        prop_assert_eq!(&member.state, &State::restore(after));
        assert_access_matches_records(&member);
    }

    #[test]
    fn compaction_does_not_change_reads_at_retained_revisions(steps in steps(), at in 0..12i64) {
        let mut member = TestMember::new();
        for step in &steps {
            member.step(step);
        }
        let everything = KeyAndRangeEnd { key: Bytes::from_static(b"\0"), range_end: Bytes::from_static(b"\0") };
        let cluster = member.caller(&GeneratedCaller::Internal);
        let meta = member.state.meta();
        let read = |member: &TestMember, revision| {
            let then = Range { range: everything.clone(), revision, ..Range::default() };
            member.state.range(&cluster, &then, &member.store)
        };
        let all = 1..=meta.kv_revision;
        let before: Vec<_> = all.clone().map(|revision| read(&member, revision)).collect();
        let applied = member.step(&GeneratedLogEntry::Request(GeneratedCaller::Internal, Op::Compact(at)));
        if at <= meta.compact_revision {
            prop_assert_eq!(applied.result, Err(ApplyError::Compacted));
            return Ok(());
        }
        if at > meta.kv_revision {
            prop_assert_eq!(applied.result, Err(ApplyError::FutureRevision));
            return Ok(());
        }
        prop_assert_eq!(applied.result, Ok(ApplyResponse::Done));
        prop_assert_eq!(applied.revision, meta.kv_revision);
        for (revision, before) in all.zip(before) {
            let compacted = Err(KvReadRejectionOrFailure::Refused(ApplyError::Compacted));
            prop_assert_eq!(read(&member, revision), if revision < at { compacted } else { before });
        }
        // Each key has at most one version at or below the compacted revision, and that version is not a tombstone.
        let kept = member.state.image().history;
        let old: Vec<_> = kept.iter().filter(|(version, _)| version.main <= at).collect();
        let keys: std::collections::BTreeSet<_> = old.iter().map(|(_, record)| &record.key).collect();
        prop_assert_eq!(keys.len(), old.len());
        prop_assert!(old.iter().all(|(_, record)| !record.tombstone));
    }

    #[test]
    fn new_log_entries_do_not_change_the_data_at_old_revisions(steps in steps()) {
        let mut member = TestMember::new();
        let everything = KeyAndRangeEnd { key: Bytes::from_static(b"\0"), range_end: Bytes::from_static(b"\0") };
        let cluster = member.caller(&GeneratedCaller::Internal);
        let mut past = BTreeMap::new();
        for step in &steps {
            let compacted = member.state.meta().compact_revision;
            member.step(step);
            if member.state.meta().compact_revision != compacted {
                past.clear(); // A compaction changes the hashes. Another test covers reads after a compaction.
            }
            let revision = member.state.meta().kv_revision;
            let now = Range { range: everything.clone(), ..Range::default() };
            let found = member.state.range(&cluster, &now, &member.store);
            past.insert(revision, (found, member.state.kv_hash(0, &member.store)));
        }
        for (revision, (found, hash)) in &past {
            let then = Range { range: everything.clone(), revision: *revision, ..Range::default() };
            prop_assert_eq!(&member.state.range(&cluster, &then, &member.store), found);
            prop_assert_eq!(&member.state.kv_hash(*revision, &member.store), hash);
        }
        let hashes: Vec<_> = past.values().map(|(_, hash)| hash.clone().unwrap()).collect();
        prop_assert!(hashes.windows(2).all(|pair| pair[0] != pair[1]), "a new revision did not change the hash");
    }
}

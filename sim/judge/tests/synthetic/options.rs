//! Options of the history generator, with presets for large histories, for the linearization search and for the
//! checker's tests.

use super::operations::{AdminOpKind, KeyValueOpKind, ROOT, SyntheticWorkload, prefix};
use crate::record::SimpleTokenSettings;
use crate::text::Text;

/// Strategy by which generated clients choose the users, passwords and tokens that they send.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum ClientCredentialStrategy {
    /// Each client logs in as its own user. The first client is root. A client usually knows the current password of
    /// its user.
    UserPerClient,
    /// Every fourth client logs in as root. Each of the other clients logs in as a randomly chosen user. When a user's
    /// password changes, the clients of that user try random passwords from the workload's list until one works.
    GuessedPasswords,
    /// Clients share their tokens. A client logs in as a random user. Each other call presents either no token, or a
    /// recent token that any of the clients obtained.
    SharedTokens,
}

/// Options that control how a synthetic history is generated.
pub(crate) struct HistoryGeneratorOptions {
    pub(super) clients: u64,
    /// Number of calls to generate. The setup calls, which create the initial users and roles, are not counted.
    pub(super) calls: u64,
    pub(super) workload: SyntheticWorkload,
    pub(super) credentials: ClientCredentialStrategy,
    /// Percentage of AuthStatus calls among all calls other than logins.
    pub(super) status_percent: u64,
    /// Percentage of administrative operations on users and roles, among all calls other than logins and AuthStatus
    /// calls.
    ///
    /// Normally only clients that act as root send administrative operations. If the clients share their tokens, every
    /// client sends them.
    pub(super) admin_percent: u64,
    /// Fraction of the calls whose responses are lost, as `(numerator, denominator)`. For example, `(5, 100)` means 5
    /// percent.
    pub(super) lost: (u64, u64),
    /// Maximum time that a call takes to get from one processing stage to the next, in microseconds. Examples of stages
    /// are proposing the call and committing it. If this is 0, each call passes through all of its stages at once.
    pub(super) stage_us: u64,
    /// Maximum time between two injected faults, in microseconds, or `None` to inject no faults. A fault either pauses,
    /// resumes or restarts a member, or it refreshes or expires a token.
    pub(super) fault_us: Option<u64>,
    /// Maximum number of committed log entries that a running member may leave unapplied. A paused member may lag
    /// further.
    pub(super) lag_max: u64,
    /// Settings for the lifetime of tokens and the limits on their number, or `None` to use the defaults.
    pub(super) token_rules: Option<SimpleTokenSettings>,
    /// Whether to record only the clients' invoke and return events, and no events of the members.
    pub(super) is_client_only: bool,
    /// Whether the history ends as soon as the last call is sent, so that some calls never return.
    pub(super) leaves_calls_open: bool,
    /// Whether the fake cluster wrongly accepts one put that it should reject. This deliberately adds a violation to
    /// the second half of the history.
    pub(crate) accepts_rejected_put: bool,
    /// Whether the fake cluster has a deliberate bug in which a login skips the ReadIndex wait. The member then checks
    /// the password against its own state, which may be stale.
    pub(crate) skips_login_read_index: bool,
}

impl HistoryGeneratorOptions {
    /// Returns the options for a long history with many users and keys, in which most calls are allowed. No token
    /// expires in such a history: even a million calls take less virtual time than a token's lifetime.
    pub(super) fn large(calls: u64) -> HistoryGeneratorOptions {
        let roles: Vec<Text> = (0..16).map(|n| format!("p{n:02}").into()).collect();
        let keys = roles
            .iter()
            .flat_map(|role| (0..32).map(move |n| format!("/{role}/k{n:02}").into()));
        let workload = SyntheticWorkload {
            users: (1..64).map(|n| format!("u{n}").into()).collect(),
            initial_users: 63,
            initial_roles: roles.len(),
            passwords: (0..1000).map(|n| format!("p{n}").into()).collect(),
            ranges: roles.iter().map(prefix).collect(),
            keys: keys.collect(),
            roles,
            values: &[],
            is_partitioned: true,
            admin_weights: LARGE_ADMIN_WEIGHTS,
            data_weights: LARGE_DATA,
        };
        HistoryGeneratorOptions {
            clients: 64,
            calls,
            workload,
            credentials: ClientCredentialStrategy::UserPerClient,
            status_percent: 0,
            admin_percent: 60,
            lost: (5, 1000),
            stage_us: 1_000,
            fault_us: None,
            lag_max: 40,
            token_rules: None,
            is_client_only: false,
            leaves_calls_open: false,
            accepts_rejected_put: false,
            skips_login_read_index: false,
        }
    }

    /// Returns the generator options for testing the linearizability checker. The generated histories hold only the
    /// clients' events, and their calls compete for a few users and keys.
    ///
    /// The tests use fixed seeds, each chosen because its history exercises particular inference rules of that checker.
    /// Choose new seeds if you change these options, or the order in which the generator draws random numbers.
    pub(crate) fn client_only(
        clients: u64,
        calls: u64,
        lost_percent: u64,
    ) -> HistoryGeneratorOptions {
        let keys = texts(&[
            "/app/a", "/app/b", "/app/c", "/ops/a", "/ops/b", "/log/a", "/web/a", "/web/b",
        ]);
        let ranges = keys.iter().map(|key| (key.clone(), Text::default()));
        let workload = SyntheticWorkload {
            users: texts(&["alice", "bob", "carol", "dave", "erin", "frank"]),
            initial_users: 6,
            roles: texts(&["app", "ops", "log", "web"]),
            initial_roles: 4,
            passwords: texts(&["p", "q", "s"]),
            ranges: ranges.collect(),
            keys,
            values: &[],
            is_partitioned: false,
            admin_weights: CLIENT_ONLY_ADMIN,
            data_weights: CLIENT_ONLY_DATA,
        };
        HistoryGeneratorOptions {
            clients,
            calls,
            workload,
            credentials: ClientCredentialStrategy::GuessedPasswords,
            status_percent: 3,
            admin_percent: 30,
            lost: (lost_percent, 100),
            stage_us: 0,
            fault_us: None,
            lag_max: 0,
            token_rules: None,
            is_client_only: true,
            leaves_calls_open: false,
            accepts_rejected_put: false,
            skips_login_read_index: false,
        }
    }

    /// Returns the options for the histories with which the checker is tested. These histories are short but eventful:
    /// members pause and restart, tokens expire, auth is enabled and disabled, and many calls are rejected.
    #[cfg_attr(not(test), expect(dead_code, reason = "only tests use this preset"))]
    pub(crate) fn with_faults(token_rules: SimpleTokenSettings) -> HistoryGeneratorOptions {
        let ranges = [("/app/", "/app0"), ("/app/x", ""), ("/b", "\0"), ("z", "a")];
        let workload = SyntheticWorkload {
            users: texts(&["alice", "alice", "bob", ROOT]),
            initial_users: 1,
            roles: texts(&["app", "x", ROOT]),
            initial_roles: 1,
            passwords: texts(&["old", "new", "r"]),
            ranges: ranges.map(|(key, end)| (key.into(), end.into())).into(),
            keys: texts(&["/app/x", "/app/y", "/b"]),
            values: &["1", "2", "3"],
            is_partitioned: false,
            admin_weights: FAULTS_ADMIN,
            data_weights: FAULTS_DATA,
        };
        HistoryGeneratorOptions {
            clients: 5,
            calls: 135,
            workload,
            credentials: ClientCredentialStrategy::SharedTokens,
            status_percent: 3,
            admin_percent: 41,
            lost: (5, 100),
            stage_us: 10_000,
            fault_us: Some(15_000),
            lag_max: 0,
            token_rules: Some(token_rules),
            is_client_only: false,
            leaves_calls_open: true,
            accepts_rejected_put: false,
            skips_login_read_index: false,
        }
    }
}

fn texts(names: &[&str]) -> Vec<Text> {
    names.iter().map(|name| Text::from(*name)).collect()
}

/// Relative frequencies of the administrative operations in large generated histories. Grants are more frequent than
/// revocations, so that users keep the permissions for most of their calls.
const LARGE_ADMIN_WEIGHTS: &[(u64, AdminOpKind)] = &[
    (1, AdminOpKind::UserDelete),
    (4, AdminOpKind::UserAdd),
    (6, AdminOpKind::ChangePassword),
    (1, AdminOpKind::RevokeRole),
    (12, AdminOpKind::GrantRole),
    (1, AdminOpKind::RevokePermission),
    (10, AdminOpKind::GrantPermission),
    (2, AdminOpKind::RoleGet),
    (2, AdminOpKind::UserGet),
    (1, AdminOpKind::UserList),
];

const LARGE_DATA: &[(u64, KeyValueOpKind)] = &[
    (5, KeyValueOpKind::Delete(50)),
    (5, KeyValueOpKind::CreateTxn),
    (36, KeyValueOpKind::Put { prev_kv: false }),
    (4, KeyValueOpKind::Put { prev_kv: true }),
    (2, KeyValueOpKind::Range { limit: 4 }),
    (10, KeyValueOpKind::SerializableGet),
    (38, KeyValueOpKind::Get),
];

const CLIENT_ONLY_ADMIN: &[(u64, AdminOpKind)] = &[
    (22, AdminOpKind::GrantRole),
    (18, AdminOpKind::RevokeRole),
    (10, AdminOpKind::ChangePassword),
    (6, AdminOpKind::UserDelete),
    (10, AdminOpKind::UserAdd),
    (10, AdminOpKind::GrantPermission),
    (6, AdminOpKind::RevokePermission),
    (2, AdminOpKind::RoleDelete),
    (4, AdminOpKind::RoleAdd),
    (6, AdminOpKind::UserGet),
    (3, AdminOpKind::RoleGet),
    (2, AdminOpKind::UserList),
    (1, AdminOpKind::AuthEnable),
];

const CLIENT_ONLY_DATA: &[(u64, KeyValueOpKind)] = &[
    (1, KeyValueOpKind::Delete(50)),
    (1, KeyValueOpKind::UpdateTxn),
    (1, KeyValueOpKind::Range { limit: 0 }),
    (9, KeyValueOpKind::Get),
    (8, KeyValueOpKind::Put { prev_kv: false }),
];

const FAULTS_ADMIN: &[(u64, AdminOpKind)] = &[
    (10, AdminOpKind::ChangePassword),
    (10, AdminOpKind::UserAdd),
    (3, AdminOpKind::UserDelete),
    (10, AdminOpKind::GrantRole),
    (10, AdminOpKind::RevokeRole),
    (10, AdminOpKind::RoleAdd),
    (3, AdminOpKind::RoleDelete),
    (2, AdminOpKind::AuthDisable),
    (20, AdminOpKind::AuthEnable),
    (10, AdminOpKind::UserGet),
    (10, AdminOpKind::RoleGet),
    (5, AdminOpKind::UserList),
    (5, AdminOpKind::RoleList),
    (12, AdminOpKind::GrantPermission),
    (8, AdminOpKind::RevokePermission),
];

const FAULTS_DATA: &[(u64, KeyValueOpKind)] = &[
    (1, KeyValueOpKind::Delete(100)),
    (1, KeyValueOpKind::ValueTxn),
    (1, KeyValueOpKind::SerializableGet),
    (1, KeyValueOpKind::HistoricalRange),
    (2, KeyValueOpKind::Get),
    (2, KeyValueOpKind::Put { prev_kv: true }),
];

//! Options of the history generator, with presets for large histories, for the linearization search and for the
//! checker's tests.

use super::operations::{AdminOpKind, KeyValueOpKind, ROOT, SyntheticWorkload, prefix};
use crate::record::TokenRules;
use crate::text::Text;

/// Strategy by which generated clients choose the users, passwords and tokens that they send.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum CredentialStrategy {
    /// The first client is root, and every other client has its own user. A client usually knows its user's current
    /// password.
    UserPerClient,
    /// Every fourth client is root, and every other client has a random user. After a password change, a client must
    /// guess the new password.
    GuessedPasswords,
    /// Clients log in as any user. A call presents a token that any client recently obtained, or no token.
    SharedTokens,
}

/// Options of one generated history.
pub(crate) struct GeneratorOptions {
    pub(super) clients: u64,
    /// Number of calls, excluding the setup.
    pub(super) calls: u64,
    pub(super) workload: SyntheticWorkload,
    pub(super) credentials: CredentialStrategy,
    /// Percentage of AuthStatus calls among all calls other than logins.
    pub(super) status_percent: u64,
    /// Percentage of operations on users and roles, among the calls that are neither logins nor AuthStatus. Only root
    /// sends them, unless clients share their tokens.
    pub(super) admin_percent: u64,
    /// Fraction of calls whose response is lost, as numerator and denominator.
    pub(super) lost: (u64, u64),
    /// Maximum time between two processing stages of a call, such as proposal and commit, in microseconds. With 0, a
    /// call takes effect atomically.
    pub(super) stage_us: u64,
    /// Maximum time between two faults, in microseconds, or `None` for no faults. A fault pauses, resumes or restarts a
    /// member, or refreshes or expires a token.
    pub(super) fault_us: Option<u64>,
    /// Maximum number of log entries by which a member lags, unless it is paused.
    pub(super) lag_max: u64,
    /// Lifetime and limits of tokens, or `None` for the defaults.
    pub(super) token_rules: Option<TokenRules>,
    /// Whether to record only the clients' invoke and return events, and no events of the members.
    pub(super) is_client_only: bool,
    /// Whether the history ends as soon as the last call is sent, so that some calls never return.
    pub(super) leaves_calls_open: bool,
    /// Injected bug: the cluster accepts one put in the second half of the history that it should reject.
    pub(crate) accepts_rejected_put: bool,
    /// Injected bug: logins skip ReadIndex and check the password against their member's possibly stale state.
    pub(crate) skips_login_read_index: bool,
}

impl GeneratorOptions {
    /// Returns the preset for long histories with many users and keys, in which most calls are allowed. Even with a
    /// million calls, the history is too short for a token to expire.
    pub(super) fn large(calls: u64) -> GeneratorOptions {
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
        GeneratorOptions {
            clients: 64,
            calls,
            workload,
            credentials: CredentialStrategy::UserPerClient,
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

    /// Returns the preset for the linearization search. Its histories have only the clients' events, and their calls
    /// contend for a few users and keys.
    ///
    /// Tests of the search use fixed seeds, chosen because their histories exercise particular inference rules. If this
    /// preset or the order in which random numbers are consumed changes, those seeds must be chosen again.
    pub(crate) fn client_only(clients: u64, calls: u64, lost_percent: u64) -> GeneratorOptions {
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
        GeneratorOptions {
            clients,
            calls,
            workload,
            credentials: CredentialStrategy::GuessedPasswords,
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

    /// Returns the preset for the checker's tests: short histories in which members pause and restart, tokens expire,
    /// auth is switched on and off, and many calls are rejected.
    #[cfg_attr(not(test), expect(dead_code, reason = "only tests use this preset"))]
    pub(crate) fn with_faults(token_rules: TokenRules) -> GeneratorOptions {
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
        GeneratorOptions {
            clients: 5,
            calls: 135,
            workload,
            credentials: CredentialStrategy::SharedTokens,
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

/// Relative frequencies of administrative operations in large histories. Grants outnumber revocations, so that most
/// calls stay allowed.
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

//! Tests of users, permissions, tokens and the audit log.

/// Tests of users, roles, logins and permission errors through `etcdctl`.
mod permissions;

/// Tests that every RPC enforces its access rule for every kind of caller.
pub(crate) mod access_table;

/// Tests of JWT authentication.
mod jwt;

/// Tests of JWT key rotation and of tokens from an identity provider.
mod jwt_rotation;

/// Tests of the forms of the keys and tokens of identity providers.
mod provider_formats;

/// Tests that auth tokens of etcd's `simple` type expire.
mod token_expiry;

/// Tests of `--max-staleness` at a member that misses a revocation.
mod max_staleness;

/// Tests of the maintenance roles, such as `gatehouse:compact`. These roles let a user who is not an administrator make
/// maintenance calls.
mod maintenance_roles;

/// Tests that changes to users and roles cause no errors or long delays for unrelated users.
mod auth_churn;

/// Test that no password or token is written to logs or to disk.
mod secrets;

/// Tests of the audit log.
pub(crate) mod audit;

/// Tests of the destinations of the audit log, and of the size of its records.
mod audit_output;

/// Audit records about TLS handshakes and certificates.
mod audit_tls;

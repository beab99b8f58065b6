//! Creates the users and the keys of a run with greedy clients, and enables auth.

use crate::support::session::{Session, put};
use gatehouse::pb::{authpb, etcdserverpb as pb};
use gatehouse_plans::plan::{GreedyKind, GreedySpec};
use pb::auth_client::AuthClient;
use tonic::Status;

/// The keys in `bulk/`. Together they exceed the buffers between a member and a client that does not read.
const BULK_KEYS: usize = 24;
const BULK_VALUE_BYTES: usize = 256 << 10;
pub(super) const BULK_BYTES: usize = BULK_KEYS * BULK_VALUE_BYTES;

/// The changes that a resumed watch has missed: this many transactions of 100 puts.
const HISTORY_TXNS: usize = 3;

pub(super) fn has_kind(spec: &GreedySpec, kinds: &[GreedyKind]) -> bool {
    spec.clients
        .iter()
        .any(|client| kinds.contains(&client.kind))
}

pub(super) fn needs_bulk_keys(spec: &GreedySpec) -> bool {
    has_kind(
        spec,
        &[
            GreedyKind::UnreadRanges,
            GreedyKind::UnreadBackups,
            GreedyKind::CostlyTxns,
        ],
    )
}

pub(super) async fn prepare(session: &Session, spec: &GreedySpec) -> Result<(), Status> {
    if needs_bulk_keys(spec) {
        for key in 0..BULK_KEYS {
            session
                .put(&format!("bulk/{key}"), BULK_VALUE_BYTES)
                .await?;
        }
    }
    if has_kind(spec, &[GreedyKind::ResumedWatches]) {
        let op = |key| pb::RequestOp {
            request: Some(pb::request_op::Request::RequestPut(put(
                &format!("old/{key}"),
                1,
            ))),
        };
        let txn = pb::TxnRequest {
            success: (0..100).map(op).collect(),
            ..Default::default()
        };
        for _ in 0..HISTORY_TXNS {
            session.kv().txn(txn.clone()).await?;
        }
    }
    create_users(session).await
}

async fn create_users(session: &Session) -> Result<(), Status> {
    let mut auth = AuthClient::new(session.channel.clone());
    for role in ["all", "gatehouse:backup"] {
        let name = role.to_owned();
        auth.role_add(pb::AuthRoleAddRequest { name }).await?;
    }
    let all_keys = authpb::Permission {
        perm_type: authpb::permission::Type::Readwrite.into(),
        key: "\0".into(),
        range_end: "\0".into(),
    };
    let (name, perm) = ("all".to_owned(), Some(all_keys));
    let grant = pb::AuthRoleGrantPermissionRequest { name, perm };
    auth.role_grant_permission(grant).await?;
    for (user, roles) in [
        ("root", &["root"][..]),
        ("app", &["all"]),
        ("greedy", &["all", "gatehouse:backup"]),
    ] {
        let add = pb::AuthUserAddRequest {
            name: user.to_owned(),
            password: user.to_owned(),
            ..Default::default()
        };
        auth.user_add(add).await?;
        for role in roles {
            let (user, role) = (user.to_owned(), (*role).to_owned());
            auth.user_grant_role(pb::AuthUserGrantRoleRequest { user, role })
                .await?;
        }
    }
    auth.auth_enable(pb::AuthEnableRequest {}).await.map(drop)
}

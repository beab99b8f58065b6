//! Measures how long it takes to grant one user permissions on many key ranges, as an administrator's script would.

use crate::block_on;
use crate::client::GrpcTestClient;
use crate::harness::GatehouseCluster;
use gatehouse::pb::authpb::{Permission, permission};
use gatehouse::pb::etcdserverpb as pb;
use std::time::Instant;

const RANGES: usize = 10_000;

/// Number of concurrent grant calls.
pub(crate) const PARALLEL: usize = 8;

const SECONDS_MAX: f64 = 5.0;

pub(crate) fn run() -> bool {
    let cluster = GatehouseCluster::start(1, &["--bcrypt-cost=4"]);
    let seconds = block_on(async {
        let root = enable_auth(&cluster.addresses()).await;
        let start = Instant::now();
        let granting = (0..PARALLEL).map(|at| tokio::spawn(grant(root.clone(), at)));
        let granting: Vec<_> = granting.collect();
        for done in granting {
            done.await.unwrap();
        }
        let seconds = start.elapsed().as_secs_f64();
        let alice = root.logged_in("alice", "alicepw").await;
        alice.set(&range(RANGES - 1).0, "hers").await.unwrap();
        alice.set("/", "not hers").await.unwrap_err();
        seconds
    });
    let verdict = if seconds > SECONDS_MAX {
        ": TOO SLOW"
    } else {
        ""
    };
    println!(
        "{RANGES} ranges granted to one user, {PARALLEL} calls at a time: {seconds:.2} s (at most {SECONDS_MAX}){verdict}"
    );
    seconds <= SECONDS_MAX
}

/// Creates the users `root` and `alice`, gives `alice` a role without permissions, and enables auth. Returns a client
/// that is logged in as `root`.
pub(crate) async fn enable_auth(address: &str) -> GrpcTestClient {
    let anonymous = GrpcTestClient::anonymous(address);
    for (name, role) in [("root", "root"), ("alice", "tenants")] {
        let (name, role) = (name.to_owned(), role.to_owned());
        let add = pb::AuthUserAddRequest {
            password: format!("{name}pw"),
            name: name.clone(),
            ..Default::default()
        };
        anonymous.user_add(add).await.unwrap();
        let add = pb::AuthRoleAddRequest { name: role.clone() };
        anonymous.role_add(add).await.unwrap();
        let grant = pb::AuthUserGrantRoleRequest { user: name, role };
        anonymous.user_grant_role(grant).await.unwrap();
    }
    anonymous
        .auth_enable(pb::AuthEnableRequest {})
        .await
        .unwrap();
    anonymous.logged_in("root", "rootpw").await
}

/// Grants permissions for one of the `PARALLEL` concurrent tasks. The task handles the key ranges with the numbers
/// `first`, `first + PARALLEL`, `first + 2 * PARALLEL` and so on.
async fn grant(root: GrpcTestClient, first: usize) {
    for at in (first..RANGES).step_by(PARALLEL) {
        let (key, range_end) = range(at);
        let perm = Permission {
            perm_type: permission::Type::Readwrite.into(),
            key: key.into(),
            range_end: range_end.into(),
        };
        let grant = pb::AuthRoleGrantPermissionRequest {
            name: "tenants".to_owned(),
            perm: Some(perm),
        };
        root.role_grant_permission(grant).await.unwrap();
    }
}

fn range(at: usize) -> (String, String) {
    (format!("/tenants/{at:06}/"), format!("/tenants/{at:06}0"))
}

//! Times grants, revocations and deletions with 500 and with 5,000 roles, permissions or holders of a role.
//!
//! One client sends one call at a time to a single member, with auth enabled. Each group of rows gets a new member. The
//! time is the member's CPU time for the row, because both servers wait for the same disk. The memory is the member's
//! peak up to the end of the row.

use crate::client::{GrpcTestClient, block_on};
use crate::load::MeasuredCluster;
use gatehouse::pb::authpb::{Permission, UserAddOptions, permission};
use gatehouse::pb::etcdserverpb as pb;
use std::time::Duration;

pub(crate) const SIZES: [usize; 2] = [500, 5_000];

/// Permissions of the role that all holders share.
const SHARED_PERMISSIONS: usize = 100;

/// One call. Users, roles and permissions are numbered.
#[derive(Clone, Copy)]
enum Change {
    AddUser(usize),
    DeleteUser(usize),
    AddRole(usize),
    DeleteRole(usize),
    GrantRole { user: usize, role: usize },
    RevokeRole { user: usize, role: usize },
    Grant { role: usize, key: usize },
    Revoke { role: usize, key: usize },
}

/// The name and the calls of a row. A row without a name only prepares the next.
type Row = (&'static str, Vec<Change>);

#[rustfmt::skip]
fn groups(size: usize) -> [Vec<Row>; 3] {
    use Change::*;
    let each = |change: fn(usize) -> Change| Vec::from_iter((0..size).map(change));
    let shared = |change: fn(usize) -> Change| Vec::from_iter((0..SHARED_PERMISSIONS).map(change));
    let half = |change: fn(usize) -> Change, first| Vec::from_iter((first..size).step_by(2).map(change));
    [
        vec![
            ("", [vec![AddUser(0)], each(AddRole), each(|n| Grant { role: n, key: n })].concat()),
            ("roles: grant each to one user", each(|role| GrantRole { user: 0, role })),
            ("roles: revoke half", half(|role| RevokeRole { user: 0, role }, 0)),
            ("roles: delete the rest", half(DeleteRole, 1)),
        ],
        vec![
            ("", vec![AddUser(0), AddRole(0), GrantRole { user: 0, role: 0 }]),
            ("permissions: grant each to one role", each(|key| Grant { role: 0, key })),
            ("permissions: revoke each", each(|key| Revoke { role: 0, key })),
        ],
        vec![
            ("", [vec![AddRole(0)], each(AddUser)].concat()),
            ("holders: grant one role to each", each(|user| GrantRole { user, role: 0 })),
            ("holders: grant it 100 permissions", shared(|key| Grant { role: 0, key })),
            ("holders: revoke these", shared(|key| Revoke { role: 0, key })),
            ("holders: delete half of them", half(DeleteUser, 0)),
            ("holders: delete their role", vec![DeleteRole(0)]),
        ],
    ]
}

/// The name of a row, its CPU time in seconds, and the peak memory in MiB.
pub(crate) type Measurement = (&'static str, f64, u64);

/// Measures all rows. `start` starts a member, which runs for as long as the first value lives.
pub(crate) fn measure<T>(
    size: usize,
    start: impl Fn() -> (T, MeasuredCluster),
) -> Vec<Measurement> {
    let mut results = Vec::new();
    for rows in groups(size) {
        let (_running, member) = start();
        let process = member.processes[0];
        block_on(async {
            let root = enable_auth(&member.addresses[0]).await;
            for (name, changes) in rows {
                let before = cpu_seconds(process);
                for change in changes {
                    send(&root, change).await.unwrap();
                }
                let peak = crate::harness::memory_bytes(process, "VmHWM") >> 20;
                results.push((name, cpu_seconds(process) - before, peak));
            }
        });
    }
    results.retain(|(name, ..)| !name.is_empty());
    results
}

/// Prints the results for both [`SIZES`].
pub(crate) fn print(ours: &[Vec<Measurement>; 2], etcd: &[Vec<Measurement>; 2]) {
    println!(
        "{:38}{:>6}{:>10}{:>10}{:>8}{:>10}{:>8}",
        "", "size", "CPU-ms", "etcd's", "MiB", "etcd's", "growth"
    );
    for row in 0..ours[0].len() {
        for (at, size) in SIZES.iter().enumerate() {
            let ((name, time, memory), (_, their_time, their_memory)) =
                (ours[at][row], etcd[at][row]);
            let (growth, time, their_time) = (time / ours[0][row].1, time * 1e3, their_time * 1e3);
            println!(
                "{name:38}{size:6}{time:10.1}{their_time:10.1}{memory:8}{their_memory:10}{growth:8.1}"
            );
        }
    }
}

/// Sums the threads' scheduler statistics, because the process's own times are rounded to 10 ms.
fn cpu_seconds(process: u32) -> f64 {
    let threads = std::fs::read_dir(format!("/proc/{process}/task")).unwrap();
    let nanos = threads.filter_map(|thread| {
        let statistics = std::fs::read_to_string(thread.ok()?.path().join("schedstat")).ok()?;
        statistics.split(' ').next()?.parse::<f64>().ok()
    });
    nanos.sum::<f64>() / 1e9
}

async fn enable_auth(address: &str) -> GrpcTestClient {
    let client = GrpcTestClient::anonymous(address).with_timeout(Duration::from_secs(60));
    let root = || "root".to_owned();
    let add = pb::AuthUserAddRequest {
        name: root(),
        password: root(),
        ..Default::default()
    };
    client.user_add(add).await.unwrap();
    let grant = pb::AuthUserGrantRoleRequest {
        user: root(),
        role: root(),
    };
    client.user_grant_role(grant).await.unwrap();
    client.auth_enable(pb::AuthEnableRequest {}).await.unwrap();
    client.logged_in("root", "root").await
}

#[rustfmt::skip]
async fn send(root: &GrpcTestClient, change: Change) -> Result<(), tonic::Status> {
    let (user_name, role_name) = (|n| format!("user-{n}"), |n| format!("role-{n}"));
    let range = |n| (format!("/tenants/{n}/").into(), format!("/tenants/{n}0").into());
    match change {
        Change::AddUser(n) => {
            let options = Some(UserAddOptions { no_password: true });
            root.user_add(pb::AuthUserAddRequest { name: user_name(n), options, ..Default::default() }).await.map(drop)
        }
        Change::DeleteUser(n) => root.user_delete(pb::AuthUserDeleteRequest { name: user_name(n) }).await.map(drop),
        Change::AddRole(n) => root.role_add(pb::AuthRoleAddRequest { name: role_name(n) }).await.map(drop),
        Change::DeleteRole(n) => root.role_delete(pb::AuthRoleDeleteRequest { role: role_name(n) }).await.map(drop),
        Change::GrantRole { user, role } => {
            root.user_grant_role(pb::AuthUserGrantRoleRequest { user: user_name(user), role: role_name(role) }).await.map(drop)
        }
        Change::RevokeRole { user, role } => {
            root.user_revoke_role(pb::AuthUserRevokeRoleRequest { name: user_name(user), role: role_name(role) }).await.map(drop)
        }
        Change::Grant { role, key } => {
            let (key, range_end) = range(key);
            let perm = Some(Permission { perm_type: permission::Type::Readwrite.into(), key, range_end });
            root.role_grant_permission(pb::AuthRoleGrantPermissionRequest { name: role_name(role), perm }).await.map(drop)
        }
        Change::Revoke { role, key } => {
            let (key, range_end) = range(key);
            root.role_revoke_permission(pb::AuthRoleRevokePermissionRequest { role: role_name(role), key, range_end }).await.map(drop)
        }
    }
}

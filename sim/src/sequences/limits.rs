//! The sequence of the limits that a member enforces from its own state.

use super::checked::{Checked, expect_errors};
use super::client::call;
use super::cluster::SequenceCluster;
use crate::support::session::Session;
use futures_util::future::join_all;
use gatehouse::pb::{authpb, etcdserverpb as pb};
use gatehouse::platform::scale_limits;
use gatehouse_plans::rng::Rng;
use std::time::Duration;

const STALENESS_MAX: Duration = Duration::from_secs(60);
const LIMIT_DIVISOR: usize = 256;
const ROLE_BYTES_MAX: usize = (32 << 20) / LIMIT_DIVISOR;

pub(super) async fn run(cluster: &mut SequenceCluster, rng: &mut Rng) -> Checked {
    scale_limits(LIMIT_DIVISOR);
    let checked = run_with_low_limits(cluster, rng).await;
    scale_limits(1);
    checked
}

async fn run_with_low_limits(cluster: &mut SequenceCluster, rng: &mut Rng) -> Checked {
    for _ in 0..3 {
        let member = cluster.add(3, 500);
        member.extras.max_staleness = Some(STALENESS_MAX);
        member.spawn();
    }
    for member in &mut cluster.members {
        member.wait_until_ready().await?;
    }
    grant_concurrently(cluster, rng).await?;
    read_after_suspend(cluster).await
}

/// `docs/auth.md`: the clock of `--max-staleness` "runs while the process is paused or the machine is suspended".
async fn read_after_suspend(cluster: &mut SequenceCluster) -> Checked {
    cluster.step("cut the power of n2 and n3, and read at n1 before and after a suspend");
    let session = cluster.members[0].connect();
    session.read_all(false).await?;
    cluster.members[1..].iter_mut().for_each(|it| it.crash());
    session.read_all(true).await?;
    cluster.members[0]
        .machine
        .clock()
        .add_suspend(STALENESS_MAX);
    expect_errors(session.read_all(true).await, &["no leader", "timed out"]).map(drop)
}

/// `docs/differences.md`: "Concurrent grants can exceed that limit by one grant, or by 256 KiB, for each member."
async fn grant_concurrently(cluster: &mut SequenceCluster, rng: &mut Rng) -> Checked {
    let (members, bytes) = (
        rng.one_of(&[1, 2, 3]),
        rng.one_of(&[10_000, 20_000, 30_000]),
    );
    cluster.step(format_args!(
        "send {members} members concurrent grants of {bytes} bytes"
    ));
    cluster.members[0].connect().add_role("large").await?;
    let sessions = cluster.members[..members]
        .iter()
        .cycle()
        .map(|it| it.connect());
    let sessions = Vec::from_iter(sessions.take(2 * ROLE_BYTES_MAX / bytes + 2 * members));
    let grants = sessions.iter().enumerate();
    let grants = grants.map(|(number, session)| grant(session, format!("{number:0bytes$}")));
    let mut granted = 0;
    for result in join_all(grants).await {
        match result {
            Ok(()) => granted += bytes,
            refused => drop(expect_errors(refused, &["request is too large"])?),
        }
    }
    let allowed = ROLE_BYTES_MAX - bytes..=ROLE_BYTES_MAX + (members - 1) * bytes;
    match allowed.contains(&granted) {
        true => Ok(()),
        false => Err(format!(
            "the role has {granted} bytes, and its limit is {ROLE_BYTES_MAX}"
        )),
    }
}

async fn grant(session: &Session, key: String) -> Checked {
    let grant = pb::AuthRoleGrantPermissionRequest {
        name: "large".to_owned(),
        perm: Some(authpb::Permission {
            key: key.into(),
            ..Default::default()
        }),
    };
    call!(
        session,
        auth_client::AuthClient,
        role_grant_permission,
        grant
    )
    .await
    .map(drop)
}

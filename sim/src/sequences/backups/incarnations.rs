//! Restores one backup several times, with the same flags, and presents the tokens of all earlier clusters.

use crate::sequences::checked::{Checked, expect_errors};
use crate::sequences::client::call;
use crate::sequences::cluster::{SequenceCluster, SequenceMember};
use crate::support::jwt_key::encode_jwt;
use crate::support::session::Session;
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use futures_util::future::try_join_all;
use gatehouse::credential::jwt::Jwt;
use gatehouse::pb::etcdserverpb as pb;
use gatehouse_plans::rng::Rng;
use ring::hmac;
use serde_json::json;
use std::time::Duration;
use tokio::time::{Instant, sleep};

const SECRET: [u8; 32] = [7; 32];
const INVALID_TOKEN: &str = "invalid auth token";

/// `docs/recovery.md`: "The tokens of all earlier logins are invalid afterwards".
pub(super) async fn run(
    cluster: &mut SequenceCluster,
    mut backup: Vec<u8>,
    rng: &mut Rng,
) -> Checked {
    let (uses_jwt, mut tokens) = (rng.chance(0.8), Vec::new());
    let mut backed_up_revision = None;
    for _ in 0..3 {
        cluster.step(format_args!(
            "restore, and present {} earlier tokens; JWTs: {uses_jwt}",
            tokens.len()
        ));
        for member in &mut cluster.members[..2] {
            member.crash();
        }
        for member in &mut cluster.members[..2] {
            member.restore_directory([&member.restored_disk(&backup).await?; 4]);
            let jwt =
                uses_jwt.then(|| Jwt::new("HS256", Some(&SECRET), None, Duration::from_hours(1)));
            member.jwt = jwt.transpose().map_err(|error| error.to_string())?;
            member.spawn();
        }
        let session = cluster.members[0].connect();
        if let Some(revision) = backed_up_revision {
            let members = cluster.members[..2].iter();
            try_join_all(members.map(|it| call_while_starting(it, revision))).await?;
        }
        cluster.members[0].wait_until_ready().await?;
        if backed_up_revision.is_none() {
            session.enable_auth(&["root"]).await?;
            let taken = session.as_user("root", "root").await?.backup().await;
            backup = taken.map_err(|status| status.message().to_owned())?;
            let request = pb::AuthStatusRequest {};
            let status = call!(session, auth_client::AuthClient, auth_status, request).await?;
            backed_up_revision = Some(status.auth_revision);
        }
        // Each auth change reaches a revision that an earlier token may claim.
        let earlier: Vec<Option<String>> = tokens.clone();
        for role in ["first", "second"] {
            for token in earlier.iter().cloned() {
                let holder = Session {
                    token,
                    channel: session.channel.clone(),
                };
                expect_errors(holder.member_status().await, &[INVALID_TOKEN])?;
            }
            let root = session.as_user("root", "root").await?;
            root.add_role(role).await?;
            tokens.push(root.token);
        }
    }
    Ok(())
}

/// Calls a starting `member` every few milliseconds after the first election. The JWT is one that a cluster would have
/// issued after release 0.6.0 had restored a backup with the auth revision `backed_up`.
async fn call_while_starting(member: &SequenceMember, backed_up: u64) -> Checked {
    const STEP: Duration = Duration::from_millis(3);
    let claims =
        json!({ "username": "root", "revision": backed_up + (1 << 32), "exp": 1_u64 << 40 });
    let key = hmac::Key::new(hmac::HMAC_SHA256, &SECRET);
    let sign = |text: &str| URL_SAFE_NO_PAD.encode(hmac::sign(&key, text.as_bytes()));
    let mut holder = member.connect();
    holder.token = Some(encode_jwt(&json!({ "alg": "HS256" }), &claims, sign));
    *member.last_applied.lock() = 0;
    sleep(member.config.heartbeat).await;
    holder.http("GET", "/version").await?;
    let give_up = Instant::now() + 10 * member.config.election;
    while *member.last_applied.lock() == 0 && Instant::now() < give_up {
        sleep(STEP).await;
    }
    let holder = &holder;
    let call = |number| async move {
        sleep(STEP * number).await;
        expect_errors(holder.member_status().await, &[INVALID_TOKEN])
    };
    try_join_all((0..12_u32).map(call)).await.map(drop)
}

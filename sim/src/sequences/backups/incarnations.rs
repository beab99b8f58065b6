//! Restores one backup several times, with the same flags, and presents the tokens of all earlier clusters.

use crate::sequences::checked::{Checked, expect_errors};
use crate::sequences::cluster::SequenceCluster;
use crate::support::session::Session;
use gatehouse::credential::jwt::Jwt;
use gatehouse_clients::rng::Rng;
use std::time::Duration;

/// `docs/recovery.md`: "The tokens of all earlier logins are invalid afterwards".
pub(super) async fn run(
    cluster: &mut SequenceCluster,
    mut backup: Vec<u8>,
    rng: &mut Rng,
) -> Checked {
    let (uses_jwt, mut tokens) = (rng.chance(0.8), Vec::new());
    for number in 0..3 {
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
                uses_jwt.then(|| Jwt::new("HS256", Some(&[7; 32]), None, Duration::from_hours(1)));
            member.jwt = jwt.transpose().map_err(|error| error.to_string())?;
            member.spawn();
        }
        cluster.members[0].wait_until_ready().await?;
        let session = cluster.members[0].connect();
        if number == 0 {
            session.enable_auth(&["root"]).await?;
            let taken = session.as_user("root", "root").await?.backup().await;
            backup = taken.map_err(|status| status.message().to_owned())?;
        }
        // Each auth change reaches a revision that an earlier token may claim.
        let earlier: Vec<Option<String>> = tokens.clone();
        for role in ["first", "second"] {
            for token in earlier.iter().cloned() {
                let holder = Session {
                    token,
                    channel: session.channel.clone(),
                };
                expect_errors(holder.member_status().await, &["invalid auth token"])?;
            }
            let root = session.as_user("root", "root").await?;
            root.add_role(role).await?;
            tokens.push(root.token);
        }
    }
    Ok(())
}

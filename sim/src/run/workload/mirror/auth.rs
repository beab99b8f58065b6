//! Enables authentication in a cluster of a mirror's run, and keeps a valid token for the simulator's own calls.

use super::context::{CALL_TIMEOUT, MirrorContext, RETRY_PAUSE, now};
use crate::support::session::Session;
use gatehouse::pb::etcdserverpb as pb;
use gatehouse::platform::with_deadline;
use gatehouse_plans::plan::MirrorSide;
use pb::auth_client::AuthClient;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::sleep;
use tonic::Status;

/// Name, role and password of the only user.
pub(super) const ROOT: &str = "root";

const LOGIN_INTERVAL: Duration = Duration::from_secs(1);

/// Enables authentication after `delay`, and then logs in again and again. It never returns.
pub(super) async fn enable(context: Arc<MirrorContext>, side: MirrorSide, delay: Duration) {
    sleep(delay).await;
    context.auth_enabled.get_or_init(now);
    let cluster = context.cluster(side);
    for channel in cluster.channels.iter().cycle() {
        let login = with_deadline(CALL_TIMEOUT, (), |_| log_in(cluster.session(channel))).await;
        let pause = match login {
            Ok(session) => {
                *cluster.token() = session.token;
                LOGIN_INTERVAL
            }
            Err(_) => RETRY_PAUSE,
        };
        sleep(pause).await;
    }
}

/// Logs in, and first enables authentication if it is off.
async fn log_in(session: Session) -> Result<Session, Status> {
    match session.log_in(ROOT, ROOT).await {
        Err(status) if status.message().contains("authentication is not enabled") => {}
        result => return result,
    }
    let mut auth = AuthClient::new(session.channel.clone());
    let user = pb::AuthUserAddRequest {
        name: ROOT.to_owned(),
        password: ROOT.to_owned(),
        ..Default::default()
    };
    // An earlier try may have added the user. After any other error, the next call fails too.
    let _ = auth.user_add(user).await;
    let (user, role) = (ROOT.to_owned(), ROOT.to_owned());
    auth.user_grant_role(pb::AuthUserGrantRoleRequest { user, role })
        .await?;
    auth.auth_enable(pb::AuthEnableRequest {}).await?;
    session.log_in(ROOT, ROOT).await
}

//! The last part of the sequence of an election: clients whose tokens have ended log in again and reopen their watches.
//! They send what etcd's clients send in `tests/clients/watches`.

use super::checked::{Checked, dump, expect, expect_errors};
use super::client::{call, read_due, response};
use super::cluster::{SequenceCluster, SequenceMember};
use crate::support::session::Session;
use futures_util::future::{join, try_join_all};
use futures_util::stream::{self, StreamExt as _};
use gatehouse::pb::authpb::permission::Type::Read;
use gatehouse::pb::etcdserverpb as pb;
use gatehouse_plans::rng::Rng;
use pb::watch_client::WatchClient;
use pb::watch_request::RequestUnion;
use std::time::Duration;
use tokio::time::{Instant, sleep};
use tonic::{Response, Streaming};

const USER: &str = "app";
const ELECTION: Duration = Duration::from_secs(1);

/// One worker needs at least 9.6 s for this number of logins, and the request timeout is 7 s.
const STORM_LOGINS: usize = 120;
const AFTER_REQUEST_TIMEOUT: Duration = Duration::from_millis(7_500);

const NEEDS_LOGIN: &str = "open it again with a new token";

/// The user agents of the clients.
const PROXY: &str = "grpc-go/1.83.2";
const JAVA: &str = "grpc-java-netty/1.77.0";
const NODE: &str = "grpc-node-js/1.14.0";

pub(super) async fn run(cluster: &mut SequenceCluster, rng: &mut Rng) -> Checked {
    let member = &mut cluster.members[0];
    member.crash();
    member.machine.disk().wipe();
    member.extras.root_password = None;
    (member.config.heartbeat, member.config.election) = (ELECTION / 10, ELECTION);
    member.config.password_workers = 1;
    let session = member.start().await?;
    session.add_user(USER, false).await?;
    session.add_role_for(USER, Read, ("key", "")).await?;
    session.grant_role(USER, USER).await?;
    session.enable_auth(&["root"]).await?;

    for connections in [rng.one_of(&[1, 10]), STORM_LOGINS] {
        cluster.step(format_args!(
            "log in {STORM_LOGINS} times at once, on {connections} connections"
        ));
        log_in_at_once(&cluster.members[0], connections).await?;
    }
    cluster.step("end the token and the permission of watches behind etcd's proxy");
    watch_through_proxy(&session).await?;
    for rechecks in [true, false] {
        let member = &mut cluster.members[0];
        member.stop().await?;
        member.config.watch.rechecks = rechecks;
        member.config.watch.progress = ELECTION / rng.one_of(&[2, 3, 5]);
        let mut session = member.start().await?;
        session.token = Some("neverissued.1".to_owned());
        for agent in [NODE, JAVA] {
            cluster.step(format_args!(
                "watch with an invalid token as {agent}, with {}",
                dump(cluster.members[0].config.watch)
            ));
            watch_with_invalid_token(&session, agent, rechecks && agent != JAVA).await?;
        }
    }
    Ok(())
}

/// `docs/running.md`: "A login waits for as long as its client does, but after the request timeout lets newer ones go first".
async fn log_in_at_once(member: &SequenceMember, connections: usize) -> Checked {
    let sessions = Vec::from_iter((0..connections).map(|_| member.connect()));
    let storm = sessions.iter().cycle().take(STORM_LOGINS);
    let storm = try_join_all(storm.map(|session| session.as_user("root", "root")));
    let latecomer = async {
        sleep(AFTER_REQUEST_TIMEOUT).await;
        let (session, start) = (member.connect(), Instant::now());
        session.as_user(USER, USER).await?;
        let is_prompt = start.elapsed() < ELECTION;
        expect(
            "whether a later login is answered promptly",
            is_prompt,
            true,
        )
    };
    let (storm, latecomer) = join(storm, latecomer).await;
    storm.and(latecomer)
}

/// `docs/auth.md`: "A stream without watches fails one election timeout after it has rejected a watch with `invalid auth
/// token`, unless its client uses grpc-java".
async fn watch_with_invalid_token(session: &Session, agent: &str, must_fail: bool) -> Checked {
    let mut stream = open_watch(session, agent, 0).await?;
    let (responses, end) = read_due(&mut stream).await;
    let rejections = Vec::from_iter(responses.iter().map(|it| it.created && it.canceled));
    expect(
        "the rejections and the end",
        (rejections, end),
        (vec![true], None),
    )?;
    sleep(ELECTION).await;
    match read_due(&mut stream).await.1 {
        Some(end) if must_fail => expect_errors(end, &[NEEDS_LOGIN]).map(drop),
        end => expect("whether the stream has ended", end.is_some(), must_fail),
    }
}

/// `docs/differences.md`: behind the proxy, "a watch that loses access there ends as compacted at its next revision".
async fn watch_through_proxy(session: &Session) -> Checked {
    let root = session.as_user("root", "root").await?;
    let next = response(async { root.put("other", 1).await.map(Response::new) }).await? + 1;
    let old = session.as_user(USER, USER).await?;
    let change = pb::AuthUserChangePasswordRequest {
        name: USER.to_owned(),
        password: USER.to_owned(),
        ..Default::default()
    };
    call!(root, auth_client::AuthClient, user_change_password, change).await?;
    // The first failure gives a client that can log in the chance to do so.
    let (_, end) = read_due(&mut open_watch(&old, PROXY, next).await?).await;
    expect_errors(end.unwrap_or(Ok(())), &[NEEDS_LOGIN])?;
    let mut resumed = open_watch(&old, PROXY, next).await?;
    expect_compacted(&mut resumed, next, "invalid auth token").await?;

    let mut revoked = open_watch(&session.as_user(USER, USER).await?, PROXY, next).await?;
    sleep(ELECTION / 10).await;
    root.revoke_role(USER, USER).await?;
    root.write("key", "secret").await?;
    expect_compacted(&mut revoked, next, "permission denied").await
}

/// Checks that the only watch of `stream` was confirmed, and then cancelled as compacted without any event.
async fn expect_compacted(
    stream: &mut Streaming<pb::WatchResponse>,
    revision: i64,
    reason: &str,
) -> Checked {
    let (responses, _) = read_due(stream).await;
    let sent = responses.iter().map(|it| {
        let has_reason = it.cancel_reason.ends_with(reason);
        (it.created, it.canceled, it.compact_revision, has_reason)
    });
    expect(
        "the list of (created, canceled, compacted revision, has the reason)",
        Vec::from_iter(sent),
        vec![(true, false, 0, false), (false, true, revision, true)],
    )
}

/// Requests a watch with the proxy's options. Like jetcd after a rejection, [`JAVA`] half-closes the stream.
async fn open_watch(
    session: &Session,
    agent: &str,
    start_revision: i64,
) -> Checked<Streaming<pb::WatchResponse>> {
    let create = pb::WatchCreateRequest {
        key: "key".into(),
        start_revision,
        progress_notify: true,
        prev_kv: true,
        ..Default::default()
    };
    let request_union = Some(RequestUnion::CreateRequest(create));
    let silence = stream::pending().take(usize::from(agent != JAVA));
    let mut request =
        session.request(stream::iter([pb::WatchRequest { request_union }]).chain(silence));
    let value = agent.parse().expect("the text is valid metadata");
    request.metadata_mut().insert("user-agent", value);
    response(WatchClient::new(session.channel.clone()).watch(request)).await
}

//! The sequence of JWTs: a member with random options gets random key files, and calls with random tokens.

use super::checked::{Checked, dump, expect, expect_errors};
use super::client::{call, read_due};
use super::cluster::{SequenceCluster, Shared};
use super::jwt_model::{KeyFiles, TestKey, TestToken, TrustedKey, random_settings};
use crate::support::captured_log::CapturedLog;
use crate::support::session::Session;
use gatehouse::credential::jwt::{Jwt, KeyFileReader};
use gatehouse::pb::etcdserverpb as pb;
use gatehouse_plans::rng::Rng;
use madsim::time::TimeHandle;
use std::io;
use std::path::Path;
use std::time::{Duration, SystemTime};
use tokio::time::sleep;

/// `docs/auth.md`: "A member uses changed key files within a second."
const RELOAD_TIME: Duration = Duration::from_millis(1_100);

/// `docs/auth.md`: "Within three, it trusts only the keys of the valid files."
const DISTRUST_TIME: Duration = Duration::from_secs(3);

/// Time for which files exist that a member must not load, because they may be half-written.
const REWRITE_TIME: Duration = Duration::from_millis(400);

const UNUSED_WARNING: &str = "a certificate or key in a JWT key file is not used";
const METRICS: [&str; 3] = [
    "gatehouse_jwt_trusted_keys",
    "gatehouse_jwt_key_reloads_total",
    "gatehouse_jwt_key_files_invalid",
];

/// Open watches, each with the key that verified its token.
type Watches = Vec<(TrustedKey, tonic::Streaming<pb::WatchResponse>)>;

impl KeyFileReader for Shared<KeyFiles> {
    fn read(&mut self, path: &Path) -> io::Result<Vec<u8>> {
        let text = self.lock().contents.get(&*path.to_string_lossy()).cloned();
        text.map(String::into_bytes)
            .ok_or(io::ErrorKind::NotFound.into())
    }
}

pub(super) async fn run(
    cluster: &mut SequenceCluster,
    rng: &mut Rng,
    log: &CapturedLog,
) -> Checked {
    let (options, on_disk) = (random_settings(rng), Shared::<KeyFiles>::default());
    let (settings, own) = &options;
    let (mut loaded, jwt) = loop {
        let files = KeyFiles::random(&options, rng);
        cluster.step(format_args!(
            "load {} with {}",
            files.description.join(", "),
            dump(settings)
        ));
        on_disk.lock().clone_from(&files);
        if let Some(jwt) = expect_errors(Jwt::load(settings, on_disk.clone()), &files.errors)? {
            break (files, jwt);
        }
    };
    let member = cluster.add(1, 500);
    member.jwt = Some(jwt);
    let session = member.start().await?;
    add_users(&session).await?;
    let errors = if settings.private.is_some() {
        &[][..]
    } else {
        &["token signing attempted with verify-only key"]
    };
    if let Some(root) = expect_errors(session.as_user("root", "root").await, errors)? {
        root.read_all(false).await?;
    }
    let logged_key = log.values("loaded the JWT keys", "signing");
    if *own == TestKey::Secret {
        expect(
            "what the log says about the HMAC secret",
            logged_key,
            vec!["secret".to_owned()],
        )?;
    }
    let (mut reloads, mut warnings) = (0, loaded.partly_unused);
    for _ in 0..4 {
        expect_metrics(&session, &loaded, reloads, 0).await?;
        expect(
            "the number of warnings",
            log.values(UNUSED_WARNING, "unused").len(),
            warnings,
        )?;
        let mut watches = try_tokens(cluster, &session, &loaded, rng).await?;
        let (old, new) = (on_disk.lock().clone(), KeyFiles::random(&options, rng));
        let is_undone = rng.chance(0.25);
        cluster.step(format_args!(
            "write {}; undo that: {is_undone}",
            new.description.join(", ")
        ));
        on_disk.lock().clone_from(&new);
        if is_undone {
            sleep(REWRITE_TIME).await;
            *on_disk.lock() = old;
        } else if !new.errors.is_empty() {
            sleep(RELOAD_TIME).await;
            expect_metrics(&session, &loaded, reloads, 1).await?;
            if rng.chance(0.5) {
                cluster.step("delete the files");
                on_disk.lock().contents.clear();
                sleep(DISTRUST_TIME - RELOAD_TIME).await;
                let mut none = loaded.clone();
                none.trusted.clear();
                expect_metrics(&session, &none, reloads, 1).await?;
                check_watches(std::mem::take(&mut watches), &none).await?;
            }
            cluster.step("restore the files");
            *on_disk.lock() = old;
            (reloads, warnings) = (reloads + 1, warnings + loaded.partly_unused);
        } else if new.contents != old.contents {
            (reloads, warnings, loaded) = (reloads + 1, warnings + new.partly_unused, new);
        }
        sleep(RELOAD_TIME).await;
        check_watches(watches, &loaded).await?;
    }
    Ok(())
}

async fn expect_metrics(
    session: &Session,
    loaded: &KeyFiles,
    reloads: u64,
    errors: u64,
) -> Checked {
    expect(
        "the number of keys, reloads and errors",
        session.metrics(METRICS).await?,
        [loaded.trusted.len() as u64, reloads, errors],
    )
}

/// Checks that exactly those watches have ended whose key is no longer in the files `loaded`.
async fn check_watches(watches: Watches, loaded: &KeyFiles) -> Checked {
    for (key, mut watch) in watches {
        let is_trusted = loaded
            .trusted
            .iter()
            .any(|other| (other.key, &other.rules) == (key.key, &key.rules));
        let errors = if is_trusted {
            &[][..]
        } else {
            &["the key that signed the watch's token was removed"]
        };
        expect_errors(read_due(&mut watch).await.1.unwrap_or(Ok(())), errors)?;
    }
    Ok(())
}

/// Adds the users that tokens name, and enables auth. The last change is to the password of the most frequent one, so
/// its tokens have the oldest revision that is still valid.
async fn add_users(session: &Session) -> Checked {
    for name in ["root", "a", "aa", "aroot"] {
        session.add_user(name, false).await?;
        session.grant_role(name, "root").await?;
    }
    let change = pb::AuthUserChangePasswordRequest {
        name: "a".to_owned(),
        password: "new".to_owned(),
        ..Default::default()
    };
    call!(
        session,
        auth_client::AuthClient,
        user_change_password,
        change
    )
    .await?;
    session.enable_auth(&[]).await
}

/// Reads with random tokens. Returns a watch for each valid one.
async fn try_tokens(
    cluster: &mut SequenceCluster,
    session: &Session,
    files: &KeyFiles,
    rng: &mut Rng,
) -> Checked<Watches> {
    let status = call!(
        session,
        auth_client::AuthClient,
        auth_status,
        pb::AuthStatusRequest {}
    )
    .await?;
    let now = TimeHandle::current()
        .now_time()
        .duration_since(SystemTime::UNIX_EPOCH);
    let (now, mut watches) = (now.unwrap_or_default().as_secs(), Vec::new());
    for _ in 0..8 {
        let token = TestToken::random(files, (now, status.auth_revision), rng);
        cluster.step(format_args!(
            "read with {} {} from {}",
            token.header,
            token.claims,
            dump(token.key)
        ));
        let session = Session {
            token: Some(token.encode()),
            ..session.clone()
        };
        let verified = files.verify(&token, now);
        let errors: &[&str] = match &verified {
            None => &["invalid auth token"],
            Some((_, user)) if user.is_empty() => &["user name is empty"],
            Some(_) => &[],
        };
        if let (Some(_), Some((key, _))) = (
            expect_errors(session.read_all(rng.chance(0.5)).await, errors)?,
            verified,
        ) {
            let mut watch = session.idle_watch(false).await?;
            session.write("idle/key", "").await?;
            let events = read_due(&mut watch)
                .await
                .0
                .iter()
                .map(|it| it.events.len())
                .sum();
            expect("the number of the watch's events", events, 1_usize)?;
            watches.push((key.clone(), watch));
        }
    }
    Ok(watches)
}

//! The sequence of the v2 API: writes with every condition, directories, TTLs, listings, and watches from the past.
//! Then a guest tries to learn values without the permission to read them.

use super::checked::{Checked, dump, expect};
use super::cluster::SequenceCluster;
use super::random::random_text;
use super::v2_model::{EVENTS_MAX, KeyError, KeyWrite, SHORT_TTL, V2Model};
use crate::support::session::Session;
use gatehouse::config::V2PermissionCheckMode;
use gatehouse_plans::rng::Rng;
use serde_json::{Value, json};
use std::time::Duration;
use tokio::time::sleep;

/// `docs/differences.md`: "A path may have 128 segments."
const SEGMENTS_MAX: usize = 128;

/// etcd's error code.
const COMPARE_FAILED: u64 = 101;

/// The responses of the member, or its error.
pub(super) type Responses = Result<Vec<Value>, KeyError>;

/// Returns the model of the keys that remain.
pub(super) async fn run(cluster: &mut SequenceCluster, rng: &mut Rng) -> Checked<V2Model> {
    let member = cluster.add(1, 500);
    member.extras.http.v2 = Some(V2PermissionCheckMode::Apply);
    member.config.snapshot_count = rng.one_of(&[5, 10_000]);
    let mut session = member.start().await?;
    let mut model = V2Model::default();
    model.index = current_index(&session).await?;
    let first_index = model.index + 1;
    if rng.chance(0.05) {
        cluster.step("fill the history of changes");
        for _ in 0..EVENTS_MAX - 10 {
            let write = KeyWrite {
                method: "PUT",
                path: "/z".to_owned(),
                ..KeyWrite::default()
            };
            let expected = model.write(&write).map(|event| vec![event]);
            compare(&session, ("PUT", &query(&write)), expected).await?;
        }
    }
    for _ in 0..80 {
        let (path, is_recursive) = (random_path(rng), rng.chance(0.5));
        let read = format!("{path}?recursive={is_recursive}");
        let (method, target, expected) = match rng.between(1, 50) {
            1 => {
                cluster.step("restart");
                cluster.members[0].end(rng.chance(0.5)).await?;
                session = cluster.members[0].start().await?;
                continue;
            }
            2 | 3 => {
                cluster.step("wait until keys expire");
                sleep(Duration::from_secs(SHORT_TTL + 2)).await;
                model.expire();
                continue;
            }
            4 => {
                let extra = rng.one_of(&[0, 1]);
                let error = [(100, "/long"), (209, "invalid path")][extra];
                let error = Err((error.0, error.1.to_owned()));
                ("GET", "/long".repeat(SEGMENTS_MAX + extra), error)
            }
            5..=12 => (
                "GET",
                read,
                model.read(&path, is_recursive).map(|it| vec![it]),
            ),
            13..=20 => {
                let (is_stream, recent) = (rng.chance(0.7), model.index.saturating_sub(30));
                let index =
                    rng.one_of(&[first_index, recent.max(first_index)]) + rng.between(0, 30);
                let mut events = model.watch(&path, is_recursive, index);
                if !is_stream {
                    events.iter_mut().for_each(|events| events.truncate(1));
                }
                (
                    "GET",
                    format!("{read}&wait=true&waitIndex={index}&stream={is_stream}"),
                    events,
                )
            }
            _ => {
                let write = random_write(path, &model, rng);
                (
                    write.method,
                    query(&write),
                    model.write(&write).map(|it| vec![it]),
                )
            }
        };
        cluster.step(format_args!("{method} {target}"));
        compare(&session, (method, &target), expected).await?;
    }
    write_without_read_permission(cluster, &session, &mut model, rng).await?;
    read_directory_or_plain_key(cluster, rng).await?;
    Ok(model)
}

pub(super) async fn current_index(session: &Session) -> Checked<u64> {
    let (_, missing) = session.http("GET", "/v2/keys/secret/").await?;
    let missing: Value = serde_json::from_str(&missing).unwrap_or_default();
    Ok(missing["index"].as_u64().unwrap_or_default())
}

/// `docs/differences.md`: "A user without read permission must not learn the value, even by a refresh."
async fn write_without_read_permission(
    cluster: &mut SequenceCluster,
    session: &Session,
    model: &mut V2Model,
    rng: &mut Rng,
) -> Checked {
    cluster.step("let guests write everything, and read only /secret/*");
    let root = json!({ "user": "root", "password": "root" });
    session.put_json("/v2/auth/users/root", &root).await?;
    let patterns = json!({ "read": ["/secret/*"], "write": ["*"] });
    let guest = json!({ "role": "guest", "permissions": { "kv": patterns } });
    session.put_json("/v2/auth/roles/guest", &guest).await?;
    session.put_json("/v2/auth/enable", &json!({})).await?;
    model.index = current_index(session).await?;
    for _ in 0..30 {
        let write = random_write(random_path(rng), model, rng);
        let expected = match model.write(&write) {
            Ok(mut event) => {
                remove_field(&mut event, "prevNode");
                if write.is_refresh {
                    remove_field(&mut event["node"], "value");
                }
                Ok(vec![event])
            }
            Err((COMPARE_FAILED, _)) => Err((COMPARE_FAILED, write.path.clone())),
            Err(error) => Err(error),
        };
        cluster.step(format_args!("{} {}", write.method, query(&write)));
        compare(session, (write.method, &query(&write)), expected).await?;
    }
    Ok(())
}

fn remove_field(object: &mut Value, name: &str) {
    object.as_object_mut().map(|fields| fields.remove(name));
}

/// `docs/differences.md`: the pattern `/app/*` allows a read of `/app/` "unless `/app` is a plain key, or the write
/// would make it a plain key. It always allows a watch".
async fn read_directory_or_plain_key(cluster: &mut SequenceCluster, rng: &mut Rng) -> Checked {
    let mode = rng.one_of(&[
        V2PermissionCheckMode::Apply,
        V2PermissionCheckMode::Receiver,
    ]);
    cluster.step(format_args!(
        "read /secret/ while /secret is created, with {}",
        dump(mode)
    ));
    let member = &mut cluster.members[0];
    member.end(true).await?;
    member.extras.http.v2 = Some(mode);
    member.audit_all_calls();
    let session = member.start().await?;
    for _ in 0..5 {
        let delay = Duration::from_millis(rng.between(0, 10));
        let read = async {
            sleep(delay).await;
            session.http("GET", "/v2/keys/secret/?quorum=true").await
        };
        let write = session.http("PUT", "/v2/keys/secret?value=1");
        let (read, written) = futures_util::future::join(read, write).await;
        expect("the status of the write", written?.0, 201)?;
        let (status, body) = read?;
        if ![401, 404].contains(&status) {
            return Err(format!("the read returns {status}: {body}"));
        }
        let watch = session.http("GET", "/v2/keys/secret/?wait=true").await?;
        expect("the response to a watch", watch, (200, String::new()))?;
        session.http("DELETE", "/v2/keys/secret").await?;
    }
    Ok(())
}

pub(super) async fn compare(
    session: &Session,
    (method, target): (&str, &str),
    expected: Responses,
) -> Checked {
    let (_, body) = session.http(method, &format!("/v2/keys{target}")).await?;
    compare_body(&body, expected)
}

pub(super) fn compare_body(body: &str, expected: Responses) -> Checked {
    let parse = |line| serde_json::from_str(line).map_err(|_| format!("the response is `{line}`"));
    let mut lines = body.lines().map(parse).collect::<Checked<Vec<Value>>>()?;
    lines.iter_mut().for_each(remove_times);
    let error = lines.first().and_then(|error| {
        Some((
            error["errorCode"].as_u64()?,
            error["cause"].as_str()?.to_owned(),
        ))
    });
    let as_text = |responses: Responses| responses.map(|lines| Value::from(lines).to_string());
    expect(
        "the response",
        as_text(error.map_or(Ok(lines), Err)),
        as_text(expected),
    )
}

/// Replaces the remaining time and the expiry time of each node by the fact that it expires.
fn remove_times(json: &mut Value) {
    match json {
        Value::Array(items) => items.iter_mut().for_each(remove_times),
        Value::Object(fields) => {
            fields.remove("ttl");
            fields
                .entry("expiration")
                .and_modify(|time| *time = true.into());
            fields.values_mut().for_each(remove_times);
        }
        _ => {}
    }
}

pub(super) fn random_path(rng: &mut Rng) -> String {
    let depth = rng.one_of(&[0, 1, 1, 1, 1, 2, 2, 2, 3]);
    (0..depth)
        .map(|_| rng.one_of(&["/a", "/a", "/ab", "/_h"]))
        .collect()
}

pub(super) fn random_write(path: String, model: &V2Model, rng: &mut Rng) -> KeyWrite {
    let node = model.nodes.get(&path).cloned().unwrap_or_default();
    let is_refresh = rng.chance(0.1);
    let right_value = node
        .value
        .filter(|value| !value.is_empty() && rng.chance(0.7));
    let right_index = Some(node.modified).filter(|index| *index > 0 && rng.chance(0.7));
    KeyWrite {
        method: rng.one_of(&["PUT", "PUT", "PUT", "PUT", "POST", "DELETE", "DELETE"]),
        path,
        value: match is_refresh || rng.chance(0.3) {
            true => String::new(),
            false => random_text(rng, 3),
        },
        is_directory: rng.chance(0.3),
        is_recursive: rng.chance(0.2),
        is_refresh,
        ttl: (is_refresh || rng.chance(0.3)).then(|| rng.one_of(&[SHORT_TTL, 1_000_000])),
        must_exist: rng.one_of(&[None, None, None, Some(true), Some(false)]),
        previous_value: rng
            .chance(0.2)
            .then(|| right_value.unwrap_or("other".to_owned())),
        previous_index: rng.chance(0.2).then(|| right_index.unwrap_or(1)),
    }
}

/// Returns the path of `write` with its parameters.
pub(super) fn query(write: &KeyWrite) -> String {
    let flag = |is_set: bool| is_set.then(|| "true".to_owned());
    let parameters = [
        ("value", Some(write.value.clone())),
        ("dir", flag(write.is_directory)),
        ("recursive", flag(write.is_recursive)),
        ("refresh", flag(write.is_refresh)),
        ("ttl", write.ttl.map(|ttl| ttl.to_string())),
        ("prevExist", write.must_exist.map(|it| it.to_string())),
        ("prevValue", write.previous_value.clone()),
        ("prevIndex", write.previous_index.map(|it| it.to_string())),
    ];
    let given = parameters
        .into_iter()
        .filter_map(|(name, value)| Some(format!("{name}={}", value?)));
    format!("{}?{}", write.path, Vec::from_iter(given).join("&"))
}

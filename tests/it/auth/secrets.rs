//! Tests that no password or token is written to logs or to disk.

use crate::client::{GrpcTestClient, block_on};
use crate::etcdctl::set_up_auth;
use crate::harness::GatehouseCluster;
use gatehouse::pb::etcdserverpb as pb;
use std::fs;
use std::path::Path;

/// Returns the files under `directory` that contain `needle`.
fn files_with(directory: &Path, needle: &str) -> Vec<String> {
    let mut found = Vec::new();
    for entry in fs::read_dir(directory).unwrap() {
        let path = entry.unwrap().path();
        if path.is_dir() {
            found.extend(files_with(&path, needle));
        } else if fs::read(&path)
            .unwrap()
            .windows(needle.len())
            .any(|window| window == needle.as_bytes())
        {
            found.push(path.display().to_string());
        }
    }
    found
}

/// Sends every kind of request that carries a password or an auth token. While doing so, it logs in as `root` and as
/// `alice`. Returns the secret part of each of these two tokens, which is the random text before the dot.
async fn use_every_secret(client: &GrpcTestClient) -> [String; 2] {
    let prefix = |token: &str| token.split_once('.').unwrap().0.to_owned();
    let root_token = client.login("root", "rootpw").await.unwrap();
    let alice_token = client.login("alice", "alicepw").await.unwrap();
    let root = client.with_token("token", &root_token);
    let bearer = format!("Bearer {alice_token}");
    client
        .with_token("authorization", &bearer)
        .get("foo")
        .await
        .unwrap();
    let broken = format!("{alice_token}.broken");
    client
        .with_token("token", &broken)
        .get("foo")
        .await
        .unwrap_err();
    client.login("alice", "Wr0ng-guess").await.unwrap_err();
    client.login("nobody", "Wr0ng-guess").await.unwrap_err();
    let add = pb::AuthUserAddRequest {
        name: "temporary".to_owned(),
        password: "Z-added".to_owned(),
        ..Default::default()
    };
    // On the second and third member this request fails, which covers an error path that has the password.
    let _ = root.user_add(add).await;
    let change = |name: &str, password: &str| pb::AuthUserChangePasswordRequest {
        name: name.to_owned(),
        password: password.to_owned(),
        ..Default::default()
    };
    root.user_change_password(change("temporary", "N3w-secret"))
        .await
        .unwrap();
    root.user_change_password(change("nobody", "In-no-log"))
        .await
        .unwrap_err();
    client
        .user_change_password(change("alice", "In-no-log"))
        .await
        .unwrap_err();
    [prefix(&root_token), prefix(&alice_token)]
}

#[test]
fn passwords_and_tokens_are_not_written_to_logs_or_disk() {
    let mut cluster = GatehouseCluster::start(3, &["--bcrypt-cost=4", "--log-level=trace"]);
    set_up_auth(&cluster.addresses());
    let mut secrets: Vec<String> = [
        "rootpw",
        "alicepw",
        "Wr0ng-guess",
        "N3w-secret",
        "Z-added",
        "In-no-log",
    ]
    .map(str::to_owned)
    .into();
    block_on(async {
        for member in &cluster.members {
            let prefixes = use_every_secret(&GrpcTestClient::anonymous(&member.address())).await;
            secrets.extend(prefixes);
        }
    });
    for member in &mut cluster.members {
        assert!(member.terminate().success());
        assert!(
            member.log().contains("DEBUG"),
            "the log has no DEBUG lines despite --log-level=trace:\n{}",
            member.log()
        );
        // Positive control: the search proves nothing unless the calls were logged.
        assert!(member.log().contains("Authenticate"));
    }
    assert!(!files_with(cluster.directory(), "temporary").is_empty());
    for secret in secrets {
        assert_eq!(
            files_with(cluster.directory(), &secret),
            [""; 0],
            "the secret {secret} was written to a file"
        );
    }
}

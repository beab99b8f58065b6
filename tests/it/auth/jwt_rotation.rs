//! Tests of JWT keys that change while members run, and of tokens from an identity provider (`docs/auth.md`).

use crate::client::{GrpcTestClient, block_on, grpc_error};
use crate::etcdctl::set_up_auth;
use crate::harness::{GatehouseCluster, GatehouseMember, eventually, scratch_dir};
use crate::transport::http::http_request;
use gatehouse::pb::etcdserverpb as pb;
use gatehouse::pb::v3lockpb::LockRequest;
use std::fs;
use std::os::unix::fs::symlink;
use std::path::Path;
use std::time::Duration;

const KEYS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/src/credential/testdata");

fn test_data(names: &[&str]) -> String {
    let read = |name: &&str| fs::read_to_string(format!("{KEYS}/{name}")).unwrap();
    names.iter().map(read).collect()
}

#[track_caller]
fn assert_invalid_token<T>(response: Result<T, tonic::Status>) {
    let invalid = (16, "etcdserver: invalid auth token".to_owned());
    assert_eq!(grpc_error(response), Some(invalid));
}

/// Replaces the JWT key files in `directory` in the way that Kubernetes updates a mounted Secret. The files are written
/// to a new subdirectory. The symbolic link `..data` is then atomically replaced with a link to that subdirectory.
fn mount_secret(directory: &Path, version: &str, private: &str, public: &str) {
    fs::create_dir_all(directory.join(version)).unwrap();
    for (name, contents) in [("jwt.key", private), ("jwt.pub", public)] {
        fs::write(directory.join(version).join(name), contents).unwrap();
        if !directory.join(name).is_symlink() {
            symlink(Path::new("..data").join(name), directory.join(name)).unwrap();
        }
    }
    symlink(version, directory.join("..new")).unwrap();
    fs::rename(directory.join("..new"), directory.join("..data")).unwrap();
}

fn key_flag(directory: &Path) -> String {
    let directory = directory.display();
    format!(
        "--auth-token=jwt,sign-method=EdDSA,priv-key={directory}/jwt.key,pub-key={directory}/jwt.pub"
    )
}

fn wait_for_metric(member: &GatehouseMember, line: &str) {
    eventually(line, || {
        let metrics = http_request(&member.address(), "GET /metrics", &[], "").body;
        metrics.lines().any(|served| served == line).then_some(())
    });
}

/// Logs in at each member and appends the new JWTs to `tokens`. Then asserts that every member accepts every token in
/// `tokens`.
fn check_tokens(cluster: &GatehouseCluster, tokens: &mut Vec<String>) {
    block_on(async {
        let connect = |member: &GatehouseMember| GrpcTestClient::anonymous(&member.address());
        let members: Vec<_> = cluster.members.iter().map(connect).collect();
        for member in &members {
            tokens.push(member.login("root", "rootpw").await.unwrap());
        }
        for (member, token) in members
            .iter()
            .flat_map(|m| tokens.iter().map(move |t| (m, t)))
        {
            member.with_token("token", token).get("foo").await.unwrap();
        }
    });
}

#[test]
fn old_jwts_stay_valid_until_the_old_signing_key_is_removed() {
    let (old, new) = (
        test_data(&["ed25519.key"]),
        test_data(&["ed25519-next.key"]),
    );
    let both = test_data(&["ed25519.pub", "ed25519-next.pub"]);
    let directories = [scratch_dir(), scratch_dir()];
    let mut cluster = GatehouseCluster::prepare(2, &["--bcrypt-cost=4"]);
    for (member, directory) in cluster.members.iter_mut().zip(&directories) {
        mount_secret(directory.path(), "v0", &old, &test_data(&["ed25519.pub"]));
        member.flags.push(key_flag(directory.path()));
        member.start();
    }
    for member in &mut cluster.members {
        member.wait_until_ready(1);
    }
    set_up_auth(&cluster.addresses());
    let install = |at: usize, step: u32, private: &str, public: &str| {
        mount_secret(directories[at].path(), &format!("v{step}"), private, public);
        let reloads = format!("gatehouse_jwt_key_reloads_total {step}");
        wait_for_metric(&cluster.members[at], &reloads);
    };
    let mut tokens = Vec::new();
    for (at, step, private) in [(0, 1, &old), (1, 1, &old), (0, 2, &new), (1, 2, &new)] {
        install(at, step, private, &both);
        check_tokens(&cluster, &mut tokens);
    }
    let member = &cluster.members[0];
    fs::write(directories[0].path().join("jwt.pub"), &both[..150]).unwrap();
    wait_for_metric(member, "gatehouse_jwt_key_files_invalid 1");
    eventually("the warning about the half-written file", || {
        let reason = "jwt.pub: the file ends in the middle of a PEM block";
        member.log().contains(reason).then_some(())
    });
    wait_for_metric(member, "gatehouse_jwt_trusted_keys 0");
    install(0, 3, &new, &test_data(&["ed25519-next.pub"]));
    wait_for_metric(member, "gatehouse_jwt_key_files_invalid 0");
    block_on(async {
        let client =
            |token| GrpcTestClient::anonymous(&member.address()).with_token("token", token);
        assert_invalid_token(client(&tokens[0]).get("foo").await);
        client(tokens.last().unwrap()).get("foo").await.unwrap();
    });
}

#[test]
fn removing_a_jwt_key_cancels_running_calls_authenticated_with_the_removed_key() {
    let directory = scratch_dir();
    let mount = |version, name: &str| {
        let [private, public] = ["key", "pub"].map(|end| test_data(&[&format!("{name}.{end}")]));
        mount_secret(directory.path(), version, &private, &public);
    };
    mount("v0", "ed25519");
    let flags = [&key_flag(directory.path())[..], "--bcrypt-cost=4"];
    let cluster = GatehouseCluster::start_in_memory(&flags);
    set_up_auth(&cluster.addresses());
    block_on(async {
        let anonymous = GrpcTestClient::anonymous(&cluster.addresses());
        let root = anonymous.logged_in("root", "rootpw").await;
        let lock = |lease| LockRequest {
            name: "lock".into(),
            lease,
        };
        for id in [1, 2] {
            let grant = pb::LeaseGrantRequest { id, ttl: 600 };
            root.lease_grant(grant).await.unwrap();
        }
        root.lock(lock(1)).await.unwrap();
        // An Observe stream is a watch, and its first response shows that it has been accepted.
        let observed = root.observe("lock");
        let mut observed = observed.await.unwrap();
        observed.message().await.unwrap();
        let rotate = async {
            while root.get("lock/2").await.unwrap().is_none() {
                tokio::time::sleep(Duration::from_millis(20)).await;
            }
            mount("v1", "ed25519-next");
        };
        let (waited, ()) = tokio::join!(root.lock(lock(2)), rotate);
        assert_invalid_token(waited);
        let ended = tokio::time::timeout(Duration::from_secs(60), observed.message());
        let (code, text) = grpc_error(ended.await.unwrap()).unwrap();
        assert!(code == 14 && text.contains("was removed"), "{code} {text}");
        let root = anonymous.logged_in("root", "rootpw").await;
        for _ in 0..3_000 {
            if root.get("lock/2").await.unwrap().is_none() {
                return;
            }
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
        panic!("the key of the waiter was not deleted");
    });
}

#[test]
fn kubernetes_service_account_token_authenticates_only_an_existing_user() {
    let flag = format!(
        "--auth-token=jwt,sign-method=EdDSA,priv-key={KEYS}/ed25519-next.key,jwks={KEYS}/keys.jwks,\
         iss=https://kubernetes.default.svc,aud=etcd,user-claim=sub,require-revision=false"
    );
    let cluster = GatehouseCluster::start_in_memory(&[&flag, "--bcrypt-cost=4"]);
    let address = cluster.addresses();
    let (root, _) = set_up_auth(&address);
    let tokens = test_data(&["service-account.tokens"]);
    let header = format!("Authorization: Bearer {}", tokens.lines().next().unwrap());
    let post = |path: &str, body| http_request(&address, &format!("POST {path}"), &[&header], body);
    let read = || post("/v3/kv/range", r#"{"key":"Zm9v"}"#).status;
    let grant_lease = || post("/v3/lease/grant", r#"{"TTL":60}"#).status;
    let admin = |command: &str, output: &str| {
        let user = "system:serviceaccount:shop:cart";
        root.run(&command.replace("USER", user))
            .assert_stdout(&output.replace("USER", user));
    };
    assert_eq!((read(), grant_lease()), (401, 401));
    admin("user add USER --no-password", "User USER created\n");
    assert_eq!((read(), grant_lease()), (403, 200));
    admin(
        "user grant-role USER reader",
        "Role reader is granted to user USER\n",
    );
    assert_eq!(read(), 200);
    assert_eq!(post("/v3/kv/put", r#"{"key":"Zm9v"}"#).status, 403);
    admin("user delete USER", "User USER deleted\n");
    assert_eq!((read(), grant_lease()), (401, 401));
}

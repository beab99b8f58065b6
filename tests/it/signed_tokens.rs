//! Tests of members that issue or verify JWTs (`--auth-token jwt,…`).

use crate::client::{Client, block_on, refusal};
use crate::etcdctl::guard;
use crate::harness::Cluster;
use gatehouse::pb::etcdserverpb as pb;
use std::time::Duration;

const KEYS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/src/credential/testdata");

const INVALID: (i32, &str) = (16, "etcdserver: invalid auth token");

fn refused<T>(answer: Result<T, tonic::Status>, (code, text): (i32, &str)) {
    assert_eq!(refusal(answer), Some((code, text.to_owned())));
}

#[test]
fn a_signed_token_is_good_at_every_member_until_its_time_is_over() {
    let flag = format!("--auth-token=jwt,sign-method=RS256,priv-key={KEYS}/rsa.key,ttl=4s");
    let cluster = Cluster::start(3, &[&flag, "--bcrypt-cost=4"]);
    let (root, alice) = guard(&cluster.addresses());
    root.run("put foo bar").says("OK\n");
    alice.run("get foo").says("foo\nbar\n");
    alice
        .run("put foo bar")
        .refuses(1, "etcdserver: permission denied");
    block_on(async {
        let members: Vec<Client> = cluster
            .members
            .iter()
            .map(|member| Client::anonymous(&member.address()))
            .collect();
        let token = members[0].login("root", "rootpw").await.unwrap();
        assert_eq!(token.split('.').count(), 3);
        for member in &members {
            member
                .presenting("token", &token)
                .set("foo", "1")
                .await
                .unwrap();
            let forged = format!("{}x", &token[..token.len() - 1]);
            refused(
                member.presenting("token", &forged).get("foo").await,
                INVALID,
            );
        }
        // Key-value calls require a token with the current auth revision. Administrative calls do not.
        let root = members[1].presenting("token", &token);
        let role = |name: &str| pb::AuthRoleAddRequest { name: name.into() };
        root.role_add(role("new")).await.unwrap();
        root.role_add(role("newer")).await.unwrap();
        let old = (3, "etcdserver: revision of auth store is old");
        refused(root.set("foo", "2").await, old);
        tokio::time::sleep(Duration::from_secs(5)).await;
        refused(root.role_add(role("late")).await, INVALID);
    });
}

#[test]
fn a_member_with_the_public_key_alone_verifies_and_does_not_sign() {
    let signer = format!("--auth-token=jwt,sign-method=ES256,priv-key={KEYS}/p256.key");
    let verifier = format!("--auth-token=jwt,sign-method=ES256,pub-key={KEYS}/p256.crt");
    let mut cluster = Cluster::prepare(3, &["--bcrypt-cost=4"]);
    for (at, member) in cluster.members.iter_mut().enumerate() {
        member
            .flags
            .push(if at == 0 { &signer } else { &verifier }.clone());
        member.start();
    }
    for member in &mut cluster.members {
        member.serves(1);
    }
    let signing = cluster.members[0].address();
    let (root, _) = guard(&signing);
    root.run("put foo bar").says("OK\n");
    block_on(async {
        let token = Client::anonymous(&signing).login("root", "rootpw").await;
        let verifying = Client::anonymous(&cluster.members[1].address());
        let root = verifying.presenting("token", &token.unwrap());
        assert_eq!(root.get("foo").await.unwrap().as_deref(), Some("bar"));
        let cannot = (2, "auth: token signing attempted with verify-only key");
        refused(verifying.login("root", "rootpw").await, cannot);
    });
}

#[test]
fn a_token_signed_elsewhere_before_auth_was_on_is_good_afterwards() {
    let verifier = format!("--auth-token=jwt,sign-method=ES256,pub-key={KEYS}/p256.pub");
    let cluster = Cluster::start(1, &[&verifier, "--bcrypt-cost=4"]);
    let anyone = Client::anonymous(&cluster.members[0].address());
    block_on(async {
        let (user, role) = ("root".to_owned(), "root".to_owned());
        let add = pb::AuthUserAddRequest {
            name: user.clone(),
            password: "rootpw".to_owned(),
            ..Default::default()
        };
        anyone.user_add(add).await.unwrap();
        let grant = pb::AuthUserGrantRoleRequest { user, role };
        anyone.user_grant_role(grant).await.unwrap();
        let status = anyone.auth_status(pb::AuthStatusRequest {}).await.unwrap();
        let sign = |revision: u64| {
            let key = std::fs::read(format!("{KEYS}/p256.key")).unwrap();
            let key = jsonwebtoken::EncodingKey::from_ec_pem(&key).unwrap();
            let claims = serde_json::json!({ "username": "root", "revision": revision });
            let head = jsonwebtoken::Header::new(jsonwebtoken::Algorithm::ES256);
            jsonwebtoken::encode(&head, &claims, &key).unwrap()
        };
        let root = anyone.presenting("token", &sign(status.auth_revision));
        anyone.auth_enable(pb::AuthEnableRequest {}).await.unwrap();
        root.set("foo", "1").await.unwrap();
        assert_eq!(root.get("foo").await.unwrap().as_deref(), Some("1"));
        // After the auth revision changes, the key holder reads the new revision without a token and signs a new JWT.
        let add = pb::AuthRoleAddRequest { name: "new".into() };
        root.role_add(add).await.unwrap();
        let old = (3, "etcdserver: revision of auth store is old");
        refused(root.get("foo").await, old);
        let status = anyone.auth_status(pb::AuthStatusRequest {}).await.unwrap();
        let again = anyone.presenting("token", &sign(status.auth_revision));
        again.get("foo").await.unwrap();
    });
}

#[test]
fn keys_that_cannot_work_are_named_before_anything_starts() {
    for (options, text) in [
        ("sign-method=ES512,priv-key=x", "cannot read x: "),
        ("sign-method=RS256", "pub-key: a key is needed"),
    ] {
        let mut command = crate::harness::gatehouse();
        command.arg(format!("--auth-token=jwt,{options}"));
        let output = crate::harness::run_to_end(command);
        let stderr = String::from_utf8(output.stderr).unwrap();
        assert_eq!(output.status.code(), Some(2), "{stderr}");
        assert!(stderr.contains("'--auth-token': "), "{stderr}");
        assert!(stderr.contains(text), "{stderr}");
    }
}

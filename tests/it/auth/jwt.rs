//! Tests of members that issue or verify JWTs (`--auth-token jwt,…`).

use crate::client::{GrpcTestClient, block_on, grpc_error};
use crate::etcdctl::set_up_auth;
use crate::harness::GatehouseCluster;
use gatehouse::pb::etcdserverpb as pb;
use std::time::Duration;

const KEYS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/src/credential/testdata");

const INVALID_TOKEN: (i32, &str) = (16, "etcdserver: invalid auth token");

fn assert_rejected<T>(response: Result<T, tonic::Status>, (code, text): (i32, &str)) {
    assert_eq!(grpc_error(response), Some((code, text.to_owned())));
}

#[test]
fn jwt_is_valid_on_every_member_until_it_expires() {
    let flag = format!("--auth-token=jwt,sign-method=RS256,priv-key={KEYS}/rsa.key,ttl=4s");
    let cluster = GatehouseCluster::start(3, &[&flag, "--bcrypt-cost=4"]);
    let (root, alice) = set_up_auth(&cluster.addresses());
    root.run("put foo bar").assert_stdout("OK\n");
    alice.run("get foo").assert_stdout("foo\nbar\n");
    alice
        .run("put foo bar")
        .assert_error(1, "etcdserver: permission denied");
    block_on(async {
        let members: Vec<GrpcTestClient> = cluster
            .members
            .iter()
            .map(|member| GrpcTestClient::anonymous(&member.address()))
            .collect();
        let token = members[0].login("root", "rootpw").await.unwrap();
        assert_eq!(token.split('.').count(), 3);
        for member in &members {
            member
                .with_token("token", &token)
                .set("foo", "1")
                .await
                .unwrap();
            let forged = format!("{}x", &token[..token.len() - 1]);
            assert_rejected(
                member.with_token("token", &forged).get("foo").await,
                INVALID_TOKEN,
            );
        }
        // Key-value calls require a token with the current auth revision. Administrative calls do not.
        let root = members[1].with_token("token", &token);
        let role = |name: &str| pb::AuthRoleAddRequest { name: name.into() };
        root.role_add(role("new")).await.unwrap();
        root.role_add(role("newer")).await.unwrap();
        let old = (3, "etcdserver: revision of auth store is old");
        assert_rejected(root.set("foo", "2").await, old);
        tokio::time::sleep(Duration::from_secs(5)).await;
        assert_rejected(root.role_add(role("late")).await, INVALID_TOKEN);
    });
}

#[test]
fn member_without_a_jwt_private_key_can_only_verify_tokens() {
    let signer = format!("--auth-token=jwt,sign-method=ES256,priv-key={KEYS}/p256.key");
    let verifier = format!("--auth-token=jwt,sign-method=ES256,pub-key={KEYS}/p256.crt");
    let mut cluster = GatehouseCluster::prepare(3, &["--bcrypt-cost=4"]);
    for (at, member) in cluster.members.iter_mut().enumerate() {
        member
            .flags
            .push(if at == 0 { &signer } else { &verifier }.clone());
        member.start();
    }
    for member in &mut cluster.members {
        member.wait_until_ready(1);
    }
    let signing = cluster.members[0].address();
    let (root, _) = set_up_auth(&signing);
    root.run("put foo bar").assert_stdout("OK\n");
    block_on(async {
        let token = GrpcTestClient::anonymous(&signing)
            .login("root", "rootpw")
            .await;
        let verifying = GrpcTestClient::anonymous(&cluster.members[1].address());
        let root = verifying.with_token("token", &token.unwrap());
        assert_eq!(root.get("foo").await.unwrap().as_deref(), Some("bar"));
        let verify_only = (2, "auth: token signing attempted with verify-only key");
        assert_rejected(verifying.login("root", "rootpw").await, verify_only);
    });
}

#[test]
fn externally_signed_jwt_stays_valid_when_auth_is_enabled_later() {
    let verifier = format!("--auth-token=jwt,sign-method=ES256,pub-key={KEYS}/p256.pub");
    let cluster = GatehouseCluster::start(1, &[&verifier, "--bcrypt-cost=4"]);
    let anonymous = GrpcTestClient::anonymous(&cluster.members[0].address());
    block_on(async {
        let (user, role) = ("root".to_owned(), "root".to_owned());
        let add = pb::AuthUserAddRequest {
            name: user.clone(),
            password: "rootpw".to_owned(),
            ..Default::default()
        };
        anonymous.user_add(add).await.unwrap();
        let grant = pb::AuthUserGrantRoleRequest { user, role };
        anonymous.user_grant_role(grant).await.unwrap();
        let status = anonymous
            .auth_status(pb::AuthStatusRequest {})
            .await
            .unwrap();
        gatehouse::internal::credential::jwt::install_crypto_provider();
        let sign = |revision: u64| {
            let key = std::fs::read(format!("{KEYS}/p256.key")).unwrap();
            let key = jsonwebtoken::EncodingKey::from_ec_der(pem::parse(key).unwrap().contents());
            let claims = serde_json::json!({ "username": "root", "revision": revision });
            let header = jsonwebtoken::Header::new(jsonwebtoken::Algorithm::ES256);
            jsonwebtoken::encode(&header, &claims, &key).unwrap()
        };
        let root = anonymous.with_token("token", &sign(status.auth_revision));
        anonymous
            .auth_enable(pb::AuthEnableRequest {})
            .await
            .unwrap();
        root.set("foo", "1").await.unwrap();
        assert_eq!(root.get("foo").await.unwrap().as_deref(), Some("1"));
        // After the auth revision changes, the key holder reads the new revision without a token and signs a new JWT.
        let add = pb::AuthRoleAddRequest { name: "new".into() };
        root.role_add(add).await.unwrap();
        let old = (3, "etcdserver: revision of auth store is old");
        assert_rejected(root.get("foo").await, old);
        let status = anonymous
            .auth_status(pb::AuthStatusRequest {})
            .await
            .unwrap();
        let again = anonymous.with_token("token", &sign(status.auth_revision));
        again.get("foo").await.unwrap();
    });
}

#[test]
fn invalid_jwt_key_options_are_reported_at_startup() {
    for (options, text) in [
        ("sign-method=ES512,priv-key=x", "cannot read x: "),
        ("sign-method=RS256", "pub-key: a key is needed"),
    ] {
        let mut command = crate::harness::gatehouse();
        command.arg(format!("--auth-token=jwt,{options}"));
        let output = crate::harness::run_to_exit(command);
        let stderr = String::from_utf8(output.stderr).unwrap();
        assert_eq!(output.status.code(), Some(2), "{stderr}");
        assert!(stderr.contains("'--auth-token': "), "{stderr}");
        assert!(stderr.contains(text), "{stderr}");
    }
}

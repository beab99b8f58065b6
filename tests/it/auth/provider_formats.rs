//! Tests of the forms in which identity providers publish their keys, and in which clients send their tokens.

use crate::client::{GrpcTestClient, block_on, grpc_error};
use crate::etcdctl::set_up_auth;
use crate::harness::{GatehouseCluster, scratch_dir};
use crate::pki::wait_for_log;
use crate::rng::Rng;
use crate::transport::http::http_request;
use jsonwebtoken::{Algorithm, EncodingKey, Header};
use serde_json::json;
use std::fs;

const KEYS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/src/credential/testdata");

fn test_data(name: &str) -> String {
    fs::read_to_string(format!("{KEYS}/{name}")).unwrap()
}

/// Returns a token for alice, without `iss`, that is at most three bytes shorter than `size`.
fn token_of_size(size: usize) -> String {
    gatehouse::internal::credential::jwt::install_crypto_provider();
    let key = EncodingKey::from_ed_der(pem::parse(test_data("ed25519.key")).unwrap().contents());
    let sign = |filler: usize| {
        let claims = json!({ "sub": "alice", "aud": ["etcd"], "exp": u32::MAX, "groups": "~".repeat(filler) });
        jsonwebtoken::encode(&Header::new(Algorithm::EdDSA), &claims, &key).unwrap()
    };
    sign((size - sign(0).len()) / 4 * 3)
}

#[test]
fn token_of_up_to_64_kib_is_accepted_after_any_spelling_of_bearer() {
    let flag = format!(
        "--auth-token=jwt,sign-method=ES256,priv-key={KEYS}/p256.key,jwks={KEYS}/ed25519.pub,\
         aud=etcd,user-claim=sub,require-revision=false,require-iss=false"
    );
    let cluster = GatehouseCluster::start_in_memory(&[&flag, "--bcrypt-cost=4"]);
    let (address, mut rng) = (cluster.addresses(), Rng::new(1));
    set_up_auth(&address);
    let read = |key, value: &str| {
        let client = || GrpcTestClient::anonymous(&address).with_token(key, value);
        grpc_error(block_on(async { client().get("foo").await }))
    };
    for round in 0..16 {
        let size = (64 << 10) - round * rng.below(4_300);
        let token = token_of_size(size);
        let any_case = |letter: char| rng.pick(&[letter, letter.to_ascii_uppercase()]);
        let scheme: String = "bearer".chars().map(any_case).collect();
        let value = format!("{scheme}{}{token}", rng.pick(&[" ", "  "]));
        assert_eq!(read("token", &token), None, "{size}");
        assert_eq!(read("authorization", &value), None, "{scheme} {size}");
        let header = format!("Authorization: {value}");
        let response = http_request(
            &address,
            "POST /v3/kv/range",
            &[&header],
            r#"{"key":"Zm9v"}"#,
        );
        assert_eq!(response.status, 200, "{scheme} {size}");
    }
    let other_scheme = read("authorization", &format!("Basic {}", token_of_size(300)));
    assert_eq!(
        other_scheme,
        Some((16, "etcdserver: invalid auth token".to_owned()))
    );
    assert!(read("token", &token_of_size(90 << 10)).is_some());
    wait_for_log(&cluster.members[0], &["HTTP protocol error", "TOO_LARGE"]);
}

#[test]
fn unused_certificate_or_key_in_any_key_file_causes_a_warning() {
    const WARNING: &str = "in a JWT key file is not used";
    let directory = scratch_dir();
    let path = |option: &str| format!("{}/{option}", directory.path().display());
    let rows = [
        ("priv-key", ["p256.key", "p256.crt"], "2 (CERTIFICATE)"),
        ("pub-key", ["p256.pub", "p256.crt"], "2 (CERTIFICATE)"),
        ("jwks", ["rsa.crt", "ed25519.pub"], "2 (PUBLIC KEY)"),
    ];
    let write = |option, names: &[&str]| {
        let text: String = names.iter().map(|name| test_data(name)).collect();
        fs::write(path(option), text).unwrap();
    };
    let mut flag = "--auth-token=jwt,sign-method=ES256".to_owned();
    for (option, names, _) in rows {
        write(option, &names[..1]);
        flag += &format!(",{option}={}", path(option));
    }
    let mut cluster = GatehouseCluster::start_in_memory(&[&flag]);
    let member = &mut cluster.members[0];
    assert!(!member.log().contains(WARNING));
    member.kill();
    for (option, names, _) in rows {
        write(option, &names);
    }
    member.start();
    for (option, _, block) in rows {
        wait_for_log(member, &["WARN", WARNING, &path(option), block]);
    }
    write("jwks", &["rsa.crt", "p256.crt", "p521.crt"]);
    wait_for_log(
        member,
        &[WARNING, &path("jwks"), "2 (CERTIFICATE) and 1 more"],
    );
}

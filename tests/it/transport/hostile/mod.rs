//! Fuzz test that sends tens of thousands of malformed gRPC messages to a real member.
//!
//! The input includes tokens of every shape, fields that are missing, empty, huge or of the wrong type, and streams
//! that never end. The member must answer each message promptly and without an internal error, and must be able to
//! replay its log after a restart.
//!
//! `GATEHOUSE_HOSTILE_MESSAGES=1000000` sends more messages to each member. `GATEHOUSE_HOSTILE_SEED=7` changes the
//! seed.

mod message;
mod raw;
mod token;

use crate::client::{GrpcTestClient, block_on};
use crate::harness::GatehouseCluster;
use gatehouse::internal::state::CALLS;
use gatehouse::pb::etcdserverpb as pb;
use message::MessageFuzzer;
use raw::RawGrpcClient;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};
use token::MalformedTokenPool;
use tonic::{Code, Status};

/// Default number of random messages that each fuzz test sends to the member under test.
const MESSAGES: u64 = 26_000;

/// Number of clients that send malformed messages concurrently.
const SENDERS: u64 = 24;

/// Number of idle watch streams that the test keeps open while it sends malformed messages.
const STREAMS: usize = 100;

/// Timeout for any response, with a margin for a loaded machine. The server's own request timeout is 7 s.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(15);

/// Time after which a client cancels a call that may wait for another client, such as Lock.
const WAITING_CALL_TIMEOUT: Duration = Duration::from_millis(50);

/// Maximum number of bytes by which the member's memory use may grow during the test. The limit leaves room for the
/// values that the member accepts and stores, and for the requests in flight.
const GROWTH_MAX: u64 = 300 << 20;

/// Directory with test-only JWT signing keys.
const KEYS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/src/credential/testdata");

#[test]
fn member_using_simple_auth_tokens_survives_malformed_grpc_messages() {
    fuzz_member("simple");
}

#[test]
fn member_using_jwt_auth_survives_malformed_grpc_messages() {
    fuzz_member(&format!(
        "jwt,sign-method=RS256,priv-key={KEYS}/rsa.key,pub-key={KEYS}/rsa.pub,ttl=1h"
    ));
}

fn env_number(name: &str, default: u64) -> u64 {
    let value = std::env::var(name).ok();
    value.map_or(default, |value| {
        value.parse().expect("the environment variable is a number")
    })
}

fn fuzz_member(tokens: &str) {
    let flags = [&format!("--auth-token={tokens}"), "--bcrypt-cost=4"];
    let mut cluster = GatehouseCluster::start(1, &flags);
    let address = cluster.members[0].address();
    let before = cluster.members[0].memory_bytes("VmRSS");
    let sent = block_on(send_all(&address));
    let grown = cluster.members[0]
        .memory_bytes("VmRSS")
        .saturating_sub(before);
    assert!(grown < GROWTH_MAX, "the member grew by {grown} bytes");
    let root = block_on(GrpcTestClient::anonymous(&address).logged_in("root", "rootpw"));
    let before_restart = block_on(state_summary(&root, 0));
    // The restart replays the messages that reached the log.
    cluster.members[0].kill();
    cluster.members[0].start();
    cluster.members[0].wait_until_ready(2);
    assert_eq!(
        block_on(self::state_summary(&root, before_restart.revision)),
        before_restart
    );
    let log = cluster.members[0].log();
    assert!(!log.contains("panicked"), "{log}");
    eprintln!("responses by code: {sent:#?}; memory grew by {grown} bytes");
}

/// Sends all the random messages of one fuzz test to the member at `address`. Returns how many responses had each gRPC
/// status code.
async fn send_all(address: &str) -> BTreeMap<String, u64> {
    let anonymous = GrpcTestClient::anonymous(address);
    ensure_auth_enabled(&anonymous).await;
    let mut open = Vec::new();
    for _ in 0..STREAMS {
        open.extend(open_idle_stream(address).await);
    }
    let tokens = Arc::new(MalformedTokenPool::collect(&anonymous).await);
    let messages = env_number("GATEHOUSE_HOSTILE_MESSAGES", MESSAGES);
    let seed = env_number("GATEHOUSE_HOSTILE_SEED", 1);
    let senders = (0..SENDERS).map(|sender| {
        let (address, tokens) = (address.to_owned(), Arc::clone(&tokens));
        let fuzzer = MessageFuzzer::new(seed * 1_000 + sender);
        tokio::spawn(send(address, tokens, fuzzer, messages.div_ceil(SENDERS)))
    });
    let senders: Vec<_> = senders.collect();
    let mut counts: BTreeMap<String, u64> = BTreeMap::new();
    for sender in senders {
        for (code, count) in sender.await.unwrap() {
            *counts.entry(code).or_default() += count;
        }
    }
    // The idle streams blocked no other call, and the member still accepts new streams.
    assert!(open_idle_stream(address).await.is_some());
    drop(open);
    ensure_auth_enabled(&anonymous).await;
    anonymous.logged_in("root", "rootpw").await;
    counts
}

/// Makes sure that auth is enabled and that the user `root` exists. The fuzzer sends some random requests as `root`,
/// and such a request may have disabled auth or deleted that user.
async fn ensure_auth_enabled(anonymous: &GrpcTestClient) {
    if anonymous.login("root", "rootpw").await.is_ok() {
        return;
    }
    let (user, role) = ("root".to_owned(), "root".to_owned());
    let add = pb::AuthUserAddRequest {
        name: user.clone(),
        password: "rootpw".to_owned(),
        ..Default::default()
    };
    anonymous.user_add(add).await.ok();
    let grant = pb::AuthUserGrantRoleRequest { user, role };
    anonymous.user_grant_role(grant).await.ok();
    anonymous.auth_enable(pb::AuthEnableRequest {}).await.ok();
}

/// Number of messages after which a fuzzing client logs in again. A new login is needed because some of the random
/// messages invalidate the client's token.
const MESSAGES_PER_LOGIN: u64 = 40;

/// Sends `count` random messages, one after another. Returns how many responses had each gRPC status code.
async fn send(
    address: String,
    tokens: Arc<MalformedTokenPool>,
    mut fuzzer: MessageFuzzer,
    count: u64,
) -> Vec<(String, u64)> {
    let mut counts: BTreeMap<String, u64> = BTreeMap::new();
    let (raw, anonymous) = (
        RawGrpcClient::new(&address),
        GrpcTestClient::anonymous(&address),
    );
    let mut valid_token = String::new();
    for sent in 0..count {
        if sent % MESSAGES_PER_LOGIN == 0 {
            ensure_auth_enabled(&anonymous).await;
            valid_token = anonymous
                .login("root", "rootpw")
                .await
                .unwrap_or(valid_token);
        }
        let call = fuzzer.pick(&CALLS).0;
        let (token, message) = (tokens.pick(&mut fuzzer, &valid_token), fuzzer.message(call));
        let start = Instant::now();
        let may_wait = matches!(call, "Lock" | "Campaign" | "Observe");
        let limit = match may_wait {
            true => WAITING_CALL_TIMEOUT,
            false => RESPONSE_TIMEOUT,
        };
        let response = raw.call(call, token.clone(), message.clone());
        let Ok(response) = tokio::time::timeout(limit, response).await else {
            assert!(
                may_wait,
                "{call} with {token:?} and {message:?} got no response within {limit:?}"
            );
            continue;
        };
        if let Err(status) = &response {
            let context = format!("{call} with {token:?} and {message:?}: {status}");
            assert!(
                is_client_error(status),
                "{context} after {:?}",
                start.elapsed()
            );
        }
        let code = response.err().map_or(Code::Ok, |status| status.code());
        *counts.entry(format!("{code:?}")).or_default() += 1;
    }
    counts.into_iter().collect()
}

/// Whether `status` is an error that a bad request may legitimately cause.
///
/// An `Internal` error counts only if it reports that the request could not be decoded. Any other `Internal` error
/// indicates a bug in the member. A timeout and most `Unavailable` errors do not count either, because they indicate that
/// the member is down.
fn is_client_error(status: &Status) -> bool {
    match status.code() {
        Code::Internal => status.message().contains("decode"),
        // An empty message means that the path names no method, so the request reached no service.
        Code::Unimplemented => !status.message().is_empty(),
        // Another request has enabled auth, or invalidated the token, while this stream was open.
        Code::Unavailable => ["authentication was enabled", "token is no longer valid"]
            .iter()
            .any(|cause| status.message().contains(cause)),
        Code::DeadlineExceeded | Code::Cancelled | Code::DataLoss => false,
        _ => true,
    }
}

/// Opens a watch stream that sends one empty request and never reads a response.
async fn open_idle_stream(address: &str) -> Option<raw::IdleGrpcStream> {
    let raw = RawGrpcClient::new(address);
    let first = pb::WatchRequest {
        request_union: None,
    };
    raw.open("Watch", prost::Message::encode_to_vec(&first))
        .await
}

/// Summary of a member's keys and auth data. The test compares the summaries from before and after a restart.
///
/// The summary does not include the hash of the auth state. That hash can change without any client request, because
/// members report the use of tokens in the background.
#[derive(Debug, PartialEq)]
struct MemberStateSummary {
    revision: i64,
    kv_hash: u32,
    auth_revision: u64,
    users: Vec<String>,
    roles: Vec<String>,
}

/// Reads a summary of the member's state. The keys are read at `revision`, where 0 means the latest revision. To
/// compare two summaries, read both at the same revision, because a lease may expire between the reads and delete its
/// keys.
async fn state_summary(root: &GrpcTestClient, revision: i64) -> MemberStateSummary {
    let hash = root.hash_kv(pb::HashKvRequest { revision }).await.unwrap();
    let status = root.auth_status(pb::AuthStatusRequest {}).await.unwrap();
    let users = root.user_list(pb::AuthUserListRequest {}).await.unwrap();
    let roles = root.role_list(pb::AuthRoleListRequest {}).await.unwrap();
    MemberStateSummary {
        revision: hash.hash_revision,
        kv_hash: hash.hash,
        auth_revision: status.auth_revision,
        users: users.users,
        roles: roles.roles,
    }
}

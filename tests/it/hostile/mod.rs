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

use crate::client::{Client, block_on};
use crate::harness::Cluster;
use gatehouse::pb::etcdserverpb as pb;
use gatehouse::state::CALLS;
use message::Draw;
use raw::Raw;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};
use token::Tokens;
use tonic::{Code, Status};

/// Default number of messages that each test sends to its member.
const MESSAGES: u64 = 26_000;

/// Number of concurrent clients.
const SENDERS: u64 = 24;

/// Number of watch streams that stay open while the messages are sent.
const STREAMS: usize = 100;

/// Timeout for any response, with a margin for a loaded machine. The server's own request timeout is 7 s.
const PATIENCE: Duration = Duration::from_secs(15);

/// Maximum growth of the member's memory, in bytes. It covers the accepted values and the requests in flight.
const GROWTH_MAX: u64 = 300 << 20;

/// Directory with test-only JWT signing keys.
const KEYS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/src/credential/testdata");

#[test]
fn a_member_with_simple_tokens_outlives_them() {
    outlives("simple");
}

#[test]
fn a_member_with_signed_tokens_outlives_them() {
    outlives(&format!(
        "jwt,sign-method=RS256,priv-key={KEYS}/rsa.key,pub-key={KEYS}/rsa.pub,ttl=1h"
    ));
}

fn number(name: &str, default: u64) -> u64 {
    let said = std::env::var(name).ok();
    said.map_or(default, |said| said.parse().expect("a number"))
}

fn outlives(tokens: &str) {
    let flags = [&format!("--auth-token={tokens}"), "--bcrypt-cost=4"];
    let mut cluster = Cluster::start(1, &flags);
    let address = cluster.members[0].address();
    let before = cluster.members[0].memory_bytes("VmRSS");
    let sent = block_on(send_all(&address));
    let grown = cluster.members[0]
        .memory_bytes("VmRSS")
        .saturating_sub(before);
    assert!(grown < GROWTH_MAX, "the member grew by {grown} bytes");
    let root = block_on(Client::anonymous(&address).logged_in("root", "rootpw"));
    let held = block_on(held(&root, 0));
    // The restart replays the messages that reached the log.
    cluster.members[0].kill();
    cluster.members[0].start();
    cluster.members[0].serves(2);
    assert_eq!(block_on(self::held(&root, held.revision)), held);
    let log = cluster.members[0].log();
    assert!(!log.contains("panicked"), "{log}");
    eprintln!("{sent:#?}, {grown} bytes more");
}

/// Sends all messages and returns the number of responses by status code.
async fn send_all(address: &str) -> BTreeMap<String, u64> {
    let anyone = Client::anonymous(address);
    enable(&anyone).await;
    let mut open = Vec::new();
    for _ in 0..STREAMS {
        open.extend(endless(address).await);
    }
    let tokens = Arc::new(Tokens::collect(&anyone).await);
    let messages = number("GATEHOUSE_HOSTILE_MESSAGES", MESSAGES);
    let seed = number("GATEHOUSE_HOSTILE_SEED", 1);
    let senders = (0..SENDERS).map(|sender| {
        let (address, tokens) = (address.to_owned(), Arc::clone(&tokens));
        let draw = Draw::new(seed * 1_000 + sender);
        tokio::spawn(send(address, tokens, draw, messages.div_ceil(SENDERS)))
    });
    let senders: Vec<_> = senders.collect();
    let mut answers: BTreeMap<String, u64> = BTreeMap::new();
    for sender in senders {
        for (code, count) in sender.await.unwrap() {
            *answers.entry(code).or_default() += count;
        }
    }
    // The idle streams blocked no other call, and the member still accepts new streams.
    assert!(endless(address).await.is_some());
    drop(open);
    enable(&anyone).await;
    anyone.logged_in("root", "rootpw").await;
    answers
}

/// Makes sure that auth is enabled and `root` can log in. Messages sent with root's token may have undone that.
async fn enable(anyone: &Client) {
    if anyone.login("root", "rootpw").await.is_ok() {
        return;
    }
    let (user, role) = ("root".to_owned(), "root".to_owned());
    let add = pb::AuthUserAddRequest {
        name: user.clone(),
        password: "rootpw".to_owned(),
        ..Default::default()
    };
    anyone.user_add(add).await.ok();
    let grant = pb::AuthUserGrantRoleRequest { user, role };
    anyone.user_grant_role(grant).await.ok();
    anyone.auth_enable(pb::AuthEnableRequest {}).await.ok();
}

/// Number of messages after which a sender logs in again, because some messages invalidate its token.
const RENEWAL: u64 = 40;

/// Sends `count` random messages in sequence, and returns the number of responses by status code.
async fn send(
    address: String,
    tokens: Arc<Tokens>,
    mut draw: Draw,
    count: u64,
) -> Vec<(String, u64)> {
    let mut answers: BTreeMap<String, u64> = BTreeMap::new();
    let (raw, anyone) = (Raw::new(&address), Client::anonymous(&address));
    let mut good = String::new();
    for sent in 0..count {
        if sent % RENEWAL == 0 {
            enable(&anyone).await;
            good = anyone.login("root", "rootpw").await.unwrap_or(good);
        }
        let call = draw.pick(&CALLS).0;
        let (token, message) = (tokens.draw(&mut draw, &good), draw.message(call));
        let start = Instant::now();
        let answer = tokio::time::timeout(PATIENCE, raw.call(call, token.clone(), message.clone()));
        let answer = answer.await.unwrap_or_else(|_| {
            panic!("{call} with {token:?} and {message:?} has no answer after {PATIENCE:?}")
        });
        if let Err(status) = &answer {
            let told = format!("{call} with {token:?} and {message:?}: {status}");
            assert!(is_a_refusal(status), "{told} after {:?}", start.elapsed());
        }
        let code = answer.err().map_or(Code::Ok, |status| status.code());
        *answers.entry(format!("{code:?}")).or_default() += 1;
    }
    answers.into_iter().collect()
}

/// Whether the error was caused by the request. An internal error, except for a decoding failure, indicates a bug in
/// the member. Unavailability or a timeout indicates that the member is down.
fn is_a_refusal(status: &Status) -> bool {
    match status.code() {
        Code::Internal => status.message().contains("decode"),
        Code::Unavailable | Code::DeadlineExceeded | Code::Cancelled | Code::DataLoss => false,
        _ => true,
    }
}

/// Opens a watch stream that sends one empty request and never reads a response.
async fn endless(address: &str) -> Option<raw::Open> {
    let raw = Raw::new(address);
    let first = pb::WatchRequest {
        request_union: None,
    };
    raw.open("Watch", prost::Message::encode_to_vec(&first))
        .await
}

/// Summary of a member's keys and auth data, for comparison across a restart. It excludes the auth hash, which covers
/// token usage that members report in the background.
#[derive(Debug, PartialEq)]
struct Held {
    revision: i64,
    keys: u32,
    auth_revision: u64,
    users: Vec<String>,
    roles: Vec<String>,
}

/// Reads the member's state, with the keys at `revision` (0 for the latest). A fixed revision is needed because a lease
/// may expire at any time and delete its keys.
async fn held(root: &Client, revision: i64) -> Held {
    let hash = root.hash_kv(pb::HashKvRequest { revision }).await.unwrap();
    let status = root.auth_status(pb::AuthStatusRequest {}).await.unwrap();
    let users = root.user_list(pb::AuthUserListRequest {}).await.unwrap();
    let roles = root.role_list(pb::AuthRoleListRequest {}).await.unwrap();
    Held {
        revision: hash.hash_revision,
        keys: hash.hash,
        auth_revision: status.auth_revision,
        users: users.users,
        roles: roles.roles,
    }
}

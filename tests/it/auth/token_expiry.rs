//! Tests of simple token expiry on the real clock.

use crate::client::{GrpcTestClient, block_on, grpc_error};
use crate::etcdctl::set_up_auth;
use crate::harness::{GatehouseCluster, WAIT_TIMEOUT};
use std::time::{Duration, Instant};

const TTL: Duration = Duration::from_secs(1);

/// Maximum number of attempts at a timing-sensitive test before it concludes that the machine is too slow.
const ATTEMPTS_MAX: u32 = 10;

const FLAGS: [&str; 3] = [
    "--bcrypt-cost=4",
    "--auth-token-ttl=1",
    "--heartbeat-interval=50",
];

/// Keeps an auth token from expiring for `duration` by using it regularly. All `clients` hold that token, and each is
/// connected to a different member. The clients take turns to send a request, with a pause of a tenth of the token's
/// TTL between requests.
///
/// Returns `false` if the machine was so busy that the test stalled for nearly a whole TTL. The token may then have
/// expired legitimately, so this attempt proves nothing.
async fn keep_token_in_use(duration: Duration, clients: &[GrpcTestClient]) -> bool {
    let (start, mut last) = (Instant::now(), Instant::now());
    for client in clients.iter().cycle() {
        if start.elapsed() >= duration {
            break;
        }
        let response = client.get("foo").await;
        if last.elapsed() >= TTL * 4 / 5 {
            return false;
        }
        response.expect("a token in use does not expire");
        last = Instant::now();
        tokio::time::sleep(TTL / 10).await;
    }
    true
}

/// Sends reads, waiting for `pause` between them, until the client's token is rejected as expired. Returns the elapsed
/// time.
async fn wait_for_expiry(client: &GrpcTestClient, pause: Duration) -> Duration {
    let start = Instant::now();
    loop {
        tokio::time::sleep(pause).await;
        match grpc_error(client.get("foo").await) {
            None => assert!(
                start.elapsed() < WAIT_TIMEOUT,
                "the idle token did not expire"
            ),
            Some(error) => {
                assert_eq!(error, (16, "etcdserver: invalid auth token".to_owned()));
                return start.elapsed();
            }
        }
    }
}

#[test]
fn auth_token_expires_only_after_being_unused_on_all_members() {
    let mut cluster = GatehouseCluster::start(3, &FLAGS);
    set_up_auth(&cluster.addresses());
    let anonymous: Vec<GrpcTestClient> = (cluster.members.iter())
        .map(|member| GrpcTestClient::anonymous(&member.address()))
        .collect();
    block_on(async {
        for _ in 0..ATTEMPTS_MAX {
            let token = anonymous[0].login("alice", "alicepw").await.unwrap();
            let alice: Vec<GrpcTestClient> = (anonymous.iter())
                .map(|client| client.with_token("token", &token))
                .collect();
            if keep_token_in_use(3 * TTL, &alice).await {
                // Each read refreshes the token, so the reads must be more than one TTL apart.
                assert!(wait_for_expiry(&alice[1], 2 * TTL).await >= TTL);
                return;
            }
        }
        panic!("the machine stalled in every attempt to use a token for three TTLs");
    });
    for member in &mut cluster.members {
        assert!(member.terminate().success());
    }
}

#[test]
fn auth_token_stays_valid_across_a_restart_until_expiry() {
    let mut cluster = GatehouseCluster::start(1, &["--bcrypt-cost=4", "--auth-token-ttl=3"]);
    set_up_auth(&cluster.addresses());
    let address = cluster.members[0].address();
    let token = block_on(GrpcTestClient::anonymous(&address).login("alice", "alicepw")).unwrap();
    cluster.members[0].kill();
    cluster.members[0].start();
    cluster.members[0].wait_until_ready(2);
    block_on(async {
        // A new leader resets the TTL of every token.
        let alice = GrpcTestClient::anonymous(&address).with_token("token", &token);
        assert_eq!(alice.get("foo").await.unwrap(), None);
        wait_for_expiry(&alice, Duration::from_secs(6)).await;
    });
}

//! Tests of password changes that race with other changes of the same user.

use super::test_cluster::{TestClient, simulate};
use gatehouse::pb::etcdserverpb as pb;
use std::time::Duration;
use tokio::time::sleep;

const PASSWORD: &str = "secret";

/// Adds the user `name`, and returns whether that succeeded.
async fn add_user(client: &TestClient, name: &str, no_password: bool) -> bool {
    let request = pb::AuthUserAddRequest {
        name: name.to_owned(),
        password: PASSWORD.to_owned(),
        options: Some(gatehouse::pb::authpb::UserAddOptions { no_password }),
        ..Default::default()
    };
    let request = client.build_request(request);
    client.auth().user_add(request).await.is_ok()
}

async fn delete_user(client: &TestClient, name: &str) {
    let name = name.to_owned();
    let request = client.build_request(pb::AuthUserDeleteRequest { name });
    client.auth().user_delete(request).await.unwrap();
}

/// Sends a password change whose hash is not base64, and returns whether it was accepted.
async fn send_malformed_hash(client: &TestClient, name: &str) -> bool {
    let request = client.build_request(pb::AuthUserChangePasswordRequest {
        name: name.to_owned(),
        hashed_password: "not base64!".to_owned(),
        ..Default::default()
    });
    client.auth().user_change_password(request).await.is_ok()
}

/// A malformed hash is accepted only for a user without a password. That user may be replaced by one with a password
/// while the call runs.
#[test]
fn malformed_hash_does_not_clear_the_password_of_a_recreated_user() {
    simulate(1, None, |cluster| async move {
        cluster.enable_auth().await;
        let token = cluster.client(0).login("root", "rootpw").await.unwrap();
        let mut races = 0;
        for round in 0..90 {
            let name = format!("user-{round}");
            let [one, other] = [round / 3, round].map(|at| cluster.client(at % 3));
            let (admin, sender) = (one.with("token", &token), other.with("token", &token));
            assert!(add_user(&admin, &name, true).await);
            // Hashing the password takes 80 to 120 ms, after which the new user is proposed.
            let delete = async {
                sleep(Duration::from_millis(78)).await;
                delete_user(&admin, &name).await;
            };
            let change = async {
                sleep(Duration::from_millis(70 + round as u64 / 9)).await;
                send_malformed_hash(&sender, &name).await
            };
            let (is_added, (), is_accepted) =
                tokio::join!(add_user(&admin, &name, false), delete, change);
            if is_added {
                races += usize::from(is_accepted);
                let login = admin.login(&name, PASSWORD).await;
                assert!(login.is_ok(), "round {round}: {login:?}");
            }
        }
        assert!(races > 3, "only {races} changes overlapped");
    });
}

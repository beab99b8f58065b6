//! Tests of the events that the API reports for each call to the member's `Observer`, the hook through which the
//! simulator records a history.

use super::test_cluster::simulate;

#[test]
fn event_observer_receives_the_request_id_of_each_kv_call() {
    simulate(1, None, |cluster| async move {
        let root = cluster.enable_auth().await;
        let longest = "x".repeat(64);
        let longer = "x".repeat(65);
        cluster.observed.take();
        for (id, reported_id) in [
            ("put-1", "put-1"),
            (longest.as_str(), longest.as_str()),
            (longer.as_str(), ""),
        ] {
            root.clone()
                .and("x-request-id", id)
                .set("foo", "bar")
                .await
                .unwrap();
            assert_eq!(
                cluster.observed.take(),
                [("proposed", reported_id.to_owned())]
            );
        }
        root.set("foo", "bar").await.unwrap();
        assert_eq!(cluster.observed.take(), [("proposed", String::new())]);
        for serializable in [true, false] {
            root.clone()
                .and("x-request-id", "get-1")
                .get("foo", serializable)
                .await
                .unwrap();
            assert_eq!(cluster.observed.take(), [("served", "get-1".to_owned())]);
        }
        let client = cluster.client(0).with("x-request-id", "login-1");
        client.login("alice", "alicepw").await.unwrap();
        assert_eq!(
            cluster.observed.take(),
            [("proposed", "login-1".to_owned())]
        );
        client.login("alice", "wrong").await.unwrap_err();
        assert_eq!(cluster.observed.take(), [("served", "login-1".to_owned())]);
        let bad = cluster
            .client(0)
            .with("token", "garbage")
            .and("x-request-id", "bad-1");
        bad.set("foo", "bar").await.unwrap_err();
        assert_eq!(cluster.observed.take(), [("served", "bad-1".to_owned())]);
    });
}

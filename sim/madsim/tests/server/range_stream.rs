//! Tests of the `RangeStream` RPC.

use super::test_cluster::{TestClient, error_code_and_text, simulate};
use gatehouse::pb::etcdserverpb as pb;
use pb::kv_client::KvClient;
use pb::range_request::{SortOrder, SortTarget};
use tonic::{Status, Streaming};

async fn open(
    client: &TestClient,
    message: &pb::RangeRequest,
) -> Result<Streaming<pb::RangeStreamResponse>, Status> {
    let mut kv = KvClient::new(client.channel.clone());
    let response = kv
        .range_stream(client.build_request(message.clone()))
        .await?;
    Ok(response.into_inner())
}

/// Returns the next chunk, or `None` at the end of the stream.
async fn next_chunk(chunks: &mut Streaming<pb::RangeStreamResponse>) -> Option<pb::RangeResponse> {
    let part = chunks.message().await.unwrap()?;
    Some(part.range_response.unwrap())
}

fn everything() -> pb::RangeRequest {
    pb::RangeRequest {
        key: "k".into(),
        range_end: "l".into(),
        ..Default::default()
    }
}

#[test]
fn range_stream_is_unaffected_by_concurrent_writes() {
    simulate(1, None, |cluster| async move {
        let root = cluster.enable_auth().await;
        let value = "v".repeat(100_000);
        for key in 0..32 {
            root.set(&format!("k{key:02}"), &value).await.unwrap();
        }
        let limited = pb::RangeRequest {
            limit: 30,
            ..everything()
        };
        let names = pb::RangeRequest {
            keys_only: true,
            ..everything()
        };
        let nothing = pb::RangeRequest {
            key: "n".into(),
            ..Default::default()
        };
        let by_modification = pb::RangeRequest {
            sort_target: SortTarget::Mod.into(),
            ..everything()
        };
        for (message, expected_chunks) in [
            (everything(), 3),
            (limited, 3),
            (names, 1),
            (nothing, 1),
            (by_modification, 3),
        ] {
            let mut kv = KvClient::new(root.channel.clone());
            let whole = kv.range(root.build_request(message.clone())).await.unwrap();
            let mut chunks = open(&root, &message).await.unwrap();
            let mut all = next_chunk(&mut chunks).await.unwrap();
            // These writes must not appear in the stream.
            root.set("k00", &value).await.unwrap();
            root.set("k31", "late").await.unwrap();
            let mut count = 1;
            while let Some(next) = next_chunk(&mut chunks).await {
                assert_eq!(all.header, None, "only the last chunk has a header");
                all.kvs.extend(next.kvs);
                all = pb::RangeResponse {
                    kvs: all.kvs,
                    ..next
                };
                count += 1;
            }
            assert_eq!(count, expected_chunks);
            assert!(
                all == whole.into_inner(),
                "the combined chunks differ from the Range response"
            );
            root.set("k31", &value).await.unwrap();
        }
    });
}

#[test]
fn range_stream_rejects_invalid_requests() {
    simulate(1, None, |cluster| async move {
        let root = cluster.enable_auth().await;
        let anonymous = open(&cluster.client(1), &everything()).await;
        let expected_error = Some((3, "etcdserver: user name is empty"));
        assert_eq!(error_code_and_text(&anonymous), expected_error);
        let by = |order: SortOrder, target: SortTarget| pb::RangeRequest {
            sort_order: order.into(),
            sort_target: target.into(),
            ..everything()
        };
        let filtered = pb::RangeRequest {
            min_mod_revision: 1,
            ..everything()
        };
        let sorted = "RangeStream does not support custom sort orders";
        let rows = [
            (by(SortOrder::Ascend, SortTarget::Key), None),
            (by(SortOrder::Descend, SortTarget::Key), Some((12, sorted))),
            (by(SortOrder::Ascend, SortTarget::Mod), Some((12, sorted))),
            (by(SortOrder::None, SortTarget::Mod), None),
            (
                filtered,
                Some((12, "RangeStream does not support revision filters")),
            ),
            (
                pb::RangeRequest::default(),
                Some((3, "etcdserver: key is not provided")),
            ),
        ];
        for (message, expected) in rows {
            assert_eq!(error_code_and_text(&open(&root, &message).await), expected);
        }
    });
}

#[test]
fn unread_range_stream_ends_after_a_compaction_or_the_loss_of_its_permission() {
    simulate(1, None, |cluster| async move {
        let root = cluster.enable_auth().await;
        // The range is larger than the buffers between the member and the client.
        for key in 0..16 {
            root.set(&format!("k{key:02}"), &"v".repeat(1_000_000))
                .await
                .unwrap();
        }
        let error_of = async |mut chunks: Streaming<pb::RangeStreamResponse>| loop {
            match chunks.message().await {
                Ok(chunk) => assert!(chunk.is_some(), "the stream was sent to its end"),
                Err(status) => return status.message().to_owned(),
            }
        };
        let unread = open(&root, &everything()).await.unwrap();
        root.set("k15", "late").await.unwrap();
        let compaction = pb::CompactionRequest {
            revision: 19,
            physical: true,
        };
        let mut kv = KvClient::new(root.channel.clone());
        kv.compact(root.build_request(compaction)).await.unwrap();
        assert_eq!(
            error_of(unread).await,
            "etcdserver: mvcc: required revision has been compacted"
        );

        let unread = open(&root, &everything()).await.unwrap();
        let change = pb::AuthUserChangePasswordRequest {
            name: "root".into(),
            password: "new".into(),
            ..Default::default()
        };
        let mut auth = pb::auth_client::AuthClient::new(root.channel.clone());
        auth.user_change_password(root.build_request(change))
            .await
            .unwrap();
        assert_eq!(error_of(unread).await, "etcdserver: invalid auth token");
    });
}

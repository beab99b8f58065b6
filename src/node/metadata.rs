//! Ids and other numbers in the gRPC metadata of calls between members.

use tonic::metadata::{MetadataMap, MetadataValue};

/// gRPC metadata key for the cluster id of a member that opens or accepts a raft stream, or rejects a peer's version.
pub(super) const CLUSTER_ID_KEY: &str = "gatehouse-cluster-id";

/// gRPC metadata key for the id of the member that opens a raft stream, forwards proposals or lists its members.
pub(super) const MEMBER_ID_KEY: &str = "gatehouse-member-id";

/// Adds `id` to `metadata` under `key`, in hexadecimal.
pub(super) fn attach_id(key: &'static str, id: u64, metadata: &mut MetadataMap) {
    let value = MetadataValue::try_from(format!("{id:x}"));
    metadata.insert(
        key,
        value.expect("hexadecimal digits are valid in metadata"),
    );
}

/// Returns the id under `key`. Releases up to 0.5.0 send none.
pub(super) fn id_of(key: &str, metadata: &MetadataMap) -> Option<u64> {
    u64::from_str_radix(metadata.get(key)?.to_str().ok()?, 16).ok()
}

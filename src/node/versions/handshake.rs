//! Version exchange between connecting members. Versions travel in gRPC metadata, which older builds ignore.

use super::emulates_earlier_build;
use crate::state::Version;
use tonic::Status;
use tonic::metadata::{MetadataMap, MetadataValue};

/// gRPC metadata key whose value is the Gatehouse version of the sending member.
const MEMBER_VERSION_KEY: &str = "gatehouse-version";

/// gRPC metadata key whose value is the cluster version. A member adds this key to the error with which it rejects a
/// peer whose version is too old.
const CLUSTER_VERSION_KEY: &str = "gatehouse-cluster-version";

/// Adds `version`, the Gatehouse version of this member, to the `metadata` of an outgoing gRPC message.
pub(in crate::node) fn attach_version(version: Version, metadata: &mut MetadataMap) {
    if !emulates_earlier_build(version) {
        put(MEMBER_VERSION_KEY, version, metadata);
    }
}

/// Returns the Gatehouse version that a peer has sent in the gRPC `metadata`. If the metadata contains no version,
/// returns the oldest known version.
pub(in crate::node) fn version_of(metadata: &MetadataMap) -> Version {
    get(MEMBER_VERSION_KEY, metadata).unwrap_or(Version::OLDEST)
}

/// Checks that the version of a peer, `other`, is not older than the cluster version, `cluster`.
///
/// # Errors
/// If the peer is older, returns the gRPC status to send to that peer. The message of the status names both versions,
/// and its metadata carries the cluster version.
pub(in crate::node) fn admit(other: Version, cluster: Version) -> Result<(), Status> {
    if other >= cluster {
        return Ok(());
    }
    let mut status = Status::failed_precondition(format!(
        "the member has version {other}, and the cluster has version {cluster}: upgrade the member to the \
         cluster's version or a later one"
    ));
    put(CLUSTER_VERSION_KEY, cluster, status.metadata_mut());
    Err(status)
}

/// Checks whether `status` is the error with which a peer rejects this member because this member's version, `own`, is
/// too old. If so, returns the cluster version that the error carries. Returns `None` for any other error.
pub(in crate::node) fn cluster_version_in_error(own: Version, status: &Status) -> Option<Version> {
    let cluster = get(CLUSTER_VERSION_KEY, status.metadata())?;
    (!emulates_earlier_build(own)).then_some(cluster)
}

fn put(name: &'static str, version: Version, metadata: &mut MetadataMap) {
    let value = MetadataValue::try_from(version.to_string());
    metadata.insert(
        name,
        value.expect("a version consists of digits and dots, which are valid in metadata"),
    );
}

fn get(name: &str, metadata: &MetadataMap) -> Option<Version> {
    metadata.get(name)?.to_str().ok()?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn outdated_member_error_contains_the_member_version_and_the_cluster_version() {
        let (old, new) = (Version::OLDEST, Version::CURRENT);
        assert!(admit(new, new).is_ok() && admit(new, old).is_ok());
        let status = admit(old, new).unwrap_err();
        for version in [old, new] {
            assert!(status.message().contains(&version.to_string()), "{status}");
        }
        assert_eq!(cluster_version_in_error(new, &status), Some(new));
        assert_eq!(
            cluster_version_in_error(new, &Status::failed_precondition("x")),
            None
        );
    }

    #[test]
    fn peer_without_version_metadata_is_assumed_to_run_the_oldest_version() {
        let mut metadata = MetadataMap::new();
        assert_eq!(version_of(&metadata), Version::OLDEST);
        attach_version(Version::CURRENT, &mut metadata);
        assert_eq!(version_of(&metadata), Version::CURRENT);
    }
}

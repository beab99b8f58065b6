//! Version exchange between connecting members. Versions travel in gRPC metadata, which older builds ignore.

use super::is_earlier_build;
use crate::state::Version;
use tonic::Status;
use tonic::metadata::{MetadataMap, MetadataValue};

/// Metadata key for the sender's version.
const OWN: &str = "gatehouse-version";

/// Metadata key for the cluster version, set in the error returned to a member that is too old.
const CLUSTERS: &str = "gatehouse-cluster-version";

/// Adds the sender's `version` to `metadata`.
pub(in crate::node) fn introduce(version: Version, metadata: &mut MetadataMap) {
    if !is_earlier_build(version) {
        put(OWN, version, metadata);
    }
}

/// Returns the sender's version from `metadata`, or the oldest version if it is absent.
pub(in crate::node) fn version_of(metadata: &MetadataMap) -> Version {
    get(OWN, metadata).unwrap_or(Version::OLDEST)
}

/// Checks that a peer with version `other` is not older than the `cluster` version.
///
/// # Errors
/// Returns the status to send to an older peer. It names both versions and carries the cluster version in its metadata.
pub(in crate::node) fn admit(other: Version, cluster: Version) -> Result<(), Status> {
    if other >= cluster {
        return Ok(());
    }
    let mut refusal = Status::failed_precondition(format!(
        "the member has version {other}, and the cluster has version {cluster}: install that one, or a later one"
    ));
    put(CLUSTERS, cluster, refusal.metadata_mut());
    Err(refusal)
}

/// Returns the cluster version if `refusal` rejects a member of version `own` as too old.
pub(in crate::node) fn too_high(own: Version, refusal: &Status) -> Option<Version> {
    let cluster = get(CLUSTERS, refusal.metadata())?;
    (!is_earlier_build(own)).then_some(cluster)
}

fn put(name: &'static str, version: Version, metadata: &mut MetadataMap) {
    let value = MetadataValue::try_from(version.to_string());
    metadata.insert(name, value.expect("digits and dots"));
}

fn get(name: &str, metadata: &MetadataMap) -> Option<Version> {
    metadata.get(name)?.to_str().ok()?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_older_member_is_told_both_versions() {
        let (old, new) = (Version::OLDEST, Version::CURRENT);
        assert!(admit(new, new).is_ok() && admit(new, old).is_ok());
        let refusal = admit(old, new).unwrap_err();
        for version in [old, new] {
            assert!(
                refusal.message().contains(&version.to_string()),
                "{refusal}"
            );
        }
        assert_eq!(too_high(new, &refusal), Some(new));
        assert_eq!(too_high(new, &Status::failed_precondition("x")), None);
    }

    #[test]
    fn whoever_says_no_version_has_the_oldest() {
        let mut metadata = MetadataMap::new();
        assert_eq!(version_of(&metadata), Version::OLDEST);
        introduce(Version::CURRENT, &mut metadata);
        assert_eq!(version_of(&metadata), Version::CURRENT);
    }
}

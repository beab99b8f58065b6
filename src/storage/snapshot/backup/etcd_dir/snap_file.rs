//! Reads etcd's `.snap` files. Such a file holds the members and the store of the v2 API at one log index.

use super::messages::{ChecksummedSnapFile, ConfState, RaftSnapshot, WalSnapshotRecord};
use bytes::Bytes;
use prost::Message as _;
use serde_json::Value;
use std::io::{self, Read};
use std::path::Path;

/// The information that a restore needs from one of etcd's `.snap` files, which hold raft snapshots.
pub(super) struct SnapFile {
    pub(super) conf_state: ConfState,
    /// Whether the v2 store has keys or users.
    pub(super) has_v2_data: bool,
}

impl SnapFile {
    /// Reads the `.snap` file of the raft snapshot that `marker` identifies, from the directory `snap_dir`. Returns
    /// `None` if the file is missing or damaged. That is not an error, because the caller can fall back to an older
    /// snapshot.
    pub(super) fn read<F: Read>(
        snap_dir: &Path,
        marker: &WalSnapshotRecord,
        open: &impl Fn(&Path) -> io::Result<F>,
    ) -> Option<SnapFile> {
        let name = format!("{:016x}-{:016x}.snap", marker.term, marker.index);
        let mut bytes = Vec::new();
        open(&snap_dir.join(name))
            .ok()?
            .read_to_end(&mut bytes)
            .ok()?;
        let envelope = ChecksummedSnapFile::decode(Bytes::from(bytes)).ok()?;
        if crc32c::crc32c(&envelope.data) != envelope.crc {
            return None;
        }
        let snapshot = RaftSnapshot::decode(envelope.data).ok()?;
        // If the JSON is nested too deeply for the parser, the v2 store must contain keys.
        let has_v2_data = serde_json::from_slice(&snapshot.v2_store)
            .map_or(!snapshot.v2_store.is_empty(), has_data);
        Some(SnapFile {
            conf_state: snapshot.metadata?.conf_state?,
            has_v2_data,
        })
    }
}

fn has_data(store: Value) -> bool {
    let directories = [
        "/Root/Children/1/Children",
        "/Root/Children/2/Children/users/Children",
    ];
    let children = |directory| store.pointer(directory).and_then(Value::as_object);
    directories
        .into_iter()
        .filter_map(children)
        .any(|children| !children.is_empty())
}

//! Reads etcd's `.snap` files. Such a file holds the members and the store of the v2 API at one log index.

use super::member_changes::parse_member;
use super::messages::{ChecksummedSnapFile, ConfState, RaftSnapshot, WalSnapshotRecord};
use crate::state::MemberRecord;
use bytes::Bytes;
use prost::Message as _;
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, Read};
use std::path::Path;

/// The information that a restore needs from one of etcd's `.snap` files, which hold raft snapshots.
#[derive(Default)]
pub(super) struct SnapFile {
    pub(super) conf_state: ConfState,
    /// The peer URLs and roles that the v2 store lists for the members.
    pub(super) members: BTreeMap<u64, MemberRecord>,
    /// Ids that the v2 store lists as removed.
    pub(super) removed: BTreeSet<u64>,
    /// Whether the v2 store has keys or users.
    pub(super) has_v2_data: bool,
    /// Whether the file could not be read, so that only `conf_state` is known.
    pub(super) is_missing: bool,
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
        let store: Option<Value> = serde_json::from_slice(&snapshot.v2_store).ok();
        let children = |directory: &str| {
            let path = format!("/Root/Children/0/Children/{directory}/Children");
            let children = store
                .as_ref()
                .and_then(|store| store.pointer(&path)?.as_object());
            let children = children.into_iter().flatten();
            children.filter_map(|(id, node)| Some((u64::from_str_radix(id, 16).ok()?, node)))
        };
        let members = children("members").filter_map(|(id, node)| {
            let json = node.pointer("/Children/raftAttributes/Value")?.as_str()?;
            Some((id, parse_member(json.as_bytes())))
        });
        Some(SnapFile {
            conf_state: snapshot.metadata?.conf_state?,
            members: members.collect(),
            removed: children("removed_members").map(|(id, _)| id).collect(),
            // If the JSON is nested too deeply for the parser, the v2 store must contain keys.
            is_missing: false,
            has_v2_data: store
                .as_ref()
                .map_or(!snapshot.v2_store.is_empty(), has_data),
        })
    }
}

fn has_data(store: &Value) -> bool {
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

//! Tests that the table of field versions covers every protobuf field that a log entry can contain.

use super::required_version;
use super::table::FIELD_VERSIONS;
use crate::state::v2::{self, Caller as V2Caller};
use crate::state::{Caller, Command, Op, Put, Txn, TxnOp, Version};
use crate::wire::entry::encode;
use std::collections::{BTreeMap, BTreeSet};

/// Parses the `.proto` files that define log entries. Returns a map from the name of each message or enum to its fields
/// or values. Each field or value has the form `name=number`, as in `FIELD_VERSIONS`.
fn protos() -> BTreeMap<String, BTreeSet<String>> {
    let files = [
        include_str!("../../../proto/internal.proto"),
        include_str!("../../../proto/rpc.proto"),
        include_str!("../../../proto/auth.proto"),
    ];
    let mut found: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
    let lines = files.iter().flat_map(|file| file.lines());
    // Stack of open blocks. A field belongs to the innermost block that is not a `oneof`.
    let mut open: Vec<(&str, &str)> = Vec::new();
    for line in lines {
        let line = line.split("//").next().unwrap_or_default().trim();
        let words: Vec<&str> = line
            .split([' ', '{', ';'])
            .filter(|word| !word.is_empty())
            .collect();
        match words[..] {
            [kind @ ("message" | "enum" | "oneof" | "service"), name, ..] => {
                if kind == "message" || kind == "enum" {
                    found.entry(name.to_owned()).or_default();
                }
                if !line.ends_with('}') {
                    open.push((kind, name));
                }
            }
            ["}"] => drop(open.pop()),
            [
                "syntax" | "package" | "import" | "rpc" | "reserved" | "option",
                ..,
            ]
            | [] => {}
            [.., name, "=", number] => {
                let parent = open.iter().rev().find(|(kind, _)| *kind != "oneof");
                let (kind, parent) = parent.expect("a field is inside a message or enum");
                let field_type = words[words.len().saturating_sub(4)];
                let field_type = field_type.rsplit('.').next().filter(|_| *kind == "message");
                let spec = format!("{name}={number}:{}", field_type.unwrap_or_default());
                found.entry((*parent).to_owned()).or_default().insert(spec);
            }
            _ => {}
        }
    }
    // Drop the type suffix of fields that are neither messages nor enums.
    let names: BTreeSet<String> = found.keys().cloned().collect();
    for spec in found.values_mut() {
        let known = |spec: &String| match spec.split_once(':') {
            Some((field, field_type)) if !names.contains(field_type) => field.to_owned(),
            _ => spec.clone(),
        };
        *spec = spec.iter().map(known).collect();
    }
    found
}

#[test]
fn every_protobuf_field_of_a_log_entry_has_a_minimum_cluster_version() {
    let protos = protos();
    let mut listed: BTreeMap<&str, BTreeSet<String>> = BTreeMap::new();
    for (_, name, fields) in FIELD_VERSIONS {
        let fields = fields.split(' ').filter(|fields| !fields.is_empty());
        listed
            .entry(name)
            .or_default()
            .extend(fields.map(str::to_owned));
    }
    let mut reached = BTreeSet::new();
    let mut next = vec!["InternalRaftRequest".to_owned()];
    while let Some(name) = next.pop() {
        if !reached.insert(name.clone()) {
            continue;
        }
        let fields = &protos[&name];
        assert_eq!(
            Some(fields),
            listed.get(name.as_str()),
            "`{name}` differs between `proto/` and the version table: add the new fields to `table.rs` with their version"
        );
        let field_type = fields.iter().filter_map(|fields| fields.split_once(':'));
        next.extend(field_type.map(|(_, field_type)| field_type.to_owned()));
    }
    let listed: BTreeSet<String> = listed.into_keys().map(str::to_owned).collect();
    assert_eq!(
        listed, reached,
        "the table lists a type that no entry can contain"
    );
}

fn version_for(op: Op) -> Version {
    required_version(&encode(&Command {
        request_id: 7,
        caller: Caller::INTERNAL,
        op,
    }))
}

#[test]
fn log_entry_requires_the_cluster_version_of_its_newest_protobuf_field() {
    let put = Put {
        key: "k".into(),
        value: "v".into(),
        lease: 1 << 40,
        ..Put::default()
    };
    let txn = Txn {
        success: vec![TxnOp::Put(put.clone()), TxnOp::Txn(Txn::default())],
        ..Txn::default()
    };
    let v2_command = v2::Command {
        caller: V2Caller::Decided,
        op: v2::Op::Expire(5),
    };
    assert_eq!(version_for(Op::Put(put)), Version::OLDEST);
    assert_eq!(version_for(Op::Txn(txn)), Version::OLDEST);
    assert_eq!(version_for(Op::AuthEnable), Version::OLDEST);
    assert_eq!(version_for(Op::V2(Box::new(v2_command))), Version::V0_2);
    let version = Op::ClusterVersion(Version::CURRENT);
    assert_eq!(version_for(version), Version::V0_2);
}

//! Tests of the settings with which a member refuses to create a store.

use crate::harness::{GatehouseCluster, GatehouseMember, gatehouse, run_to_exit};
use std::fs;
use std::path::Path;
use std::process::Command;

/// Returns a command that runs in `directory`. Its configuration file has `keys` after the ports of `member`. Without keys,
/// the ports are flags.
fn command(directory: &Path, member: &GatehouseMember, keys: Option<&str>) -> Command {
    let ports = [
        ("listen-client-urls", member.client_url()),
        ("advertise-client-urls", member.client_url()),
        ("listen-peer-urls", member.peer_url()),
    ];
    let mut command = gatehouse();
    command.current_dir(directory);
    if let Some(keys) = keys {
        let ports = ports.map(|(key, url)| format!("{key}: {url}\n")).concat();
        fs::write(directory.join("conf.yml"), ports + keys).unwrap();
        command.arg("--config-file=conf.yml");
    } else {
        command.args(ports.map(|(flag, url)| format!("--{flag}={url}")));
    }
    command
}

#[test]
fn empty_store_is_not_created_if_the_settings_suggest_an_existing_one() {
    let mut cluster = GatehouseCluster::prepare(1, &[]);
    let directory = cluster.directory().to_owned();
    let member = &mut cluster.members[0];
    member.start_with(command(&directory, member, Some("name: old")));
    member.wait_until_ready(1);
    assert!(member.terminate().success());

    // The keys of the file, flags and variables, and a part of the error.
    #[rustfmt::skip]
    let rows = [
        (Some(""), "ETCD_DATA_DIR=old.etcd", "ETCD_DATA_DIR is ignored, and selects the existing store old.etcd"),
        (Some("data-dir: new"), "--data-dir=old.etcd", "--data-dir is ignored, and selects the existing store old.etcd"),
        (Some(""), "--name=old", "--name is ignored, and selects the existing store old.etcd"),
        (Some("data-dir: new\nstore: old.etcd"), "", "is ignored, and selects the existing store old.etcd"),
        (None, "ETCD_STORAGE=old.etcd", "ETCD_STORAGE is ignored, and selects the existing store old.etcd"),
        (Some("name: old\ndata-dir: new"), "", "the default directory old.etcd has a store"),
        (Some("data-dir: new\netcd: {store: old.etcd}"), "", "is ignored, and selects the existing store old.etcd"),
        (None, "ETCD_DATA_DIR=old.etcd --data-dir=new", "ETCD_DATA_DIR is ignored, and selects the existing store old.etcd"),
        (Some("data-dir:"), "", "of conf.yml) is empty"),
        (None, "--data-dir=", "--data-dir is empty"),
        (None, "ETCD_DATA_DIR=", "ETCD_DATA_DIR is empty"),
        (Some("data-dir: ''"), "", "of conf.yml) is empty"),
        (Some("storage-location: /elsewhere"), "", "has the unknown key 'storage-location'"),
        (Some("etcd:\n  data-dir: new"), "", "has the unknown key 'etcd'"),
        (Some("name: old"), "--audit-log=audit.log", "--audit-log would be ignored"),
        (Some("name: old\naudit_log: a"), "", "did you mean 'audit-log'?"),
        (None, "ETCD_AUDITLOG=a", "does not set --audit-log"),
    ];
    for (keys, setting, expected) in rows {
        let mut command = command(&directory, member, keys);
        for word in setting.split_whitespace() {
            match word.split_once('=') {
                Some((name, value)) if name.starts_with("ETCD_") => command.env(name, value),
                _ => command.arg(word),
            };
        }
        let output = run_to_exit(command);
        let stderr = String::from_utf8_lossy(&output.stderr);
        assert_eq!(
            output.status.code(),
            Some(2),
            "{keys:?} {setting}: {stderr}"
        );
        assert!(stderr.contains(expected), "{keys:?} {setting}: {stderr}");
    }
    assert!(!directory.join("new").exists() && !directory.join("default.etcd").exists());

    // An existing store is opened despite such settings.
    member.start_with(command(&directory, member, Some("name: old\nstore: x")));
    member.wait_until_ready(2);
    member.kill();
    let joining = "name: old\ndata-dir: new\ninitial-cluster-state: existing";
    let output = run_to_exit(command(&directory, member, Some(joining)));
    let stderr = String::from_utf8_lossy(&output.stderr);
    assert!(stderr.contains("cannot join the cluster"), "{stderr}");
}

//! Tests of the replay of membership changes, with handmade logs.

use super::super::messages::{
    ConfChange, ConfState, Entry, PartlyDecodedRequest, SetClusterVersionRequest, WalRecord,
    WalSnapshotRecord,
};
use super::super::{EtcdDataDirOrigin, EtcdDirError};
use super::{EtcdTestDirectory, database_of_member};

#[test]
fn single_member_cluster_is_recognised_from_membership_changes_in_the_wal() {
    let (add, remove, add_learner) = (0, ConfChange::REMOVE, ConfChange::ADD_LEARNER);
    let (single, replicated) = (EtcdDataDirOrigin::Single, EtcdDataDirOrigin::Replicated);
    for (size, changes, expected) in [
        (1, vec![(add, 2, 2)], replicated),
        (1, vec![(add_learner, 2, 2)], replicated),
        (1, vec![(add, 2, 2), (remove, 2, 2)], single),
        // etcd rejects a member whose URL is taken.
        (1, vec![(add, 2, 1)], single),
        // It rejects a second learner, and an id that has been removed.
        (
            1,
            vec![(add_learner, 2, 2), (add_learner, 3, 3), (remove, 2, 2)],
            single,
        ),
        (
            1,
            vec![(add_learner, 2, 2), (remove, 2, 2), (add_learner, 2, 2)],
            single,
        ),
        (3, vec![(remove, 2, 2), (remove, 3, 3)], single),
        (2, vec![(remove, 1, 1)], replicated),
    ] {
        let mut directory = EtcdTestDirectory::new(size);
        for (kind, id, host) in &changes {
            directory.change_member(*kind, *id, *host);
        }
        directory.commit();
        assert_eq!(
            directory.read(false).unwrap().membership.kind,
            expected,
            "{changes:?}"
        );
    }
    let mut uncommitted = EtcdTestDirectory::new(2);
    uncommitted.change_member(remove, 2, 2);
    assert_eq!(uncommitted.read(false).unwrap().membership.kind, replicated);
}

#[test]
fn uncommitted_put_is_applied_only_if_etcd_would_commit_it_alone() {
    let (add, learner, remove) = (
        ConfChange::ADD_VOTER,
        ConfChange::ADD_LEARNER,
        ConfChange::REMOVE,
    );
    for (changes, is_committed, expected) in [
        // The voter has the URL of a rejected learner.
        (
            vec![(learner, 2, 2), (learner, 3, 3), (add, 4, 3)],
            true,
            "",
        ),
        // The voter is rejected, because the learner has its id.
        (vec![(learner, 2, 2), (add, 2, 2)], true, "a"),
        // The removal of an unknown id does not block that id.
        (vec![(remove, 2, 2), (add, 2, 2)], true, ""),
        (vec![(add, 2, 2)], false, "a"),
    ] {
        let mut directory = EtcdTestDirectory::new(1);
        for (kind, id, host) in &changes {
            directory.change_member(*kind, *id, *host);
        }
        if is_committed {
            directory.commit();
        }
        directory.put("a");
        assert_eq!(directory.keys(), expected, "{changes:?}");
    }
}

#[test]
fn learner_above_the_default_limit_counts_only_if_a_later_change_names_it() {
    let mut directory = EtcdTestDirectory::new(1);
    let version = PartlyDecodedRequest {
        cluster_version: Some(SetClusterVersionRequest {
            version: "3.6.0".into(),
        }),
        ..PartlyDecodedRequest::default()
    };
    directory.entry(Entry::NORMAL, &version);
    directory.change_member(ConfChange::ADD_LEARNER, 2, 2);
    directory.change_member(ConfChange::ADD_LEARNER, 3, 3);
    directory.change_member(ConfChange::REMOVE, 2, 2);
    directory.commit();
    let member = directory.read(false).unwrap();
    assert_eq!(member.membership.kind, EtcdDataDirOrigin::Single);
    assert!(member.warnings[0].starts_with("learner 3 is not counted as a member"));

    let promotion = ConfChange {
        kind: ConfChange::ADD_VOTER,
        member_id: 3,
        context: r#"{"isPromote":true}"#.into(),
    };
    directory.entry(Entry::CONF_CHANGE, &promotion);
    directory.commit();
    directory.put("never committed");
    assert_eq!(directory.keys(), "");
}

#[test]
fn log_of_another_cluster_is_rejected_wherever_its_snapshot_is() {
    for (applied, id) in [1, 2, 3]
        .into_iter()
        .flat_map(|applied| [(applied, "1"), (applied, "f")])
    {
        let mut directory = EtcdTestDirectory::new(1);
        directory.put("a");
        directory.put("b");
        directory.commit();
        let conf_state = Some(ConfState {
            voters: vec![1],
            ..ConfState::default()
        });
        directory.record(
            WalRecord::SNAPSHOT,
            &WalSnapshotRecord {
                index: 2,
                term: 2,
                conf_state,
            },
        );
        directory
            .files
            .insert("snap/db".into(), database_of_member(applied, Some(id)));
        let is_rejected = matches!(directory.read(false), Err(EtcdDirError::OtherCluster(_)));
        assert_eq!(
            is_rejected,
            id == "f",
            "database of member {id} at index {applied}"
        );
    }
}

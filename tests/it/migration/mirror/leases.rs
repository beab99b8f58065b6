//! Tests of mirrored keys that have a lease.

use super::{MirrorProcess, ROOT, as_root, run_commands};
use crate::client::{GrpcTestClient, block_on};
use crate::etcd::{EtcdCluster, EtcdVersion};
use crate::etcdctl::set_up_auth;
use crate::harness::{GatehouseCluster, eventually, scratch_dir};
use gatehouse::pb::etcdserverpb as pb;
use std::time::Duration;

/// `gatehouse mirror` copies a leased key to the target cluster together with its lease. The test also revokes that
/// lease in the target only, which deletes the copy. The mirror must then copy the key again.
#[test]
fn mirror_keeps_lease_alive_in_target_cluster_while_leased_keys_exist() {
    let clusters = [(); 2].map(|()| GatehouseCluster::start(1, &["--bcrypt-cost=4"]));
    let [from, to] = clusters.each_ref().map(GatehouseCluster::addresses);
    set_up_auth(&from);
    set_up_auth(&to);
    let (source, target) = (block_on(as_root(&from)), block_on(as_root(&to)));
    let id = 77;
    let key = pb::PutRequest {
        key: "leader".into(),
        value: "n1".into(),
        lease: id,
        ..Default::default()
    };
    block_on(async {
        let lease = pb::LeaseGrantRequest { id, ttl: 3 };
        source.lease_grant(lease).await.unwrap();
        source.put(key).await.unwrap();
    });
    let mirror = MirrorProcess::start(&from, &to, &[ROOT]);
    let wait_for_key = |renew_source: bool, should_exist: bool| {
        eventually(
            "the leased key to appear or disappear in the target",
            || {
                block_on(async {
                    if renew_source {
                        source.lease_keep_alive(id).await.unwrap();
                    }
                    let exists = target.get("leader").await.unwrap().is_some();
                    (exists == should_exist).then_some(())
                })
            },
        );
    };
    wait_for_key(true, true);
    let revoked = pb::LeaseRevokeRequest { id };
    block_on(target.lease_revoke(revoked)).unwrap();
    wait_for_key(true, true);
    // Keep checking for longer than the lease's TTL.
    for _ in 0..10 {
        std::thread::sleep(Duration::from_millis(500));
        wait_for_key(true, true);
    }
    // After the mirror stops, the lease holder can renew the same lease on the target.
    mirror.kill();
    for _ in 0..10 {
        std::thread::sleep(Duration::from_millis(500));
        let renewed = block_on(target.lease_keep_alive(id)).unwrap();
        assert_eq!(renewed.ttl, 3);
    }
    wait_for_key(false, true);
    wait_for_key(false, false);
}

/// One client moves with its lease, which then expires in etcd. Another one revokes its lease in etcd.
#[test]
fn mirror_copies_the_revocation_of_a_lease_but_not_its_expiry() {
    if EtcdVersion::installed().is_none() {
        return;
    }
    let (etcd, new) = (EtcdCluster::start(), GatehouseCluster::start(1, &[]));
    let (from, to) = (etcd.address(), new.addresses());
    let [source, target] = [&from, &to].map(|address| GrpcTestClient::anonymous(address));
    let mirror = MirrorProcess::start(&from, &to, &[]);
    mirror.wait_for_zero_lag();
    block_on(async {
        for (key, id, ttl) in [("revoked", 1, 600), ("moved", 2, 5)] {
            source
                .lease_grant(pb::LeaseGrantRequest { id, ttl })
                .await
                .unwrap();
            let put = pb::PutRequest {
                key: key.into(),
                lease: id,
                ..Default::default()
            };
            source.put(put).await.unwrap();
        }
    });
    let get = |key| block_on(target.get(key)).unwrap();
    eventually("the leased keys to be copied", || get("moved"));
    block_on(source.lease_revoke(pb::LeaseRevokeRequest { id: 1 })).unwrap();
    eventually("the mirror to notice the renewals", || {
        assert_eq!(block_on(target.lease_keep_alive(2)).unwrap().ttl, 5);
        let log = mirror.log();
        let (_, later) = log.rsplit_once("left to expire")?;
        later.contains("following").then_some(())
    });
    mirror.wait_for_zero_lag();
    assert_eq!((get("moved"), get("revoked")), (Some(String::new()), None));
    assert!(!mirror.log().contains("conflict"), "{}", mirror.log());
}

/// Both clusters start with the lease, as after a restore, and nobody renews it.
#[test]
fn mirror_of_an_etcd_follower_copies_the_revocation_of_a_lease() {
    if EtcdVersion::installed().is_none() {
        return;
    }
    let old = EtcdCluster::start_in(scratch_dir(), 3, &[]);
    let (new, addresses) = (GatehouseCluster::start(1, &[]), old.addresses());
    let is_follower = |address: &&str| {
        let status =
            block_on(GrpcTestClient::anonymous(address).status(pb::StatusRequest {})).unwrap();
        status.header.unwrap().member_id != status.leader
    };
    let (from, to) = (
        addresses
            .iter()
            .map(String::as_str)
            .find(is_follower)
            .unwrap(),
        new.addresses(),
    );
    let [source, target] = [from, &to].map(GrpcTestClient::anonymous);
    for cluster in [&source, &target] {
        block_on(cluster.lease_grant(pb::LeaseGrantRequest { id: 1, ttl: 600 })).unwrap();
    }
    for address in [from, &to] {
        run_commands(address, &["put --lease=1 key value"]);
    }
    let mirror = MirrorProcess::start(from, &to, &["--overwrite"]);
    mirror.wait_for_zero_lag();
    // A key that the mirror has written is not deleted as part of the first comparison.
    run_commands(from, &["put --lease=1 key new"]);
    let get = || block_on(target.get("key")).unwrap();
    eventually("the put to be copied", || {
        get().filter(|value| value == "new")
    });
    block_on(source.lease_revoke(pb::LeaseRevokeRequest { id: 1 })).unwrap();
    eventually("the key to be deleted", || get().is_none().then_some(()));
}

/// A client revokes one lease in the destination, so that its key waits to be copied again. That must not bring back
/// the deleted key of another lease.
#[test]
fn restarted_mirror_restores_only_the_keys_of_leases_that_ended_in_the_destination() {
    let clusters = [(); 2].map(|()| GatehouseCluster::start(1, &[]));
    let [from, to] = clusters.each_ref().map(GatehouseCluster::addresses);
    let [source, target] = [&from, &to].map(|address| GrpcTestClient::anonymous(address));
    for id in [1, 2] {
        block_on(source.lease_grant(pb::LeaseGrantRequest { id, ttl: 6 })).unwrap();
    }
    run_commands(&from, &["put --lease=1 deleted v", "put --lease=2 lost v"]);
    let mirror = MirrorProcess::start(&from, &to, &[]);
    mirror.wait_for_zero_lag();
    run_commands(&to, &["del deleted", "lease revoke 2"]);
    let renew = |id| assert_eq!(block_on(source.lease_keep_alive(id)).unwrap().ttl, 6);
    let get = |key| block_on(target.get(key)).unwrap();
    let is_waiting =
        || get("gatehouse-mirror/").is_some_and(|json| json.contains(r#""restoring":[2]"#));
    eventually("the mirror to notice the revocation", || {
        (1..=2).for_each(renew);
        is_waiting().then_some(())
    });
    mirror.kill();
    let _mirror = MirrorProcess::start(&from, &to, &[]);
    eventually("the lost key to be copied again", || {
        (1..=2).for_each(renew);
        get("lost").filter(|_| {
            get("gatehouse-mirror/").is_some_and(|json| json.contains(r#""restoring":[]"#))
        })
    });
    assert_eq!(get("deleted"), None);
}

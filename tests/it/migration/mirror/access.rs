//! Tests of the mirror's check of the source's auth revision.

use super::ROOT;
use super::process::MirrorProcess;
use crate::etcd::{EtcdCluster, EtcdVersion};
use crate::etcdctl::set_up_auth;
use crate::harness::{GatehouseCluster, eventually};
use crate::storage::backup::restore_backup;

/// Waits until `mirror` withholds the signal with `advice`, and returns the last word of that advice.
fn wait_for_advice(mirror: &MirrorProcess, advice: &str) -> String {
    eventually(advice, || {
        let log = mirror.log();
        let line = log.lines().rfind(|line| line.contains(advice))?;
        let is_withheld = log.ends_with("may allow more than the source\n");
        is_withheld.then(|| line.rsplit(' ').next().unwrap().to_owned())
    })
}

#[test]
fn mirror_withholds_zero_lag_unless_the_destination_has_the_auth_revision_of_the_source() {
    let clusters = [(); 2].map(|()| GatehouseCluster::start(1, &["--bcrypt-cost=4"]));
    let [from, unrelated] = clusters.each_ref().map(GatehouseCluster::addresses);
    let (source, _) = set_up_auth(&from);
    let mirror = MirrorProcess::start(&from, &unrelated, &[ROOT]);
    wait_for_advice(&mirror, "only the source has authentication");
    // The revisions are now equal, but the passwords need not be.
    set_up_auth(&unrelated);
    wait_for_advice(&mirror, "was not restored from one");
    assert!(!mirror.stop().contains("0 revisions behind"));
    MirrorProcess::start(&from, &unrelated, &[ROOT, "--skip-auth-check"]).wait_for_zero_lag();

    let restored = restore_backup(&source);
    let to = restored.addresses();
    let mirror = MirrorProcess::start(&from, &to, &[ROOT, "--overwrite"]);
    mirror.wait_for_zero_lag();
    let change_password = || {
        let changed = source.run_with_input("user passwd alice --interactive=false", "new\n");
        assert_eq!(changed.code, 0);
    };
    change_password();
    wait_for_advice(&mirror, "--confirm-auth-revision");
    mirror.kill();
    let mirror = MirrorProcess::start(&from, &to, &[ROOT]);
    let confirmation = wait_for_advice(&mirror, "--confirm-auth-revision");
    assert!(!mirror.stop().contains("0 revisions behind"));

    MirrorProcess::start(&from, &to, &[ROOT, &confirmation]).wait_for_zero_lag();
    let mirror = MirrorProcess::start(&from, &to, &[ROOT]);
    mirror.wait_for_zero_lag();
    change_password();
    assert_ne!(
        wait_for_advice(&mirror, "--confirm-auth-revision"),
        confirmation
    );
}

#[test]
fn mirror_needs_a_confirmation_if_etcd_hides_its_auth_revision() {
    if EtcdVersion::installed().is_none_or(|version| version.0 >= [3, 5, 0]) {
        return;
    }
    let etcd = EtcdCluster::start();
    let from = etcd.address();
    let (source, _) = set_up_auth(&from);
    let restored = restore_backup(&source);
    let to = restored.addresses();
    let mirror = MirrorProcess::start(&from, &to, &[ROOT, "--overwrite"]);
    let confirmation = wait_for_advice(&mirror, "does not tell");
    assert!(!mirror.stop().contains("0 revisions behind"));
    assert_eq!(confirmation, "--confirm-auth-revision=unknown");
    MirrorProcess::start(&from, &to, &[ROOT, &confirmation]).wait_for_zero_lag();
}

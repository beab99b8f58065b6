//! Tests of the mirror's comparison of users and roles.

use super::ROOT;
use super::process::MirrorProcess;
use crate::etcdctl::set_up_auth;
use crate::harness::{GatehouseCluster, eventually};

#[test]
fn mirror_withholds_zero_lag_until_a_revocation_is_repeated_in_the_destination() {
    let clusters = [(); 2].map(|()| GatehouseCluster::start(1, &["--bcrypt-cost=4"]));
    let [from, to] = clusters.each_ref().map(GatehouseCluster::addresses);
    let (source, _) = set_up_auth(&from);
    let mirror = MirrorProcess::start(&from, &to, &[ROOT]);
    let wait_for = |mirror: &MirrorProcess, difference: &str| {
        eventually(difference, || {
            let log = mirror.log();
            (log.contains(difference) && log.ends_with("allows more than the source\n"))
                .then_some(())
        });
    };
    wait_for(&mirror, "authentication switched off");
    assert!(!mirror.stop().contains("0 revisions behind"));

    let (destination, _) = set_up_auth(&to);
    let mirror = MirrorProcess::start(&from, &to, &[ROOT]);
    mirror.wait_for_zero_lag();
    for (command, difference) in [
        ("user passwd alice --interactive=false", "1 fewer changes"),
        (
            "role revoke-permission reader foo fop",
            "the permission of the role \"reader\" to read \"foo\"",
        ),
        (
            "user revoke-role alice reader",
            "the role \"reader\" of the user \"alice\"",
        ),
        ("user delete alice", "has the user \"alice\""),
    ] {
        assert_eq!(source.run_with_input(command, "new\n").code, 0, "{command}");
        wait_for(&mirror, difference);
        assert_eq!(destination.run_with_input(command, "new\n").code, 0);
        mirror.wait_for_zero_lag();
    }
    mirror.kill();

    for root in [&source, &destination] {
        for command in [
            "role add all",
            "role grant-permission all readwrite a z",
            "user add copier:pw",
            "user grant-role copier all",
        ] {
            assert_eq!(root.run(command).code, 0, "{command}");
        }
    }
    assert_eq!(destination.run("user add extra:pw").code, 0);
    MirrorProcess::start(&from, &to, &[ROOT, "--skip-auth-check"]).wait_for_zero_lag();
    let mirror = MirrorProcess::start(&from, &to, &["--user=copier:pw", "--prefix=k"]);
    eventually("the denial", || {
        mirror.log().contains("needs the role root").then_some(())
    });
    assert!(!mirror.stop().contains("0 revisions behind"));
}

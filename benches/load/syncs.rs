//! Runs a member whose disk syncs are counted and delayed by a preloaded library. The library is built from `syncs.c`
//! with the C compiler that Rust uses for linking.

use crate::harness::GatehouseCluster;
use std::fs;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

/// A running member whose disk syncs are counted.
pub(crate) struct SyncCountingMember {
    pub(crate) cluster: GatehouseCluster,
}

impl SyncCountingMember {
    /// Starts a single-member cluster in which `delay` is added to each disk sync.
    pub(crate) fn start(delay: Duration) -> SyncCountingMember {
        let mut cluster = GatehouseCluster::prepare(1, &[]);
        let library = cluster.directory().join("syncs.so");
        let source = Path::new(env!("CARGO_MANIFEST_DIR")).join("benches/load/syncs.c");
        let mut compiler = Command::new("cc");
        compiler
            .args(["-shared", "-fPIC", "-O2", "-o"])
            .arg(&library);
        assert!(compiler.arg(source).status().unwrap().success());
        let count = cluster.directory().join("syncs");
        fs::write(&count, [0; 8]).unwrap();
        let member = &mut cluster.members[0];
        let text = |path: &Path| path.display().to_string();
        member.environment = vec![
            ("LD_PRELOAD", text(&library)),
            ("SYNCS_COUNT", text(&count)),
            ("SYNCS_DELAY_US", delay.as_micros().to_string()),
        ];
        member.start();
        member.wait_until_ready(1);
        SyncCountingMember { cluster }
    }

    /// Returns the number of disk syncs that the member has made so far.
    pub(crate) fn syncs(&self) -> u64 {
        let count = fs::read(self.cluster.directory().join("syncs")).unwrap();
        u64::from_le_bytes(count.try_into().unwrap())
    }
}

//! One row for each kind of fault. A new kind does not compile without a row here and its effects in `model`.

use gatehouse_sim::plan::{Fault, FaultKind};

/// A kind's name in plans, and the fields of its examples. `#` stands for the number of a follower.
pub(crate) type Row = (&'static str, &'static [&'static str]);

/// Makes the list that the tests run and an exhaustive `match` from the same rows.
macro_rules! rows {
    ($($variant:ident $name:literal $examples:expr;)*) => {
        pub(crate) const ROWS: &[Row] = &[$(($name, &$examples)),*];

        pub(crate) fn name_of(kind: &FaultKind) -> &'static str {
            match kind {
                $(FaultKind::$variant { .. } => $name,)*
            }
        }
    };
}

rows! {
    Kill "kill" ["member=#"];
    Crash "crash" ["member=#"];
    Pause "pause" ["member=#"];
    Isolate "isolate" ["member=#"];
    Partition "partition" ["a=[1] b=[#]", "a=[#] b=[1,2] direction='one-way'"];
    CutOff "cut-off" ["member=#", "member=# direction='one-way'"];
    CutPeers "cut-peers" ["member=#"];
    SlowLink "slow-link" ["a=[1] b=[#] ms=20", "a=[1] b=[#] ms=35 direction='one-way'"];
    Latency "latency" ["ms=15", "ms=8"];
    Loss "loss" ["rate=0.6", "rate=0.25"];
    Messages "messages" ["fates={lost=0.5,ms=0}", "fates={late=0.7,ms=30}"];
    ClockDrift "clock-drift" ["member=1 ppm=100000", "member=1 ppm=-80000"];
    ClockJump "clock-jump" ["member=# ms=60000", "member=# ms=-20000"];
    DiskSlow "disk-slow" ["member=# ms=25", "member=# ms=12"];
    DiskStall "disk-stall" ["member=#"];
    DiskError "disk-error" ["member=# operation='sync'", "member=# operation='write'"];
    DiskFull "disk-full" ["member=# room=0"];
    PowerCut "power-cut" ["member=# operations=0"];
    DiskRot "disk-rot" ["member=# bytes=4096"];
    DiskLoss "disk-loss" ["member=#"];
    ForceNewCluster "force-new-cluster" ["member=1"];
    Restart "restart" ["member=#"];
    Resume "resume" ["member=#"];
    Join "join" ["member=4"];
    Heal "heal" [""];
}

/// Returns a fault in which `#` is n3. A kind without a duration ignores `end`.
pub(crate) fn fault(name: &str, fields: &str, start: i64, end: i64) -> Fault {
    let text = format!(
        "kind='{name}' at_ms={start} for_ms={} {fields}",
        end - start
    );
    let mut fault: Fault = toml::from_str(&text.replace(' ', "\n").replace('#', "3")).unwrap();
    assert_eq!(name_of(&fault.kind), name);
    fault.when.for_ms.take_if(|_| !fault.kind.lasts());
    fault
}

/// Returns the first example of the kind `name`.
pub(crate) fn example(name: &str, start: i64, end: i64) -> Fault {
    let (_, examples) = ROWS.iter().find(|row| row.0 == name).unwrap();
    fault(name, examples[0], start, end)
}

pub(crate) fn lasting_rows() -> impl Iterator<Item = Row> {
    ROWS.iter()
        .copied()
        .filter(|row| example(row.0, 0, 1).kind.lasts())
}

//! Tests of automatic compaction: on time, too early, too late, and while it is disabled.

use super::script::{Script, put};
use super::{breaks, is_undecided, passes};
use crate::record::{Op, Retention, What};

const COMPACTED: &str = "mvcc: required revision has been compacted";

/// Returns a cluster with a leader and the given retention.
fn script(retention: Option<Retention>) -> Script {
    let mut script = Script::new();
    script.retention = retention;
    script.push(What::Role {
        member: 1,
        term: 1,
        leader: true,
    });
    script
}

/// Writes revision 2 and, a second later, revision 3. Returns the two call numbers.
fn write_two(script: &mut Script) -> [u64; 2] {
    let first = script.done("a", 1, None, put("/k", "1"));
    script.wait_ms(1_000);
    [first, script.done("a", 1, None, put("/k", "1"))]
}

#[test]
fn what_is_older_than_the_retention_may_go() {
    // At the compaction, revision 3 is one second old and revision 2 is two seconds old.
    for (ms, oldest, is_early) in [
        (900, 2, false),
        (1_900, 2, false),
        (2_100, 2, true),
        (900, 3, false),
        (1_100, 3, true),
    ] {
        let mut script = script(Some(Retention::TimeMs(ms)));
        write_two(&mut script);
        script.wait_ms(1_000);
        script.compact(oldest, "ok");
        if is_early {
            let words = [
                "the cluster itself compacted",
                &format!("{ms} ms are to be kept"),
            ];
            breaks(&script.history(), "P17", &[], &words);
        } else {
            passes(&script.history());
        }
    }
}

#[test]
fn so_many_revisions_are_kept() {
    for (count, is_early) in [(1, false), (2, true)] {
        let mut script = script(Some(Retention::Revisions(count)));
        write_two(&mut script);
        script.compact(2, "ok");
        if is_early {
            breaks(&script.history(), "P17", &[], &["2 more are to be kept"]);
        } else {
            passes(&script.history());
        }
    }
}

#[test]
fn a_cluster_that_was_told_nothing_compacts_nothing() {
    let mut script = script(None);
    write_two(&mut script);
    script.wait_ms(10_000);
    script.compact(2, "ok");
    breaks(&script.history(), "P17", &[], &["was to keep everything"]);
}

#[test]
fn what_is_much_older_than_the_retention_must_go() {
    // The limit is 1 s of retention, 1 s of compaction interval, 300 ms of sampling and 4 s of slack.
    for (retention, ms, due) in [
        (Retention::TimeMs(1_000), 6_300, 2),
        // With a retention of two revisions, no compaction is due before revision 3 is written.
        (Retention::Revisions(2), 304_000, 1),
    ] {
        for (after_ms, is_late, is_disturbed) in [
            (ms - 100, false, false),
            (ms + 100, true, false),
            (ms + 100, false, true),
        ] {
            let mut script = script(Some(retention));
            let [first, second] = write_two(&mut script);
            if is_disturbed {
                let what = "kill n3".into();
                script.push(What::Fault { what });
            }
            let begun = match retention {
                Retention::TimeMs(_) => first,
                Retention::Revisions(_) => second,
            };
            let waited_ms = if begun == first { 1_000 } else { 0 };
            script.wait_ms(after_ms - waited_ms);
            script.push(What::Healed);
            if is_late {
                let words = [format!("up to revision {due}")];
                let words = words.each_ref().map(String::as_str);
                breaks(&script.history(), "P17", &[begun], &words);
            } else {
                passes(&script.history());
            }
        }
    }
}

#[test]
fn whoever_compacts_counts() {
    let mut script = script(Some(Retention::TimeMs(1_000)));
    write_two(&mut script);
    script.done("a", 1, None, Op::Compact { revision: 3 });
    script.compact(3, COMPACTED);
    script.wait_ms(100_000);
    passes(&script.history());
}

#[test]
fn a_compaction_is_decided_where_it_stands() {
    let after = |decision: &str| {
        let mut script = script(Some(Retention::TimeMs(1)));
        write_two(&mut script);
        script.wait_ms(1_000);
        script.compact(2, "ok");
        script.compact(3, decision);
        script.history()
    };
    passes(&after("ok"));
    breaks(
        &after(COMPACTED),
        "P1",
        &[],
        &["should have been carried out"],
    );
    is_undecided(&after("corrupt cluster"), "which the model does not know");

    // A read at an automatically compacted revision is rejected.
    let mut script = script(Some(Retention::TimeMs(1)));
    write_two(&mut script);
    script.wait_ms(1_000);
    script.compact(3, "ok");
    let index = script.index();
    let old = Op::Get {
        key: "/k".into(),
        range_end: "".into(),
        serializable: false,
        limit: 0,
        revision: 2,
        count_only: false,
        in_parts: false,
    };
    script.read_at("a", 2, None, old, index);
    passes(&script.history());
}

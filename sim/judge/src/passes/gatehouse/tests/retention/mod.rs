//! Tests of automatic compaction: on time, too early, too late, and while it is disabled.

use super::script::{TestHistoryBuilder, put};
use super::{assert_passes, assert_undecided, assert_violates};
use crate::record::{HistoryEventKind, Op, RecordedCompactionRetention};

const COMPACTED: &str = "mvcc: required revision has been compacted";

/// Returns a history builder for a cluster that has elected a leader. `retention` configures the cluster's automatic
/// compaction, and `None` disables it.
fn script(retention: Option<RecordedCompactionRetention>) -> TestHistoryBuilder {
    let mut script = TestHistoryBuilder::new();
    script.retention = retention;
    script.push(HistoryEventKind::Role {
        member: 1,
        term: 1,
        leader: true,
    });
    script
}

/// Records two puts, one second apart. They create the key-value revisions 2 and 3. Returns the call numbers of the two
/// puts.
fn write_two(script: &mut TestHistoryBuilder) -> [u64; 2] {
    let first = script.execute("a", 1, None, put("/k", "1"));
    script.wait_ms(1_000);
    [first, script.execute("a", 1, None, put("/k", "1"))]
}

#[test]
fn automatic_compaction_must_keep_revisions_within_the_retention_period() {
    // At the compaction, revision 3 is one second old and revision 2 is two seconds old.
    for (ms, oldest, is_early) in [
        (900, 2, false),
        (1_900, 2, false),
        (2_100, 2, true),
        (900, 3, false),
        (1_100, 3, true),
    ] {
        let mut script = script(Some(RecordedCompactionRetention::TimeMs(ms)));
        write_two(&mut script);
        script.wait_ms(1_000);
        script.compact(oldest, "ok");
        if is_early {
            let words = [
                "the cluster automatically compacted",
                &format!("the retention is {ms} ms"),
            ];
            assert_violates(&script.history(), "P17", &[], &words);
        } else {
            assert_passes(&script.history());
        }
    }
}

#[test]
fn automatic_compaction_must_keep_the_configured_number_of_revisions() {
    for (count, is_early) in [(1, false), (2, true)] {
        let mut script = script(Some(RecordedCompactionRetention::Revisions(count)));
        write_two(&mut script);
        script.compact(2, "ok");
        if is_early {
            assert_violates(
                &script.history(),
                "P17",
                &[],
                &["the retention is 2 revisions"],
            );
        } else {
            assert_passes(&script.history());
        }
    }
}

#[test]
fn automatic_compaction_is_a_violation_when_no_retention_is_configured() {
    let mut script = script(None);
    write_two(&mut script);
    script.wait_ms(10_000);
    script.compact(2, "ok");
    assert_violates(
        &script.history(),
        "P17",
        &[],
        &["automatic compaction is disabled"],
    );
}

#[test]
fn revisions_older_than_the_retention_must_be_compacted_in_time() {
    // The limit is 1 s of retention, 1 s of compaction interval, 300 ms of sampling and 4 s of slack.
    for (retention, ms, due) in [
        (RecordedCompactionRetention::TimeMs(1_000), 6_300, 2),
        // With a retention of two revisions, no compaction is due before revision 3 is written.
        (RecordedCompactionRetention::Revisions(2), 304_000, 1),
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
                script.push(HistoryEventKind::Fault { what });
            }
            let begun = match retention {
                RecordedCompactionRetention::TimeMs(_) => first,
                RecordedCompactionRetention::Revisions(_) => second,
            };
            let waited_ms = if begun == first { 1_000 } else { 0 };
            script.wait_ms(after_ms - waited_ms);
            script.push(HistoryEventKind::Healed);
            if is_late {
                let words = [format!("up to revision {due}")];
                let words = words.each_ref().map(String::as_str);
                assert_violates(&script.history(), "P17", &[begun], &words);
            } else {
                assert_passes(&script.history());
            }
        }
    }
}

#[test]
fn automatic_compaction_is_not_required_after_a_manual_compaction() {
    let mut script = script(Some(RecordedCompactionRetention::TimeMs(1_000)));
    write_two(&mut script);
    script.execute("a", 1, None, Op::Compact { revision: 3 });
    script.compact(3, COMPACTED);
    script.wait_ms(100_000);
    assert_passes(&script.history());
}

#[test]
fn automatic_compaction_must_have_the_result_that_the_model_expects() {
    let after = |decision: &str| {
        let mut script = script(Some(RecordedCompactionRetention::TimeMs(1)));
        write_two(&mut script);
        script.wait_ms(1_000);
        script.compact(2, "ok");
        script.compact(3, decision);
        script.history()
    };
    assert_passes(&after("ok"));
    assert_violates(&after(COMPACTED), "P1", &[], &["should have been accepted"]);
    assert_undecided(&after("corrupt cluster"), "which the model does not know");

    // A read at an automatically compacted revision is rejected.
    let mut script = script(Some(RecordedCompactionRetention::TimeMs(1)));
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
        options: None,
    };
    script.read_at("a", 2, None, old, index);
    assert_passes(&script.history());
}

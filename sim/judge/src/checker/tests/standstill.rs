//! Tests of members that stall although all faults are healed (P17).

use super::script::*;
use super::{breaks, passes};
use crate::record::{Op, What};

/// Returns a healed cluster in which n3 applies nothing for `ms` milliseconds. The closure runs at the start of that
/// time.
fn behind(ms: u64, happens: impl Fn(&mut Script)) -> Script {
    let mut script = Script::new();
    script.push(What::Healed);
    script.lagging.insert(3);
    happens(&mut script);
    script.done("a", 1, None, put("x", "1"));
    script.wait_ms(ms);
    script.done("a", 2, None, put("x", "2"));
    script
}

fn fault(what: &str) -> impl Fn(&mut Script) {
    move |script| script.push(What::Fault { what: what.into() })
}

#[test]
fn who_is_up_goes_on_with_the_others() {
    let words = ["n3 stands still", "index 1 ", "come to 3"];
    breaks(&behind(7_000, |_| {}).history(), "P17", &[], &words);
    breaks(
        &behind(7_000, fault("kill n1")).history(),
        "P17",
        &[],
        &words,
    );
    passes(&behind(6_000, |_| {}).history());
    let mut late = behind(7_000, |_| {});
    late.catch_up(3);
    passes(&late.history());
}

#[test]
fn who_has_gone_need_not_go_on() {
    for end in [
        "kill n3",
        "n3 stopped for its disk: it is full",
        "n3 has left the cluster",
        "n3 is lost, its store has rotted: a row",
    ] {
        passes(&behind(9_000, fault(end)).history());
    }
    let removed = behind(9_000, |script| {
        script.done("a", 1, None, Op::MemberRemove { old: 3 });
    });
    passes(&removed.history());
}

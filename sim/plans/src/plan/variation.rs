//! Variations of a run. A variation changes the random numbers after some event, or delays chosen messages.
//!
//! A variation is written after the seed. `7/120:3` equals the run of seed 7 for the first 120 events, and then
//! continues with alternative random sequence number 3. `7+4+17` is the run of seed 7 with delays at the delay points 4
//! and 17. A delay point is one opportunity for a delay, such as the sending of a raft message. In `7+4@9n2`, member 2
//! also loses power at delay point 9. `7%3` preempts a call at the third read of shared state. `7=skCRcAar` holds the two
//! steps of `[race]` to that order.

use super::hold::Hold;
use super::order::RaceOrder;
use serde::{Deserialize, Serialize};
use std::fmt::{self, Display, Formatter};
use std::str::FromStr;

/// Maximum value of [`RngReseedPoint::key`], the number that selects a new random sequence in the middle of a run. The
/// simulator reaches that sequence by discarding `key` random numbers, so a larger key would be slow.
const BRANCH_KEY_MAX: u64 = 1_000_000;

/// A point in a simulated run at which the random number generators switch to a different sequence. Up to this point,
/// the run is identical to the original run of its seed. After it, the two runs can differ.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct RngReseedPoint {
    /// Number of history events after which the random numbers change. These events are the same as in the original
    /// run.
    pub event: usize,
    /// Number that selects the random sequence with which the run continues, starting at 1. Each number gives a
    /// different sequence.
    pub key: u64,
}

/// A power cut of one member at a delay point, followed by its restart.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub struct ScheduledCrash {
    /// Number of the delay point.
    pub point: u64,
    /// Number of the member.
    pub member: u64,
}

impl ScheduledCrash {
    /// Returns the crash of `member` at `point`.
    pub fn new(point: u64, member: u64) -> ScheduledCrash {
        ScheduledCrash { point, member }
    }
}

/// Changes that make a simulated run differ from the normal run of its seed. The kinds are:
///
/// - a switch to other random numbers in the middle of the run;
/// - a delay of one chosen raft message or server step;
/// - a crash of one member at such a message or step;
/// - a preemption of one call;
/// - an order of the events of two racing steps.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
#[non_exhaustive]
pub struct RunVariation {
    /// The points at which the run switches to different random numbers, earliest first.
    pub branches: Vec<RngReseedPoint>,
    /// The numbers of the delay points at which the simulator injects a delay, in ascending order.
    ///
    /// A delay point is one opportunity for a delay: a raft message is sent, or a member reaches a named place in the
    /// server's code. A run numbers these points from 1 as they occur. [`DelayExplorationSettings`] can restrict the
    /// numbering to a part of the run.
    pub delays: Vec<u64>,
    /// The crash that the simulator injects.
    pub crash: Option<ScheduledCrash>,
    /// Number of the read of shared state at which a call is preempted. A run numbers these reads like delay points, but
    /// separately, unless the plan lists their window.
    pub preemption: Option<u64>,
    /// The order to which the two steps of `[race]` are held.
    pub order: Option<RaceOrder>,
}

impl RunVariation {
    /// Whether this variation changes nothing, so that the run is the normal run of its seed.
    pub fn is_empty(&self) -> bool {
        self.branches.is_empty() && !self.has_schedule()
    }

    /// Whether this variation has delays, a crash, a preemption or an order.
    pub fn has_schedule(&self) -> bool {
        !self.delays.is_empty()
            || self.crash.is_some()
            || self.preemption.is_some()
            || self.order.is_some()
    }

    /// Returns a copy of `self` that also makes the run switch to different random numbers after `event` events. `key`
    /// selects the new random sequence.
    ///
    /// The copy keeps the existing switches before `event`, and drops all others.
    #[must_use]
    pub fn branched(&self, event: usize, key: u64) -> RunVariation {
        let mut variation = self.clone();
        variation.branches.retain(|branch| branch.event < event);
        variation.branches.push(RngReseedPoint { event, key });
        variation
    }
}

impl Display for RunVariation {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        for RngReseedPoint { event, key } in &self.branches {
            write!(f, "/{event}:{key}")?;
        }
        self.delays
            .iter()
            .try_for_each(|point| write!(f, "+{point}"))?;
        self.crash
            .iter()
            .try_for_each(|ScheduledCrash { point, member }| write!(f, "@{point}n{member}"))?;
        (self.preemption.iter()).try_for_each(|point| write!(f, "%{point}"))?;
        self.order
            .iter()
            .try_for_each(|order| write!(f, "={order}"))
    }
}

impl FromStr for RunVariation {
    type Err = String;

    fn from_str(text: &str) -> Result<RunVariation, String> {
        let (text, order) = split_suffix(text, '=', str::parse)?;
        let (text, preemption) = split_suffix(text, '%', parse_preemption)?;
        let (text, crash) = split_suffix(text, '@', parse_crash)?;
        let mut parts = text.split('+');
        let mut branches = parts.next().unwrap_or_default().split('/');
        if branches.next() != Some("") {
            return Err(format!(
                "invalid seed suffix \"{text}\": expected /EVENT:K (switch to random sequence K after event number \
                 EVENT) or +POINT (delay the message or server step with the number POINT)"
            ));
        }
        let branches = branches.map(parse_branch).collect::<Result<Vec<_>, _>>()?;
        let point = |text: &str| {
            if text.contains('/') {
                return Err("write the branches before the delays, as in 1/62:3+7".to_owned());
            }
            let point = text.parse().ok().filter(|point| *point > 0);
            point.ok_or_else(|| {
                format!(
                    "expected the number of the message or server step to delay (1 or more) after +, not \"{text}\""
                )
            })
        };
        let delays = parts.map(point).collect::<Result<Vec<u64>, _>>()?;
        if !branches.is_sorted_by(|a, b| a.event < b.event) || !delays.is_sorted_by(|a, b| a < b) {
            return Err(format!(
                "invalid seed suffix \"{text}\": the event numbers (after /) and the delay numbers (after +) must \
                 each be in ascending order"
            ));
        }
        Ok(RunVariation {
            branches,
            delays,
            crash,
            preemption,
            order,
        })
    }
}

/// Returns the text before `sign`, and the parsed text after it, if there is that sign.
fn split_suffix<T>(
    text: &str,
    sign: char,
    parse: impl Fn(&str) -> Result<T, String>,
) -> Result<(&str, Option<T>), String> {
    match text.split_once(sign) {
        Some((text, suffix)) => Ok((text, Some(parse(suffix)?))),
        None => Ok((text, None)),
    }
}

fn parse_preemption(text: &str) -> Result<u64, String> {
    let point = text.parse().ok().filter(|point| *point > 0);
    point.ok_or_else(|| {
        format!("expected the number of a point of preemption (1 or more) after %, not \"{text}\"")
    })
}

fn parse_crash(text: &str) -> Result<ScheduledCrash, String> {
    let number = |text: &str| text.parse().ok().filter(|number| *number > 0);
    let crash = text
        .split_once('n')
        .and_then(|(point, member)| Some(ScheduledCrash::new(number(point)?, number(member)?)));
    crash.ok_or_else(|| {
        format!("expected a delay point and a member at the end, as in 1+7@12n2, not \"@{text}\"")
    })
}

fn parse_branch(text: &str) -> Result<RngReseedPoint, String> {
    let branch = text.split_once(':').and_then(|(event, key)| {
        let (event, key) = (event.parse().ok()?, key.parse().ok()?);
        (1..=BRANCH_KEY_MAX)
            .contains(&key)
            .then_some(RngReseedPoint { event, key })
    });
    branch.ok_or_else(|| {
        format!(
            "expected EVENT:K after /, not \"{text}\": an event number and a random sequence number K from 1 to \
             {BRANCH_KEY_MAX}, such as 120:3"
        )
    })
}

impl TryFrom<String> for RunVariation {
    type Error = String;

    fn try_from(text: String) -> Result<RunVariation, String> {
        text.parse()
    }
}

impl From<RunVariation> for String {
    fn from(variation: RunVariation) -> String {
        variation.to_string()
    }
}

/// The section `[race]`. The `explore` command tries every order of the steps `from` and `until`, and delays in the part of
/// the run between them. By default, it tries only delays, for as long as the clients run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
#[non_exhaustive]
pub struct DelayExplorationSettings {
    /// Label of the plan step at which the `explore` command starts to try delays. Delays are possible once this step
    /// has been sent.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub from: Option<String>,
    /// Label of the plan step at which the `explore` command stops trying delays. Delays are possible until this step
    /// has returned.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub until: Option<String>,
    /// Length of each delay that the `explore` command injects, in milliseconds.
    pub delay_ms: u64,
    /// Holds that apply in every run. An order replaces those of its two steps.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub holds: Vec<Hold>,
}

impl DelayExplorationSettings {
    /// Whether all settings have their default values.
    pub fn is_default(&self) -> bool {
        *self == DelayExplorationSettings::default()
    }
}

impl Default for DelayExplorationSettings {
    fn default() -> DelayExplorationSettings {
        DelayExplorationSettings {
            from: None,
            until: None,
            // Longer than a password comparison and a heartbeat interval, but too short to cause an election.
            delay_ms: 250,
            holds: Vec::new(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn seed_suffix_round_trips_through_text() {
        for text in [
            "",
            "/0:1",
            "/120:3/200:1",
            "+4+17",
            "/9:2+1",
            "@3n1",
            "/9:2+1@3n2",
            "%4",
            "=skCRcAar",
            "/9:2+1@3n2%4=CRskAr",
        ] {
            assert_eq!(text.parse::<RunVariation>().unwrap().to_string(), text);
        }
    }

    #[test]
    fn error_for_a_malformed_seed_suffix_describes_the_valid_syntax() {
        for (text, expected) in [
            ("120:3", "expected /EVENT:K (switch to random sequence K"),
            ("/120", "expected EVENT:K"),
            ("/120:0", "K from 1"),
            ("/1:99999999999", "K from 1"),
            ("+0", "to delay (1 or more)"),
            ("@3n1+4", "a member at the end"),
            ("@3n0", "a member at the end"),
            ("+3+3", "ascending order"),
            ("%0", "point of preemption"),
            ("=", "expected an order"),
            ("=sks", "at most once"),
            ("=skx", "letters skcarKCAR"),
            ("/5:1/4:1", "ascending order"),
        ] {
            let error = text.parse::<RunVariation>().unwrap_err();
            assert!(error.contains(expected), "{text}: {error}");
        }
    }

    #[test]
    fn adding_an_rng_reseed_point_removes_later_reseed_points() {
        let variation: RunVariation = "/10:1/20:2+3".parse().unwrap();
        assert_eq!(variation.branched(15, 7).to_string(), "/10:1/15:7+3");
    }
}

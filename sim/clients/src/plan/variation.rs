//! Variations of a run: continuing it with other randomness after some event, and delaying chosen messages.
//!
//! A variation is written after the seed. `7/120:3` is the run of seed 7 up to its 120th event, continued in the third
//! other way. `7+4+17` is the run of seed 7 with delays at delay points 4 and 17 of its race.

use serde::{Deserialize, Serialize};
use std::fmt::{self, Display, Formatter};
use std::str::FromStr;

/// Largest key of a [`Branch`]. A branch costs one random number for each unit of its key.
const BRANCH_KEY_MAX: u64 = 1_000_000;

/// The point at which a run continues with other randomness.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Branch {
    /// Number of events that the branch shares with the original run.
    pub event: usize,
    /// Number that selects one of the continuations, from 1.
    pub key: u64,
}

/// The differences between a run and the plain run of its seed.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
#[non_exhaustive]
pub struct Variation {
    /// Branches, in ascending order of their events.
    pub branches: Vec<Branch>,
    /// Numbers of the delay points at which the run is delayed, in ascending order and counted from 1. Each raft
    /// message and each passage of a delay window inside the plan's [`Race`] is a delay point.
    pub delays: Vec<u64>,
}

impl Variation {
    /// Whether the run is the plain run of its seed.
    pub fn is_empty(&self) -> bool {
        self.branches.is_empty() && self.delays.is_empty()
    }

    /// Returns this variation up to `event`, continued with the randomness that `key` selects.
    #[must_use]
    pub fn branched(&self, event: usize, key: u64) -> Variation {
        let mut variation = self.clone();
        variation.branches.retain(|branch| branch.event < event);
        variation.branches.push(Branch { event, key });
        variation
    }
}

impl Display for Variation {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        for Branch { event, key } in &self.branches {
            write!(f, "/{event}:{key}")?;
        }
        self.delays
            .iter()
            .try_for_each(|point| write!(f, "+{point}"))
    }
}

impl FromStr for Variation {
    type Err = String;

    fn from_str(text: &str) -> Result<Variation, String> {
        let mut parts = text.split('+');
        let mut branches = parts.next().unwrap_or_default().split('/');
        if branches.next() != Some("") {
            return Err(format!("expected /EVENT:K or +POINT, not \"{text}\""));
        }
        let branches = branches.map(parse_branch).collect::<Result<Vec<_>, _>>()?;
        let point = |text: &str| {
            let point = text.parse().ok().filter(|point| *point > 0);
            point.ok_or_else(|| format!("expected a delay point from 1 after +, not \"{text}\""))
        };
        let delays = parts.map(point).collect::<Result<Vec<u64>, _>>()?;
        if !branches.is_sorted_by(|a, b| a.event < b.event) || !delays.is_sorted_by(|a, b| a < b) {
            return Err(format!(
                "the events and delay points in \"{text}\" must be in ascending order"
            ));
        }
        Ok(Variation { branches, delays })
    }
}

fn parse_branch(text: &str) -> Result<Branch, String> {
    let branch = text.split_once(':').and_then(|(event, key)| {
        let (event, key) = (event.parse().ok()?, key.parse().ok()?);
        (1..=BRANCH_KEY_MAX)
            .contains(&key)
            .then_some(Branch { event, key })
    });
    branch.ok_or_else(|| {
        format!("expected EVENT:K after /, with K from 1 to {BRANCH_KEY_MAX}, not \"{text}\"")
    })
}

impl TryFrom<String> for Variation {
    type Error = String;

    fn try_from(text: String) -> Result<Variation, String> {
        text.parse()
    }
}

impl From<Variation> for String {
    fn from(variation: Variation) -> String {
        variation.to_string()
    }
}

/// The part of a run in which `explore` tries delays. By default, it lasts for as long as the clients run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
#[non_exhaustive]
pub struct Race {
    /// Label of the step that starts the race when it is sent.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub from: Option<String>,
    /// Label of the step that ends the race when it returns.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub until: Option<String>,
    /// Length of each delay, in milliseconds.
    pub delay_ms: u64,
}

impl Race {
    /// Whether all settings have their default values.
    pub fn is_default(&self) -> bool {
        *self == Race::default()
    }
}

impl Default for Race {
    fn default() -> Race {
        Race {
            from: None,
            until: None,
            // Longer than a password comparison and a heartbeat interval, but too short to cause an election.
            delay_ms: 250,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn variations_round_trip_through_text() {
        for text in ["", "/0:1", "/120:3/200:1", "+4+17", "/9:2+1"] {
            assert_eq!(text.parse::<Variation>().unwrap().to_string(), text);
        }
    }

    #[test]
    fn malformed_variations_are_rejected_with_the_expected_form() {
        for (text, expected) in [
            ("120:3", "expected /EVENT:K or +POINT"),
            ("/120", "expected EVENT:K"),
            ("/120:0", "K from 1"),
            ("/1:99999999999", "K from 1"),
            ("+0", "a delay point from 1"),
            ("+3+3", "ascending order"),
            ("/5:1/4:1", "ascending order"),
        ] {
            let error = text.parse::<Variation>().unwrap_err();
            assert!(error.contains(expected), "{text}: {error}");
        }
    }

    #[test]
    fn branch_replaces_later_branches() {
        let variation: Variation = "/10:1/20:2+3".parse().unwrap();
        assert_eq!(variation.branched(15, 7).to_string(), "/10:1/15:7+3");
    }
}

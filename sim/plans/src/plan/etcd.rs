//! The parts of a plan that only etcd in the simulator has: stalls inside a member, and etcd's own limits.

use super::RandomRange;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// Separates a function from its caller in the name of a site.
const CALLED_BY: &str = " < ";

/// A limit of etcd that a plan can set in its section `[etcd]`, in snake case: `watch_batch = 10`. No value may exceed
/// 100,000. An `--etcd-flag` overrides the plan.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum EtcdLimit {
    /// Number of changes after which etcd commits its database (`--backend-batch-limit`).
    BackendBatch,
    /// Time after which etcd commits its database, in milliseconds (`--backend-batch-interval`).
    BackendBatchMs,
    /// Number of revisions in one step of a compaction (`--compaction-batch-limit`).
    CompactionBatch,
    /// Number of responses that wait for one watch stream before its watches count as slow. The default is 128.
    WatchBuffer,
    /// Number of revisions in one response to a watch that is catching up. The default is 1,000.
    WatchBatch,
    /// Time between two progress notifications of an idle watch, in milliseconds, at least 100
    /// (`--watch-progress-notify-interval`). A watch asks for them with the option `progress`.
    ProgressNotifyMs,
    /// Size of the largest request, in bytes, at least 1,024 (`--max-request-bytes`). Watch responses are split into
    /// fragments of 512 KiB more. In a plan, only watches with `prev_kv` ask for fragments.
    RequestBytes,
    /// Size of the database from which etcd rejects new data, in KiB (`--quota-backend-bytes`). A plan that exceeds it
    /// must delete keys, compact and defragment every member before it ends, or the run is `undecided`.
    QuotaKib,
    /// Time between two checkpoints of a lease's remaining time, in milliseconds. Without it, etcd makes none.
    /// It also enables their persistence if the release has that.
    LeaseCheckpointMs,
}

/// Makes goroutines of etcd sleep at some sites. A *site* is a call of a lock or a sync, and is named by its function
/// and line and by those of two callers. A *pass* is one execution of a site by one member.
///
/// No stall begins before the plan's `setup` has ended, or after half of `limit_ms`. Start-up code therefore stalls
/// only in a member that starts later or restarts. To list a plan's sites, give it a `[[stall]]` with only `ms = 1`,
/// which stalls once at every site, and search the run's history for `stalls`.
///
/// Each lock in a function is a separate site, and so is the same lock reached through other callers. One `[[stall]]`
/// can therefore crash a member more than once.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct Stall {
    /// The member that stalls. By default, all do.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub member: Option<u64>,
    /// A package, type, function or line in the name of the site, perhaps followed by ` < ` and its callers. By default,
    /// all sites match. It may match any of the three functions, as `mvcc.(*store)` does.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub site: String,
    /// Fraction of the matching sites that the seed selects. The default is 1.
    #[serde(default = "super::always", skip_serializing_if = "super::is_always")]
    pub share: f64,
    /// Label of a step. Passes count once it has been sent.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub from: Option<String>,
    /// Label of a step. Passes count until it has returned.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub until: Option<String>,
    /// Label of a step. Passes count until it has been sent.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub until_start: Option<String>,
    /// Number of passes of each site before the first that stalls. The default is 0.
    #[serde(default, skip_serializing_if = "super::is_zero")]
    pub skip: u64,
    /// Number of consecutive passes of each site that stall. The default is 1.
    #[serde(
        default = "super::fault::one",
        skip_serializing_if = "super::fault::is_one"
    )]
    pub times: u64,
    /// Length of each stall, in milliseconds: at most 10,000, and at most a quarter of `limit_ms`.
    pub ms: RandomRange,
    /// Whether the member is killed at the end of the stall, and restarted 10 ms later.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub crash: bool,
}

impl Stall {
    /// Returns a stall of the first pass of every site.
    pub fn new(ms: RandomRange) -> Stall {
        Stall {
            member: None,
            site: String::new(),
            share: 1.0,
            from: None,
            until: None,
            until_start: None,
            skip: 0,
            times: 1,
            ms,
            crash: false,
        }
    }

    /// Whether the fields `member` and `site` match.
    pub fn covers(&self, member: u64, site: &str) -> bool {
        let frames: Vec<&str> = site.split(CALLED_BY).collect();
        let wanted: Vec<&str> = self.site.split(CALLED_BY.trim()).map(str::trim).collect();
        let matches = |(frame, wanted): (&&str, &&str)| {
            let rest = frame.strip_prefix(wanted);
            wanted.is_empty() || rest.is_some_and(|it| it.is_empty() || it.starts_with(['.', ':']))
        };
        let mut parts = frames.windows(wanted.len());
        self.member.is_none_or(|only| only == member)
            && parts.any(|part| part.iter().zip(&wanted).all(matches))
    }

    /// Removes the lines from the site, so that it also matches in other releases.
    pub(crate) fn remove_lines(&mut self) {
        self.site = without_lines(&self.site);
    }

    /// Changes the lines in the site from those of one build of etcd to those of another. `own` and `other` are the
    /// sites that the builds pass in the same plan.
    ///
    /// A patch moves lines, but rarely changes the order of a function's sites. If their number differs and the lines
    /// match none, all of them stall.
    pub fn translate_lines(&mut self, own: &[String], other: &[String]) {
        let functions = without_lines(&self.site);
        let [own_sites, other_sites] = [own, other].map(|sites| {
            let sites = sites.iter().filter(|site| without_lines(site) == functions);
            BTreeMap::from_iter(sites.map(|site| (lines(site), site)))
        });
        let mut pairs = own_sites.values().zip(other_sites.values());
        let member = self.member.unwrap_or_default();
        match pairs.find(|(own, _)| ***own == self.site) {
            Some((_, site)) if own_sites.len() == other_sites.len() => self.site.clone_from(site),
            _ if other.iter().any(|site| self.covers(member, site)) => {}
            _ => self.site = functions,
        }
    }
}

fn without_lines(site: &str) -> String {
    let frames = site.split(CALLED_BY.trim());
    let functions = frames.filter_map(|frame| frame.trim().split(':').next());
    functions.collect::<Vec<_>>().join(CALLED_BY)
}

fn lines(site: &str) -> Vec<u64> {
    let line = |frame: &str| frame.split_once(':')?.1.parse().ok();
    site.split(CALLED_BY).filter_map(line).collect()
}

/// A stall that happened in a run.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct InjectedStall {
    /// Position of the [`Stall`] in the plan.
    pub section: usize,
    /// Number of the member.
    pub member: u64,
    /// Complete name of the site.
    pub site: String,
    /// Number of earlier passes that the section had counted.
    pub pass: u64,
}

impl InjectedStall {
    /// Creates a stall from its fields.
    pub fn new(section: usize, member: u64, site: &str, pass: u64) -> InjectedStall {
        InjectedStall {
            section,
            member,
            site: site.to_owned(),
            pass,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_are_translated_by_the_order_of_their_sites() {
        let own = ["f:98 < g:5", "f:99 < g:5", "h:1", "i:1", "i:2"].map(String::from);
        let other = ["f:100 < g:5", "f:99 < g:5", "h:2", "h:3", "i:2"].map(String::from);
        for (site, expected) in [
            ("f:98 < g:5", "f:99 < g:5"),
            ("f:99 < g:5", "f:100 < g:5"),
            ("h:1", "h"),
            ("i:2", "i:2"),
            ("g:5", "g:5"),
            ("f:98<g", "f < g"),
            ("", ""),
        ] {
            let mut stall = Stall::new(RandomRange::default());
            stall.site = site.to_owned();
            stall.translate_lines(&own, &other);
            assert_eq!(stall.site, expected, "{site}");
        }
    }

    #[test]
    fn site_matches_whole_names_of_consecutive_frames() {
        let site = "mvcc.(*store).Write:78 < mvcc.(*watchableStore).Write:55 < txn.Put:40";
        for (wanted, expected) in [
            ("", true),
            (site, true),
            ("mvcc", true),
            ("txn.Put", true),
            ("mvcc.(*store)<mvcc", true),
            ("mvcc.(*store).Write:7", false),
            ("mvcc.(*store).Write < txn.Put", false),
            ("tx", false),
        ] {
            let stall = Stall {
                site: wanted.to_owned(),
                member: Some(2),
                ..Stall::new(RandomRange::default())
            };
            assert_eq!(stall.covers(2, site), expected, "{wanted}");
            assert!(!stall.covers(1, site));
        }
    }
}

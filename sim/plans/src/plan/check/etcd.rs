//! Validates the sections `[[stall]]` and `[etcd]` of a plan.

use super::value::{CheckResult, invalid, rate, span};
use crate::plan::{EtcdLimit, Plan};

/// Longest stall, in milliseconds. A run waits for the end of its stalls, within the plan's time limit.
const STALL_MS_MAX: u64 = 10_000;

const LIMIT_MAX: u64 = 100_000;

impl Plan {
    pub(super) fn check_etcd(&self) -> CheckResult {
        for (limit, value) in &self.etcd {
            let least = match limit {
                // A member retries its own first request without a pause if that is too large.
                EtcdLimit::RequestBytes => 1_024,
                // etcd would silently use its minimum.
                EtcdLimit::ProgressNotifyMs => 100,
                _ => 1,
            };
            if !(least..=LIMIT_MAX).contains(value) {
                let name = serde_json::json!(limit);
                let field = format!("etcd.{}", name.as_str().unwrap_or_default());
                return invalid(
                    field,
                    format!("must be {least} to {LIMIT_MAX}, not {value}"),
                );
            }
        }
        for (number, stall) in (1..).zip(&self.stalls) {
            let field = |name: &str| format!("stall {number}, {name}");
            if let Some(member) = stall.member {
                self.check_member(&field("member"), member)?;
            }
            rate(&field("share"), stall.share, 1.0)?;
            span(&field("ms"), stall.ms)?;
            if stall.ms.high > STALL_MS_MAX || stall.ms.low == 0 && !stall.crash {
                let problem = format!("must be 1 to {STALL_MS_MAX}, or from 0 with `crash`");
                return invalid(field("ms"), problem);
            }
            if stall.ms.high > self.limit_ms / 4 {
                return invalid(field("ms"), "must be at most a quarter of `limit_ms`");
            }
            if stall.times == 0 {
                return invalid(field("times"), "must be at least 1");
            }
            self.check_client_label(&field("from"), stall.from.as_ref())?;
            self.check_client_label(&field("until"), stall.until.as_ref())?;
            self.check_client_label(&field("until_start"), stall.until_start.as_ref())?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::plan::{read, text};

    #[test]
    fn error_names_the_field_of_a_stall_or_limit() {
        for (part, field) in [
            ("stall = [{ ms = 0 }]", "stall 1, ms"),
            (
                "stall = [{ ms = 0, crash = true }, { ms = 10001 }]",
                "stall 2, ms",
            ),
            ("limit_ms = 9000\nstall = [{ ms = 3000 }]", "stall 1, ms"),
            ("stall = [{ ms = 1, member = 4 }]", "stall 1, member"),
            ("stall = [{ ms = 1, share = 1.5 }]", "stall 1, share"),
            ("stall = [{ ms = 1, times = 0 }]", "stall 1, times"),
            ("stall = [{ ms = 1, until = 'x' }]", "stall 1, until"),
            (
                "stall = [{ ms = 1, until_start = 'x' }]",
                "stall 1, until_start",
            ),
            ("etcd = { watch_buffer = 0 }", "etcd.watch_buffer"),
            ("etcd = { request_bytes = 40 }", "etcd.request_bytes"),
        ] {
            let plan: Plan = toml::from_str(&format!("version = 1\nname = 'a'\n{part}")).unwrap();
            assert_eq!(plan.check().unwrap_err().field, field);
        }
    }

    #[test]
    fn plans_for_bugs_of_etcd_are_valid_and_round_trip() {
        let directory = concat!(env!("CARGO_MANIFEST_DIR"), "/scenarios/etcd");
        for file in std::fs::read_dir(directory).unwrap() {
            let plan = read(&file.unwrap().path()).unwrap();
            assert_eq!(toml::from_str::<Plan>(&text(&plan)).unwrap(), plan);
        }
    }
}

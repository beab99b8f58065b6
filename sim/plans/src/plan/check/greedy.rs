//! Validation of the section `[greedy]`.

use super::value::{CheckResult, invalid, time};
use crate::plan::{GreedyKind, GreedyToken, Plan};

const CLIENTS_MAX: usize = 16;
const CONNECTIONS_MAX: u64 = 64;

/// Maximum number of requests on one connection.
const COUNT_MAX: u64 = 12_000;

impl Plan {
    pub(super) fn check_greedy(&self) -> CheckResult {
        let Some(greedy) = &self.greedy else {
            return Ok(());
        };
        if self.mirror.is_some() {
            return invalid("mirror", "cannot be used in a plan with [greedy]");
        }
        self.check_only_section("[greedy]")?;
        time("greedy.duration_ms", greedy.duration_ms)?;
        if greedy.clients.len() > CLIENTS_MAX {
            return invalid("greedy", format!("can have at most {CLIENTS_MAX} clients"));
        }
        let clients = greedy.clients.iter();
        if clients
            .filter(|it| it.kind == GreedyKind::SharedWatches)
            .count()
            > 1
        {
            return invalid("greedy", "can have only one client with shared watches");
        }
        for (number, client) in (1..).zip(&greedy.clients) {
            let is_supported = match client.kind {
                _ if greedy.alone && client.token != GreedyToken::Valid => false,
                GreedyKind::Renewals
                | GreedyKind::Puts
                | GreedyKind::LargePuts
                | GreedyKind::Logins => true,
                GreedyKind::LargeTxns | GreedyKind::Streams | GreedyKind::SharedWatches => {
                    greedy.alone
                }
                _ => !greedy.alone,
            };
            if !is_supported {
                let problem = format!(
                    "cannot have this kind and token with alone = {}",
                    greedy.alone
                );
                return invalid(format!("greedy, client {number}"), problem);
            }
            for (name, value, min, max) in [
                ("member", client.member, 1, self.cluster.members),
                ("at_ms", client.at_ms, 0, greedy.duration_ms),
                ("connections", client.connections, 1, CONNECTIONS_MAX),
                ("count", client.count, 1, COUNT_MAX),
            ] {
                if !(min..=max).contains(&value) {
                    let field = format!("greedy, client {number}, {name}");
                    return invalid(field, format!("must be {min} to {max}"));
                }
            }
        }
        Ok(())
    }
}

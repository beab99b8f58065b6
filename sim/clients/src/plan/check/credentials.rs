//! Validates a plan's JWT settings and client certificates.

use super::value::{CheckResult, invalid};
use crate::plan::jwt::METHODS;
use crate::plan::{Plan, PlanStep};
use gatehouse_judge::record::Op;

/// Maximum JWT lifetime that a plan may set, in seconds. The value is ten days. That is more than the largest error
/// that a plan can give a member's clock.
const TTL_S_MAX: u64 = 864_000;

/// The common names (CNs) for which the simulator has client certificates.
const CERTIFICATES: [&str; 4] = ["root", "alice", "bob", "nobody"];

impl Plan {
    pub(super) fn check_jwt_config(&self) -> CheckResult {
        let Some(signed) = &self.cluster.signed_tokens else {
            return Ok(());
        };
        let field = |name: &str| format!("cluster.signed_tokens.{name}");
        if !METHODS.contains(&signed.method.as_str()) {
            let known = METHODS.join(", ");
            let problem = format!(
                "unknown method \"{}\"; expected one of {known}",
                signed.method
            );
            return invalid(field("method"), problem);
        }
        if !(1..=TTL_S_MAX).contains(&signed.ttl_s) {
            let problem = format!("must be 1 to {TTL_S_MAX}, not {}", signed.ttl_s);
            return invalid(field("ttl_s"), problem);
        }
        if signed.is_symmetric() && !signed.verify_only.is_empty() {
            let problem = format!(
                "cannot be used with {}, whose verification key can also sign",
                signed.method
            );
            return invalid(field("verify_only"), problem);
        }
        let mut members = signed.verify_only.iter();
        members.try_for_each(|member| self.check_member(&field("verify_only"), *member))
    }

    /// Checks the `certificate` field of each client. The field must be one of the few common names (CNs) for which the
    /// simulator has a certificate.
    pub(super) fn check_certificates(&self) -> CheckResult {
        for client in &self.clients {
            let Some(name) = &client.certificate else {
                continue;
            };
            let field = format!("client \"{}\", certificate", client.name);
            if !self.cluster.tls {
                return invalid(field, "requires cluster.tls = true");
            }
            if client.steps.iter().any(|step| step.op.place().is_some()) {
                return invalid(
                    field,
                    "a client with a certificate cannot use locks or elections",
                );
            }
            if !CERTIFICATES.contains(&name.as_str()) {
                let known = CERTIFICATES.join(", ");
                return invalid(
                    field,
                    format!("there is no certificate for \"{name}\"; expected one of {known}"),
                );
            }
        }
        Ok(())
    }

    /// Validates a step's `issue` field, which makes the client sign a JWT itself. The step must be an `auth-status`
    /// call, and the cluster must use JWTs.
    pub(super) fn check_external_jwt(&self, field: &str, step: &PlanStep) -> CheckResult {
        let Some(issue) = &step.when.issue else {
            return Ok(());
        };
        let field = format!("{field}, issue");
        if step.op != (Op::AuthStatus {}) {
            return invalid(
                field,
                "only allowed on an auth-status step, because the JWT needs the auth revision from its response",
            );
        }
        if self.cluster.signed_tokens.is_none() {
            return invalid(field, "requires cluster.signed_tokens");
        }
        if issue.ttl_s > TTL_S_MAX {
            let problem = format!("ttl_s must be at most {TTL_S_MAX}, not {}", issue.ttl_s);
            return invalid(field, problem);
        }
        Ok(())
    }
}

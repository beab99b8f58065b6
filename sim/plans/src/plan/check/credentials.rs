//! Validates a plan's JWT settings, and the users and certificates of its clients.

use super::value::{CheckResult, invalid, span};
use crate::plan::jwt::METHODS;
use crate::plan::{JwtKeyRotationSchedule, KEY_ROTATIONS_MAX, Plan, PlanStep, ProviderTokenFlaw};
use gatehouse_judge::record::Op;

/// Maximum JWT lifetime that a plan may set, in seconds. The value is ten days, which exceeds the largest clock skew
/// that a plan can cause.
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
        if let Some(files) = &signed.key_files {
            if !["EdDSA", "ES512"].contains(&signed.method.as_str()) {
                return invalid(
                    field("key_files"),
                    "requires method = \"EdDSA\" or \"ES512\"",
                );
            }
            check_key_files(&field("key_files"), files)?;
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

    pub(super) fn check_users_of_clients(&self) -> CheckResult {
        let has_auth = self.setup.iter().any(|step| step.op == Op::AuthEnable {});
        for client in &self.clients {
            let problem = match &client.user {
                Some(user) if self.login_of(user).is_none() => {
                    format!("neither `users` nor `setup` has the user \"{user}\"")
                }
                Some(_) if !has_auth => {
                    "the set-up does not enable authentication; use a `login` step".to_owned()
                }
                _ => continue,
            };
            return invalid(format!("client \"{}\", user", client.name), problem);
        }
        Ok(())
    }

    /// Validates the fields with which a step makes a token on the client side: `issue` and `forge_token`.
    pub(super) fn check_client_made_token(&self, field: &str, step: &PlanStep) -> CheckResult {
        self.check_external_jwt(field, step)?;
        self.check_token_forgery(field, step)
    }

    /// Validates a step's `forge_token` field. The step must be a login, and the cluster must use simple tokens.
    fn check_token_forgery(&self, field: &str, step: &PlanStep) -> CheckResult {
        if step.when.forge_token.is_none() {
            return Ok(());
        }
        let field = format!("{field}, forge_token");
        if !matches!(step.op, Op::Login { .. }) {
            return invalid(field, "only allowed on a login step");
        }
        if self.cluster.signed_tokens.is_some() {
            return invalid(field, "cannot be used with cluster.signed_tokens");
        }
        Ok(())
    }

    /// Validates a step's `issue` field, which makes the client sign a JWT itself. The step must be an `auth-status`
    /// call, and the cluster must use JWTs.
    fn check_external_jwt(&self, field: &str, step: &PlanStep) -> CheckResult {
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
        let config = self.cluster.signed_tokens.as_ref();
        if issue.provider && config.is_some_and(|config| config.key_files.is_none()) {
            return invalid(field, "provider requires cluster.signed_tokens.key_files");
        }
        if issue.provider && issue.revision_off != 0 {
            return invalid(field, "revision_off cannot be used with provider");
        }
        if issue.wrong_audience && !issue.provider {
            return invalid(field, "wrong_audience requires provider = true");
        }
        if issue
            .flaw
            .is_some_and(|flaw| flaw != ProviderTokenFlaw::MissingClaim)
            && !issue.provider
        {
            return invalid(
                field,
                "a flaw other than missing-claim requires provider = true",
            );
        }
        if issue.ttl_s > TTL_S_MAX {
            let problem = format!("ttl_s must be at most {TTL_S_MAX}, not {}", issue.ttl_s);
            return invalid(field, problem);
        }
        Ok(())
    }
}

/// Validates the schedule of key rotations. `field` is its name in the plan.
fn check_key_files(field: &str, files: &JwtKeyRotationSchedule) -> CheckResult {
    if files.rotations > KEY_ROTATIONS_MAX {
        let problem = format!(
            "must be at most {KEY_ROTATIONS_MAX}, not {}",
            files.rotations
        );
        return invalid(format!("{field}.rotations"), problem);
    }
    if files.half_written_percent > 100 {
        let problem = format!("must be at most 100, not {}", files.half_written_percent);
        return invalid(format!("{field}.half_written_percent"), problem);
    }
    span(&format!("{field}.after_ms"), files.after_ms)?;
    span(&format!("{field}.gap_ms"), files.gap_ms)?;
    span(&format!("{field}.keep_old_ms"), files.keep_old_ms)
}

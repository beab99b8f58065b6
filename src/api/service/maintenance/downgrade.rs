//! The Downgrade RPC. Downgrades are not supported, because an earlier release could open neither the store nor the
//! log. Every target version is therefore rejected, and there is never a downgrade to cancel. The errors and their
//! order follow etcd's `server/etcdserver/v3_server.go`.

use crate::api::service::Api;
use crate::api::service::call::CallContext;
use crate::api::service::error::{ApiError, RequestError};
use crate::audit::AuditedRequestResources;
use crate::pb::etcdserverpb as pb;
use crate::pb::etcdserverpb::downgrade_request::DowngradeAction;
use crate::state::RpcAuthorisationRequirement;

impl Api {
    pub(in crate::api) async fn downgrade(
        &self,
        call: &CallContext,
        message: pb::DowngradeRequest,
    ) -> Result<pb::DowngradeResponse, ApiError> {
        let action = DowngradeAction::try_from(message.action);
        call.audit().describe(|| {
            let action = action.map_or("unknown", |action| action.as_str_name());
            let subject =
                AuditedRequestResources::default().with_text("action", &action.to_lowercase());
            subject.with_text("version", &message.version)
        });
        self.authorise_admin(call, const { RpcAuthorisationRequirement::of("Downgrade") })
            .await?;
        let error = match action {
            Ok(DowngradeAction::Validate | DowngradeAction::Enable) => {
                if is_version(&message.version) {
                    RequestError::NoLowerVersion
                } else {
                    RequestError::NotAVersion
                }
            }
            Ok(DowngradeAction::Cancel) => RequestError::NoDowngrade,
            Err(_) => RequestError::UnknownMethod,
        };
        Err(error.into())
    }
}

/// Whether `text` is a version number. It may have the form `major.minor`, or it may be a full semantic version.
fn is_version(text: &str) -> bool {
    let core = text.split(['-', '+']).next().unwrap_or_default();
    let numbers: Vec<&str> = core.split('.').collect();
    let are_numbers = numbers.iter().all(|number| number.parse::<u32>().is_ok());
    are_numbers && (numbers.len() == 3 || numbers.len() == 2 && core == text)
}

#[cfg(test)]
mod tests {
    use super::is_version;

    #[test]
    fn downgrade_target_version_needs_two_or_three_numeric_parts() {
        for good in ["3.5", "3.5.0", "3.5.0-rc.1", "3.5.0+debian.1"] {
            assert!(is_version(good), "{good}");
        }
        for bad in ["", "3", "3.", "3.5.", "3.5-rc.1", "v3.5", "3.5.0.1", "3.-5"] {
            assert!(!is_version(bad), "{bad}");
        }
    }
}

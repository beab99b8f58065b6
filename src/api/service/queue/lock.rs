//! The Lock service.

use super::super::Api;
use super::super::call::CallContext;
use super::super::error::ApiError;
use super::acquire::LockOrCampaignRequest;
use crate::pb::etcdserverpb::DeleteRangeRequest;
use crate::pb::v3lockpb as pb;
use bytes::Bytes;
use std::sync::Arc;

impl Api {
    pub(in crate::api) async fn lock(
        self: &Arc<Self>,
        call: &CallContext,
        message: pb::LockRequest,
    ) -> Result<pb::LockResponse, ApiError> {
        let pb::LockRequest { name, lease } = message;
        let value = Bytes::new();
        let acquired = self
            .acquire(call, LockOrCampaignRequest { name, value, lease })
            .await?;
        Ok(pb::LockResponse {
            header: Some(acquired.header),
            key: acquired.key,
        })
    }

    /// Releases a lock by deleting its key, regardless of which client created the key.
    pub(in crate::api) async fn unlock(
        &self,
        call: &CallContext,
        message: pb::UnlockRequest,
    ) -> Result<pb::UnlockResponse, ApiError> {
        let delete = DeleteRangeRequest {
            key: message.key,
            ..Default::default()
        };
        let header = self.delete_range(call, delete).await?.header;
        Ok(pb::UnlockResponse { header })
    }
}

//! Calls of the Lock service.

use super::request::unsupported_op;
use super::{CallContext, reply};
use gatehouse::pb::v3lockpb as pb;
use gatehouse_judge::record::{Op, Reply, place_key};
use tonic::Status;

impl CallContext<'_> {
    pub(super) async fn lock(&self, op: &Op) -> Result<Reply, Status> {
        let mut locks = self.locks.clone();
        let header = match op {
            Op::Lock { name, lease } => {
                let message = pb::LockRequest {
                    name: name.as_bytes().to_vec().into(),
                    lease: *lease,
                };
                self.await_response(locks.lock(self.request(message)))
                    .await?
                    .header
            }
            // Lock returns this key, but it is computed here, so that a client whose Lock got no response can still
            // unlock.
            Op::Unlock { name, lease } => {
                let key = place_key(name, *lease).into();
                let message = pb::UnlockRequest { key };
                let response = locks.unlock(self.request(message));
                self.await_response(response).await?.header
            }
            other => return Err(unsupported_op(other)),
        };
        Ok(reply::header(header.as_ref()))
    }
}

//! Authorisation of v2 requests on the receiving member. The steps are etcd's: check that auth is enabled and the user
//! exists, verify the password, and then check each role. Each step uses the member's local state at that moment.

use super::request::{V2Error, V2RequestContext};
use crate::api::service::Api;
use crate::node::ReadView;
use crate::state::v2::V2PermissionCheckMode;
use crate::state::v2::{
    AuthChange, AuthChangeResponse, Caller, Command, Op, V2KeyOrSubtree, V2Rejection,
};
use std::sync::Arc;

impl Api {
    /// Checks the permission for a v2 write before the write is proposed. This is how `--v2-auth=receiver` works: the
    /// member that receives a request does the only check.
    ///
    /// Returns two values:
    ///
    /// - The command to propose. The state machine executes it without checking permissions again.
    /// - The response for the client, if the write changes users or roles, or enables or disables auth.
    pub(super) async fn v2_authorise_on_receiver(
        &self,
        context: &V2RequestContext,
        view: &ReadView,
        caller: &Caller,
        op: Op,
    ) -> Result<(Command, Option<AuthChangeResponse>), V2Error> {
        let preauthorised = |op| Command {
            caller: Caller::Decided,
            op,
        };
        let change = match op {
            Op::Write(write) => {
                let status = view.state.v2().caller_roles(caller)?;
                let newest = self.node.view();
                let allowed = newest.state.v2().lets_write(&status, &write);
                allowed.then_some(()).ok_or(V2Rejection::Denied)?;
                return Ok((preauthorised(Op::Write(write)), None));
            }
            Op::Change(change) => change,
            other @ (Op::Expire(_) | Op::Store(_)) => return Ok((preauthorised(other), None)),
        };
        view.state.v2().check_admin(caller)?;
        let base_view = match change {
            // These changes read the current record after a ReadIndex. Concurrent changes made after that read are
            // overwritten.
            AuthChange::Enable | AuthChange::PutUser(_) | AuthChange::PutRole(_) => {
                self.node.barrier(context.deadline).await?
            }
            AuthChange::Disable | AuthChange::DeleteUser(_) | AuthChange::DeleteRole(_) => {
                self.node.view()
            }
        };
        let plan = base_view.state.v2().plan(&change)?;
        Ok((preauthorised(Op::Store(plan.writes)), Some(plan.answer)))
    }

    /// Checks that the client may read the v2 keys in `scope`. Returns the client's identity, and the state from which
    /// the keys must be read.
    ///
    /// With `--v2-auth=receiver`, a request is checked only once, here. The method then returns a special identity that
    /// passes all later checks, instead of the client's real identity. The third result then says whether the client may
    /// read the path only as a directory.
    pub(super) async fn v2_authorise_read(
        &self,
        context: &V2RequestContext,
        scope: &V2KeyOrSubtree,
    ) -> Result<(Caller, Arc<ReadView>, bool), V2Error> {
        let view = self.v2_view(context).await?;
        let caller = self.v2_identify(context, &view).await?;
        if context.auth == V2PermissionCheckMode::Apply {
            view.state.v2().check_watch(&caller, scope)?;
            return Ok((caller, view, false));
        }
        let status = view.state.v2().caller_roles(&caller)?;
        let newest = self.node.view();
        let allowed = newest.state.v2().lets_read(&status, scope);
        allowed.then_some(()).ok_or(V2Rejection::Denied)?;
        let only_directory = newest.state.v2().reads_only_directory(&status, scope);
        Ok((Caller::Decided, view, only_directory))
    }
}

//! Authorisation of v2 requests on the receiving member. The steps are etcd's: check that auth is enabled and the user
//! exists, verify the password, and then check each role. Each step uses the member's local state at that moment.

use super::request::{V2Error, V2RequestContext};
use crate::api::service::Api;
use crate::node::ReadView;
use crate::state::v2::V2PermissionCheckMode;
use crate::state::v2::{
    AuthChange, AuthChangeResponse, Caller, Command, Op, V2AccessLevel, V2KeyOrSubtree, V2Rejection,
};
use std::sync::Arc;

pub(super) struct AuthorisedRead {
    /// With `--v2-auth=receiver`, this is [`Caller::Decided`], which passes all later checks.
    pub(super) caller: Caller,
    /// The state from which the keys must be read with `--v2-auth=apply`.
    pub(super) view: Arc<ReadView>,
    /// Whether the client behind [`Caller::Decided`] must not see a plain key at the path.
    pub(super) only_directory: bool,
}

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

    /// Checks that the client may read or watch the v2 keys in `scope`.
    pub(super) async fn v2_authorise_read(
        &self,
        context: &V2RequestContext,
        scope: &V2KeyOrSubtree,
    ) -> Result<AuthorisedRead, V2Error> {
        let view = self.v2_view(context).await?;
        let mut caller = self.v2_identify(context, &view).await?;
        let mut only_directory = false;
        if context.auth == V2PermissionCheckMode::Apply {
            view.state.v2().check_watch(&caller, scope)?;
        } else {
            let roles = view.state.v2().caller_roles(&caller)?;
            only_directory = match self.node.view().state.v2().read_level_of(&roles, scope) {
                V2AccessLevel::Nothing => return Err(V2Rejection::Denied.into()),
                V2AccessLevel::Directory => true,
                V2AccessLevel::Anything => false,
            };
            caller = Caller::Decided;
        }
        Ok(AuthorisedRead {
            caller,
            view,
            only_directory,
        })
    }
}

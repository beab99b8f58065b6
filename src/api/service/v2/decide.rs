//! Authorisation of v2 requests on the receiving member. The steps are etcd's: check that auth is enabled and the user
//! exists, verify the password, and then check each role. Each step uses the member's local state at that moment.

use super::ask::{Ask, V2Error};
use crate::api::service::Api;
use crate::node::View;
use crate::state::v2::V2Auth;
use crate::state::v2::{AuthAnswer, AuthChange, Caller, Command, Op, Refusal, Scope};
use std::sync::Arc;

impl Api {
    /// Authorises a write on this member and returns a command that apply executes without further permission checks.
    /// For an auth change, it also returns the response for the client.
    pub(super) async fn v2_decide(
        &self,
        ask: &Ask,
        view: &View,
        caller: &Caller,
        op: Op,
    ) -> Result<(Command, Option<AuthAnswer>), V2Error> {
        let decided = |op| Command {
            caller: Caller::Decided,
            op,
        };
        let change = match op {
            Op::Write(write) => {
                let standing = view.state.v2().standing(caller)?;
                let newest = self.node.view();
                let allowed = newest.state.v2().lets_write(&standing, &write);
                allowed.then_some(()).ok_or(Refusal::Denied)?;
                return Ok((decided(Op::Write(write)), None));
            }
            Op::Change(change) => change,
            other @ (Op::Expire(_) | Op::Store(_)) => return Ok((decided(other), None)),
        };
        view.state.v2().check_admin(caller)?;
        let known = match change {
            // These changes read the current record after a ReadIndex. Concurrent changes made after that read are
            // overwritten.
            AuthChange::Enable | AuthChange::PutUser(_) | AuthChange::PutRole(_) => {
                self.node.barrier(ask.deadline).await?
            }
            AuthChange::Disable | AuthChange::DeleteUser(_) | AuthChange::DeleteRole(_) => {
                self.node.view()
            }
        };
        let plan = known.state.v2().plan(&change)?;
        Ok((decided(Op::Store(plan.writes)), Some(plan.answer)))
    }

    /// Authorises a v2 read and returns the caller and the view that was used. With `V2Auth::Receiver`, the returned
    /// caller is pre-authorised and passes all later checks.
    pub(super) async fn v2_reader(
        &self,
        ask: &Ask,
        scope: &Scope,
    ) -> Result<(Caller, Arc<View>), V2Error> {
        let view = self.v2_view(ask).await?;
        let caller = self.v2_identify(ask, &view).await?;
        if ask.auth == V2Auth::Apply {
            view.state.v2().check_watch(&caller, scope)?;
            return Ok((caller, view));
        }
        let standing = view.state.v2().standing(&caller)?;
        let newest = self.node.view();
        let allowed = newest.state.v2().lets_read(&standing, scope);
        allowed.then_some(()).ok_or(Refusal::Denied)?;
        Ok((Caller::Decided, view))
    }
}

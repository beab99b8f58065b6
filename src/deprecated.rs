//! Former names of public items, kept so that programs written against earlier releases still build (`docs/api.md`).
//!
//! Each module here is re-exported by the module that used to define its items. Enums, traits and unit structs are
//! re-exported under the old name, because a type alias can neither import variants nor be implemented or used as a value.

#![allow(
    missing_docs,
    reason = "the deprecation note names the documented successor"
)]

pub(crate) mod bolt {
    #[deprecated(note = "renamed to `PageWriter`")]
    pub type Pages = crate::bolt::PageWriter;
    #[deprecated(note = "renamed to `TreeBuilder`")]
    pub type Tree = crate::bolt::TreeBuilder;
}

pub(crate) mod config {
    #[deprecated(note = "renamed to `CorruptionCheckConfig`")]
    pub type Comparisons = crate::config::CorruptionCheckConfig;
    #[deprecated(note = "renamed to `ExtraConfig`")]
    pub type Extras = crate::config::ExtraConfig;
    #[deprecated(note = "renamed to `VersionConfig`")]
    pub type Age = crate::config::VersionConfig;
}

#[cfg(feature = "manual")]
pub(crate) mod manual {
    #[deprecated(note = "renamed to `generate_if_requested`")]
    pub use crate::manual::generate_if_requested as asked_for;
}

pub(crate) mod message_hooks {
    #[deprecated(note = "renamed to `MessageFate`")]
    pub use crate::message_hooks::MessageFate as Fate;
    #[cfg(simulated)]
    #[deprecated(note = "renamed to `MessageFateFn`")]
    pub type Fates = crate::message_hooks::MessageFateFn;
    #[deprecated(note = "renamed to `MessageInfo`")]
    pub type Letter = crate::message_hooks::MessageInfo;
    #[deprecated(note = "renamed to `MessageObserver`")]
    pub use crate::message_hooks::MessageObserver as Onlooker;
}

pub(crate) mod node {
    use crate::node::{Node, View};
    use std::sync::Arc;

    #[deprecated(note = "renamed to `ProposalRejection`")]
    pub use crate::node::ProposalRejection as Hindrance;
    #[deprecated(note = "renamed to `RunningMember`")]
    pub type Member = crate::node::RunningMember;
    #[deprecated(note = "renamed to `AutoCompactor`")]
    pub type Compaction = crate::node::AutoCompactor;
    #[deprecated(note = "renamed to `CorruptionChecker`")]
    pub type Comparison = crate::node::CorruptionChecker;
    #[deprecated(note = "renamed to `ProposalOutcome`")]
    pub type Outcome = crate::node::ProposalOutcome;
    #[deprecated(note = "renamed to `WatchUpdate`")]
    pub type News = crate::node::WatchUpdate;
    #[deprecated(note = "renamed to `confirm_first_start`")]
    pub use crate::node::confirm_first_start as ask_others;
    #[deprecated(note = "renamed to `first_start_peer_router`")]
    pub use crate::node::first_start_peer_router as blank_answers;

    impl Node {
        #[deprecated(note = "renamed to `wait_for_view`")]
        pub async fn view_that(&self, predicate: impl FnMut(&View) -> bool) -> Option<Arc<View>> {
            self.wait_for_view(predicate).await
        }
    }
}

pub(crate) mod observer {
    #[deprecated(note = "renamed to `NoopObserver`")]
    pub use crate::observer::NoopObserver as Unobserved;
    #[deprecated(note = "renamed to `ObservedEvent`")]
    pub use crate::observer::ObservedEvent as Observed;
}

pub(crate) mod platform {
    use crate::platform::{Backend, ClientTls, Disk, TlsError, TlsFiles};
    use std::io;
    use std::path::PathBuf;

    #[cfg(not(simulated))]
    #[deprecated(note = "renamed to `ProcessUsage`")]
    pub type ProcessUse = crate::platform::ProcessUsage;
    #[deprecated(note = "renamed to `ValueSetter`")]
    pub type Setter<T> = crate::platform::ValueSetter<T>;
    #[deprecated(note = "renamed to `WatchedValue`")]
    pub type Watched<T> = crate::platform::WatchedValue<T>;
    #[deprecated(note = "renamed to `BackgroundPool`")]
    pub type Background = crate::platform::BackgroundPool;
    #[deprecated(note = "renamed to `TlsPemData`")]
    pub type TlsTexts = crate::platform::TlsPemData;

    impl Disk {
        #[deprecated(note = "renamed to `open_replacement`")]
        pub fn second(&self) -> io::Result<Backend> {
            self.open_replacement()
        }

        #[deprecated(note = "renamed to `mark_initialised`")]
        pub fn keep(&self) -> io::Result<()> {
            self.mark_initialised()
        }

        #[deprecated(note = "renamed to `generate_store_id`")]
        pub fn draw_id(&self) -> u64 {
            self.generate_store_id()
        }
    }

    impl ClientTls {
        #[deprecated(note = "renamed to `without_client_cert`")]
        pub fn nameless(authority: PathBuf) -> Result<ClientTls, TlsError> {
            Self::without_client_cert(authority)
        }

        #[deprecated(note = "renamed to `insecure_skip_verify`")]
        pub fn believing_anybody(files: TlsFiles) -> Result<ClientTls, TlsError> {
            Self::insecure_skip_verify(files)
        }
    }
}

pub(crate) mod server {
    #[deprecated(note = "renamed to `WaitCallback`")]
    pub type Told<'a> = crate::server::WaitCallback<'a>;
    #[deprecated(note = "renamed to `run_with_wait_callback`")]
    pub use crate::server::run_with_wait_callback as run_telling;
}

pub(crate) mod state {
    use crate::state::{ApplyError, AuthRequirement, Caller, State};

    #[deprecated(note = "renamed to `AuthRequirement`")]
    pub use crate::state::AuthRequirement as Gate;
    #[deprecated(note = "renamed to `CallerClass`")]
    pub use crate::state::CallerClass as Who;
    #[deprecated(note = "renamed to `AppliedEntry`")]
    pub type Applied = crate::state::AppliedEntry;
    #[deprecated(note = "renamed to `DeleteResult`")]
    pub type Deleted = crate::state::DeleteResult;
    #[deprecated(note = "renamed to `RangeResult`")]
    pub type Found = crate::state::RangeResult;
    #[deprecated(note = "renamed to `ParseVersionError`")]
    pub use crate::state::ParseVersionError as NotAVersion;

    impl State {
        #[deprecated(note = "renamed to `revalidate_caller`")]
        pub fn lasting_caller(&self, caller: &Caller) -> Result<Caller, ApplyError> {
            self.revalidate_caller(caller)
        }

        #[deprecated(note = "renamed to `check_requirement`")]
        pub fn pass(
            &self,
            requirement: AuthRequirement,
            caller: &Caller,
        ) -> Result<(), ApplyError> {
            self.check_requirement(requirement, caller)
        }

        #[deprecated(note = "renamed to `check_not_corrupt`")]
        pub fn check_sound(&self) -> Result<(), ApplyError> {
            self.check_not_corrupt()
        }
    }
}

pub(crate) mod state_v2 {
    use crate::state::v2::{Action, Caller, CallerRoles, Event, Scope, V2, V2Rejection};

    #[deprecated(note = "renamed to `CallerRoles`")]
    pub use crate::state::v2::CallerRoles as Standing;
    #[deprecated(note = "renamed to `V2Response`")]
    pub use crate::state::v2::V2Response as Done;
    #[deprecated(note = "renamed to `AuthChangePlan`")]
    pub type Plan = crate::state::v2::AuthChangePlan;
    #[deprecated(note = "renamed to `AuthChangeResponse`")]
    pub use crate::state::v2::AuthChangeResponse as AuthAnswer;
    #[deprecated(note = "renamed to `RecordChange`")]
    pub use crate::state::v2::RecordChange as Put;
    #[deprecated(note = "renamed to `NodeListing`")]
    pub type Shown = crate::state::v2::NodeListing;
    #[deprecated(note = "renamed to `KeyErrorKind`")]
    pub use crate::state::v2::KeyErrorKind as Fault;
    #[deprecated(note = "renamed to `V2Rejection`")]
    pub use crate::state::v2::V2Rejection as Refusal;

    impl V2 {
        #[deprecated(note = "renamed to `next_expiry`")]
        pub fn next_end(&self) -> Option<i64> {
            self.next_expiry()
        }

        #[deprecated(note = "renamed to `caller_roles`")]
        pub fn standing(&self, caller: &Caller) -> Result<CallerRoles, V2Rejection> {
            self.caller_roles(caller)
        }

        #[deprecated(note = "renamed to `next_event`")]
        pub fn told(
            &self,
            caller: &Caller,
            scope: &Scope,
            index: u64,
        ) -> Result<Option<(u64, &Event)>, V2Rejection> {
            self.next_event(caller, scope, index)
        }
    }

    impl Action {
        #[deprecated(note = "renamed to `is_removal`")]
        pub fn ends(self) -> bool {
            self.is_removal()
        }
    }
}

pub(crate) mod window {
    #[deprecated(note = "renamed to `DelayWindow`")]
    pub use crate::window::DelayWindow as Window;
    #[cfg(simulated)]
    #[deprecated(note = "renamed to `WindowDelayFn`")]
    pub type Stretch = crate::window::WindowDelayFn;
    #[cfg(simulated)]
    #[deprecated(note = "renamed to `set_delay_fn`")]
    pub use crate::window::set_delay_fn as stretch;
}

#[deprecated(note = "renamed to `message_hooks`")]
pub mod mail {
    pub use crate::message_hooks::*;
}

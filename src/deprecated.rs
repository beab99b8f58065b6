//! Former names of public items, kept so that programs written against earlier releases still build (`CONTRIBUTING.md`).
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
    #[deprecated(note = "renamed to `BoltRow`")]
    pub type Row = crate::bolt::BoltRow;
    #[deprecated(note = "renamed to `BoltValue`")]
    pub use crate::bolt::BoltValue as Value;
    #[deprecated(note = "renamed to `BucketCursor`")]
    pub type Cursor = crate::bolt::BucketCursor;
    #[deprecated(note = "renamed to `BoltDatabase`")]
    pub type Database<F> = crate::bolt::BoltDatabase<F>;
    #[deprecated(note = "renamed to `BucketLocation`")]
    pub use crate::bolt::BucketLocation as Bucket;
}

pub(crate) mod config {
    #[deprecated(note = "renamed to `CorruptionCheckConfig`")]
    pub type Comparisons = crate::config::CorruptionCheckConfig;
    #[deprecated(note = "renamed to `OptionalMemberConfig`")]
    pub type Extras = crate::config::OptionalMemberConfig;
    #[deprecated(note = "renamed to `RollingUpgradeConfig`")]
    pub type Age = crate::config::RollingUpgradeConfig;
    #[deprecated(note = "renamed to `OptionalMemberConfig`")]
    pub type ExtraConfig = crate::config::OptionalMemberConfig;
    #[deprecated(note = "renamed to `RollingUpgradeConfig`")]
    pub type VersionConfig = crate::config::RollingUpgradeConfig;
    #[deprecated(note = "renamed to `ClientConnectionConfig`")]
    pub type ClientRules = crate::config::ClientConnectionConfig;
    #[deprecated(note = "renamed to `HttpEndpointConfig`")]
    pub type HttpRules = crate::config::HttpEndpointConfig;
    #[deprecated(note = "renamed to `WatchServiceConfig`")]
    pub type WatchRules = crate::config::WatchServiceConfig;
    #[deprecated(note = "renamed to `AutoCompactionRetention`")]
    pub use crate::config::AutoCompactionRetention as Retention;
    #[deprecated(note = "renamed to `V2PermissionCheckMode`")]
    pub use crate::config::V2PermissionCheckMode as V2Auth;
}

#[cfg(feature = "manual")]
pub(crate) mod manual {
    #[deprecated(note = "renamed to `generate_if_requested`")]
    pub use crate::manual::generate_if_requested as asked_for;
}

pub(crate) mod message_hooks {
    #[deprecated(note = "renamed to `MessageDeliveryDecision`")]
    pub use crate::message_hooks::MessageDeliveryDecision as Fate;
    #[cfg(simulated)]
    #[deprecated(note = "renamed to `MessageDeliveryFn`")]
    pub type Fates = crate::message_hooks::MessageDeliveryFn;
    #[deprecated(note = "renamed to `RaftMessageSummary`")]
    pub type Letter = crate::message_hooks::RaftMessageSummary;
    #[deprecated(note = "renamed to `MessageDeliveryDecision`")]
    pub use crate::message_hooks::MessageDeliveryDecision as MessageFate;
    #[deprecated(note = "renamed to `MessageObserver`")]
    pub use crate::message_hooks::MessageObserver as Onlooker;
    #[cfg(simulated)]
    #[deprecated(note = "renamed to `MessageDeliveryFn`")]
    pub type MessageFateFn = crate::message_hooks::MessageDeliveryFn;
    #[deprecated(note = "renamed to `RaftMessageSummary`")]
    pub use crate::message_hooks::RaftMessageSummary as MessageInfo;
}

pub(crate) mod node {
    use crate::node::{Node, ReadView};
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
    #[deprecated(note = "renamed to `ReadView`")]
    pub type View = crate::node::ReadView;
    #[deprecated(note = "renamed to `RestoredMemberConfig`")]
    pub type NewMember = crate::node::RestoredMemberConfig;
    #[deprecated(note = "renamed to `OpenWatches`")]
    pub type Watches = crate::node::OpenWatches;
    #[deprecated(note = "renamed to `BackupStream`")]
    pub type Backup = crate::node::BackupStream;
    #[deprecated(note = "renamed to `EntryDecodeError`")]
    pub use crate::node::EntryDecodeError as EntryError;

    impl Node {
        #[deprecated(note = "renamed to `wait_for_view`")]
        pub async fn view_that(
            &self,
            predicate: impl FnMut(&ReadView) -> bool,
        ) -> Option<Arc<ReadView>> {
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
    /// Axum middleware that enforces the `grpc-timeout` of a call.
    #[deprecated(note = "`RequestRouter` enforces deadlines itself")]
    pub async fn deadline(
        request: axum::extract::Request,
        next: axum::middleware::Next,
    ) -> axum::response::Response {
        let Some(limit) = crate::platform::grpc_timeout(request.headers()) else {
            return next.run(request).await;
        };
        let in_time = crate::platform::within_deadline(limit, next.run(request)).await;
        in_time.unwrap_or_else(tonic::Status::into_http)
    }

    use crate::platform::{ClientTls, Disk, DiskFile, TlsError, TlsFiles};
    use std::io;
    use std::path::PathBuf;

    #[cfg(not(simulated))]
    #[deprecated(note = "renamed to `ProcessUsage`")]
    pub type ProcessUse = crate::platform::ProcessUsage;
    #[deprecated(note = "renamed to `WatchChannelSender`")]
    pub type Setter<T> = crate::platform::WatchChannelSender<T>;
    #[deprecated(note = "renamed to `WatchChannelReceiver`")]
    pub type Watched<T> = crate::platform::WatchChannelReceiver<T>;
    #[deprecated(note = "renamed to `WatchChannelSender`")]
    pub type WatchedValueSetter<T> = crate::platform::WatchChannelSender<T>;
    #[deprecated(note = "renamed to `WatchChannelReceiver`")]
    pub type WatchedValue<T> = crate::platform::WatchChannelReceiver<T>;
    #[deprecated(note = "renamed to `BackgroundPool`")]
    pub type Background = crate::platform::BackgroundPool;
    #[cfg(simulated)]
    #[deprecated(note = "renamed to `TlsPemData`")]
    pub type TlsTexts = crate::platform::TlsPemData;
    #[deprecated(note = "renamed to `TrafficCounters`")]
    pub type Traffic = crate::platform::TrafficCounters;
    #[deprecated(note = "renamed to `WorkerPoolError`")]
    pub use crate::platform::WorkerPoolError as WorkError;
    #[deprecated(note = "renamed to `WorkerPool`")]
    pub type Workers = crate::platform::WorkerPool;
    #[deprecated(note = "renamed to `DiskFile`")]
    pub type Backend = crate::platform::DiskFile;
    #[deprecated(note = "renamed to `CommitRegisterSlot`")]
    pub type Slot = crate::platform::CommitRegisterSlot;
    #[deprecated(note = "renamed to `DatabaseCommitCounterFileHandle`")]
    pub type Register = crate::platform::DatabaseCommitCounterFileHandle;
    #[deprecated(note = "renamed to `RedundantFlushSkippingStream`")]
    pub type Io<S> = crate::platform::RedundantFlushSkippingStream<S>;
    #[deprecated(note = "renamed to `HyperExecutor`")]
    pub use crate::platform::HyperExecutor as Executor;
    #[deprecated(note = "renamed to `HyperTimer`")]
    pub use crate::platform::HyperTimer as Timer;
    #[deprecated(note = "renamed to `TlsVersionsAndCipherSuites`")]
    pub type TlsRules = crate::platform::TlsVersionsAndCipherSuites;

    impl Disk {
        #[deprecated(note = "renamed to `open_replacement`")]
        pub fn second(&self) -> io::Result<DiskFile> {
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
    #[deprecated(note = "renamed to `DatabaseCommitCounterFileHandle`")]
    pub type CommitRegister = crate::platform::DatabaseCommitCounterFileHandle;
    #[deprecated(note = "renamed to `RedundantFlushSkippingStream`")]
    pub type FlushFilterStream<S> = crate::platform::RedundantFlushSkippingStream<S>;
}

pub(crate) mod server {
    #[deprecated(note = "renamed to `WaitCallback`")]
    pub type Told<'a> = crate::server::WaitCallback<'a>;
    #[deprecated(note = "renamed to `run_with_wait_callback`")]
    pub use crate::server::run_with_wait_callback as run_telling;
    #[deprecated(note = "renamed to `MemberDependencies`")]
    pub type Parts = crate::server::MemberDependencies;
    #[deprecated(note = "renamed to `MemberTlsConfig`")]
    pub type Tls = crate::server::MemberTlsConfig;
}

pub(crate) mod state {
    use crate::state::{ApplyError, Caller, RpcAuthorisationRequirement, State};

    #[deprecated(note = "renamed to `CallerPrivilegeLevel`")]
    pub use crate::state::CallerPrivilegeLevel as Who;
    #[deprecated(note = "renamed to `RpcAuthorisationRequirement`")]
    pub use crate::state::RpcAuthorisationRequirement as Gate;
    #[deprecated(note = "renamed to `AppliedEntry`")]
    pub type Applied = crate::state::AppliedEntry;
    #[deprecated(note = "renamed to `DeleteResult`")]
    pub type Deleted = crate::state::DeleteResult;
    #[deprecated(note = "renamed to `RangeResult`")]
    pub type Found = crate::state::RangeResult;
    #[deprecated(note = "renamed to `ApplyResponse`")]
    pub use crate::state::ApplyResponse as Response;
    #[deprecated(note = "renamed to `CallerIdentity`")]
    pub use crate::state::CallerIdentity as Identity;
    #[deprecated(note = "renamed to `CompareOperand`")]
    pub use crate::state::CompareOperand as Operand;
    #[deprecated(note = "renamed to `CompareOperator`")]
    pub use crate::state::CompareOperator as Relation;
    #[deprecated(note = "renamed to `KeyOrAuthChangeEvent`")]
    pub use crate::state::KeyOrAuthChangeEvent as Event;
    #[deprecated(note = "renamed to `ParseVersionError`")]
    pub use crate::state::ParseVersionError as NotAVersion;
    #[deprecated(note = "renamed to `StoreWrite`")]
    pub use crate::state::StoreWrite as Write;
    #[deprecated(note = "renamed to `StateMeta`")]
    pub type Meta = crate::state::StateMeta;
    #[deprecated(note = "renamed to `PersistedStateRecords`")]
    pub type Image = crate::state::PersistedStateRecords;
    #[deprecated(note = "renamed to `KvValueSource`")]
    pub use crate::state::KvValueSource as Values;
    #[deprecated(note = "renamed to `KeyAndRangeEnd`")]
    pub type RawRange = crate::state::KeyAndRangeEnd;
    #[deprecated(note = "renamed to `SimpleTokenId`")]
    pub type TokenKey = crate::state::SimpleTokenId;
    #[deprecated(note = "renamed to `KvValueReadError`")]
    pub type ValueError = crate::state::KvValueReadError;
    #[deprecated(note = "renamed to `KvReadRejectionOrFailure`")]
    pub use crate::state::KvReadRejectionOrFailure as ReadError;

    impl State {
        #[deprecated(note = "renamed to `revalidate_caller`")]
        pub fn lasting_caller(&self, caller: &Caller) -> Result<Caller, ApplyError> {
            self.revalidate_caller(caller)
        }

        #[deprecated(note = "renamed to `check_requirement`")]
        pub fn pass(
            &self,
            requirement: RpcAuthorisationRequirement,
            caller: &Caller,
        ) -> Result<(), ApplyError> {
            self.check_requirement(requirement, caller)
        }

        #[deprecated(note = "renamed to `check_not_corrupt`")]
        pub fn check_sound(&self) -> Result<(), ApplyError> {
            self.check_not_corrupt()
        }
    }
    #[deprecated(note = "renamed to `CallerPrivilegeLevel`")]
    pub use crate::state::CallerPrivilegeLevel as CallerClass;
    #[deprecated(note = "renamed to `KeyOrAuthChangeEvent`")]
    pub use crate::state::KeyOrAuthChangeEvent as StateEvent;
    #[deprecated(note = "renamed to `RpcAuthorisationRequirement`")]
    pub use crate::state::RpcAuthorisationRequirement as AuthRequirement;
    #[deprecated(note = "renamed to `PersistedStateRecords`")]
    pub type StateImage = crate::state::PersistedStateRecords;
    #[deprecated(note = "renamed to `KvValueSource`")]
    pub use crate::state::KvValueSource as ValueSource;
}

pub(crate) mod state_v2 {
    use crate::state::v2::{
        Caller, V2AccessLevel, V2CallerRoleNames, V2EventAction, V2KeyEvent, V2KeyOrSubtree,
        V2Rejection, V2State,
    };

    #[deprecated(note = "renamed to `V2CallerRoleNames`")]
    pub use crate::state::v2::V2CallerRoleNames as Standing;
    #[deprecated(note = "renamed to `V2Response`")]
    pub use crate::state::v2::V2Response as Done;
    #[deprecated(note = "renamed to `V2AuthWritesAndResponse`")]
    pub type Plan = crate::state::v2::V2AuthWritesAndResponse;
    #[deprecated(note = "renamed to `AuthChangeResponse`")]
    pub use crate::state::v2::AuthChangeResponse as AuthAnswer;
    #[deprecated(note = "renamed to `UserOrRoleChange`")]
    pub use crate::state::v2::UserOrRoleChange as Put;
    #[deprecated(note = "renamed to `V2KeyOrDirectoryListing`")]
    pub type Shown = crate::state::v2::V2KeyOrDirectoryListing;
    #[deprecated(note = "renamed to `KeyErrorKind`")]
    pub use crate::state::v2::KeyErrorKind as Fault;
    #[deprecated(note = "renamed to `V2Rejection`")]
    pub use crate::state::v2::V2Rejection as Refusal;
    #[deprecated(note = "renamed to `V2State`")]
    pub type V2 = crate::state::v2::V2State;
    #[deprecated(note = "renamed to `V2WriteMethod`")]
    pub use crate::state::v2::V2WriteMethod as Method;
    #[deprecated(note = "renamed to `V2WriteConditions`")]
    pub type Conditions = crate::state::v2::V2WriteConditions;
    #[deprecated(note = "renamed to `V2KeyOrSubtree`")]
    pub type Scope = crate::state::v2::V2KeyOrSubtree;
    #[deprecated(note = "renamed to `V2TreeNode`")]
    pub type Node = crate::state::v2::V2TreeNode;
    #[deprecated(note = "renamed to `V2EventAction`")]
    pub use crate::state::v2::V2EventAction as Action;
    #[deprecated(note = "renamed to `V2NodeContent`")]
    pub use crate::state::v2::V2NodeContent as Content;
    #[deprecated(note = "renamed to `V2KeyEvent`")]
    pub type Event = crate::state::v2::V2KeyEvent;
    #[deprecated(note = "renamed to `V2StateMeta`")]
    pub type Meta = crate::state::v2::V2StateMeta;
    #[deprecated(note = "renamed to `V2Row`")]
    pub use crate::state::v2::V2Row as Row;
    #[deprecated(note = "renamed to `PersistedV2StateRecords`")]
    pub type Image = crate::state::v2::PersistedV2StateRecords;
    #[deprecated(note = "renamed to `V2AuthStoreWrite`")]
    pub use crate::state::v2::V2AuthStoreWrite as AuthWrite;
    #[deprecated(note = "renamed to `V2PermissionCheckMode`")]
    pub use crate::state::v2::V2PermissionCheckMode as V2Auth;
    #[deprecated(note = "renamed to `NewV2UserRecord`")]
    pub type UserWrite = crate::state::v2::NewV2UserRecord;

    impl V2State {
        #[deprecated(note = "renamed to `next_expiry`")]
        pub fn next_end(&self) -> Option<i64> {
            self.next_expiry()
        }

        #[deprecated(note = "the server no longer uses it")]
        pub fn lets_read(&self, roles: &V2CallerRoleNames, scope: &V2KeyOrSubtree) -> bool {
            match self.read_level_of(roles, scope) {
                V2AccessLevel::Directory => !self.is_plain_key(&scope.path),
                level => level == V2AccessLevel::Anything,
            }
        }

        #[deprecated(note = "renamed to `caller_roles`")]
        pub fn standing(&self, caller: &Caller) -> Result<V2CallerRoleNames, V2Rejection> {
            self.caller_roles(caller)
        }

        #[deprecated(note = "renamed to `next_event`")]
        pub fn told(
            &self,
            caller: &Caller,
            scope: &V2KeyOrSubtree,
            index: u64,
        ) -> Result<Option<(u64, &V2KeyEvent)>, V2Rejection> {
            self.next_event(caller, scope, index)
        }
    }

    impl V2EventAction {
        #[deprecated(note = "renamed to `is_removal`")]
        pub fn ends(self) -> bool {
            self.is_removal()
        }
    }
    #[deprecated(note = "renamed to `V2AuthWritesAndResponse`")]
    pub type AuthChangePlan = crate::state::v2::V2AuthWritesAndResponse;
    #[deprecated(note = "renamed to `V2CallerRoleNames`")]
    pub use crate::state::v2::V2CallerRoleNames as CallerRoles;
    #[deprecated(note = "renamed to `V2KeyOrDirectoryListing`")]
    pub type NodeListing = crate::state::v2::V2KeyOrDirectoryListing;
    #[deprecated(note = "renamed to `UserOrRoleChange`")]
    pub use crate::state::v2::UserOrRoleChange as RecordChange;
    #[deprecated(note = "renamed to `V2KeyOrSubtree`")]
    pub type V2KeyScope = crate::state::v2::V2KeyOrSubtree;
    #[deprecated(note = "renamed to `PersistedV2StateRecords`")]
    pub type V2StateImage = crate::state::v2::PersistedV2StateRecords;
}

pub(crate) mod window {
    #[deprecated(note = "renamed to `ServerDelayPoint`")]
    pub use crate::window::ServerDelayPoint as Window;
    #[cfg(simulated)]
    #[deprecated(note = "renamed to `WindowDelayFn`")]
    pub type Stretch = crate::window::WindowDelayFn;
    #[deprecated(note = "renamed to `ServerDelayPoint`")]
    pub use crate::window::ServerDelayPoint as DelayWindow;
    #[cfg(simulated)]
    #[deprecated(note = "renamed to `set_delay_fn`")]
    pub use crate::window::set_delay_fn as stretch;
}

#[deprecated(note = "renamed to `message_hooks`")]
pub mod mail {
    pub use crate::message_hooks::*;
}

pub(crate) mod storage {
    #[deprecated(note = "renamed to `KvValueReader`")]
    pub type Reader = crate::storage::KvValueReader;
    #[deprecated(note = "renamed to `BackupStream`")]
    pub type Backup = crate::storage::BackupStream;
}

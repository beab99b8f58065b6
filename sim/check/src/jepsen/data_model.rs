//! The types of object that a Jepsen history can describe, and their detection from the calls.

use super::event::{JepsenEvent, JepsenEventType};
use super::multi_register::transaction_length;
use super::parse_error::JepsenParseError;

/// The kind of data object that a Jepsen history tests.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum DataModel {
    /// A register with `:read` and `:write`.
    Register,
    /// A register that supports the operations `:read`, `:write` and `:cas` (compare-and-set).
    CasRegister,
    /// A key-value store that supports the operations `:get`, `:put` and `:append`.
    KeyValue,
    /// A mutex with `:acquire` and `:release`.
    Mutex,
    /// Several registers that are read and written in atomic transactions, such as `[[:r :x nil] [:w :y 1]]`.
    MultiRegister,
    /// Users, roles, permissions and tokens, and the decisions that depend on them.
    Auth,
}

impl DataModel {
    /// All kinds of data object that a Jepsen history can test.
    pub const ALL: &'static [DataModel] = &[
        DataModel::Register,
        DataModel::CasRegister,
        DataModel::KeyValue,
        DataModel::Mutex,
        DataModel::MultiRegister,
        DataModel::Auth,
    ];

    /// Returns the name by which the command line selects this object type, such as `cas-register`.
    pub fn name(self) -> &'static str {
        match self {
            DataModel::Register => "register",
            DataModel::CasRegister => "cas-register",
            DataModel::KeyValue => "kv",
            DataModel::Mutex => "mutex",
            DataModel::MultiRegister => "multi-register",
            DataModel::Auth => "auth",
        }
    }

    /// Returns the names of the operations (values of Jepsen's `:f`) that this object type supports.
    fn functions(self) -> &'static [&'static str] {
        match self {
            DataModel::Register => &["read", "write"],
            DataModel::CasRegister => &["read", "write", "cas"],
            DataModel::KeyValue => &["get", "put", "append"],
            DataModel::Mutex => &["acquire", "release"],
            DataModel::MultiRegister => &["txn", "read", "write"],
            DataModel::Auth => super::auth_arguments::FUNCTIONS,
        }
    }

    /// Guesses which kind of data object the events test. If every call is a transaction, the result is
    /// `MultiRegister`. If every call is one of `Auth`, it is that.
    ///
    /// Otherwise it is the kind that supports the operations of the most events. If several kinds tie,
    /// the one that comes first in `ALL` is returned.
    pub(super) fn guess(events: &[JepsenEvent<'_>]) -> DataModel {
        let invoked = events
            .iter()
            .filter(|event| event.stage == JepsenEventType::Invoke);
        if invoked.clone().next().is_some() && invoked.clone().all(super::auth_arguments::is_call) {
            return DataModel::Auth;
        }
        if invoked.map(transaction_length).sum::<Option<usize>>() > Some(0) {
            return DataModel::MultiRegister;
        }
        let unknown = |object: &DataModel| {
            let functions = object.functions();
            let known = |event: &&JepsenEvent<'_>| functions.contains(&event.f.as_ref());
            events.len() - events.iter().filter(known).count()
        };
        let best = DataModel::ALL.iter().copied().min_by_key(unknown);
        best.unwrap_or(DataModel::Register)
    }

    /// Checks that this object type supports every operation that the events invoke.
    pub(super) fn check_supports(self, events: &[JepsenEvent<'_>]) -> Result<(), JepsenParseError> {
        let functions = self.functions();
        let is_unsupported = |event: &&JepsenEvent<'_>| {
            event.stage == JepsenEventType::Invoke && !functions.contains(&event.f.as_ref())
        };
        let Some(event) = events.iter().find(is_unsupported) else {
            return Ok(());
        };
        let f = event.f.escape_debug();
        let others = DataModel::ALL.iter();
        let mut others = others.filter(|other| other.functions().contains(&event.f.as_ref()));
        let hint = match others.next() {
            Some(other) => format!("; the model {} does", other.name()),
            None => String::new(),
        };
        let what = format!(
            "the model {} does not support `:{f}`, only :{}{hint}",
            self.name(),
            functions.join(", :")
        );
        Err(JepsenParseError::new(event.f_at, what))
    }
}

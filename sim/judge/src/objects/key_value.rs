//! Model of a key-value store with string values: get, put and append.

use super::content::AppendableString;
use super::pieces::Pieces;
use crate::linearizability::Model;
use crate::text::Text;

/// Model of a key-value store in which every key initially holds the empty string.
#[derive(Clone, Copy, Debug, Default)]
pub struct KeyValue;

/// A call to the key-value store.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KeyValueCall {
    /// Key that the call accesses.
    pub key: Text,
    /// Operation on the key.
    pub act: KeyValueOperation,
}

/// An operation on one key of the store.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum KeyValueOperation {
    /// Returns the key's value.
    Get,
    /// Replaces the key's value.
    Put(AppendableString),
    /// Appends to the key's value.
    Append(AppendableString),
}

/// A response of the key-value store.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum KeyValueResponse {
    /// The value that a get returned.
    Value(AppendableString),
    /// A put or an append succeeded.
    Done,
}

impl Model for KeyValue {
    type Call = KeyValueCall;
    type Answer = KeyValueResponse;
    type State = AppendableString;

    fn begin(&self) -> AppendableString {
        AppendableString::default()
    }

    fn step(
        &self,
        current: &AppendableString,
        call: &KeyValueCall,
        answer: Option<&KeyValueResponse>,
    ) -> Option<AppendableString> {
        match (&call.act, answer) {
            (KeyValueOperation::Get, Some(KeyValueResponse::Value(returned)))
                if returned != current =>
            {
                None
            }
            (KeyValueOperation::Get, _) => Some(current.clone()),
            (KeyValueOperation::Put(value), _) => Some(value.clone()),
            (KeyValueOperation::Append(more), _) => Some(current.followed_by(more)),
        }
    }

    fn is_read(&self, call: &KeyValueCall, _answer: Option<&KeyValueResponse>) -> bool {
        call.act == KeyValueOperation::Get
    }

    fn is_write(&self, call: &KeyValueCall) -> bool {
        matches!(call.act, KeyValueOperation::Put(_))
    }

    fn is_always_valid(&self, call: &KeyValueCall) -> bool {
        call.act != KeyValueOperation::Get
    }

    fn may_be_observed(&self, calls: &[(&KeyValueCall, Option<&KeyValueResponse>)]) -> Vec<bool> {
        let (mut puts, mut appends) = (Pieces::default(), Pieces::default());
        for (call, _) in calls {
            match &call.act {
                KeyValueOperation::Get => {}
                KeyValueOperation::Put(value) => puts.insert(value.text()),
                KeyValueOperation::Append(more) => appends.insert(more.text()),
            }
        }
        for (_, answer) in calls {
            if let Some(KeyValueResponse::Value(value)) = answer {
                Pieces::mark_observed(&value.text(), &mut puts, &mut appends);
            }
        }
        Vec::from_iter(calls.iter().map(|(call, _)| match &call.act {
            KeyValueOperation::Get => false,
            KeyValueOperation::Put(value) => puts.is_observed(&value.text()),
            KeyValueOperation::Append(more) => appends.is_observed(&more.text()),
        }))
    }

    fn can_reach(
        &self,
        current: &AppendableString,
        _read: &KeyValueCall,
        answer: &KeyValueResponse,
    ) -> bool {
        match answer {
            KeyValueResponse::Value(returned) => current.begins(returned),
            KeyValueResponse::Done => true,
        }
    }

    fn part<'c>(&self, call: &'c KeyValueCall) -> &'c str {
        &call.key
    }

    fn tell(&self, call: &KeyValueCall, answer: Option<&KeyValueResponse>) -> String {
        let what = match &call.act {
            KeyValueOperation::Get => "get".to_owned(),
            KeyValueOperation::Put(value) => format!("put {value}"),
            KeyValueOperation::Append(more) => format!("append {more}"),
        };
        match answer {
            Some(KeyValueResponse::Value(value)) => format!("{what} {value}"),
            Some(KeyValueResponse::Done) => what,
            None => format!("{what}, never answered"),
        }
    }

    fn tell_state(&self, current: &AppendableString) -> String {
        current.to_string()
    }
}

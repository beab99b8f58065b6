//! Model of a key-value store with string values: get, put and append.

use super::content::Content;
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
    pub act: KeyValueAct,
}

/// An operation on one key of the store.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum KeyValueAct {
    /// Returns the key's value.
    Get,
    /// Replaces the key's value.
    Put(Content),
    /// Appends to the key's value.
    Append(Content),
}

/// A response of the key-value store.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum KeyValueAnswer {
    /// The value that a get returned.
    Value(Content),
    /// A put or an append succeeded.
    Done,
}

impl Model for KeyValue {
    type Call = KeyValueCall;
    type Answer = KeyValueAnswer;
    type State = Content;

    fn begin(&self) -> Content {
        Content::default()
    }

    fn step(
        &self,
        current: &Content,
        call: &KeyValueCall,
        answer: Option<&KeyValueAnswer>,
    ) -> Option<Content> {
        match (&call.act, answer) {
            (KeyValueAct::Get, Some(KeyValueAnswer::Value(returned))) if returned != current => {
                None
            }
            (KeyValueAct::Get, _) => Some(current.clone()),
            (KeyValueAct::Put(value), _) => Some(value.clone()),
            (KeyValueAct::Append(more), _) => Some(current.followed_by(more)),
        }
    }

    fn is_read(&self, call: &KeyValueCall, _answer: Option<&KeyValueAnswer>) -> bool {
        call.act == KeyValueAct::Get
    }

    fn is_write(&self, call: &KeyValueCall) -> bool {
        matches!(call.act, KeyValueAct::Put(_))
    }

    fn can_reach(&self, current: &Content, _read: &KeyValueCall, answer: &KeyValueAnswer) -> bool {
        match answer {
            KeyValueAnswer::Value(returned) => current.begins(returned),
            KeyValueAnswer::Done => true,
        }
    }

    fn part<'c>(&self, call: &'c KeyValueCall) -> &'c str {
        &call.key
    }

    fn tell(&self, call: &KeyValueCall, answer: Option<&KeyValueAnswer>) -> String {
        let what = match &call.act {
            KeyValueAct::Get => "get".to_owned(),
            KeyValueAct::Put(value) => format!("put {value}"),
            KeyValueAct::Append(more) => format!("append {more}"),
        };
        match answer {
            Some(KeyValueAnswer::Value(value)) => format!("{what} {value}"),
            Some(KeyValueAnswer::Done) => what,
            None => format!("{what}, never answered"),
        }
    }

    fn tell_state(&self, current: &Content) -> String {
        current.to_string()
    }
}

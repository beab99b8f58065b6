//! A sequential model of the keys of the v2 API.

use serde_json::{Value, json};
use std::collections::{BTreeMap, VecDeque};

/// `docs/differences.md`: "A watch can begin at any of the last 1,000 changes".
pub(super) const EVENTS_MAX: usize = 1_000;

/// The TTL of the keys that expire in a sequence, in seconds. All of them expire during the same step.
pub(super) const SHORT_TTL: u64 = 100;

/// etcd's error code, and the cause.
pub(super) type KeyError = (u64, String);

#[derive(Clone, Debug, Default)]
pub(super) struct KeyWrite {
    pub(super) method: &'static str,
    pub(super) path: String,
    pub(super) value: String,
    pub(super) is_directory: bool,
    pub(super) is_recursive: bool,
    pub(super) is_refresh: bool,
    pub(super) ttl: Option<u64>,
    pub(super) must_exist: Option<bool>,
    pub(super) previous_value: Option<String>,
    pub(super) previous_index: Option<u64>,
}

#[derive(Clone, Default)]
pub(super) struct Node {
    /// `None` for a directory.
    pub(super) value: Option<String>,
    created: u64,
    pub(super) modified: u64,
    /// The TTL, and the index of the write that set it.
    ttl: Option<(u64, u64)>,
}

#[derive(Default)]
pub(super) struct V2Model {
    /// The nodes by path. The root has the empty path, and is not included.
    pub(super) nodes: BTreeMap<String, Node>,
    pub(super) index: u64,
    events: VecDeque<(u64, Value)>,
    /// The lowest index at which a watch can begin.
    oldest_index: u64,
}

/// Returns a node as it is in a response. Of its expiry, only the fact is given.
fn node_json(path: &str, node: &Node) -> Value {
    if path.is_empty() {
        return json!({ "dir": true });
    }
    let mut json =
        json!({ "key": path, "createdIndex": node.created, "modifiedIndex": node.modified });
    match &node.value {
        Some(value) => json["value"] = value.as_str().into(),
        None => json["dir"] = true.into(),
    }
    if node.ttl.is_some() {
        json["expiration"] = true.into();
    }
    json
}

/// Returns the rest of `path` if it is below `directory`. The rest begins with a slash.
fn below<'a>(path: &'a str, directory: &str) -> Option<&'a str> {
    let rest = path.strip_prefix(directory)?;
    rest.starts_with('/').then_some(rest)
}

/// Returns the directories above `path`, from the top down and without the root.
fn ancestors(path: &str) -> impl Iterator<Item = &str> {
    path.match_indices('/').skip(1).map(|(at, _)| &path[..at])
}

impl V2Model {
    fn find(&self, path: &str) -> Result<Node, KeyError> {
        let get = |path: &str| self.nodes.get(path).ok_or((100, path.to_owned()));
        for ancestor in ancestors(path) {
            if get(ancestor)?.value.is_some() {
                return Err((104, ancestor.to_owned()));
            }
        }
        match path {
            "" => Ok(Node::default()),
            _ => get(path).cloned(),
        }
    }

    pub(super) fn is_plain_key(&self, path: &str) -> bool {
        self.nodes
            .get(path)
            .is_some_and(|node| node.value.is_some())
    }

    pub(super) fn read(&self, path: &str, is_recursive: bool) -> Result<Value, KeyError> {
        self.find(path)?;
        let depth = if is_recursive { usize::MAX } else { 1 };
        Ok(json!({ "action": "get", "node": self.listing(path, depth) }))
    }

    fn listing(&self, path: &str, depth: usize) -> Value {
        let mut json = node_json(path, &self.nodes.get(path).cloned().unwrap_or_default());
        let is_listed =
            |rest: &str| depth > 0 && !rest[1..].contains('/') && !rest.starts_with("/_");
        let children = self.nodes.keys();
        let children = children.filter(|child| below(child, path).is_some_and(is_listed));
        let children: Vec<_> = children
            .map(|child| self.listing(child, depth - 1))
            .collect();
        if !children.is_empty() {
            json["nodes"] = children.into();
        }
        json
    }

    /// Returns the events from `index` on that a watch of `path` reports.
    pub(super) fn watch(
        &self,
        path: &str,
        is_recursive: bool,
        index: u64,
    ) -> Result<Vec<Value>, KeyError> {
        let oldest = self.oldest_index;
        if index < oldest {
            return Err((
                401,
                format!("the requested history has been cleared [{oldest}/{index}]"),
            ));
        }
        let is_reported = |event: &Value| {
            let changed = event["node"]["key"].as_str().unwrap_or_default();
            let is_removal = event["action"] == "delete" || event["action"] == "expire";
            changed == path
                || is_recursive && below(changed, path).is_some_and(|rest| !rest.contains("/_"))
                || is_removal && event["node"]["dir"] == true && below(path, changed).is_some()
        };
        let events = self
            .events
            .iter()
            .filter(|(at, event)| *at >= index && is_reported(event));
        Ok(events.map(|(_, event)| event.clone()).collect())
    }

    pub(super) fn write(&mut self, write: &KeyWrite) -> Result<Value, KeyError> {
        let compares = write.previous_value.is_some() || write.previous_index.is_some();
        let (action, path) = match (write.method, write.must_exist) {
            ("POST", _) => ("create", format!("{}/{:020}", write.path, self.index + 1)),
            _ if write.path.is_empty() => return Err((107, "/".to_owned())),
            ("DELETE", _) if compares => ("compareAndDelete", write.path.clone()),
            ("DELETE", _) => ("delete", write.path.clone()),
            (_, Some(false)) => ("create", write.path.clone()),
            _ if compares => ("compareAndSwap", write.path.clone()),
            (_, Some(true)) => ("update", write.path.clone()),
            (_, None) => ("set", write.path.clone()),
        };
        let before = match self.find(&path) {
            Err((100, _)) if action == "create" || action == "set" && !write.is_refresh => None,
            found => Some(found?),
        };
        if let Some(before) = &before {
            self.check_change(write, action, (&path, before))?;
        }
        if write.method == "DELETE" {
            return Ok(self.remove(action, &path));
        }
        let index = self.index + 1;
        let new = |value, ttl: Option<u64>| Node {
            value,
            created: index,
            modified: index,
            ttl: ttl.map(|ttl| (ttl, index)),
        };
        let mut node = new(
            (!write.is_directory).then(|| write.value.clone()),
            write.ttl,
        );
        if let Some(before) = &before {
            if action != "set" {
                node.created = before.created;
                node.value = before.value.as_ref().map(|_| write.value.clone());
            }
            if write.is_refresh {
                node.value.clone_from(&before.value);
            }
        }
        let mut event = json!({ "action": action, "node": node_json(&path, &node) });
        if let Some(before) = before {
            event["prevNode"] = node_json(&path, &before);
            if before.value.is_none() {
                node.modified = before.modified;
            }
        }
        for ancestor in ancestors(&path) {
            self.nodes
                .entry(ancestor.to_owned())
                .or_insert(new(None, None));
        }
        self.nodes.insert(path, node);
        Ok(self.record(event, write.is_refresh))
    }

    /// Checks that `write` may change the node `before`, which exists at `path`.
    fn check_change(
        &self,
        write: &KeyWrite,
        action: &str,
        (path, before): (&str, &Node),
    ) -> Result<(), KeyError> {
        let has_children = self.nodes.keys().any(|other| below(other, path).is_some());
        let code = match (action, &before.value) {
            ("create", _) => 105,
            ("update", None) if write.value.is_empty() => return Ok(()),
            ("delete", None) if write.is_recursive || write.is_directory && !has_children => {
                return Ok(());
            }
            ("delete", None) if write.is_directory => 108,
            (_, None) => 102,
            (_, Some(value)) => {
                let wrong_value = write.previous_value.iter().filter(|given| *given != value);
                let wrong_index = write
                    .previous_index
                    .filter(|given| *given != before.modified);
                let mismatches: Vec<_> = wrong_value
                    .map(|given| format!("[{given} != {value}]"))
                    .chain(wrong_index.map(|given| format!("[{given} != {}]", before.modified)))
                    .collect();
                return match mismatches.is_empty() {
                    true => Ok(()),
                    false => Err((101, mismatches.join(" "))),
                };
            }
        };
        Err((code, path.to_owned()))
    }

    /// Removes the nodes with [`SHORT_TTL`], in the order in which they got it.
    pub(super) fn expire(&mut self) {
        let first = |nodes: &BTreeMap<String, Node>| {
            let expiring = nodes
                .iter()
                .filter_map(|(path, node)| Some((node.ttl?, path.clone())));
            expiring.min().filter(|((ttl, _), _)| *ttl == SHORT_TTL)
        };
        while let Some((_, path)) = first(&self.nodes) {
            self.remove("expire", &path);
        }
    }

    fn remove(&mut self, action: &str, path: &str) -> Value {
        let before = self.nodes.remove(path).expect("the node exists");
        self.nodes.retain(|other, _| below(other, path).is_none());
        let mut node =
            json!({ "key": path, "createdIndex": before.created, "modifiedIndex": self.index + 1 });
        if before.value.is_none() {
            node["dir"] = true.into();
        }
        let event = json!({ "action": action, "node": node, "prevNode": node_json(path, &before) });
        self.record(event, false)
    }

    fn record(&mut self, event: Value, is_refresh: bool) -> Value {
        self.index += 1;
        if !is_refresh {
            self.events.push_back((self.index, event.clone()));
        }
        if self.events.len() > EVENTS_MAX {
            self.oldest_index = self.events.pop_front().map_or(0, |(index, _)| index + 1);
        }
        event
    }
}

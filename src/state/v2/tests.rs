//! Tests of the v2 state machine: keys, expiry, watches, users and roles.

use super::*;
use crate::state::PasswordHash;
use crate::state::name::{RoleName, UserName};

/// Test fixture: a v2 state machine, together with the database rows that a store would hold for it.
struct V2Fixture {
    state: V2State,
    stored: PersistedV2StateRecords,
}

/// Creates a fixture whose v2 index starts at 0, so that the first change has index 1.
impl Default for V2Fixture {
    fn default() -> V2Fixture {
        let meta = V2StateMeta {
            index: 0,
            ..V2StateMeta::default()
        };
        let stored = PersistedV2StateRecords {
            meta,
            ..PersistedV2StateRecords::default()
        };
        V2Fixture {
            state: V2State::restore(stored.clone()),
            stored,
        }
    }
}

impl V2Fixture {
    fn apply(&mut self, caller: Caller, op: Op) -> Result<V2Response, V2Rejection> {
        let mut rows = Vec::new();
        let result = self.state.apply(
            Command { caller, op },
            crate::state::Version::CURRENT,
            &mut rows,
        );
        assert!(
            result.is_ok() || rows.is_empty(),
            "a rejected command must write nothing"
        );
        rows.into_iter().for_each(|row| self.stored.put(row));
        assert_eq!(
            self.stored,
            self.state.image(),
            "the stored rows must match the state"
        );
        assert_eq!(V2State::restore(self.stored.clone()), self.state);
        result
    }

    /// Applies a write without a permission check, and formats the result.
    fn write(&mut self, write: KeyWrite) -> String {
        match self.apply(Caller::Decided, Op::Write(write)) {
            Ok(V2Response::Written(event, _)) => format_event(&event),
            Ok(other) => panic!("{other:?}"),
            Err(error) => error.to_string(),
        }
    }

    fn change(&mut self, change: AuthChange) -> Result<V2Response, V2Rejection> {
        self.apply(Caller::Guest, Op::Change(change))
    }

    /// Creates a role with the given `read` and `write` key patterns, and a user who holds that role. Both are called
    /// `name`. Returns a `Caller` for the new user.
    fn user(&mut self, name: &str, read: &[&str], write: &[&str]) -> Caller {
        let list = |patterns: &[&str]| Some(patterns.iter().map(|&text| text.to_owned()).collect());
        let role = RoleChange {
            name: name.into(),
            patterns: Role {
                read: list(read),
                write: list(write),
            },
            ..RoleChange::default()
        };
        self.change(AuthChange::PutRole(role)).unwrap();
        self.change(AuthChange::PutUser(user(name, &[name])))
            .unwrap();
        self.caller(name)
    }

    /// Returns the first event at or after the v2 index `index` that `caller` receives when it watches `keys`.
    fn next_event(
        &self,
        caller: &Caller,
        keys: &str,
        recursive: bool,
        index: u64,
    ) -> Result<Option<(u64, &V2KeyEvent)>, V2Rejection> {
        let scope = V2KeyOrSubtree::new(keys, recursive).unwrap();
        self.state.next_event(caller, &scope, index)
    }

    /// Returns a `Caller` that stands for the user `name`, as if the user had authenticated with the current password.
    fn caller(&self, name: &str) -> Caller {
        let (_, index) = self.state.password(&name.into()).unwrap();
        Caller::User(name.into(), index)
    }
}

fn user(name: &str, roles: &[&str]) -> UserChange {
    UserChange {
        name: name.into(),
        password: Some(PasswordHash("hash".into())),
        roles: (!roles.is_empty()).then(|| roles.iter().map(|&role| role.into()).collect()),
        ..UserChange::default()
    }
}

fn path(text: &str) -> Path {
    Path::new(text).unwrap()
}

fn put(key: &str, value: &'static str) -> KeyWrite {
    KeyWrite {
        value: value.into(),
        ..KeyWrite::new(V2WriteMethod::Put, path(key))
    }
}

fn format_event(event: &V2KeyEvent) -> String {
    let node = |node: &V2TreeNode| {
        let value = match &node.content {
            V2NodeContent::Directory => "dir".to_owned(),
            V2NodeContent::Value(value) => format!("{:?}", text(value)),
        };
        format!("{value}@{}/{}", node.modified, node.created)
    };
    let before = event.previous.as_ref().map_or("-".to_owned(), node);
    format!(
        "{:?} {} {before} → {}",
        event.action,
        event.path,
        node(&event.node)
    )
}

#[test]
fn v2_key_writes_give_the_same_results_as_etcd() {
    let mut fixture = V2Fixture::default();
    let when = |write: KeyWrite, exists, value: &'static str, index| KeyWrite {
        conditions: V2WriteConditions {
            exists,
            value: value.into(),
            index,
        },
        ..write
    };
    let delete = |key, recursive| KeyWrite {
        recursive,
        ..KeyWrite::new(V2WriteMethod::Delete, path(key))
    };
    let post = |key| KeyWrite::new(V2WriteMethod::Post, path(key));
    for (write, expected) in [
        (put("/a", "1"), r#"Set /a - → "1"@1/1"#),
        (put("/a", "2"), r#"Set /a "1"@1/1 → "2"@2/2"#),
        (put("/a/b", "1"), "NotADirectory: /a"),
        (when(put("/a", "3"), Some(false), "", 0), "Exists: /a"),
        (
            when(put("/a", "3"), Some(true), "", 0),
            r#"Update /a "2"@2/2 → "3"@3/2"#,
        ),
        (
            when(put("/a", "4"), None, "x", 9),
            "CompareFailed: [x != 3] [9 != 3]",
        ),
        (
            when(put("/a", "4"), None, "3", 3),
            r#"CompareAndSwap /a "3"@3/2 → "4"@4/2"#,
        ),
        (when(put("/x/y/z", "4"), Some(true), "", 0), "NotFound: /x"),
        (put("/d/e/f", "1"), r#"Set /d/e/f - → "1"@5/5"#),
        (put("/d", "1"), "NotAFile: /d"),
        (post("/d"), r#"Create /d/00000000000000000006 - → ""@6/6"#),
        (delete("/d", false), "NotAFile: /d"),
        (
            when(delete("/a", false), None, "3", 0),
            "CompareFailed: [3 != 4]",
        ),
        (
            when(delete("/a", false), None, "4", 0),
            r#"CompareAndDelete /a "4"@4/2 → ""@7/2"#,
        ),
        (delete("/d", true), "Delete /d dir@5/5 → dir@8/5"),
        (delete("/", true), "RootIsReadOnly: /"),
        (delete("/d/e", true), "NotFound: /d"),
    ] {
        assert_eq!(fixture.write(write.clone()), expected, "{write:?}");
    }
    assert_eq!(fixture.stored.nodes.len(), 0, "all nodes were deleted");
}

#[test]
fn non_recursive_directory_delete_requires_an_empty_directory() {
    let mut fixture = V2Fixture::default();
    fixture.write(put("/d/e", "1"));
    let delete = |key| KeyWrite {
        directory: true,
        ..KeyWrite::new(V2WriteMethod::Delete, path(key))
    };
    assert_eq!(fixture.write(delete("/d")), "NotEmpty: /d");
    fixture.write(delete("/d/e"));
    assert_eq!(fixture.write(delete("/d")), "Delete /d dir@1/1 → dir@3/1");
}

#[test]
fn size_of_a_v2_deletion_or_expiry_includes_the_descendants() {
    let mut fixture = V2Fixture::default();
    fixture.write(KeyWrite {
        directory: true,
        expires: Some(10),
        ..put("/a", "")
    });
    for key in ["/a/b", "/a/c/d", "/ab"] {
        fixture.write(put(key, "1"));
    }
    let delete = |recursive| {
        Op::Write(KeyWrite {
            recursive,
            ..KeyWrite::new(V2WriteMethod::Delete, path("/a"))
        })
    };
    for (op, limit, expected) in [
        (delete(true), 100, 4),
        (delete(true), 2, 2),
        (delete(false), 100, 1),
        (Op::Expire(9), 100, 0),
        (Op::Expire(10), 100, 4),
        (Op::Write(put("/a/b", "2")), 100, 0),
    ] {
        assert_eq!(
            fixture.state.keys_deleted_by(&op, limit),
            expected,
            "{op:?}"
        );
    }
}

#[test]
fn v2_keys_and_directories_expire_in_order_of_their_expiry_time() {
    let mut fixture = V2Fixture::default();
    let until = |write, expiry| KeyWrite {
        expires: Some(expiry),
        ..write
    };
    fixture.write(until(put("/b", "1"), 20));
    fixture.write(KeyWrite {
        directory: true,
        ..until(put("/a", ""), 10)
    });
    fixture.write(put("/a/x", "1"));
    fixture.write(until(put("/c", "1"), 30));
    // Setting the key again without a TTL clears its expiry.
    fixture.write(until(put("/d", "1"), 15));
    fixture.write(put("/d", "2"));
    assert_eq!(fixture.state.next_expiry(), Some(10));
    fixture.apply(Caller::Guest, Op::Expire(20)).unwrap();
    let remaining: Vec<String> = fixture.stored.nodes.keys().map(Path::to_string).collect();
    assert_eq!(remaining, ["/c", "/d"]);
    // A watcher of a key receives the expiry of its parent directory.
    let next_event = |key| {
        fixture
            .next_event(&Caller::Guest, key, false, 7)
            .unwrap()
            .unwrap()
    };
    let (at, event) = next_event("/a/x");
    assert_eq!(
        (at, event.action, &event.path),
        (7, V2EventAction::Expire, &path("/a"))
    );
    assert_eq!(next_event("/b").0, 8);
}

#[test]
fn v2_event_history_keeps_the_last_1000_events() {
    let mut fixture = V2Fixture::default();
    for _ in 0..1002 {
        let (caller, op) = (Caller::Guest, Op::Write(put("/a", "v")));
        let mut rows = Vec::new();
        fixture
            .state
            .apply(
                Command { caller, op },
                crate::state::Version::CURRENT,
                &mut rows,
            )
            .unwrap();
        rows.into_iter().for_each(|row| fixture.stored.put(row));
    }
    let event = |index| fixture.next_event(&Caller::Guest, "/a", false, index);
    let Err(V2Rejection::Key(cleared)) = event(2) else {
        panic!("the event should have been evicted from the history");
    };
    assert_eq!(cleared.fault, KeyErrorKind::Cleared);
    assert_eq!(
        cleared.cause,
        "the requested history has been cleared [3/2]"
    );
    assert_eq!(event(3).unwrap().unwrap().0, 3);
    assert_eq!(event(1003), Ok(None));
    assert_eq!(fixture.stored.events.len(), 1000);
    assert_eq!(V2State::restore(fixture.stored.clone()), fixture.state);
}

#[test]
fn recursive_v2_watch_skips_hidden_underscore_keys() {
    let mut fixture = V2Fixture::default();
    fixture.write(put("/a/_b/c", "1"));
    let event = |watched, recursive| {
        let result = fixture.next_event(&Caller::Guest, watched, recursive, 1);
        result.unwrap()
    };
    assert_eq!(event("/a", true), None);
    assert!(event("/a/_b", true).is_some());
    assert!(event("/a/_b/c", false).is_some());
    assert_eq!(event("/a/_b", false), None);
}

#[test]
fn v2_permissions_are_checked_when_the_log_entry_is_applied() {
    let mut fixture = V2Fixture::default();
    let alice = fixture.user("alice", &["/a*"], &["/a*"]);
    let bob = fixture.user("bob", &[], &["/a"]);
    fixture
        .change(AuthChange::PutUser(user("root", &[])))
        .unwrap();
    fixture.change(AuthChange::Enable).unwrap();
    let root = fixture.caller("root");
    let mut write = |caller: &Caller, key| {
        let result = fixture.apply(caller.clone(), Op::Write(put(key, "v")));
        result.map(|result| matches!(result, V2Response::Written(_, true)))
    };
    // By default, the role `guest` allows everything.
    assert_eq!(write(&Caller::Guest, "/x"), Ok(true));
    assert_eq!(write(&alice, "/a1"), Ok(true));
    assert_eq!(write(&alice, "/x"), Err(V2Rejection::Denied));
    assert_eq!(
        write(&bob, "/a"),
        Ok(false),
        "a write-only user must not see the previous value"
    );
    assert_eq!(write(&root, "/x"), Ok(true));
    assert_eq!(write(&Caller::Unverified, "/x"), Err(V2Rejection::Again));
    assert_eq!(
        write(&Caller::Certificate("alice".into()), "/x"),
        Err(V2Rejection::Denied)
    );
    assert_eq!(write(&Caller::Certificate("nobody".into()), "/x"), Ok(true));
    let change = |change| Op::Change(change);
    let delete_guest = AuthChange::DeleteRole("guest".into());
    let rejected = fixture.apply(alice.clone(), change(delete_guest.clone()));
    assert_eq!(rejected, Err(V2Rejection::Denied));
    fixture.apply(root.clone(), change(delete_guest)).unwrap();
    let rejected = fixture.apply(Caller::Guest, Op::Write(put("/x", "v")));
    assert_eq!(rejected, Err(V2Rejection::Denied));
    // A request whose password was verified before a password change must be retried.
    let change_password = AuthChange::PutUser(UserChange {
        password: Some(PasswordHash("other".into())),
        ..user("alice", &[])
    });
    fixture.apply(root, change(change_password)).unwrap();
    let late = fixture.apply(alice, Op::Write(put("/a1", "v")));
    assert_eq!(late, Err(V2Rejection::Again));
}

#[test]
fn v2_directory_listing_omits_children_without_read_permission() {
    let mut fixture = V2Fixture::default();
    for key in ["/d/a", "/d/b", "/d/_c", "/d/e/f"] {
        fixture.write(put(key, "v"));
    }
    let some = fixture.user("some", &["/d", "/d/b"], &[]);
    let nested = fixture.user("way", &["/d", "/d/e/*"], &[]);
    let all = fixture.user("all", &["/d*"], &[]);
    fixture
        .change(AuthChange::PutUser(user("root", &[])))
        .unwrap();
    fixture.change(AuthChange::Enable).unwrap();
    let read = |caller: &Caller, recursive| {
        let scope = V2KeyOrSubtree::new("/d", recursive).unwrap();
        let shown = fixture.state.read(caller, &scope)?;
        let names = shown.nodes.iter().map(|node| node.path.to_string());
        Ok::<_, V2Rejection>(names.collect::<Vec<_>>())
    };
    assert_eq!(read(&some, false).unwrap(), ["/d/b"]);
    assert_eq!(
        read(&nested, false).unwrap(),
        ["/d/e"],
        "a directory is listed if the caller may read its keys"
    );
    assert_eq!(read(&some, true), Err(V2Rejection::Denied));
    assert_eq!(read(&all, true).unwrap(), ["/d/a", "/d/b", "/d/e"]);
}

/// A permission on the pattern `/d/*` allows a request for `/d/` if `/d` is a directory, but not if `/d` is a key.
#[test]
fn permission_on_directory_contents_does_not_cover_a_key_named_like_the_directory() {
    let mut fixture = V2Fixture::default();
    fixture.write(put("/d/a", "v"));
    let alice = fixture.user("alice", &["/d/*"], &["/d/*"]);
    let writer = fixture.user("writer", &[], &["/d/*"]);
    fixture
        .change(AuthChange::PutUser(user("root", &[])))
        .unwrap();
    fixture.change(AuthChange::Enable).unwrap();
    let slash = |method, directory| KeyWrite {
        slash: true,
        directory,
        recursive: method == V2WriteMethod::Delete,
        value: "mine".into(),
        ..KeyWrite::new(method, path("/d"))
    };
    let read = |fixture: &V2Fixture, keys: &str, recursive| {
        let scope = V2KeyOrSubtree::new(keys, recursive).unwrap();
        fixture.state.read(&alice, &scope).map(drop)
    };
    for recursive in [false, true] {
        assert_eq!(read(&fixture, "/d/", recursive), Ok(()));
        assert_eq!(read(&fixture, "/d", recursive), Err(V2Rejection::Denied));
    }
    let start_index = fixture.state.index() + 1;
    let write = |fixture: &mut V2Fixture, write| {
        let result = fixture.apply(alice.clone(), Op::Write(write));
        result.map(drop)
    };
    assert_eq!(
        write(&mut fixture, slash(V2WriteMethod::Post, false)),
        Ok(())
    );
    assert_eq!(
        write(&mut fixture, slash(V2WriteMethod::Put, false)),
        Err(V2Rejection::Denied)
    );
    assert_eq!(
        write(&mut fixture, slash(V2WriteMethod::Delete, false)),
        Ok(())
    );
    assert_eq!(write(&mut fixture, slash(V2WriteMethod::Put, true)), Ok(()));
    assert_eq!(
        write(&mut fixture, slash(V2WriteMethod::Delete, false)),
        Ok(())
    );
    // Once `/d` is a key, the user can neither read, watch nor change it.
    assert_eq!(
        fixture.write(put("/d", "secret")).split(' ').next(),
        Some("Set")
    );
    assert_eq!(read(&fixture, "/d/", false), Err(V2Rejection::Denied));
    for directory in [false, true] {
        for method in [
            V2WriteMethod::Put,
            V2WriteMethod::Post,
            V2WriteMethod::Delete,
        ] {
            let rejected = write(&mut fixture, slash(method, directory));
            assert_eq!(rejected, Err(V2Rejection::Denied), "{method:?} {directory}");
        }
    }
    fixture.write(KeyWrite::new(V2WriteMethod::Delete, path("/d")));
    let mut actions = Vec::new();
    let mut next = start_index;
    while let Some((at, event)) = fixture.next_event(&alice, "/d/", true, next).unwrap() {
        actions.push(event.action);
        next = at + 1;
    }
    use V2EventAction::{Create, Delete, Set};
    assert_eq!(actions, [Create, Delete, Set, Delete]);
    let rejected = fixture
        .next_event(&writer, "/d/", true, start_index)
        .map(drop);
    assert_eq!(rejected, Err(V2Rejection::Denied));
}

#[test]
fn user_roles_are_changed_by_grant_and_revoke() {
    let mut fixture = V2Fixture::default();
    let change = |grant: &[&str], revoke: &[&str]| {
        let names = |names: &[&str]| names.iter().map(|&name| name.into()).collect();
        AuthChange::PutUser(UserChange {
            name: "u".into(),
            grant: names(grant),
            revoke: names(revoke),
            ..UserChange::default()
        })
    };
    let (u, r) = (UserName::from("u"), RoleName::from("r"));
    let rejected = |error: AuthError| Err(V2Rejection::Auth(error));
    assert_eq!(
        fixture.change(change(&["r"], &[])),
        rejected(AuthError::NoUser(u.clone()))
    );
    let new = fixture.change(AuthChange::PutUser(user("u", &[])));
    let response = |roles, is_new| {
        Ok(V2Response::Changed(AuthChangeResponse::User(
            u.clone(),
            roles,
            is_new,
        )))
    };
    assert_eq!(new, response(None, true));
    assert_eq!(
        fixture.change(change(&["s", "r"], &[])),
        response(Some(vec![r.clone(), "s".into()]), false)
    );
    let again = rejected(AuthError::RoleIsGranted(r.clone(), u.clone()));
    assert_eq!(fixture.change(change(&["t", "r"], &[])), again);
    assert_eq!(
        fixture.change(change(&[], &["t"])),
        rejected(AuthError::RoleNotGranted("t".into(), u.clone()))
    );
    assert_eq!(
        fixture.change(change(&[], &[])),
        rejected(AuthError::UserUnchanged)
    );
    assert_eq!(
        fixture.change(change(&["t"], &["t", "s"])),
        response(Some(vec![r]), false)
    );
}

#[test]
fn v2_role_update_based_on_stale_state_overwrites_a_concurrent_permission_grant() {
    let mut fixture = V2Fixture::default();
    fixture.user("u", &["/a"], &[]);
    let revoke = |pattern: &str| {
        AuthChange::PutRole(RoleChange {
            name: "u".into(),
            revoke: Some(Role {
                read: Some(vec![pattern.to_owned()]),
                write: None,
            }),
            ..RoleChange::default()
        })
    };
    let plan = fixture.state.plan(&revoke("/a")).unwrap();
    let grant = RoleChange {
        name: "u".into(),
        grant: Some(Role {
            read: Some(vec!["/b".to_owned()]),
            write: None,
        }),
        ..RoleChange::default()
    };
    fixture.change(AuthChange::PutRole(grant)).unwrap();
    let rejected = fixture.apply(Caller::Guest, Op::Store(plan.writes.clone()));
    assert_eq!(
        rejected,
        Err(V2Rejection::Denied),
        "only a member may propose planned writes"
    );
    fixture
        .apply(Caller::Decided, Op::Store(plan.writes))
        .unwrap();
    let role = fixture.state.role(&Caller::Guest, &"u".into()).unwrap();
    assert_eq!(role.read, Some(vec![]), "the grant is lost, as with etcd");
}

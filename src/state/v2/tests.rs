//! Tests of the v2 state machine: keys, expiry, watches, users and roles.

use super::*;
use crate::state::PasswordHash;
use crate::state::name::{RoleName, UserName};

/// A v2 state, together with the rows that a store would hold for it.
struct World {
    state: V2,
    stored: Image,
}

/// Starts at index 0, so that the first change has index 1.
impl Default for World {
    fn default() -> World {
        let meta = Meta {
            index: 0,
            ..Meta::default()
        };
        let stored = Image {
            meta,
            ..Image::default()
        };
        World {
            state: V2::restore(stored.clone()),
            stored,
        }
    }
}

impl World {
    fn apply(&mut self, caller: Caller, op: Op) -> Result<Done, Refusal> {
        let mut rows = Vec::new();
        let result = self.state.apply(Command { caller, op }, &mut rows);
        assert!(
            result.is_ok() || rows.is_empty(),
            "what is refused writes nothing"
        );
        rows.into_iter().for_each(|row| self.stored.put(row));
        assert_eq!(self.stored, self.state.image(), "the store holds the state");
        assert_eq!(V2::restore(self.stored.clone()), self.state);
        result
    }

    /// Applies a write without a permission check, and formats the result.
    fn write(&mut self, write: KeyWrite) -> String {
        match self.apply(Caller::Decided, Op::Write(write)) {
            Ok(Done::Written(event, _)) => shown(&event),
            Ok(other) => panic!("{other:?}"),
            Err(refusal) => refusal.to_string(),
        }
    }

    fn change(&mut self, change: AuthChange) -> Result<Done, Refusal> {
        self.apply(Caller::Guest, Op::Change(change))
    }

    /// Creates a user and a role of the same name with these patterns, and returns the user as a caller.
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

    /// Returns the first event from `index` on that a watch by `caller` receives.
    fn told(
        &self,
        caller: &Caller,
        keys: &str,
        recursive: bool,
        index: u64,
    ) -> Result<Option<(u64, &Event)>, Refusal> {
        let scope = Scope::new(keys, recursive).unwrap();
        self.state.told(caller, &scope, index)
    }

    /// Returns a caller for the user `name`, verified against the user's current password.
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
        ..KeyWrite::new(Method::Put, path(key))
    }
}

fn shown(event: &Event) -> String {
    let node = |node: &Node| {
        let value = match &node.content {
            Content::Directory => "dir".to_owned(),
            Content::Value(value) => format!("{:?}", text(value)),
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
fn keys_are_written_as_by_etcd() {
    let mut world = World::default();
    let when = |write: KeyWrite, exists, value: &'static str, index| KeyWrite {
        conditions: Conditions {
            exists,
            value: value.into(),
            index,
        },
        ..write
    };
    let delete = |key, recursive| KeyWrite {
        recursive,
        ..KeyWrite::new(Method::Delete, path(key))
    };
    let post = |key| KeyWrite::new(Method::Post, path(key));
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
        assert_eq!(world.write(write.clone()), expected, "{write:?}");
    }
    assert_eq!(world.stored.nodes.len(), 0, "everything is gone");
}

#[test]
fn a_directory_is_deleted_as_one_if_it_is_empty() {
    let mut world = World::default();
    world.write(put("/d/e", "1"));
    let delete = |key| KeyWrite {
        directory: true,
        ..KeyWrite::new(Method::Delete, path(key))
    };
    assert_eq!(world.write(delete("/d")), "NotEmpty: /d");
    world.write(delete("/d/e"));
    assert_eq!(world.write(delete("/d")), "Delete /d dir@1/1 → dir@3/1");
}

#[test]
fn what_has_expired_goes_in_its_order_and_takes_along_what_stands_below() {
    let mut world = World::default();
    let until = |write, end| KeyWrite {
        expires: Some(end),
        ..write
    };
    world.write(until(put("/b", "1"), 20));
    world.write(KeyWrite {
        directory: true,
        ..until(put("/a", ""), 10)
    });
    world.write(put("/a/x", "1"));
    world.write(until(put("/c", "1"), 30));
    // Setting the key again without a TTL clears its expiry.
    world.write(until(put("/d", "1"), 15));
    world.write(put("/d", "2"));
    assert_eq!(world.state.next_end(), Some(10));
    world.apply(Caller::Guest, Op::Expire(20)).unwrap();
    let left: Vec<String> = world.stored.nodes.keys().map(Path::to_string).collect();
    assert_eq!(left, ["/c", "/d"]);
    // A watcher of a key receives the expiry of its parent directory.
    let told = |key| world.told(&Caller::Guest, key, false, 7).unwrap().unwrap();
    let (at, event) = told("/a/x");
    assert_eq!(
        (at, event.action, &event.path),
        (7, Action::Expire, &path("/a"))
    );
    assert_eq!(told("/b").0, 8);
}

#[test]
fn a_thousand_changes_are_told() {
    let mut world = World::default();
    for _ in 0..1002 {
        let (caller, op) = (Caller::Guest, Op::Write(put("/a", "v")));
        let mut rows = Vec::new();
        world
            .state
            .apply(Command { caller, op }, &mut rows)
            .unwrap();
        rows.into_iter().for_each(|row| world.stored.put(row));
    }
    let event = |index| world.told(&Caller::Guest, "/a", false, index);
    let Err(Refusal::Key(cleared)) = event(2) else {
        panic!("it is told no more");
    };
    assert_eq!(cleared.fault, Fault::Cleared);
    assert_eq!(
        cleared.cause,
        "the requested history has been cleared [3/2]"
    );
    assert_eq!(event(3).unwrap().unwrap().0, 3);
    assert_eq!(event(1003), Ok(None));
    assert_eq!(world.stored.events.len(), 1000);
    assert_eq!(V2::restore(world.stored.clone()), world.state);
}

#[test]
fn hidden_keys_are_not_told_to_those_who_watch_from_above() {
    let mut world = World::default();
    world.write(put("/a/_b/c", "1"));
    let event = |watched, recursive| {
        let told = world.told(&Caller::Guest, watched, recursive, 1);
        told.unwrap()
    };
    assert_eq!(event("/a", true), None);
    assert!(event("/a/_b", true).is_some());
    assert!(event("/a/_b/c", false).is_some());
    assert_eq!(event("/a/_b", false), None);
}

#[test]
fn rights_are_decided_where_the_entry_stands() {
    let mut world = World::default();
    let alice = world.user("alice", &["/a*"], &["/a*"]);
    let bob = world.user("bob", &[], &["/a"]);
    world
        .change(AuthChange::PutUser(user("root", &[])))
        .unwrap();
    world.change(AuthChange::Enable).unwrap();
    let root = world.caller("root");
    let mut write = |caller: &Caller, key| {
        let done = world.apply(caller.clone(), Op::Write(put(key, "v")));
        done.map(|done| matches!(done, Done::Written(_, true)))
    };
    // By default, the role `guest` allows everything.
    assert_eq!(write(&Caller::Guest, "/x"), Ok(true));
    assert_eq!(write(&alice, "/a1"), Ok(true));
    assert_eq!(write(&alice, "/x"), Err(Refusal::Denied));
    assert_eq!(
        write(&bob, "/a"),
        Ok(false),
        "who may only write learns nothing"
    );
    assert_eq!(write(&root, "/x"), Ok(true));
    assert_eq!(write(&Caller::Unverified, "/x"), Err(Refusal::Again));
    assert_eq!(
        write(&Caller::Certificate("alice".into()), "/x"),
        Err(Refusal::Denied)
    );
    assert_eq!(write(&Caller::Certificate("nobody".into()), "/x"), Ok(true));
    let change = |change| Op::Change(change);
    let delete_guest = AuthChange::DeleteRole("guest".into());
    let refused = world.apply(alice.clone(), change(delete_guest.clone()));
    assert_eq!(refused, Err(Refusal::Denied));
    world.apply(root.clone(), change(delete_guest)).unwrap();
    let refused = world.apply(Caller::Guest, Op::Write(put("/x", "v")));
    assert_eq!(refused, Err(Refusal::Denied));
    // A request whose password was verified before a password change must be retried.
    let again = AuthChange::PutUser(UserChange {
        password: Some(PasswordHash("other".into())),
        ..user("alice", &[])
    });
    world.apply(root, change(again)).unwrap();
    let late = world.apply(alice, Op::Write(put("/a1", "v")));
    assert_eq!(late, Err(Refusal::Again));
}

#[test]
fn a_listing_shows_what_could_be_read_alone() {
    let mut world = World::default();
    for key in ["/d/a", "/d/b", "/d/_c", "/d/e/f"] {
        world.write(put(key, "v"));
    }
    let some = world.user("some", &["/d", "/d/b"], &[]);
    let way = world.user("way", &["/d", "/d/e/*"], &[]);
    let all = world.user("all", &["/d*"], &[]);
    world
        .change(AuthChange::PutUser(user("root", &[])))
        .unwrap();
    world.change(AuthChange::Enable).unwrap();
    let read = |caller: &Caller, recursive| {
        let scope = Scope::new("/d", recursive).unwrap();
        let shown = world.state.read(caller, &scope)?;
        let names = shown.nodes.iter().map(|node| node.path.to_string());
        Ok::<_, Refusal>(names.collect::<Vec<_>>())
    };
    assert_eq!(read(&some, false).unwrap(), ["/d/b"]);
    assert_eq!(read(&way, false).unwrap(), ["/d/e"], "whose keys it may");
    assert_eq!(read(&some, true), Err(Refusal::Denied));
    assert_eq!(read(&all, true).unwrap(), ["/d/a", "/d/b", "/d/e"]);
}

/// The pattern `/d/*` covers `/d/` while that is a directory, but never a key `/d`.
#[test]
fn a_slash_opens_a_directory_and_no_key() {
    let mut world = World::default();
    world.write(put("/d/a", "v"));
    let alice = world.user("alice", &["/d/*"], &["/d/*"]);
    let writer = world.user("writer", &[], &["/d/*"]);
    world
        .change(AuthChange::PutUser(user("root", &[])))
        .unwrap();
    world.change(AuthChange::Enable).unwrap();
    let slash = |method, directory| KeyWrite {
        slash: true,
        directory,
        recursive: method == Method::Delete,
        value: "mine".into(),
        ..KeyWrite::new(method, path("/d"))
    };
    let read = |world: &World, keys: &str, recursive| {
        let scope = Scope::new(keys, recursive).unwrap();
        world.state.read(&alice, &scope).map(drop)
    };
    for recursive in [false, true] {
        assert_eq!(read(&world, "/d/", recursive), Ok(()));
        assert_eq!(read(&world, "/d", recursive), Err(Refusal::Denied));
    }
    let began = world.state.index() + 1;
    let write = |world: &mut World, write| {
        let done = world.apply(alice.clone(), Op::Write(write));
        done.map(drop)
    };
    assert_eq!(write(&mut world, slash(Method::Post, false)), Ok(()));
    assert_eq!(
        write(&mut world, slash(Method::Put, false)),
        Err(Refusal::Denied)
    );
    assert_eq!(write(&mut world, slash(Method::Delete, false)), Ok(()));
    assert_eq!(write(&mut world, slash(Method::Put, true)), Ok(()));
    assert_eq!(write(&mut world, slash(Method::Delete, false)), Ok(()));
    // Once `/d` is a key, the user can neither read, watch nor change it.
    assert_eq!(
        world.write(put("/d", "secret")).split(' ').next(),
        Some("Set")
    );
    assert_eq!(read(&world, "/d/", false), Err(Refusal::Denied));
    for directory in [false, true] {
        for method in [Method::Put, Method::Post, Method::Delete] {
            let refused = write(&mut world, slash(method, directory));
            assert_eq!(refused, Err(Refusal::Denied), "{method:?} {directory}");
        }
    }
    world.write(KeyWrite::new(Method::Delete, path("/d")));
    let mut told = Vec::new();
    let mut next = began;
    while let Some((at, event)) = world.told(&alice, "/d/", true, next).unwrap() {
        told.push(event.action);
        next = at + 1;
    }
    use Action::{Create, Delete, Set};
    assert_eq!(told, [Create, Delete, Set, Delete]);
    let refused = world.told(&writer, "/d/", true, began).map(drop);
    assert_eq!(refused, Err(Refusal::Denied));
}

#[test]
fn roles_of_users_change_by_what_is_granted_and_revoked() {
    let mut world = World::default();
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
    let refused = |error: AuthError| Err(Refusal::Auth(error));
    assert_eq!(
        world.change(change(&["r"], &[])),
        refused(AuthError::NoUser(u.clone()))
    );
    let new = world.change(AuthChange::PutUser(user("u", &[])));
    let answer = |roles, is_new| Ok(Done::Changed(AuthAnswer::User(u.clone(), roles, is_new)));
    assert_eq!(new, answer(None, true));
    assert_eq!(
        world.change(change(&["s", "r"], &[])),
        answer(Some(vec![r.clone(), "s".into()]), false)
    );
    let again = refused(AuthError::RoleIsGranted(r.clone(), u.clone()));
    assert_eq!(world.change(change(&["t", "r"], &[])), again);
    assert_eq!(
        world.change(change(&[], &["t"])),
        refused(AuthError::RoleNotGranted("t".into(), u.clone()))
    );
    assert_eq!(
        world.change(change(&[], &[])),
        refused(AuthError::UserUnchanged)
    );
    assert_eq!(
        world.change(change(&["t"], &["t", "s"])),
        answer(Some(vec![r]), false)
    );
}

#[test]
fn what_a_member_found_out_is_written_as_it_is() {
    let mut world = World::default();
    world.user("u", &["/a"], &[]);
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
    let found = world.state.plan(&revoke("/a")).unwrap();
    let grant = RoleChange {
        name: "u".into(),
        grant: Some(Role {
            read: Some(vec!["/b".to_owned()]),
            write: None,
        }),
        ..RoleChange::default()
    };
    world.change(AuthChange::PutRole(grant)).unwrap();
    let refused = world.apply(Caller::Guest, Op::Store(found.writes.clone()));
    assert_eq!(
        refused,
        Err(Refusal::Denied),
        "only members say what is to be stored"
    );
    world
        .apply(Caller::Decided, Op::Store(found.writes))
        .unwrap();
    let role = world.state.role(&Caller::Guest, &"u".into()).unwrap();
    assert_eq!(role.read, Some(vec![]), "the grant is lost, as with etcd");
}

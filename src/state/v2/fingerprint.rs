//! Adds the stored rows of the v2 state to the hash that members compare to detect divergence. Every value is
//! length-prefixed or of fixed size.

use super::record::{Action, Content, Event, Meta, Node, Role, Row, User};
use crate::state::digest::Fingerprint;

impl Fingerprint {
    /// Adds one stored row of the v2 state to the hash.
    pub(in crate::state) fn v2_row(&mut self, row: &Row) {
        match row {
            Row::Meta(Meta {
                index,
                auth_enabled,
                told_from,
            }) => {
                self.tag(0);
                self.number(*index);
                self.flag(*auth_enabled);
                self.number(*told_from);
            }
            Row::Node(path, node) => {
                self.tag(1);
                self.bytes(path.as_bytes());
                self.optional(node.as_ref(), Self::v2_node);
            }
            Row::User(name, user) => {
                self.tag(2);
                self.text(name.as_str());
                self.optional(user.as_ref(), Self::v2_user);
            }
            Row::Role(name, role) => {
                self.tag(3);
                self.text(name.as_str());
                self.optional(role.as_ref(), Self::v2_role);
            }
            Row::Event(index, event) => {
                self.tag(4);
                self.number(*index);
                self.optional(event.as_ref(), Self::v2_event);
            }
        }
    }

    fn v2_node(&mut self, node: &Node) {
        match &node.content {
            Content::Directory => self.tag(0),
            Content::Value(value) => {
                self.tag(1);
                self.bytes(value);
            }
        }
        self.number(node.created);
        self.number(node.modified);
        self.optional(node.expires.as_ref(), |fingerprint, expiry| {
            fingerprint.signed(*expiry);
        });
    }

    fn v2_user(&mut self, user: &User) {
        self.bytes(&user.password.0);
        self.number(user.password_index);
        self.optional(user.roles.as_ref(), |fingerprint, roles| {
            fingerprint.length(roles.len());
            roles
                .iter()
                .for_each(|role| fingerprint.text(role.as_str()));
        });
    }

    fn v2_role(&mut self, role: &Role) {
        for list in [&role.read, &role.write] {
            self.optional(list.as_ref(), |fingerprint, list| fingerprint.texts(list));
        }
    }

    fn v2_event(&mut self, event: &Event) {
        self.tag(match event.action {
            Action::Set => 0,
            Action::Create => 1,
            Action::Update => 2,
            Action::CompareAndSwap => 3,
            Action::Delete => 4,
            Action::CompareAndDelete => 5,
            Action::Expire => 6,
        });
        self.bytes(event.path.as_bytes());
        self.v2_node(&event.node);
        self.optional(event.previous.as_ref(), Self::v2_node);
    }
}

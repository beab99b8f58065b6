//! Adds the stored rows of the v2 state to the hash that members compare to detect divergence. Every value is
//! length-prefixed or of fixed size.

use super::record::{
    Role, User, V2EventAction, V2KeyEvent, V2NodeContent, V2Row, V2StateMeta, V2TreeNode,
};
use crate::state::digest::StateHasher;

impl StateHasher {
    pub(in crate::state) fn v2_row(&mut self, row: &V2Row) {
        match row {
            V2Row::Meta(V2StateMeta {
                index,
                auth_enabled,
                told_from,
            }) => {
                self.tag(0);
                self.number(*index);
                self.flag(*auth_enabled);
                self.number(*told_from);
            }
            V2Row::Node(path, node) => {
                self.tag(1);
                self.bytes(path.as_bytes());
                self.optional(node.as_ref(), Self::v2_node);
            }
            V2Row::User(name, user) => {
                self.tag(2);
                self.text(name.as_str());
                self.optional(user.as_ref(), Self::v2_user);
            }
            V2Row::Role(name, role) => {
                self.tag(3);
                self.text(name.as_str());
                self.optional(role.as_ref(), Self::v2_role);
            }
            V2Row::Event(index, event) => {
                self.tag(4);
                self.number(*index);
                self.optional(event.as_ref(), Self::v2_event);
            }
        }
    }

    fn v2_node(&mut self, node: &V2TreeNode) {
        match &node.content {
            V2NodeContent::Directory => self.tag(0),
            V2NodeContent::Value(value) => {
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

    fn v2_event(&mut self, event: &V2KeyEvent) {
        self.tag(match event.action {
            V2EventAction::Set => 0,
            V2EventAction::Create => 1,
            V2EventAction::Update => 2,
            V2EventAction::CompareAndSwap => 3,
            V2EventAction::Delete => 4,
            V2EventAction::CompareAndDelete => 5,
            V2EventAction::Expire => 6,
        });
        self.bytes(event.path.as_bytes());
        self.v2_node(&event.node);
        self.optional(event.previous.as_ref(), Self::v2_node);
    }
}

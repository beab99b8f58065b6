//! Lets a running call follow the auth changes that its member applies.

use super::Node;
use super::auth_change_subscribers::AuthChangeSubscribers;

impl Node {
    pub(crate) fn auth_changes(&self) -> &AuthChangeSubscribers {
        &self.shared().auth_changes
    }
}

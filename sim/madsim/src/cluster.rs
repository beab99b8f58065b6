//! The configuration of a simulated cluster before it starts.

use crate::admin::hash;
use crate::flags;
use crate::settings::{client_url, settings};
use gatehouse::config::Config;
use gatehouse::state::{self, KeyAndRangeEnd, Op, PermissionKind, UserAdd};
use gatehouse_args::MemberFlags;
use std::collections::BTreeMap;
use std::fmt;
use std::net::IpAddr;
use std::time::Duration;

/// Maximum number of members. etcd's documentation also advises against more than 7.
const MEMBERS_MAX: u8 = 7;

/// The access that a role has to its keys.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Access {
    /// Reads and watches.
    Read,
    /// Puts and deletions.
    Write,
    /// Both.
    ReadWrite,
}

/// A builder for a simulated cluster. Its `Debug` output has no passwords.
#[derive(Clone, Debug)]
pub struct Cluster {
    size: u8,
    network: [u8; 3],
    root: Option<Password>,
    /// Password and roles of each user.
    users: BTreeMap<String, (Password, Vec<String>)>,
    /// Key prefixes of each role.
    roles: BTreeMap<String, BTreeMap<String, Access>>,
    /// Heartbeat interval and election timeout.
    pace: Option<(Duration, Duration)>,
    flags: Vec<String>,
}

#[derive(Clone)]
struct Password(String);

impl fmt::Debug for Password {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Password(redacted)")
    }
}

impl Cluster {
    /// Creates a configuration for a cluster of `members` members, with auth disabled.
    ///
    /// # Panics
    /// Panics unless `members` is from 1 to 7.
    pub fn new(members: u8) -> Cluster {
        assert!(
            (1..=MEMBERS_MAX).contains(&members),
            "a cluster has 1 to {MEMBERS_MAX} members, not {members}"
        );
        Cluster {
            size: members,
            network: [10, 79, 0],
            root: None,
            users: BTreeMap::new(),
            roles: BTreeMap::new(),
            pace: None,
            flags: Vec::new(),
        }
    }

    /// Enables auth and creates the user `root` with this password.
    #[must_use]
    pub fn auth(mut self, password: impl Into<String>) -> Cluster {
        self.root = Some(Password(password.into()));
        self
    }

    /// Creates a role with `access` to the keys that begin with `prefix`. Call it again to give the role more access.
    #[must_use]
    pub fn role(mut self, name: &str, access: Access, prefix: &str) -> Cluster {
        let prefixes = self.roles.entry(name.to_owned()).or_default();
        // A second grant on the same keys would replace the first.
        let granted = prefixes.entry(prefix.to_owned()).or_insert(access);
        if *granted != access {
            *granted = Access::ReadWrite;
        }
        self
    }

    /// Creates a user with `roles`. The cluster needs [`Cluster::auth`] too.
    #[must_use]
    pub fn user(mut self, name: &str, password: &str, roles: &[&str]) -> Cluster {
        let roles = roles.iter().map(|role| (*role).to_owned()).collect();
        self.users
            .insert(name.to_owned(), (Password(password.to_owned()), roles));
        self
    }

    /// Gives every member these flags of the server, such as `--auth-token-ttl=10` or `--watch-auth=create`.
    ///
    /// With `--auth-token=jwt,sign-method=HS256,ttl=1m`, logins return JWTs. They are signed with an HS256 secret that
    /// is made for the test, whichever method and key files the flag names.
    ///
    /// # Panics
    /// Panics if the server would reject the flags, or if they set names, addresses, files, TLS, logs or `jwks`.
    #[must_use]
    pub fn flags(mut self, flags: impl IntoIterator<Item = impl Into<String>>) -> Cluster {
        self.flags.extend(flags.into_iter().map(Into::into));
        self.member_flags();
        self
    }

    /// Sets the first three octets of the members' IP addresses. The default is `10.79.0`. The last octet of each
    /// address is the member's number. The address that ends in 254 is reserved for the client node that sets up the
    /// cluster.
    #[must_use]
    pub fn network(mut self, network: [u8; 3]) -> Cluster {
        self.network = network;
        self
    }

    /// Sets the heartbeat interval and the election timeout. The defaults are 100 ms and one second. This takes
    /// precedence over the flags.
    ///
    /// # Panics
    /// Panics if `heartbeat` is zero, or `election` is shorter than five heartbeats.
    #[must_use]
    pub fn pace(mut self, heartbeat: Duration, election: Duration) -> Cluster {
        assert!(
            !heartbeat.is_zero() && election >= 5 * heartbeat,
            "the heartbeat must not be zero, and the election timeout must be at least five heartbeats"
        );
        self.pace = Some((heartbeat, election));
        self
    }

    pub(crate) fn addresses(&self) -> Vec<IpAddr> {
        (1..=self.size).map(|member| self.address(member)).collect()
    }

    pub(crate) fn address(&self, last: u8) -> IpAddr {
        let [a, b, c] = self.network;
        [a, b, c, last].into()
    }

    pub(crate) fn member_flags(&self) -> MemberFlags {
        flags::parse(&self.flags)
    }

    /// Returns `config`, which comes from the flags, with the identity and addresses of `member`.
    pub(crate) fn settings(&self, member: (u64, IpAddr), config: Config) -> Config {
        let own = settings(member, &self.addresses());
        let (heartbeat, election) = self.pace.unwrap_or((config.heartbeat, config.election));
        Config {
            cluster_id: own.cluster_id,
            name: own.name,
            advertise_client: vec![client_url(member.1)],
            member_id: own.member_id,
            members: own.members,
            listen_client: own.listen_client,
            listen_peer: own.listen_peer,
            heartbeat,
            election,
            ..config
        }
    }

    /// Returns the operations that create the roles and users, and enable auth.
    pub(crate) fn auth_setup(&self) -> Vec<Op> {
        let Some(root) = &self.root else {
            assert!(
                self.users.is_empty() && self.roles.is_empty(),
                "users and roles have no effect without `Cluster::auth`"
            );
            return Vec::new();
        };
        let mut ops = Vec::new();
        for (role, prefixes) in &self.roles {
            ops.push(Op::RoleAdd(role.as_str().into()));
            for (prefix, access) in prefixes {
                ops.push(Op::RoleGrantPermission(
                    role.as_str().into(),
                    Some(permission(*access, prefix)),
                ));
            }
        }
        let root = (&"root".to_owned(), &(root.clone(), vec!["root".to_owned()]));
        for (user, (password, roles)) in [root].into_iter().chain(&self.users) {
            ops.push(Op::UserAdd(UserAdd {
                name: user.as_str().into(),
                password: hash(&password.0),
                no_password: false,
            }));
            let grant =
                |role: &String| Op::UserGrantRole(user.as_str().into(), role.as_str().into());
            ops.extend(roles.iter().map(grant));
        }
        ops.push(Op::AuthEnable);
        ops
    }
}

fn permission(access: Access, prefix: &str) -> state::Permission {
    let (mut key, mut end) = (prefix.as_bytes().to_vec(), prefix.as_bytes().to_vec());
    match end.last_mut() {
        // UTF-8 has no byte 0xff.
        Some(last) => *last += 1,
        None => (key, end) = (vec![0], vec![0]),
    }
    state::Permission {
        kind: match access {
            Access::Read => PermissionKind::Read,
            Access::Write => PermissionKind::Write,
            Access::ReadWrite => PermissionKind::ReadWrite,
        },
        range: KeyAndRangeEnd {
            key: key.into(),
            range_end: end.into(),
        },
    }
}

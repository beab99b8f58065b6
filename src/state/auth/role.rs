//! A role's permissions and the database rows in which they are stored. Most roles fit into one row. The permissions of
//! a large role are split into groups, called pages, with one row each. A change then rewrites one page instead of
//! thousands of permissions.

use super::super::command::{KeyAndRangeEnd, Permission, PermissionKind};
use super::super::name::RoleName;
use imbl::OrdMap;
use std::collections::BTreeMap;
use xxhash_rust::xxh3::xxh3_64;

/// Maximum number of permissions that a role stores in a single database row. A larger role is split over several rows.
/// In tests the limit is tiny, so that the roles in tests often exceed it.
fn one_row_max() -> usize {
    if cfg!(test) {
        2
    } else {
        crate::tuning::role_row_permissions()
    }
}

/// The permissions of a role: a map from each key range to the access (read, write or both) that the role has to it.
/// The ranges are sorted by start key and then by range end. A range appears only once, even if it was granted several
/// times.
type Permissions = OrdMap<KeyAndRangeEnd, PermissionKind>;

/// A write to one of the database rows that store a role. The first field is the name of the row. The second field
/// holds the permissions to store in the row, or `None` to delete the row.
pub(super) type RoleRowWrite = (RoleName, Option<Vec<Permission>>);

/// A role's permissions, and how they are split over database rows if the role is large.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct Role {
    permissions: Permissions,
    /// A second copy of the role's permissions, grouped by the database row that stores them. A large role is split
    /// over several numbered rows, called pages, and the map key is the page number. The map is empty if the role fits
    /// into one row.
    pages: OrdMap<u8, Permissions>,
    /// Sum of [`stored_bytes`] over the permissions.
    bytes: usize,
}

/// Returns an upper bound on the size of the permission on `range` in a database row.
fn stored_bytes(range: &KeyAndRangeEnd) -> usize {
    const ENCODING_BYTES_MAX: usize = 32;
    range.key.len() + range.range_end.len() + ENCODING_BYTES_MAX
}

impl Role {
    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }

    /// Iterates over the role's ranges and permission kinds in sorted order.
    pub(super) fn iter(&self) -> impl Iterator<Item = (&KeyAndRangeEnd, &PermissionKind)> {
        self.permissions.iter()
    }

    /// Whether the role has a permission on exactly this range.
    pub(super) fn has(&self, range: &KeyAndRangeEnd) -> bool {
        self.permissions.contains_key(range)
    }

    /// Returns the size of the role after a grant of `range`, or `None` if that grant would only replace a permission.
    pub(super) fn bytes_with(&self, range: &KeyAndRangeEnd) -> Option<usize> {
        (!self.has(range)).then(|| self.bytes + stored_bytes(range))
    }

    /// Returns all permissions of the role in sorted order.
    pub(super) fn permissions(&self) -> Vec<Permission> {
        to_permission_list(&self.permissions)
    }

    /// Sets this role's permission on `range` to `kind`, or removes the permission if `kind` is `None`. `name` is the
    /// name of this role.
    ///
    /// Returns the kind of permission that the role had on `range` before, and the database writes that store the
    /// change.
    pub(super) fn set(
        &mut self,
        name: &RoleName,
        range: &KeyAndRangeEnd,
        kind: Option<PermissionKind>,
    ) -> (Option<PermissionKind>, Vec<RoleRowWrite>) {
        let before = set(&mut self.permissions, range, kind);
        self.bytes += kind.map_or(0, |_| stored_bytes(range));
        self.bytes -= before.map_or(0, |_| stored_bytes(range));
        let writes = if self.permissions.len() <= one_row_max() {
            let gone = std::mem::take(&mut self.pages);
            let gone = gone.keys().map(|page| (page_row_name(name, *page), None));
            gone.chain(self.first_row(name)).collect()
        } else if self.pages.is_empty() {
            for (range, kind) in &self.permissions {
                let page = self.pages.entry(page_of(range)).or_default();
                page.insert(range.clone(), *kind);
            }
            self.rows(name).collect()
        } else {
            let number = page_of(range);
            let page = self.pages.entry(number).or_default();
            set(page, range, kind);
            let stored = (!page.is_empty()).then(|| to_permission_list(page));
            if stored.is_none() {
                self.pages.remove(&number);
            }
            vec![(page_row_name(name, number), stored)]
        };
        assert!(
            !cfg!(simulated) || self.pages.is_empty() == (self.permissions.len() <= one_row_max()),
            "exactly the large roles must be split over several rows"
        );
        (before, writes)
    }

    /// Returns all database rows that store this role, whose name is `name`.
    pub(super) fn rows(&self, name: &RoleName) -> impl Iterator<Item = RoleRowWrite> {
        let page = |(page, permissions): (&u8, &Permissions)| {
            (
                page_row_name(name, *page),
                Some(to_permission_list(permissions)),
            )
        };
        self.first_row(name).chain(self.pages.iter().map(page))
    }

    /// Returns the writes that delete all database rows of the role `name`.
    pub(super) fn removal(&self, name: &RoleName) -> impl Iterator<Item = RoleRowWrite> {
        let pages = self.pages.keys().map(|page| page_row_name(name, *page));
        let rows = std::iter::once(role_row(name)).chain(pages);
        rows.map(|row| (row, None))
    }

    /// Returns the write that stores the role's main database row. For a small role, the main row holds all
    /// permissions. For a large role, the main row is empty, and extra rows hold the permissions.
    fn first_row(&self, name: &RoleName) -> impl Iterator<Item = RoleRowWrite> + use<> {
        let permissions = if self.pages.is_empty() {
            self.permissions()
        } else {
            Vec::new()
        };
        std::iter::once((role_row(name), Some(permissions)))
    }
}

/// Returns the permissions of the role `name`, collected from all database rows of that role.
#[cfg(test)]
pub(in crate::state) fn permissions_of(
    rows: &BTreeMap<RoleName, Vec<Permission>>,
    name: &RoleName,
) -> Option<Vec<Permission>> {
    roles_from_rows(rows.clone())
        .get(name)
        .map(Role::permissions)
}

/// Builds the roles from their stored rows.
pub(super) fn roles_from_rows(rows: BTreeMap<RoleName, Vec<Permission>>) -> OrdMap<RoleName, Role> {
    let mut roles: OrdMap<RoleName, Role> = OrdMap::new();
    for (row, permissions) in rows {
        let (name, page) = parse_row_name(&row);
        let role = roles.entry(name).or_default();
        let permissions = permissions.into_iter();
        let permissions: Permissions = permissions.map(|one| (one.range, one.kind)).collect();
        for (range, kind) in &permissions {
            if role.permissions.insert(range.clone(), *kind).is_none() {
                role.bytes += stored_bytes(range);
            }
        }
        if let Some(page) = page {
            role.pages.insert(page, permissions);
        }
    }
    roles
}

fn set(
    permissions: &mut Permissions,
    range: &KeyAndRangeEnd,
    kind: Option<PermissionKind>,
) -> Option<PermissionKind> {
    match kind {
        Some(kind) => permissions.insert(range.clone(), kind),
        None => permissions.remove(range),
    }
}

fn to_permission_list(permissions: &Permissions) -> Vec<Permission> {
    let permission = |(range, kind): (&KeyAndRangeEnd, &PermissionKind)| Permission {
        kind: *kind,
        range: range.clone(),
    };
    permissions.iter().map(permission).collect()
}

/// Returns the number of the page that stores the permission on `range`. A page is one of the database rows over which
/// a large role spreads its permissions. The page number depends only on the range, so granting or revoking one
/// permission rewrites only one page.
fn page_of(range: &KeyAndRangeEnd) -> u8 {
    xxh3_64(&range.key).to_le_bytes()[0]
}

/// Merges stored rows into a map from each role to all of its permissions.
pub(crate) fn merge_role_rows(
    rows: BTreeMap<RoleName, Vec<Permission>>,
) -> BTreeMap<RoleName, Vec<Permission>> {
    let roles = roles_from_rows(rows).into_iter();
    roles
        .map(|(name, role)| (name, role.permissions()))
        .collect()
}

/// Returns the name of a role's main database row. This is the role name with each zero byte doubled.
///
/// A large role has extra rows, whose names use a single zero byte as a separator. The doubling ensures that the name
/// of a main row never equals the name of such an extra row.
pub(crate) fn role_row(name: &RoleName) -> RoleName {
    name.as_str().replace('\0', "\0\0").into()
}

/// Returns the name of one extra database row of a large role. A large role spreads its permissions over several rows,
/// which are called pages. The name of a page has three parts: the name of the role's main row, a single zero byte, and
/// the page number as two hex digits.
fn page_row_name(name: &RoleName, page: u8) -> RoleName {
    format!("{}\0{page:02x}", role_row(name)).into()
}

/// Parses the name of one of a role's database rows. Returns the name of the role and the row's page number. Only the
/// extra rows of a large role have page numbers, so the page number is `None` for the role's main row.
fn parse_row_name(row: &RoleName) -> (RoleName, Option<u8>) {
    let text = row.as_str();
    let page = text.len().checked_sub(3).and_then(|at| {
        let (name, page) = (text.get(..at)?, text.get(at..)?.strip_prefix('\0')?);
        // The separator is present only if the run of zero bytes has odd length, because zero bytes in the name are
        // doubled.
        let zeros = name.bytes().rev().take_while(|byte| *byte == 0).count();
        let number = u8::from_str_radix(page, 16).ok()?;
        (zeros % 2 == 0).then_some((name, number))
    });
    let (name, page) = page.map_or((text, None), |(name, page)| (name, Some(page)));
    (name.replace("\0\0", "\0").into(), page)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn range(key: &str) -> KeyAndRangeEnd {
        KeyAndRangeEnd::single(&key.to_owned().into())
    }

    /// Applies `writes` to the stored `rows`.
    fn store(rows: &mut BTreeMap<RoleName, Vec<Permission>>, writes: Vec<RoleRowWrite>) {
        for (name, row) in writes {
            match row {
                Some(row) => rows.insert(name, row),
                None => rows.remove(&name),
            };
        }
    }

    #[test]
    fn role_of_any_size_round_trips_through_its_database_rows() {
        let name = RoleName::from("role");
        let (mut role, mut rows) = (Role::default(), BTreeMap::new());
        let kind = PermissionKind::Read;
        let keys: Vec<String> = (0..40).map(|at| format!("k{at}")).collect();
        let grants = keys.iter().map(|key| (key, Some(kind)));
        let revokes = keys.iter().map(|key| (key, None));
        for (count, (key, kind)) in (1..).zip(grants.chain(revokes)) {
            let (before, writes) = role.set(&name, &range(key), kind);
            assert_eq!(before.is_none(), kind.is_some());
            // A change writes one row, except when the role is split into pages or merged back.
            let edges = [one_row_max() + 1, 80 - one_row_max()];
            assert!(
                writes.len() == 1 || edges.contains(&count),
                "{count}: {writes:?}"
            );
            store(&mut rows, writes);
            assert_eq!(
                roles_from_rows(rows.clone()),
                OrdMap::unit(name.clone(), role.clone())
            );
        }
        assert_eq!(rows, BTreeMap::from([(name, Vec::new())]));
    }

    #[test]
    fn names_of_database_rows_for_roles_round_trip() {
        let names = [
            "",
            "a",
            "a\0",
            "a\x0005",
            "\0",
            "\0\0",
            "a\0\0",
            "a\0\x0005",
            "é05",
        ];
        let mut rows = Vec::new();
        for name in names.map(RoleName::from) {
            rows.push(role_row(&name));
            assert_eq!(parse_row_name(&role_row(&name)), (name.clone(), None));
            for page in [0, 5, 255] {
                rows.push(page_row_name(&name, page));
                assert_eq!(
                    parse_row_name(&page_row_name(&name, page)),
                    (name.clone(), Some(page))
                );
            }
        }
        let count = rows.len();
        rows.sort();
        rows.dedup();
        assert_eq!(rows.len(), count, "two rows share a name");
    }
}

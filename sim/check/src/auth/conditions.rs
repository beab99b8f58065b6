//! Expresses the validity of a credential and the possession of a permission as conditions on variables.

use super::bounds::ValueBounds;
use super::call::{AuthOperation, Caller, Credentials, Grantee, Permission, Phase};
use super::effects::{Assignment, Variable, effects, set, unset};
use super::model::{Auth, Level};
use gatehouse_judge::linearizability::{Condition, History, Variables};
use gatehouse_judge::text::Text;
use std::collections::{BTreeMap, BTreeSet};

/// Maximum total length of the chains of roles of one user. Their number can be exponential in the number of roles.
const LINKS_PER_USER_MAX: usize = 2_000_000;

/// Maximum total length of the chains of roles of all users.
const LINKS_MAX: usize = 50_000_000;

/// The accesses of one user that need one permission.
pub(super) struct AccessGroup<'h> {
    /// `None` for tokens that no login issued.
    user: Option<&'h Text>,
    permission: &'h Permission,
    pub(super) by_caller: BTreeMap<&'h Caller, Vec<usize>>,
    /// The accesses without a response or an effect, which `by_caller` omits.
    pub(super) unanswered: Vec<usize>,
}

/// The paths from a user to the rules for one permission. A path is a chain of roles that ends in a grant.
#[derive(Default)]
pub(super) struct Paths {
    pub(super) allowing: Vec<Condition>,
    pub(super) denying: Vec<Condition>,
}

impl Paths {
    pub(super) fn condition(&self) -> Condition {
        permitted(
            Condition::any(self.allowing.clone()),
            Condition::any(self.denying.clone()),
        )
    }
}

pub(super) fn permitted(allowing: Condition, denying: Condition) -> Condition {
    match denying {
        Condition::Any(paths) if paths.is_empty() => allowing,
        _ => Condition::all([allowing, denying.negated()]),
    }
}

pub(super) struct Conditions<'h> {
    model: &'h Auth,
    history: &'h History<Auth>,
    pub(super) variables: Variables<Variable<'h>>,
    pub(super) writes: Vec<Vec<(usize, Text)>>,
    pub(super) bounds: ValueBounds,
    /// The grantees of each rule and the roles of each member, at any time.
    holders: BTreeMap<&'h Permission, BTreeSet<&'h Grantee>>,
    roles: BTreeMap<&'h Grantee, BTreeSet<&'h Grantee>>,
    /// The chains of roles that lead from `chains_user` to each grantee.
    chains: BTreeMap<&'h Grantee, Vec<Vec<&'h Grantee>>>,
    chains_user: Option<&'h Text>,
    links: usize,
}

impl<'h> Conditions<'h> {
    pub(super) fn new(model: &'h Auth, history: &'h History<Auth>) -> Self {
        let mut new = Conditions {
            model,
            history,
            variables: Variables::default(),
            writes: Vec::new(),
            bounds: ValueBounds::default(),
            holders: BTreeMap::new(),
            roles: BTreeMap::new(),
            chains: BTreeMap::new(),
            chains_user: None,
            links: 0,
        };
        let mut by_variable: BTreeMap<usize, Vec<_>> = BTreeMap::new();
        for (call, effect) in history.calls.iter().zip(effects(model, history)) {
            match &call.call.operation {
                AuthOperation::Grant(grantee, rule) => {
                    new.holders.entry(rule).or_default().insert(grantee);
                    new.roles.entry(grantee).or_default();
                }
                AuthOperation::GiveRole { member, role } => {
                    new.roles.entry(member).or_default().insert(role);
                }
                _ => {}
            }
            let numbered = effect.into_iter().map(|(variable, value)| {
                let number = new.variables.number(variable);
                if !call.call.operation.is_access() {
                    let writes = by_variable.entry(number).or_default();
                    writes.push((call.interval(), value.clone()));
                }
                (number, value)
            });
            new.writes.push(numbered.collect());
        }
        for (variable, writes) in by_variable {
            new.bounds.add(variable, writes);
        }
        new
    }

    /// Returns the accesses that have a response or may have an effect. The groups of one user are adjacent.
    pub(super) fn access_groups(&self) -> Vec<AccessGroup<'h>> {
        let mut groups: BTreeMap<_, BTreeMap<_, Vec<_>>> = BTreeMap::new();
        let mut unanswered: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for (id, call) in self.history.calls.iter().enumerate() {
            if let AuthOperation::Access(caller, permission, _) = &call.call.operation
                && !matches!(call.call.phase, Phase::Effect(_))
            {
                let key = (self.model.user_of(caller), permission);
                if call.answer().is_some() || !self.writes[id].is_empty() {
                    let group = groups.entry(key).or_default();
                    group.entry(caller).or_default().push(id);
                } else {
                    unanswered.entry(key).or_default().push(id);
                }
            }
        }
        let group = |((user, permission), by_caller)| AccessGroup {
            user,
            permission,
            by_caller,
            unanswered: unanswered.remove(&(user, permission)).unwrap_or_default(),
        };
        groups.into_iter().map(group).collect()
    }

    pub(super) fn last_moment<'i>(&self, ids: impl IntoIterator<Item = &'i usize>) -> usize {
        let calls = ids.into_iter().map(|id| &self.history.calls[*id]);
        calls.fold(0, |last, call| call.interval().returned.max(last))
    }

    pub(super) fn equals(&mut self, (variable, value): Assignment<'h>) -> Condition {
        Condition::Equals(self.variables.number(variable), value)
    }

    pub(super) fn accepts(&mut self, Credentials { user, password }: &'h Credentials) -> Condition {
        let password = password.clone().map(|it| (Variable::Password(user), it));
        let parts = password.into_iter().chain([unset(Variable::Deleted(user))]);
        Condition::all(parts.map(|part| self.equals(part)))
    }

    pub(super) fn is_valid(&mut self, caller: &'h Caller) -> Condition {
        let token = match caller {
            Caller::User(user) => return self.equals(unset(Variable::Deleted(user))),
            Caller::Token(token) => token,
        };
        let flags = [
            set(Variable::ValidToken(token)),
            unset(Variable::Expired(token)),
        ];
        let flags = flags.map(|flag| self.equals(flag));
        // Unless a login takes effect later than its decision, a valid token implies this.
        let is_split = matches!(self.model.level, Level::Stale(_));
        let login = self.model.logins.get(token).filter(|_| is_split);
        Condition::all(flags.into_iter().chain(login.map(|it| self.accepts(it))))
    }

    /// Returns `None` if there are too many chains of roles.
    pub(super) fn paths(&mut self, group: &AccessGroup<'h>) -> Option<Paths> {
        let mut paths = Paths::default();
        let Some(user) = group.user else {
            return Some(paths);
        };
        if self.chains_user.replace(user) != Some(user) {
            self.find_chains(user)?;
        }
        for rule in self.model.rules_for(group.permission) {
            let holders = &self.holders[rule];
            let reached = if holders.len() < self.chains.len() {
                Vec::from_iter(holders.iter().filter(|it| self.chains.contains_key(*it)))
            } else {
                Vec::from_iter(self.chains.keys().filter(|it| holders.contains(*it)))
            };
            for chain in reached.into_iter().flat_map(|holder| &self.chains[holder]) {
                let links = chain.windows(2).map(|it| Variable::HasRole(it[0], it[1]));
                let flags = links.chain(chain.last().map(|it| Variable::Granted(it, rule)));
                let is_set = |(flag, value)| Condition::Equals(self.variables.number(flag), value);
                let path = Condition::all(flags.map(set).map(is_set));
                match rule.is_deny_rule {
                    true => paths.denying.push(path),
                    false => paths.allowing.push(path),
                }
            }
        }
        Some(paths)
    }

    fn find_chains(&mut self, user: &Text) -> Option<()> {
        self.chains.clear();
        let limit = LINKS_MAX.min(self.links + LINKS_PER_USER_MAX);
        let starts = [Grantee::User(user.clone()), Grantee::Everyone];
        let starts = starts
            .iter()
            .filter_map(|it| self.roles.get_key_value::<Grantee>(it));
        let mut stack = Vec::from_iter(starts.map(|(start, _)| vec![*start]));
        while let Some(chain) = stack.pop() {
            let last = chain[chain.len() - 1];
            for role in self.roles.get(last).into_iter().flatten() {
                self.links += chain.len();
                if self.links > limit {
                    return None;
                }
                if !chain.contains(role) {
                    stack.push([&chain[..], &[*role]].concat());
                }
            }
            self.chains.entry(last).or_default().push(chain);
        }
        Some(())
    }
}

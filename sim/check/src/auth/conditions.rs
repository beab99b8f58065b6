//! Expresses the validity of a credential and the possession of a permission as conditions on variables.

use super::bounds::{UnknownChanges, ValueBounds};
use super::call::{AuthOperation, Caller, Credentials, Grantee, Permission, Phase};
use super::effects::{Assignment, Variable, effects, set, unset};
use super::model::{Auth, Level};
use gatehouse_judge::linearizability::{Condition, History, Interval, RecordedCall, Variables};
use gatehouse_judge::text::Text;
use std::collections::{BTreeMap, BTreeSet};

/// Maximum total length of the chains of roles of one user. Their number can be exponential in the number of roles.
const LINKS_PER_USER_MAX: usize = 2_000_000;

/// Maximum total length of the chains of roles of all users.
const LINKS_MAX: usize = 50_000_000;

/// The accesses of one user to which the same rules apply.
pub(super) struct AccessClass<'h> {
    /// `None` for tokens that no login issued.
    user: Option<&'h Text>,
    covering_rules: BTreeSet<&'h Permission>,
    /// The requested prefix, if deny rules may lie inside it.
    prefix: Option<&'h Permission>,
    pub(super) groups: Vec<AccessGroup<'h>>,
}

impl AccessClass<'_> {
    pub(super) fn count_calls(&self) -> usize {
        let ids = self.groups.iter().flat_map(|it| it.by_caller.values());
        ids.map(Vec::len).sum()
    }
}

/// The accesses of one user that need one permission.
pub(super) struct AccessGroup<'h> {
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

type Chains<'h> = BTreeMap<&'h Grantee, Vec<Vec<&'h Grantee>>>;

pub(super) struct Conditions<'h> {
    model: &'h Auth,
    history: &'h History<Auth>,
    pub(super) variables: Variables<Variable<'h>>,
    pub(super) writes: Vec<Vec<(usize, Text)>>,
    pub(super) bounds: ValueBounds,
    /// The grantees of each rule and the roles of each member, at any time.
    holders: BTreeMap<&'h Permission, BTreeMap<&'h Grantee, ()>>,
    roles: BTreeMap<&'h Grantee, BTreeSet<&'h Grantee>>,
    deny_rules: BTreeMap<&'h Grantee, BTreeSet<&'h Permission>>,
    /// The grantees and deny rules that `paths` has found to apply to an access.
    pub(super) used_deny_rules: BTreeSet<(&'h Grantee, &'h Permission)>,
    /// The chains of roles that lead to each grantee, from `chains_user` and from everyone.
    chains: [Chains<'h>; 2],
    chains_user: Option<&'h Text>,
    links: usize,
}

impl<'h> Conditions<'h> {
    pub(super) fn new(
        model: &'h Auth,
        history: &'h History<Auth>,
        unknown: UnknownChanges,
    ) -> Self {
        let mut new = Conditions {
            model,
            history,
            variables: Variables::default(),
            writes: Vec::new(),
            bounds: ValueBounds::default(),
            holders: BTreeMap::new(),
            roles: BTreeMap::new(),
            deny_rules: BTreeMap::new(),
            used_deny_rules: BTreeSet::new(),
            chains: Default::default(),
            chains_user: None,
            links: 0,
        };
        for (call, effect) in history.calls.iter().zip(effects(model, history)) {
            match &call.call.operation {
                AuthOperation::Grant(grantee, rule) => {
                    new.holders.entry(rule).or_default().insert(grantee, ());
                    new.roles.entry(grantee).or_default();
                    if rule.is_deny_rule {
                        new.deny_rules.entry(grantee).or_default().insert(rule);
                    }
                }
                AuthOperation::GiveRole { member, role } => {
                    new.roles.entry(member).or_default().insert(role);
                }
                _ => {}
            }
            let numbered = effect
                .into_iter()
                .map(|(variable, value)| (new.variables.number(variable), value));
            new.writes.push(numbered.collect());
        }
        new.bounds = new.bounds_with(RecordedCall::interval, unknown);
        new
    }

    /// Returns the bounds of the variables if each change takes effect within its `interval`.
    pub(super) fn bounds_with(
        &self,
        interval: impl Fn(&RecordedCall<Auth>) -> Interval,
        unknown: UnknownChanges,
    ) -> ValueBounds {
        let mut by_variable: BTreeMap<usize, Vec<_>> = BTreeMap::new();
        let calls = self.history.calls.iter().zip(&self.writes);
        for (call, effect) in calls.filter(|(call, _)| !call.call.operation.is_access()) {
            for (variable, value) in effect {
                let writes = by_variable.entry(*variable).or_default();
                writes.push((interval(call), value.clone()));
            }
        }
        let mut bounds = ValueBounds::default();
        for (variable, writes) in by_variable {
            bounds.add(variable, writes, unknown);
        }
        bounds
    }

    /// Returns the accesses that have a response or may have an effect. The classes of one user are adjacent.
    pub(super) fn access_classes(&self) -> Vec<AccessClass<'h>> {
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
        let mut classes: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for (key @ (user, permission), by_caller) in groups {
            let prefix = Some(permission).filter(|it| it.is_prefix && !self.deny_rules.is_empty());
            let unanswered = unanswered.remove(&key).unwrap_or_default();
            let class = classes.entry((user, self.model.rules_for(permission), prefix));
            class.or_default().push(AccessGroup {
                by_caller,
                unanswered,
            });
        }
        let class = |((user, covering_rules, prefix), groups)| AccessClass {
            user,
            covering_rules,
            prefix,
            groups,
        };
        classes.into_iter().map(class).collect()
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
    pub(super) fn paths(&mut self, class: &AccessClass<'h>) -> Option<Paths> {
        let mut paths = Paths::default();
        let Some(user) = class.user else {
            return Some(paths);
        };
        let previous = self.chains_user.replace(user);
        if previous.is_none() {
            self.chains[1] = self.find_chains(&Grantee::Everyone)?;
        }
        if previous != Some(user) {
            self.chains[0] = self.find_chains(&Grantee::User(user.clone()))?;
        }
        for (rule, holder) in self.reachable_rules(class) {
            self.used_deny_rules
                .extend(rule.is_deny_rule.then_some((holder, rule)));
            for chain in self.chains.iter().filter_map(|it| it.get(holder)).flatten() {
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

    /// Returns the rules for `class`, with those of their grantees to which a chain leads.
    fn reachable_rules(&self, class: &AccessClass<'h>) -> BTreeSet<(&'h Permission, &'h Grantee)> {
        let mut found = BTreeSet::new();
        for rule in &class.covering_rules {
            let holders = self.reachable(&self.holders[rule]).into_iter();
            found.extend(holders.map(|holder| (*rule, holder)));
        }
        if let Some(prefix) = class.prefix {
            for holder in self.reachable(&self.deny_rules) {
                let rules = self.deny_rules[holder].range::<Permission, _>(prefix.lower_bound()..);
                found.extend(
                    prefix
                        .rules_inside(rules.copied())
                        .map(|rule| (rule, holder)),
                );
            }
        }
        found
    }

    /// Returns the keys of `grantees` to which a chain leads, in time that depends on the smaller set.
    fn reachable<V>(&self, grantees: &BTreeMap<&'h Grantee, V>) -> Vec<&'h Grantee> {
        let found = self
            .chains
            .iter()
            .flat_map(|chains| match grantees.len() < chains.len() {
                true => Vec::from_iter(grantees.keys().filter(|it| chains.contains_key(*it))),
                false => Vec::from_iter(chains.keys().filter(|it| grantees.contains_key(*it))),
            });
        found.copied().collect()
    }

    fn find_chains(&mut self, start: &Grantee) -> Option<Chains<'h>> {
        let (mut chains, limit) = (
            Chains::new(),
            LINKS_MAX.min(self.links + LINKS_PER_USER_MAX),
        );
        let start = self.roles.get_key_value::<Grantee>(start);
        let mut stack = Vec::from_iter(start.map(|(start, _)| vec![*start]));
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
            chains.entry(last).or_default().push(chain);
        }
        Some(chains)
    }
}

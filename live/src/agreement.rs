//! Checks after each plan that all members hold the same keys, users, roles and authentication state.
//!
//! Members that have diverged would make every later plan fail for no visible reason. This check blames the plan after
//! which they first differ.

use crate::members::{AdminClient, with_token};
use crate::namespace::{PlanNamespace, ROOT};
use futures_util::future::try_join_all;
use gatehouse::pb::etcdserverpb as pb;
use gatehouse::platform::Channel;
use gatehouse_judge::subjects::Subjects;
use gatehouse_judge::verdict::Verdict;
use pb::auth_client::AuthClient;
use pb::kv_client::KvClient;
use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};
use tokio::time::{sleep, timeout};
use tonic::{Code, Request, Status};

/// Id of the property that all members hold the same state.
pub(crate) const MEMBER_AGREEMENT: &str = "P9";

/// Number of times that the state of all members is read before a difference between members is reported. Every read
/// must show the same difference. One read is not enough: the members are read at slightly different times, so a
/// delayed write can take effect in between.
const CONFIRMING_READINGS: usize = 3;

/// Timeout for reading all members once.
const READING_TIMEOUT: Duration = Duration::from_secs(2);

/// Total time for which the comparison of the members is retried if a member cannot be read.
const CHECK_TIMEOUT: Duration = Duration::from_secs(10);

/// Delay between two rounds of reading and comparing the state of all members.
const READING_DELAY: Duration = Duration::from_millis(20);

/// Maximum number of differences that a verdict lists.
const DIFFERENCES_MAX: usize = 8;

/// Key in a [`MemberState`] map whose value says whether authentication is enabled.
const AUTHENTICATION: &str = "authentication";

/// The state of one member as text. It maps the name of each item, such as `user "alice"`, to the item's value.
type MemberState = BTreeMap<String, String>;

/// The items on which members differ. It maps the name of each such item to its value at each member, in member order.
type Differences = BTreeMap<String, Vec<Option<String>>>;

/// A lasting difference between the members.
pub(crate) struct Disagreement {
    pub(crate) verdict: Verdict,
    /// The key that the verdict's sentence names, if it names one.
    pub(crate) key: Option<String>,
}

/// The members could not be compared, because one did not respond.
pub(crate) struct UnreadableMembers;

impl AdminClient {
    /// Compares the members' revisions and authentication state, and the keys, users and roles in the namespace
    /// `names`. Returns a violation if repeated comparisons all show the same difference.
    ///
    /// The auth revision needs AuthStatus, which a member of etcd 3.4 cannot apply if a newer member logs it.
    pub(crate) async fn find_disagreement(
        &self,
        names: &PlanNamespace,
        with_auth_revision: bool,
    ) -> Result<Option<Disagreement>, UnreadableMembers> {
        let start = Instant::now();
        let mut readings: Vec<Differences> = Vec::new();
        while start.elapsed() < CHECK_TIMEOUT && !self.is_abandoned() {
            let channels = self.channels.iter();
            let states = channels
                .map(|channel| read_state(channel, self.password(), names, with_auth_revision));
            if let Ok(Ok(states)) = timeout(READING_TIMEOUT, try_join_all(states)).await {
                readings.push(differences(&states));
                let persistent = persistent_differences(&readings);
                if persistent.is_empty() && readings.iter().any(Differences::is_empty) {
                    return Ok(None);
                }
                // Other clients of a shared cluster can make the revisions differ in every reading.
                if readings.len() >= CONFIRMING_READINGS {
                    return Ok((!persistent.is_empty()).then(|| disagreement(&persistent)));
                }
            }
            sleep(READING_DELAY).await;
        }
        Err(UnreadableMembers)
    }
}

/// Reads the state of one member with linearizable calls.
///
/// The function first logs in as root at that same member. A member whose state has diverged may reject the tokens that
/// other members issued.
async fn read_state(
    channel: &Channel,
    password: &str,
    names: &PlanNamespace,
    with_auth_revision: bool,
) -> Result<MemberState, Status> {
    let auth = || AuthClient::new(channel.clone());
    let login = pb::AuthenticateRequest {
        name: ROOT.to_owned(),
        password: password.to_owned(),
    };
    let item = |value: &str| MemberState::from([(AUTHENTICATION.to_owned(), value.to_owned())]);
    let (token, mut state) = match auth().authenticate(login).await {
        Ok(response) => (response.into_inner().token.parse().ok(), item("on")),
        Err(status) if status.message().contains("not enabled") => (None, item("off")),
        Err(status) if status.message().contains("authentication failed") => {
            return Ok(item("on, and root's password is rejected"));
        }
        Err(status) => return Err(status),
    };
    let (key, range_end) = names.range();
    let range = pb::RangeRequest {
        key: key.into(),
        range_end: range_end.into(),
        ..pb::RangeRequest::default()
    };
    let mut keys = KvClient::new(channel.clone()).max_decoding_message_size(usize::MAX);
    let range = keys.range(with_token(Request::new(range), token.clone()));
    add_keys(&mut state, range.await?.into_inner(), names);

    let is_compared = |name: &String| name == ROOT || names.has_name(name);
    let revision = async {
        if !with_auth_revision {
            return Ok(None);
        }
        let request = with_token(Request::new(pb::AuthStatusRequest {}), token.clone());
        match auth().auth_status(request).await {
            Ok(status) => Ok(Some(status.into_inner().auth_revision.to_string())),
            // etcd 3.4 has no AuthStatus.
            Err(status) if status.code() == Code::Unimplemented => Ok(None),
            Err(status) => Err(status),
        }
    };
    let users = async {
        let request = with_token(Request::new(pb::AuthUserListRequest {}), token.clone());
        let users = auth().user_list(request).await?.into_inner().users;
        let users = users.into_iter().filter(is_compared).map(|name| async {
            let item = format!("user {name:?}");
            let request = with_token(Request::new(pb::AuthUserGetRequest { name }), token.clone());
            let roles = auth().user_get(request).await?.into_inner().roles;
            Ok::<_, Status>((item, format!("roles {roles:?}")))
        });
        try_join_all(users).await
    };
    let roles = async {
        let request = with_token(Request::new(pb::AuthRoleListRequest {}), token.clone());
        let roles = auth().role_list(request).await?.into_inner().roles;
        let roles = roles.into_iter().filter(is_compared).map(|role| async {
            let item = format!("role {role:?}");
            let request = with_token(Request::new(pb::AuthRoleGetRequest { role }), token.clone());
            let response = auth().role_get(request).await?.into_inner();
            Ok::<_, Status>((item, describe_permissions(&response)))
        });
        try_join_all(roles).await
    };
    let (revision, users, roles) = tokio::try_join!(revision, users, roles)?;
    state.extend(revision.map(|revision| ("the auth revision".to_owned(), revision)));
    state.extend(users.into_iter().chain(roles));
    Ok(state)
}

fn add_keys(state: &mut MemberState, range: pb::RangeResponse, names: &PlanNamespace) {
    let (prefix, _) = names.range();
    let revision = range.header.map_or(0, |header| header.revision);
    state.insert("the revision".to_owned(), revision.to_string());
    for pair in range.kvs {
        let value = format!(
            "\"{}\" (version {}, mod revision {}, lease {})",
            pair.value.escape_ascii(),
            pair.version,
            pair.mod_revision,
            pair.lease
        );
        // The key is named as in the plan, and quoted as a JSON string.
        let key = String::from_utf8_lossy(&pair.key);
        let key = serde_json::Value::from(key.strip_prefix(&prefix).unwrap_or(&key));
        state.insert(format!("key {key}"), value);
    }
}

fn describe_permissions(role: &pb::AuthRoleGetResponse) -> String {
    let permissions = role.perm.iter().map(|permission| {
        format!(
            "{} \"{}\" to \"{}\"",
            permission.perm_type().as_str_name(),
            permission.key.escape_ascii(),
            permission.range_end.escape_ascii()
        )
    });
    let mut permissions: Vec<String> = permissions.collect();
    permissions.sort();
    format!("permissions [{}]", permissions.join(", "))
}

fn differences(states: &[MemberState]) -> Differences {
    let items: BTreeSet<&String> = states.iter().flat_map(MemberState::keys).collect();
    let values_of = |item: &String| {
        states
            .iter()
            .map(|state| state.get(item).cloned())
            .collect()
    };
    let all = items
        .into_iter()
        .map(|item| (item.clone(), values_of(item)));
    let mut all: Differences = all.collect();
    all.retain(|_, values| values.iter().any(|value| *value != values[0]));
    all
}

/// Returns the differences between members that appear, with the same values, in every element of `readings`. Each
/// element is the result of comparing the state of all members once.
fn persistent_differences(readings: &[Differences]) -> Differences {
    let mut persistent = readings.first().cloned().unwrap_or_default();
    persistent.retain(|item, values| readings.iter().all(|other| other.get(item) == Some(values)));
    persistent
}

fn disagreement(differences: &Differences) -> Disagreement {
    let describe = |(item, values): (&String, &Vec<Option<String>>)| {
        let values = (1..).zip(values).map(|(member, value)| {
            format!("n{member} has {}", value.as_deref().unwrap_or("nothing"))
        });
        format!("{item} ({})", values.collect::<Vec<_>>().join("; "))
    };
    let mut lines = differences.iter().take(DIFFERENCES_MAX).map(describe);
    let first = lines.next().unwrap_or_default();
    let sentence = format!("after the plan, the members differ in {first}");
    let members = Vec::from_iter(
        (1..)
            .zip(differences.values().next().into_iter().flatten())
            .map(|(member, _)| member),
    );
    let verdict = Verdict::violation(MEMBER_AGREEMENT, sentence)
        .about(Subjects::at(&members, None))
        .with_explanation(lines.map(|line| format!("also in {line}")).collect());
    let item = differences.keys().next();
    let key = item.and_then(|item| serde_json::from_str(item.strip_prefix("key ")?).ok());
    Disagreement { verdict, key }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn reading(members: &[&[(&str, &str)]]) -> Differences {
        let state = |items: &&[(&str, &str)]| {
            let owned = |(item, value): &(&str, &str)| ((*item).to_owned(), (*value).to_owned());
            items.iter().map(owned).collect()
        };
        differences(&members.iter().map(state).collect::<Vec<_>>())
    }

    #[test]
    fn report_of_a_user_missing_on_one_member_lists_the_state_of_every_member() {
        let (key, user) = (("key a", "1"), ("user b", "roles []"));
        let found = reading(&[&[key, user], &[key], &[key, user]]);
        assert_eq!(
            disagreement(&found).verdict.sentence,
            "after the plan, the members differ in user b (n1 has roles []; n2 has nothing; n3 has roles [])"
        );
    }

    #[test]
    fn differing_key_is_named_without_the_prefix_of_the_plan() {
        let mut range = pb::RangeResponse::default();
        range.kvs.push(Default::default());
        range.kvs[0].key = "plan/a\"b".into();
        let mut state = MemberState::new();
        add_keys(&mut state, range, &PlanNamespace::new("plan"));
        let found = disagreement(&differences(&[state, MemberState::new()]));
        assert_eq!(found.key.as_deref(), Some("a\"b"));
    }

    #[test]
    fn difference_between_members_is_ignored_if_a_second_read_gives_other_values() {
        let at = |first, second| {
            reading(&[
                &[("key", "1"), ("revision", first)],
                &[("key", "2"), ("revision", second)],
            ])
        };
        let persistent = persistent_differences(&[at("5", "6"), at("7", "8")]);
        assert_eq!(persistent.keys().collect::<Vec<_>>(), ["key"]);
    }
}

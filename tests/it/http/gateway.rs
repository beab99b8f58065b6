//! Tests of the JSON gateway. The main test sends the same sequence of requests to Gatehouse and to Debian's `etcd`.

use super::ask::{Answer, ask, curl};
use crate::certificates::{TLS, member_flags, with};
use crate::etcd::{Etcd, Version};
use crate::etcdctl::{guard, guard_as};
use crate::harness::Cluster;
use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::path::Path;

/// Requests as (user, path below `/v3/`, body). Bodies are JSON with single quotes, and their bytes fields are
/// base64-encoded before sending.
#[rustfmt::skip]
const ROWS: &[(&str, &str, &str)] = &[
    ("", "kv/put", "{'key':'foo','value':'bar'}"),
    ("", "kv/put", "{'key':'foo','value':'baz','prev_kv':true}"),
    ("", "kv/put", "{'key':'foo','value':'bar','prevKv':true}"),
    ("", "kv/put", "{'key':'fop'}"),
    ("", "kv/put", "{'value':'bar'}"),
    ("", "kv/put", "{'key':'foo','lease':'77'}"),
    ("", "kv/put", "{'key':'foo','ignore_value':true,'value':'x'}"),
    ("", "kv/range", "{'key':'foo'}"),
    ("", "kv/range", "{'key':'foo','no_such_field':[1,{}]}"),
    ("", "kv/range", "{'key':'nothing'}"),
    ("", "kv/range", "{'key':'a','range_end':'z','limit':'1'}"),
    ("", "kv/range", "{'key':'a','range_end':'z','limit':1}"),
    ("", "kv/range", "{'key':'a','rangeEnd':'z','sort_order':'DESCEND','sort_target':'KEY'}"),
    ("", "kv/range", "{'key':'a','range_end':'z','sort_order':2,'keys_only':true}"),
    ("", "kv/range", "{'key':'a','range_end':'z','count_only':true}"),
    ("", "kv/range", "{'key':'foo','revision':'2'}"),
    ("", "kv/range", "{'key':'foo','revision':'1000'}"),
    ("", "kv/range", "{}"),
    ("", "kv/range", ""),
    ("", "kv/txn", "{'compare':[{'key':'foo','target':'VALUE','result':'EQUAL','value':'bar'}],
                     'success':[{'request_put':{'key':'txn','value':'1'}},{'request_range':{'key':'txn'}}]}"),
    ("", "kv/txn", "{'compare':[{'key':'foo','target':'VERSION','result':'GREATER','version':'100'}],
                     'failure':[{'request_delete_range':{'key':'txn','prev_kv':true}}]}"),
    ("", "kv/txn", "{'success':[{'requestTxn':{'success':[{'requestRange':{'key':'foo'}}]}}]}"),
    ("", "kv/txn", "{'success':[{'request_put':{'key':'twice'}},{'request_put':{'key':'twice'}}]}"),
    ("", "kv/deleterange", "{'key':'fop','prev_kv':true}"),
    ("", "kv/deleterange", "{'key':'fop'}"),
    ("", "kv/compaction", "{'revision':'3'}"),
    ("", "kv/compaction", "{'revision':'3'}"),
    ("", "kv/compaction", "{'revision':'3000'}"),
    ("", "kv/range", "{'key':'foo','revision':'2'}"),
    ("", "lease/grant", "{'ID':'7','TTL':'600'}"),
    ("", "lease/grant", "{'ID':7,'TTL':600}"),
    ("", "kv/put", "{'key':'leased','lease':'7'}"),
    ("", "lease/keepalive", "{'ID':'7'}"),
    ("", "lease/keepalive", "{'ID':'8'}"),
    ("", "lease/leases", "{}"),
    ("", "kv/lease/leases", "{}"),
    ("", "kv/lease/revoke", "{'ID':'7'}"),
    ("", "lease/revoke", "{'ID':'7'}"),
    ("", "lease/timetolive", "{'ID':'7'}"),
    ("", "maintenance/alarm", "{'action':'GET'}"),
    ("", "maintenance/alarm", "{}"),
    ("", "cluster/member/remove", "{'ID':'1'}"),
    ("", "auth/enable", "{}"),
    ("", "auth/user/add", "{'name':'','password':'x'}"),
    ("", "auth/user/add", "{'name':'root','password':'rootpw'}"),
    ("", "auth/user/add", "{'name':'root','password':'rootpw'}"),
    ("", "auth/user/add", "{'name':'alice','password':'alicepw'}"),
    ("", "auth/role/add", "{'name':'root'}"),
    ("", "auth/role/add", "{'name':'app'}"),
    ("", "auth/role/grant", "{'name':'app','perm':{'key':'foo','range_end':'fop','permType':'READWRITE'}}"),
    ("", "auth/role/grant", "{'name':'none','perm':{'key':'foo','permType':'READ'}}"),
    ("", "auth/role/get", "{'role':'app'}"),
    ("", "auth/user/grant", "{'user':'root','role':'root'}"),
    ("", "auth/user/grant", "{'user':'alice','role':'app'}"),
    ("", "auth/user/get", "{'name':'alice'}"),
    ("", "auth/authenticate", "{'name':'root','password':'rootpw'}"),
    ("", "auth/enable", "{}"),
    ("", "auth/authenticate", "{'name':'alice','password':'wrong'}"),
    ("", "kv/range", "{'key':'foo'}"),
    ("alice", "kv/put", "{'key':'foo','value':'hers'}"),
    ("alice", "kv/range", "{'key':'foo'}"),
    ("alice", "kv/range", "{'key':'other'}"),
    ("alice", "auth/user/list", "{}"),
    ("alice", "auth/role/add", "{'name':'mine'}"),
    ("nobody", "kv/range", "{'key':'foo'}"),
    ("nobody", "kv/put", "{'key':'foo'}"),
    ("root", "auth/user/list", "{}"),
    ("root", "auth/role/list", "{}"),
    ("root", "auth/role/revoke", "{'role':'app','key':'foo','range_end':'fop'}"),
    ("alice", "kv/range", "{'key':'foo'}"),
    ("root", "auth/user/changepw", "{'name':'alice','password':'new'}"),
    ("root", "auth/user/revoke", "{'name':'alice','role':'app'}"),
    ("root", "auth/user/delete", "{'name':'alice'}"),
    ("root", "auth/role/delete", "{'role':'app'}"),
    ("root", "auth/disable", "{}"),
    ("", "kv/range", "{'key':'foo'}"),
    ("", "no/such/path", "{}"),
];

/// Names of the fields that hold bytes and are therefore sent in base64.
const BYTES: [&str; 4] = ["key", "value", "range_end", "rangeEnd"];

/// Converts a body from `ROWS` to the JSON that is sent.
fn body(text: &str) -> String {
    if text.is_empty() {
        return String::new();
    }
    let mut json: Value = serde_json::from_str(&text.replace('\'', "\"")).unwrap();
    encode(&mut json);
    json.to_string()
}

fn encode(json: &mut Value) {
    match json {
        Value::Object(fields) => {
            for (name, value) in fields {
                match value {
                    Value::String(text) if BYTES.contains(&name.as_str()) => {
                        *text = BASE64_STANDARD.encode(&*text);
                    }
                    other => encode(other),
                }
            }
        }
        Value::Array(values) => values.iter_mut().for_each(encode),
        _ => {}
    }
}

/// Removes the fields that differ between any two clusters, and `details`, which only later etcd releases have.
fn comparable(json: &mut Value) {
    match json {
        Value::Object(fields) => {
            for name in ["cluster_id", "member_id", "raft_term", "token", "details"] {
                fields.remove(name);
            }
            fields.values_mut().for_each(comparable);
        }
        Value::Array(values) => values.iter_mut().for_each(comparable),
        _ => {}
    }
}

/// JSON gateway client for one server, with a cache of tokens by user.
struct Server {
    address: String,
    tokens: BTreeMap<&'static str, String>,
}

impl Server {
    fn new(address: String) -> Server {
        let tokens = BTreeMap::from([("nobody", "nobody.1".to_owned())]);
        Server { address, tokens }
    }

    fn call(&mut self, who: &'static str, path: &str, text: &str) -> Answer {
        let header = (!who.is_empty()).then(|| format!("Authorization: {}", self.token(who)));
        let headers: Vec<&str> = header.iter().map(String::as_str).collect();
        let what = format!("POST /v3/{path}");
        ask(&self.address, &what, &headers, &body(text))
    }

    fn token(&mut self, who: &'static str) -> String {
        if let Some(token) = self.tokens.get(who) {
            return token.clone();
        }
        let login = format!("{{'name':'{who}','password':'{who}pw'}}");
        let answer = self.call("", "auth/authenticate", &login).json();
        let token = answer["token"].as_str().unwrap().to_owned();
        self.tokens.insert(who, token.clone());
        token
    }
}

/// Returns the status and body of a response, without the HTTP differences that `docs/differences.md` lists.
fn seen(answer: &Answer) -> (u16, Value) {
    let text = || Value::String(answer.body.clone());
    let mut json = serde_json::from_str(&answer.body).unwrap_or_else(|_| text());
    comparable(&mut json);
    let status = match (answer.status, json["code"].as_i64()) {
        (412, Some(9)) => 400,
        (status, _) => status,
    };
    (status, json)
}

#[test]
fn calls_as_json_are_answered_as_by_etcd() {
    if Version::installed().is_none() {
        return;
    }
    let (etcd, cluster) = (
        Etcd::start(),
        Cluster::start_in_memory(&["--bcrypt-cost=4"]),
    );
    let mut theirs = Server::new(etcd.address());
    let mut ours = Server::new(cluster.members[0].address());
    let mut different = Vec::new();
    for (who, path, text) in ROWS {
        let [mut own, other] =
            [&mut ours, &mut theirs].map(|server| seen(&server.call(who, path, text)));
        if *path == "maintenance/alarm" && other.1.get("header").is_none() {
            own.1.as_object_mut().unwrap().remove("header");
        }
        if own != other {
            different.push(format!(
                "{who} {path} {text}\n  ours   {own:?}\n  etcd's {other:?}"
            ));
        }
    }
    assert!(different.is_empty(), "{}", different.join("\n"));
}

#[test]
fn a_token_that_is_none_is_refused_with_a_status_on_every_call() {
    let cluster = Cluster::start_in_memory(&["--bcrypt-cost=4"]);
    let address = cluster.members[0].address();
    guard(&address);
    let mut server = Server::new(address.clone());
    let expected = json!({
        "error": "etcdserver: invalid auth token",
        "message": "etcdserver: invalid auth token",
        "code": 16,
    });
    for (path, text) in [
        ("lease/grant", "{'TTL':'60'}"),
        ("kv/range", "{'key':'foo'}"),
        ("kv/txn", "{'success':[{'request_range':{'key':'foo'}}]}"),
        ("cluster/member/add", "{'peerURLs':['http://127.0.0.1:1']}"),
    ] {
        let refused = seen(&server.call("nobody", path, text));
        assert_eq!(refused, (401, expected.clone()), "{path}");
    }
    // Browsers and HTTP libraries put `Bearer` before the token.
    let token = server.token("alice");
    let header = format!("Authorization: Bearer {token}");
    let found = ask(
        &address,
        "POST /v3beta/kv/range",
        &[&header],
        &body("{'key':'foo'}"),
    );
    assert_eq!(found.status, 200, "{found:?}");
}

/// The certificate might belong to a proxy between the browser and the member, so its CN must not identify the caller.
#[test]
fn a_certificate_with_a_name_is_no_identity() {
    let certificate = format!("{TLS}/member.crt");
    let cluster = Cluster::start_secured(1, &member_flags(Path::new(&certificate)));
    guard_as(&with(&cluster, "nameless"));
    let url = format!("{}/v3/kv/range", cluster.members[0].client_url());
    for (name, expected) in [
        ("alice", "is no identity for requests over HTTP"),
        ("nameless", "etcdserver: user name is empty"),
    ] {
        let authority = format!("{TLS}/ca.crt");
        let [own, key] = ["crt", "key"].map(|kind| format!("{TLS}/{name}.{kind}"));
        let keys = ["--cacert", &authority, "--cert", &own, "--key", &key];
        let answer = curl(&[&keys[..], &["-d", r#"{"key":"Zm9v"}"#, &url]].concat());
        assert!(answer.contains(expected), "{name}: {answer}");
    }
}

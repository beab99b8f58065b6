//! Tests of the JSON gateway. The main test sends the same sequence of requests to Gatehouse and to Debian's `etcd`.

use super::client::{HttpResponse, curl, http_request};
use crate::etcd::{EtcdCluster, EtcdVersion};
use crate::etcdctl::{set_up_auth, set_up_auth_with};
use crate::harness::GatehouseCluster;
use crate::tls::certificates::{TLS_DIR, etcdctl_with_cert, tls_flags};
use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::path::Path;

/// Requests that the test sends to the JSON gateway. Each element holds the user name, the URL path after `/v3/`, and
/// the body.
///
/// For readability, the JSON bodies here use single quotes, and fields of protobuf type `bytes` are in plain text. The
/// test converts the quotes and base64-encodes those fields before it sends a body.
#[rustfmt::skip]
const REQUESTS: &[(&str, &str, &str)] = &[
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
const BYTES_FIELDS: [&str; 4] = ["key", "value", "range_end", "rangeEnd"];

/// Converts a body from `REQUESTS` to the JSON that is sent.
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
                    Value::String(text) if BYTES_FIELDS.contains(&name.as_str()) => {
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

/// Removes the fields of a JSON response that cannot be compared between servers. These are the fields whose values
/// differ between any two clusters, and the `details` field, which only later etcd releases send.
fn strip_variable_fields(json: &mut Value) {
    match json {
        Value::Object(fields) => {
            for name in ["cluster_id", "member_id", "raft_term", "token", "details"] {
                fields.remove(name);
            }
            fields.values_mut().for_each(strip_variable_fields);
        }
        Value::Array(values) => values.iter_mut().for_each(strip_variable_fields),
        _ => {}
    }
}

/// Client for the JSON gateway of one server. It caches the auth token of each user.
struct JsonGatewayClient {
    address: String,
    tokens: BTreeMap<&'static str, String>,
}

impl JsonGatewayClient {
    fn new(address: String) -> JsonGatewayClient {
        let tokens = BTreeMap::from([("nobody", "nobody.1".to_owned())]);
        JsonGatewayClient { address, tokens }
    }

    fn call(&mut self, user: &'static str, path: &str, text: &str) -> HttpResponse {
        let header = (!user.is_empty()).then(|| format!("Authorization: {}", self.token(user)));
        let headers: Vec<&str> = header.iter().map(String::as_str).collect();
        let request_line = format!("POST /v3/{path}");
        http_request(&self.address, &request_line, &headers, &body(text))
    }

    fn token(&mut self, user: &'static str) -> String {
        if let Some(token) = self.tokens.get(user) {
            return token.clone();
        }
        let login = format!("{{'name':'{user}','password':'{user}pw'}}");
        let response = self.call("", "auth/authenticate", &login).json();
        let token = response["token"].as_str().unwrap().to_owned();
        self.tokens.insert(user, token.clone());
        token
    }
}

/// Returns the status and body of a response, normalised to remove the differences between Gatehouse and etcd that
/// `docs/differences.md` lists.
fn normalise(response: &HttpResponse) -> (u16, Value) {
    let text = || Value::String(response.body.clone());
    let mut json = serde_json::from_str(&response.body).unwrap_or_else(|_| text());
    strip_variable_fields(&mut json);
    let status = match (response.status, json["code"].as_i64()) {
        (412, Some(9)) => 400,
        (status, _) => status,
    };
    (status, json)
}

#[test]
fn json_gateway_responses_match_etcd() {
    if EtcdVersion::installed().is_none() {
        return;
    }
    let (etcd, cluster) = (
        EtcdCluster::start(),
        GatehouseCluster::start_in_memory(&["--bcrypt-cost=4"]),
    );
    let mut theirs = JsonGatewayClient::new(etcd.address());
    let mut ours = JsonGatewayClient::new(cluster.members[0].address());
    let mut different = Vec::new();
    for (user, path, text) in REQUESTS {
        let [mut own, other] =
            [&mut ours, &mut theirs].map(|server| normalise(&server.call(user, path, text)));
        if *path == "maintenance/alarm" && other.1.get("header").is_none() {
            own.1.as_object_mut().unwrap().remove("header");
        }
        if own != other {
            different.push(format!(
                "{user} {path} {text}\n  ours   {own:?}\n  etcd's {other:?}"
            ));
        }
    }
    assert!(different.is_empty(), "{}", different.join("\n"));
}

#[test]
fn json_gateway_rejects_invalid_token_with_401() {
    let cluster = GatehouseCluster::start_in_memory(&["--bcrypt-cost=4"]);
    let address = cluster.members[0].address();
    set_up_auth(&address);
    let mut server = JsonGatewayClient::new(address.clone());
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
        let refused = normalise(&server.call("nobody", path, text));
        assert_eq!(refused, (401, expected.clone()), "{path}");
    }
    // Browsers and HTTP libraries put `Bearer` before the token.
    let token = server.token("alice");
    let header = format!("Authorization: Bearer {token}");
    let found = http_request(
        &address,
        "POST /v3beta/kv/range",
        &[&header],
        &body("{'key':'foo'}"),
    );
    assert_eq!(found.status, 200, "{found:?}");
}

/// A client certificate on a JSON gateway connection might belong to a proxy between the browser and the member. The
/// certificate's common name (CN) must therefore not be used to identify the caller.
#[test]
fn json_gateway_does_not_authenticate_callers_by_client_certificate() {
    let certificate = format!("{TLS_DIR}/member.crt");
    let cluster = GatehouseCluster::start_tls(1, &tls_flags(Path::new(&certificate)));
    set_up_auth_with(&etcdctl_with_cert(&cluster, "nameless"));
    let url = format!("{}/v3/kv/range", cluster.members[0].client_url());
    for (name, expected) in [
        ("alice", "cannot authenticate requests over HTTP"),
        ("nameless", "etcdserver: user name is empty"),
    ] {
        let authority = format!("{TLS_DIR}/ca.crt");
        let [own, key] = ["crt", "key"].map(|kind| format!("{TLS_DIR}/{name}.{kind}"));
        let keys = ["--cacert", &authority, "--cert", &own, "--key", &key];
        let response = curl(&[&keys[..], &["-d", r#"{"key":"Zm9v"}"#, &url]].concat());
        assert!(response.contains(expected), "{name}: {response}");
    }
}

#[test]
fn json_gateway_does_not_repeat_a_password_in_an_error() {
    let cluster = GatehouseCluster::start_in_memory(&[]);
    let numeric = json!({"name": "root", "password": 839_201}).to_string();
    let encoded_twice = json!(numeric).to_string();
    for path in ["authenticate", "user/add", "user/changepw"] {
        for body in [&numeric, &encoded_twice] {
            let request = format!("POST /v3/auth/{path}");
            let response = http_request(&cluster.members[0].address(), &request, &[], body);
            assert!(
                response.status == 400 && !response.body.contains("839201"),
                "{response:?}"
            );
        }
    }
}

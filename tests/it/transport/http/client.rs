//! Minimal HTTP client for tests. It uses HTTP/1.0, so each response ends when the connection closes.

use crate::harness::WAIT_TIMEOUT;
use serde_json::Value;
use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use std::process::Command;

/// Status, headers and body of an HTTP response.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct HttpResponse {
    pub(crate) status: u16,
    /// Header lines in the order in which they were received.
    pub(crate) headers: Vec<String>,
    pub(crate) body: String,
}

impl HttpResponse {
    /// Parses the raw text of an HTTP response.
    pub(crate) fn parse(text: &str) -> HttpResponse {
        let (head, body) = text.split_once("\r\n\r\n").unwrap_or((text, ""));
        let mut lines = head.split("\r\n").map(str::to_owned);
        let status = lines.next().unwrap_or_default();
        let status = status.split(' ').nth(1).and_then(|code| code.parse().ok());
        HttpResponse {
            status: status.unwrap_or_else(|| panic!("not an HTTP response: {text:?}")),
            headers: lines.collect(),
            body: body.to_owned(),
        }
    }

    pub(crate) fn header(&self, name: &str) -> Option<&str> {
        self.headers.iter().find_map(|line| {
            let (key, value) = line.split_once(": ")?;
            key.eq_ignore_ascii_case(name).then_some(value)
        })
    }

    pub(crate) fn json(&self) -> Value {
        let json = serde_json::from_str(&self.body);
        json.unwrap_or_else(|error| panic!("{error}: {self:?}"))
    }
}

/// Sends `request` unchanged, and returns everything received until the server closes the connection.
pub(crate) fn send_raw(address: &str, request: &[u8]) -> String {
    let mut stream = TcpStream::connect(address).unwrap();
    stream.set_read_timeout(Some(WAIT_TIMEOUT)).unwrap();
    // A write error is ignored, because the server may reject a request without reading all of it.
    let _ = stream.write_all(request);
    let (mut response, mut part) = (Vec::new(), [0; 4096]);
    while let Ok(count @ 1..) = stream.read(&mut part) {
        response.extend_from_slice(&part[..count]);
    }
    String::from_utf8(response).unwrap()
}

/// Sends one request, given as `METHOD /path`, and returns the response. Each element of `headers` is a whole header
/// line.
pub(crate) fn http_request(
    address: &str,
    request_line: &str,
    headers: &[&str],
    body: &str,
) -> HttpResponse {
    let mut request = format!("{request_line} HTTP/1.0\r\nHost: {address}\r\n");
    for header in headers {
        request += &format!("{header}\r\n");
    }
    request += &format!("Content-Length: {}\r\n\r\n{body}", body.len());
    HttpResponse::parse(&send_raw(address, request.as_bytes()))
}

/// Runs Debian's `curl` with `arguments` and returns its standard output.
pub(crate) fn curl(arguments: &[&str]) -> String {
    let curl = Command::new("curl")
        .args(["-sS", "--noproxy", "*", "--max-time", "20"])
        .args(arguments)
        .output()
        .unwrap();
    assert!(curl.status.success(), "{curl:?}");
    String::from_utf8(curl.stdout).unwrap()
}

//! A client that sends puts as JSON over a persistent HTTP/1.1 connection.

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufStream};
use tokio::net::TcpStream;

/// A client of the JSON gateway, with its own connection.
pub(crate) struct JsonClient {
    stream: BufStream<TcpStream>,
    token: String,
}

impl JsonClient {
    pub(crate) async fn logged_in(address: &str, name: &str, password: &str) -> JsonClient {
        let stream = TcpStream::connect(address).await.unwrap();
        stream.set_nodelay(true).unwrap();
        let mut client = JsonClient {
            stream: BufStream::new(stream),
            token: String::new(),
        };
        let login = format!(r#"{{"name":"{name}","password":"{password}"}}"#);
        let response = client.post("/v3/auth/authenticate", &login).await;
        let response: serde_json::Value = serde_json::from_slice(&response).unwrap();
        client.token = response["token"].as_str().unwrap().to_owned();
        client
    }

    pub(crate) async fn put(&mut self, key: &str, value: &[u8]) {
        let [key, value] = [key.as_bytes(), value].map(|bytes| BASE64_STANDARD.encode(bytes));
        let put = format!(r#"{{"key":"{key}","value":"{value}"}}"#);
        self.post("/v3/kv/put", &put).await;
    }

    async fn post(&mut self, path: &str, body: &str) -> Vec<u8> {
        // etcd 3.4 rejects an empty token as invalid, so the header is omitted in that case.
        let token = match self.token.as_str() {
            "" => String::new(),
            token => format!("Authorization: {token}\r\n"),
        };
        let length = body.len();
        let request = format!(
            "POST {path} HTTP/1.1\r\nHost: localhost\r\n{token}Content-Length: {length}\r\n\r\n{body}"
        );
        self.stream.write_all(request.as_bytes()).await.unwrap();
        self.stream.flush().await.unwrap();
        let mut length = 0;
        let mut line = String::new();
        loop {
            let is_status = line.is_empty();
            line.clear();
            self.stream.read_line(&mut line).await.unwrap();
            assert!(!is_status || line.contains(" 200 "), "{line}");
            if line == "\r\n" {
                break;
            }
            if let Some((name, value)) = line.split_once(':')
                && name.eq_ignore_ascii_case("content-length")
            {
                length = value.trim().parse().unwrap();
            }
        }
        let mut body = vec![0; length];
        self.stream.read_exact(&mut body).await.unwrap();
        body
    }
}

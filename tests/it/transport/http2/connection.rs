//! HTTP/2 client connection that sends given frames, over TCP, TLS or a Unix socket.

use crate::harness::WAIT_TIMEOUT;
use crate::tls::certificates::TLS_DIR;
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::{ClientConfig, ClientConnection, RootCertStore, StreamOwned};
use std::io::{Read, Write};
use std::net::TcpStream;
use std::os::unix::net::UnixStream;
use std::sync::Arc;

// Frame types.
pub(super) const DATA: u8 = 0;
pub(super) const HEADERS: u8 = 1;
const RST_STREAM: u8 = 3;
const SETTINGS: u8 = 4;
const GOAWAY: u8 = 7;
pub(super) const CONTINUATION: u8 = 9;

// Frame flags.
pub(super) const END_STREAM: u8 = 0x01;
const ACK: u8 = 0x01;
pub(super) const END_HEADERS: u8 = 0x04;

pub(super) fn frame(kind: u8, flags: u8, stream: u32, payload: &[u8]) -> Vec<u8> {
    let [.., high, middle, low] = payload.len().to_be_bytes();
    [
        &[high, middle, low, kind, flags][..],
        &stream.to_be_bytes(),
        payload,
    ]
    .concat()
}

trait Socket: Read + Write {}
impl<S: Read + Write> Socket for S {}

pub(super) struct Http2Connection(Box<dyn Socket>);

impl Http2Connection {
    /// Connects to a URL with the scheme `http`, `https` or `unix`, and sends the preface.
    pub(super) fn open(url: &str) -> Http2Connection {
        let (scheme, address) = url.split_once("://").unwrap();
        let tcp = || {
            let socket = TcpStream::connect(address).unwrap();
            socket.set_nodelay(true).unwrap();
            socket.set_read_timeout(Some(WAIT_TIMEOUT)).unwrap();
            socket
        };
        let mut connection = Http2Connection(match scheme {
            "http" => Box::new(tcp()),
            "https" => Box::new(StreamOwned::new(tls_client(), tcp())),
            _ => {
                let socket = UnixStream::connect(address).unwrap();
                socket.set_read_timeout(Some(WAIT_TIMEOUT)).unwrap();
                Box::new(socket)
            }
        });
        connection.send(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n");
        connection.send(&frame(SETTINGS, 0, 0, &[]));
        connection
    }

    pub(super) fn send(&mut self, bytes: &[u8]) {
        // If the server has closed the connection, the next read reports that.
        let _ = self.0.write_all(bytes);
    }

    /// Returns the body of the response on `stream`, or the way in which the server rejected the request.
    pub(super) fn response(&mut self, stream: u32) -> Result<Vec<u8>, &'static str> {
        let mut body = Vec::new();
        loop {
            let mut header = [0; 9];
            self.0.read_exact(&mut header).map_err(|_| "closed")?;
            let [_, high, low, kind, flags, id @ ..] = header;
            let mut payload = vec![0; u16::from_be_bytes([high, low]).into()];
            self.0.read_exact(&mut payload).map_err(|_| "closed")?;
            match kind {
                SETTINGS if flags != ACK => self.send(&frame(SETTINGS, ACK, 0, &[])),
                GOAWAY => return Err("GOAWAY"),
                _ if u32::from_be_bytes(id) != stream => continue,
                RST_STREAM => return Err("RST_STREAM"),
                DATA => body.extend(payload),
                _ => {}
            }
            if matches!(kind, DATA | HEADERS) && flags & END_STREAM != 0 {
                return Ok(body);
            }
        }
    }
}

#[expect(deprecated, reason = "the server uses this provider too")]
fn tls_client() -> ClientConnection {
    let certificate = |name| CertificateDer::from_pem_file(format!("{TLS_DIR}/{name}")).unwrap();
    let key = PrivateKeyDer::from_pem_file(format!("{TLS_DIR}/nameless.key")).unwrap();
    let mut roots = RootCertStore::empty();
    roots.add(certificate("ca.crt")).unwrap();
    let provider = Arc::new(rustls::crypto::ring::default_provider());
    let config =
        ClientConfig::builder_with_provider(provider).with_safe_default_protocol_versions();
    let config = config.unwrap().with_root_certificates(roots);
    let config = config.with_client_auth_cert(vec![certificate("nameless.crt")], key);
    let mut config = config.unwrap();
    config.alpn_protocols = vec![b"h2".to_vec()];
    ClientConnection::new(Arc::new(config), "localhost".try_into().unwrap()).unwrap()
}

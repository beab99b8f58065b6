//! TLS certificates of a simulation. All members share one certificate, which lists every machine's address. Clients
//! have one certificate per common name (CN). The certificates are test data compiled into the binary, are valid from
//! 2000 to 2100, and protect nothing.

use gatehouse::platform::{ClientTls, ServerTls, TlsPemData};
use gatehouse::server::MemberTlsConfig;

macro_rules! texts {
    ($name:literal) => {
        TlsPemData {
            certificate: include_bytes!(concat!("certificates/", $name, ".crt")),
            key: include_bytes!(concat!("certificates/", $name, ".key")),
            authority: include_bytes!("certificates/ca.crt"),
        }
    };
}

const CERTIFICATES_ARE_VALID: &str = "the built-in certificates match their keys";

/// Returns the TLS configuration that every member uses for client and peer connections.
pub(crate) fn for_member() -> MemberTlsConfig {
    let texts = texts!("member");
    let server = ServerTls::simulated(texts).expect(CERTIFICATES_ARE_VALID);
    MemberTlsConfig {
        clients: Some(server.clone()),
        peers: Some(server),
        to_peers: Some(ClientTls::simulated(texts).expect(CERTIFICATES_ARE_VALID)),
    }
}

/// Returns the TLS configuration for a simulated client. `name` is the common name (CN) that the client's certificate
/// should have. With `None`, the certificate has no CN.
///
/// Matching certificates exist only for `root`, `alice` and `bob`. For any other name, the client gets a certificate
/// whose CN names a user that does not exist.
pub(crate) fn for_client(name: Option<&str>) -> ClientTls {
    let texts = match name {
        Some("root") => texts!("root"),
        Some("alice") => texts!("alice"),
        Some("bob") => texts!("bob"),
        Some(_) => texts!("nobody"),
        None => texts!("nameless"),
    };
    ClientTls::simulated(texts).expect(CERTIFICATES_ARE_VALID)
}

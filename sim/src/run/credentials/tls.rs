//! TLS certificates of a simulation: one shared by all members, which lists every machine's address, and one for each
//! client CN. They are test data compiled into the binary, are valid from 2000 to 2100, and protect nothing.

use gatehouse::platform::{ClientTls, ServerTls, TlsPemData};
use gatehouse::server::Tls;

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
pub(crate) fn for_member() -> Tls {
    let texts = texts!("member");
    let server = ServerTls::simulated(texts).expect(CERTIFICATES_ARE_VALID);
    Tls {
        clients: Some(server.clone()),
        peers: Some(server),
        to_peers: Some(ClientTls::simulated(texts).expect(CERTIFICATES_ARE_VALID)),
    }
}

/// Returns the TLS configuration of a client whose certificate has the CN `name`, or no CN for `None`. Any name other
/// than `root`, `alice` and `bob` gets the certificate of an unknown user.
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

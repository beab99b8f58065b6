//! Extracts the address to connect to from a URL. An address is `host:port`, or the whole URL of a Unix socket.

use rustls::pki_types::ServerName;

/// Extracts the address to connect to from `url`:
///
/// - For `http://host:port` or `https://host:port`, returns `host:port`. Nothing may follow the port, and an IPv6
///   address must be in brackets.
/// - For `unix://PATH` or `unixs://PATH`, returns the whole URL.
/// - For any other text, returns `None`.
pub fn address_in(url: &str) -> Option<&str> {
    if let Some(path) = unix_socket_path(url) {
        // Commas separate addresses in lists.
        let is_path = !path.is_empty() && !path.contains(',') && !path.contains(char::is_control);
        return is_path.then_some(url);
    }
    let address = url
        .strip_prefix("http://")
        .or_else(|| url.strip_prefix("https://"))?;
    let (host, port) = address.rsplit_once(':')?;
    let is_bracketed = host.starts_with('[') && host.ends_with(']');
    let is_host = !host.is_empty()
        && (is_bracketed || !host.contains(':'))
        && !host.contains(['/', '?', '#', '@', ',', '='])
        && !host.contains(char::is_whitespace);
    let is_port = port.parse::<u16>().is_ok_and(|port| port > 0);
    (is_host && is_port).then_some(address)
}

/// Returns the address of each URL, skipping the URLs that [`address_in`] rejects.
pub fn addresses_in(urls: &[String]) -> Vec<String> {
    let addresses = urls.iter().filter_map(|url| address_in(url));
    addresses.map(str::to_owned).collect()
}

/// Returns the path in `unix://PATH` or `unixs://PATH`, and `None` for any other text.
pub fn unix_socket_path(url: &str) -> Option<&str> {
    url.strip_prefix("unix://")
        .or_else(|| url.strip_prefix("unixs://"))
}

/// Returns the host name that a server's certificate must contain if the server listens on the Unix socket at `path`.
/// As in etcd's client, the host name is the socket's file name without any `:port` suffix. If that file name is not a
/// valid host name, returns `localhost`.
pub fn unix_socket_host(path: &str) -> &str {
    let file = path.rsplit_once('/').map_or(path, |(_, file)| file);
    let host = file.split_once(':').map_or(file, |(host, _)| host);
    match ServerName::try_from(host) {
        Ok(_) => host,
        Err(_) => "localhost",
    }
}

/// Returns the server name to use in the HTTP `:authority` header and in TLS when connecting to `address`. For a TCP
/// address, this is `host:port` unchanged. For a Unix socket, it is a host name derived from the socket's file name.
pub(super) fn authority(address: &str) -> &str {
    unix_socket_path(address).map_or(address, unix_socket_host)
}

#[cfg(test)]
mod tests {
    use super::address_in;

    #[test]
    fn url_must_name_a_tcp_address_or_a_unix_socket() {
        for (url, address) in [
            ("http://10.0.0.1:2380", Some("10.0.0.1:2380")),
            ("https://m1.example:1", Some("m1.example:1")),
            ("http://[::1]:2380", Some("[::1]:2380")),
            ("http://::1:2380", None),
            ("http://m1", None),
            ("http://m1:0", None),
            ("http://m1:66000", None),
            ("http://:2380", None),
            ("http://m1:2380/", None),
            ("http://m1/x:2380", None),
            ("unix://m1:2380", Some("unix://m1:2380")),
            ("unixs:///run/m1.sock", Some("unixs:///run/m1.sock")),
            ("unix://", None),
            ("unix://a,b", None),
            ("m1:2380", None),
            ("", None),
        ] {
            assert_eq!(address_in(url), address, "{url}");
        }
    }
}

//! Extracts the `host:port` address from a URL.

/// Returns the `host:port` of a URL of the exact form `http://host:port` or `https://host:port`, and `None` for any
/// other text. An IPv6 address must be in brackets.
pub fn address_in(url: &str) -> Option<&str> {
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

/// Returns the `host:port` of each URL, skipping the URLs that [`address_in`] rejects.
pub fn addresses_in(urls: &[String]) -> Vec<String> {
    let addresses = urls.iter().filter_map(|url| address_in(url));
    addresses.map(str::to_owned).collect()
}

#[cfg(test)]
mod tests {
    use super::address_in;

    #[test]
    fn url_must_consist_of_scheme_host_and_port() {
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
            ("unix://m1:2380", None),
            ("m1:2380", None),
            ("", None),
        ] {
            assert_eq!(address_in(url), address, "{url}");
        }
    }
}

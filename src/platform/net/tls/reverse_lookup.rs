//! Finds all names of an IP address. The system's `getnameinfo` returns only the first, whereas a pod has one for each
//! Service that selects it.

use simple_dns::rdata::RData;
use simple_dns::{CLASS, Packet, TYPE};
use std::ffi::{CString, c_char, c_int};
use std::net::IpAddr;

/// Returns the names that the system's resolver, the hosts file and DNS have for `address`. The call blocks.
pub(super) fn names_of(address: IpAddr) -> Vec<String> {
    let hosts = std::fs::read("/etc/hosts").unwrap_or_default();
    let mut names = names_in_hosts(&String::from_utf8_lossy(&hosts), address);
    // As in Go's resolver, DNS is asked only if the file has no name.
    if names.is_empty() {
        names = names_in_answer(&query_pointers(&pointer_name(address)));
        names.extend(dns_lookup::lookup_addr(&address));
    }
    names
}

fn names_in_hosts(hosts: &str, address: IpAddr) -> Vec<String> {
    let of_line = |line: &str| {
        let mut words = line.split('#').next()?.split_whitespace();
        let listed: IpAddr = words.next()?.parse().ok()?;
        (listed.to_canonical() == address).then(|| Vec::from_iter(words.map(str::to_owned)))
    };
    hosts.lines().filter_map(of_line).flatten().collect()
}

/// Returns the domain name under which DNS lists the names of `address`.
fn pointer_name(address: IpAddr) -> String {
    match address {
        IpAddr::V4(address) => {
            let octets = address.octets().into_iter().rev();
            String::from_iter(octets.map(|octet| format!("{octet}."))) + "in-addr.arpa."
        }
        IpAddr::V6(address) => {
            let digits = format!("{:032x}", address.to_bits());
            String::from_iter(digits.chars().rev().flat_map(|digit| [digit, '.'])) + "ip6.arpa."
        }
    }
}

/// Asks the system's name servers for the PTR records of `name`. The answer is empty if the query fails.
#[expect(unsafe_code, reason = "the C library has only a C function for this")]
fn query_pointers(name: &str) -> Vec<u8> {
    unsafe extern "C" {
        fn res_query(
            name: *const c_char,
            class: c_int,
            kind: c_int,
            answer: *mut u8,
            len: c_int,
        ) -> c_int;
    }
    let name = CString::new(name).unwrap_or_default();
    let (class, kind) = (
        c_int::from(u16::from(CLASS::IN)),
        c_int::from(u16::from(TYPE::PTR)),
    );
    let mut answer = vec![0; u16::MAX.into()];
    // SAFETY: `name` ends with a null byte, and `answer` has the stated length.
    let len = unsafe {
        res_query(
            name.as_ptr(),
            class,
            kind,
            answer.as_mut_ptr(),
            u16::MAX.into(),
        )
    };
    answer.truncate(usize::try_from(len).unwrap_or(0));
    answer
}

fn names_in_answer(answer: &[u8]) -> Vec<String> {
    let records = Packet::parse(answer).map(|packet| packet.answers);
    let names = records
        .into_iter()
        .flatten()
        .filter_map(|record| match record.rdata {
            RData::PTR(name) => Some(name.0.to_string()),
            _ => None,
        });
    names.collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use simple_dns::{Name, ResourceRecord};

    #[test]
    fn every_name_of_an_address_is_found_in_the_hosts_file_and_in_an_answer() {
        let address = IpAddr::from([10, 0, 0, 1]);
        let hosts = "10.0.0.1 a.test b.test # c.test\n10.0.0.10 d.test\n#10.0.0.1 e\n\n 10.0.0.1\tf.test\r\n";
        assert_eq!(
            names_in_hosts(hosts, address),
            ["a.test", "b.test", "f.test"]
        );
        let mut answer = Packet::new_reply(1);
        for name in ["a.test", "b.test"] {
            let [owner, name] = ["1.0.0.10.in-addr.arpa", name].map(Name::new_unchecked);
            let record = ResourceRecord::new(owner, CLASS::IN, 1, RData::PTR(name.into()));
            answer.answers.push(record);
        }
        let answer = answer.build_bytes_vec_compressed().unwrap();
        assert_eq!(names_in_answer(&answer), ["a.test", "b.test"]);
        assert_eq!(names_in_answer(&[]), [""; 0]);
        assert_eq!(pointer_name(address), "1.0.0.10.in-addr.arpa.");
        let expected = format!("2.1.{}f.ip6.arpa.", "0.".repeat(29));
        assert_eq!(pointer_name("f000::12".parse().unwrap()), expected);
    }
}

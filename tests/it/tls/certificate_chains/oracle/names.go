// Generates subjects, alternative names and name constraints. They come from small sets, so that they often match.

package main

import (
	"fmt"
	"net"
	"net/netip"
)

// Hosts that the client dials.
var hosts = []string{"etcd-0.etcd", "a.example.com", "B.Example.Com", "x.a.example.com", "example.com", "localhost",
	"a.example.com.", "under_score.etcd", "10.1.2.3", "127.0.0.1"}

var (
	dnsNames = []string{"etcd-0.etcd", "*.etcd", "a.example.com", "*.example.com", "b.example.com", "A.EXAMPLE.com",
		"x.a.example.com", "*.a.example.com", "example.com", "badexample.com", "*.com", "localhost"}
	oddDNSNames = []string{"", "*", "*.", "a.example.com.", "*.example.com.", ".example.com", "a..example.com",
		"a*.example.com", "*a.example.com", "x.*.example.com", "*.*.example.com", "a b.example.com", "-a.example.com",
		"10.1.2.3", "*.1.2.3", "é.example.com", "a.example.com\x00.etcd"}
	emails    = []string{"alice@example.com", "Alice@example.com", "alice@EXAMPLE.com", "bob@a.example.com", "a.b+c@etcd"}
	oddEmails = []string{"", "alice", "alice@", "@example.com", ".a@example.com", "a..b@example.com", "a b@example.com",
		"a@b@example.com", "a@example.com.", "a@*.example.com", `"alice"@example.com`, `al\ice@example.com`}
	uris = []string{"spiffe://example.com/ns/a", "spiffe://a.example.com", "https://A.example.com:8443/x?y#z",
		"spiffe://etcd/m%201", "https://user:pw@b.example.com/", "spiffe://badexample.com/example.com"}
	oddURIs = []string{"", "urn:uuid:1234", "mailto:a@example.com", "/path", "//example.com/x", "///x", "file:///x",
		":x", "1a:b", "a/b:c", "https://10.1.2.3/", "https://10.1.2.3:1/", "https://[fd00::1]/", "https://[fd00::1]:1",
		"https://[10.1.2.3]/", "https://[x/", "https://example.com./", "https://example.com.:1/", "https://a..com",
		"https://example.com:x/", "https://example.com:/", "https://a b/", "https://example.com/a b", "x://a/%zz",
		"x://a/?%zz", "x://a/#%z", "x:%zz", "x://a%41/", "x://u^@a/", "x://%z@a/", "x://a/\n", "x://*.example.com",
		"https://etcd?@example.com", "https://etcd#@example.com", "https://example.com@etcd", "x://a\\.example.com"}
	addresses = []string{"10.1.2.3", "10.1.0.1", "10.2.0.1", "127.0.0.1", "fd00::1", "fe80::1"}

	domains    = []string{"example.com", ".example.com", "a.example.com", "EXAMPLE.COM", "com", "etcd", ".etcd", ""}
	oddDomains = []string{".", "example.com.", "..example.com", "*.example.com", "a b", "é", "10.1.2.3", "fd00::1",
		"a@", "@example.com", "a..b@example.com"}
	ranges = []string{"10.0.0.0/8", "10.1.0.0/16", "10.1.2.3/32", "10.1.2.0/23", "127.0.0.0/8", "0.0.0.0/0", "fd00::/8",
		"::/0"}
	oddRanges = []string{"10.1.2.9/16", "10.9.9.9/8", "10.0.0.0/24", "::ffff:10.0.0.0/104"}
)

// subject returns a name that no other case uses. A member that cannot load the files of a case keeps the previous
// ones, and must not accept the chain because of those.
func (g *generator) subject(commonName string) []byte {
	attribute := func(id string, value []byte) []byte { return sequence(oid(id), value) }
	cn := func(value []byte) []byte { return attribute("2.5.4.3", value) }
	organization := element(tagSet, attribute("2.5.4.10", text(tagUTF8, fmt.Sprintf("%x", g.seed*0x9e3779b97f4a7c15))))
	plain := cn(text(tagUTF8, commonName))
	if !g.varies("subjects", 50) {
		return sequence(organization, element(tagSet, plain))
	}
	other := cn(pick(g, text(tagPrintable, "root"), text(tagPrintable, "*.a&b"), text(tagIA5, "root"),
		text(tagTeletex, "r\xf6\xf6t"), text(tagBMP, "\x00r\x00\xf6"), text(tagBMP, "\x00r\x00\x00"), text(tagUTF8, "röt"),
		text(tagNumeric, "1 2"), text(tagUTF8, ""), text(tagUTF8, "root\x00x")))
	if g.chance(20) {
		other = cn(pick(g, text(tagPrintable, "a_b"), text(tagIA5, "é"), text(tagUTF8, "\xff"), text(tagBMP, "r"),
			text(tagBMP, "\xd8\x3d\xde\x00"), text(tagBMP, "\xff\xfe"), text(tagNumeric, "a"), text(tagVisible, "a"), null))
	}
	return sequence(organization, pick(g, nil, element(tagSet, other), element(tagSet, plain, other),
		element(tagSet, other, plain), append(element(tagSet, plain), element(tagSet, other)...)))
}

func hostName(host string) []byte {
	if address, err := netip.ParseAddr(host); err == nil {
		return element(tagIP, address.AsSlice())
	}
	return text(tagDNS, host)
}

func (g *generator) alternativeName() []byte {
	if g.varies("odd names", 50) {
		return pick(g, text(tagDNS, pick(g, oddDNSNames...)), text(tagEmail, pick(g, oddEmails...)),
			text(tagURI, pick(g, oddURIs...)), text(tagURI, pick(g, oddURIs...)),
			pick(g, hostName("::ffff:10.1.2.3"), text(tagIP, "12345"), text(tagEmail, "é@etcd"), g.unknownName()))
	}
	return pick(g, text(tagDNS, pick(g, dnsNames...)), text(tagEmail, pick(g, emails...)),
		text(tagURI, pick(g, uris...)), hostName(pick(g, addresses...)))
}

// unknownName returns a name of a kind that Go does not read.
func (g *generator) unknownName() []byte {
	return pick(g, element(tagDirectory, g.subject("other")), element(0x88, []byte{0x2a, 3}),
		element(tagOtherName, oid("1.3.6.1.4.1.311.20.2.3"), element(0xa0, text(tagUTF8, "a@example.com"))))
}

// subtrees returns the permitted or the excluded half of a name constraints extension.
func (g *generator) subtrees(tag byte) []byte {
	var list [][]byte
	for range 1 + g.IntN(4) {
		domain, prefix := pick(g, domains...), pick(g, ranges...)
		if g.varies("odd names", 15) {
			domain = pick(g, oddDomains...)
		}
		if g.varies("odd names", 60) {
			prefix = pick(g, oddRanges...)
		}
		network := netip.MustParsePrefix(prefix)
		mask := net.CIDRMask(network.Bits(), network.Addr().BitLen())
		if g.varies("odd names", 5) {
			mask = pick(g, mask[1:], append(net.IPMask{0x0f}, mask[1:]...))
		}
		name := pick(g, text(tagDNS, domain), text(tagURI, domain), text(tagEmail, pick(g, domain, pick(g, emails...))),
			element(tagIP, network.Addr().AsSlice(), mask))
		if g.chance(4) {
			name = g.unknownName()
		}
		list = append(list, sequence(name))
	}
	return element(tag, list...)
}

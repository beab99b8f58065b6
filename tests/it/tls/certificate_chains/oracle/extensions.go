// Generates the extensions of a certificate.

package main

import (
	"crypto/sha256"
	"strings"
)

const (
	serverAuth = "1.3.6.1.5.5.7.3.1"
	clientAuth = "1.3.6.1.5.5.7.3.2"
	// An identifier with a number of more than 31 bits.
	uuidOID = "2.25.329800735698586629295641978511506172918"
)

func (g *generator) extension(id string, criticalPercent int, value []byte) []byte {
	var critical []byte
	if g.chance(criticalPercent) {
		critical = derTrue
	} else if g.chance(3) {
		critical = derFalse
	}
	return sequence(oid(id), critical, element(tagOctets, value))
}

func (g *generator) extensions(subject, issuer *entity) [][]byte {
	list := [][]byte{g.basicConstraints(subject.isCA), g.keyUsage(subject.isCA), g.extendedKeyUsage(),
		g.alternativeNames(subject), g.nameConstraints(subject.isCA), g.otherExtension()}
	list = append(list, g.keyIdentifiers(subject, issuer)...)
	list = append(list, g.policyExtensions()...)
	if g.varies("other extensions", 4) {
		list = append(list, pick(g, list...))
	}
	g.Shuffle(len(list), func(i, j int) { list[i], list[j] = list[j], list[i] })
	return list
}

func (g *generator) basicConstraints(isCA bool) []byte {
	if g.varies("basic constraints", 25) {
		isCA = !isCA
	}
	if !isCA && g.chance(40) {
		return nil
	}
	flag := pick(g, nil, nil, derFalse)
	if isCA {
		flag = derTrue
	}
	var length []byte
	if g.varies("path length", 60) {
		length = integer(pick(g, 0, 0, 1, 1, 1, 2, 2, 3, 300, 1<<40, -1))
	}
	return g.extension("2.5.29.19", 70, sequence(flag, length))
}

func (g *generator) keyUsage(isCA bool) []byte {
	usage := "\x07\x80"
	if isCA {
		usage = "\x01\x06"
	}
	if g.varies("key usage", 40) {
		usage = pick(g, "\x07\x80", "\x01\x02", "\x02\x04", "\x01\x86", "\x05\x20", "\x00", "\x07\x00\x80",
			"\x06\x00\x40", "\x02\x06")
	} else if g.chance(40) {
		return nil
	}
	return g.extension("2.5.29.15", 70, text(tagBits, usage))
}

func (g *generator) extendedKeyUsage() []byte {
	if !g.varies("extended key usage", 60) {
		return nil
	}
	var usages [][]byte
	for range g.IntN(5) {
		usages = append(usages, oid(pick(g, serverAuth, serverAuth, serverAuth, clientAuth, clientAuth, clientAuth,
			"2.5.29.37.0", "1.3.6.1.5.5.7.3.3", "1.3.6.1.4.1.311.10.3.3", "1.2.3")))
	}
	return g.extension("2.5.29.37", 30, sequence(usages...))
}

func (g *generator) alternativeNames(subject *entity) []byte {
	var names [][]byte
	if !subject.isCA && !g.varies("host names", 80) {
		names = append(names, hostName(strings.TrimSuffix(g.host, ".")))
	}
	if !subject.isCA && g.features["host names"] {
		for range g.IntN(6) {
			names = append(names, pick(g, text(tagDNS, pick(g, dnsNames...)), hostName(pick(g, addresses...))))
		}
	}
	if (g.features["name constraints"] || g.features["odd names"]) && (!subject.isCA || g.chance(15)) {
		for range g.IntN(4) {
			names = append(names, g.alternativeName())
		}
	}
	if len(names) == 0 && g.varies("odd names", 10) {
		names = append(names, pick(g, nil, g.unknownName()))
	}
	if len(names) == 0 {
		return nil
	}
	return g.extension("2.5.29.17", 20, sequence(names...))
}

func (g *generator) nameConstraints(isCA bool) []byte {
	if !g.varies("name constraints", 60) || !isCA && g.chance(80) {
		return nil
	}
	permitted, excluded := g.subtrees(0xa0), g.subtrees(0xa1)
	value := pick(g, sequence(permitted), sequence(permitted), sequence(excluded), sequence(permitted, excluded))
	if g.varies("odd names", 10) {
		value = pick(g, sequence(), sequence(element(0xa0)), sequence(element(0xa0), excluded), sequence(excluded, permitted))
	}
	return g.extension("2.5.29.30", 60, value)
}

func (g *generator) keyIdentifiers(subject, issuer *entity) (list [][]byte) {
	identifier := func(of *entity) []byte {
		sum := sha256.Sum256(of.key.info)
		if g.varies("other extensions", 20) {
			sum[0]++
		}
		return sum[:8]
	}
	critical := 0
	if g.features["other extensions"] {
		critical = 4
	}
	if g.chance(60) {
		list = append(list, g.extension("2.5.29.14", critical, element(tagOctets, identifier(subject))))
	}
	if g.chance(60) {
		serial := pick(g, nil, element(0x82, []byte{1}))
		list = append(list, g.extension("2.5.29.35", critical, sequence(element(0x80, identifier(issuer)), serial)))
	}
	return list
}

func (g *generator) policyExtensions() (list [][]byte) {
	const anyPolicy = "2.5.29.32.0"
	policies := []string{"1.2.3.1", "1.2.3.2", uuidOID, anyPolicy}
	if g.varies("policies", 90) {
		var listed [][]byte
		for _, policy := range policies {
			if g.chance(50) {
				qualifiers := pick(g, nil, sequence(sequence(oid("1.3.6.1.5.5.7.2.1"), text(tagIA5, "https://example.com"))))
				listed = append(listed, sequence(oid(policy), qualifiers))
			}
		}
		if g.chance(2) {
			listed = append(listed, listed...)
		}
		list = append(list, g.extension("2.5.29.32", 50, sequence(listed...)))
	}
	if g.varies("policies", 35) {
		var mappings [][]byte
		for range 1 + g.IntN(2) {
			from := policies[:pick(g, 2, 2, 2, 3, 3, 4)]
			mappings = append(mappings, sequence(oid(pick(g, from...)), oid(pick(g, from...))))
		}
		list = append(list, g.extension("2.5.29.33", 50, sequence(mappings...)))
	}
	if g.varies("policies", 60) {
		count := func(tag byte) []byte { return element(tag, []byte{pick[byte](g, 0, 0, 1, 2, 3)}) }
		value := sequence(pick(g, nil, count(0x80), count(0x80)), pick(g, nil, count(0x81)))
		list = append(list, g.extension("2.5.29.36", 50, value))
	}
	if g.varies("policies", 25) {
		list = append(list, g.extension("2.5.29.54", 50, integer(g.IntN(3))))
	}
	return list
}

func (g *generator) otherExtension() []byte {
	if !g.varies("other extensions", 60) {
		return nil
	}
	url := text(tagURI, "http://example.com/x")
	choice := pick(g,
		[2]any{"1.2.3.4", null},
		[2]any{"2.5.29.18", sequence(url)},
		[2]any{"2.16.840.1.113730.1.1", text(tagBits, "\x06\x40")},
		[2]any{pick(g, "1.2.2147483647", "1.2.2147483648", uuidOID), null},
		[2]any{"2.5.29.31", sequence(sequence(element(0xa0, element(0xa0, url))))},
		[2]any{"2.5.29.31", pick(g, null, sequence(sequence()), sequence(sequence(element(0xa0, element(0xa1)))))},
		[2]any{"1.3.6.1.5.5.7.1.1", sequence(sequence(oid("1.3.6.1.5.5.7.48.1"), url))},
		[2]any{"1.3.6.1.5.5.7.1.1", pick(g, null, sequence(), sequence(sequence(url)))})
	return g.extension(choice[0].(string), 25, choice[1].([]byte))
}
